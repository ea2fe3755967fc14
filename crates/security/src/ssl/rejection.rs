//! [`Rejection`]: why the certificate of a peer is rejected, and what an operator can do about it.

use std::cell::Cell;
use std::fmt::{self, Display};
use std::io;

use rustls::{CertificateError, Error};

use crate::certificate::Certificate;

thread_local! {
    /// The explanation of the last rejection. rustls selects the TLS alert by the variant of its error, and these
    /// variants cannot carry text. It calls the verifier and returns the error within one call on one thread.
    static EXPLANATION: Cell<Option<String>> = const { Cell::new(None) };
}

#[derive(Debug, Clone)]
pub(super) struct Rejection {
    pub(super) error: CertificateError,
    explanation: String,
}

impl Rejection {
    /// `problem` completes a sentence about the certificate, and includes the remedy.
    pub(super) fn new(error: CertificateError, certificate: &Certificate<'_>, problem: impl Display) -> Self {
        Self { error, explanation: format!("the certificate `{}` {problem}", certificate.label()) }
    }

    pub(super) fn malformed() -> Self {
        Self { error: CertificateError::BadEncoding, explanation: "a certificate is malformed; reissue it".to_owned() }
    }

    pub(super) fn too_large(limit: usize) -> Self {
        let explanation = format!("the certificate chain exceeds {limit} bytes; use fewer or smaller certificates");
        Self { error: CertificateError::BadEncoding, explanation }
    }

    /// Adds the subject of the peer, if the problem is with one of its issuers.
    pub(super) fn of_peer(mut self, peer: &Certificate<'_>) -> Self {
        let subject = format!("`{}`", peer.label());
        if !self.explanation.contains(&subject) {
            self.explanation = format!("in the chain of {subject}, {}", self.explanation);
        }
        self
    }
}

impl Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.explanation)
    }
}

impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Self {
        EXPLANATION.set(Some(rejection.explanation));
        rejection.error.into()
    }
}

/// Converts an error that rustls has just returned, and adds the explanation of a rejected certificate.
pub(crate) fn explained(error: Error) -> io::Error {
    match (EXPLANATION.take(), &error) {
        (Some(explanation), Error::InvalidCertificate(_)) => {
            io::Error::new(io::ErrorKind::InvalidData, format!("{error}: {explanation}"))
        }
        _ => io::Error::new(io::ErrorKind::InvalidData, error),
    }
}

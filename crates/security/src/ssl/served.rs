//! [`ServedCertificate`]: the certificate with which a listener identifies itself.

use aws_lc_rs::digest;
use serde::{Deserialize, Serialize};

use super::SslConfig;
use super::expiry::date;
use crate::certificate::{Certificate, distinguished_name};
use crate::log_text::printable;

/// The first certificate of the chain that a listener presents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedCertificate {
    pub listener: String,
    pub subject: String,
    pub issuer: String,
    /// The end of its validity, as in RFC 3339.
    pub expires: String,
    /// In the format of `openssl x509 -fingerprint -sha256`.
    pub sha256: String,
}

impl ServedCertificate {
    /// Returns `None` if the certificate is malformed.
    #[must_use]
    pub fn parse(listener: &str, encoded: &[u8]) -> Option<Self> {
        let certificate = Certificate::parse(encoded)?;
        let digest = digest::digest(&digest::SHA256, encoded);
        Some(Self {
            listener: listener.to_owned(),
            subject: certificate.label(),
            issuer: printable(&distinguished_name(&certificate.issuer)),
            expires: date(certificate.validity.not_after.timestamp()),
            sha256: Vec::from_iter(digest.as_ref().iter().map(|byte| format!("{byte:02X}"))).join(":"),
        })
    }

    /// The certificate of a keystore; `None` without a usable keystore.
    #[must_use]
    pub fn of(listener: &str, config: &SslConfig) -> Option<Self> {
        Self::parse(listener, config.key_entry().ok()??.0.chain.first()?)
    }
}

//! Finds a certification path from the certificate of a peer to the truststore.
//!
//! `webpki` implements the rules of public web servers, which differ from Java's in both directions. This module
//! verifies the signatures of a path with the algorithms of rustls, and `restrictions` checks the rest.

use rustls::CertificateError::{BadSignature, UnknownIssuer};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::rejection::Rejection;
use super::restrictions::{self, Peer};
use crate::certificate::{Certificate, canonical, distinguished_name, extension};
use crate::log_text::printable;

/// The default of Java's `jdk.tls.maxCertificateChainLength`.
const MAX_SENT: usize = 10;
const MAX_INTERMEDIATES: usize = 6;
/// Limits the search among certificates that have signed each other.
const MAX_SIGNATURES: usize = 100;

/// The entries of a truststore.
#[derive(Debug)]
pub(super) struct Trust {
    /// Each certificate with its canonical subject.
    entries: Vec<(Vec<Vec<String>>, Vec<u8>)>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    /// Ignores malformed certificates.
    pub(super) fn new(certificates: impl IntoIterator<Item = Vec<u8>>, algorithms: WebPkiSupportedAlgorithms) -> Self {
        let entries = certificates.into_iter().filter_map(|encoded| {
            let subject = canonical(&Certificate::parse(&encoded)?.subject);
            Some((subject, encoded))
        });
        Self { entries: entries.collect(), algorithms }
    }

    pub(super) fn certificates(&self) -> impl Iterator<Item = Certificate<'_>> {
        self.entries.iter().filter_map(|(_, encoded)| Certificate::parse(encoded))
    }

    fn with_subject(&self, subject: &[Vec<String>]) -> Vec<Certificate<'_>> {
        let entries = self.entries.iter().filter(|(name, _)| name == subject);
        entries.filter_map(|(_, encoded)| Certificate::parse(encoded)).collect()
    }

    /// Verifies the certificate of a peer. `sent` contains the other certificates from its handshake, in any order.
    pub(super) fn verify(
        &self,
        own: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        peer: Peer<'_>,
        now: UnixTime,
    ) -> Result<(), Rejection> {
        let own = Certificate::parse(own).ok_or_else(Rejection::malformed)?;
        if sent.len() >= MAX_SENT {
            let problem = format!("has a chain of more than {MAX_SENT} certificates; remove the unused ones");
            return Err(Rejection::new(UnknownIssuer, &own, problem));
        }
        let now_s = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        restrictions::check_validity(&own, now_s)?;
        if !self.with_subject(&canonical(&own.subject)).iter().any(|entry| entry.as_raw() == own.as_raw()) {
            let sent: Option<Vec<_>> = sent
                .iter()
                .map(|encoded| Certificate::parse(encoded).map(|one| (canonical(&one.subject), one)))
                .collect();
            let sent = sent.ok_or_else(|| Rejection::malformed().of_peer(&own))?;
            let mut search = Search { trust: self, sent: &sent, peer, now_s, signatures: 0 };
            search.extend(&[], &own).map_err(|rejection| rejection.of_peer(&own))?;
        }
        restrictions::check_host(&own, peer)
    }
}

struct Search<'a> {
    trust: &'a Trust,
    /// Each certificate with its canonical subject.
    sent: &'a [(Vec<Vec<String>>, Certificate<'a>)],
    peer: Peer<'a>,
    now_s: i64,
    signatures: usize,
}

impl Search<'_> {
    /// Tries every issuer of `last`. `below` is the path from the peer's certificate up to `last`, exclusive.
    fn extend(&mut self, below: &[&Certificate<'_>], last: &Certificate<'_>) -> Result<(), Rejection> {
        let path = [below, &[last]].concat();
        let (trust, sent, issuer) = (self.trust, self.sent, canonical(&last.issuer));
        let mut rejections = Vec::new();
        for anchor in trust.with_subject(&issuer).iter().filter(|anchor| has_issuer_id(last, anchor)) {
            let signed = self.check_signature(last, anchor);
            match signed.and_then(|()| restrictions::check_path(&path, anchor, self.peer, self.now_s)) {
                Ok(()) => return Ok(()),
                Err(rejection) => rejections.push(rejection),
            }
        }
        let is_unused = |next: &Certificate<'_>| path.iter().all(|used| used.as_raw() != next.as_raw());
        for (_, next) in sent.iter().filter(|(subject, next)| is_unused(next) && *subject == issuer) {
            if path.len() > MAX_INTERMEDIATES {
                let problem =
                    format!("exceeds the limit of {MAX_INTERMEDIATES} intermediates; add it to the truststore");
                rejections.push(Rejection::new(UnknownIssuer, next, problem));
                break;
            }
            match self.check_signature(last, next).and_then(|()| self.extend(&path, next)) {
                Ok(()) => return Ok(()),
                Err(rejection) => rejections.push(rejection),
            }
        }
        // A violated restriction says more than an attempt with the wrong issuer.
        let best =
            rejections.into_iter().min_by_key(|rejection| matches!(rejection.error, UnknownIssuer | BadSignature));
        Err(best.unwrap_or_else(|| {
            let issuer = printable(&distinguished_name(&last.issuer));
            let remedy =
                "add that authority to the truststore, or the intermediate certificates to the peer's keystore";
            Rejection::new(UnknownIssuer, last, format!("has the unknown issuer `{issuer}`; {remedy}"))
        }))
    }

    fn check_signature(&mut self, certificate: &Certificate<'_>, issuer: &Certificate<'_>) -> Result<(), Rejection> {
        let reject = |problem: &str| Rejection::new(BadSignature, certificate, problem);
        self.signatures += 1;
        if self.signatures > MAX_SIGNATURES {
            return Err(reject("has too many possible issuers; remove unused certificates from its chain"));
        }
        let mut algorithms = (self.trust.algorithms.all.iter())
            .filter(|algorithm| algorithm.signature_alg_id().as_ref() == certificate.signature_algorithm_id())
            .peekable();
        if algorithms.peek().is_none() || certificate.signature != certificate.signature_algorithm {
            return Err(reject("is signed with SHA-1 or another unsupported algorithm; reissue it with SHA-256"));
        }
        let (key, signature) = (&issuer.subject_pki.subject_public_key.data, &certificate.signature_value.data);
        let is_valid = algorithms.any(|algorithm| {
            algorithm.public_key_alg_id().as_ref() == issuer.key_algorithm_id()
                && algorithm.verify_signature(key, certificate.tbs_certificate.as_ref(), signature).is_ok()
        });
        is_valid.then_some(()).ok_or_else(|| {
            reject(&format!(
                "has no valid signature from `{}`; check that the truststore has the current certificate of that \
                 authority, and that its key is {SUPPORTED_KEYS}",
                issuer.label()
            ))
        })
    }
}

pub(super) const SUPPORTED_KEYS: &str = "RSA with 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519";

/// Whether the authority key identifier of a certificate is consistent with a truststore entry.
fn has_issuer_id(certificate: &Certificate<'_>, anchor: &Certificate<'_>) -> bool {
    let Some(id) = extension!(certificate, AuthorityKeyIdentifier) else { return true };
    let key_ids = id.key_identifier.as_ref().zip(extension!(anchor, SubjectKeyIdentifier));
    key_ids.is_none_or(|(wanted, found)| wanted == found)
        && (anchor.version.0 < 2 || id.authority_cert_serial.is_none_or(|serial| serial == anchor.raw_serial()))
}

//! Finds a certification path from the certificate of a peer to the truststore.
//!
//! `webpki` implements the rules of public web servers, which differ from Java's in both directions. This module
//! verifies the signatures of a path with the algorithms of rustls, and `restrictions` checks the rest.

use std::collections::BTreeMap;
use std::iter::once;
use std::ops::ControlFlow::{self, Break, Continue};

use rustls::CertificateError::{BadSignature, UnknownIssuer};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::rejection::Rejection;
use super::restrictions::{self, Peer};
use crate::certificate::{CanonicalName, Certificate, canonical, distinguished_name, extension};
use crate::log_text::printable;

/// The default of Java's `jdk.tls.maxCertificateChainLength`.
const MAX_SENT: usize = 10;
const MAX_INTERMEDIATES: usize = 6;
/// The default of Java's `jdk.tls.maxHandshakeMessageSize`.
const MAX_CHAIN_BYTES: usize = 32 * 1024;
/// The limit for the candidate issuers and signature verifications of one search, together.
const MAX_STEPS: usize = 100;

/// The entries of a truststore.
#[derive(Debug)]
pub(super) struct Trust {
    /// Each certificate with its canonical subject.
    entries: Vec<(CanonicalName, Vec<u8>)>,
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
        if once(own).chain(sent).map(|encoded| encoded.len()).sum::<usize>() > MAX_CHAIN_BYTES {
            return Err(Rejection::too_large(MAX_CHAIN_BYTES));
        }
        let own = Certificate::parse(own).ok_or_else(Rejection::malformed)?;
        if sent.len() >= MAX_SENT {
            let problem = format!("has a chain of more than {MAX_SENT} certificates; remove the unused ones");
            return Err(Rejection::new(UnknownIssuer, &own, problem));
        }
        let now_s = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        restrictions::check_validity(&own, now_s)?;
        if !self.with_subject(own.canonical_subject()).iter().any(|entry| entry.as_raw() == own.as_raw()) {
            let sent: Option<Vec<_>> = sent.iter().map(|encoded| Certificate::parse(encoded)).collect();
            let sent = sent.ok_or_else(|| Rejection::malformed().of_peer(&own))?;
            let chain: Vec<_> = once(&own).chain(&sent).collect();
            let anchors: Vec<_> = chain.iter().map(|one| self.with_subject(one.canonical_issuer())).collect();
            let search = Search {
                trust: self,
                chain: &chain,
                anchors: &anchors,
                peer,
                now_s,
                steps: 0,
                signatures: BTreeMap::new(),
                rejection: None,
            };
            search.run().map_err(|rejection| rejection.of_peer(&own))?;
        }
        restrictions::check_host(&own, peer)
    }

    fn check_signature(&self, certificate: &Certificate<'_>, issuer: &Certificate<'_>) -> Result<(), Rejection> {
        let reject = |problem: &str| Rejection::new(BadSignature, certificate, problem);
        let mut algorithms = (self.algorithms.all.iter())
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

/// Builds paths by name, and verifies those that reach the truststore. A path consists of indexes into `chain`.
/// `Break` ends the whole search with its verdict.
struct Search<'a> {
    trust: &'a Trust,
    /// The certificates from the handshake, starting with the peer's.
    chain: &'a [&'a Certificate<'a>],
    /// For each certificate, the truststore entries with the name of its issuer.
    anchors: &'a [Vec<Certificate<'a>>],
    peer: Peer<'a>,
    now_s: i64,
    steps: usize,
    /// The results so far, by certificate and public key.
    signatures: BTreeMap<(usize, &'a [u8]), Result<(), Rejection>>,
    /// The most informative failure so far.
    rejection: Option<Rejection>,
}

impl<'a> Search<'a> {
    fn run(mut self) -> Result<(), Rejection> {
        match self.extend(&[], 0) {
            Break(verdict) => verdict,
            Continue(()) => Err(self.rejection.unwrap_or_else(|| unknown_issuer(self.chain[0]))),
        }
    }

    /// Tries every issuer of `last`. `below` is the path from the peer's certificate up to `last`, exclusive.
    fn extend(&mut self, below: &[usize], last: usize) -> ControlFlow<Result<(), Rejection>> {
        let (chain, anchors, path) = (self.chain, self.anchors, [below, &[last]].concat());
        for anchor in anchors[last].iter().filter(|anchor| has_issuer_id(chain[last], anchor)) {
            self.step()?;
            match self.check(&path, anchor) {
                Ok(()) => return Break(Ok(())),
                Err(rejection) => self.record(rejection),
            }
        }
        let identity = |at: usize| (chain[at].subject_pki.raw, chain[at].canonical_subject());
        for (at, next) in chain.iter().enumerate() {
            if next.canonical_subject() != chain[last].canonical_issuer()
                || path.iter().any(|used| identity(*used) == identity(at))
            {
                continue;
            }
            if path.len() > MAX_INTERMEDIATES {
                let problem =
                    format!("exceeds the limit of {MAX_INTERMEDIATES} intermediates; add it to the truststore");
                self.record(Rejection::new(UnknownIssuer, next, problem));
                break;
            }
            self.step()?;
            self.extend(&path, at)?;
        }
        self.rejection.get_or_insert_with(|| unknown_issuer(chain[last]));
        Continue(())
    }

    fn step(&mut self) -> ControlFlow<Result<(), Rejection>> {
        self.steps += 1;
        if self.steps + self.signatures.len() > MAX_STEPS {
            let problem = "has too many possible issuers; remove unused certificates from its chain";
            return Break(Err(Rejection::new(UnknownIssuer, self.chain[0], problem)));
        }
        Continue(())
    }

    /// Verifies from the truststore down, so that no key from the peer is used before it is authenticated.
    fn check(&mut self, path: &[usize], anchor: &'a Certificate<'a>) -> Result<(), Rejection> {
        let mut issuer = anchor;
        for &at in path.iter().rev() {
            let certificate = self.chain[at];
            let known = self.signatures.entry((at, issuer.subject_pki.raw));
            known.or_insert_with(|| self.trust.check_signature(certificate, issuer)).clone()?;
            if at > 0 {
                restrictions::check_authority(certificate)?;
            }
            issuer = certificate;
        }
        let path: Vec<_> = path.iter().map(|at| self.chain[*at]).collect();
        restrictions::check_path(&path, anchor, self.peer, self.now_s)
    }

    /// A violated restriction says more than an attempt with the wrong issuer.
    fn record(&mut self, rejection: Rejection) {
        let both = self.rejection.take().into_iter().chain([rejection]);
        self.rejection = both.min_by_key(|rejection| matches!(rejection.error, UnknownIssuer | BadSignature));
    }
}

fn unknown_issuer(certificate: &Certificate<'_>) -> Rejection {
    let issuer = printable(&distinguished_name(&certificate.issuer));
    let remedy = "add that authority to the truststore, or the intermediate certificates to the peer's keystore";
    Rejection::new(UnknownIssuer, certificate, format!("has the unknown issuer `{issuer}`; {remedy}"))
}

pub(super) const SUPPORTED_KEYS: &str = "RSA with 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519";

/// Whether the authority key identifier of a certificate is consistent with a truststore entry.
fn has_issuer_id(certificate: &Certificate<'_>, anchor: &Certificate<'_>) -> bool {
    let Some(id) = extension!(certificate, AuthorityKeyIdentifier) else { return true };
    let key_ids = id.key_identifier.as_ref().zip(extension!(anchor, SubjectKeyIdentifier));
    key_ids.is_none_or(|(wanted, found)| wanted == found)
        && (anchor.version.0 < 2 || id.authority_cert_serial.is_none_or(|serial| serial == anchor.raw_serial()))
}

//! Recognizes truststores, and finds the entry with which to issue certificates.

use crate::certificate::{Certificate, extension};
use crate::store;

/// Whether a file is a JKS, PKCS #12 or PEM store that shows no private key. It tries no password.
#[doc(hidden)]
#[must_use]
pub fn is_truststore(content: &[u8]) -> bool {
    store::read(content, None, None).is_ok_and(|entries| {
        // PKCS #12 encrypts its certificates, and PEM can have blocks of other kinds.
        entries.keys.is_empty() && (!entries.certificates.is_empty() || std::str::from_utf8(content).is_err())
    })
}

/// The values by which a certificate refers to its issuer.
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub struct IssuerId {
    /// `None` unless the subject consists of one common name.
    pub common_name: Option<String>,
    pub key_identifier: Option<Vec<u8>>,
}

/// Finds the certificate with a public key in a PEM file.
#[doc(hidden)]
#[must_use]
pub fn issuer_id(pem: &[u8], public_key: &[u8]) -> Option<IssuerId> {
    let entries = store::read(format!("\n{}", String::from_utf8_lossy(pem)).as_bytes(), None, None).ok()?;
    let mut all = entries.certificates.iter().filter_map(|entry| Certificate::parse(entry));
    let found = all.find(|entry| *entry.subject_pki.subject_public_key.data == *public_key)?;
    let common_name = found.common_name().filter(|_| found.subject.iter_attributes().count() == 1);
    let key_identifier = extension!(found, SubjectKeyIdentifier).map(|identifier| identifier.0.to_vec());
    Some(IssuerId { common_name, key_identifier })
}

//! Finds the keystores that Ottla reads and Apache Kafka does not.

use ottla_env::fs;
use rustls::SignatureAlgorithm;
use rustls::pki_types::PrivateKeyDer;

use super::config::SslConfig;
use crate::store;

/// Why Apache Kafka cannot read a private key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableKey {
    #[error("the key is not in PKCS #8 format")]
    NotPkcs8,
    #[error("it is an Ed25519 key in PEM format, which Kafka 4.4 and earlier cannot read")]
    Ed25519,
    #[error("the PEM text has several keys")]
    SeveralKeys,
    #[error("`ssl.key.password` is set, but the PEM key is not encrypted")]
    NeedlessPassword,
    #[error("`ssl.keystore.key` and `ssl.keystore.location` are both set")]
    TwoSources,
    #[error("only one of `ssl.keystore.key` and `ssl.keystore.certificate.chain` is set")]
    Incomplete,
    #[error("`ssl.keystore.password` is not set")]
    NoStorePassword,
}

/// Empty if Kafka reads the key, or if Ottla does not read it either.
#[must_use]
pub fn unreadable(config: &SslConfig) -> Vec<UnreadableKey> {
    let (Ok(Some((entry, _))), Ok(Some(key))) = (config.key_entry(), config.certified_key()) else { return Vec::new() };
    let (inline, store) = (config.key.as_ref(), &config.key_store);
    let content =
        inline.map(|key| key.reveal().as_bytes().to_vec()).or_else(|| fs::read(store.location.as_ref()?).ok());
    let labels = store::pem_key_labels(&content.unwrap_or_default());
    let is_pem = !labels.is_empty();
    let is_pkcs8 = matches!(PrivateKeyDer::try_from(entry.key), Ok(PrivateKeyDer::Pkcs8(_)));
    let is_encrypted = labels.iter().any(|label| label.starts_with("ENCRYPTED"));
    let problems = [
        (is_pem && !is_pkcs8, UnreadableKey::NotPkcs8),
        (is_pem && key.key.algorithm() == SignatureAlgorithm::ED25519, UnreadableKey::Ed25519),
        (labels.len() > 1, UnreadableKey::SeveralKeys),
        (is_pem && !is_encrypted && config.key_password.is_some(), UnreadableKey::NeedlessPassword),
        (inline.is_some() && store.location.is_some(), UnreadableKey::TwoSources),
        (inline.is_some() != store.certificates.is_some(), UnreadableKey::Incomplete),
        (!is_pem && store.password.is_none(), UnreadableKey::NoStorePassword),
    ];
    problems.into_iter().filter_map(|(applies, problem)| applies.then_some(problem)).collect()
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519};

    use super::UnreadableKey::*;
    use super::*;

    #[test]
    fn each_difference_from_kafka_is_found() {
        let [ec, ed] = [&PKCS_ECDSA_P256_SHA256, &PKCS_ED25519].map(|algorithm| {
            let key = KeyPair::generate_for(algorithm).unwrap();
            (key.serialize_pem(), CertificateParams::default().self_signed(&key).unwrap().pem())
        });
        let inline = |key: &str, chain: &str, more: Option<&str>| {
            unreadable(&SslConfig::read(|name| match name {
                "ssl.keystore.key" => Some(key.to_owned()),
                "ssl.keystore.certificate.chain" => Some(chain.to_owned()),
                _ => (more == Some(name)).then(|| "x".to_owned()),
            }))
        };
        assert_eq!(inline(&ec.0, &ec.1, None), []);
        assert_eq!(inline(&ed.0, &ed.1, None), [Ed25519]);
        assert_eq!(inline(&format!("{}{}", ec.0, ed.0), &ec.1, None), [SeveralKeys]);
        assert_eq!(inline(&ec.0, &ec.1, Some("ssl.key.password")), [NeedlessPassword]);
        assert_eq!(inline(&ec.0, &ec.1, Some("ssl.keystore.location")), [TwoSources]);
        assert_eq!(inline(&format!("{}{}", ec.0, ec.1), "", None), [Incomplete]);
    }
}

//! Key stores and trust stores: JKS, PKCS #12 and PEM.
//!
//! The first bytes of a file tell its format. Java reads both JKS and PKCS #12 with either type, so `ssl.keystore.type`
//! does not decide.

mod asn1;
mod encryption;
mod jks;
mod pem;
mod pkcs12;

use encryption::Refusal;

/// A private key with its certificates, the own one first.
#[derive(Clone)]
pub(crate) struct KeyEntry {
    pub(crate) key: Vec<u8>,
    pub(crate) chain: Vec<Vec<u8>>,
}

/// The content of a store.
#[derive(Default)]
pub(crate) struct Entries {
    pub(crate) keys: Vec<KeyEntry>,
    /// Certificates without a key.
    pub(crate) certificates: Vec<Vec<u8>>,
}

/// Why a store cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// Neither JKS nor PKCS #12 nor PEM, or damaged.
    #[error("it is corrupt or not a JKS, PKCS12 or PEM store")]
    Malformed,
    /// The password does not fit, or is missing.
    #[error("the password is wrong or missing")]
    WrongPassword,
    /// Valid, but not supported.
    #[error("it uses {0}, which is not supported")]
    Unsupported(String),
}

impl From<Refusal> for StoreError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Malformed => Self::Malformed,
            Refusal::WrongPassword => Self::WrongPassword,
            Refusal::Unsupported(what) => Self::Unsupported(what),
        }
    }
}

/// Reads a store of any format.
pub(crate) fn read(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Entries, StoreError> {
    /// The first byte of DER, and so of PKCS #12.
    const SEQUENCE: u8 = 0x30;
    let entries = if bytes.starts_with(&jks::MAGIC) {
        jks::read(bytes, password, key_password)
    } else if bytes.first() == Some(&SEQUENCE) {
        pkcs12::read(bytes, password, key_password)
    } else {
        let text = std::str::from_utf8(bytes).map_err(|_| StoreError::Malformed)?;
        // The password of a PEM file is that of its key.
        pem::read(text, key_password.or(password))
    };
    Ok(entries?)
}

/// The labels of the private keys in a PEM store; empty for other formats.
pub(crate) fn pem_key_labels(bytes: &[u8]) -> Vec<String> {
    let blocks = std::str::from_utf8(bytes).ok().and_then(|text| pem::blocks(text).ok()).unwrap_or_default();
    blocks.into_iter().map(|(label, _)| label.to_owned()).filter(|label| label.ends_with("PRIVATE KEY")).collect()
}

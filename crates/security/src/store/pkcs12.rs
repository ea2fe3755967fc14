//! Reads PKCS #12 stores (RFC 7292) of keytool and OpenSSL.
//!
//! ```text
//!   PFX ── authSafe ─┬─ data ───────────> bags ── key, encrypted
//!       │            └─ encryptedData ──> bags ── certificates
//!       └─ macData: checks the password
//! ```

use aws_lc_rs::hmac;
use der::asn1::OctetString;
use der::{AnyRef, Decode as _};
use pkcs12::cms::encrypted_data::EncryptedData;
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use pkcs12::safe_bag::SafeContents;
use pkcs12::{AuthenticatedSafe, CertBag, MacData, Pfx, SafeBag};
use sha1::Sha1;
use sha2::{Sha256, Sha384, Sha512};

use super::asn1::{decode, field};
use super::encryption::{self, Refusal, bounded, pkcs12_password};
use super::{Entries, KeyEntry};
use crate::certificate::Certificate;

const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
/// Certificates of a chain, root included.
const CHAIN_MAX: usize = 16;

/// What the bags of a store contain.
#[derive(Default)]
struct Bags {
    /// Encoded PrivateKeyInfo with the local key id.
    keys: Vec<(Vec<u8>, Vec<u8>)>,
    certificates: Vec<(Vec<u8>, Vec<u8>)>,
}

/// Reads a store. `key_password` opens the private keys; keytool uses the store's password for both.
pub(super) fn read(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Entries, Refusal> {
    let pfx: Pfx = decode(bytes)?;
    if pfx.auth_safe.content_type.to_string() != DATA {
        return Err(Refusal::Unsupported("a public-key signature".to_owned()));
    }
    let safes: OctetString = field(Some(&pfx.auth_safe.content))?;
    if let (Some(password), Some(mac)) = (password, &pfx.mac_data) {
        verify_mac(mac, safes.as_bytes(), password)?;
    }
    let mut bags = Bags::default();
    for safe in decode::<AuthenticatedSafe<'_>>(safes.as_bytes())? {
        match safe.content_type.to_string().as_str() {
            DATA => read_bags(safe.content.value(), &mut bags, password, key_password)?,
            ENCRYPTED_DATA => {
                // Without a password, keytool reads only the parts that are not encrypted.
                let Some(password) = password else { continue };
                let info = field::<EncryptedData>(Some(&safe.content))?.enc_content_info;
                let encrypted = info.encrypted_content.ok_or(Refusal::Malformed)?;
                let inner = encryption::decrypt(&info.content_enc_alg, encrypted.as_bytes(), password)?;
                read_bags(&inner, &mut bags, Some(password), key_password)?;
            }
            _ => return Err(Refusal::Unsupported("public-key encryption".to_owned())),
        }
    }
    Ok(entries(bags))
}

fn verify_mac(mac: &MacData, content: &[u8], password: &str) -> Result<(), Refusal> {
    type Derive = fn(&[u8], &[u8], Pkcs12KeyType, i32, usize) -> der::Result<Vec<u8>>;
    let (derive, algorithm): (Derive, _) = match mac.mac.algorithm.oid.to_string().as_str() {
        "1.3.14.3.2.26" => (derive_key::<Sha1>, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
        "2.16.840.1.101.3.4.2.1" => (derive_key::<Sha256>, hmac::HMAC_SHA256),
        "2.16.840.1.101.3.4.2.2" => (derive_key::<Sha384>, hmac::HMAC_SHA384),
        "2.16.840.1.101.3.4.2.3" => (derive_key::<Sha512>, hmac::HMAC_SHA512),
        // A wrong password also shows when the keys are decrypted.
        _ => return Ok(()),
    };
    bounded(mac.iterations)?;
    let len = algorithm.digest_algorithm().output_len();
    let key = derive(&pkcs12_password(password), mac.mac_salt.as_bytes(), Pkcs12KeyType::Mac, mac.iterations, len)?;
    hmac::verify(&hmac::Key::new(algorithm, &key), content, mac.mac.digest.as_bytes())
        .map_err(|_| Refusal::WrongPassword)
}

fn read_bags(bytes: &[u8], bags: &mut Bags, password: Option<&str>, key_password: Option<&str>) -> Result<(), Refusal> {
    for bag in decode::<SafeContents>(bytes)? {
        let value = AnyRef::from_der(&bag.bag_value)?.value();
        let id = local_key_id(&bag).unwrap_or_default().to_vec();
        match bag.bag_id {
            pkcs12::PKCS_12_KEY_BAG_OID => bags.keys.push((value.to_vec(), id)),
            pkcs12::PKCS_12_PKCS8_KEY_BAG_OID => {
                let key = match (key_password, password) {
                    (None, None) => return Err(Refusal::WrongPassword),
                    (Some(own), Some(of_store)) => {
                        encryption::decrypt_key(value, own).or_else(|_| encryption::decrypt_key(value, of_store))
                    }
                    (Some(only), None) | (None, Some(only)) => encryption::decrypt_key(value, only),
                };
                bags.keys.push((key?, id));
            }
            pkcs12::PKCS_12_CERT_BAG_OID => {
                bags.certificates.push((decode::<CertBag>(value)?.cert_value.as_bytes().to_vec(), id))
            }
            // Revocation lists and secrets.
            _ => {}
        }
    }
    Ok(())
}

/// The attribute that a key shares with its certificate.
fn local_key_id(bag: &SafeBag) -> Option<&[u8]> {
    let attribute = bag.bag_attributes.as_ref()?.iter().find(|attribute| attribute.oid.to_string() == LOCAL_KEY_ID)?;
    Some(attribute.values.iter().next()?.value())
}

/// Joins keys with their chains. All certificates without a key are trusted ones.
fn entries(bags: Bags) -> Entries {
    let Bags { keys, certificates } = bags;
    let mut entries = Entries::default();
    let mut of_keys = Vec::new();
    for (key, id) in keys {
        let own = certificates.iter().position(|(_, of)| !id.is_empty() && *of == id);
        let Some(own) = own.or((!certificates.is_empty()).then_some(0)) else { continue };
        let chain = chain(&certificates, own);
        of_keys.extend(chain.iter().copied());
        let chain = chain.into_iter().filter_map(|at| certificates.get(at)).map(|(bytes, _)| bytes.clone()).collect();
        entries.keys.push(KeyEntry { key, chain });
    }
    let trusted = certificates.into_iter().enumerate().filter(|(at, _)| !of_keys.contains(at));
    entries.certificates = trusted.map(|(_, (bytes, _))| bytes).collect();
    entries
}

/// Follows the issuers from a certificate up to the root.
fn chain(certificates: &[(Vec<u8>, Vec<u8>)], own: usize) -> Vec<usize> {
    let mut chain = vec![own];
    while chain.len() < CHAIN_MAX {
        let last = chain.last().and_then(|at| certificates.get(*at)).and_then(|(bytes, _)| Certificate::parse(bytes));
        let Some(last) = last.filter(|last| last.issuer != last.subject) else { break };
        let is_issuer = |(bytes, _): &(Vec<u8>, Vec<u8>)| {
            Certificate::parse(bytes).is_some_and(|candidate| candidate.subject == last.issuer)
        };
        match certificates.iter().position(is_issuer) {
            Some(next) if !chain.contains(&next) => chain.push(next),
            _ => break,
        }
    }
    chain
}

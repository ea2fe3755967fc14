//! Reads JKS stores, the format of keytool before Java 9.
//!
//! ```text
//!   0xfeedfeed  version  count │ tag alias time [key] certificates │ … │ SHA-1 over the password and all before
//! ```

use aws_lc_rs::{constant_time, digest};
use pkcs12::pbe_params::EncryptedPrivateKeyInfo;

use super::asn1::decode;
use super::encryption::Refusal;
use super::{Entries, KeyEntry};

/// The first bytes of a store.
pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// The identifier of the encryption of private keys in JKS.
const KEY_PROTECTOR: &str = "1.3.6.1.4.1.42.2.17.1.1";
/// Bytes of a SHA-1 digest.
const DIGEST: usize = 20;

/// Reads a store. Without a password its checksum is not verified, as in Java.
pub(super) fn read(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Entries, Refusal> {
    let body = bytes.len().checked_sub(DIGEST).and_then(|at| bytes.split_at_checked(at));
    let (body, checksum) = body.ok_or(Refusal::Malformed)?;
    if let Some(password) = password {
        let found = sha1(&[&utf16(password), b"Mighty Aphrodite", body]);
        constant_time::verify_slices_are_equal(&found, checksum).map_err(|_| Refusal::WrongPassword)?;
    }
    let mut cursor = Cursor(body.get(MAGIC.len()..).unwrap_or_default());
    read_entries(&mut cursor, key_password.or(password)).ok_or(Refusal::Malformed)?
}

/// `None` if the store is malformed.
fn read_entries(cursor: &mut Cursor<'_>, password: Option<&str>) -> Option<Result<Entries, Refusal>> {
    const KEY: u32 = 1;
    const TRUSTED: u32 = 2;
    let version = cursor.number()?;
    let mut entries = Entries::default();
    for _ in 0..cursor.number()? {
        let tag = cursor.number()?;
        cursor.text()?;
        cursor.take(8)?;
        match tag {
            KEY => {
                let protected = cursor.sized()?;
                let count = cursor.number()?;
                let chain: Option<Vec<Vec<u8>>> = (0..count).map(|_| cursor.certificate(version)).collect();
                let chain = chain?;
                let key = match password {
                    Some(password) => unprotect(protected, password),
                    None => Err(Refusal::WrongPassword),
                };
                match key {
                    Ok(key) => entries.keys.push(KeyEntry { key, chain }),
                    Err(refusal) => return Some(Err(refusal)),
                }
            }
            TRUSTED => entries.certificates.push(cursor.certificate(version)?),
            _ => return None,
        }
    }
    Some(Ok(entries))
}

/// Decrypts a private key: XOR with a chain of digests, and a checksum at the end.
fn unprotect(protected: &[u8], password: &str) -> Result<Vec<u8>, Refusal> {
    let info: EncryptedPrivateKeyInfo = decode(protected)?;
    let (algorithm, bytes) = (info.encryption_algorithm.oid.to_string(), info.encrypted_data.as_bytes());
    if algorithm != KEY_PROTECTOR {
        return Err(Refusal::Unsupported(format!("key protection {algorithm}")));
    }
    let (salt, rest) = bytes.split_at_checked(DIGEST).ok_or(Refusal::Malformed)?;
    let end = rest.len().checked_sub(DIGEST).ok_or(Refusal::Malformed)?;
    let (encrypted, checksum) = rest.split_at(end);
    let password = utf16(password);
    let mut key = Vec::with_capacity(encrypted.len());
    let mut stream = salt.to_vec();
    for piece in encrypted.chunks(DIGEST) {
        stream = sha1(&[&password, &stream]);
        key.extend(piece.iter().zip(&stream).map(|(a, b)| a ^ b));
    }
    let found = sha1(&[&password, &key]);
    constant_time::verify_slices_are_equal(&found, checksum).map_err(|_| Refusal::WrongPassword)?;
    Ok(key)
}

fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> Vec<u8> {
    digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &parts.concat()).as_ref().to_vec()
}

/// Reads what Java's `DataOutputStream` writes.
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let len = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(usize::from(len))
    }

    fn sized(&mut self) -> Option<&'a [u8]> {
        let len = self.number()?;
        self.take(usize::try_from(len).ok()?)
    }

    fn certificate(&mut self, version: u32) -> Option<Vec<u8>> {
        if version == 2 {
            // The type, which is always X.509.
            self.text()?;
        }
        self.sized().map(<[u8]>::to_vec)
    }
}

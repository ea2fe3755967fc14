//! Reads PEM: certificates and a private key, from a file or from the value of a property.
//!
//! A properties file joins continued lines, so the line breaks of an inline value may be spaces, or missing.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::encryption::{Refusal, decrypt_key};
use super::{Entries, KeyEntry};

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

/// Reads all blocks. The first private key gets all certificates as its chain.
pub(super) fn read(text: &str, key_password: Option<&str>) -> Result<Entries, Refusal> {
    let mut entries = Entries::default();
    let mut keys = Vec::new();
    for (label, bytes) in blocks(text)? {
        match label {
            "CERTIFICATE" | "X509 CERTIFICATE" | "TRUSTED CERTIFICATE" => entries.certificates.push(bytes),
            "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY" => keys.push(bytes),
            "ENCRYPTED PRIVATE KEY" => {
                keys.push(decrypt_key(&bytes, key_password.ok_or(Refusal::WrongPassword)?)?);
            }
            // Parameters of elliptic curves, for example.
            _ => {}
        }
    }
    if let Some(key) = keys.into_iter().next() {
        entries.keys.push(KeyEntry { key, chain: entries.certificates.clone() });
    }
    Ok(entries)
}

/// Splits a text into blocks: label and decoded bytes.
pub(super) fn blocks(mut text: &str) -> Result<Vec<(&str, Vec<u8>)>, Refusal> {
    let mut found = Vec::new();
    while let Some((_, rest)) = text.split_once(BEGIN) {
        let (label, rest) = rest.split_once(DASHES).ok_or(Refusal::Malformed)?;
        let (body, rest) = rest.split_once(END).ok_or(Refusal::Malformed)?;
        if body.contains("DEK-Info") {
            let what = "legacy PEM key encryption (convert the key with `openssl pkcs8 -topk8`)";
            return Err(Refusal::Unsupported(what.to_owned()));
        }
        let compact: String = body.split_whitespace().collect();
        found.push((label, STANDARD.decode(compact).map_err(|_| Refusal::Malformed)?));
        text = rest;
    }
    if found.is_empty() { Err(Refusal::Malformed) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_breaks_may_be_spaces_or_missing() {
        for text in [
            "-----BEGIN CERTIFICATE-----\nAQID\nBA==\n-----END CERTIFICATE-----\n",
            "-----BEGIN CERTIFICATE----- AQID BA== -----END CERTIFICATE-----",
            "subject=x\n-----BEGIN CERTIFICATE-----AQIDBA==-----END CERTIFICATE-----",
        ] {
            assert_eq!(read(text, None).unwrap().certificates, [[1, 2, 3, 4]], "{text}");
        }
        for broken in ["", "AQID", "-----BEGIN CERTIFICATE-----\nAQID", "-----BEGIN X-----\n!\n-----END X-----"] {
            assert_eq!(read(broken, None).err(), Some(Refusal::Malformed), "{broken}");
        }
    }
}

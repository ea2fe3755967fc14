//! Password-based encryption of private keys and PKCS #12 stores: PBES2 (RFC 8018) and the older schemes of RFC 7292.

use std::num::NonZeroU32;

use aws_lc_rs::cipher::{AES_128, AES_192, AES_256, Algorithm, DecryptingKey, DecryptionContext, UnboundCipherKey};
use aws_lc_rs::iv::FixedLength;
use aws_lc_rs::pbkdf2;
use cbc::cipher::{Array, BlockModeDecrypt as _, InnerIvInit as _};
use der::asn1::OctetString;
use pkcs12::cms::cert::x509::spki::AlgorithmIdentifierOwned;
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use pkcs12::pbe_params::{EncryptedPrivateKeyInfo, Pbes2Params, Pkcs12PbeParams};
use rc2::Rc2;
use sha1::Sha1;

use super::asn1::{decode, field};

/// Most iterations of a key derivation: a damaged file must not keep the node busy for minutes.
const ITERATIONS_MAX: u32 = 10_000_000;

/// Why something encrypted cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Refusal {
    Malformed,
    WrongPassword,
    /// An algorithm that is not supported, with its name or identifier.
    Unsupported(String),
}

/// Decrypts EncryptedPrivateKeyInfo (`BEGIN ENCRYPTED PRIVATE KEY`) into PrivateKeyInfo.
pub(super) fn decrypt_key(encoded: &[u8], password: &str) -> Result<Vec<u8>, Refusal> {
    let info: EncryptedPrivateKeyInfo = decode(encoded)?;
    decrypt(&info.encryption_algorithm, info.encrypted_data.as_bytes(), password)
}

/// Decrypts with the scheme of an AlgorithmIdentifier.
pub(super) fn decrypt(scheme: &AlgorithmIdentifierOwned, encrypted: &[u8], password: &str) -> Result<Vec<u8>, Refusal> {
    const PBES2: &str = "1.2.840.113549.1.5.13";
    let parameters = scheme.parameters.as_ref();
    if scheme.oid.to_string() == PBES2 {
        return decrypt_pbes2(&field(parameters)?, encrypted, password);
    }
    let Pkcs12PbeParams { salt, iterations } = field(parameters)?;
    bounded(iterations)?;
    let derive =
        |purpose, len| derive_key::<Sha1>(&pkcs12_password(password), salt.as_bytes(), purpose, iterations, len);
    let (key, iv) = (|len| derive(Pkcs12KeyType::EncryptionKey, len), derive(Pkcs12KeyType::Iv, 8)?);
    match scheme.oid {
        pkcs12::PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC => triple_des(&key(24)?, &iv, encrypted),
        pkcs12::PKCS_12_PBE_WITH_SHAAND128_BIT_RC2_CBC => unpadded(rc2(&key(16)?, &iv, encrypted), 8),
        pkcs12::PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC => unpadded(rc2(&key(5)?, &iv, encrypted), 8),
        oid => Err(Refusal::Unsupported(format!("encryption {oid}"))),
    }
}

/// Encodes a password for the key derivation of PKCS #12. The library's own conversion rejects surrogate pairs.
pub(super) fn pkcs12_password(password: &str) -> Vec<u8> {
    password.encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect()
}

pub(super) fn bounded(iterations: i32) -> Result<NonZeroU32, Refusal> {
    u32::try_from(iterations).ok().filter(|n| *n <= ITERATIONS_MAX).and_then(NonZeroU32::new).ok_or(Refusal::Malformed)
}

/// RFC 8018, appendix A.2. The type in `pkcs12` requires `prf`, which is absent if it is HMAC-SHA-1.
#[derive(der::Sequence)]
struct Pbkdf2Params {
    salt: OctetString,
    iterations: i32,
    key_length: Option<u32>,
    prf: Option<AlgorithmIdentifierOwned>,
}

fn decrypt_pbes2(parameters: &Pbes2Params, encrypted: &[u8], password: &str) -> Result<Vec<u8>, Refusal> {
    let Pbes2Params { kdf, encryption } = parameters;
    if kdf.oid.to_string() != "1.2.840.113549.1.5.12" {
        return Err(Refusal::Unsupported(format!("key derivation {}", kdf.oid)));
    }
    let kdf: Pbkdf2Params = field(kdf.parameters.as_ref())?;
    let (salt, iterations) = (kdf.salt.as_bytes(), bounded(kdf.iterations)?);
    let prf = kdf.prf.map(|prf| prf.oid.to_string());
    let prf = match prf.as_deref() {
        None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
        Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
        Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
        Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
        Some(other) => return Err(Refusal::Unsupported(format!("pseudo-random function {other}"))),
    };
    let cipher_oid = encryption.oid.to_string();
    let iv = encryption.parameters.as_ref().ok_or(Refusal::Malformed)?.value();
    let key = |len: usize| {
        let mut key = vec![0; len];
        pbkdf2::derive(prf, iterations, salt, password.as_bytes(), &mut key);
        key
    };
    match cipher_oid.as_str() {
        "2.16.840.1.101.3.4.1.2" => aes(&AES_128, &key(16), iv, encrypted),
        "2.16.840.1.101.3.4.1.22" => aes(&AES_192, &key(24), iv, encrypted),
        "2.16.840.1.101.3.4.1.42" => aes(&AES_256, &key(32), iv, encrypted),
        "1.2.840.113549.3.7" => triple_des(&key(24), iv, encrypted),
        other => Err(Refusal::Unsupported(format!("cipher {other}"))),
    }
}

fn aes(algorithm: &'static Algorithm, key: &[u8], iv: &[u8], encrypted: &[u8]) -> Result<Vec<u8>, Refusal> {
    let iv: [u8; 16] = iv.try_into().map_err(|_| Refusal::Malformed)?;
    cbc(algorithm, key, DecryptionContext::Iv128(FixedLength::from(iv)), encrypted, 16)
}

fn triple_des(key: &[u8], iv: &[u8], encrypted: &[u8]) -> Result<Vec<u8>, Refusal> {
    #[expect(deprecated, reason = "stores of Java 8 and OpenSSL 1 are encrypted with it")]
    const TRIPLE_DES: &Algorithm = &aws_lc_rs::cipher::DES_EDE3_FOR_LEGACY_USE_ONLY;
    let iv: [u8; 8] = iv.try_into().map_err(|_| Refusal::Malformed)?;
    cbc(TRIPLE_DES, key, DecryptionContext::Iv64(FixedLength::from(iv)), encrypted, 8)
}

/// Java 8 and OpenSSL 1 encrypt the certificates of a PKCS #12 store with RC2.
fn rc2(key: &[u8], iv: &[u8], encrypted: &[u8]) -> Option<Vec<u8>> {
    let mut buffer = encrypted.to_vec();
    let (blocks, []) = Array::slice_as_chunks_mut(&mut buffer) else { return None };
    cbc::Decryptor::inner_iv_slice_init(Rc2::new_with_eff_key_len(key, key.len() * 8), iv).ok()?.decrypt_blocks(blocks);
    Some(buffer)
}

fn cbc(
    algorithm: &'static Algorithm,
    key: &[u8],
    iv: DecryptionContext,
    encrypted: &[u8],
    block: usize,
) -> Result<Vec<u8>, Refusal> {
    if encrypted.is_empty() || !encrypted.len().is_multiple_of(block) {
        return Err(Refusal::Malformed);
    }
    let mut buffer = encrypted.to_vec();
    let key = UnboundCipherKey::new(algorithm, key).and_then(DecryptingKey::cbc).map_err(|_| Refusal::Malformed)?;
    key.decrypt(&mut buffer, iv).map_err(|_| Refusal::WrongPassword)?;
    unpadded(Some(buffer), block)
}

/// Removes the padding. A wrong password shows there.
fn unpadded(buffer: Option<Vec<u8>>, block: usize) -> Result<Vec<u8>, Refusal> {
    let mut buffer = buffer.ok_or(Refusal::Malformed)?;
    let padding = usize::from(*buffer.last().ok_or(Refusal::Malformed)?);
    let is_padding = (1..=block).contains(&padding)
        && buffer.len() >= padding
        && buffer.iter().rev().take(padding).all(|byte| usize::from(*byte) == padding);
    if !is_padding {
        return Err(Refusal::WrongPassword);
    }
    buffer.truncate(buffer.len() - padding);
    Ok(buffer)
}

//! Signing keys for the certificates and tokens of the cases.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{self as aws, EcdsaKeyPair, Ed25519KeyPair, RsaEncoding, RsaKeyPair};
use rcgen::KeyPair;

use crate::support::data;

/// Generates a key. There is only one RSA key, because generating one is slow.
pub(super) fn key(kind: &str) -> KeyPair {
    match kind {
        "P256" => KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256),
        "P384" => KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384),
        "P521" => KeyPair::generate_for(&rcgen::PKCS_ECDSA_P521_SHA512),
        "Ed25519" => KeyPair::try_from(Ed25519KeyPair::generate_pkcs8v1(&SystemRandom::new()).unwrap().as_ref()),
        "RSA" => KeyPair::from_pem(&ottla_env::fs::read_to_string(data("key.pem")).unwrap()),
        _ => panic!("unknown key type {kind}"),
    }
    .unwrap()
}

/// Signs with an algorithm of RFC 7518.
pub(super) fn sign(key: &KeyPair, algorithm: &str, message: &[u8]) -> Vec<u8> {
    let (der, random) = (key.serialized_der(), SystemRandom::new());
    let ec = |curve| EcdsaKeyPair::from_pkcs8(curve, der).unwrap().sign(&random, message).unwrap().as_ref().to_vec();
    let rsa = |padding: &'static dyn RsaEncoding| {
        let mut signature = vec![0; 256];
        RsaKeyPair::from_pkcs8(der).unwrap().sign(padding, &random, message, &mut signature).unwrap();
        signature
    };
    match algorithm {
        "ES256" => ec(&aws::ECDSA_P256_SHA256_FIXED_SIGNING),
        "ES384" => ec(&aws::ECDSA_P384_SHA384_FIXED_SIGNING),
        "ES512" => ec(&aws::ECDSA_P521_SHA512_FIXED_SIGNING),
        "RS256" => rsa(&aws::RSA_PKCS1_SHA256),
        "RS384" => rsa(&aws::RSA_PKCS1_SHA384),
        "RS512" => rsa(&aws::RSA_PKCS1_SHA512),
        "PS256" => rsa(&aws::RSA_PSS_SHA256),
        "PS384" => rsa(&aws::RSA_PSS_SHA384),
        "PS512" => rsa(&aws::RSA_PSS_SHA512),
        "EdDSA" => Ed25519KeyPair::from_pkcs8(der).unwrap().sign(message).as_ref().to_vec(),
        "HS256" => {
            let secret = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, key.public_key_raw());
            aws_lc_rs::hmac::sign(&secret, message).as_ref().to_vec()
        }
        _ => panic!("unknown algorithm {algorithm}"),
    }
}

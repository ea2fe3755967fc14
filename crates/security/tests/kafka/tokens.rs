//! Builds a token and a key set from their description in `cases.txt`.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rcgen::KeyPair;
use serde_json::{Value, json};

use super::keys::{key, sign};
use super::unescaped;
use crate::support::data;

/// A JSON object from `name=value` words. `-name` removes a member, and `+name=value` repeats it.
/// `now+N` is a time, and `@file` is an array with that certificate.
fn object(defaults: &str, changes: &str) -> String {
    let mut members: Vec<(&str, String)> = Vec::new();
    for word in defaults.split_whitespace().chain(changes.split_whitespace()) {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        members.retain(|(known, _)| *known != name.trim_start_matches('-'));
        let value = match value.strip_prefix("now") {
            Some(offset) => {
                ((ottla_env::time::wall_clock_ms() / 1000) as f64 + offset.parse::<f64>().unwrap()).to_string()
            }
            None if value.starts_with('@') => {
                let pem = ottla_env::fs::read_to_string(data(&value[1..])).unwrap();
                json!([pem.split("-----").nth(2)]).to_string()
            }
            None => unescaped(value),
        };
        members.extend((!name.starts_with('-')).then(|| (name.trim_start_matches('+'), value)));
    }
    format!("{{{}}}", members.iter().map(|(name, value)| format!("\"{name}\":{value}")).collect::<Vec<_>>().join(","))
}

fn jwk(key: &KeyPair, algorithm: &str, changes: &str) -> String {
    let encode = |bytes: &[u8]| {
        let bytes = [if changes.contains("zero=true") { &[0][..] } else { &[] }, bytes].concat();
        if changes.contains("padded=true") { STANDARD.encode(bytes) } else { URL_SAFE_NO_PAD.encode(bytes) }
    };
    let public = key.public_key_raw();
    let members = match algorithm.split_at(2) {
        ("ES", bits) => {
            let (x, y) = public[1..].split_at(public.len() / 2);
            format!(r#"kty="EC" crv="P-{}" x="{}" y="{}""#, bits.replace("512", "521"), encode(x), encode(y))
        }
        ("Ed", _) => format!(r#"kty="OKP" crv="Ed25519" x="{}""#, encode(public)),
        ("HS", _) if changes.contains("oct") => format!(r#"k="{}""#, encode(public)),
        // The modulus of a 2048-bit RSAPublicKey follows two headers and a sign byte.
        _ => format!(r#"kty="RSA" n="{}" e="AQAB""#, encode(&public[9..9 + 256])),
    };
    object(&format!(r#"kid="1" {members}"#), changes)
}

pub(super) fn token(options: &str, header: &str, claims: &str, keys: &str) -> Value {
    let (algorithm, option) = options.split_once(' ').unwrap_or((options, ""));
    let kinds = [("ES256", "P256"), ("ES384", "P384"), ("ES512", "P521"), ("EdDSA", "Ed25519")];
    let kind = kinds.iter().find(|(known, _)| *known == algorithm).map_or("RSA", |(_, kind)| kind);
    let own = key(kind);
    let header = object(&format!(r#"alg="{algorithm}" kid="1""#), header);
    let claims = object(r#"sub="alice" iss="issuer" aud="kafka" iat=now-90000 exp=now+90000"#, claims);
    let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(header), URL_SAFE_NO_PAD.encode(claims));
    let signature =
        URL_SAFE_NO_PAD.encode(sign(&own, algorithm, if option == "forged" { b"x" } else { signed.as_bytes() }));
    let token = match option {
        "unsigned" => format!("{signed}."),
        "two-parts" => signed,
        "four-parts" => format!("{signed}.{signature}.AA"),
        _ => format!("{signed}.{signature}"),
    };
    let keys = keys.split(';').map(|changes| match changes.trim().strip_prefix("other") {
        Some(changes) => jwk(&key("P256"), "ES256", changes),
        None => jwk(&own, algorithm, changes),
    });
    json!({
        "token": token,
        "keys": format!(r#"{{"keys":[{}]}}"#, keys.collect::<Vec<_>>().join(",")),
        "unverified": option == "unverified",
        "claim": if option == "email" { "email" } else { "sub" },
    })
}

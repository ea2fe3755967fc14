//! Builds certificates from their description in `cases.txt`, including those that a library would refuse to write.

use std::collections::BTreeMap;
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use der::asn1::ObjectIdentifier;
use der::{Encode as _, Length};
use ottla_security::ssl::expiry::date;
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use serde_json::{Value, json};

use super::keys::{key, sign};
use super::unescaped;
use crate::support::data;

const KEY_USAGES: [&str; 7] = [
    "digitalSignature",
    "nonRepudiation",
    "keyEncipherment",
    "dataEncipherment",
    "keyAgreement",
    "keyCertSign",
    "cRLSign",
];
const PURPOSES: [&str; 4] = ["serverAuth", "clientAuth", "codeSigning", "emailProtection"];
/// The words that are not extensions.
const OPTIONS: [&str; 11] =
    ["dn", "issuer", "key", "sig", "v1", "expired", "future", "forged", "trusted", "unsent", "reversed"];

fn tagged(tag: u8, content: impl AsRef<[u8]>) -> Vec<u8> {
    [&[tag][..], &Length::try_from(content.as_ref().len()).unwrap().to_der().unwrap(), content.as_ref()].concat()
}

fn sequence(parts: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    tagged(0x30, parts.into_iter().flatten().collect::<Vec<_>>())
}

fn oid(dotted: &str) -> Vec<u8> {
    ObjectIdentifier::new(dotted).unwrap().to_der().unwrap()
}

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

/// Encodes a name such as `O=a/OU=b+CN:bmp=c`, whose most significant element comes first.
/// An attribute without `=`, and the value after `:hex=`, are encoded bytes in hexadecimal.
fn name(text: &str) -> Vec<u8> {
    let attribute = |text: &str| {
        let Some((kind, value)) = text.split_once('=') else { return bytes(text) };
        let ((kind, encoding), value) = (kind.split_once(':').unwrap_or((kind, "12")), unescaped(value));
        let known = [("CN", "2.5.4.3"), ("O", "2.5.4.10"), ("OU", "2.5.4.11"), ("EMAIL", "1.2.840.113549.1.9.1")];
        let value = match encoding {
            "hex" => bytes(&value),
            "bmp" => tagged(30, value.encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<_>>()),
            "universal" => tagged(28, value.chars().flat_map(|c| u32::from(c).to_be_bytes()).collect::<Vec<_>>()),
            tag => tagged(tag.parse().unwrap(), value),
        };
        sequence([oid(known.iter().find(|(keyword, _)| *keyword == kind).map_or(kind, |(_, oid)| oid)), value])
    };
    sequence(
        text.split_terminator('/').map(|part| tagged(0x31, part.split('+').flat_map(attribute).collect::<Vec<_>>())),
    )
}

fn general_name(text: &str) -> Vec<u8> {
    let octets = |address: &str| match address.parse().unwrap() {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    match text.split_once(':').unwrap() {
        ("upn", value) => tagged(0xa0, [oid("1.3.6.1.4.1.311.20.2.3"), tagged(0xa0, tagged(12, value))].concat()),
        ("email", value) => tagged(0x81, value),
        ("dns", value) => tagged(0x82, value),
        ("dir", value) => tagged(0xa4, name(value)),
        ("uri", value) => tagged(0x86, value),
        ("ip", value) => tagged(0x87, value.split('/').flat_map(octets).collect::<Vec<_>>()),
        _ => panic!("unknown name {text}"),
    }
}

fn policy(name: &str) -> Vec<u8> {
    if name == "any" { oid("2.5.29.32.0") } else { oid(&format!("1.3.6.1.4.1.32473.{name}")) }
}

/// Encodes an extension, which is critical if the word starts with `!`. Returns `None` for other options.
fn extension(word: &str) -> Option<Vec<u8>> {
    let (kind, value) = word.split_once('=').unwrap_or((word, ""));
    let items = || value.split_terminator(',');
    let index = |names: &[&str], item: &str| names.iter().position(|name| *name == item).unwrap();
    let bits = |names: &[&str]| {
        let byte: u8 = items().map(|item| 0x80_u8 >> index(names, item)).sum();
        tagged(3, [byte.trailing_zeros() as u8, byte])
    };
    let number = |tag, text: &str| tagged(tag, [text.parse::<u8>().unwrap()]);
    let subtrees =
        |tag| sequence([tagged(tag, items().flat_map(|item| sequence([general_name(item)])).collect::<Vec<_>>())]);
    let purpose = |item| match item {
        "any" => oid("2.5.29.37.0"),
        _ => oid(&format!("1.3.6.1.5.5.7.3.{}", index(&PURPOSES, item) + 1)),
    };
    let (id, content) = match kind.trim_start_matches('!') {
        option if OPTIONS.contains(&option) => return None,
        "ca" => ("2.5.29.19", sequence([tagged(1, [0xff])].into_iter().chain(items().map(|limit| number(2, limit))))),
        "notca" => ("2.5.29.19", sequence([])),
        "ku" => ("2.5.29.15", bits(&KEY_USAGES)),
        "eku" => ("2.5.29.37", sequence(items().map(purpose))),
        "ns" => ("2.16.840.1.113730.1.1", bits(&["client", "server", "email"])),
        "san" => ("2.5.29.17", sequence(items().map(general_name))),
        "permit" => ("2.5.29.30", subtrees(0xa0)),
        "exclude" => ("2.5.29.30", subtrees(0xa1)),
        "policy" => ("2.5.29.32", sequence(items().map(|item| sequence([policy(item)])))),
        "cps" => {
            let qualifier = sequence([oid("1.3.6.1.5.5.7.2.1"), tagged(22, "urn:cps")]);
            ("2.5.29.32", sequence([sequence([policy("1"), sequence([qualifier])])]))
        }
        "map" => ("2.5.29.33", sequence([sequence(items().map(policy))])),
        "explicit" => ("2.5.29.36", sequence(items().zip([0x80, 0x81]).map(|(skip, tag)| number(tag, skip)))),
        "inhibitAny" => ("2.5.29.54", number(2, value)),
        "ski" => ("2.5.29.14", tagged(4, value)),
        "aki" => ("2.5.29.35", sequence([tagged(0x80, value)])),
        "akiSerial" => ("2.5.29.35", sequence([tagged(0xa1, general_name("dir:CN=ca1")), number(0x82, value)])),
        "crl" => ("2.5.29.31", sequence([sequence([tagged(0xa0, tagged(0xa0, general_name("uri:urn:crl")))])])),
        "nsHex" => ("2.16.840.1.113730.1.1", bytes(value)),
        "bounds" => ("2.5.29.30", sequence([tagged(0xa0, sequence([general_name("dns:example"), bytes(value)]))])),
        "padding" => ("1.2.3.4", tagged(4, vec![0; value.parse().unwrap()])),
        "null" => (value, tagged(5, [])),
        _ => panic!("unknown option {word}"),
    };
    Some(sequence([oid(id), if word.starts_with('!') { tagged(1, [0xff]) } else { Vec::new() }, tagged(4, content)]))
}

struct Description<'a> {
    text: &'a str,
    position: usize,
}

impl Description<'_> {
    fn get(&self, option: &str) -> Option<&str> {
        let mut words = self.text.split_whitespace().map(|word| word.split_once('=').unwrap_or((word, "")));
        words.find(|(name, _)| *name == option).map(|(_, value)| value)
    }

    fn has(&self, option: &str) -> bool {
        self.get(option).is_some()
    }

    fn subject(&self) -> Vec<u8> {
        let default =
            if self.position == 0 { "CN=a.team.example".to_owned() } else { format!("CN=ca{}", self.position) };
        name(self.get("dn").unwrap_or(&default))
    }

    /// Certificates with the same `key` option share a key.
    fn key_id(&self) -> String {
        self.get("key").map_or_else(|| self.position.to_string(), str::to_owned)
    }

    fn issue(&self, issuer: &Self, keys: &BTreeMap<String, KeyPair>) -> String {
        let time = |days: i64| {
            tagged(24, date(ottla_env::time::wall_clock_ms() / 1000 + days * 86_400).replace(['-', ':', 'T'], ""))
        };
        let algorithm = algorithm(self.get("sig").or(issuer.get("key")).unwrap_or("P256"));
        let extensions: Vec<_> = self.text.split_whitespace().filter_map(extension).collect();
        let signed = sequence([
            if self.has("v1") { Vec::new() } else { tagged(0xa0, tagged(2, [2])) },
            tagged(2, [self.position as u8 + 1]),
            algorithm.clone(),
            self.get("issuer").map_or_else(|| issuer.subject(), name),
            sequence([time(if self.has("future") { 1 } else { -2 }), time(if self.has("expired") { -1 } else { 2 })]),
            self.subject(),
            keys[&self.key_id()].subject_public_key_info(),
            if extensions.is_empty() { Vec::new() } else { tagged(0xa3, sequence(extensions)) },
        ]);
        let (key, message) = (&keys[&issuer.key_id()], &signed[usize::from(self.has("forged"))..]);
        let signature = self.get("sig").map_or_else(|| key.sign(message).unwrap(), |name| sign(key, name, message));
        let der = sequence([signed, algorithm, tagged(3, [vec![0], signature].concat())]);
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der))
    }
}

fn algorithm(name: &str) -> Vec<u8> {
    let rsa = |last: u8, parameters| sequence([oid(&format!("1.2.840.113549.1.1.{last}")), parameters]);
    let sha256 = || sequence([oid("2.16.840.1.101.3.4.2.1"), tagged(5, [])]);
    match name {
        "P256" => sequence([oid("1.2.840.10045.4.3.2")]),
        "P384" => sequence([oid("1.2.840.10045.4.3.3")]),
        "P521" => sequence([oid("1.2.840.10045.4.3.4")]),
        "Ed25519" => sequence([oid("1.3.101.112")]),
        "RS384" => rsa(12, tagged(5, [])),
        "RS512" => rsa(13, tagged(5, [])),
        "PS256" => {
            rsa(10, sequence([tagged(0xa0, sha256()), tagged(0xa1, rsa(8, sha256())), tagged(0xa2, tagged(2, [32]))]))
        }
        _ => rsa(11, tagged(5, [])),
    }
}

/// The private key of the peer, the certificates that it sends, and the truststore, as PEM.
pub(super) fn chain(text: &str) -> Value {
    if let Some(file) = text.strip_prefix('@') {
        let [key, pem] = ["key.pem", file].map(|name| ottla_env::fs::read_to_string(data(name)).unwrap());
        let (sent, trusted) = pem.split_at(pem.rfind("-----BEGIN").unwrap());
        return json!({ "key": key, "sent": sent, "trusted": trusted });
    }
    let all: Vec<_> = text.split('<').enumerate().map(|(position, text)| Description { text, position }).collect();
    let keys: BTreeMap<_, _> = all.iter().map(|one| (one.key_id(), key(one.get("key").unwrap_or("P256")))).collect();
    let (mut sent, mut trusted) = (Vec::new(), String::new());
    for one in &all {
        let issuer = all.get(one.position + 1);
        let pem = one.issue(issuer.unwrap_or(one), &keys);
        let is_default_anchor = issuer.is_none() && trusted.is_empty() && !one.has("trusted");
        if one.has("trusted") || is_default_anchor {
            trusted += &pem;
        }
        if one.position == 0 || !(is_default_anchor || one.has("unsent")) {
            sent.push(pem);
        }
    }
    if all[0].has("reversed") {
        sent[1..].reverse();
    }
    let own = if all[0].get("forged") == Some("handshake") { &key("P256") } else { &keys[&all[0].key_id()] };
    json!({ "key": own.serialize_pem(), "sent": sent.concat(), "trusted": trusted })
}

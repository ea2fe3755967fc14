//! Ottla's results for the input of a case. `Answers.java` does the same with Kafka's classes.

use std::error::Error;
use std::sync::Arc;

use ottla_security::sasl::jaas::JaasConfig;
use ottla_security::sasl::jwt::{Jwks, TokenPolicy};
use ottla_security::sasl::kerberos::ShortNames;
use ottla_security::ssl::PrincipalMapper;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde_json::Value;

use crate::support::{config, connect};

type Outcome = Result<String, Box<dyn Error>>;

fn text<'a>(input: &'a Value, name: &str) -> &'a str {
    input[name].as_str().unwrap()
}

pub(super) async fn results(input: &Value) -> Vec<Result<String, String>> {
    let outcomes = match text(input, "kind") {
        "client" | "server" => vec![handshake(input, "TLSv1.3").await, handshake(input, "TLSv1.2").await],
        "token" => vec![token(input)],
        kind => vec![configured(kind, input)],
    };
    outcomes.into_iter().map(|outcome| outcome.map_err(|error| error.to_string())).collect()
}

fn sent(input: &Value) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(text(input, "sent").as_bytes()).map(Result::unwrap).collect()
}

async fn handshake(input: &Value, version: &str) -> Outcome {
    let is_client = input["kind"] == "client";
    let key = PrivateKeyDer::from_pem_slice(text(input, "key").as_bytes()).unwrap();
    let key = rustls::crypto::aws_lc_rs::sign::any_supported_type(&key).unwrap();
    let peer = Arc::new(SingleCertAndKey::from(CertifiedKey::new(sent(input), key)));
    let ssl = config(&[
        ("ssl.keystore.location", "@self.jks"),
        ("ssl.keystore.password", "store-secret"),
        ("ssl.key.password", "key-secret"),
        ("ssl.truststore.certificates", text(input, "trusted")),
        ("ssl.client.auth", if is_client { "required" } else { "none" }),
        ("ssl.enabled.protocols", version),
    ]);
    let mut server = ssl.server()?;
    let transport = if is_client {
        let mut client = ssl.client_of_any_server().unwrap();
        Arc::make_mut(&mut client).client_auth_cert_resolver = peer;
        connect(server, client, "localhost").await.0?
    } else {
        Arc::make_mut(&mut server).cert_resolver = peer;
        let host = Some(text(input, "argument")).filter(|host| !host.is_empty());
        connect(server, ssl.client()?, host.unwrap_or("a.team.example")).await.1?
    };
    Ok(PrincipalMapper::parse("DEFAULT")?.name_of(&transport.peer_certificate().unwrap())?)
}

fn token(input: &Value) -> Outcome {
    let expected = |value: &str| (input["unverified"] == false).then(|| value.to_owned());
    let policy = TokenPolicy {
        audiences: expected("kafka").into_iter().collect(),
        issuer: expected("issuer"),
        subject_claim: text(input, "claim").into(),
        scope_claim: "scope".into(),
        clock_skew_s: 3600,
    };
    let (token, keys) = (text(input, "token"), Jwks::parse(text(input, "keys").as_bytes()).unwrap());
    Ok(policy.verify(token, &keys, ottla_env::time::wall_clock_ms()).map_err(|error| error.explain(token))?.user)
}

fn configured(kind: &str, input: &Value) -> Outcome {
    let rules = text(input, "argument");
    let module = match kind {
        "rule" => return Ok(PrincipalMapper::parse(rules)?.name_of(&sent(input)[0])?),
        "kerberos" => return Ok(ShortNames::parse("EXAMPLE.COM", rules)?.name_of(text(input, "text"))?),
        "jaas" => JaasConfig::parse(text(input, "text"))?,
        "jaas-file" => JaasConfig::section(text(input, "text"), "KafkaServer")?.ok_or("no such section")?,
        _ => panic!("unknown kind {kind}"),
    };
    Ok(module.options().map(|(name, value)| format!("{name}={};", value.reveal())).collect())
}

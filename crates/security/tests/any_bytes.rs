//! Any bytes of a client end an authentication or a handshake, or continue it. Users and passwords of all kinds arrive
//! as they are.

use std::num::NonZeroU32;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_env::task::wait;
use ottla_security::Secret;
use ottla_security::sasl::jwt::{Jwks, TokenError, TokenIdentity, TokenPolicy};
use ottla_security::sasl::scram::{ScramCredential, ScramMechanism};
use ottla_security::sasl::{Credentials, Login, Mechanism, SaslClient, SaslServer, Step, TokenCredential};
use ottla_security::ssl::PrincipalMapper;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use crate::edited::{cases, edited, edited_text, in_time};
use crate::support::{config, data};

const SCRAM: ScramMechanism = ScramMechanism::Sha256;

/// A server with one user.
struct One {
    user: String,
    password: Secret,
}

impl Credentials for One {
    fn is_password(&self, user: &str, password: &Secret) -> bool {
        user == self.user && *password == self.password
    }

    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let salted = || mechanism.salt(&self.password, b"salt", NonZeroU32::new(4096).unwrap());
        (user == self.user).then(|| ScramCredential::of_salted(mechanism, b"salt", &salted(), 4096))
    }

    fn token(&self, _: ScramMechanism, _: &str) -> Option<TokenCredential> {
        None
    }

    fn bearer(&self, token: &str) -> Result<TokenIdentity, TokenError> {
        let policy = TokenPolicy {
            audiences: Vec::new(),
            issuer: None,
            subject_claim: "sub".into(),
            scope_claim: "scope".into(),
            clock_skew_s: 30,
        };
        let keys =
            br#"{"keys":[{"kty":"EC","crv":"P-256","kid":"1","x":"AA","y":"AQ"},{"kty":"RSA","n":"AQ","e":"AQAB"}]}"#;
        policy.verify(token, &Jwks::parse(keys).unwrap(), 0)
    }

    fn server_secret(&self) -> &[u8] {
        b"x"
    }
}

proptest! {
    #![proptest_config(cases(60))]

    #[test]
    fn every_user_logs_in_with_every_password(user in "[^\0]{1,9}|[=,]{1,5}", password in "[^\0]{1,9}") {
        let one = One { user: user.clone(), password: password.as_str().into() };
        for mechanism in [Mechanism::Plain, Mechanism::Scram(SCRAM)] {
            let login = Login { mechanism, user: user.clone(), password: one.password.clone(), is_token: false };
            let (mut client, mut server) = (SaslClient::new(&login), SaslServer::new(mechanism));
            let mut message = wait(client.first()).unwrap();
            let done = loop {
                match server.respond(&message, &one) {
                    Ok(Step::Continue(reply)) => message = wait(client.respond(&reply)).unwrap().unwrap(),
                    other => break other,
                }
            };
            let Ok(Step::Done(done)) = done else { panic!("{mechanism} {login:?}: {done:?}") };
            prop_assert_eq!((&done.user, wait(client.respond(&done.reply))), (&user, Ok(None)));
        }
    }
}

proptest! {
    #![proptest_config(cases(600))]

    #[test]
    fn any_message_is_answered_or_refused(messages in prop::collection::vec(edited(vec![
        b"\0alice\0secret".to_vec(),
        b"n,,n=alice,r=abc,tokenauth=true".to_vec(),
        b"c=biws,r=abc,p=AAAA".to_vec(),
        b"n,a=alice,\x01auth=Bearer eyJhbGciOiJFUzI1NiIsImtpZCI6IjEifQ.eyJzdWIiOiJhbGljZSJ9.AAAA\x01\x01".to_vec(),
    ]), 1..4)) {
        let one = One { user: "alice".into(), password: "secret".into() };
        for mechanism in [Mechanism::Plain, Mechanism::Scram(SCRAM), Mechanism::OAuthBearer, Mechanism::Gssapi] {
            let mut server = SaslServer::new(mechanism);
            for message in &messages {
                let _ = in_time(message, || server.respond(message, &one));
            }
        }
    }

    #[test]
    fn any_keys_of_a_provider_are_read_or_refused(keys in edited_text(&[r#"{"keys":[{"kty":"EC","crv":"P-256","use":"sig","x":"AA","y":"AQ"}]}"#])) {
        let _ = Jwks::parse(keys.as_bytes());
    }
}

/// The certificate in a file of `tests/data`.
fn certificate(file: &str) -> Vec<u8> {
    let text = ottla_env::fs::read_to_string(data(file)).unwrap();
    let (_, rest) = text.split_once("-----BEGIN CERTIFICATE-----").unwrap();
    let (body, _) = rest.split_once("-----END").unwrap();
    STANDARD.decode(body.split_whitespace().collect::<String>()).unwrap()
}

#[test]
fn any_certificate_has_a_name_or_none() {
    let mapper = PrincipalMapper::parse("RULE:^CN=(.*?),.*$/$1/L,DEFAULT").unwrap();
    let certificates = edited(vec![certificate("broker.pem"), certificate("ca.pem"), certificate("version1.pem")]);
    let tested = TestRunner::new(cases(2_000)).run(&certificates, |certificate| {
        let _ = in_time(&certificate, || mapper.name_of(&certificate));
        Ok(())
    });
    tested.unwrap();
}

#[test]
fn any_store_is_read_or_refused() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("store").display().to_string();
    let stores = ["legacy.p12", "trust.p12", "trust.jks"].map(|name| ottla_env::fs::read(data(name)).unwrap());
    let tested = TestRunner::new(cases(200)).run(&edited(stores.to_vec()), |store| {
        ottla_env::fs::write_atomically(&file, &store).unwrap();
        let _ = in_time(&store, || config(&[("ssl.truststore.location", &file)]).expiries());
        Ok(())
    });
    tested.unwrap();
}

#[test]
fn any_bytes_end_a_handshake_or_continue_it() {
    let store = [("ssl.keystore.location", "@keytool.p12"), ("ssl.keystore.password", "store-secret")];
    let server = config(&store).server().unwrap();
    let client = config(&[("ssl.truststore.location", "@ca.pem")]).client().unwrap();
    let mut hello = Vec::new();
    let mut client = rustls::ClientConnection::new(client, "localhost".try_into().unwrap()).unwrap();
    client.write_tls(&mut hello).unwrap();
    let answer = |bytes: &[u8]| {
        let mut connection = rustls::ServerConnection::new(Arc::clone(&server)).unwrap();
        let _ = connection.read_tls(&mut &*bytes);
        connection.process_new_packets().map(|_| connection.wants_write())
    };
    assert_eq!(answer(&hello), Ok(true), "the server answers a sound client");
    let plain = b"GET / HTTP/1.1\r\n\r\n".to_vec();
    let tested = TestRunner::new(cases(500)).run(&edited(vec![hello, plain]), |bytes| {
        let _ = in_time(&bytes, || answer(&bytes));
        Ok(())
    });
    tested.unwrap();
}

//! Refused logins: Ottla answers what Apache Kafka 4.4 answers. The log has the reason.

use ottla_env::net::TcpStream;
use ottla_env::task::Runtime;
use ottla_env::{fs, time};
use ottla_testkit::process::{Program, Server};
use serde_json::{Value, json};

use crate::config_effects::bearer::{HEADER, Provider};
use crate::config_effects::sasl::{frame, read_frame};
use crate::kafka;
use crate::support::{Node, binary, eventually};

/// The answers of Apache Kafka 4.4: error code, error message and SASL message of each SaslAuthenticate response.
const ANSWERS: &str = r#"
valid token: 0 ""
list of scopes: 0 ""
expired: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
not valid yet: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
wrong audience: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
without audience: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
wrong issuer: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
without issuer: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
without subject: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
empty scope: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
repeated scope: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
unknown key: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
unsigned: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
no JSON Web Token: 0 "" {"status":"invalid_token"}, 58 "{"status":"invalid_token"}", closed
valid token after an expired one: 0 "" {"status":"invalid_token"}, 0 ""
other message after an expired token: 0 "" {"status":"invalid_token"}, 58 "Authentication failed during authentication due to invalid credentials with SASL mechanism OAUTHBEARER", closed
empty token: 58 "Authentication failed during authentication due to invalid credentials with SASL mechanism OAUTHBEARER", closed
invalid extension: 58 "Authentication failed during authentication due to invalid credentials with SASL mechanism OAUTHBEARER", closed
other authorization id: 58 "Authentication failed: Client requested an authorization id (bob) that is different from the token's principal name (alice)", closed
wrong password: 58 "Authentication failed: Invalid username or password", closed
no user: 58 "Authentication failed: username not specified", closed
no password: 58 "Authentication failed: password not specified", closed
two parts: 58 "Invalid SASL/PLAIN response: expected 3 tokens, got 2", closed
other authorization id than the user: 58 "Authentication failed: Client requested an authorization id that is different from username", closed
"#;

const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"alice-secret\";";

/// A token of alice with other claims; null removes one.
fn token(provider: &Provider, header: &str, changes: &[(&str, Value)]) -> String {
    let now = time::wall_clock_ms() / 1000;
    let mut claims =
        json!({"sub": "alice", "iss": "https://id.example", "aud": "kafka", "iat": now - 900, "exp": now + 600});
    let object = claims.as_object_mut().unwrap();
    object.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
    object.retain(|_, value| !value.is_null());
    provider.sign(header, &claims)
}

fn first(token: &str) -> Vec<u8> {
    format!("n,,\x01auth=Bearer {token}\x01\x01").into_bytes()
}

/// The messages of each authentication of [`ANSWERS`] with OAUTHBEARER.
fn tokens(provider: &Provider) -> Vec<(&'static str, Vec<Vec<u8>>)> {
    let now = time::wall_clock_ms() / 1000;
    let with = |name: &str, value: Value| token(provider, HEADER, &[(name, value)]);
    let expired = with("exp", json!(now - 600));
    let valid = with("exp", json!(now + 600));
    let unsigned = token(provider, r#"{"alg":"none"}"#, &[]);
    let refused = |token: &str| vec![first(token), vec![1]];
    vec![
        ("valid token", vec![first(&valid)]),
        ("list of scopes", vec![first(&with("scope", json!(["a", "b"])))]),
        ("expired", refused(&expired)),
        ("not valid yet", refused(&with("nbf", json!(now + 600)))),
        ("wrong audience", refused(&with("aud", json!("other")))),
        ("without audience", refused(&with("aud", Value::Null))),
        ("wrong issuer", refused(&with("iss", json!("other")))),
        ("without issuer", refused(&with("iss", Value::Null))),
        ("without subject", refused(&with("sub", Value::Null))),
        ("empty scope", refused(&with("scope", json!("")))),
        ("repeated scope", refused(&with("scope", json!(["a", "a"])))),
        ("unknown key", refused(&token(provider, r#"{"alg":"ES256","kid":"other"}"#, &[]))),
        ("unsigned", refused(&unsigned[..=unsigned.rfind('.').unwrap()])),
        ("no JSON Web Token", refused("x")),
        ("valid token after an expired one", vec![first(&expired), first(&valid)]),
        ("other message after an expired token", vec![first(&expired), b"x".to_vec()]),
        ("empty token", vec![first("")]),
        ("invalid extension", vec![format!("n,,\x01auth=Bearer {valid}\x01a1=b\x01\x01").into_bytes()]),
        ("other authorization id", vec![format!("n,a=bob,\x01auth=Bearer {valid}\x01\x01").into_bytes()]),
    ]
}

/// Messages of each PLAIN authentication of `ANSWERS`.
const PASSWORDS: [(&str, &str); 5] = [
    ("wrong password", "\0alice\0wrong"),
    ("no user", "\0\0alice-secret"),
    ("no password", "\0alice\0"),
    ("two parts", "alice\0alice-secret"),
    ("other authorization id than the user", "bob\0alice\0alice-secret"),
];

/// Begins an authentication.
async fn handshake(server: &Server, mechanism: &str) -> TcpStream {
    let stream = TcpStream::connect(server.address()).await.unwrap();
    let name = [&u16::try_from(mechanism.len()).unwrap().to_be_bytes(), mechanism.as_bytes()].concat();
    stream.write_all(&frame(17, 1, &name)).await.unwrap();
    read_frame(&stream).await.unwrap();
    stream
}

/// Sends the messages of one authentication, and returns the answers.
async fn authenticate(server: &Server, mechanism: &str, messages: &[Vec<u8>]) -> String {
    let stream = handshake(server, mechanism).await;
    let (mut answers, mut is_refused) = (Vec::new(), false);
    for message in messages {
        let body = [&u32::try_from(message.len()).unwrap().to_be_bytes(), &message[..]].concat();
        stream.write_all(&frame(36, 0, &body)).await.unwrap();
        let response = read_frame(&stream).await.unwrap();
        let (code, rest) = response[4..].split_first_chunk().unwrap();
        let (len, rest) = rest.split_first_chunk().unwrap();
        let (explanation, rest) = rest.split_at(u16::from_be_bytes(*len).into());
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        is_refused = *code != [0, 0];
        let answer = format!("{} {:?} {}", u16::from_be_bytes(*code), text(explanation), text(&rest[4..]));
        answers.push(answer.replace('\\', "").trim_end().to_owned());
    }
    if is_refused && read_frame(&stream).await.is_none() {
        answers.push("closed".to_owned());
    }
    answers.join(", ")
}

/// All authentications of [`ANSWERS`].
async fn answers(server: &Server, provider: &Provider) -> String {
    let mut all = String::from("\n");
    for (name, messages) in tokens(provider) {
        all.push_str(&format!("{name}: {}\n", authenticate(server, "OAUTHBEARER", &messages).await));
    }
    for (name, message) in PASSWORDS {
        all.push_str(&format!("{name}: {}\n", authenticate(server, "PLAIN", &[message.into()]).await));
    }
    all
}

/// The answer to Metadata for the topic `orders` after a refused token. KafkaJS takes the refusal for a success, and
/// reports this error.
async fn metadata(server: &Server, provider: &Provider) -> Vec<u8> {
    let stream = handshake(server, "OAUTHBEARER").await;
    let message = first(&token(provider, HEADER, &[("exp", json!(1))]));
    let body = [&u32::try_from(message.len()).unwrap().to_be_bytes(), &message[..]].concat();
    stream.write_all(&frame(36, 0, &body)).await.unwrap();
    read_frame(&stream).await.unwrap();
    stream.write_all(&frame(3, 1, b"\0\0\0\x01\0\x06orders")).await.unwrap();
    let answer = read_frame(&stream).await.unwrap();
    assert!(read_frame(&stream).await.is_none(), "the connection is closed");
    answer
}

/// No brokers, no controller, and ILLEGAL_SASL_STATE (34) for the topic.
const METADATA: &[u8] = b"\0\0\0\x01\0\0\0\0\xff\xff\xff\xff\0\0\0\x01\0\x22\0\x06orders\0\0\0\0\0";

fn check(program: Program) -> String {
    Runtime::new(2).unwrap().block_on(async {
        let directory = tempfile::tempdir().unwrap();
        let (provider, file) = (Provider::new(), directory.path().join("keys.json"));
        fs::write_atomically(&file, provider.keys()).unwrap();
        let url = format!("file://{}", file.display());
        let properties = [
            ("listeners", "CLIENTS://127.0.0.1:{port},INSIDE://127.0.0.1:0,CONTROLLER://127.0.0.1:{controller_port}"),
            ("advertised.listeners", "CLIENTS://127.0.0.1:{port},INSIDE://127.0.0.1:1"),
            ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "INSIDE"),
            ("listener.name.clients.sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER"),
            ("listener.name.clients.plain.sasl.jaas.config", USERS),
            (
                "listener.name.clients.oauthbearer.sasl.jaas.config",
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
            ),
            (
                "listener.name.clients.oauthbearer.sasl.server.callback.handler.class",
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
            ),
            ("listener.name.clients.oauthbearer.sasl.oauthbearer.jwks.endpoint.url", &*url),
            ("listener.name.clients.oauthbearer.sasl.oauthbearer.expected.audience", "kafka"),
            ("listener.name.clients.oauthbearer.sasl.oauthbearer.expected.issuer", "https://id.example"),
        ];
        let node = Node::start_program(program, &properties).await;
        let valid = [first(&token(&provider, HEADER, &[]))];
        let is_accepted = async || authenticate(&node.server, "OAUTHBEARER", &valid).await == "0 \"\"";
        eventually("the keys are read", is_accepted).await;
        assert_eq!(answers(&node.server, &provider).await, ANSWERS);
        assert_eq!(metadata(&node.server, &provider).await, METADATA);
        let stream = handshake(&node.server, "PLAIN").await;
        stream.write_all(&frame(18, 0, b"")).await.unwrap();
        assert_eq!(read_frame(&stream).await.unwrap()[4..6], [0, 34], "ApiVersions gets ILLEGAL_SASL_STATE");
        assert!(read_frame(&stream).await.is_none(), "the connection is closed");
        node.server.log()
    })
}

#[test]
fn refused_logins_get_kafkas_answers() {
    let log = check(Program::Ottla(binary()));
    for reason in ["the token is expired or not valid yet", "Authentication failed: Invalid username or password"] {
        assert!(log.contains(reason), "{reason}\n{log}");
    }
}

#[test]
#[ignore = "deep: starts Apache Kafka"]
fn kafka_answers_refused_logins_so() {
    if let Some(home) = kafka::server("kafka_answers_refused_logins_so") {
        check(Program::Kafka(home));
    }
}

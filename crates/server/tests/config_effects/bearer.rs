//! OAUTHBEARER with an identity provider that the test serves on this machine.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::task::Runtime;
use ottla_env::{fs, task, time};

use crate::config_effects::tls::client;
use crate::secured::{controller_and_broker, start};
use crate::support::{Node, eventually, with_node};

pub(crate) const HEADER: &str = r#"{"alg":"ES256","kid":"k"}"#;

/// An identity provider: `/keys` has its keys, `/token` returns tokens for the client `node`.
pub(crate) struct Provider {
    key: EcdsaKeyPair,
    is_down: AtomicBool,
}

impl Provider {
    pub(crate) fn new() -> Arc<Self> {
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let key = EcdsaKeyPair::generate_pkcs8(algorithm, &SystemRandom::new()).unwrap();
        Arc::new(Self {
            key: EcdsaKeyPair::from_pkcs8(algorithm, key.as_ref()).unwrap(),
            is_down: AtomicBool::new(false),
        })
    }

    fn claims(user: &str, audience: &str, lifetime_s: i64) -> serde_json::Value {
        let now = time::wall_clock_ms() / 1000;
        serde_json::json!({
            "name": user, "iss": "https://id.example", "aud": audience, "iat": now - 600, "exp": now + lifetime_s,
        })
    }

    /// A token with one claim more.
    fn token_with(&self, name: &str, value: &str) -> String {
        let mut claims = Self::claims("alice", "kafka", 600);
        claims[name] = value.into();
        self.sign(HEADER, &claims)
    }

    fn token(&self, user: &str, audience: &str, lifetime_s: i64) -> String {
        let claims = Self::claims(user, audience, lifetime_s);
        self.sign(HEADER, &claims)
    }

    pub(crate) fn sign(&self, header: &str, claims: &serde_json::Value) -> String {
        let signed = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims.to_string()));
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", BASE64.encode(signature))
    }

    pub(crate) fn keys(&self) -> String {
        let point = self.key.public_key().as_ref();
        let [x, y] = [&point[1..33], &point[33..]].map(|half| BASE64.encode(half));
        serde_json::json!({"keys": [{"kty": "EC", "crv": "P-256", "kid": "k", "x": x, "y": y}]}).to_string()
    }

    /// Answers requests, and returns the URL.
    async fn serve(self: &Arc<Self>) -> String {
        let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let provider = Arc::clone(self);
        task::spawn("identity-provider", async move {
            while let Ok((stream, _)) = listener.accept().await {
                provider.answer(&stream).await;
            }
        });
        url
    }

    async fn answer(&self, stream: &TcpStream) {
        let (mut request, mut buffer) = (String::new(), [0; 4096]);
        // A form ends with the scope.
        while !request.contains("\r\n\r\n") || (request.starts_with("POST") && !request.ends_with("&scope=brokers")) {
            let Ok(read @ 1..) = stream.read(&mut buffer).await else { return };
            request.push_str(&String::from_utf8_lossy(&buffer[..read]));
        }
        let (status, body) = if self.is_down.load(Ordering::Relaxed) {
            ("503 Service Unavailable", String::new())
        } else if request.starts_with("GET /keys ") {
            ("200 OK", self.keys())
        } else if request.starts_with("POST /token ")
            && request.contains("Authorization: Basic bm9kZTpub2RlLXNlY3JldA==")
        {
            let token = self.token("node", "kafka", 600);
            ("200 OK", serde_json::json!({"access_token": token, "token_type": "Bearer"}).to_string())
        } else {
            ("401 Unauthorized", String::new())
        };
        let _ = stream.write_all(format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{body}").as_bytes()).await;
    }
}

const HANDLERS: &str = "org.apache.kafka.common.security.oauthbearer";

/// Whether the login succeeds. It sends no request after it: the session of an expired token ends at once.
async fn accepts(node: &Node, token: &str) -> bool {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write_atomically(file.path(), token).unwrap();
    let url = format!("file:{}", file.path().display());
    let properties = [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "OAUTHBEARER"),
        ("sasl.oauthbearer.token.endpoint.url", &*url),
    ];
    let security = client(node, &properties).security.resolve().unwrap();
    let address = Address::parse(&node.server.address().to_string()).unwrap();
    Connection::connect(&address, &ConnectionOptions { security, ..ConnectionOptions::default() }).await.is_ok()
}

#[test]
fn tokens_of_an_identity_provider_authenticate() {
    Runtime::new(2).unwrap().block_on(async {
        let (provider, stranger) = (Provider::new(), Provider::new());
        provider.is_down.store(true, Ordering::Relaxed);
        let keys = format!("{}/keys", provider.serve().await);
        let handler = format!("{HANDLERS}.OAuthBearerValidatorCallbackHandler");
        let properties = [
            ("listeners", "CLIENTS://127.0.0.1:{port},INSIDE://127.0.0.1:0,CONTROLLER://127.0.0.1:{controller_port}"),
            ("advertised.listeners", "CLIENTS://127.0.0.1:{port},INSIDE://127.0.0.1:1"),
            ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "INSIDE"),
            ("listener.name.clients.sasl.enabled.mechanisms", "OAUTHBEARER"),
            ("listener.name.clients.oauthbearer.sasl.server.callback.handler.class", &*handler),
            ("sasl.oauthbearer.jwks.endpoint.url", &keys),
            ("sasl.oauthbearer.jwks.endpoint.refresh.ms", "300"),
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "50"),
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "200"),
            ("sasl.oauthbearer.expected.audience", "other,kafka"),
            ("sasl.oauthbearer.expected.issuer", "https://id.example"),
            ("sasl.oauthbearer.sub.claim.name", "name"),
            // Empty scopes are refused.
            ("sasl.oauthbearer.scope.claim.name", "scopes"),
            ("sasl.oauthbearer.clock.skew.seconds", "60"),
        ];
        let node = Node::start(&properties).await;
        assert!(!accepts(&node, &provider.token("alice", "kafka", 600)).await, "there are no keys yet");
        provider.is_down.store(false, Ordering::Relaxed);
        eventually("the keys are fetched", async || accepts(&node, &provider.token("alice", "kafka", 600)).await).await;
        assert!(accepts(&node, &provider.token("alice", "kafka", -2)).await, "within the allowed clock difference");
        assert!(!accepts(&node, &provider.token("alice", "kafka", -120)).await, "expired");
        assert!(!accepts(&node, &provider.token("alice", "elsewhere", 600)).await, "for another audience");
        assert!(!accepts(&node, &provider.token("", "kafka", 600)).await, "without a user");
        assert!(accepts(&node, &provider.token_with("scope", "")).await, "another claim");
        assert!(!accepts(&node, &provider.token_with("scopes", "")).await, "with an empty scope");
        assert!(!accepts(&node, &stranger.token("alice", "kafka", 600)).await, "of another provider");
    });
    let unchecked = [
        ("listeners", "CLIENTS://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
        ("advertised.listeners", "CLIENTS://127.0.0.1:{port}"),
        ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "CLIENTS"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER,PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("plain.sasl.jaas.config", "P required username=\"a\" password=\"b\";"),
        ("sasl.oauthbearer.allow.unverified.audience", "true"),
        ("sasl.oauthbearer.allow.unverified.issuer", "true"),
        ("sasl.oauthbearer.sub.claim.name", "name"),
    ];
    let directory = tempfile::tempdir().unwrap();
    let (provider, file) = (Provider::new(), directory.path().join("keys.json"));
    fs::write_atomically(&file, provider.keys()).unwrap();
    let url = format!("file://{}", file.display());
    let properties = [&unchecked[..], &[("sasl.oauthbearer.jwks.endpoint.url", &*url)]].concat();
    with_node(&properties, |node| async move {
        let token = provider.token("alice", "anybody", 600);
        eventually("any audience is accepted", async || accepts(&node, &token).await).await;
    });
}

#[test]
fn nodes_get_tokens_for_each_other() {
    Runtime::new(2).unwrap().block_on(async {
        let url = Provider::new().serve().await;
        let (keys, tokens) = (format!("{url}/keys"), format!("{url}/token"));
        let handler = format!("{HANDLERS}.OAuthBearerLoginCallbackHandler");
        let properties = [
            ("listener.security.protocol.map", "CLIENTS:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
            ("inter.broker.listener.name", "CLIENTS"),
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            ("sasl.mechanism.controller.protocol", "OAUTHBEARER"),
            ("sasl.login.callback.handler.class", &handler),
            ("sasl.oauthbearer.token.endpoint.url", &tokens),
            ("sasl.oauthbearer.client.credentials.client.id", "node"),
            ("sasl.oauthbearer.client.credentials.client.secret", "node-secret"),
            ("sasl.oauthbearer.scope", "brokers"),
            ("sasl.oauthbearer.jwks.endpoint.url", &keys),
            ("sasl.oauthbearer.expected.audience", "kafka"),
            ("sasl.oauthbearer.expected.issuer", "https://id.example"),
            ("sasl.oauthbearer.sub.claim.name", "name"),
        ];
        let mut nodes = controller_and_broker(&properties).await;
        start(&mut nodes).await;
    });
}

//! HTTPS with certificates that the tests issue.

use std::path::Path;

use ottla_env::fs;
use ottla_env::polling::eventually;
use ottla_metrics::Exposition;
use ottla_security::ssl::{SslConfig, expiry};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tempfile::TempDir;

use super::on_demand::Told;
use super::*;
use crate::{Call, HttpClient, HttpConfig, Method, OnDemand, Sockets, url_for_user};

/// An authority, whose certificates are in a directory: `ca.pem`, and a key with its chain for each name.
struct Authority {
    dir: TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let dir = TempDir::new().unwrap();
        fs::write_atomically(dir.path().join("ca.pem"), issuer.pem()).unwrap();
        Self { dir, issuer }
    }

    fn path(&self, name: &str) -> String {
        Path::new(self.dir.path()).join(name).display().to_string()
    }

    /// Writes a key store for a host. Returns its path.
    fn issue(&self, host: &str) -> String {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec![host.to_owned()]).unwrap().signed_by(&key, &self.issuer).unwrap();
        let path = self.path(&format!("{host}.pem"));
        fs::write_atomically(&path, key.serialize_pem() + &certificate.pem()).unwrap();
        path
    }

    /// A client that trusts the authority.
    fn client(&self, address: SocketAddr, key_store: Option<&str>) -> HttpClient {
        let ssl = SslConfig::read(|name| match name {
            "ssl.truststore.location" => Some(self.path("ca.pem")),
            "ssl.keystore.location" => key_store.map(str::to_owned),
            _ => None,
        });
        HttpClient::with_ssl(&format!("https://{address}"), None, &ssl).unwrap()
    }
}

async fn sockets(properties: &[(&str, &str)]) -> Sockets {
    let mut config = HttpConfig::new(0);
    properties.iter().for_each(|(name, value)| assert_eq!(config.set(name, value), Ok(true), "{name}"));
    config.addresses().await.unwrap()
}

async fn serve(properties: &[(&str, &str)]) -> HttpServer {
    HttpServer::start("https test", sockets(properties).await, Arc::new(Echo)).await.unwrap()
}

async fn echo(client: &HttpClient) -> std::io::Result<(u16, Vec<u8>)> {
    client.send(&Call { method: Method::POST, path: "/", body: Some("hello"), media_type: "text/plain" }).await
}

/// Whom the server takes a client for.
async fn caller(client: &HttpClient) -> String {
    let call = Call { method: Method::GET, path: "/caller", body: None, media_type: "text/plain" };
    String::from_utf8(client.send(&call).await.unwrap().1).unwrap()
}

#[test]
fn listeners_with_and_without_tls_belong_to_one_server() {
    Runtime::new(2).unwrap().block_on(async {
        let authority = Authority::new();
        let key_store = authority.issue("127.0.0.1");
        let listeners = ("listeners", "http://127.0.0.1:0,https://127.0.0.1:0");
        let server = serve(&[listeners, ("ssl.keystore.location", &key_store)]).await;
        let [plain, secure] = server.bound() else { panic!("two listeners") };
        assert_eq!(secure.to_string(), format!("https://{}", secure.address));
        let client = HttpClient::new(&plain.to_string(), None).unwrap();
        assert_eq!(echo(&client).await.unwrap(), (200, b"hello".to_vec()));

        // The second request goes over the same connection. Pieces end where the server says it.
        let client = authority.client(secure.address, None);
        assert_eq!(echo(&client).await.unwrap(), (200, b"hello".to_vec()));
        let pieces = Call { method: Method::GET, path: "/pieces", body: None, media_type: "text/plain" };
        assert_eq!(client.send(&pieces).await.unwrap(), (200, b"one,two,three".to_vec()));

        let stranger = Authority::new().client(secure.address, None);
        assert!(echo(&stranger).await.unwrap_err().to_string().contains("invalid peer certificate"));
        let without_tls = HttpClient::new(&format!("http://{}", secure.address), None).unwrap();
        assert!(echo(&without_tls).await.is_err());
        server.stop().await;
    });
}

#[test]
fn a_certificate_must_have_the_name_of_the_host() {
    Runtime::new(2).unwrap().block_on(async {
        let authority = Authority::new();
        let key_store = authority.issue("other.example");
        let server = serve(&[("listeners", "https://127.0.0.1:0"), ("ssl.keystore.location", &key_store)]).await;
        let refused = echo(&authority.client(server.address(), None)).await.unwrap_err().to_string();
        assert!(refused.contains("NotValidForName") || refused.contains("not valid for"), "{refused}");

        // A server that asks another one has the property.
        let mut other = HttpConfig::new(0);
        let (own, trust) = (authority.issue("third.example"), authority.path("ca.pem"));
        other.set("ssl.keystore.location", &own).unwrap();
        other.set("ssl.truststore.location", &trust).unwrap();
        assert!(echo(&other.client(&server.urls()).unwrap()).await.is_err());
        other.set("ssl.endpoint.identification.algorithm", "").unwrap();
        assert_eq!(echo(&other.client(&server.urls()).unwrap()).await.unwrap().0, 200);
        server.stop().await;
    });
}

#[test]
fn a_server_may_want_certificates_of_clients() {
    Runtime::new(2).unwrap().block_on(async {
        let authority = Authority::new();
        let (key_store, own, trust) =
            (authority.issue("127.0.0.1"), authority.issue("client"), authority.path("ca.pem"));
        let properties = [
            ("listeners", "https://127.0.0.1:0"),
            ("ssl.keystore.location", &key_store),
            ("ssl.truststore.location", &trust),
            ("ssl.client.authentication", "REQUIRED"),
        ];
        let server = serve(&properties).await;
        assert!(echo(&authority.client(server.address(), None)).await.is_err());
        let client = authority.client(server.address(), Some(&own));
        assert_eq!(echo(&client).await.unwrap().0, 200);
        assert!(caller(&client).await.contains("name: \"CN=rcgen self signed cert\""));
        server.stop().await;

        let rules = ("ssl.principal.mapping.rules", "RULE:^CN=rcgen (.*?) .*$/$1/U");
        let server = serve(&[&properties[..], &[rules]].concat()).await;
        assert!(caller(&authority.client(server.address(), Some(&own))).await.contains("name: \"SELF\""));
        server.stop().await;
    });
}

#[test]
fn a_server_that_has_not_started_yet_reloads_its_keystore() {
    Runtime::new(2).unwrap().block_on(async {
        let (old, new) = (Authority::new(), Authority::new());
        let key_store = old.issue("127.0.0.1");
        let sockets = sockets(&[("listeners", "https://127.0.0.1:0"), ("ssl.keystore.location", &key_store)]).await;
        let (events, mut received) = tokio::sync::mpsc::channel(2);
        let config = move || Some(events.clone());
        let server = OnDemand::listen::<Told>(sockets, config, std::future::pending()).await.unwrap();

        let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::new(["127.0.0.1".into()]).unwrap());
        params.distinguished_name.push(DnType::CommonName, "renewed before the start");
        let certificate = params.signed_by(&key, &new.issuer).unwrap();
        fs::write_atomically(&key_store, key.serialize_pem() + &certificate.pem()).unwrap();
        eventually("the metric has the new certificate", async || {
            let mut metrics = Exposition::default();
            expiry::write_metric(&mut metrics);
            metrics.into_text().contains("renewed before the start")
        })
        .await;
        assert!(received.try_recv().is_err(), "the server has not started");
        assert_eq!(echo(&new.client(server.bound()[0].address, None)).await.unwrap().0, 200);
        server.stop().await;
    });
}

#[test]
fn a_failed_reload_is_repeated_without_another_change_of_the_files() {
    Runtime::new(1).unwrap().block_on(async {
        let authority = Authority::new();
        let key_store = authority.issue("127.0.0.1");
        let sockets = sockets(&[("listeners", "https://127.0.0.1:0"), ("ssl.keystore.location", &key_store)]).await;
        let tls = sockets.tls.unwrap();
        fs::write_atomically(&key_store, "not a keystore").unwrap();
        assert!(tls.reload_if_changed().is_err());
        assert!(tls.reload_if_changed().is_err(), "a failed attempt does not count as a reload");
        authority.issue("127.0.0.1");
        tls.reload_if_changed().unwrap();
    });
}

#[test]
fn the_stores_of_a_node_change_their_authority_only_through_a_truststore_with_both() {
    Runtime::new(1).unwrap().block_on(async {
        let (old, new) = (Authority::new(), Authority::new());
        let (key_store, trust_store) = (old.issue("127.0.0.1"), old.path("ca.pem"));
        let mut config = HttpConfig::new(0);
        config.has_node_keystore = true;
        let stores = [("ssl.keystore.location", &*key_store), ("ssl.truststore.location", &trust_store)];
        for (name, value) in stores.into_iter().chain([("listeners", "https://127.0.0.1:0")]) {
            config.set(name, value).unwrap();
        }
        let tls = config.addresses().await.unwrap().tls.unwrap();
        let authorities = [&old, &new].map(|authority| authority.issuer.pem());
        fs::write_atomically(&key_store, fs::read(new.issue("127.0.0.1")).unwrap()).unwrap();
        for (trusted, is_accepted) in [(&authorities[..1], false), (&authorities[1..], false), (&authorities, true)] {
            fs::write_atomically(&trust_store, trusted.concat()).unwrap();
            assert_eq!(tls.reload_if_changed().is_ok(), is_accepted, "{} authorities", trusted.len());
        }
    });
}

#[test]
fn a_certificate_outside_its_validity_period_does_not_replace_the_one_in_use() {
    Runtime::new(2).unwrap().block_on(async {
        let authority = Authority::new();
        let key_store = authority.issue("127.0.0.1");
        let sockets = sockets(&[("listeners", "https://127.0.0.1:0"), ("ssl.keystore.location", &key_store)]).await;
        let tls = sockets.tls.clone().unwrap();
        let server = HttpServer::start("https test", sockets, Arc::new(Echo)).await.unwrap();
        for (from, to, cause) in [(2000, 2001, "expired"), (4000, 4001, "is not valid before")] {
            let (key, mut params) =
                (KeyPair::generate().unwrap(), CertificateParams::new(["127.0.0.1".into()]).unwrap());
            [params.not_before, params.not_after] = [from, to].map(|year| rcgen::date_time_ymd(year, 1, 1));
            let certificate = params.signed_by(&key, &authority.issuer).unwrap();
            fs::write_atomically(&key_store, key.serialize_pem() + &certificate.pem()).unwrap();
            assert!(tls.reload_if_changed().unwrap_err().to_string().contains(cause));
            assert_eq!(echo(&authority.client(server.address(), None)).await.unwrap().0, 200);
        }
        server.stop().await;
    });
}

#[test]
fn a_server_without_a_key_store_does_not_start() {
    Runtime::new(1).unwrap().block_on(async {
        let mut config = HttpConfig::new(0);
        config.set("listeners", "https://127.0.0.1:0").unwrap();
        assert!(config.addresses().await.unwrap_err().to_string().contains("ssl.keystore.location"));
    });
}

#[test]
fn clients_in_the_process_need_no_certificate() {
    Runtime::new(2).unwrap().block_on(async {
        let authority = Authority::new();
        let mut config = HttpConfig::new(0);
        config.set("listeners", "https://127.0.0.1:0").unwrap();
        config.set("ssl.keystore.location", &authority.issue("other.example")).unwrap();
        let sockets = config.addresses().await.unwrap().with_own_clients();
        let server = HttpServer::start("https test", sockets, Arc::new(Echo)).await.unwrap();
        let own = HttpClient::new(server.own_url(), None).unwrap();
        assert_eq!(echo(&own).await.unwrap(), (200, b"hello".to_vec()));
        assert_eq!(caller(&own).await, "Process");
        let for_alice = HttpClient::new(&url_for_user(server.own_url(), "alice"), None).unwrap();
        assert!(caller(&for_alice).await.contains("name: \"alice\""));
        let (_, address) = server.own_url().split_once('@').unwrap();
        let stranger = HttpClient::new(&format!("http://node:guessed@{address}"), None).unwrap();
        assert_eq!(echo(&stranger).await.unwrap().0, 401);
        assert_eq!(server.bound().len(), 1, "others do not see it");

        // Servers with the same properties trust each other's certificate.
        let alike = config.client(&server.urls()).unwrap();
        assert_eq!(echo(&alike).await.unwrap(), (200, b"hello".to_vec()));
        server.stop().await;
    });
}

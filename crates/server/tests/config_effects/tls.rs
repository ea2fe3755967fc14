//! TLS of a node: stores, client certificates, versions, renewed certificates.

use std::path::Path;
use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{Admin, ClientConfig, Error, Producer, ProducerConfig, ProducerRecord};
use ottla_env::task::Runtime;
use ottla_env::{fs, time};
use ottla_testkit::process::free_port;

use super::stored_security::connection;
use crate::support::{Node, eventually, ottla, with_node};

/// The stores that keytool and OpenSSL wrote for the tests of `crates/security`.
pub(crate) const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/tests/data");

/// A node whose listener for clients has this protocol.
pub(crate) fn secured<'a>(protocol: &'a str, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let mut properties = vec![
        ("listeners", "CLIENTS://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
        ("advertised.listeners", "CLIENTS://127.0.0.1:{port}"),
        ("listener.security.protocol.map", protocol),
        ("inter.broker.listener.name", "CLIENTS"),
    ];
    properties.extend(more);
    properties
}

const SSL: &str = "CLIENTS:SSL,CONTROLLER:PLAINTEXT";

pub(crate) fn client(node: &Node, properties: &[(&str, &str)]) -> ClientConfig {
    let mut config = node.client();
    // Some rejected clients retry for this long.
    config.set("default.api.timeout.ms", "15000").unwrap();
    properties.iter().for_each(|(name, value)| config.set(name, value).unwrap());
    config
}

pub(crate) fn store(name: &str) -> String {
    format!("{STORES}/{name}")
}

async fn connects(node: &Node, properties: &[(&str, &str)]) -> Result<(), Error> {
    Admin::connect(&client(node, properties)).await.map(drop)
}

#[test]
fn stores_of_every_format_are_served() {
    let ca = store("ca.pem");
    let trusting = [("security.protocol", "SSL"), ("ssl.truststore.location", &*ca)];
    let read = |name: &str| fs::read_to_string(store(name)).unwrap().trim().replace('\n', "\\n");
    let (jks, p12) = (store("keytool.jks"), store("openssl.p12"));
    let (key, chain, trusted) = (read("encrypted-key.pem"), read("broker.pem"), read("ca.pem"));
    let trust = store("trust.jks");
    for stores in [
        vec![
            ("ssl.keystore.location", &*jks),
            ("ssl.keystore.password", "store-secret"),
            ("ssl.truststore.location", &*trust),
        ],
        vec![
            ("listener.name.clients.ssl.keystore.type", "PKCS12"),
            ("listener.name.clients.ssl.keystore.location", &*p12),
            ("listener.name.clients.ssl.keystore.password", "store-secret"),
            ("ssl.truststore.location", &*trust),
        ],
        vec![
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.key", &*key),
            ("ssl.key.password", "key-secret"),
            ("ssl.keystore.certificate.chain", &*chain),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.certificates", &*trusted),
        ],
    ] {
        with_node(&secured(SSL, &stores), |node| async move {
            connects(&node, &trusting).await.unwrap();
            let client = client(&node, &trusting);
            let producer = Producer::connect(ProducerConfig { client, ..ProducerConfig::default() }).await.unwrap();
            // Larger than what one record of TLS holds.
            let value = vec![b'x'; 500_000];
            producer.send(ProducerRecord::new("t", &value)).await.unwrap().wait().await.unwrap();
            let other = store("self.pem");
            let stranger = connects(&node, &[("security.protocol", "SSL"), ("ssl.truststore.location", &other)]).await;
            assert!(stranger.unwrap_err().to_string().contains("UnknownIssuer"));
            assert!(!node.server.log().contains("secret"));
        });
    }
}

/// The certificate of the node, with another key store for its clients.
fn with_stores<'a>(more: &[(&'a str, &'a str)], jks: &'a str, trust: &'a str) -> Vec<(&'a str, &'a str)> {
    let mut properties = vec![
        ("ssl.keystore.location", jks),
        ("ssl.keystore.password", "store-secret"),
        ("ssl.truststore.type", "JKS"),
        ("ssl.truststore.location", trust),
        ("ssl.truststore.password", "store-secret"),
    ];
    properties.extend(more);
    secured(SSL, &properties)
}

#[test]
fn client_certificates_are_asked_for_and_mapped() {
    let (jks, trust, ca) = (store("keytool.jks"), store("trust.jks"), store("ca.pem"));
    let (key, chain) = (store("key.pem"), store("broker.pem"));
    let trusting = [("security.protocol", "SSL"), ("ssl.ca.location", &*ca)];
    let owning = [trusting[0], trusting[1], ("ssl.key.location", &*key), ("ssl.certificate.location", &*chain)];
    for (rule, accepted) in [("RULE:^CN=localhost,OU=(.*?),.*$/$1/", true), ("RULE:^CN=other.*$/other/", false)] {
        let properties =
            with_stores(&[("ssl.client.auth", "required"), ("ssl.principal.mapping.rules", rule)], &jks, &trust);
        with_node(&properties, |node| async move {
            assert_eq!(connects(&node, &owning).await.is_ok(), accepted, "{rule}");
            assert!(connects(&node, &trusting).await.is_err(), "without a certificate");
            eventually("the refusal is logged", async || node.server.log().contains("failed to authenticate")).await;
        });
    }
}

#[test]
fn only_enabled_protocols_and_cipher_suites_are_served() {
    let (jks, trust, ca) = (store("keytool.jks"), store("trust.jks"), store("ca.pem"));
    let suite = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
    let properties = with_stores(&[("ssl.enabled.protocols", "TLSv1.2"), ("ssl.cipher.suites", suite)], &jks, &trust);
    with_node(&properties, |node| async move {
        let with = |name: &'static str, value: &'static str| {
            let config = [("security.protocol", "SSL"), ("ssl.ca.location", &*ca), (name, value)];
            client(&node, &config)
        };
        assert!(Admin::connect(&with("ssl.cipher.suites", suite)).await.is_ok());
        assert!(Admin::connect(&with("ssl.enabled.protocols", "TLSv1.3")).await.is_err());
        assert!(Admin::connect(&with("ssl.cipher.suites", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256")).await.is_err());
    });
}

/// Issues a certificate with the authority in a directory.
fn issue(dir: &Path, name: &str, host: &str) -> String {
    let issued = ottla([
        "security".as_ref(),
        "issue".as_ref(),
        dir.as_os_str(),
        name.as_ref(),
        "--host".as_ref(),
        host.as_ref(),
    ]);
    assert_eq!(issued.code, Some(0), "{}", issued.stderr);
    dir.join(format!("{name}.pem")).display().to_string()
}

#[test]
fn a_renewed_certificate_is_served_at_once() {
    let root = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| root.path().join(name));
    for dir in [&old, &new] {
        assert_eq!(ottla(["security".as_ref(), "init".as_ref(), dir.as_os_str()]).code, Some(0));
    }
    let [(old_key, old_ca), (new_key, new_ca)] = [&old, &new].map(|dir| {
        let path = |name: &str| dir.join(name).display().to_string();
        (path("node.pem"), path("ca.pem"))
    });
    let other_name = issue(&old, "other", "127.0.0.1");
    let both = &*root.path().join("both.pem").display().to_string();
    fs::write_atomically(both, [&old_ca, &new_ca].map(|path| fs::read(path).unwrap()).concat()).unwrap();
    let (old_key, old_ca, new_key, new_ca, other_name) = (&*old_key, &*old_ca, &*new_key, &*new_ca, &*other_name);
    let properties = [("ssl.keystore.location", old_key), ("ssl.truststore.location", old_ca)];
    with_node(&secured(SSL, &properties), |node| async move {
        let trusts =
            async |ca: &str| connects(&node, &[("security.protocol", "SSL"), ("ssl.ca.location", ca)]).await.is_ok();
        assert!(trusts(old_ca).await && !trusts(new_ca).await);
        let admin =
            Admin::connect(&client(&node, &[("security.protocol", "SSL"), ("ssl.ca.location", old_ca)])).await.unwrap();
        let set = async |stores: &[(&str, &str)]| {
            let change = |(store, path): &(&str, &str)| {
                (format!("listener.name.clients.ssl.{store}.location"), ConfigChange::Set((*path).to_owned()))
            };
            let changes = Vec::from_iter(stores.iter().map(change));
            admin.alter_configs(&ConfigResource::Broker(Some(1)), &changes, false).await
        };
        for (stores, cause) in [
            (&[("keystore", "/nowhere.pem")][..], "cannot read /nowhere.pem"),
            (&[("keystore", other_name)], "ssl.allow.dn.changes"),
            (&[("keystore", new_key)], "would reject each other"),
            (&[("truststore", new_ca)], "would reject each other"),
            (&[("keystore", new_key), ("truststore", both)], "in separate steps"),
        ] {
            let refused = set(stores).await.unwrap_err().to_string();
            assert!(refused.contains(cause), "{refused}");
        }
        set(&[("truststore", both)]).await.unwrap();
        set(&[("keystore", new_key)]).await.unwrap();
        assert!(trusts(new_ca).await && !trusts(old_ca).await, "new connections get the new certificate");
        // The file itself is renewed.
        fs::write_atomically(new_key, fs::read(old_key).unwrap()).unwrap();
        eventually("the file is read again", async || trusts(old_ca).await).await;
    });
}

#[test]
fn a_keystore_file_that_would_be_rejected_waits_for_its_truststore() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let [old, new, expired] = &[("old", 4000), ("new", 4000), ("expired", 2001)].map(|(name, year)| {
        let (key, params) = (rcgen::KeyPair::generate().unwrap(), rcgen::CertificateParams::new(["127.0.0.1".into()]));
        let mut params = params.unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let certificate = params.self_signed(&key).unwrap().pem();
        fs::write_atomically(path(name), key.serialize_pem() + &certificate).unwrap();
        path(name)
    });
    let copy = |from: &str, to: &str| fs::write_atomically(path(to), fs::read(from).unwrap()).unwrap();
    ["keystore", "truststore", "of-controller"].into_iter().for_each(|name| copy(old, name));
    let stores = [
        ("ssl.keystore.location", &*path("keystore")),
        ("ssl.truststore.location", &*path("truststore")),
        ("listener.name.controller.ssl.keystore.location", &*path("of-controller")),
        ("listener.name.controller.ssl.truststore.location", old),
        ("ottla.http.listener", "https://127.0.0.1:0"),
    ];
    with_node(&secured("CLIENTS:SSL,CONTROLLER:SSL", &stores), |node| async move {
        let serves = async |address, trusted| {
            connection(address, &[("security.protocol", "SSL"), ("ssl.truststore.location", trusted)]).await.is_some()
        };
        copy(new, "keystore");
        copy(expired, "of-controller");
        // Each listener has a configuration for its server, and one for the connections through it.
        eventually("both are refused", async || node.server.log().matches("certificates_refused").count() == 4).await;
        assert!(serves(node.server.address(), old).await && serves(node.server.controller_address(), old).await);
        let logs = async |text: &str| eventually(text, async || node.server.log().contains(text)).await;
        logs("failed to reload the HTTP server's keystore").await;
        assert!(!node.server.log().contains("reloaded"));
        // The other nodes still have the old certificate.
        copy(new, "truststore");
        logs("in separate steps").await;
        assert!(serves(node.server.address(), old).await);
        fs::write_atomically(path("truststore"), [old, new].map(|file| fs::read(file).unwrap()).concat()).unwrap();
        logs("reloaded the HTTP server's keystore").await;
        eventually("the keystore is retried", async || serves(node.server.address(), new).await).await;
    });
}

#[test]
fn an_expiring_certificate_is_reported_by_the_log_and_by_doctor() {
    let dir = tempfile::tempdir().unwrap();
    let (file, key) = (dir.path().join("node.pem").display().to_string(), rcgen::KeyPair::generate().unwrap());
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, "soon");
    params.not_after = rcgen::date_time_ymd(1970, 1, 21) + Duration::from_millis(time::wall_clock_ms().unsigned_abs());
    fs::write_atomically(&file, key.serialize_pem() + &params.self_signed(&key).unwrap().pem()).unwrap();
    let http = format!("127.0.0.1:{}", Runtime::new(1).unwrap().block_on(free_port()).unwrap());
    let trusting = &*format!("ssl.ca.location={file}");
    for http in [&*http, ""] {
        let stores = [
            ("listener.name.clients.ssl.keystore.location", &*file),
            ("ssl.truststore.location", &file),
            ("ottla.http.listener", http),
        ];
        with_node(&secured(SSL, &stores), |node| async move {
            let is_warning = |line: &str| line.contains("a certificate expires soon") && line.contains("CN=soon");
            eventually("the expiry is logged", async || node.server.log().lines().any(is_warning)).await;
            let found = |text: &str| {
                ["keystore", "truststore"].map(|store| text.contains(&format!("`CN=soon` in a {store} expires")))
            };
            let of_file = ottla(["doctor".as_ref(), node.server.properties_file().as_os_str()]).stdout;
            assert_eq!(found(&of_file), [true, true], "{of_file}");
            let address = node.server.address().to_string();
            let live =
                ottla(["doctor", "--bootstrap-server", &address, "-X", "security.protocol=SSL", "-X", trusting]).stdout;
            assert_eq!(found(&live), [true, !http.is_empty()], "{live}");
            let is_served = |line: &str| line.starts_with("broker 1  CLIENTS") && line.contains("CN=soon");
            assert!(live.lines().any(is_served), "{live}");
            assert_eq!(live.contains("not checked: certificates"), http.is_empty(), "{live}");
        });
    }
}

#[test]
fn client_auth_without_a_prefix_causes_a_warning_on_sasl_ssl() {
    let (jks, ca) = (store("keytool.jks"), store("ca.pem"));
    for (property, warns) in [("ssl.client.auth", true), ("listener.name.clients.ssl.client.auth", false)] {
        let properties = [
            (property, "required"),
            ("ssl.keystore.location", &jks),
            ("ssl.keystore.password", "store-secret"),
            ("ssl.truststore.location", &ca),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            (
                "listener.name.clients.plain.sasl.jaas.config",
                "PlainLoginModule required username=a password=b user_a=b;",
            ),
        ];
        with_node(&secured("CLIENTS:SASL_SSL,CONTROLLER:PLAINTEXT", &properties), |node| async move {
            assert_eq!(node.server.log().contains("applies to this SASL_SSL listener"), warns);
        });
    }
}

//! Reads when certificates expire: from the stores of a properties file, or from a running broker.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::connection::Address;
use ottla_client::{Admin, ClientConfig};
use ottla_env::net::{self, TcpStream};
use ottla_env::time;
use ottla_metadata::config::Settings;
use ottla_security::Transport;
use ottla_security::ssl::SslConfig;
use ottla_security::ssl::expiry;
use ottla_security::ssl::served::ServedCertificate;

use super::super::facts::{self, Certificates, Node};

const STORES: [&str; 4] =
    ["ssl.keystore.location", "ssl.keystore.key", "ssl.truststore.location", "ssl.truststore.certificates"];
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(4);

/// Reads every store in a file, whatever its prefix. A password without the prefix applies if there is no other.
pub fn of_file(file: &str, settings: &Settings) -> Certificates {
    let mut found = Certificates { node: file.to_owned(), now_ms: time::wall_clock_ms(), ..Certificates::default() };
    let prefixes: BTreeSet<_> =
        settings.iter().filter_map(|(key, _)| STORES.iter().find_map(|store| key.strip_suffix(store))).collect();
    for prefix in prefixes {
        let ssl = SslConfig::read(|name| {
            let inherited = settings.get(name).filter(|_| !STORES.contains(&name));
            settings.get(&format!("{prefix}{name}")).or(inherited).map(|setting| setting.value.clone())
        });
        let (expiries, errors) = ssl.expiries();
        found.expiries.extend(expiries);
        found.not_checked.extend(errors.iter().map(|error| format!("certificates of `{prefix}ssl.*`: {error}")));
    }
    found
}

/// Asks a broker, and reads its metrics. Without them, as with Apache Kafka, only the chain in a handshake is visible.
pub(super) async fn of_broker(
    admin: &Admin,
    id: i32,
    node: Option<&Node>,
    metrics: &str,
    address: &Address,
) -> Certificates {
    let (name, mut expiries) = (facts::broker(id), expiry::read_metric(metrics).collect::<BTreeSet<_>>());
    let reported = admin.served_certificates(id).await.ok().flatten();
    let mut served: Vec<_> = reported.iter().flatten().filter_map(|text| serde_json::from_str(text).ok()).collect();
    let mut not_checked = Vec::new();
    if expiries.is_empty() {
        let connection = time::timeout(HANDSHAKE_TIMEOUT, handshake(address, admin.cluster().config())).await;
        if let Ok(Some(transport)) = &connection
            && let Transport::Ssl(ssl) = transport
        {
            expiries.extend(ssl.peer_expiries());
            let presented = transport.peer_certificate().filter(|_| reported.is_none());
            served.extend(presented.and_then(|encoded| ServedCertificate::parse(&address.to_string(), &encoded)));
        }
        let has_store = |node: &Node| {
            node.config.0.keys().any(|key| key.ends_with("ssl.keystore.location") && node.config.get(key).is_some())
        };
        if !expiries.is_empty() || node.is_some_and(has_store) {
            not_checked.push(format!(
                "certificates in the truststores and other listeners of {name}: its metrics do not list them or cannot \
                 be read; run `ottla doctor SERVER.PROPERTIES` on its machine"
            ));
        }
    }
    Certificates { node: name, now_ms: time::wall_clock_ms(), expiries, served, not_checked }
}

async fn handshake(address: &Address, config: &ClientConfig) -> Option<Transport> {
    let tls = config.security.resolve().ok()??.tls()?;
    for candidate in net::resolve(&address.host, address.port).await.ok()? {
        if let Ok(stream) = TcpStream::connect(candidate).await
            && let Ok(transport) = Transport::connect(stream, tls.clone(), &address.host).await
        {
            return Some(transport);
        }
    }
    None
}

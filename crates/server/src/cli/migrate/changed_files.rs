//! The files that may have changed since the running Apache Kafka read them. Ottla would use their current content.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use ottla_broker::security::node_security::{has_ssl, ssl_config};
use ottla_env::net::{self, TcpStream};
use ottla_env::time;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::dynamic::in_effect;
use ottla_metadata::config::listeners::Listener;
use ottla_metadata::config::{BrokerConfig, Layers};
use ottla_security::Transport;
use ottla_security::sasl::login_file;
use ottla_security::ssl::SslConfig;
use ottla_security::ssl::expiry::{Expiry, KEYSTORE};

use super::report::{Effect, Report};
use super::service::Service;
use crate::properties_file;

/// A JVM needs longer than this to read its first file.
const JVM_START_MS: i64 = 200;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const RESTART: &str = "restart Kafka with it first, and check again";
const RELOAD: &str = "if it has changed since its dynamic property was set, set that again, so that Kafka reloads it";

pub(super) async fn check(service: &Service, config: &BrokerConfig, image: &MetadataImage, report: &mut Report) {
    let Some(process) = service.process.as_ref().filter(|process| process.java_options.is_some()) else { return };
    let changed_ms = |file: &str| std::fs::metadata(file).map(|it| it.ctime() * 1000 + it.ctime_nsec() / 1_000_000);
    let has_changed = |file: &String| changed_ms(file).is_ok_and(|ms| ms > process.started_ms + JVM_START_MS);
    let read_at_startup = provided_files(&service.file).into_iter().chain(login_file::path());
    let mut remedies: BTreeMap<String, &str> = read_at_startup.map(|file| (file, RESTART)).collect();
    remedies.insert(
        service.file.display().to_string(),
        "unless only ottla.* properties have changed, restart Kafka with it first, and check again",
    );
    let settings = in_effect(config, &Layers::of_broker(config, &image.configs));
    for listener in config.listeners.iter().filter(|listener| has_ssl(listener.protocol)) {
        let (tls, of_file) = (ssl_config(&settings, &listener.name), ssl_config(&config.settings, &listener.name));
        let mut stores = vec![(&tls.trust_store.location, &of_file.trust_store.location)];
        if tls.key_store.location.as_ref().is_some_and(has_changed) && !serves_keystore(listener, &tls).await {
            stores.push((&tls.key_store.location, &of_file.key_store.location));
        }
        for (location, in_file) in stores {
            remedies.extend(location.clone().map(|file| (file, if location == in_file { RESTART } else { RELOAD })));
        }
    }
    for (file, remedy) in remedies.into_iter().filter(|(file, _)| has_changed(file)) {
        let seen = format!("{file} has changed since Kafka started, and Ottla would use its current content");
        report.add(Effect::Changes, "changed-file", seen).remedy(remedy, "");
        report.not_checked.push(format!("whether other nodes trust and authorize what has changed in {file}"));
    }
}

/// Whether the running node presents the certificates that the keystore contains now, because it has reloaded it.
async fn serves_keystore(listener: &Listener, tls: &SslConfig) -> bool {
    let stored: Vec<Expiry> = tls.expiries().0.into_iter().filter(|expiry| expiry.store == KEYSTORE).collect();
    time::timeout(HANDSHAKE_TIMEOUT, presented(listener, tls)).await.ok().flatten() == Some(stored)
}

async fn presented(listener: &Listener, tls: &SslConfig) -> Option<Vec<Expiry>> {
    let host = if listener.bind.is_wildcard() { "localhost" } else { &listener.bind.host };
    let client = tls.client_within(true).ok()?;
    for address in net::resolve(host, listener.bind.port).await.ok()? {
        if let Ok(stream) = TcpStream::connect(address).await
            && let Ok(Transport::Ssl(ssl)) = Transport::connect(stream, client.clone(), host).await
        {
            return Some(ssl.peer_expiries());
        }
    }
    None
}

/// The files from which config providers take values of the properties file.
fn provided_files(file: &Path) -> Vec<String> {
    let settings = properties_file::read(file).unwrap_or_default();
    let references = settings.iter().flat_map(|(_, setting)| setting.value.split("${").skip(1));
    let places = references.filter_map(|rest| rest.split_once('}')?.0.split_once(':')?.1.rsplit_once(':'));
    places.map(|(path, key)| if Path::new(path).is_dir() { format!("{path}/{key}") } else { path.to_owned() }).collect()
}

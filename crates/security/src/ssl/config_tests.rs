use rustls::{ClientConnection, Connection, ServerConnection};

use super::*;

fn file(name: &str) -> String {
    format!("{}/tests/data/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn trusting(name: &str) -> SslConfig {
    let config = SslConfig::read(|property| (property == "ssl.truststore.location").then(|| file(name)));
    SslConfig { checks_host: false, ..config }
}

/// Whether a client accepts a server for `localhost` whose authority is `ca.pem`.
fn accepts(client: Arc<ClientConfig>, host: &'static str) -> bool {
    let key_store =
        StoreConfig { location: Some(file("keytool.jks")), password: Some("store-secret".into()), certificates: None };
    let server = SslConfig { key_store, ..SslConfig::default() }.server().unwrap();
    let mut server = Connection::from(ServerConnection::new(server).unwrap());
    let mut client = Connection::from(ClientConnection::new(client, host.try_into().unwrap()).unwrap());
    let send = |from: &mut Connection, to: &mut Connection| {
        let mut bytes = Vec::new();
        from.write_tls(&mut bytes).unwrap();
        bytes.chunks(1024).all(|mut chunk| to.read_tls(&mut chunk).is_ok() && to.process_new_packets().is_ok())
    };
    send(&mut client, &mut server) && send(&mut server, &mut client) && !client.is_handshaking()
}

/// Java's clients select their certificate by these names.
#[test]
fn a_server_names_every_entry_of_its_truststore() {
    // The system's bundle, if there is one, has a wide variety of certificates.
    let system = SslConfig::default();
    for config in [trusting("ca.pem")].into_iter().chain(system.client().is_ok().then_some(system)) {
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(
            config.trust_store.read_trusted("").unwrap().certificates.into_iter().map(Into::into),
        );
        let subjects = config.client_verifier(&provider::default_provider()).unwrap().subjects;
        assert!(roots.subjects().iter().all(|expected| subjects.iter().any(|own| own.as_ref() == expected.as_ref())));
    }
}

#[test]
fn the_login_module_decides_who_vouches_for_the_identity_provider() {
    let (right, wrong) = ("ca.pem", "self.pem");
    for (module, listener, system, host, is_accepted) in [
        (Some(right), wrong, wrong, "localhost", true),
        (Some(right), right, right, "other", false),
        (Some(wrong), right, right, "localhost", false),
        (None, right, wrong, "other", true),
        (None, wrong, right, "localhost", true),
        (None, wrong, right, "other", false),
        (None, wrong, wrong, "localhost", false),
    ] {
        let option = module.map(|name| format!("ssl.truststore.location='{}'", file(name))).unwrap_or_default();
        let jaas = JaasConfig::parse(&format!("M required {option};")).unwrap();
        let client = trusting(listener).client_of_provider_with(Some(&jaas), &trusting(system)).unwrap();
        assert_eq!(accepts(client, host), is_accepted, "{module:?} {listener} {system} {host}");
    }
}

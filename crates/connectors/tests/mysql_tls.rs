//! Certificate verification with the certificates that MySQL generates, which contain no host name.

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Plugin as _;
use ottla_connectors::debezium::mysql::MYSQL;
use ottla_env::diagnostic::Diagnostics;
use ottla_env::task::Runtime;

use crate::systems::mysql::{Make, Mysql};

#[test]
#[ignore = "deep: starts MySQL"]
fn verify_ca_checks_the_chain_but_not_the_name() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = Mysql::start(Make::Mysql).await else { return };
        // The authorities of two servers have the same subject and different keys.
        let other = Mysql::start(Make::Mysql).await.unwrap();
        let [own, foreign] = [&server, &other].map(Mysql::use_generated_certificate);
        for (mode, truststore, error) in [
            ("verify_ca", Some(&own), None),
            ("verify_ca", Some(&foreign), Some("BadSignature")),
            ("verify_ca", None, Some("UnknownIssuer")),
            ("verify_identity", Some(&own), Some("is not valid for localhost")),
        ] {
            let mut config = Config(server.debezium().map(|(name, value)| (name.to_owned(), value)).into());
            let properties = [("database.ssl.mode", mode), ("topic.prefix", "shop"), ("database.server.id", "9")];
            config.0.extend(crate::support::config(&properties));
            config.0.remove("database.ssl.truststore");
            config.0.extend(truststore.map(|path| ("database.ssl.truststore".to_owned(), path.clone())));
            assert_eq!(MYSQL.check(&config), []);
            let diagnostics = Diagnostics::default();
            let refused = diagnostics.scope(MYSQL.login(&config)).await;
            let is_reported = diagnostics.list().iter().any(|diagnostic| diagnostic.code == "host_name_unchecked");
            assert_eq!(is_reported, mode == "verify_ca" && truststore.is_some());
            assert!(
                error.map_or(refused.is_empty(), |error| format!("{refused:?}").contains(error)),
                "{mode}: {refused:?}"
            );
        }
    });
}

//! The files and programs that connectors of the REST API may use.

use std::net::SocketAddr;

use ottla_connect_worker::runtime::{Mode, start};
use ottla_env::task::Runtime;
use serde_json::{Value, json};

use crate::support::{options, send};

/// A connector class, and a property that names the file `PATH`.
const FILES: &[&str] = &[
    "FileStreamSource producer.override.ssl.keystore.location=PATH",
    "FileStreamSink consumer.override.ssl.truststore.location=PATH",
    "FileStreamSink admin.override.sasl.kerberos.keytab=FILE:PATH",
    "FileStreamSink value.converter.schema.registry.ssl.keystore.location=PATH",
    "MirrorSourceConnector source.cluster.ssl.key.location=PATH",
    "MirrorSourceConnector target.cluster.sasl.jaas.config=Krb5LoginModule required keyTab=\"PATH\";",
    "MirrorSourceConnector source.consumer.sasl.jaas.config=\u{1}Krb5LoginModule required ticketCache=\"PATH\";",
    "MirrorSourceConnector source.cluster.sasl.oauthbearer.token.endpoint.url=file://PATH",
    "JdbcSinkConnector connection.url=jdbc:postgresql://127.0.0.1:0/a?ssl%6Bey=PATH",
    "JdbcSourceConnector connection.url=jdbc:mysql://127.0.0.1:0/a?CLIENTCertificateKeyStoreUrl=file:PATH",
    "JdbcSourceConnector connection.url=jdbc:mariadb://127.0.0.1:0/a?serverSslCert=PATH",
    "PostgresConnector database.sslrootcert=PATH",
    "PostgresConnector signal.consumer.ssl.ca.location=PATH",
    "MySqlConnector database.ssl.keystore=file://PATH",
    "MongoSinkConnector connection.ssl.keystore=PATH",
    "MqttSourceConnector mqtt.ssl.key.store.path=PATH",
    "MqttSinkConnector mqtt.ssl.trust.store.path=PATH",
    "RedisSinkConnector redis.cacert=PATH",
    "RedisStreamSourceConnector redis.key.file=PATH",
    "RedisKeysSourceConnector redis.key.cert=PATH",
    "ElasticsearchSinkConnector elastic.https.ssl.keystore.location=PATH",
    "OpensearchSinkConnector connection.ssl.truststore.location=PATH",
    "GcsSinkConnector gcs.credentials.path=PATH",
    "DatagenConnector schema.filename=PATH",
    "IcebergSinkConnector consumer.override.ssl.truststore.location=PATH",
    "IcebergSinkConnector iceberg.catalog.warehouse= file:PATH",
];

/// Runs a worker in a directory whose subdirectory `allowed` is available to connectors.
fn with_worker(scenario: impl AsyncFnOnce(SocketAddr, &str)) {
    Runtime::new(2).unwrap().block_on(async {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().to_str().unwrap();
        let (offsets, allowed) = (format!("{root}/offsets"), format!("{root}/allowed"));
        ottla_env::fs::create_dir_all(&allowed).unwrap();
        let properties = [
            ("offset.storage.file.filename", offsets.as_str()),
            ("connector.allowed.paths", allowed.as_str()),
            ("sasl.kerberos.kinit.cmd", "/opt/kinit"),
        ];
        let worker = start(options(Mode::Standalone(Vec::new()), &properties)).await.unwrap();
        scenario(worker.address(), root).await;
        worker.stop().await;
    });
}

/// The responses to validating, creating and updating. An invalid `tasks.max` prevents any connection.
async fn responses(worker: SocketAddr, case: &str) -> [String; 3] {
    let (class, property) = case.split_once(' ').unwrap();
    let (name, value) = property.split_once('=').unwrap();
    let config = json!({ "connector.class": class, "tasks.max": "none", name: value });
    [
        send(worker, &format!("PUT /connector-plugins/{class}/config/validate"), &config).await,
        send(worker, "POST /connectors", &stopped(&config)).await,
        send(worker, "PUT /connectors/a/config", &config).await,
    ]
    .map(|response| response.body.to_string())
}

fn stopped(config: &Value) -> Value {
    json!({ "name": "a", "config": config, "initial_state": "STOPPED" })
}

#[test]
fn every_file_must_be_in_an_allowed_directory() {
    with_worker(async |worker, root| {
        std::os::unix::fs::symlink(root, format!("{root}/allowed/link")).unwrap();
        for case in FILES {
            for (file, is_refused) in [("private", true), ("allowed/link/private", true), ("allowed/file", false)] {
                for response in responses(worker, &case.replace("PATH", &format!("{root}/{file}"))).await {
                    assert_eq!(response.contains("not allowed to use the file"), is_refused, "{case}, {file}");
                    assert!(!is_refused || !response.contains("No such file"), "{case} was opened");
                }
            }
        }
    });
}

#[test]
fn a_connector_cannot_choose_a_program() {
    with_worker(async |worker, root| {
        let own = format!("{root}/allowed/kinit");
        for prefix in ["FileStreamSource producer.override.", "MirrorSourceConnector source.cluster."] {
            for (program, is_refused) in [(own.as_str(), true), ("/usr/bin/kinit", false), ("/opt/kinit", false)] {
                for response in responses(worker, &format!("{prefix}sasl.kerberos.kinit.cmd={program}")).await {
                    assert_eq!(response.contains("choose a program"), is_refused, "{prefix} {program}");
                }
            }
        }
    });
}

#[test]
fn a_property_that_one_class_ignores_is_checked_for_the_next_class() {
    with_worker(async |worker, root| {
        let file = format!("{root}/private");
        let mut config =
            json!({ "connector.class": "FileStreamSource", "topic": "t", "kafka.topic": "t", "schema.filename": file });
        assert_eq!(send(worker, "POST /connectors", &stopped(&config)).await.status, 201);
        config["connector.class"] = "DatagenConnector".into();
        let response = send(worker, "PUT /connectors/a/config", &config).await;
        assert!(response.body.to_string().contains("connector.allowed.paths"), "{response:?}");
    });
}

const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nAQID\n-----END CERTIFICATE-----\n";

#[test]
fn truststores_and_schemas_can_be_read_anywhere() {
    with_worker(async |worker, root| {
        let (file, key) = (format!("{root}/file"), CERTIFICATE.replace("CERTIFICATE", "PRIVATE KEY"));
        let readers = ["trust", "serverSslCert", "sslrootcert", "ca.location", "cacert", "schema.filename"];
        for (content, is_public) in [
            (CERTIFICATE.to_owned(), true),
            (r#"{"type":"record","name":"a","fields":[{"name":"b","type":"int"}]}"#.to_owned(), true),
            (format!("{CERTIFICATE}{key}"), false),
            (format!("{CERTIFICATE}{}", " ".repeat(4 << 20)), false),
            (r#"{"type":"service_account"}"#.to_owned(), false),
        ] {
            ottla_env::fs::write_atomically(&file, &content).unwrap();
            for case in FILES {
                let is_allowed = is_public && readers.iter().any(|name| case.contains(name));
                for response in responses(worker, &case.replace("PATH", &file)).await {
                    assert_eq!(!response.contains("not allowed to use the file"), is_allowed, "{case}, {content:.99}");
                }
            }
        }
    });
}

#[test]
fn a_truststore_grants_no_other_access() {
    with_worker(async |worker, root| {
        let files = Vec::from_iter((0..17).map(|number| format!("{root}/{number}.pem")));
        files.iter().for_each(|file| ottla_env::fs::write_atomically(file, CERTIFICATE).unwrap());
        let config = json!({ "connector.class": "FileStreamSink", "topics": "t", "a.ssl.ca.location": files[0] });
        assert_eq!(send(worker, "POST /connectors", &stopped(&config)).await.status, 201);
        let (mut overwriting, mut too_many) = (config.clone(), config);
        overwriting["file"] = json!(files[0]);
        overwriting["schema.filename"] = json!(files[0]);
        for (number, file) in files.iter().enumerate() {
            too_many[format!("{number}.ssl.ca.location")] = json!(file);
        }
        for config in [overwriting, too_many] {
            let response = send(worker, "PUT /connectors/a/config", &config).await;
            assert!(response.body.to_string().contains("connector.allowed.paths"), "{response:?}");
        }
    });
}

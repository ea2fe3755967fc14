//! `config.providers` in nodes, standalone servers, commands and the client crates.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::Path;

use ottla_client::ClientConfig;
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_streams::runtime::StreamsConfig;
use ottla_testkit::process::{Program, Server};

use crate::secured::certificates;
use crate::support::{binary, ottla};

const SECRET: &str = "correct-horse";

/// Declares the providers, which may read `dir`, and replaces `DIR` in further lines.
fn properties(dir: &Path, lines: &str) -> String {
    let providers = "config.providers=env,k8s,file,dir
        config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
        config.providers.env.param.allowlist.pattern=TEST_.*
        config.providers.k8s.class=io.strimzi.kafka.KubernetesSecretConfigProvider
        config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
        config.providers.file.param.allowed.paths=DIR
        config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
        config.providers.dir.param.allowed.paths=DIR";
    format!("{providers}\n{lines}").replace("DIR", dir.to_str().unwrap())
}

fn pairs(text: &str) -> Vec<(&str, &str)> {
    text.lines().filter_map(|line| line.trim().split_once('=')).collect()
}

fn write(dir: &Path, name: &str, text: &str) -> String {
    fs::write_atomically(dir.join(name), text).unwrap();
    dir.join(name).display().to_string()
}

/// Runs a command, which must not print the secret. Returns whether it succeeded, and its output.
fn run(line: &str) -> (bool, String) {
    let ran = ottla(line.split(' '));
    let output = ran.stdout + &ran.stderr;
    assert!(!output.contains(SECRET), "{line}: {output}");
    (ran.code == Some(0), output)
}

#[test]
fn a_strimzi_configuration_starts() {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path();
    certificates(&dir.join("tls"), "127.0.0.1");
    write(dir, "rack.id", "zone-b\n");
    write(dir, "values", &format!("partitions=3\npassword={SECRET}"));
    let node = properties(
        dir,
        r#"broker.rack=${dir:DIR:rack.id}
        num.partitions=${file:DIR/values:partitions}
        listeners=CONTROLPLANE-9090://127.0.0.1:{controller_port},REPLICATION-9091://127.0.0.1:0,PLAIN-9092://127.0.0.1:{port}
        advertised.listeners=REPLICATION-9091://127.0.0.1:0,PLAIN-9092://${env:TEST_HOST}:{port}
        listener.security.protocol.map=CONTROLPLANE-9090:SSL,REPLICATION-9091:SSL,PLAIN-9092:SASL_PLAINTEXT
        controller.listener.names=CONTROLPLANE-9090
        inter.broker.listener.name=REPLICATION-9091
        sasl.enabled.mechanisms=
        ssl.endpoint.identification.algorithm=HTTPS
        listener.name.plain-9092.sasl.enabled.mechanisms=PLAIN
        listener.name.plain-9092.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ada="${env:TEST_PASSWORD}";"#,
    );
    let tls = "
        LISTENER.ssl.keystore.type=PEM
        LISTENER.ssl.keystore.key=${dir:DIR/tls:node.pem}
        LISTENER.ssl.keystore.certificate.chain=${dir:DIR/tls:node.pem}
        LISTENER.ssl.truststore.type=PEM
        LISTENER.ssl.truststore.certificates=${dir:DIR/tls:ca.pem}
        LISTENER.ssl.client.auth=required";
    let tls =
        ["controlplane-9090", "replication-9091"].map(|name| tls.replace("LISTENER", &format!("listener.name.{name}")));
    let node = node + &tls.concat().replace("DIR", dir.to_str().unwrap());
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=ada\nsasl.password=${file:DIR/values:password}";
    let client = write(dir, "client.properties", &properties(dir, login));
    Runtime::new(2).unwrap().block_on(async {
        let server = Server::new(Program::Ottla(binary()), &pairs(&node)).await.unwrap();
        let mut server = server.with_environment(&[("TEST_PASSWORD", SECRET), ("TEST_HOST", "127.0.0.1")]);
        server.start().await.unwrap();
        let connect = format!("--bootstrap-server {} --command-config {client}", server.address());
        let (is_ok, output) = run(&format!("topic create orders {connect}"));
        assert!(is_ok && !output.contains("warning"), "{output}");
        let configs = format!("kafka-configs {connect} --entity-type brokers --entity-name 1");
        let (_, described) = run(&format!("{configs} --describe --all"));
        assert!(described.contains(" broker.rack=zone-b ") && described.contains(" num.partitions=3 "), "{described}");
        for (change, cause) in [
            ("config.providers=env", "only in the properties file"),
            ("config.providers.env.param.allowlist.pattern=.*", "not supported"),
            ("listener.name.replication-9091.ssl.keystore.location=${env:TEST_PASSWORD}", "not resolved"),
        ] {
            let (is_ok, output) = run(&format!("{configs} --alter --add-config {change}"));
            assert!(!is_ok && output.contains(cause), "{change}: {output}");
        }
        let log = server.log();
        assert!(!log.contains(SECRET) && !log.contains("config.providers.file"), "{log}");
    });
}

#[test]
fn errors_do_not_contain_resolved_values() {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path();
    write(dir, "secret", SECRET);
    let node = "node.id=1\nlog.dirs=DIR/data\nnum.partitions";
    for (command, lines) in [
        ("server", node),
        ("doctor", node),
        ("storage info --config", node),
        ("schema-registry", "kafkastore.topic.replication.factor"),
        ("doctor", "kafkastore.topic.replication.factor"),
        ("rest-proxy", "consumer.request.timeout.ms"),
        ("sql-server", "ksql.internal.topic.replicas"),
        ("connect distributed", "offset.flush.interval.ms"),
        ("topic list --command-config", "request.timeout.ms"),
    ] {
        for (reference, expected) in [("${dir:DIR:secret}", "[hidden]"), ("${env:TEST_UNSET}", "is not set")] {
            let file = write(dir, "p", &properties(dir, &format!("{lines}={reference}")));
            let (_, output) = run(&format!("{command} {file}"));
            assert!(output.split_whitespace().collect::<Vec<_>>().join(" ").contains(expected), "{command}: {output}");
        }
    }
}

/// The values are those of Apache Kafka 4.4. Where Ottla fails, Kafka leaves the reference in place.
#[test]
fn clients_resolve_references_as_kafka_does() {
    let (directory, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let dir = directory.path();
    write(dir, "p", "k=v \na\\:b=colon\nnested=${env:HOME}\n");
    write(dir, "token", "x\n");
    fs::create_dir_all(dir.join("sub")).unwrap();
    std::os::unix::fs::symlink(write(outside.path(), "p", "k=v"), dir.join("link")).unwrap();
    let resolve = |reference: &str| {
        let (mut config, text) = (ClientConfig::default(), properties(dir, &format!("client.id=<{reference}>")));
        config.set_with_providers(pairs(&text)).map(|()| config.client_id)
    };
    for (reference, value) in [
        ("${file:DIR/p:k}", "<v >"),
        ("${file:DIR/sub/../p:k}", "<v >"),
        ("${file:DIR/p:a:b}", "<colon>"),
        ("${file:DIR/p:nested}", "<${env:HOME}>"),
        ("${dir:DIR:token}", "<x\n>"),
        ("${x:y}", "<${x:y}>"),
    ] {
        assert_eq!(resolve(reference).unwrap(), value);
    }
    for (reference, cause) in [
        ("${file:DIR/p:none}", "no such key"),
        ("${file:DIR/link:k}", "allowed.paths"),
        ("${dir:DIR/..:p}", "allowed.paths"),
        ("${env:PATH}", "allowlist.pattern"),
    ] {
        assert!(resolve(reference).unwrap_err().to_string().contains(cause), "{reference}");
    }
    assert!(
        resolve("${k8s:a/b:c}").unwrap_err().to_string().contains("KubernetesSecretConfigProvider cannot be loaded")
    );
}

/// Servers pass the properties of links, connectors, SQL sessions and REST consumers to `set`.
#[test]
fn set_never_resolves_references() {
    let directory = tempfile::tempdir().unwrap();
    write(directory.path(), "id", "shop");
    let text = properties(directory.path(), "client.id=${dir:DIR:id}");
    let mut config = StreamsConfig::new("application");
    config.set_with_providers(pairs(&text)).unwrap();
    assert_eq!(config.client.client_id, "shop");
    for (name, value) in pairs(&text) {
        assert_eq!(config.set(name, value).is_ok(), name == "client.id", "{name}");
    }
    assert!(config.client.client_id.starts_with("${dir:"));
}

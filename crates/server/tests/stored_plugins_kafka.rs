//! Ottla does not take the place of an Apache Kafka broker that has a Java class among its dynamic properties.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::Path;
use std::process::Command;

use ottla_env::fs;
use ottla_env::polling::eventually;
use ottla_env::task::Runtime;
use ottla_testkit::process::{Program, Server};

use crate::kafka::{self, Tools};
use crate::lost_nodes::refused;
use crate::support::binary;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat/java/plugins/LoggingPrincipalBuilder.java");
const CLASS: &str = "LoggingPrincipalBuilder";
const PROPERTY: &str = "principal.builder.class";

/// Whether a metadata snapshot contains the class. Apache Kafka reads dynamic properties from there at startup.
fn is_in_a_snapshot(data: &Path) -> bool {
    let dir = data.join("__cluster_metadata-0");
    let snapshots = fs::read_dir(&dir).unwrap().into_iter().filter(|file| file.name.ends_with(".checkpoint"));
    snapshots
        .filter_map(|file| fs::read(dir.join(file.name)).ok())
        .any(|bytes| String::from_utf8_lossy(&bytes).contains(CLASS))
}

#[test]
#[ignore = "deep: starts JVMs"]
fn a_stored_principal_builder_must_be_deleted_before_ottla_replaces_kafka() {
    let what = "a principal builder among the dynamic properties";
    let (Some(home), Some(tools)) = (kafka::server(what), Tools::found(what)) else { return };
    let classes = tempfile::tempdir().unwrap();
    let class_path = format!("{}/server/*:{}", home.display(), classes.path().display());
    let javac =
        Command::new("javac").args(["-proc:none", "-cp", &class_path, SOURCE, "-d"]).arg(classes.path()).status();
    assert!(javac.unwrap().success());
    Runtime::new(2).unwrap().block_on(async {
        let snapshots = [("metadata.log.max.record.bytes.between.snapshots", "1")];
        let original = Server::new(Program::Kafka(home), &snapshots).await.unwrap();
        let mut original = original.with_environment(&[("KAFKA_OPTS", &format!("-cp {class_path}"))]);
        let (server, data) = (original.address().to_string(), original.data());
        let alter = |action: &str, config: &str| {
            let broker = ["--bootstrap-server", &server, "--entity-type", "brokers", "--entity-name", "1"];
            tools.run("kafka.admin.ConfigCommand", &[&broker[..], &["--alter", action, config]].concat());
        };
        original.start().await.unwrap();
        alter("--add-config", &format!("{PROPERTY}={CLASS}"));
        eventually("a snapshot with the property", async || is_in_a_snapshot(&data)).await;
        original.stop().await.unwrap();

        let mut ours = Server::new(Program::Ottla(binary()), &[("log.dirs", data.to_str().unwrap())]).await.unwrap();
        // The first refusal must not count as a startup of Ottla.
        for refusals in 1..=2 {
            let log = refused(&mut ours).await;
            assert_eq!(log.matches(&format!("the dynamic `{PROPERTY}={CLASS}` differs")).count(), refusals, "{log}");
        }

        original.start().await.unwrap();
        alter("--delete-config", PROPERTY);
        assert!(original.log().contains("custom principal on PLAINTEXT"), "{}", original.log_tail());
        original.stop().await.unwrap();
        ours.start().await.unwrap();
        ours.ready().await;
    });
}

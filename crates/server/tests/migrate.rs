//! `ottla migrate check` and `ottla migrate wait`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "migrate/admission.rs"]
mod admission;
#[path = "migrate/rolling.rs"]
mod rolling;

use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::process::{Program, Server};
use serde_json::Value;

use crate::config_effects::stored_security::Authority;
use crate::config_effects::tls::store;
use crate::lost_nodes::refused;
use crate::support::{Node, binary, eventually, ottla, with_node};

/// The JSON report of `migrate check`.
struct Report(Value);

impl Report {
    fn of(server: &Server, more: &[&str]) -> Self {
        let file = server.properties_file().display().to_string();
        Self::run(&[&[&*file], more].concat())
    }

    fn run(arguments: &[&str]) -> Self {
        let ran = ottla([&["migrate", "check", "-o", "json"], arguments].concat());
        let report = Self(serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{}", ran.stderr)));
        assert_eq!(ran.code, Some(if report.blocking().is_empty() { 0 } else { 8 }));
        report
    }

    fn findings(&self) -> impl Iterator<Item = &Value> {
        self.0["findings"].as_array().unwrap().iter()
    }

    fn blocking(&self) -> Vec<&Value> {
        self.findings().filter(|finding| finding["effect"] == "blocks").collect()
    }

    /// The finding of a check that mentions a text.
    fn find(&self, check: &str, text: &str) -> &Value {
        let found = self.findings().find(|it| it["check"] == check && it["seen"].as_str().unwrap().contains(text));
        found.unwrap_or_else(|| panic!("no {check} with {text:?} in {:#}", self.0))
    }

    fn assert_passes(&self) {
        assert!(self.blocking().is_empty(), "{:#}", self.0);
    }
}

/// Applies the remedy of a finding as printed: runs its commands, or adds its lines to the properties file.
fn repair(server: &Server, finding: &Value, placeholders: &[(&str, &str)]) {
    let text = finding["remedy"]["text"].as_str().unwrap_or_else(|| panic!("no remedy: {finding:#}"));
    let text = placeholders.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value));
    if finding["remedy"]["how"].as_str().unwrap().starts_with("add to the properties file") {
        return append(server, &text);
    }
    if finding["remedy"]["how"].as_str().unwrap().starts_with("remove from the properties file") {
        let lines = fs::read_to_string(server.properties_file()).unwrap();
        let kept = Vec::from_iter(lines.lines().filter(|line| !line.starts_with(&format!("{text}="))));
        return fs::write_atomically(server.properties_file(), kept.join("\n")).unwrap();
    }
    let script = format!("set -e\nottla() {{ '{}' \"$@\"; }}\n{text}", binary().display());
    let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
    assert!(output.status.success(), "{text}: {}", String::from_utf8_lossy(&output.stderr));
}

fn append(server: &Server, lines: &str) {
    let file = server.properties_file();
    fs::write_atomically(&file, format!("{}\n{lines}\n", fs::read_to_string(&file).unwrap())).unwrap();
}

/// A directory and everything in it.
fn tree(dir: &Path) -> Vec<PathBuf> {
    let below = fs::read_dir(dir).unwrap_or_default().into_iter().flat_map(|entry| tree(&dir.join(entry.name)));
    below.chain([dir.to_owned()]).collect()
}

#[test]
fn the_check_and_doctor_find_what_prevents_the_startup() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(dir.path());
    let tls = format!(
        "listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT\nssl.keystore.location={}",
        authority.keystore
    );
    let sasl = "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
                sasl.enabled.mechanisms=SCRAM-SHA-512\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-512";
    with_node(&[], |Node { mut server }| async move {
        server.stop().await.unwrap();
        let (file, valid) = (server.properties_file(), fs::read(server.properties_file()).unwrap());
        for (lines, cause) in [
            (sasl, "KAFKA_OPTS names no JAAS file"),
            (&format!("{tls}\nssl.truststore.location=/nowhere"), "cannot read /nowhere"),
            ("node.id=2\ncontroller.quorum.voters=2@127.0.0.1:1", "belongs to node 1"),
            ("ottla.http.listener=https://127.0.0.1:0", "ssl.keystore"),
            ("remote.log.storage.system.enable=true\nremote.log.storage.manager.class.name=a.B", "a.B"),
            ("ottla.audit.log.enable=true\nottla.audit.log.dir=/dev/null/audit", "/dev/null"),
            ("ottla.http.listener=127.0.0.1:0\nottla.http.listener.authentication.method=BEARER", "BEARER requires"),
            ("authorizer.class.name=com.example.Authorizer", "authorizer.class.name"),
        ] {
            fs::write_atomically(&file, &valid).unwrap();
            append(&server, lines);
            let report = Report::of(&server, &[]);
            assert!(
                report.blocking().iter().any(|finding| finding["seen"].to_string().contains(cause)),
                "{:#}",
                report.0
            );
            assert_eq!(report.0["drop_in"], Value::Null);
            let doctor = ottla(["doctor".as_ref(), file.as_os_str()]);
            assert!(doctor.code == Some(8) && doctor.stdout.contains(cause), "{}", doctor.stdout);
            assert!(refused(&mut server).await.contains(cause), "{}", server.log_tail());
        }
    });
}

#[test]
fn the_check_uses_the_environment_of_the_node_and_changes_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let jaas = dir.path().join("jaas.conf");
    fs::write_atomically(&jaas, "KafkaServer { PlainLoginModule required username=a password=b user_a=b; };").unwrap();
    let properties = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("ottla.audit.log.enable", "false"),
    ];
    Runtime::new(2).unwrap().block_on(async {
        let options = format!("-Djava.security.auth.login.config={}", jaas.display());
        let server = Server::new(Program::Ottla(binary()), &properties).await.unwrap();
        let server = server.with_environment(&[("KAFKA_OPTS", &options)]);
        let mut server = server.with_flags(&["--override", "sasl.enabled.mechanisms=PLAIN"]);
        server.start().await.unwrap();
        server.ready().await;
        server.set_suspended(true).unwrap();
        let contents = || Vec::from_iter(tree(&server.data()).into_iter().map(|path| (fs::read(&path).ok(), path)));
        let (before, saved) = (contents(), dir.path().join("ottla.conf"));
        let report = Report::of(&server, &["--drop-in", saved.to_str().unwrap()]);
        report.assert_passes();
        assert!(contents() == before);
        let (drop_in, file) = (fs::read_to_string(&saved).unwrap(), server.properties_file());
        assert_eq!(saved.metadata().unwrap().mode() & 0o777, 0o600);
        let start = format!("KAFKA_OPTS={options} {} server --config {}", binary().display(), file.display());
        assert!(drop_in.contains(&format!("{start} --override sasl.enabled.mechanisms=PLAIN\n")), "{drop_in}");
    });
}

#[test]
fn a_node_that_runs_as_root_keeps_the_way_back_open() {
    const KAFKA: u32 = 4242;
    if !rustix::process::geteuid().is_root() {
        return println!("NOT RUN: file ownership needs root");
    }
    with_node(&[("log.segment.bytes", "1048576")], |mut node| async move {
        node.server.stop().await.unwrap();
        let data = node.server.data();
        tree(&data).iter().for_each(|path| chown(path, Some(KAFKA), Some(KAFKA)).unwrap());
        node.server.start().await.unwrap();
        node.server.ready().await;
        node.create("orders", &[]).await;
        node.fill("orders", 30, 100_000).await;
        Report::of(&node.server, &["--to", "kafka"]).assert_passes();
        node.server.stop().await.unwrap();
        let owners = |path: &PathBuf| path.metadata().map(|file| (file.uid(), file.gid())).unwrap();
        assert_eq!(
            Vec::from_iter(tree(&data).iter().filter(|path| owners(path) != (KAFKA, KAFKA))),
            [] as [&PathBuf; 0]
        );

        chown(data.join("orders-0/partition.metadata"), Some(0), None).unwrap();
        repair(&node.server, Report::of(&node.server, &["--to", "kafka"]).find("owner", "partition.metadata"), &[]);
        Report::of(&node.server, &["--to", "kafka"]).assert_passes();
    });
}

#[test]
fn a_log_that_cannot_be_opened_is_reported_although_the_metadata_is_healthy() {
    with_node(&[], |mut node| async move {
        node.create("orders", &[]).await;
        node.fill("orders", 1, 10).await;
        node.server.stop().await.unwrap();
        // Even root cannot open a socket.
        let segment = node.server.data().join("orders-0/00000000000000000000.log");
        fs::remove_file(&segment).unwrap();
        std::os::unix::net::UnixListener::bind(&segment).unwrap();
        node.server.start().await.unwrap();
        node.server.ready().await;
        let address = node.server.address().to_string();
        let waited = ottla(["migrate", "wait", "--timeout", "1s", "-b", &address]);
        assert!(waited.code == Some(1) && waited.stderr.contains("logs of orders-0"), "{}", waited.stderr);
        assert!(ottla(["doctor", "-b", &address]).stdout.contains("orders-0: broker 1 cannot open the log"));
    });
}

#[test]
fn a_client_certificate_that_the_peers_reject_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let [(_, keystore), (_, trusted)] = crate::secured::certificates(&dir.path().join("own"), "127.0.0.1");
    let [(_, other), (_, other_trusted)] = crate::secured::certificates(&dir.path().join("other"), "127.0.0.1");
    let both = dir.path().join("both.pem");
    fs::write_atomically(&both, [&trusted, &other_trusted].map(|it| fs::read(it).unwrap()).concat()).unwrap();
    let properties = [
        ("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.client.auth", "required"),
        ("ssl.keystore.location", &*keystore),
        ("ssl.truststore.location", &*trusted),
    ];
    with_node(&properties, |Node { server }| async move {
        Report::of(&server, &[]).assert_passes();
        append(&server, &format!("ssl.keystore.location={other}\nssl.truststore.location={}", both.display()));
        assert_eq!(Report::of(&server, &[]).find("peer", &server.address().to_string())["effect"], "blocks");
        append(&server, "ssl.keystore.type=PKCS11");
        assert_eq!(Report::of(&server, &[]).find("store-type", "PKCS11")["effect"], "blocks");
    });
}

#[test]
fn properties_for_ottla_alone_are_checked_and_written_to_the_drop_in() {
    with_node(&[], |Node { server }| async move {
        let report = Report::of(&server, &["--set", "ottla.metrics.names=confluent"]);
        let drop_in = report.0["drop_in"].as_str().unwrap();
        assert!(drop_in.contains(" --override ottla.metrics.names=confluent\n"), "{drop_in}");
        assert!(drop_in.contains("\nSyslogIdentifier=ottla\n"), "`doctor` suggests `journalctl -t ottla`");
        Report::of(&server, &["--set", "ottla.metrics.names=other"]).find("startup", "ottla.metrics.names");
        let ran =
            ottla(["migrate", "check", server.properties_file().to_str().unwrap(), "--set", "super.users=User:a"]);
        assert!(ran.code == Some(2) && ran.stderr.contains("in the properties file instead"), "{}", ran.stderr);
    });
}

#[test]
fn a_failed_check_removes_only_its_own_earlier_drop_in() {
    let dir = tempfile::tempdir().unwrap();
    let (saved, missing) = (dir.path().join("ottla.conf"), dir.path().join("missing.properties"));
    for (content, to, remains) in [
        ("# /etc/systemd/system/kafka.service.d/zz-ottla.conf\n[Service]\n", "ottla", false),
        ("# /etc/systemd/system/kafka.service.d/zz-ottla.conf\n[Service]\n", "kafka", true),
        ("# /etc/systemd/system/kafka.service\n[Service]\n", "ottla", true),
        ("", "ottla", false),
    ] {
        fs::write_atomically(&saved, content).unwrap();
        let ran =
            ottla(["migrate", "check", missing.to_str().unwrap(), "--to", to, "--drop-in", saved.to_str().unwrap()]);
        assert_ne!(ran.code, Some(0));
        assert_eq!(fs::exists(&saved), remains, "{content:?} with --to {to}: {}", ran.stderr);
    }
}

#[test]
fn the_way_back_needs_the_formats_of_the_stores() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(dir.path());
    let properties = [
        ("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.keystore.location", &*authority.keystore),
        ("ssl.truststore.location", &*authority.truststore),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.password", "unused"),
    ];
    with_node(&properties, |node| async move {
        let report = Report::of(&node.server, &["--to", "kafka"]);
        assert_eq!(
            report.find("store-type", "keystore")["remedy"]["text"],
            "listener.name.plaintext.ssl.keystore.type=PEM"
        );
        assert_eq!(report.find("store-type", "a password for the PEM truststore")["effect"], "blocks");
    });
}

#[test]
fn what_kafka_reads_differently_is_reported_in_both_directions() {
    let dir = tempfile::tempdir().unwrap();
    let keystore = &dir.path().join("node.pem");
    let read = |name| fs::read_to_string(store(name)).unwrap();
    let traditional =
        std::process::Command::new("openssl").args(["pkey", "-traditional", "-in", &store("key.pem")]).output();
    fs::write_atomically(keystore, String::from_utf8(traditional.unwrap().stdout).unwrap() + &read("broker.pem"))
        .unwrap();
    let properties = [
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL"),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", keystore.to_str().unwrap()),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &store("ca.pem")),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_node(&properties, |node| async move {
        let (server, address) = (&node.server, node.server.address().to_string());
        node.create("orders", &[]).await;
        for rule in [&["*", "all", "orders"][..], &["*", "all", "orders", "--deny", "--host", "::ffff:127.0.0.1"]] {
            assert_eq!(ottla([&["acl", "add", "-b", &address], rule].concat()).code, Some(0));
        }
        let is_denied = async || ottla(["topic", "describe", "orders", "-b", &address]).code != Some(0);
        eventually("the denial matches the address", is_denied).await;
        append(server, "super.users=User:Jürgen");
        for (to, effect) in [("ottla", "changes"), ("kafka", "blocks")] {
            let report = Report::of(server, &["--to", to]);
            assert_eq!(report.find("key", "PKCS #8")["effect"], effect);
            assert_eq!(report.find("encoding", "super.users")["effect"], "blocks");
            assert_eq!(report.find("acl", "only as 127.0.0.1")["effect"], "blocks");
        }

        repair(server, Report::run(&["-b", &address]).find("acl", "::ffff:127.0.0.1"), &[]);
        append(server, Report::of(server, &["--to", "kafka"]).find("encoding", "")["remedy"]["text"].as_str().unwrap());
        fs::write_atomically(keystore, read("key.pem") + &read("broker.pem")).unwrap();
        Report::of(server, &["--to", "kafka"]).assert_passes();
        assert!(is_denied().await);
    });
}

#[test]
fn the_check_of_a_cluster_says_what_it_could_not_see() {
    with_node(&[], |node| async move {
        let report = Report::run(&["-b", &node.server.address().to_string()]);
        report.assert_passes();
        assert!(report.0["not_checked"][0].as_str().unwrap().contains("JAAS files"), "{:#}", report.0);
        assert_eq!(report.0["next_nodes"], serde_json::json!([]));
        let other = Server::running(Program::Ottla(binary()), &[]).await;
        Report::of(&node.server, &["-b", &other.address().to_string()]).find("other-cluster", "belongs to cluster");
    });
}

#[test]
fn waiting_fails_if_the_user_cannot_see_every_topic() {
    let authorizer = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_node(&authorizer, |node| async move {
        node.create("secret", &[]).await;
        let address = node.server.address().to_string();
        assert_eq!(ottla(["migrate", "wait", "-b", &address]).code, Some(0));
        let acl = ["--add", "--allow-principal", "User:other", "--operation", "Read", "--topic", "secret"];
        assert_eq!(ottla([&["kafka-acls", "--bootstrap-server", &address], &acl[..]].concat()).code, Some(0));
        let waited = ottla(["migrate", "wait", "-b", &address]);
        assert!(waited.code == Some(1) && waited.stderr.contains("(secret)"), "{}", waited.stderr);
    });
}

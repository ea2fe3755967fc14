//! Kerberos, with a KDC of the test: nodes and clients log in to each other, and refusals name their cause.

use ottla_env::task::Runtime;
use ottla_env::{fs, time};
use ottla_testkit::fixture::VOTERS;
use ottla_testkit::process::{Program, Server};

use crate::config_effects::tls::secured;
use crate::kdc::{self, Kdc};
use crate::secured::start;
use crate::support::{Node, Ran, binary, eventually};

/// The login configuration of Apache Kafka's documentation.
const KAFKA_SERVER: &str = "KafkaServer {\n    com.sun.security.auth.module.Krb5LoginModule required\n    useKeyTab=true storeKey=true\n    \
                            keyTab=\"{kafka.keytab}\"\n    principal=\"kafka/localhost@EXAMPLE.COM\"{more};\n};\n";

/// What a client needs beside the server's address.
const CLIENT: [&str; 4] = ["-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=GSSAPI"];

/// The node that follows the others' properties, with the environment of a kerberized Apache Kafka.
async fn node(kdc: &Kdc, more: &str, properties: &[(&str, &str)]) -> Server {
    let login = kdc.file("login.conf");
    let text = KAFKA_SERVER.replace("{kafka.keytab}", &kdc.file("kafka.keytab")).replace("{more}", more);
    fs::write_atomically(&login, text).unwrap();
    let options =
        format!("-Djava.security.krb5.conf={} -Djava.security.auth.login.config={login}", kdc.file("krb5.conf"));
    let server = Server::new(Program::Ottla(binary()), properties).await.unwrap();
    server.with_environment(&[("KAFKA_OPTS", &options)]).with_flags(&["--log-level", "info,ottla_broker=debug"])
}

/// Two nodes, each a broker and a controller. GSSAPI is the default of every mechanism.
async fn two_nodes(kdc: &Kdc, more: &str, properties: &[(&str, &str)]) -> Vec<Server> {
    let mut nodes = Vec::new();
    for id in ["1", "2"] {
        let own = [
            ("node.id", id),
            ("advertised.listeners", "CLIENTS://localhost:{port}"),
            VOTERS,
            ("sasl.kerberos.service.name", "kafka"),
            ("min.insync.replicas", "2"),
            ("default.replication.factor", "2"),
        ];
        let all = secured("CLIENTS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", &[&own[..], properties].concat());
        nodes.push(node(kdc, more, &all).await);
    }
    start(&mut nodes).await;
    nodes
}

/// Runs a command of `ottla` for the cluster of a node.
fn ottla(kdc: &Kdc, node: &Server, command: &str, more: &[&str]) -> Ran {
    let address = format!("localhost:{}", node.address().port());
    let words: Vec<&str> =
        command.split(' ').chain(["--bootstrap-server", &*address]).chain(CLIENT).chain(more.iter().copied()).collect();
    kdc.run(binary(), &words)
}

fn login_module(keytab: &str, principal: &str) -> String {
    format!(
        "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab=\"{keytab}\" principal=\"{principal}\";"
    )
}

#[test]
fn clients_and_nodes_log_in_with_tickets() {
    if !kdc::is_installed_with(&["kcat"]) || !kdc::has_sasl_plugin() {
        return;
    }
    Runtime::new(2).unwrap().block_on(async {
        let kdc = Kdc::start(&["kafka/localhost", "alice"]).await;
        let rules = ("sasl.kerberos.principal.to.local.rules", "RULE:[1:$1@$0](alice@.*)s/.*/Anna//L,DEFAULT");
        let nodes = two_nodes(&kdc, "", &[rules]).await;
        let keytab = kdc.file("alice.keytab");
        let module = login_module(&keytab, "alice@EXAMPLE.COM");
        let service = "sasl.kerberos.service.name=kafka";
        let created =
            async || ottla(&kdc, &nodes[0], "topic create t", &["-X", &module, "-X", service]).code == Some(0);
        eventually("both brokers are there", created).await;
        for node in &nodes {
            assert!(node.log().contains("user=\"kafka\""), "the other node logs in\n{}", node.log_tail());
        }
        assert!(nodes.iter().any(|node| node.log().contains("user=\"anna\"")), "{}", nodes[0].log_tail());

        // librdkafka logs in through Cyrus SASL, and leaves the ticket in the cache.
        let (address, record) = (format!("localhost:{}", nodes[0].address().port()), kdc.file("record"));
        fs::write_atomically(&record, "hello").unwrap();
        let keytab = format!("sasl.kerberos.keytab={keytab}");
        let kcat =
            ["-b", &address, "-P", "-t", "t", "-X", "acks=all", "-X", &keytab, "-X", "sasl.kerberos.principal=alice"];
        let sent = kdc.run("kcat", &[&kcat[..], &CLIENT, &[&record]].concat());
        assert_eq!(sent.code, Some(0), "{}", sent.stderr);
        let read = ottla(&kdc, &nodes[1], "consume t --from-beginning -n 1", &[]);
        assert_eq!((read.stdout.as_str(), read.code), ("hello\n", Some(0)), "{}", read.stderr);
    });
}

#[test]
fn refusals_name_their_cause() {
    if !kdc::is_installed_with(&[]) {
        return;
    }
    Runtime::new(2).unwrap().block_on(async {
        let kdc = Kdc::start(&["kafka/localhost", "alice"]).await;
        let properties =
            [("sasl.kerberos.service.name", "kafka"), ("advertised.listeners", "CLIENTS://localhost:{port}")];
        let properties = secured("CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", &properties);
        let mut node = Node { server: node(&kdc, "", &properties).await };
        node.server.start().await.unwrap();
        let keytab = kdc.file("alice.keytab");
        let module = login_module(&keytab, "alice");
        let list = |more: &[&str]| ottla(&kdc, &node.server, "topic list", more);
        assert_eq!(list(&["-X", &module]).code, Some(0));

        for (more, cause) in [
            (
                &["-X", &*module, "-X", "sasl.kerberos.service.name=http"][..],
                "http/localhost@EXAMPLE.COM not found in Kerberos database",
            ),
            (&["-X", &login_module(&keytab, "carol")], "No key table entry found for carol@EXAMPLE.COM"),
            (&["-X", &login_module("/nowhere", "alice")], "Key table file '/nowhere' not found"),
            (&[], ": run kinit"),
        ] {
            let refused = list(more);
            assert!(refused.code != Some(0) && refused.stderr.contains(cause), "{cause}: {}", refused.stderr);
        }

        // The KDC has a new key, and the keytab of the node the old one.
        let mut kadmin = kdc.command("/usr/sbin/kadmin.local");
        kadmin.env("KRB5_KDC_PROFILE", kdc.file("kdc.conf")).args(["-q", "cpw -randkey kafka/localhost"]);
        assert!(kadmin.output().unwrap().status.success());
        let refused = list(&["-X", &module]).stderr;
        let sentence =
            "Authentication failed during authentication due to invalid credentials with SASL mechanism GSSAPI";
        assert!(refused.contains(sentence), "{refused}");
        let cause =
            async || node.server.log().contains("Cannot find key for kafka/localhost@EXAMPLE.COM kvno 3 in keytab");
        eventually("the log has the cause", cause).await;

        node.server.kill().unwrap();
        fs::remove_file(kdc.file("kafka.keytab")).unwrap();
        let refused = node.server.start().await.unwrap_err().to_string();
        assert!(refused.contains("listener CLIENTS: keytab") && refused.contains("not found"), "{refused}");
    });
}

#[test]
fn tickets_are_renewed() {
    if !kdc::is_installed_with(&[]) {
        return;
    }
    Runtime::new(2).unwrap().block_on(async {
        let kdc = Kdc::start(&["kafka/localhost"]).await;
        let (cache, keytab, kinit) = (kdc.file("node-cache"), kdc.file("kafka.keytab"), kdc.file("kinit"));
        // The ticket must outlast the startup, or the nodes log in with their keytab instead.
        let words = ["-k", "-t", &keytab, "-c", &cache, "-l", "30s", "-r", "1h", "kafka/localhost"];
        let cached = kdc.run("kinit", &words);
        assert_eq!(cached.code, Some(0), "{}", cached.stderr);
        fs::write_atomically(&kinit, format!("#!/bin/sh\necho \"$@\" >> {kinit}.calls\nexec kinit \"$@\"\n")).unwrap();
        assert_eq!(kdc.run("chmod", &["+x", &kinit]).code, Some(0));
        let began = time::Instant::now();
        let renewal = [
            ("sasl.kerberos.kinit.cmd", &*kinit),
            ("sasl.kerberos.min.time.before.relogin", "1000"),
            ("sasl.kerberos.ticket.renew.jitter", "0"),
            ("sasl.kerberos.ticket.renew.window.factor", "0.5"),
        ];
        let nodes = two_nodes(&kdc, &format!(" useTicketCache=true ticketCache=\"{cache}\""), &renewal).await;
        let renewed = async || nodes.iter().any(|node| node.log().contains("tickets_renewed"));
        eventually("a ticket is renewed", renewed).await;
        assert!(began.elapsed().as_secs() >= 5, "it was valid for 30 seconds");
        assert!(fs::read_to_string(format!("{kinit}.calls")).unwrap().starts_with("-R\n"));
    });
}

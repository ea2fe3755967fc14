//! Delayed records of Java, librdkafka and franz-go, in a node and in Apache Kafka with standalone servers.

use std::path::Path;
use std::process::Command;

use ottla_env::task::Runtime;
use ottla_testkit::process::Program;

use super::{SMALL, STRICT, Standalone, delivered, fails, reject_records, run, until, with_small_node};
use crate::kafka;
use crate::support::Node;

/// Runs a script in the repository with the broker in `$BROKER`; `None` if it lacks its program.
fn client(node: &Node, jars: &Path, script: &str) -> Option<String> {
    const NOT_FOUND: i32 = 127;
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let output = shell.env("BROKER", node.server.address().to_string()).env("JARS", jars).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    if output.status.code() == Some(NOT_FOUND) {
        println!("NOT RUN: delayed records of a client ({})", errors.trim());
        return None;
    }
    assert!(output.status.success(), "{script}\n{errors}");
    Some(String::from_utf8(output.stdout).unwrap())
}

fn create_topics(node: &Node, flags: &str) {
    for (topic, partitions) in [("java", 1), ("kcat", 1), ("go", 3)] {
        run(node, &format!("topic create {topic} -p {partitions}"));
        run(node, &format!("delay create {topic}{flags}"));
    }
}

fn run_clients(node: &Node, jars: &Path) {
    let java =
        r#"java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$JARS/server/*" compat/java/delay/Delay.java $BROKER"#;
    let kcat = "echo second | kcat -P -b $BROKER -t kcat.later -z zstd -H ottla-deliver-after=5s -H null
                echo first | kcat -P -b $BROKER -t kcat.later -k k -H ottla-deliver-at=$(date +%s)
                timeout 120 kcat -C -b $BROKER -t kcat -c 2 -f '%k:%s\\n'";
    for (script, expected) in [(java, "long\ninstant\nzoned\nduration\n"), (kcat, "k:first\n:second\n")] {
        if let Some(printed) = client(node, jars, script) {
            assert_eq!(printed, expected);
        }
    }
    // This program checks its records itself.
    client(node, jars, "go run -C bench/queues ./delay -address $BROKER -topic go -partitions 3 -spread 2s");
}

#[test]
#[ignore = "deep: starts a JVM and builds a Go program"]
fn other_clients_delay_records() {
    let Some(jars) = kafka::server("delayed records of other clients") else { return };
    with_small_node(&[], |node| async move {
        create_topics(&node, "");
        run_clients(&node, &jars);
    });
}

#[test]
#[ignore = "deep: starts Apache Kafka"]
fn standalone_servers_deliver_in_apache_kafka() {
    let Some(jars) = kafka::server("delayed delivery in Apache Kafka") else { return };
    Runtime::new(2).unwrap().block_on(async {
        let node = Node::start_program(Program::Kafka(jars.clone()), &SMALL).await;
        node.create("orders", &STRICT).await;
        create_topics(&node, " --standalone");
        fails(&node, "delay create orders", "--standalone");
        run(&node, "delay create orders --standalone");
        let _first = Standalone::start(&node, "orders,java,kcat,go");
        run_clients(&node, &jars);
        reject_records(&node).await;

        let owner = until(&node, "a status", |status| status.is_object()).await["partitions"][0]["owner"].clone();
        let second = Standalone::start(&node, "orders");
        until(&node, "the newer server takes over", |status| status["partitions"][0]["owner"] != owner).await;
        drop(second);
        run(&node, "produce orders.later last -k k -H ottla-deliver-after=1s");
        assert_eq!(delivered(&node, 6).await[5], "last");
        run(&node, "produce orders.later canceled -k d -H ottla-deliver-cancel=x");
        until(&node, "no record waits", |status| status["waiting"] == 0 && status["unread"] == 0).await;
        run(&node, "delay delete orders --yes");
    });
}

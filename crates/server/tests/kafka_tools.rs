//! Kafka's command-line tools in the binary: the output and the exit codes of Apache Kafka's own tools for the same
//! commands.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::process::{Command, Stdio};

use ottla_client::ProducerRecord;

use crate::support::{Node, binary, eventually, ottla, with_node};

/// Properties with which a single node has share groups.
pub(crate) const ONE_NODE: [(&str, &str); 2] =
    [("share.coordinator.state.topic.replication.factor", "1"), ("share.coordinator.state.topic.min.isr", "1")];

/// Runs a tool; returns its output, and its exit code if it failed.
fn tool(node: &Node, words: &str) -> String {
    let server = node.server.address().to_string();
    let (name, rest) = words.split_once(' ').unwrap();
    let ran = ottla([name, "--bootstrap-server", &server].into_iter().chain(rest.split(' ')));
    let code = ran.code.filter(|code| *code != 0).map_or_else(String::new, |code| format!("exit code {code}"));
    ran.stdout + &code
}

#[test]
fn topics_are_managed_as_with_kafkas_tools() {
    with_node(&[], |node| async move {
        let create = "kafka-topics --create --topic orders --partitions 2 --config retention.ms=86400000";
        assert_eq!(tool(&node, create), "Created topic orders.\n");
        let again = "Error while executing topic command : Topic 'orders' already exists.\nexit code 1";
        assert_eq!(tool(&node, create), again);
        assert_eq!(tool(&node, "kafka-topics --create --topic orders --if-not-exists"), "");
        assert_eq!(tool(&node, "kafka-topics --list"), "orders\n");
        let described = tool(&node, "kafka-topics --describe --topic ord.*");
        let lines: Vec<&str> = described.lines().collect();
        assert!(
            lines[0].starts_with("Topic: orders\tTopicId: ") && lines[0].contains("\tPartitionCount: 2\t"),
            "{described}"
        );
        assert!(lines[0].ends_with("retention.ms=86400000"), "{described}");
        assert_eq!(lines[2], "\tTopic: orders\tPartition: 1\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: ");
        let missing = "Error while executing topic command : Topic 'x' does not exist as expected\nexit code 1";
        assert_eq!(tool(&node, "kafka-topics --delete --topic x"), missing);
        assert_eq!(tool(&node, "kafka-topics --list --describe"), "exit code 1");

        let alter = "kafka-configs --alter --topic orders --add-config retention.ms=5,cleanup.policy=[compact,delete]";
        assert_eq!(tool(&node, alter), "Completed updating config for topic orders.\n");
        let expected = "Dynamic configs for topic orders are:\n  \
            cleanup.policy=compact,delete sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete, \
            DEFAULT_CONFIG:log.cleanup.policy=delete}\n  \
            retention.ms=5 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=5}\n";
        assert_eq!(tool(&node, "kafka-configs --describe --entity-type topics --entity-name orders"), expected);
    });
}

#[test]
fn records_and_groups_are_looked_at_as_with_kafkas_tools() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        node.produce(ProducerRecord::new("t", b"first")).await.unwrap();
        let server = node.server.address().to_string();
        let properties = ["--reader-property", "parse.key=true", "--reader-property", "key.separator=:"];
        let mut producer = Command::new(binary())
            .args(["kafka-console-producer", "--topic", "t", "--bootstrap-server", &server])
            .args(properties)
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = format!("large:{}\nk:second\n", "x".repeat(1_500_000));
        std::io::Write::write_all(&mut producer.stdin.take().unwrap(), lines.as_bytes()).unwrap();
        assert!(producer.wait().unwrap().success());
        let read = "kafka-console-consumer --topic t --group g --from-beginning --max-messages 2 \
                    --formatter-property print.key=true --timeout-ms 20000";
        assert_eq!(tool(&node, read), "null\tfirst\nk\tsecond\n");
        assert_eq!(tool(&node, "kafka-get-offsets --topic t"), "t:0:2\n");

        let expected = "\n\
            GROUP           TOPIC           PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG             CONSUMER-ID     HOST            CLIENT-ID\n\
            g               t               0          2               2               0               -               -               -\n";
        assert_eq!(tool(&node, "kafka-consumer-groups --describe --group g"), expected);
        let expected =
            "\nGROUP           TOPIC           PARTITION  NEW-OFFSET\ng               t               0          0\n";
        let reset = "kafka-consumer-groups --reset-offsets --group g --topic t --to-earliest --execute";
        assert_eq!(tool(&node, reset), expected);
        let deleted = "Deletion of requested consumer groups ('g') was successful.\n";
        assert_eq!(tool(&node, "kafka-consumer-groups --delete --group g"), deleted);
        assert_eq!(tool(&node, "kafka-reassign-partitions --list"), "No partition reassignments found.\n");
    });
}

#[test]
fn acls_and_passwords_are_set_as_with_kafkas_tools() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let properties = [("authorizer.class.name", authorizer), ("super.users", "User:ANONYMOUS")];
    with_node(&properties, |node| async move {
        let acl = "for resource `ResourcePattern(resourceType=TOPIC, name=t, patternType=PREFIXED)`: \n \
            \t(principal=User:ann, host=*, operation=READ, permissionType=ALLOW) \n\n";
        let add =
            "kafka-acls --add --topic t --resource-pattern-type prefixed --allow-principal User:ann --operation Read";
        assert_eq!(tool(&node, add), format!("Adding ACLs {acl}"));
        assert_eq!(tool(&node, "kafka-acls --list"), format!("Current ACLs {acl}"));
        let remove = "kafka-acls --remove --force --topic t --resource-pattern-type any";
        assert_eq!(tool(&node, remove), "");
        assert_eq!(tool(&node, "kafka-acls --list"), "");

        let alter = "kafka-configs --alter --user ann --add-config SCRAM-SHA-256=[iterations=4096,password=x]";
        assert_eq!(tool(&node, alter), "Completed updating config for user ann.\n");
        let quota = "kafka-configs --alter --entity-type users --entity-name ann --add-config producer_byte_rate=1000";
        assert_eq!(tool(&node, quota), "Completed updating config for user ann.\n");
        let expected = "Quota configs for user-principal 'ann' are producer_byte_rate=1000.0\n\
            SCRAM credential configs for user-principal 'ann' are SCRAM-SHA-256=iterations=4096\n";
        assert_eq!(tool(&node, "kafka-configs --describe --user ann"), expected);

        let mistyped =
            "kafka-configs --alter --user ann --add-config producer_byte_rate=5 --delete-config SCRAM-SHA256";
        assert_eq!(tool(&node, mistyped), "exit code 1");
        for invalid in [
            ",producer_byte_rate",
            " --add-config SCRAM-SHA-512=[iterations=100,password=x]",
            " --add-config SCRAM-SHA-512=[iterations=100000,password=x]",
        ] {
            let alter = format!("kafka-configs --alter --user ann --delete-config SCRAM-SHA-256{invalid}");
            assert_eq!(tool(&node, &alter), "exit code 1");
            assert_eq!(tool(&node, "kafka-configs --describe --user ann"), expected, "{invalid} changes nothing");
        }
    });
}

#[test]
fn a_reset_of_an_unknown_streams_group_deletes_no_topic() {
    with_node(&[], |node| async move {
        node.create("in", &[]).await;
        node.create("app-s-changelog", &[]).await;
        let reset = "kafka-streams-groups --reset-offsets --group typo --input-topic in --to-earliest --execute \
                     --delete-internal-topic app-s-changelog";
        assert!(tool(&node, reset).contains("not part of the group 'typo'"));
        assert!(tool(&node, "kafka-topics --list").contains("app-s-changelog"));
    });
}

#[test]
fn a_shift_without_a_committed_offset_causes_a_warning() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        let server = node.server.address().to_string();
        let shift = || ottla("group reset-offsets g --topic t --shift-by 1 --execute -b".split(' ').chain([&*server]));
        let warned = [(); 2].map(|()| shift().stderr.contains("no committed offset in 1 partition"));
        assert_eq!(warned, [true, false]);
    });
}

#[test]
fn links_call_the_tools() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().display().to_string();
    for _ in 0..2 {
        assert_eq!(ottla(["links", &path]).code, Some(0));
    }
    let mapped = Command::new(dir.path().join("kafka-features.sh"))
        .args(["version-mapping", "--release-version", "4.0"])
        .output();
    let expected = "metadata.version=25 (4.0)\nkraft.version=1\ntransaction.version=2\ngroup.version=1\n\
                    eligible.leader.replicas.version=0\nshare.version=0\nstreams.version=0\n";
    assert_eq!(String::from_utf8(mapped.unwrap().stdout).unwrap(), expected);
}

#[test]
fn share_groups_are_looked_at_as_with_kafkas_tools() {
    with_node(&ONE_NODE, |node| async move {
        node.create("t", &[]).await;
        node.produce(ProducerRecord::new("t", b"first")).await.unwrap();
        let earliest = "kafka-configs --alter --group g --add-config share.auto.offset.reset=earliest";
        assert_eq!(tool(&node, earliest), "Completed updating config for group g.\n");
        let read = "kafka-console-share-consumer --topic t --group g --max-messages 1 --timeout-ms 20000 \
                    --formatter-property print.delivery=true";
        assert_eq!(tool(&node, read), "Delivery:1\tfirst\n");

        // A record that cannot be written is released.
        node.produce(ProducerRecord::new("t", b"second")).await.unwrap();
        let (reader, closed) = std::io::pipe().unwrap();
        drop(reader);
        let words = format!("{read} --bootstrap-server {}", node.server.address());
        let failed = Command::new(binary()).args(words.split(' ')).stdout(closed).output().unwrap();
        assert!(String::from_utf8_lossy(&failed.stderr).contains("a total of 0 messages"), "{failed:?}");
        assert_eq!(tool(&node, read), "Delivery:2\tsecond\n");

        assert_eq!(tool(&node, "kafka-share-groups --list --state"), "GROUP           STATE\ng               Empty\n");
        let reset = "kafka-share-groups --reset-offsets --group g --all-topics --to-earliest --execute";
        let expected =
            "\nGROUP           TOPIC           PARTITION  NEW-OFFSET\ng               t               0          0\n";
        assert_eq!(tool(&node, reset), expected);
        let deleted = "\nTOPIC           STATUS\nt               Successful\n";
        assert_eq!(tool(&node, "kafka-share-groups --delete-offsets --group g --topic t"), deleted);
        let described = "\nShare group 'g' has no offset information.\n";
        assert_eq!(tool(&node, "kafka-share-groups --describe --group g"), described);
        let deleted = "Deletion of requested share groups ('g') was successful.\n";
        assert_eq!(tool(&node, "kafka-share-groups --delete --group g"), deleted);
        assert_eq!(tool(&node, "kafka-share-groups --reset-offsets --group g --to-earliest"), "exit code 1");
    });
}

#[test]
fn performance_is_measured_as_with_kafkas_tools() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        let write = "kafka-producer-perf-test --topic t --num-records 1000 --record-size 10 --throughput -1";
        let written = tool(&node, write);
        assert!(written.starts_with("1000 records sent, ") && written.ends_with(" ms 99.9th.\n"), "{written}");
        let read = tool(&node, "kafka-consumer-perf-test --topic t --num-records 1000");
        let columns: Vec<Vec<&str>> = read.lines().map(|line| line.split(", ").collect()).collect();
        assert_eq!((columns.len(), columns[0].len(), columns[1].len()), (2, 10, 10), "{read}");
        assert_eq!((columns[0][4], columns[1][4]), ("data.consumed.in.nMsg", "1000"));
        let measured = tool(&node, "kafka-e2e-latency --topic t --num-records 3 --producer-acks all --record-size 10");
        assert!(measured.contains("\nAvg latency: ") && measured.contains("\nPercentiles: 50th = "), "{measured}");
        let checked = tool(&node, "kafka-verifiable-producer --topic t --max-messages 2");
        assert_eq!(checked.matches("\"producer_send_success\"").count(), 2, "{checked}");
        for command in ["produce", "consume", "latency"] {
            let words = ["bench", command, "--records", "100", "--output", "json", "-b"];
            let ran = ottla(words.into_iter().chain([node.server.address().to_string().as_str()]));
            let report: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap();
            assert_eq!((report["records"].as_u64(), ran.code), (Some(100), Some(0)), "{report}");
            assert_eq!(report["latency_ms"]["p99"].is_number(), command != "consume", "{report}");
        }
        assert_eq!(tool(&node, "kafka-topics --list --exclude-internal"), "t\n", "bench deletes its topics");
    });
}

#[test]
fn client_metrics_are_subscribed_as_with_kafkas_tools() {
    with_node(&[], |node| async move {
        let alter = "kafka-client-metrics --alter --name m --interval 5000 --match client_id=a.*";
        assert_eq!(tool(&node, alter), "Altered client metrics config for m.\n");
        assert_eq!(tool(&node, "kafka-client-metrics --list"), "m\n");
        let expected = "Client metrics configs for m are:\n  interval.ms=5000\n  match=client_id=a.*\n  metrics=\n";
        assert_eq!(tool(&node, "kafka-client-metrics --describe"), expected);
        assert_eq!(tool(&node, "kafka-client-metrics --delete --name m"), "Deleted client metrics config for m.\n");
        assert_eq!(tool(&node, "kafka-client-metrics --list"), "\n");
    });
}

#[test]
fn tools_reach_the_cluster_through_a_controller() {
    with_node(&[], |node| async move {
        let controller = node.server.controller_address().to_string();
        let tool = |words: &str| {
            let (name, rest) = words.split_once(' ').unwrap();
            let ran = ottla([name, "--bootstrap-controller", &controller].into_iter().chain(rest.split(' ')));
            assert_eq!(ran.code, Some(0), "{words}\n{}{}", ran.stdout, ran.stderr);
            ran.stdout
        };
        assert!(tool("kafka-cluster cluster-id").starts_with("Cluster ID: "));
        // A controller registers itself after the start of its node.
        let is_registered = async || tool("kafka-cluster list-endpoints").contains(" controller ");
        eventually("the controller is registered", is_registered).await;
        assert!(tool("kafka-metadata-quorum describe --status").contains("\nLeaderId:               1\n"));
        assert!(tool("kafka-features describe").contains("Feature: metadata.version"));
        let alter = "kafka-configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=7";
        assert_eq!(tool(alter), "Completed updating default config for brokers in the cluster.\n");
        let described = tool("kafka-configs --describe --entity-type brokers --entity-default");
        assert!(described.contains("log.retention.ms=7"), "{described}");
    });
}

//! Two instances, of which one is killed: with `exactly_once_v2` no count is lost or written twice.

use std::process::{Command, Stdio};

use ottla_env::task::Runtime;
use ottla_streams::runtime::{Handlers, TaskPhase};
use ottla_testkit::fixture::Clients;

use crate::support::{Cluster, PATIENCE, eventually, with_node};

/// Tells the second process where the cluster is.
const BOOTSTRAP: &str = "STREAMS_TEST_BOOTSTRAP";
/// The other instance ends the transaction of the one that is killed. The coordinator would do it too late for the
/// test.
const EXACTLY_ONCE: [(&str, &str); 3] = [
    ("client.tag.ottla.group.reconnect.ms", "2000"),
    ("processing.guarantee", "exactly_once_v2"),
    ("producer.transaction.timeout.ms", "600000"),
];
const WORDS: [&str; 7] = ["to", "be", "or", "not", "that", "is", "the"];
/// Number of each word in one round.
const ROUND: usize = 200;

async fn write_round(cluster: &Cluster) {
    let lines: Vec<String> = (0..ROUND).map(|n| format!("{} {}", WORDS.join(" "), n % 3)).collect();
    let keys: Vec<String> = (0..ROUND).map(|n| n.to_string()).collect();
    cluster.produce("lines", keys.iter().zip(&lines).map(|(key, line)| (key.as_str(), line.as_str()))).await;
}

/// The second process: runs until it is killed.
fn second_instance(bootstrap: String) {
    Runtime::new(2).unwrap().block_on(async {
        let _streams = Cluster(Clients { bootstrap }).start(&EXACTLY_ONCE, Handlers::default()).await;
        std::future::pending::<()>().await
    });
}

#[test]
fn a_killed_instance_loses_and_doubles_nothing() {
    if let Ok(bootstrap) = std::env::var(BOOTSTRAP) {
        return second_instance(bootstrap);
    }
    with_node(|cluster| async move {
        cluster.create("lines", 4).await;
        cluster.create("counts", 2).await;
        let streams = cluster.start(&EXACTLY_ONCE, Handlers::default()).await;
        let mut second = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "runtime::failover::a_killed_instance_loses_and_doubles_nothing", "--nocapture"])
            .env(BOOTSTRAP, &cluster.bootstrap)
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let running = |streams: &ottla_streams::runtime::KafkaStreams| {
            streams.tasks().iter().filter(|task| task.phase == TaskPhase::Running).count()
        };
        write_round(&cluster).await;
        eventually("the second instance has half of the tasks", async || running(&streams) == 4).await;
        write_round(&cluster).await;
        eventually("both have written", async || {
            cluster.counts("counts").await.values().map(Vec::len).sum::<usize>() > ROUND * WORDS.len()
        })
        .await;
        // In the middle of its work.
        write_round(&cluster).await;
        second.kill().unwrap();
        second.wait().unwrap();
        write_round(&cluster).await;
        eventually("the first instance has all tasks", async || running(&streams) == 8).await;
        let total = 4 * ROUND;
        eventually("all words are counted", async || {
            let counts = cluster.counts("counts").await;
            WORDS.iter().all(|word| counts.get(*word).is_some_and(|counts| counts.last() == Some(&(total as i64))))
        })
        .await;
        eventually("nothing is left", async || streams.lag() == Some(0)).await;
        streams.close(PATIENCE).await.unwrap();
        let counts = cluster.counts("counts").await;
        let expected: Vec<i64> = (1..=total as i64).collect();
        for word in WORDS {
            assert_eq!(counts[word], expected, "{word}");
        }
    });
}

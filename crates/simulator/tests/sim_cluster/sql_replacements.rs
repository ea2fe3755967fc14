//! A view is replaced while its servers crash or are cut off from the brokers.

use ottla_env::sim::{Sim, seeds};

use super::sql_disks::{SERVERS, execute, post, start_server, start_servers};
use super::*;

const COMMAND_TOPIC: &str = "_confluent-ksql-default__command_topic";
const WORDS: i64 = 50;
const SLOWLY: Polling = Polling::millis(300, 900_000);

fn view(factor: i64) -> String {
    format!("CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT word, COUNT(*) * {factor} AS n FROM words GROUP BY word;")
}

/// The factor of the view's rows, if it can be read. It fails for a partial result, and for a mixture of two.
async fn factor() -> Option<i64> {
    let rows = post("/query-stream", "SELECT COUNT(*), MIN(n), MAX(n) FROM v;").await.ok()?;
    let [count, least, greatest] = [0, 1, 2].map(|column| rows[1][column].as_i64());
    assert!(count? == WORDS && least == greatest, "{rows}");
    least
}

#[test]
fn readers_see_the_old_or_the_new_view_and_a_returning_server_writes_no_old_rows() {
    let properties = "min.insync.replicas=2\ndefault.replication.factor=3\noffsets.topic.num.partitions=1\n\
        transaction.state.log.num.partitions=1\n";
    for seed in seeds(4) {
        Sim::new(seed).untraced().with_descriptors(1_024).run(Box::pin(async {
            let nodes = started(layout(ALL, ALL, properties)).await;
            let (admin, producer) = (admin().await, producer(&[]).await);
            let kept = [("min.insync.replicas", "1"), ("retention.ms", "-1")];
            create_topic(&admin, new_topic(COMMAND_TOPIC, &[&[3]], &kept)).await;
            create_topic(&admin, new_topic("words", &[&[1, 2, 3], &[2, 3, 1]], &[])).await;
            for word in (0..WORDS).map(|number| number.to_string()) {
                drop(producer.send(ProducerRecord::new("words", word.as_bytes()).with_key(word.as_bytes())).await);
            }
            producer.flush().await;
            let client = admin.cluster().config().clone();
            start_servers(client.clone()).await;
            execute(&view(1)).await;
            let is_built =
                async || post("/query-stream", "SELECT SUM(n) FROM v;").await.is_ok_and(|rows| rows[1][0] == WORDS);
            SLOWLY.until("the view is built", is_built).await;

            let [first, second] = SERVERS.map(host);
            ALL.iter().for_each(|id| second.partition(&host_of(*id)));
            execute(&view(7)).await;
            if seed % 2 == 1 {
                pause(0, 40_000).await;
                first.kill();
                start_server(SERVERS[0], &client);
            }
            let is_replaced = async || {
                let shown = post("/ksql", "SHOW QUERIES;").await.unwrap_or_default();
                factor().await == Some(7) && shown[0]["queries"].as_array().is_some_and(|all| all.len() == 1)
            };
            SLOWLY.until("the view is replaced", is_replaced).await;
            sleep_ms(30_000).await;

            // The second server reaches the coordinators again, but not the command topic.
            nodes.stop(index(3)).await;
            ALL.iter().for_each(|id| second.heal(&host_of(*id)));
            sleep_ms(120_000).await;
            nodes.restart(index(3)).await;
            SLOWLY.until("the view can be read", async || factor().await.is_some()).await;
            assert_eq!(factor().await, Some(7), "seed {seed}");
        }));
    }
}

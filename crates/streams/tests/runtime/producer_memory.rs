//! The producers of applications with a common budget share its memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_streams::StreamsBuilder;
use ottla_streams::runtime::Handlers;
use ottla_streams::store::{StateBudget, StateLimit};

use crate::support::{Cluster, eventually, run, with_node};

const RECORDS: usize = 600;
const MEMORY: usize = 8 << 20;

fn budget() -> StateBudget {
    let limit = StateLimit { bytes: MEMORY as u64, property: "max.bytes".to_owned() };
    StateBudget::new(limit.clone(), limit, 0)
}

/// Writes 10 KB for each order. Returns the highest use of the producers' memory that a processor saw.
async fn copy(cluster: &Cluster, name: &str, budget: &StateBudget, property: (&str, &str)) -> usize {
    cluster.create(name, 1).await;
    let mut config = cluster.config(name, &[property, ("commit.interval.ms", "1000")]);
    config.state_budget = budget.clone();
    let (builder, peak) = (StreamsBuilder::new(), Arc::new(AtomicUsize::new(0)));
    let (pool, seen) = (budget.output().unwrap(), Arc::clone(&peak));
    let copies = builder.stream::<String, String>("orders").map_values(move |_, _| {
        seen.fetch_max(pool.used(), Ordering::Relaxed);
        Some("x".repeat(10_000))
    });
    copies.to(name);
    let _streams = run(builder.build().unwrap(), config, Handlers::default()).await;
    let (admin, end) = (cluster.admin().await, [(TopicPartition::new(name, 0), OffsetSpec::Latest)].into());
    eventually("all copies are written", async || {
        admin.list_offsets(&end).await.unwrap().into_values().all(|end| end.unwrap().offset >= RECORDS as i64)
    })
    .await;
    eventually("the memory is released", async || budget.output().unwrap().used() == 0).await;
    peak.load(Ordering::Relaxed)
}

#[test]
fn producers_share_the_budget_unless_buffer_memory_is_set() {
    with_node(|cluster| async move {
        cluster.create("orders", 1).await;
        cluster.produce("orders", vec![("a", "1"); RECORDS]).await;
        let (shared, unused) = (budget(), budget());
        let (first, second, explicit) = tokio::join!(
            Box::pin(copy(&cluster, "first", &shared, ("linger.ms", "60000"))),
            Box::pin(copy(&cluster, "second", &shared, ("processing.guarantee", "exactly_once_v2"))),
            Box::pin(copy(&cluster, "explicit", &unused, ("buffer.memory", "33554432"))),
        );
        assert!((1..=MEMORY / 8).contains(&first.max(second)), "{first}, {second}");
        assert_eq!(explicit, 0);
    });
}

//! State that is larger than its write buffers, with kills and damaged files.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_streams::runtime::{Freshness, Handlers, KafkaStreams, StreamsConfig};
use ottla_streams::store::{StateBudget, StateLimit};
use ottla_streams::{Materialized, Optimization, StreamsBuilder};
use ottla_testkit::fixture::Clients;

use super::stores::restored_records;
use crate::support::{Cluster, PATIENCE, eventually, run, with_configured_node, with_node};

/// Gives the second process the address of the cluster and its state directory.
const INSTANCE: &str = "STREAMS_TEST_INSTANCE";
const KEYS: usize = 20_000;
/// The rows of a full write buffer, and those of one slice of work.
const MAX_REPLAY: i64 = 7_000;

fn config(cluster: &Cluster, directory: &Path, guarantee: &str) -> StreamsConfig {
    let properties = [
        ("state.dir", directory.to_str().unwrap()),
        ("processing.guarantee", guarantee),
        ("client.tag.ottla.group.reconnect.ms", "0"),
        ("processing.exception.handler", "LogAndContinueProcessingExceptionHandler"),
    ];
    let (mut config, limit) =
        (cluster.config("app", &properties), |bytes| StateLimit { bytes, property: String::new() });
    config.state_budget = StateBudget::new(limit(u64::MAX), limit(256 << 10), 100);
    config
}

/// Counts the keys of `keys`, and calls `seen` for each record.
async fn start(config: StreamsConfig, handlers: Handlers, seen: fn()) -> KafkaStreams {
    let builder = StreamsBuilder::new();
    let keys = builder.stream::<String, String>("keys").peek(move |_, _| seen());
    keys.group_by_key().count_with(Materialized::in_store("counts")).to_stream().to("counts");
    run(builder.build().unwrap(), config, handlers).await
}

async fn produce_keys(cluster: &Cluster, count: usize) {
    let keys = Vec::from_iter((0..count).map(|key| key.to_string()));
    cluster.produce("keys", keys.iter().map(|key| (key.as_str(), "x"))).await;
}

async fn has_total(streams: &KafkaStreams, total: usize) {
    eventually("the store has all counts", async || {
        let sums = streams.query("counts", Freshness::Active, |store| {
            store.key_value::<String, i64>()?.all()?.map(|row| Ok(row?.1.value as usize)).sum::<Result<usize, _>>()
        });
        sums.await.is_ok_and(|sums| sums.first().is_some_and(|(_, sum)| *sum == total))
    })
    .await;
}

#[test]
fn a_kill_during_processing_or_restoration_replays_only_the_end_of_the_changelog() {
    if let Some((bootstrap, directory)) = std::env::var(INSTANCE).unwrap_or_default().split_once(' ') {
        let config =
            config(&Cluster(Clients { bootstrap: bootstrap.to_owned() }), directory.as_ref(), "exactly_once_v2");
        let handlers = Handlers::default().on_restore(|progress| eprintln!("{}", progress.position));
        return Runtime::new(2).unwrap().block_on(async {
            let _streams = start(config, handlers, || eprintln!("processed")).await;
            ottla_env::time::sleep(PATIENCE).await;
        });
    }
    // Each instance may have to wait until the session of the previous one expires.
    with_configured_node(&[("group.streams.session.timeout.ms", "2000")], |cluster| async move {
        cluster.create("keys", 1).await;
        cluster.create("counts", 1).await;
        produce_keys(&cluster, KEYS).await;
        let directory = tempfile::tempdir().unwrap();
        // Kills an instance when it has reached a changelog offset. Returns the offset of its first checkpoint.
        let run_until = |last: i64| {
            let mut command = Command::new(std::env::current_exe().unwrap());
            command.args(["a_kill_during_processing", "--nocapture"]).stdout(Stdio::null()).stderr(Stdio::piped());
            let mut child =
                command.env(INSTANCE, format!("{} {}", cluster.bootstrap, directory.path().display())).spawn().unwrap();
            let mut offsets = BufReader::new(child.stderr.take().unwrap()).lines().scan(0, |offset, line| {
                *offset = line.unwrap().parse().unwrap_or(*offset + 1);
                Some(*offset)
            });
            let (first, has_reached) = (offsets.next(), offsets.any(|offset| offset >= last));
            child.kill().unwrap();
            child.wait().unwrap();
            first.filter(|_| has_reached).unwrap()
        };
        for phase in ["processing", "restoration"] {
            let _ = fs::remove_dir_all(directory.path().join("app/0_0"));
            for (previous, last) in [(0, 9_973), (9_973, 14_311), (14_311, 19_001)] {
                let first = run_until(last);
                assert!(first >= previous - MAX_REPLAY, "{phase} continued at {first} after {previous}");
            }
            // More input, in case an instance has finished before its kill.
            produce_keys(&cluster, KEYS).await;
        }
        let streams = start(config(&cluster, directory.path(), "exactly_once_v2"), Handlers::default(), || {}).await;
        // Repeated scans would starve the processing thread. An instance without tasks has no lag either.
        eventually("the input is processed", async || !streams.tasks().is_empty() && streams.lag() == Some(0)).await;
        has_total(&streams, 3 * KEYS).await;
        streams.close(PATIENCE).await.unwrap();
        assert!(cluster.counts("counts").await.into_values().eq(vec![[1, 2, 3]; KEYS]));
    });
}

#[test]
fn a_flipped_bit_is_repaired_before_it_reaches_a_result() {
    const COUNT: usize = 1_000;
    for (guarantee, is_queried_first) in [("exactly_once_v2", false), ("at_least_once", true)] {
        with_node(|cluster| async move {
            cluster.create("keys", 1).await;
            cluster.create("counts", 1).await;
            let directory = tempfile::tempdir().unwrap();
            let start = async || start(config(&cluster, directory.path(), guarantee), Handlers::default(), || {}).await;
            produce_keys(&cluster, COUNT).await;
            let streams = start().await;
            has_total(&streams, COUNT).await;
            streams.close(PATIENCE).await.unwrap();
            drop(streams);
            let table = directory.path().join("app/0_0/counts.lsm/tables/0");
            let mut bytes = fs::read(&table).unwrap();
            bytes[8_000] ^= 1;
            fs::write_atomically(table, bytes).unwrap();

            let streams = start().await;
            if is_queried_first {
                has_total(&streams, COUNT).await;
            }
            produce_keys(&cluster, COUNT).await;
            eventually("each key is counted twice", async || {
                cluster.counts("counts").await.into_values().eq([[1, 2]; COUNT])
            })
            .await;
            assert!(restored_records(&streams) >= COUNT as u64 && streams.error().is_none());
            streams.close(PATIENCE).await.unwrap();
        });
    }
}

#[test]
fn a_table_whose_changelog_is_its_source_topic_keeps_its_offset() {
    with_node(|cluster| async move {
        cluster.create("keys", 1).await;
        let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for (round, (directory, restored)) in (1..).zip([(0, 0), (0, 0), (1, 3), (0, 3)]) {
            let builder = StreamsBuilder::new();
            builder.table_with::<String, String>("keys", Default::default(), Materialized::in_store("rows"));
            let topology = builder.build_optimized(&[Optimization::ReuseKTableSourceTopics]).unwrap();
            let config = config(&cluster, directories[directory].path(), "at_least_once");
            let streams = run(topology, config, Handlers::default()).await;
            let rows = streams
                .query("rows", Freshness::Active, |store| Ok(store.key_value::<String, String>()?.all()?.count()));
            assert_eq!((rows.await.unwrap()[0].1, restored_records(&streams)), (round - 1, restored));
            produce_keys(&cluster, round).await;
            eventually("the input is processed", async || streams.totals().processed == round as u64).await;
            streams.close(PATIENCE).await.unwrap();
        }
    });
}

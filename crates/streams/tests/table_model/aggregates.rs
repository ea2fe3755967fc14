//! Joins of stream aggregations forward the old values that a later aggregation needs.

use std::time::Duration;

use ottla_streams::{BufferConfig, KGroupedStream, KTable, SessionWindows, StreamsBuilder, Suppressed, TimeWindows};

use super::{Cluster, Dice, Rows};

const MINUTE: Duration = Duration::from_secs(60);

/// Joins the counts of two streams with the same keys and timestamps, and counts the joined rows.
fn check<K: 'static>(has_caches: bool, count: impl Fn(KGroupedStream<i64, i64>) -> KTable<K, i64>) {
    let builder = StreamsBuilder::new();
    let input = builder.stream::<i64, i64>("in");
    let [left, right] = ["left", "right"].map(|topic| {
        input.to(topic);
        count(builder.stream(topic).group_by_key())
    });
    let joined = left.join(&right, |_, left, right| left * right);
    joined.group_by(|_, product| Some((0_i64, *product))).count().to_stream().to("out");
    let topology = builder.build().unwrap();
    for seed in 0..20 {
        let (dice, mut cluster) = (&mut Dice(seed), Cluster::new(&topology, 1, has_caches));
        for number in 0..12 {
            cluster.produce("in", number % 3, Some(1));
            (0..dice.below(10)).for_each(|_| cluster.step(dice));
        }
        cluster.catch_up(dice);
        assert_eq!(cluster.table("out"), Rows::from([(0, 3)]), "seed {seed}, caches {has_caches}");
    }
}

#[test]
fn joined_aggregates_are_counted_once() {
    for has_caches in [false, true] {
        check(has_caches, |groups| groups.count());
        check(has_caches, |groups| {
            groups.count().suppress(Suppressed::until_time_limit(Duration::ZERO, BufferConfig::unbounded()))
        });
        check(has_caches, |groups| groups.windowed_by(TimeWindows::of_size(MINUTE)).count());
        check(has_caches, |groups| groups.windowed_by_session(SessionWindows::of_inactivity_gap(MINUTE)).count());
    }
}

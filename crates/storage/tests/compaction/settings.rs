//! Settings that decide when a log is compacted, and how fast.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::{task, time};
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_storage::{AppendOrigin, CleanerConfig, LogConfig};

use super::store::{Store, eager};
use crate::support::NOW;

fn put_at(store: &Store, key: &str, timestamp: i64) {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(timestamp, Some(key.as_bytes()), Some(b"value"), &[]);
    store.append(batch.build(), AppendOrigin::Client);
}

#[test]
fn the_dirty_ratio() {
    let store = Store::new(LogConfig { min_cleanable_dirty_ratio: 0.5, ..eager(200) });
    (0..40).for_each(|n| put_at(&store, &format!("k{n}"), NOW));
    let first = store.clean(NOW).expect("all of it is dirty");
    for n in 0..1_000 {
        put_at(&store, &format!("k{}", n % 40), NOW);
        if let Some(second) = store.clean(NOW) {
            // The first pass kept every record, so the dirty part must grow to the same size again.
            assert!(n > 35, "after {n}");
            assert_eq!(second.from, first.to);
            return;
        }
    }
    panic!("it was never due again");
}

#[test]
fn the_minimum_lag() {
    let store = Store::new(LogConfig { min_compaction_lag_ms: 1_000, ..eager(200) });
    (0..40).for_each(|n| put_at(&store, "k", NOW + n * 100));
    assert_eq!(store.clean(NOW + 900), None);
    let cleaned = store.clean(NOW + 2_500).expect("due");
    assert!((10..=16).contains(&cleaned.to), "what is younger than a second stays: {}", cleaned.to);
}

#[test]
fn the_maximum_lag() {
    let lagging =
        |max_compaction_lag_ms| LogConfig { max_compaction_lag_ms, min_cleanable_dirty_ratio: 1.0, ..eager(200) };
    let store = Store::new(lagging(5_000));
    (0..20).for_each(|_| put_at(&store, "k", NOW));
    assert_eq!(store.clean(NOW + 5_000), None);
    assert!(store.clean(NOW + 5_001).is_some());
    // A later record rolls the log, since only closed segments are compacted.
    let store = Store::new(LogConfig { segment_bytes: 1 << 20, ..lagging(5_000) });
    put_at(&store, "k", NOW);
    put_at(&store, "k", NOW + 5_000);
    assert_eq!(store.log().segment_count(), 1);
    put_at(&store, "k", NOW + 5_001);
    assert_eq!(store.log().segment_count(), 2);
}

#[test]
fn the_rate() {
    let slow = CleanerConfig { io_max_bytes_per_second: 200_000.0, ..CleanerConfig::default() };
    let mut took = Vec::new();
    for cleaner in [CleanerConfig::default(), slow] {
        let store = Store::with_cleaner(eager(4_000), cleaner);
        for n in 0..50 {
            store.put(&format!("k{n}"), Some(&"x".repeat(600)));
        }
        let began = time::monotonic_ms();
        let cleaned = store.clean(NOW).expect("due");
        // Each byte is read twice and written once.
        assert!(cleaned.map_bytes_read > 25_000 && cleaned.bytes_read > 25_000);
        took.push(time::monotonic_ms() - began);
    }
    assert!(took[1] >= 250, "60 kB at 200 kB/s: {took:?}");
}

#[test]
fn a_shutdown_interrupts_a_throttled_compaction() {
    let slow = CleanerConfig { io_max_bytes_per_second: 1.0, ..CleanerConfig::default() };
    let mut store = Store::with_cleaner(eager(200), slow);
    (0..40).for_each(|_| put_at(&store, "k", NOW));
    let (manager, (sender, result)) = (Arc::clone(store.manager()), mpsc::sync_channel(1));
    let pass = task::thread("pass", move || sender.send(manager.clean_once(NOW).cleaned).unwrap()).unwrap();
    assert!(result.recv_timeout(Duration::from_millis(100)).is_err(), "the compaction is not throttled");
    store.close();
    assert_eq!(result.recv_timeout(TEST_TIMEOUT), Ok(None));
    pass.join().unwrap();
}

#[test]
fn small_buffers_give_the_same_result() {
    let store = Store::with_cleaner(eager(5_000), CleanerConfig { io_buffer_bytes: 1, ..CleanerConfig::default() });
    for n in 0..60 {
        store.put(&format!("k{}", n % 7), Some(&"x".repeat(1_000)));
    }
    let cleaned = store.clean(NOW).expect("due");
    assert_eq!(store.records().iter().filter(|(offset, ..)| *offset < cleaned.to).count(), 7);
}

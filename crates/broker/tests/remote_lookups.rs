//! Lookups by time in a tiered topic whose records are deleted, locally or altogether.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use ottla_env::time;
use ottla_protocol::record_batch::BatchOptions;

use crate::remote_log::offset;
use crate::support::node::until;
use crate::support::tiered::simulate_tiered;

#[test]
fn list_offsets_finds_a_record_that_local_retention_deletes_meanwhile() {
    for asks_for_largest in [false, true] {
        simulate_tiered(&[], &[], |cluster| async move {
            let (host, old_ms) = (cluster.host(1), time::wall_clock_ms() - 1_000_000);
            let append = |n, after_ms| host.append_with(n, BatchOptions::default(), old_ms + after_ms);
            // The deleted record makes the search read its remote segment without a result.
            (0..6).for_each(|n| append(n, if n == 0 { 900 } else { 0 }));
            cluster.all_copied(1).await;
            host.delete_local_segments();
            host.partition().log().delete_records_before(1).unwrap();
            (6..15).for_each(|n| append(n, if n == 7 { 800 } else { 500 + n }));
            cluster.all_copied(1).await;
            cluster.store.faults.lock().index_pause = Duration::from_millis(100);
            let (client, reads) = (host.connect().await, cluster.store.index_reads.load(SeqCst));
            let delete = async {
                until("the search reads remote storage", || cluster.store.index_reads.load(SeqCst) > reads).await;
                host.delete_local_segments();
                assert!(host.partition().log().local_log_start_offset() > 7);
            };
            let (found, ()) = tokio::join!(offset(&client, if asks_for_largest { -3 } else { old_ms + 507 }), delete);
            assert_eq!(found, (0, 7, old_ms + 800));
        });
    }
}

#[test]
fn the_largest_remote_timestamp_is_not_that_of_a_deleted_record() {
    simulate_tiered(&[], &[], |cluster| async move {
        let (host, old_ms) = (cluster.host(1), time::wall_clock_ms() - 1_000_000);
        let after_ms = [900, 20, 30, 800, 10, 5, 8, 7, 6, 1, 2];
        (0..).zip(after_ms).for_each(|(n, ms)| host.append_with(n, BatchOptions::default(), old_ms + ms));
        cluster.all_copied(1).await;
        host.delete_local_segments();
        let client = host.connect().await;
        for (start, largest) in [(0, 0), (1, 3), (4, 4), (5, 6), (7, 7), (9, 10)] {
            host.partition().log().delete_records_before(start).unwrap();
            assert_eq!(offset(&client, -3).await, (0, largest as i64, old_ms + after_ms[largest]), "from {start}");
        }
    });
}

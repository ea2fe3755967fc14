//! Each record is once in its table, whatever happens to tasks.

use ottla_connect_api::connector::Offsets;
use ottla_connect_api::sink::SinkContext;

use super::{commit, metadata, numbers, put, run, stored, task, task_with, write};
use crate::iceberg::format::metadata::MAIN;
use crate::testing::{batch, batch_with_topic_id};

#[test]
fn a_task_that_reads_records_again_leaves_out_those_of_the_table() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let mut first = task(directory.path(), &[]);
        write(&mut *first, numbers(0, 0..3)).await;
        first.put(batch(numbers(0, 3..5))).await.unwrap();
        // The worker is killed before it commits any offset.
        drop(first);
        let mut second = task(directory.path(), &[]);
        write(&mut *second, numbers(0, 0..7)).await;
        // Nothing new: no snapshot.
        let before = metadata(directory.path(), "shop/orders").head(MAIN);
        let mut third = task(directory.path(), &[]);
        write(&mut *third, numbers(0, 0..7)).await;
        assert_eq!(metadata(directory.path(), "shop/orders").head(MAIN), before);
    });
    assert_eq!(stored(directory.path()), [0, 1, 2, 3, 4, 5, 6]);
}

#[test]
fn rows_of_a_file_that_cannot_end_are_read_again() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let mut context = SinkContext::default();
        let mut task = task_with(directory.path(), &[], &mut context);
        write(&mut *task, numbers(0, 0..1)).await;
        put(&mut *task, batch(numbers(0, 1..3))).await;
        // A file is where the directory for data was.
        let data = directory.path().join("shop/orders/data");
        let away = directory.path().join("away");
        ottla_env::fs::rename(&data, &away).unwrap();
        ottla_env::fs::write_atomically(&data, "").unwrap();
        assert_eq!(commit(&mut *task).await, [(("orders".to_owned(), 0), 1)].into());
        assert_eq!(context.health.outage(), None);
        put(&mut *task, batch(numbers(0, 1..3))).await;
        assert!(!commit(&mut *task).await.is_empty() && context.health.outage().is_some());
        ottla_env::fs::remove_file(&data).unwrap();
        ottla_env::fs::rename(&away, &data).unwrap();
        write(&mut *task, numbers(0, 1..4)).await;
        assert_eq!(context.health.outage(), None);
    });
    assert_eq!(stored(directory.path()), [0, 1, 2, 3]);
}

#[test]
fn tasks_commit_to_one_table_at_the_same_time() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let root = directory.path();
        write(&mut *task(root, &[]), numbers(9, 0..1)).await;
        let rounds = |partition: i32| async move {
            let mut task = task(root, &[]);
            for round in 0..5 {
                write(&mut *task, numbers(partition, round * 2..round * 2 + 2)).await;
            }
        };
        tokio::join!(rounds(0), rounds(1), rounds(2));
    });
    let expected = [0..10, 100..110, 200..210, 900..901].into_iter().flatten().collect::<Vec<i64>>();
    assert_eq!(stored(directory.path()), expected);
}

#[test]
fn a_task_that_has_lost_its_partition_adds_nothing() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let mut old = task(directory.path(), &[]);
        write(&mut *old, numbers(0, 0..2)).await;
        put(&mut *old, batch([numbers(0, 2..4), numbers(1, 0..2)].concat())).await;
        // The group has removed the task, which does not know it yet.
        let mut new = task(directory.path(), &[]);
        write(&mut *new, numbers(0, 2..6)).await;
        let at = |partition, offset| (("orders".to_owned(), partition), offset);
        assert_eq!(commit(&mut *old).await, [at(0, 2), at(1, 0)].into());
        assert_eq!(stored(directory.path()), [0, 1, 2, 3, 4, 5]);
        write(&mut *old, numbers(1, 0..2)).await;
    });
    assert_eq!(stored(directory.path()), [0, 1, 2, 3, 4, 5, 100, 101]);
}

#[test]
fn partitions_that_stay_are_read_again_when_one_leaves() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let mut task = task(directory.path(), &[]);
        write(&mut *task, numbers(0, 0..1)).await;
        put(&mut *task, batch([numbers(0, 1..3), numbers(1, 0..2)].concat())).await;
        task.close(&[("orders".to_owned(), 1)]).await;
        // The worker has not yet gone back.
        let rewind = task.put(batch(numbers(0, 3..4))).await.unwrap().rewind;
        assert_eq!(rewind, [(("orders".to_owned(), 0), 1)].into());
        write(&mut *task, numbers(0, 1..4)).await;
        // What was written before is gone from the directory.
        let data = directory.path().join("shop/orders/data");
        assert_eq!(ottla_env::fs::read_dir(data).unwrap().len(), 2);
    });
    assert_eq!(stored(directory.path()), [0, 1, 2, 3]);
}

#[test]
fn records_of_a_recreated_topic_are_new_and_those_of_a_copy_are_not() {
    let directory = tempfile::tempdir().unwrap();
    let late = 2 * ottla_env::time::wall_clock_ms();
    // The last element is the number of new rows, or `None` if the task fails.
    let steps = [
        ("an earlier release", None, 0..3, 10, Some(3)),
        ("recreated before an ID was stored, or dated in the future", Some("b"), 0..3, late, None),
        ("recreated with older records before an ID was stored", Some("b"), 0..4, 10, None),
        ("routed", Some("a"), 1..3, 10, Some(0)),
        ("reread after an upgrade", Some("a"), 1..4, 10, Some(1)),
        ("recreated with older records, or restored", Some("c"), 0..2, 10, None),
        ("recreated", Some("c"), 0..2, 11, Some(2)),
        ("reread", Some("c"), 0..5, 11, Some(3)),
        ("failover with lagging group offsets", Some("d"), 3..6, 11, Some(1)),
        ("failover to a copy that reuses offsets", Some("e"), 4..6, 20, Some(2)),
        ("routed", Some("f"), 4..6, 20, None),
    ];
    let routed = [("iceberg.tables.route-field", "n"), ("iceberg.table.shop.orders.route-regex", ".*")];
    run(async {
        let mut total = 0;
        for (step, id, offsets, timestamp_ms, added) in steps {
            let mut task = task(directory.path(), if step == "routed" { &routed } else { &[] });
            assert!(task.needs_group_offset("orders", 0));
            let mut records = numbers(0, offsets.clone());
            records.iter_mut().for_each(|record| record.record.timestamp_ms = Some(timestamp_ms));
            let mut batch = batch_with_topic_id(records, id);
            batch.group_offsets.insert(("orders".to_owned(), 0), offsets.start);
            let Some(added) = added else {
                assert!(task.put(batch).await.unwrap_err().cause().message.contains("iceberg.control.topic"), "{step}");
                continue;
            };
            put(&mut *task, batch).await;
            assert_eq!(commit(&mut *task).await, Offsets::new());
            total += added;
            assert_eq!(stored(directory.path()).len(), total, "{step}");
        }
    });
}

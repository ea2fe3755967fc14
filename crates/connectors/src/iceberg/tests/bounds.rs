//! No row is lost beyond a capacity. Most capacities are small in unit tests.

use super::*;

#[test]
fn files_row_groups_manifest_blocks_and_the_metadata_log_roll_over() {
    for property in [
        // The open files exceed the task's memory limit.
        ("iceberg.tables.default-partition-by", "n"),
        ("iceberg.tables.write-props.write.target-file-size-bytes", "1"),
        ("iceberg.tables.write-props.write.parquet.row-group-size-bytes", "1"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        run(async {
            let mut task = task(directory.path(), &[property]);
            for offsets in [0..40, 40..41, 41..42, 42..43] {
                assert_eq!(write(&mut *task, numbers(0, offsets)).await, []);
            }
        });
        assert_eq!(stored(directory.path()), Vec::from_iter(0..43), "{property:?}");
    }
}

#[test]
fn oversized_metadata_commits_no_offset() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let mut task = task(directory.path(), &[]);
        write(&mut *task, numbers(0, 0..1)).await;
        let file = directory.path().join("shop/orders/metadata/v2.metadata.json");
        fs::write_atomically(&file, fs::read_to_string(&file).unwrap() + &" ".repeat(1 << 20)).unwrap();
        let rewind = task.put(batch(numbers(0, 1..2))).await.unwrap().rewind;
        assert_eq!(rewind, [(("orders".to_owned(), 0), 1)].into());
    });
}

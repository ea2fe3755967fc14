use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

use super::*;

const OPTIONS: DecodeOptions = DecodeOptions {
    check_crcs: true,
    max_batch_bytes: 4 << 20,
    property: "a.property",
    room: None,
    limits_polls: false,
};

fn batch(options: BatchOptions, values: &[&str]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(options);
    for value in values {
        builder.append(1000, Some(b"k"), Some(value.as_bytes()), &[("h", None), ("h", Some(b"2"))]);
    }
    builder.build()
}

fn at(base_offset: i64) -> BatchOptions {
    BatchOptions { base_offset, ..BatchOptions::default() }
}

fn transactional(base_offset: i64, producer_id: i64) -> BatchOptions {
    BatchOptions { producer_id, producer_epoch: 0, base_sequence: 0, transactional: true, ..at(base_offset) }
}

fn marker(base_offset: i64, producer_id: i64, kind: ControlRecordType) -> Vec<u8> {
    let options = BatchOptions { control: true, base_sequence: -1, ..transactional(base_offset, producer_id) };
    let mut builder = BatchBuilder::new(options);
    builder.append(1000, Some(&kind.key()), Some(&[0, 0, 0, 0, 0, 0]), &[]);
    builder.build()
}

fn read(bytes: Vec<u8>, from: i64, aborted: &[(i64, i64)]) -> (Vec<(i64, String)>, i64) {
    let tp = TopicPartition::new("t", 0);
    let mut fetched = FetchedRecords::new(tp, bytes.into(), from, aborted.iter().copied(), OPTIONS);
    let mut seen = Vec::new();
    while let Some(record) = fetched.next().expect("sound batches") {
        let value = record.value.expect("a value");
        seen.push((record.offset, String::from_utf8(value.to_vec()).expect("text")));
    }
    (seen, fetched.next_offset())
}

#[test]
fn records_before_the_offset_asked_for_and_a_batch_cut_short_are_left_out() {
    for compression in [Compression::None, Compression::Zstd] {
        let mut bytes = batch(BatchOptions { compression, ..at(10) }, &["a", "b", "c"]);
        bytes.extend(batch(at(13), &["d"]));
        bytes.extend(&batch(at(14), &["cut"])[..70]);
        let (seen, next) = read(bytes, 11, &[]);
        assert_eq!(seen, [(11, "b".into()), (12, "c".into()), (13, "d".into())]);
        assert_eq!(next, 14);
    }
}

/// Compaction keeps the last offset of a batch when it removes the last records. A position before that offset
/// never reaches the high watermark.
#[test]
fn the_position_passes_offsets_that_compaction_removed_at_the_end_of_a_batch() {
    let mut builder = BatchBuilder::new(at(10));
    builder.append(1000, None, Some(b"a"), &[]);
    builder.append(1000, None, Some(b"b"), &[]);
    builder.extend_to(14);
    assert_eq!(read(builder.build(), 10, &[]), (vec![(10, "a".into()), (11, "b".into())], 15));
}

#[test]
fn headers_keep_their_order_and_duplicates() {
    let tp = TopicPartition::new("t", 0);
    let mut fetched = FetchedRecords::new(tp, batch(at(0), &["a"]).into(), 0, [], OPTIONS);
    let record = fetched.next().expect("sound").expect("one");
    let h = Bytes::from_static(b"h");
    assert_eq!(record.headers, [(h.clone(), None), (h, Some(Bytes::from_static(b"2")))]);
}

#[test]
fn only_the_last_record_can_be_put_back() {
    let tp = TopicPartition::new("t", 0);
    let mut fetched = FetchedRecords::new(tp, batch(at(5), &["a", "b"]).into(), 5, [], OPTIONS);
    let next = |fetched: &mut FetchedRecords| fetched.next().expect("sound").expect("a record");
    let (first, second) = (next(&mut fetched), next(&mut fetched));
    assert!(!fetched.put_back(first));
    assert!(fetched.put_back(second.clone()) && !fetched.put_back(second));
    assert_eq!(fetched.next_offset(), 6);
    assert_eq!((next(&mut fetched).offset, fetched.next_offset()), (6, 7));
}

#[test]
fn aborted_transactions_and_control_records_are_not_seen_but_passed_over() {
    let mut bytes = batch(transactional(0, 7), &["aborted", "too"]);
    bytes.extend(batch(transactional(2, 8), &["committed"]));
    bytes.extend(marker(3, 7, ControlRecordType::Abort));
    bytes.extend(marker(4, 8, ControlRecordType::Commit));
    bytes.extend(batch(transactional(5, 7), &["later"]));
    bytes.extend(marker(6, 7, ControlRecordType::Commit));
    let (seen, next) = read(bytes, 0, &[(7, 0)]);
    assert_eq!(seen, [(2, "committed".into()), (5, "later".into())]);
    assert_eq!(next, 7);
}

#[test]
fn the_records_that_are_left_are_counted_by_batch() {
    let mut removed = BatchBuilder::new(at(10));
    removed.append(1000, None, Some(b"a"), &[]);
    removed.extend_to(14);
    let mut bytes = batch(at(5), &["a", "b", "c"]);
    bytes.extend(removed.build());
    bytes.extend(batch(transactional(15, 7), &["aborted"]));
    bytes.extend(marker(16, 7, ControlRecordType::Abort));
    bytes.extend(batch(at(17), &["d", "e"]));
    let read = |from| FetchedRecords::new(TopicPartition::new("t", 0), bytes.clone().into(), from, [(7, 15)], OPTIONS);
    let rest = |fetched: &mut FetchedRecords| {
        let mut counts = Vec::new();
        while let Some(count) = fetched.count_batch().expect("sound batches") {
            counts.push((count, fetched.next_offset()));
        }
        counts
    };
    assert_eq!(rest(&mut read(5)), [(3, 8), (1, 15), (0, 16), (0, 17), (2, 19)]);
    let mut begun = read(6);
    assert_eq!(begun.next().expect("sound batches").map(|record| record.offset), Some(6));
    assert_eq!(rest(&mut begun), [(1, 8), (1, 15), (0, 16), (0, 17), (2, 19)]);
    assert_eq!(rest(&mut read(12)), [(0, 12), (0, 15), (0, 16), (0, 17), (2, 19)]);
    assert_eq!(rest(&mut read(18)).last(), Some(&(1, 19)));
}

#[test]
fn a_batch_that_decompresses_to_too_much_is_an_error_with_offset_and_property() {
    let bytes = batch(BatchOptions { compression: Compression::Zstd, ..at(10) }, &["a".repeat(5 << 20).as_str()]);
    let mut fetched = FetchedRecords::new(TopicPartition::new("t", 3), bytes.into(), 10, [], OPTIONS);
    let refused = fetched.next().expect_err("too large").to_string();
    assert_eq!(
        refused,
        "t-3 at offset 10: the decompressed data is larger than 4194304 bytes, the limit of a.property"
    );
}

#[test]
fn consumers_of_a_server_share_the_memory_for_decompressed_batches() {
    let large = "a".repeat(2 << 20);
    let options = BatchOptions { compression: Compression::Zstd, ..at(0) };
    let bytes = Bytes::from(
        [batch(options, &["small"]), batch(BatchOptions { base_offset: 1, ..options }, &[large.as_str()])].concat(),
    );
    let room = Room::new(3 << 20, 1, "a.property");
    let open = || {
        let options = DecodeOptions { room: Some(room.clone()), ..OPTIONS };
        FetchedRecords::new(TopicPartition::new("t", 0), bytes.clone(), 0, [], options)
    };
    let (mut first, mut second) = (open(), open());
    for fetched in [&mut first, &mut second] {
        fetched.next().expect("a small batch needs no room").expect("a record");
    }
    first.next().expect("room for one").expect("a record");
    let returned = first.returned_batches();
    assert!(returned.bytes > 2 << 20, "{returned:?}");
    let refused = second.next().expect_err("no room").to_string();
    assert!(second.lacks_room() && refused.contains("offset 1") && refused.contains("a.property"), "{refused}");
    drop(returned);
    assert_eq!(second.next().expect("room again").map(|record| record.offset), Some(1));
    assert!(!second.lacks_room());
}

#[test]
fn a_broken_checksum_is_an_error_that_names_the_place() {
    let mut bytes = batch(at(10), &["a"]);
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    let mut fetched = FetchedRecords::new(TopicPartition::new("t", 3), bytes.into(), 10, [], OPTIONS);
    assert!(matches!(fetched.next(), Err(Error::CorruptRecords { partition: 3, offset: 10, .. })));
}

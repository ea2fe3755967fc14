use super::*;
use crate::config::CleanupPolicy;
use ottla_protocol::compression::Compression;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions, HEADER_BYTES};

const NOW: i64 = 1_700_000_000_000;

fn batch(options: BatchOptions, keys: &[Option<&[u8]>]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(options);
    for (n, key) in (0..).zip(keys) {
        builder.append(NOW + n, *key, Some(b"value"), &[("h", Some(b"x")), ("h", None)]);
    }
    builder.build()
}

fn check(batch: &[u8], config: &LogConfig) -> Result<Validated, AppendError> {
    let header = BatchHeader::read(batch).expect("a header");
    validate(batch, &header, AppendOrigin::Client, config, NOW, &mut Vec::new(), None)
}

/// Sets bytes of a batch and its checksum again.
fn patched(mut batch: Vec<u8>, at: usize, bytes: &[u8]) -> Vec<u8> {
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    let crc = crc_fast::crc32_iscsi(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch
}

#[test]
fn sound_batches_of_every_codec_pass() {
    for compression in Compression::ALL {
        let batch = batch(BatchOptions { compression, ..BatchOptions::default() }, &[None, Some(b"k"), None]);
        assert_eq!(check(&batch, &LogConfig::default()).expect("sound"), Validated { max_timestamp: NOW + 2 });
    }
}

#[test]
fn the_size_limit_holds_for_coordinators_but_not_for_the_metadata_quorum() {
    let batch = batch(BatchOptions::default(), &[None, None]);
    let header = BatchHeader::read(&batch).expect("a header");
    let small = LogConfig { max_message_bytes: 70, ..LogConfig::default() };
    let check = |origin| validate(&batch, &header, origin, &small, NOW, &mut Vec::new(), None);
    for origin in [AppendOrigin::Coordinator, AppendOrigin::TransactionMarker { transaction_version: 2 }] {
        assert!(matches!(check(origin), Err(AppendError::MessageTooLarge { max: 70, .. })), "{origin:?}");
    }
    check(AppendOrigin::RaftLeader).expect("a metadata batch may be larger");
}

#[test]
fn every_broken_rule_has_its_error() {
    let sound = || batch(BatchOptions::default(), &[None, None]);
    let config = LogConfig::default();
    let mut flipped = sound();
    flipped[HEADER_BYTES + 2] ^= 1;
    assert!(matches!(check(&flipped, &config), Err(AppendError::Corrupt(_))));
    let small = LogConfig { max_message_bytes: 70, ..LogConfig::default() };
    assert!(matches!(check(&sound(), &small), Err(AppendError::MessageTooLarge { max: 70, .. })));
    let invalid = [
        ("base offset", patched(sound(), 7, &[1])),
        ("control", patched(sound(), 21, &[0, 0x20])),
        ("sequence", patched(sound(), 43, &[0, 0, 0, 0, 0, 0, 0, 7])),
        ("count", patched(sound(), 57, &[0, 0, 0, 3])),
        ("last offset delta", patched(sound(), 23, &[0, 0, 0, 9])),
        ("unknown codec", patched(sound(), 21, &[0, 7])),
        ("not gzip", patched(sound(), 21, &[0, 1])),
        ("record length", patched(sound(), HEADER_BYTES, &[0x7e])),
        ("offset delta", patched(sound(), HEADER_BYTES + 3, &[8])),
    ];
    for (what, batch) in invalid {
        assert!(matches!(check(&batch, &config), Err(AppendError::InvalidRecords { .. })), "{what}");
    }
    let log_append_time = patched(sound(), 21, &[0, 0x08]);
    assert!(matches!(check(&log_append_time, &config), Err(AppendError::InvalidTimestamp { .. })));
}

/// The lz4 library links the blocks of a frame by default. Java consumers would stop at such a batch.
#[test]
fn lz4_frames_with_linked_blocks_are_refused() {
    let batch = batch(BatchOptions { compression: Compression::Lz4, ..BatchOptions::default() }, &[None]);
    assert_eq!(batch[HEADER_BYTES..HEADER_BYTES + 7], [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82]);
    let linked = patched(batch, HEADER_BYTES + 4, &[0x40, 0x40, 0xc0]);
    let refused = check(&linked, &LogConfig::default()).expect_err("linked blocks");
    assert_eq!(refused.to_string(), "Java clients cannot read the lz4 data: linked blocks; use independent blocks");
}

#[test]
fn a_compacted_topic_names_the_records_without_a_key() {
    let compact = CleanupPolicy { delete: false, compact: true };
    let config = LogConfig { cleanup_policy: compact, ..LogConfig::default() };
    for compression in [Compression::None, Compression::Lz4] {
        let batch = batch(BatchOptions { compression, ..BatchOptions::default() }, &[None, Some(b"k"), None]);
        let Err(AppendError::InvalidRecords { errors, .. }) = check(&batch, &config) else { panic!("accepted") };
        assert_eq!(errors.iter().map(|e| e.index).collect::<Vec<_>>(), [0, 2]);
    }
}

#[test]
fn timestamps_are_bounded_on_both_sides_unless_the_broker_sets_them() {
    let batch = batch(BatchOptions::default(), &[None, None, None]);
    let after = LogConfig { message_timestamp_after_max_ms: 1, ..LogConfig::default() };
    let Err(AppendError::InvalidTimestamp { errors, .. }) = check(&batch, &after) else { panic!("accepted") };
    assert_eq!(errors.iter().map(|e| e.index).collect::<Vec<_>>(), [2]);
    let before = LogConfig { message_timestamp_before_max_ms: -1, ..LogConfig::default() };
    let Err(AppendError::InvalidTimestamp { errors, .. }) = check(&batch, &before) else { panic!("accepted") };
    assert_eq!(errors.iter().map(|e| e.index).collect::<Vec<_>>(), [0]);
    assert!(check(&batch, &LogConfig { log_append_time: true, ..after }).is_ok());
}

/// Of a batch only the oldest and the newest record are looked at first, and -1 is older than any other.
#[test]
fn a_record_without_a_timestamp_is_allowed_and_hides_no_other() {
    let batch = |others: &[i64]| {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for timestamp in [NOW, record_batch::NO_TIMESTAMP].iter().chain(others) {
            builder.append(*timestamp, Some(b"k"), None, &[]);
        }
        builder.build()
    };
    let config = LogConfig { message_timestamp_before_max_ms: 1_000, ..LogConfig::default() };
    assert!(check(&batch(&[NOW - 1_000]), &config).is_ok());
    let Err(AppendError::InvalidTimestamp { errors, .. }) = check(&batch(&[NOW - 1_001]), &config) else {
        panic!("accepted")
    };
    assert_eq!(errors.iter().map(|e| e.index).collect::<Vec<_>>(), [2]);
}

/// Validates `count` values of `bytes` each, with `max.decompressed.message.bytes` set to `limit`.
fn check_sizes(compression: Compression, count: usize, bytes: usize, limit: usize) -> Result<Validated, AppendError> {
    let mut builder = BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
    for _ in 0..count {
        builder.append(NOW, None, Some(&vec![0; bytes]), &[]);
    }
    check(&builder.build(), &LogConfig { max_decompressed_message_bytes: limit, ..LogConfig::default() })
}

#[test]
fn the_decompression_limit_applies_to_each_compressed_record() {
    for compression in Compression::ALL {
        // A record has seven more bytes than its value.
        assert!(check_sizes(compression, 20, 293, 300).is_ok(), "{compression:?}");
        match (compression, check_sizes(compression, 1, 294, 300)) {
            (Compression::None, outcome) => assert!(outcome.is_ok()),
            (_, outcome) => assert!(matches!(outcome, Err(AppendError::InvalidRecords { .. })), "{compression:?}"),
        }
    }
}

#[test]
fn a_batch_within_the_limit_for_producers_is_exactly_one_that_a_reader_with_that_limit_can_read() {
    const LIMIT: usize = 40_000;
    let config = LogConfig { max_produced_batch_bytes: Some(LIMIT), ..LogConfig::default() };
    for (compression, count) in Compression::ALL.into_iter().flat_map(|codec| [1, 2, 100].map(|count| (codec, count))) {
        for bytes in LIMIT / count - 15..LIMIT / count {
            let build = |compression| {
                let mut builder = BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
                for _ in 0..count {
                    builder.append(NOW, None, Some(&vec![0; bytes]), &[]);
                }
                builder.build()
            };
            let (batch, fits) = (build(compression), build(Compression::None).len() <= HEADER_BYTES + LIMIT);
            match check(&batch, &config) {
                Ok(_) => assert!(fits && record_batch::records(&batch, &mut Vec::new(), LIMIT).is_ok()),
                Err(error) => assert!(!fits && matches!(error, AppendError::DecompressedTooLarge { max: LIMIT })),
            }
        }
    }
}

#[test]
fn a_bomb_is_refused_by_its_size_unpacked() {
    let outcome = check_sizes(Compression::Zstd, 66, 1 << 20, 2 << 20);
    assert!(matches!(outcome, Err(AppendError::DecompressedTooLarge { max }) if max == 66 << 20));
}

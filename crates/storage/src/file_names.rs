//! Names of files and directories, as in Kafka's `LogFileUtils` and `UnifiedLog`.

use ottla_protocol::hex;

/// Suffix of a file with record batches.
pub(crate) const LOG: &str = ".log";
/// Suffix of an offset index.
pub(crate) const INDEX: &str = ".index";
/// Suffix of a time index.
pub(crate) const TIME_INDEX: &str = ".timeindex";
/// Suffix of a transaction index.
pub(crate) const TXN_INDEX: &str = ".txnindex";
/// Suffix of a file of the key index, which Apache Kafka ignores.
pub(crate) const KEYS: &str = ".keys";
/// Suffix of a producer snapshot.
pub(crate) const SNAPSHOT: &str = ".snapshot";
/// Second suffix of a deleted file, which is removed after `file.delete.delay.ms`.
pub(crate) const DELETED: &str = ".deleted";
/// Second suffix of a file that compaction is writing.
pub(crate) const CLEANED: &str = ".cleaned";
/// Second suffix of a compacted file that is replacing old ones.
pub(crate) const SWAP: &str = ".swap";
/// Second suffix of an incomplete new version of a file.
pub(crate) const TEMPORARY: &str = ".tmp";
/// Suffix of the directory of a deleted partition.
pub(crate) const DELETE_DIR: &str = "-delete";
/// Suffix of the directory of a future log.
pub(crate) const FUTURE_DIR: &str = "-future";
/// Suffix of the directory of a partition that the metadata does not know.
pub(crate) const STRAY_DIR: &str = "-stray";
/// An empty file that marks a log with a remote part. Apache Kafka and older releases do not maintain it, and
/// remove it because of its suffix.
pub(crate) const REMOTE_MARKER: &str = ".ottla-remote.deleted";

/// Maximum length of a file name in bytes.
const NAME_BYTES_MAX: usize = 255;
/// Number of digits of an offset in a file name.
const OFFSET_DIGITS: usize = 20;

/// `00000000000000000042.log`
pub(crate) fn offset_file(offset: i64, suffix: &str) -> String {
    // Formatted by hand for speed: a start formats tens of thousands of names.
    let mut digits = [b'0'; OFFSET_DIGITS];
    let mut rest = offset.unsigned_abs();
    for digit in digits.iter_mut().rev() {
        *digit += (rest % 10) as u8;
        rest /= 10;
    }
    let mut name = String::with_capacity(OFFSET_DIGITS + suffix.len());
    name.extend(digits.map(char::from));
    name + suffix
}

/// Splits a file name into its offset and its suffix. None if the name has no offset.
pub(crate) fn parse_offset_file(name: &str) -> Option<(i64, &str)> {
    let (digits, suffix) = name.split_at_checked(OFFSET_DIGITS)?;
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    Some((digits.parse().ok()?, suffix))
}

/// `topic-3`
pub(crate) fn partition_dir(topic: &str, partition: i32) -> String {
    format!("{topic}-{partition}")
}

/// Kind of a directory in a log directory.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DirKind<'a> {
    /// A partition.
    Partition { topic: &'a str, partition: i32 },
    /// A deleted partition, to be removed.
    Deleted,
    /// A future log, which copies a partition from another log directory.
    Future { topic: &'a str, partition: i32 },
    /// A partition that the metadata did not know. It is kept.
    Stray,
    /// Not ours.
    Other,
}

/// Parses a directory's name.
pub(crate) fn parse_partition_dir(name: &str) -> DirKind<'_> {
    if let Some(rest) = name.strip_suffix(DELETE_DIR) {
        // Any other name is one that an operator chose.
        let is_ours = renamed_partition(rest).is_some();
        return if is_ours { DirKind::Deleted } else { DirKind::Other };
    }
    if name.ends_with(STRAY_DIR) {
        return DirKind::Stray;
    }
    if let Some(rest) = name.strip_suffix(FUTURE_DIR) {
        return renamed_partition(rest)
            .map_or(DirKind::Other, |(topic, partition)| DirKind::Future { topic, partition });
    }
    topic_and_number(name).map_or(DirKind::Other, |(topic, partition)| DirKind::Partition { topic, partition })
}

/// Topic and partition of `topic-3.<unique>`.
pub(crate) fn renamed_partition(name: &str) -> Option<(&str, i32)> {
    let (partition, unique) = name.rsplit_once('.')?;
    if unique.is_empty() { None } else { topic_and_number(partition) }
}

fn topic_and_number(name: &str) -> Option<(&str, i32)> {
    let (topic, number) = name.rsplit_once('-')?;
    let is_one = !topic.is_empty() && number.bytes().all(|b| b.is_ascii_digit());
    if is_one { Some((topic, number.parse().ok()?)) } else { None }
}

/// `topic-3.<32 hex digits>-delete`
pub(crate) fn deleted_dir(topic: &str, partition: i32, unique: [u8; 16]) -> String {
    renamed_dir(topic, partition, unique, DELETE_DIR)
}

/// `topic-3.<32 hex digits>-stray`
pub(crate) fn stray_dir(topic: &str, partition: i32, unique: [u8; 16]) -> String {
    renamed_dir(topic, partition, unique, STRAY_DIR)
}

/// `topic-3.<32 hex digits>-future`; None if the name would be too long. It is not shortened, since only the name
/// identifies the partition.
pub(crate) fn future_dir(topic: &str, partition: i32, unique: [u8; 16]) -> Option<String> {
    let name = format!("{}.{}{FUTURE_DIR}", partition_dir(topic, partition), hex::encode(&unique));
    (name.len() <= NAME_BYTES_MAX).then_some(name)
}

/// Shortens the topic so that the name has at most 255 bytes.
fn renamed_dir(topic: &str, partition: i32, unique: [u8; 16], suffix: &str) -> String {
    let tail = format!("-{partition}.{}{suffix}", hex::encode(&unique));
    let kept: String = topic.chars().take(NAME_BYTES_MAX.saturating_sub(tail.len())).collect();
    kept + &tail
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_have_twenty_digits() {
        assert_eq!(offset_file(42, LOG), "00000000000000000042.log");
        assert_eq!(parse_offset_file("00000000000000000042.log"), Some((42, ".log")));
        assert_eq!(parse_offset_file("00000000000000000042.log.deleted"), Some((42, ".log.deleted")));
        assert_eq!(parse_offset_file("leader-epoch-checkpoint"), None);
        assert_eq!(parse_offset_file("99999999999999999999.log"), None, "does not fit an i64");
    }

    #[test]
    fn a_topic_may_hold_dashes() {
        assert_eq!(parse_partition_dir("a-b-7"), DirKind::Partition { topic: "a-b", partition: 7 });
        assert_eq!(parse_partition_dir("a-7.0123-delete"), DirKind::Deleted);
        assert_eq!(parse_partition_dir("a-7-delete"), DirKind::Other, "an operator chose the name");
        assert_eq!(parse_partition_dir("a-b.c-7.0123-future"), DirKind::Future { topic: "a-b.c", partition: 7 });
        assert_eq!(parse_partition_dir("a-7-future"), DirKind::Other);
        assert_eq!(parse_partition_dir("a.0123-future"), DirKind::Other);
        assert_eq!(parse_partition_dir("lost+found"), DirKind::Other);
        assert_eq!(parse_partition_dir("a-99999999999"), DirKind::Other);
        assert_eq!(parse_partition_dir("-3"), DirKind::Other);
    }

    #[test]
    fn a_deleted_directory_has_a_name_that_fits() {
        let name = deleted_dir(&"t".repeat(249), 12345, [0xab; 16]);
        assert!(name.len() <= 255 && name.ends_with(&("ab".repeat(16) + "-delete")));
        assert_eq!(future_dir("a", 7, [0xab; 16]), Some("a-7.".to_owned() + &"ab".repeat(16) + "-future"));
        assert_eq!(future_dir(&"t".repeat(214), 7, [0; 16]), None, "it is too long, and nothing may be cut off");
        let stray = stray_dir("a", 7, [0xab; 16]);
        assert_eq!(stray, "a-7.".to_owned() + &"ab".repeat(16) + "-stray");
        assert_eq!(parse_partition_dir(&stray), DirKind::Stray);
    }
}

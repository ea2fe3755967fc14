//! The files of a node, and the ways to damage one.

use super::*;

/// The content of each file, by its path.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

pub(crate) fn list(host: &Host) -> Files {
    host.enter(|| copy_of(DATA))
}

/// The segments of a topic's partition.
pub(crate) fn segments(host: &Host, topic: &str) -> Vec<String> {
    let dir = format!("{DATA}/{topic}-0/");
    list(host).into_keys().filter(|path| path.starts_with(&dir) && path.ends_with(".log")).collect()
}

/// The bytes of all segments of a replica.
pub(crate) fn batches(host: &Host, topic: &str, partition: i32) -> Vec<u8> {
    let is_segment = |path: &str| path.starts_with(&format!("{DATA}/{topic}-{partition}/")) && path.ends_with(".log");
    list(host).into_iter().filter(|(path, _)| is_segment(path)).flat_map(|(_, bytes)| bytes).collect()
}

pub(crate) fn has_strays(host: &Host) -> bool {
    list(host).keys().any(|path| path.contains("-stray/"))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Damage {
    Deleted,
    Emptied,
    Cut,
    Zeroed,
    Flipped,
    Older,
    /// A flipped bit in a field of a batch that no checksum covers, by its distance from the last batch.
    BaseOffset(usize),
    LeaderEpoch(usize),
}

impl Damage {
    pub(crate) const ALL: [Self; 10] = [
        Self::Deleted,
        Self::Emptied,
        Self::Cut,
        Self::Zeroed,
        Self::Flipped,
        Self::Older,
        Self::BaseOffset(0),
        Self::BaseOffset(1),
        Self::LeaderEpoch(0),
        Self::LeaderEpoch(1),
    ];

    /// Changes a file in place. `older` is an earlier version of it.
    pub(crate) fn apply(self, host: &Host, path: &str, older: Option<&Vec<u8>>) {
        let mut content = host.enter(|| fs::read(path)).expect("read");
        let at = random::below(content.len().max(1) as u64) as usize;
        note(&format!("{path} of {} bytes is {self:?} at {at}", content.len()));
        match self {
            Self::Deleted => return host.enter(|| fs::remove_file(path)).expect("removed"),
            Self::Emptied => content.clear(),
            Self::Cut => content.truncate(at),
            Self::Zeroed => content.fill(0),
            // The low bits turn a digit into another one, which is harder to detect than invalid text.
            Self::Flipped => content[at] ^= 1 << random::below(3),
            Self::Older => content.clone_from(older.expect("an older version")),
            Self::BaseOffset(n) | Self::LeaderEpoch(n) => {
                let sizes: Vec<_> = record_batch::batches(&content).flatten().map(|(_, bytes)| bytes.len()).collect();
                let batch: usize = sizes.iter().rev().skip(n + 1).sum();
                content[batch + if self == Self::BaseOffset(n) { 7 } else { 15 }] ^= 1 << random::below(8);
            }
        }
        host.enter(|| {
            let file = fs::File::open_rw(path)?;
            file.set_len(content.len() as u64)?;
            file.write_all_at(&content, 0)?;
            file.sync_all()
        })
        .expect("written");
    }
}

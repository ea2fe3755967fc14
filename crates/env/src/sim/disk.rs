//! A simulated disk: names and contents as processes see them, and as a power cut would leave them.
//!
//! ```text
//!   file:   synced content  + pending [write, write, set_len, write]  = current content
//!   names:  synced entries  + pending [link, rename, unlink]          = current entries
//!                                 │
//!                  a sync moves pending to synced;  a power cut keeps a random part of pending
//! ```
//!
//! At a power cut the seed decides first about the names: all pending changes are lost, or a prefix is kept as with an
//! ordered journal, or each change is kept or lost by itself as POSIX allows. Then it decides about each file: all
//! changes are lost, all are kept, or each is kept, lost or torn. A device that reorders writes can lose an earlier
//! change and keep a later one. A torn write leaves some of its sectors (512 bytes or 4 KiB), or the length without the
//! bytes. A rename is atomic. A file is lost with its name, even if it was synced.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::content::{Content, SharedPages};
use super::faults::Faults;
use super::rng::Rng;

pub(super) type NodeId = u64;

/// Capacity of a disk without limit. Such a disk does not count its content.
const UNBOUNDED: u64 = 1 << 40;

/// A nearly full device allocates whole blocks, so a small append can succeed although a new file gets no space.
const BLOCK_BYTES: u64 = 4096;

/// The root directory.
pub(super) const ROOT: NodeId = 0;

#[derive(Debug)]
pub(super) struct Disk {
    pub(super) faults: Faults,
    pub(super) capacity: u64,
    /// Top-level directories on nearly full devices, with the bytes that their files can have.
    filled: BTreeMap<String, u64>,
    pub(super) ignores_preallocation: bool,
    /// The directory in which no file can be created.
    pub(super) without_inodes: Option<String>,
    /// Counts events that invalidate all open files.
    pub(super) generation: u64,
    /// Locked nodes.
    pub(super) locks: BTreeSet<NodeId>,
    nodes: BTreeMap<NodeId, Node>,
    next_node: NodeId,
    pending_names: Vec<NameChange>,
    power_cuts: u64,
    mounts: u64,
}

#[derive(Debug)]
pub(super) enum Node {
    File(FileNode),
    Dir(DirNode),
}

#[derive(Debug, Default)]
pub(super) struct FileNode {
    pub(super) current: Content,
    pub(super) modified_ms: i64,
    /// End of the reserved space, which may be beyond the content.
    pub(super) reserved: u64,
    synced: Content,
    pending: Vec<Change>,
    /// A failed sync of the whole file system lost changes, and no sync of this file has reported it.
    pub(super) has_failed: bool,
    /// Reads that include this position fail.
    pub(super) bad_sector: Option<u64>,
    /// A position, and what the page cache has there regardless of the medium.
    pub(super) cached_byte: Option<(u64, u8)>,
}

#[derive(Debug, Default)]
pub(super) struct DirNode {
    pub(super) current: BTreeMap<String, NodeId>,
    synced: BTreeMap<String, NodeId>,
    /// No entry has ever referred to a node above this one, in `current` and in `synced`.
    highest: (NodeId, NodeId),
}

#[derive(Debug)]
enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    Length(usize),
}

/// A name: a directory and an entry in it.
type Name = (NodeId, String);

#[derive(Debug)]
struct NameChange {
    removed: Option<Name>,
    added: Option<(Name, NodeId)>,
    /// An ignored sync would have made this change durable.
    is_owed: bool,
}

/// The current or the synced entries of a directory, with their highest node.
type Names<'a> = (&'a mut BTreeMap<String, NodeId>, &'a mut NodeId);

impl DirNode {
    fn current_names(&mut self) -> Names<'_> {
        (&mut self.current, &mut self.highest.0)
    }

    fn synced_names(&mut self) -> Names<'_> {
        (&mut self.synced, &mut self.highest.1)
    }
}

impl NameChange {
    fn names(&self) -> impl Iterator<Item = &Name> {
        self.removed.iter().chain(self.added.as_ref().map(|(name, _)| name))
    }
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            faults: Faults::default(),
            capacity: UNBOUNDED,
            filled: BTreeMap::new(),
            ignores_preallocation: false,
            without_inodes: None,
            generation: 0,
            locks: BTreeSet::new(),
            nodes: BTreeMap::from([(ROOT, Node::Dir(DirNode::default()))]),
            next_node: ROOT + 1,
            pending_names: Vec::new(),
            power_cuts: 0,
            mounts: 1,
        }
    }
}

impl FileNode {
    pub(super) fn new(modified_ms: i64) -> Self {
        Self { modified_ms, ..Self::default() }
    }

    /// Writes to the current content. Fills a gap before `offset` with zeros.
    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        self.current.write(offset, bytes);
        self.pending.push(Change::Write { offset, bytes: bytes.to_vec() });
    }

    /// Writes the next part of the last write; the device treats both as one write.
    pub(super) fn write_on(&mut self, offset: usize, bytes: &[u8]) {
        self.current.write(offset, bytes);
        match self.pending.last_mut() {
            Some(Change::Write { offset: start, bytes: before }) if *start + before.len() == offset => {
                before.extend_from_slice(bytes);
            }
            _ => self.pending.push(Change::Write { offset, bytes: bytes.to_vec() }),
        }
    }

    /// Flips a bit in `range`, on the medium and in the cache.
    pub(super) fn rot(&mut self, range: std::ops::Range<usize>, rng: &mut Rng) {
        if range.is_empty() {
            return;
        }
        let (at, bit) = (range.start + rng.index(range.len()), 1 << rng.below(8));
        for content in [&mut self.current, &mut self.synced] {
            if let Some(byte) = content.get_mut(at) {
                *byte ^= bit;
            }
        }
    }

    /// Replaces bytes from `at` on, on the medium and in the cache. The length stays the same.
    pub(super) fn rot_to(&mut self, at: usize, bytes: &[u8]) {
        for content in [&mut self.current, &mut self.synced] {
            for (offset, byte) in (at..).zip(bytes) {
                if let Some(stored) = content.get_mut(offset) {
                    *stored = *byte;
                }
            }
        }
    }

    /// Disk space that the file occupies.
    pub(super) fn allocated(&self) -> u64 {
        self.reserved.max(self.current.len() as u64)
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.reserved = 0;
        self.current.resize(len);
        self.pending.push(Change::Length(len));
    }

    pub(super) fn sync(&mut self) {
        for change in std::mem::take(&mut self.pending) {
            change.apply(&mut self.synced);
        }
    }

    pub(super) fn share(&mut self, shared: &mut SharedPages) {
        self.current.share(shared);
        self.synced.share(shared);
    }

    /// A sync that failed: each pending change has reached the disk or never will. Returns whether one was lost.
    pub(super) fn fail_sync(&mut self, rng: &mut Rng) -> bool {
        let mut is_lost = false;
        for change in std::mem::take(&mut self.pending) {
            if rng.coin() {
                change.apply(&mut self.synced);
            } else {
                is_lost = true;
            }
        }
        is_lost
    }

    /// Replaces the cached content with that of the medium and the pending changes.
    pub(super) fn evict(&mut self) {
        self.cached_byte = None;
        let len = self.current.len();
        self.current.clone_from(&self.synced);
        self.pending.iter().for_each(|change| change.apply(&mut self.current));
        self.current.resize(len);
    }

    fn power_cut(&mut self, rng: &mut Rng) {
        let fate = rng.below(4);
        for change in std::mem::take(&mut self.pending) {
            match fate {
                0 => {}
                1 => change.apply(&mut self.synced),
                _ => match rng.below(3) {
                    0 => {}
                    1 => change.apply(&mut self.synced),
                    _ => change.apply_torn(&mut self.synced, rng),
                },
            }
        }
        self.current.clone_from(&self.synced);
    }
}

impl Change {
    fn apply(&self, content: &mut Content) {
        match self {
            Self::Write { offset, bytes } => content.write(*offset, bytes),
            Self::Length(len) => content.resize(*len),
        }
    }

    /// Applies some of the sectors of a write. A change of length is atomic.
    fn apply_torn(&self, content: &mut Content, rng: &mut Rng) {
        let Self::Write { offset, bytes } = self else { return self.apply(content) };
        let sector = match rng.below(5) {
            0 | 1 => 512,
            2 | 3 => 4096,
            _ => {
                // Apply the length from the journal without the bytes.
                content.resize(content.len().max(offset + bytes.len()));
                return;
            }
        };
        let mut done = 0;
        while done < bytes.len() {
            let at = offset + done;
            let len = (sector - at % sector).min(bytes.len() - done);
            if rng.coin() {
                content.write(at, &bytes[done..done + len]);
            }
            done += len;
        }
    }
}

impl Disk {
    pub(super) fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id)
    }

    pub(super) fn file(&mut self, id: NodeId) -> Option<&mut FileNode> {
        match self.nodes.get_mut(&id) {
            Some(Node::File(file)) => Some(file),
            _ => None,
        }
    }

    pub(super) fn dir(&self, id: NodeId) -> Option<&DirNode> {
        match self.nodes.get(&id) {
            Some(Node::Dir(dir)) => Some(dir),
            _ => None,
        }
    }

    /// Free bytes on the device of `path`.
    pub(super) fn free(&self, path: &Path) -> u64 {
        match self.filled.iter().find(|(dir, _)| path.starts_with(dir)) {
            Some((dir, limit)) => limit.saturating_sub(self.used_in(dir)),
            None if self.capacity >= UNBOUNDED => self.capacity,
            None => self.capacity.saturating_sub(self.used(ROOT, 1)),
        }
    }

    /// The length that a file can reach.
    pub(super) fn room(&self, path: &Path, allocated: u64) -> u64 {
        let unit = if self.filled.keys().any(|dir| path.starts_with(dir)) { BLOCK_BYTES } else { 1 };
        allocated.next_multiple_of(unit).saturating_add(self.free(path) / unit * unit)
    }

    pub(super) fn fill(&mut self, dir: &str, available: Option<u64>) {
        match available {
            Some(available) => self.filled.insert(dir.to_owned(), self.used_in(dir) + available),
            None => self.filled.remove(dir),
        };
    }

    fn used_in(&self, dir: &str) -> u64 {
        let node = self.dir(ROOT).and_then(|root| root.current.get(dir.trim_start_matches('/')));
        node.map_or(0, |node| self.used(*node, BLOCK_BYTES))
    }

    /// Bytes of the files below a directory, each rounded up to a multiple of `unit`.
    fn used(&self, dir: NodeId, unit: u64) -> u64 {
        self.reachable(dir)
            .into_iter()
            .map(|id| match self.nodes.get(&id) {
                Some(Node::File(file)) => file.allocated().next_multiple_of(unit),
                _ => 0,
            })
            .sum()
    }

    /// Creates an empty file or directory.
    pub(super) fn create(&mut self, dir: NodeId, name: &str, node: Node) -> NodeId {
        let id = self.next_node;
        self.next_node += 1;
        self.nodes.insert(id, node);
        self.change_name(NameChange { removed: None, added: Some(((dir, name.to_owned()), id)), is_owed: false });
        id
    }

    pub(super) fn unlink(&mut self, dir: NodeId, name: &str) {
        self.change_name(NameChange { removed: Some((dir, name.to_owned())), added: None, is_owed: false });
    }

    pub(super) fn rename(&mut self, from: Name, to: Name, node: NodeId) {
        self.change_name(NameChange { removed: Some(from), added: Some((to, node)), is_owed: false });
    }

    fn change_name(&mut self, change: NameChange) {
        apply_names(&mut self.nodes, &change, DirNode::current_names);
        self.pending_names.push(change);
    }

    /// Makes all files and names durable. With `failed`, each change becomes durable or not.
    pub(super) fn sync_everything(&mut self, mut failed: Option<&mut Rng>) {
        for node in self.nodes.values_mut() {
            match (node, &mut failed) {
                (Node::File(file), None) => file.sync(),
                (Node::File(file), Some(rng)) => file.has_failed |= file.fail_sync(rng),
                (Node::Dir(_), _) => {}
            }
        }
        let mut left = Vec::new();
        for change in std::mem::take(&mut self.pending_names) {
            if failed.as_mut().is_none_or(|rng| rng.coin()) {
                apply_names(&mut self.nodes, &change, DirNode::synced_names);
            } else {
                left.push(change);
            }
        }
        self.pending_names = left;
    }

    /// Makes the names in `dir` durable, and earlier changes of the same names in other directories.
    pub(super) fn sync_dir(&mut self, dir: NodeId) {
        let mut touched: BTreeSet<Name> = BTreeSet::new();
        let mut durable = Vec::new();
        for change in std::mem::take(&mut self.pending_names).into_iter().rev() {
            if change.names().any(|name| name.0 == dir || touched.contains(name)) {
                touched.extend(change.names().cloned());
                durable.push(change);
            } else {
                self.pending_names.push(change);
            }
        }
        self.pending_names.reverse();
        for change in durable.iter().rev() {
            apply_names(&mut self.nodes, change, DirNode::synced_names);
        }
    }

    /// Ignores a sync of `dir`. A power cut probably loses the affected names, regardless of later changes.
    pub(super) fn leave_out_sync(&mut self, dir: NodeId) {
        let mut touched: BTreeSet<Name> = BTreeSet::new();
        for change in self.pending_names.iter_mut().rev() {
            if change.names().any(|name| name.0 == dir || touched.contains(name)) {
                touched.extend(change.names().cloned());
                change.is_owed = true;
            }
        }
    }

    /// Closes all files and locks of the process. Written data stays in the page cache.
    pub(super) fn forget_handles(&mut self) {
        self.generation += 1;
        self.locks.clear();
        self.faults.restart();
    }

    /// Number of power cuts so far.
    pub(super) fn power_cuts(&self) -> u64 {
        self.power_cuts
    }

    /// Number of mounts so far.
    pub(super) fn mounts(&self) -> u64 {
        self.mounts
    }

    pub(super) fn power_cut(&mut self, rng: &mut Rng) {
        self.power_cuts += 1;
        self.restore_snapshot(rng);
    }

    /// Leaves what a snapshot of the device would have, which is what a power cut leaves.
    pub(super) fn restore_snapshot(&mut self, rng: &mut Rng) {
        self.mounts += 1;
        self.forget_handles();
        let fate = rng.below(3);
        let pending = std::mem::take(&mut self.pending_names);
        let prefix = rng.index(pending.len() + 1);
        let loses_owed = pending.iter().any(|change| change.is_owed) && rng.coin();
        for (position, change) in pending.iter().enumerate() {
            let kept = match fate {
                _ if loses_owed => !change.is_owed && rng.coin(),
                0 => false,
                1 => position < prefix,
                _ => rng.coin(),
            };
            if kept {
                apply_names(&mut self.nodes, change, DirNode::synced_names);
            }
        }
        for node in self.nodes.values_mut() {
            match node {
                Node::File(file) => file.power_cut(rng),
                Node::Dir(dir) => dir.current.clone_from(&dir.synced),
            }
        }
        let reachable = self.reachable(ROOT);
        self.nodes.retain(|id, _| reachable.contains(id));
    }

    fn reachable(&self, from: NodeId) -> BTreeSet<NodeId> {
        let (mut found, mut open) = (BTreeSet::new(), vec![from]);
        while let Some(id) = open.pop() {
            if found.insert(id)
                && let Some(dir) = self.dir(id)
            {
                open.extend(dir.current.values());
            }
        }
        found
    }
}

/// Applies a change to the synced or the current names. A node has one name: the new one replaces an old one that
/// remains because an earlier change was lost.
fn apply_names(nodes: &mut BTreeMap<NodeId, Node>, change: &NameChange, view: impl Fn(&mut DirNode) -> Names<'_>) {
    let mut entries = |dir: NodeId, act: &mut dyn FnMut(Names<'_>)| {
        if let Some(Node::Dir(dir)) = nodes.get_mut(&dir) {
            act(view(dir));
        }
    };
    if let Some((dir, name)) = &change.removed {
        entries(*dir, &mut |(names, _)| {
            // After a lost rename the name may refer to another node, which must stay.
            if change.added.as_ref().is_none_or(|(_, node)| names.get(name) == Some(node)) {
                names.remove(name);
            }
        });
    }
    if let Some(((dir, name), node)) = &change.added {
        entries(*dir, &mut |(names, highest)| {
            if *node <= *highest {
                names.retain(|_, other| other != node);
            }
            *highest = (*highest).max(*node);
            names.insert(name.clone(), *node);
        });
    }
}

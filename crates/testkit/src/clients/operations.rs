//! The events of client programs, read from their files.
//!
//! Each line is an event: a word and its fields. Times are microseconds of the monotonic clock, which all processes of
//! the machine share.
//!
//! ```text
//!   producer  P idempotent|plain                          before its first record
//!   sent      T P#N TOPIC PARTITION TRANSACTION|-         the program passes record N to its client
//!   acked     T P#N OFFSET                                -1: acknowledged, but the broker has forgotten the offset
//!   ended     T TRANSACTION committed|aborted|unknown
//!   read      T CONSUMER TOPIC PARTITION OFFSET P#N       the name changes with each assignment
//!   latest    ASKED T TOPIC PARTITION OFFSET              the high watermark
//!   committed T GROUP TOPIC PARTITION OFFSET              the group has stored this offset
//!   found     ASKED T GROUP TOPIC PARTITION OFFSET        -1 for none
//!   shared    T GROUP TOPIC PARTITION OFFSET COUNT        a member of a share group got the record
//!   accepted  T GROUP TOPIC PARTITION OFFSET COUNT        its acknowledgement was stored
//!   isolated  FROM TO [HEARTBEAT]                         clients reached a broker that the controller could not hear;
//!                                                         its session expires 9 s after HEARTBEAT, by default FROM
//!   log       TOPIC PARTITION OFFSET P#N                  the committed records at the end
//!   log-end   TOPIC PARTITION LAST HIGH                   last stable offset and high watermark at the end
//!   copy      FROM TO                                     an application copies one topic to the other exactly once
//!   group     GROUP TOPIC                                 a share group that has read the topic to its end
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_env::fs;

use crate::history::Value;

/// Topic and partition.
pub(super) type Place = (Arc<str>, i32);

/// A record that a program has sent.
#[derive(Debug, Clone)]
pub(super) struct Sent {
    pub(super) place: Place,
    pub(super) at_us: i64,
    pub(super) transaction: Option<Arc<str>>,
    /// Time and offset of the acknowledgement.
    pub(super) acked: Option<(i64, i64)>,
}

/// How a transaction ended, as its program knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Committed,
    Aborted,
    /// The program got an error, or has ended.
    Unknown,
}

/// A record that a consumer read.
#[derive(Debug, Clone)]
pub(super) struct Read {
    pub(super) consumer: Arc<str>,
    pub(super) place: Place,
    pub(super) offset: i64,
    pub(super) value: Option<Value>,
}

/// An offset that a broker returned, with the times of request and response.
#[derive(Debug, Clone)]
pub(super) struct Offset {
    pub(super) asked_us: i64,
    pub(super) at_us: i64,
    /// The group, for a committed offset.
    pub(super) group: Option<Arc<str>>,
    pub(super) place: Place,
    pub(super) offset: i64,
}

/// A delivery to a share group, or the acknowledgement of one.
#[derive(Debug, Clone)]
pub(super) struct Shared {
    pub(super) at_us: i64,
    pub(super) group: Arc<str>,
    pub(super) place: Place,
    pub(super) offset: i64,
    pub(super) count: i64,
}

/// The events of all client programs.
#[derive(Debug, Default)]
pub struct Operations {
    pub(super) idempotent: BTreeSet<u32>,
    pub(super) sent: BTreeMap<Value, Sent>,
    pub(super) ended: BTreeMap<Arc<str>, End>,
    pub(super) reads: Vec<Read>,
    pub(super) latest: Vec<Offset>,
    /// Offsets that groups have stored: `asked_us` is the time of the acknowledgement.
    pub(super) committed: Vec<Offset>,
    pub(super) found: Vec<Offset>,
    pub(super) shared: Vec<Shared>,
    pub(super) accepted: Vec<Shared>,
    /// The times at which a broker was isolated from the other nodes, but not from clients, and its last heartbeat.
    pub(super) isolations: Vec<(Range<i64>, i64)>,
    /// The committed records of each partition at the end.
    pub(super) log: BTreeMap<Place, BTreeMap<i64, Option<Value>>>,
    /// Last stable offset and high watermark at the end.
    pub(super) ends: BTreeMap<Place, (i64, i64)>,
    pub(super) copies: Vec<(Arc<str>, Arc<str>)>,
    pub(super) share_groups: Vec<(Arc<str>, Arc<str>)>,
    names: BTreeSet<Arc<str>>,
}

/// A history cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ParseError {
    /// A file or the directory.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// An unknown event, or one with wrong fields.
    #[error("{0:?} is no event of a history")]
    Line(String),
}

impl Operations {
    /// Reads all files of a directory.
    ///
    /// # Errors
    /// [`ParseError`]. The last line of a program that was killed may be cut off.
    pub fn read(directory: &Path) -> Result<Self, ParseError> {
        let mut texts = Vec::new();
        for entry in fs::read_dir(directory)? {
            texts.push(fs::read_to_string(directory.join(&entry.name))?);
        }
        Self::parse(texts.iter().map(String::as_str))
    }

    /// Reads the texts of several files. Acknowledgements may be in any of them.
    ///
    /// # Errors
    /// [`ParseError::Line`].
    pub fn parse<'t>(texts: impl Iterator<Item = &'t str>) -> Result<Self, ParseError> {
        let mut operations = Self::default();
        let lines = texts.flat_map(|text| text.split_inclusive('\n')).filter_map(|line| line.strip_suffix('\n'));
        for line in lines {
            operations.add(line).ok_or_else(|| ParseError::Line(line.to_owned()))?;
        }
        Ok(operations)
    }

    /// Number of events by kind.
    #[must_use]
    pub fn counts(&self) -> serde_json::Value {
        let acked = self.sent.values().filter(|sent| sent.acked.is_some()).count();
        let log: usize = self.log.values().map(BTreeMap::len).sum();
        serde_json::json!({
            "sent": self.sent.len(), "acknowledged": acked, "transactions": self.ended.len(), "read": self.reads.len(),
            "shared": self.shared.len(), "offsets": self.latest.len() + self.committed.len() + self.found.len(), "log": log,
        })
    }

    fn add(&mut self, line: &str) -> Option<()> {
        let fields: Vec<&str> = line.split(' ').collect();
        match fields[..] {
            ["producer", producer, kind] => {
                if kind == "idempotent" {
                    self.idempotent.insert(producer.parse().ok()?);
                }
            }
            ["sent", at, value, topic, partition, transaction] => {
                let transaction = (transaction != "-").then(|| self.name(transaction));
                let place = self.place(topic, partition)?;
                let sent = Sent { place, at_us: at.parse().ok()?, transaction, acked: None };
                self.sent.insert(parse_value(value)?, sent);
            }
            ["acked", at, value, offset] => {
                let sent = self.sent.get_mut(&parse_value(value)?)?;
                sent.acked = Some((at.parse().ok()?, offset.parse().ok()?));
            }
            ["ended", _, transaction, end] => {
                let end = match end {
                    "committed" => End::Committed,
                    "aborted" => End::Aborted,
                    "unknown" => End::Unknown,
                    _ => return None,
                };
                let name = self.name(transaction);
                self.ended.insert(name, end);
            }
            ["read", _, consumer, topic, partition, offset, value] => {
                let (consumer, place) = (self.name(consumer), self.place(topic, partition)?);
                self.reads.push(Read { consumer, place, offset: offset.parse().ok()?, value: parse_value(value) });
            }
            ["latest", asked, at, topic, partition, offset] => {
                let latest = self.offset(asked, at, None, (topic, partition), offset)?;
                self.latest.push(latest);
            }
            ["committed", at, group, topic, partition, offset] => {
                let committed = self.offset(at, at, Some(group), (topic, partition), offset)?;
                self.committed.push(committed);
            }
            ["found", asked, at, group, topic, partition, offset] => {
                let found = self.offset(asked, at, Some(group), (topic, partition), offset)?;
                self.found.push(found);
            }
            [kind @ ("shared" | "accepted"), at, group, topic, partition, offset, count] => {
                let (group, place) = (self.name(group), self.place(topic, partition)?);
                let (at_us, offset, count) = (at.parse().ok()?, offset.parse().ok()?, count.parse().ok()?);
                let shared = Shared { at_us, group, place, offset, count };
                let events = if kind == "shared" { &mut self.shared } else { &mut self.accepted };
                events.push(shared);
            }
            ["log", topic, partition, offset, value] => {
                let place = self.place(topic, partition)?;
                self.log.entry(place).or_default().insert(offset.parse().ok()?, parse_value(value));
            }
            ["log-end", topic, partition, last_stable, high] => {
                let place = self.place(topic, partition)?;
                self.log.entry(place.clone()).or_default();
                self.ends.insert(place, (last_stable.parse().ok()?, high.parse().ok()?));
            }
            ["isolated", from @ heartbeat, to] | ["isolated", from, to, heartbeat] => {
                self.isolations.push((from.parse().ok()?..to.parse().ok()?, heartbeat.parse().ok()?));
            }
            ["copy", from, to] => {
                let names = (self.name(from), self.name(to));
                self.copies.push(names);
            }
            ["group", group, topic] => {
                let names = (self.name(group), self.name(topic));
                self.share_groups.push(names);
            }
            _ => return None,
        }
        Some(())
    }

    fn offset(
        &mut self,
        asked: &str,
        at: &str,
        group: Option<&str>,
        (topic, partition): (&str, &str),
        offset: &str,
    ) -> Option<Offset> {
        let group = group.map(|group| self.name(group));
        let place = self.place(topic, partition)?;
        Some(Offset {
            asked_us: asked.parse().ok()?,
            at_us: at.parse().ok()?,
            group,
            place,
            offset: offset.parse().ok()?,
        })
    }

    fn place(&mut self, topic: &str, partition: &str) -> Option<Place> {
        Some((self.name(topic), partition.parse().ok()?))
    }

    /// Millions of events share a few names.
    fn name(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.names.get(name) {
            return Arc::clone(known);
        }
        let name: Arc<str> = name.into();
        self.names.insert(Arc::clone(&name));
        name
    }
}

fn parse_value(text: &str) -> Option<Value> {
    Value::from_bytes(text.as_bytes())
}

//! The protocol that all workers of Apache Kafka know: each member ends what it runs before it joins again, and the
//! leader assigns all connectors and tasks again.
//!
//! ```text
//!   member ──version, URL, offset in the topic of configurations──> leader
//!   leader ──version, error, leader, its URL, offset, connectors with task numbers (-1: the connector itself)──> member
//! ```
//! Numbers are big-endian. Texts have their length in 2 bytes, lists in 4.

use std::collections::{BTreeMap, BTreeSet};

use crate::runtime::record::MAX_TASKS;
use crate::runtime::state::Unit;

/// Kafka's name of the protocol.
pub(super) const NAME: &str = "default";
/// The number of a connector among its tasks.
const CONNECTOR: i32 = -1;

/// What a leader tells a member.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Assigned {
    /// Whether the leader could not divide the units: all read on, and join again.
    pub(super) has_failed: bool,
    /// The member id of the leader.
    pub(super) leader: String,
    /// The REST interface of the leader.
    pub(super) leader_url: String,
    /// The offset up to which the leader has read the configurations.
    pub(super) offset: i64,
    pub(super) units: BTreeSet<Unit>,
}

fn put_text(bytes: &mut Vec<u8>, text: &str) {
    bytes.extend(i16::try_from(text.len()).unwrap_or(i16::MAX).to_be_bytes());
    bytes.extend(text.as_bytes().iter().take(i16::MAX.unsigned_abs().into()));
}

/// What a member sends when it joins: its REST interface, and how far it has read the configurations.
pub(super) fn encode_member(url: &str, offset: i64) -> Vec<u8> {
    let mut bytes = 0_i16.to_be_bytes().to_vec();
    put_text(&mut bytes, url);
    bytes.extend(offset.to_be_bytes());
    bytes
}

/// The offset up to which a member has read the configurations.
pub(super) fn offset_of_member(bytes: &[u8]) -> Option<i64> {
    let mut reader = Reader(bytes);
    reader.number::<2>()?;
    reader.text()?;
    reader.number::<8>().map(i64::from_be_bytes)
}

impl Assigned {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = 0_i16.to_be_bytes().to_vec();
        bytes.extend(i16::from(self.has_failed).to_be_bytes());
        put_text(&mut bytes, &self.leader);
        put_text(&mut bytes, &self.leader_url);
        bytes.extend(self.offset.to_be_bytes());
        let mut connectors: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for unit in &self.units {
            let number = unit.task.map_or(CONNECTOR, |task| i32::try_from(task).unwrap_or(i32::MAX));
            connectors.entry(&unit.connector).or_default().push(number);
        }
        let length = |count: usize| i32::try_from(count).unwrap_or(i32::MAX).to_be_bytes();
        bytes.extend(length(connectors.len()));
        for (name, tasks) in connectors {
            put_text(&mut bytes, name);
            bytes.extend(length(tasks.len()));
            bytes.extend(tasks.into_iter().flat_map(i32::to_be_bytes));
        }
        bytes
    }

    /// `None` for bytes of another protocol.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        reader.number::<2>()?;
        let mut assigned = Self {
            has_failed: reader.number::<2>()? != [0, 0],
            leader: reader.text()?,
            leader_url: reader.text()?,
            offset: i64::from_be_bytes(reader.number()?),
            units: BTreeSet::new(),
        };
        for _ in 0..i32::from_be_bytes(reader.number()?) {
            let connector = reader.text()?;
            for _ in 0..i32::from_be_bytes(reader.number()?) {
                match i32::from_be_bytes(reader.number()?) {
                    CONNECTOR => drop(assigned.units.insert(Unit::connector(connector.as_str()))),
                    task => {
                        let task = usize::try_from(task).ok().filter(|task| *task < MAX_TASKS)?;
                        assigned.units.insert(Unit::task(connector.as_str(), task));
                    }
                }
            }
        }
        Some(assigned)
    }
}

struct Reader<'b>(&'b [u8]);

impl Reader<'_> {
    fn number<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (number, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*number)
    }

    fn text(&mut self) -> Option<String> {
        let length = usize::try_from(i16::from_be_bytes(self.number()?)).ok()?;
        let (text, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        String::from_utf8(text.to_vec()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes as Apache Kafka defines them.
    #[test]
    fn members_and_leaders_are_understood() {
        let member = b"\0\0\0\x05http:\0\0\0\0\0\0\0\x07";
        assert_eq!((encode_member("http:", 7).as_slice(), offset_of_member(member)), (&member[..], Some(7)));
        let bytes = b"\0\0\0\0\0\x01m\0\x01u\0\0\0\0\0\0\0\x07\0\0\0\x01\0\x01a\0\0\0\x02\xff\xff\xff\xff\0\0\0\x03";
        let assigned = Assigned {
            has_failed: false,
            leader: "m".to_owned(),
            leader_url: "u".to_owned(),
            offset: 7,
            units: [Unit::connector("a"), Unit::task("a", 3)].into(),
        };
        assert_eq!(assigned.encode(), bytes);
        assert_eq!(Assigned::decode(bytes), Some(assigned));
        for cut in 0..bytes.len() {
            assert_eq!(Assigned::decode(&bytes[..cut]), None, "{cut}");
        }
    }
}

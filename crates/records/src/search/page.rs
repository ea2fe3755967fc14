//! [`Page`]: the records of a search, with the place where the next one continues.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_client::ConsumerRecord;
use serde_json::{Value, json};

use crate::place::{Places, newest, oldest};
use crate::topic::Bounds;

/// Records that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// Partition.
    pub partition: i32,
    /// Their offsets.
    pub offsets: Range<i64>,
    /// The reason.
    pub cause: String,
}

impl Damage {
    /// The JSON for pages and assistants.
    #[must_use]
    pub fn to_json(&self) -> Value {
        json!({
            "partition": self.partition,
            "first_offset": self.offsets.start,
            "last_offset": self.offsets.end - 1,
            "cause": self.cause,
        })
    }
}

/// The records of a search, with the place where the next one continues.
#[derive(Debug)]
pub struct Page {
    /// Newest first if the search went back from the end, else oldest first.
    pub records: Vec<ConsumerRecord>,
    /// Whether the newest records come first.
    pub is_newest_first: bool,
    /// Records that were compared with the filter.
    pub scanned: u64,
    /// Log start offsets of the searched partitions.
    pub starts: BTreeMap<i32, i64>,
    /// Last stable offsets of the searched partitions.
    pub ends: BTreeMap<i32, i64>,
    /// Partitions without a leader. They may have further records.
    pub unread: Vec<i32>,
    /// Records that the search left out, because they cannot be read.
    pub damaged: Vec<Damage>,
    /// The ID of the topic, to which the places belong.
    #[doc(hidden)]
    pub topic_id: ottla_client::Uuid,
    places: Places,
}

impl Page {
    pub(super) fn new(
        records: Vec<ConsumerRecord>,
        is_newest_first: bool,
        scanned: u64,
        bounds: Bounds,
        places: Places,
    ) -> Self {
        let Bounds { starts, ends, unread, topic_id, .. } = bounds;
        Self { records, is_newest_first, scanned, starts, ends, unread, damaged: Vec::new(), topic_id, places }
    }

    /// The place of the next page. `None` if there are no further records.
    #[must_use]
    pub fn next(&self) -> Option<String> {
        let is_done = self.places.0.iter().all(|(index, place)| match self.is_newest_first {
            true => self.starts.get(index).is_none_or(|start| place <= start),
            false => self.ends.get(index).is_none_or(|end| place >= end),
        });
        (!is_done).then(|| self.places.to_string())
    }

    /// Progress: the fraction of the topic's offsets that the search has read, from 0 to 1.
    #[must_use]
    pub fn progress(&self) -> f64 {
        let (mut passed, mut all) = (0, 0);
        for (index, end) in &self.ends {
            let start = self.starts.get(index).copied().unwrap_or_default();
            let place = self.places.0.get(index).copied().unwrap_or(start).clamp(start, start.max(*end));
            all += (end - start).max(0);
            passed += if self.is_newest_first { end - place } else { place - start };
        }
        if all == 0 { 1.0 } else { passed as f64 / all as f64 }
    }

    /// Leaves out all but the first records. The next page begins with them.
    pub fn keep(&mut self, count: usize) {
        let reached = self.places.clone();
        match self.is_newest_first {
            true => newest(&mut self.records, count, &mut self.places),
            false => oldest(&mut self.records, count, &mut self.places),
        }
        // The next page counts the offsets that it reads again.
        let repeated = reached.0.values().zip(self.places.0.values()).map(|(reached, next)| reached.abs_diff(*next));
        self.scanned = self.scanned.saturating_sub(repeated.sum()).max(self.records.len() as u64);
    }
}

//! Searches the records of a topic, from the newest record back or from an offset on.
//!
//! ```text
//!   lanes ── the partition that is behind the others ── ranges, read together ── Filter ── merged by time ──> Page
//! ```
//!
//! A page of records has a *place* for each partition, `0:17,1:4`. It names the next offset in the direction of the
//! search, so that the next page continues exactly there, also after a search that ran out of time. The caller
//! continues a long search page by page.

mod hits;
mod lane;
mod page;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use ottla_client::admin::OffsetSpec;
use ottla_client::{ConsumerRecord, Error as ClientError, TopicPartition};
use ottla_env::task;
use ottla_env::time::Instant;

use crate::Records;
use crate::error::Error;
use crate::filter::{Coverage, Filter};
use crate::place::{Places, settled};
use crate::topic::{Bounds, offsets};
use lane::{Lane, Taken};
pub use page::{Damage, Page};

/// Most bytes of records that one page holds in memory.
const MAX_BYTES: usize = 32 << 20;
/// Partitions that are read together at first, when nothing is known of any.
const FIRST_TOGETHER: usize = 16;
/// Ranges that are read together later: one is fetched while another is filtered.
const TOGETHER: usize = 3;

/// The first record of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// The newest record. The search goes back.
    Latest,
    /// The oldest record.
    Earliest,
    /// The record at an offset of each partition.
    Offset(i64),
    /// The first record of each partition from this time on, in milliseconds since the Unix epoch.
    Time(i64),
}

/// Selects the records of a search.
#[derive(Debug, Clone)]
pub struct Wanted {
    /// Only this partition.
    pub partition: Option<i32>,
    /// The first record.
    pub from: Start,
    /// Where an earlier page ended. It replaces the position in `from`, which then only gives the direction.
    pub place: Option<String>,
    /// The filter for the records.
    pub filter: Filter,
    /// Most records.
    pub limit: usize,
    /// Time of the search, before it returns what it has.
    pub budget: Duration,
}

impl Records {
    /// Finds records of a topic.
    ///
    /// # Errors
    /// When the request is wrong, the topic may not be read, or no broker answers.
    pub async fn find(&self, topic: &str, wanted: &Wanted) -> Result<Page, Error> {
        Ok(self.find_with_warnings(topic, wanted).await?.0)
    }

    /// As [`Self::find`], with sentences about records that could not be decoded and fields that no record had.
    #[doc(hidden)]
    pub async fn find_with_warnings(&self, topic: &str, wanted: &Wanted) -> Result<(Page, Vec<String>), Error> {
        let (page, coverage) = self.find_with_coverage(topic, wanted).await?;
        let is_whole_search = wanted.place.is_none() && page.next().is_none();
        Ok((page, coverage.warnings(&wanted.filter, is_whole_search)))
    }

    /// As [`Self::find`], with what the filter could not evaluate.
    #[doc(hidden)]
    pub async fn find_with_coverage(&self, topic: &str, wanted: &Wanted) -> Result<(Page, Coverage), Error> {
        let keys = wanted.filter.keys();
        let can_look_up = keys.is_some() && self.has_plain_keys(topic).await;
        let (page, mut coverage) = self.search(topic, wanted, keys.filter(|_| can_look_up)).await?;
        if can_look_up && wanted.place.is_none() && self.decoder().schemas().is_some() {
            // A key that is found as text needs no warning, unless other keys have a schema.
            let sample = Box::pin(self.keys().quick_sample(topic)).await;
            let has_schemas = sample.is_none_or(|sample| sample.has_header || !sample.keys.is_empty());
            coverage.has_unsearched_keys = has_schemas || page.records.is_empty();
        }
        Ok((page, coverage))
    }

    /// Adapts the place of a search to changes of the topic since the page with `topic_id`. An added partition or a
    /// recreated topic is read from its start. Returns a warning if the topic was recreated.
    #[doc(hidden)]
    pub async fn resume(&self, topic: &str, topic_id: &str, wanted: &mut Wanted) -> Result<Option<String>, Error> {
        let Some(mut places) = wanted.place.as_deref().map(Places::parse).transpose()? else { return Ok(None) };
        let view = crate::topic::view(self.admin(), topic).await?;
        if view.id.to_string() != topic_id {
            wanted.place = None;
            return Ok(Some("The topic was recreated. Further records are from the new topic.".to_owned()));
        }
        if wanted.from == Start::Earliest {
            for partition in &view.partitions {
                places.0.entry(partition.partition).or_insert(0);
            }
            wanted.place = Some(places.to_string());
        }
        Ok(None)
    }

    /// As [`Self::find`]. The brokers' index finds records with one of the keys.
    async fn search(&self, topic: &str, wanted: &Wanted, keys: Option<&[Vec<u8>]>) -> Result<(Page, Coverage), Error> {
        let until = Instant::now() + wanted.budget;
        let bounds = Bounds::of(self.admin(), topic, wanted.partition).await?;
        let goes_back = wanted.from == Start::Latest;
        let mut places = match wanted.place.as_deref().map(Places::parse).transpose()? {
            Some(places) => places.0,
            None => self.begin(topic, wanted.from, &bounds).await?,
        };
        places.retain(|index, _| bounds.ends.contains_key(index));
        let mut coverage = Coverage::default();
        coverage.has_open_transaction = bounds.has_open_transaction;
        if wanted.place.is_some() && !goes_back {
            coverage.deleted = places.iter().map(|(index, place)| (bounds.start(*index) - place).max(0) as u64).sum();
        }
        let lanes = places.into_iter().map(|(index, place)| {
            let place = place.clamp(bounds.start(index), bounds.end(index));
            let first = match wanted.filter.is_open() {
                true => wanted.limit / bounds.ends.len().max(1) + 1,
                false => lane::FIRST_COUNT,
            };
            (index, Lane::new(goes_back, place, bounds.start(index)..bounds.end(index), first))
        });
        let lanes = lanes.collect();
        let filter = Arc::new(wanted.filter.clone());
        let (found, bytes, scanned, damaged) = (Vec::new(), 0, 0, Vec::new());
        let records = self;
        let search = Search { records, topic, wanted, keys, filter, goes_back, lanes, found, bytes, scanned, damaged };
        search.run(until, bounds, coverage).await
    }

    /// The first offsets of a search.
    async fn begin(&self, topic: &str, from: Start, bounds: &Bounds) -> Result<BTreeMap<i32, i64>, Error> {
        match from {
            Start::Earliest => Ok(bounds.starts.clone()),
            Start::Latest => Ok(bounds.ends.clone()),
            Start::Offset(offset) => Ok(bounds.ends.keys().map(|index| (*index, offset)).collect()),
            Start::Time(ms) => {
                let partitions: Vec<i32> = bounds.ends.keys().copied().collect();
                let found = offsets(self.admin(), topic, &partitions, OffsetSpec::Timestamp(ms)).await?;
                // No record is as new: begin at the end.
                let first = |index: i32| found.get(&index).copied().filter(|offset| *offset >= 0);
                Ok(partitions.iter().map(|index| (*index, first(*index).unwrap_or(bounds.end(*index)))).collect())
            }
        }
    }

    /// The newest records of a topic, without a filter.
    ///
    /// # Errors
    /// As [`Self::find`].
    pub async fn newest(&self, topic: &str, limit: usize) -> Result<Page, Error> {
        let (from, filter, budget) = (Start::Latest, Filter::default(), Duration::from_secs(2));
        Ok(self.search(topic, &Wanted { partition: None, from, place: None, filter, limit, budget }, None).await?.0)
    }
}

struct Search<'a> {
    records: &'a Records,
    topic: &'a str,
    wanted: &'a Wanted,
    /// The keys to look up.
    keys: Option<&'a [Vec<u8>]>,
    filter: Arc<Filter>,
    goes_back: bool,
    lanes: BTreeMap<i32, Lane>,
    found: Vec<ConsumerRecord>,
    /// Of the records that are found.
    bytes: usize,
    scanned: u64,
    damaged: Vec<Damage>,
}

impl Search<'_> {
    async fn run(
        mut self,
        until: Instant,
        mut bounds: Bounds,
        mut coverage: Coverage,
    ) -> Result<(Page, Coverage), Error> {
        loop {
            self.look_up().await?;
            // The order of the records is certain only after a read of every partition.
            let is_known = self.lanes.values().all(|lane| lane.is_done() || lane.reached.is_some());
            let chosen = self.choose();
            if chosen.is_empty() || self.bytes >= MAX_BYTES || is_known && (Instant::now() >= until || self.is_enough())
            {
                return Ok((self.page(bounds), coverage));
            }
            // Separate tasks filter the records on several processors.
            let reads = chosen.into_iter().map(|(index, range)| {
                let partition = TopicPartition::new(self.topic, index);
                let average = self.lanes.get(&index).and_then(|lane| lane.average);
                let read = lane::read(self.records.clone(), partition, range, average, Arc::clone(&self.filter));
                let reading = task::spawn("records-search", read);
                async move { reading.await.unwrap_or(Err(Error::Client(ClientError::Closed))) }
            });
            for taken in try_join_all(reads).await? {
                self.take(taken, &mut bounds, &mut coverage).await?;
            }
        }
    }

    /// The ranges to read next: of partitions without a read, else of the partitions that are furthest behind.
    fn choose(&self) -> Vec<(i32, std::ops::Range<i64>)> {
        let open = || self.lanes.iter().filter(|(_, lane)| !lane.is_done());
        let new: Vec<_> = open().filter(|(_, lane)| lane.reached.is_none()).take(FIRST_TOGETHER).collect();
        if !new.is_empty() {
            return new.into_iter().filter_map(|(index, lane)| Some((*index, lane.ranges().next()?))).collect();
        }
        let mut open: Vec<_> = open().collect();
        open.sort_by_key(|(_, lane)| lane.reached.map(|ms| if self.goes_back { ms.saturating_neg() } else { ms }));
        open.truncate(TOGETHER);
        let each = TOGETHER / open.len().max(1);
        open.into_iter().flat_map(|(index, lane)| lane.ranges().take(each).map(move |range| (*index, range))).collect()
    }

    async fn take(&mut self, taken: Taken, bounds: &mut Bounds, coverage: &mut Coverage) -> Result<(), Error> {
        let Taken { partition, .. } = taken;
        let Some(lane) = self.lanes.get_mut(&partition) else { return Ok(()) };
        if taken.is_deleted {
            // Retention has removed the beginning of the log meanwhile.
            let starts = offsets(self.records.admin(), self.topic, &[partition], OffsetSpec::Earliest).await?;
            bounds.starts.extend(&starts);
            coverage.deleted += lane.begin_at(bounds.start(partition));
        } else if lane.take(&taken) {
            self.scanned += taken.count;
            coverage.merge(&taken.coverage);
            self.bytes += taken.records.iter().map(size).sum::<usize>();
            self.found.extend(taken.records);
            self.damaged.extend(taken.damaged);
        }
        Ok(())
    }

    /// The timestamp up to which the order of the records is certain.
    fn bound(&self) -> Option<i64> {
        let open = self.lanes.values().filter(|lane| !lane.is_done()).filter_map(|lane| lane.reached);
        if self.goes_back { open.max() } else { open.min() }
    }

    fn is_enough(&mut self) -> bool {
        let (bound, limit) = (self.bound(), self.wanted.limit);
        self.found.len() >= limit && settled(&mut self.found, self.goes_back, limit, bound) >= limit
    }

    fn page(mut self, bounds: Bounds) -> Page {
        let (bound, limit) = (self.bound(), self.wanted.limit);
        let count = match settled(&mut self.found, self.goes_back, limit, bound) {
            // Large records fill the memory before their order is certain.
            0 if self.bytes >= MAX_BYTES => limit,
            count => count,
        };
        let places = Places(self.lanes.iter().map(|(index, lane)| (*index, lane.place)).collect());
        let mut page = Page::new(self.found, self.goes_back, self.scanned, bounds, places);
        page.damaged = joined(self.damaged);
        page.keep(count);
        page
    }
}

/// Joins neighbouring ranges, which several reads have found.
fn joined(mut damaged: Vec<Damage>) -> Vec<Damage> {
    damaged.sort_by_key(|damage| (damage.partition, damage.offsets.start));
    damaged.dedup_by(|next, before| {
        let follows = next.partition == before.partition && next.offsets.start <= before.offsets.end;
        if follows {
            before.offsets.end = before.offsets.end.max(next.offsets.end);
        }
        follows
    });
    damaged
}

/// Bytes of a record in memory.
pub(crate) fn size(record: &ConsumerRecord) -> usize {
    let len = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers = record.headers.iter().map(|(name, value)| name.len() + len(value));
    len(&record.key) + len(&record.value) + headers.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbouring_damage_is_one_range() {
        let damage = |partition, offsets| Damage { partition, offsets, cause: "c".to_owned() };
        let found = vec![damage(0, 5..9), damage(1, 9..12), damage(0, 2..5), damage(0, 11..12)];
        assert_eq!(joined(found), [damage(0, 2..9), damage(0, 11..12), damage(1, 9..12)]);
    }
}

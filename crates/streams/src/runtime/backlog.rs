//! [`Backlogs`]: makes the writers of a repartition topic wait for its readers, which may run in other instances.
//!
//! A backlog is the distance from the committed offsets to the end of the topic, times the average size of the records
//! that this instance has written, plus what it has written since it read those offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::end_offsets::EndOffsets;
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::time;

use super::application::Application;
use crate::{OutputRecord, Subtopology};

/// The backlog that a topic may have, apart from the records whose commit is not due yet.
const BASE_BYTES: u64 = 64 << 20;
/// Readers show their progress only when they commit. Up to this rate per second, that makes no writer wait.
const FULL_RATE: u64 = 256 << 20;
/// A smaller limit would let a writer do too little for each commit of its readers.
const MIN_BYTES: u64 = 256 << 10;
/// The bytes of a record in a log beside its key, its value and its headers.
const RECORD_OVERHEAD: usize = 12;
/// The average size follows about this many bytes of recent records.
const SAMPLE_BYTES: u64 = 64 << 20;
/// The limits of the time between two measurements, which otherwise is the commit interval.
const MIN_INTERVAL: Duration = Duration::from_millis(50);
const MAX_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
struct Backlog {
    topic: String,
    /// The sub-topologies that wait for the readers of the topic.
    writers: BTreeSet<i32>,
    /// The unread offsets at the last measurement.
    offsets: u64,
    /// The bytes that this instance has written since then.
    unmeasured: u64,
    sample_bytes: u64,
    sample_records: u64,
}

impl Backlog {
    fn bytes(&self) -> u64 {
        let average = self.sample_bytes.checked_div(self.sample_records).unwrap_or(0);
        self.offsets.saturating_mul(average).saturating_add(self.unmeasured)
    }

    fn add(&mut self, bytes: u64, records: u64) {
        if self.sample_bytes > SAMPLE_BYTES && self.sample_records > 1 {
            (self.sample_bytes, self.sample_records) = (self.sample_bytes / 2, self.sample_records / 2);
        }
        self.unmeasured += bytes;
        self.sample_bytes += bytes;
        self.sample_records += records;
    }
}

/// The unread records of the repartition topics of an application.
#[derive(Debug)]
pub(crate) struct Backlogs {
    topics: Vec<Backlog>,
    /// The most bytes for each topic while space is ample.
    max_bytes: u64,
}

impl Backlogs {
    pub(super) fn new(subtopologies: &[Subtopology], commit_interval: Duration) -> Self {
        let mut edges = Vec::new();
        for reader in subtopologies {
            for topic in &reader.repartition_source_topics {
                let writers = subtopologies.iter().filter(|found| found.repartition_sink_topics.contains(&topic.name));
                edges.extend(writers.map(|writer| (writer.id, reader.id, topic.name.as_str())));
            }
        }
        let uncommitted =
            u64::try_from(commit_interval.as_millis()).unwrap_or(u64::MAX).saturating_mul(FULL_RATE / 1000);
        Self { topics: without_cycles(&edges), max_bytes: BASE_BYTES.saturating_add(uncommitted) }
    }

    /// Counts records that are about to be written. Returns the bytes of all of them, whatever their topics.
    pub(super) fn count(&mut self, records: &[OutputRecord]) -> u64 {
        let mut total = 0;
        for run in records.chunk_by(|one, next| std::sync::Arc::ptr_eq(&one.topic, &next.topic)) {
            let bytes = run.iter().map(size).sum::<usize>() as u64;
            total += bytes;
            if let Some(backlog) = self.topics.iter_mut().find(|backlog| *backlog.topic == *run[0].topic) {
                backlog.add(bytes, run.len() as u64);
            }
        }
        total
    }

    /// The sub-topologies that must wait, and whether a measurement is due. `total_bytes` limits all topics together.
    pub(super) fn waiting(&self, total_bytes: u64) -> (BTreeSet<i32>, bool) {
        let limit = (total_bytes / self.topics.len().max(1) as u64).clamp(MIN_BYTES, self.max_bytes);
        let full = self.topics.iter().filter(|backlog| backlog.bytes() > limit);
        let waiting = BTreeSet::from_iter(full.flat_map(|backlog| &backlog.writers).copied());
        let is_due = !waiting.is_empty() || self.topics.iter().any(|backlog| backlog.unmeasured > limit / 8);
        (waiting, is_due)
    }
}

fn size(record: &OutputRecord) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers: usize = record.headers.iter().map(|(name, value)| name.len() + length(value)).sum();
    RECORD_OVERHEAD + length(&record.key) + length(&record.value) + headers
}

/// The topics of edges from a writer to a reader. It omits each edge that would close a cycle, as in a foreign-key
/// join, so that some task can always run.
fn without_cycles(edges: &[(i32, i32, &str)]) -> Vec<Backlog> {
    let (mut kept, mut topics) = (Vec::<(i32, i32)>::new(), BTreeMap::<&str, BTreeSet<i32>>::new());
    for &(writer, reader, topic) in edges {
        let (mut awaited, mut open) = (BTreeSet::new(), vec![reader]);
        while let Some(next) = open.pop() {
            if awaited.insert(next) {
                open.extend(kept.iter().filter(|(from, _)| *from == next).map(|(_, to)| *to));
            }
        }
        if !awaited.contains(&writer) {
            kept.push((writer, reader));
            topics.entry(topic).or_default().insert(writer);
        }
    }
    let backlog = |(topic, writers): (&str, _)| Backlog { topic: topic.to_owned(), writers, ..Backlog::default() };
    topics.into_iter().map(backlog).collect()
}

/// Measures the backlogs whenever a thread asks for it. Never returns.
pub(super) async fn watch(application: &Application) {
    let (admin, mut end_offsets) = (Admin::with_cluster(application.cluster.clone()), EndOffsets::default());
    loop {
        application.wants_backlogs.notified().await;
        if let Err(error) = Box::pin(measure(application, &admin, &mut end_offsets)).await
            && application.log_limit.allow("backlog").is_some()
        {
            let application = &application.config.application_id;
            tracing::warn!(application, %error, "cannot measure the unread records of repartition topics; their writers may wait");
        }
        time::sleep(application.config.commit_interval().clamp(MIN_INTERVAL, MAX_INTERVAL)).await;
    }
}

async fn measure(application: &Application, admin: &Admin, end_offsets: &mut EndOffsets) -> Result<(), Error> {
    let (view, mut partitions, mut measured) = (admin.cluster().view(), Vec::new(), Vec::new());
    for backlog in &application.backlogs.lock().topics {
        let known = view.topic(&backlog.topic).into_iter().flat_map(|topic| &topic.partitions);
        partitions.extend(known.map(|known| TopicPartition::new(&*backlog.topic, known.partition)));
        measured.push(backlog.unmeasured);
    }
    let ends = end_offsets.poll(admin.cluster(), &partitions).await;
    let committed = admin.group_offsets(&application.config.application_id).await?;
    let mut unread = BTreeMap::<&str, u64>::new();
    // A partition that does not answer accepts no records either.
    for (tp, end) in ends.iter().filter_map(|(tp, end)| Some((tp, end.as_ref().ok()?.offset))) {
        let offsets = end - committed.get(tp).map_or(0, |at| at.offset);
        *unread.entry(&tp.topic).or_default() += u64::try_from(offsets).unwrap_or(0);
    }
    for (backlog, measured) in application.backlogs.lock().topics.iter_mut().zip(measured) {
        backlog.offsets = unread.get(&*backlog.topic).copied().unwrap_or(0);
        backlog.unmeasured -= measured;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_reader_can_run_whichever_topics_are_full() {
        const PARTS: i32 = 3;
        let names = Vec::from_iter((0..PARTS * PARTS).map(|number| number.to_string()));
        // All graphs of three sub-topologies, also with loops.
        for graph in 0..1 << (PARTS * PARTS) {
            let numbered = (0..).zip(&names).filter(|(number, _)| graph & (1 << number) != 0);
            let edges = Vec::from_iter(numbered.map(|(number, name)| (number / PARTS, number % PARTS, name.as_str())));
            let mut waits = without_cycles(&edges);
            if edges.iter().all(|(writer, reader, _)| writer < reader) {
                assert_eq!(waits.len(), edges.len(), "without a cycle, every writer waits");
            }
            while !waits.is_empty() {
                let reader = |backlog: &Backlog| backlog.topic.parse::<i32>().unwrap() % PARTS;
                let runs = |part| waits.iter().all(|backlog| !backlog.writers.contains(&part));
                let drained = waits.iter().position(|backlog| runs(reader(backlog)));
                waits.remove(drained.unwrap_or_else(|| panic!("deadlock in {edges:?}")));
            }
        }
    }

    #[test]
    fn a_writer_waits_by_the_bytes_of_unread_and_unmeasured_records() {
        let mut backlogs = Backlogs { topics: without_cycles(&[(0, 1, "a"), (1, 2, "b")]), max_bytes: BASE_BYTES };
        backlogs.topics[1].add(1 << 20, 1 << 10);
        assert_eq!(backlogs.waiting(u64::MAX), ([].into(), false));
        assert_eq!(backlogs.waiting(4 << 20), ([].into(), true));
        assert_eq!(backlogs.waiting(1 << 20), ([1].into(), true));
        (backlogs.topics[1].unmeasured, backlogs.topics[1].offsets) = (0, 64 << 10);
        assert_eq!(backlogs.waiting(u64::MAX), ([].into(), false));
        backlogs.topics[1].offsets += 1;
        assert_eq!(backlogs.waiting(u64::MAX), ([1].into(), true));
    }
}

//! [`Queue`]: the events that have not been written yet.

use std::collections::BTreeMap;
use std::mem::take;

use crate::event::{Action, Event, Kind, Series};

/// Maximum size of the unwritten lines of one series, in bytes. Further events are counted as dropped.
pub(crate) const MAX_UNWRITTEN: usize = if cfg!(test) { 64 << 10 } else { 8 << 20 };
/// Maximum size of the events whose repetitions are counted, in bytes. A full table is written and cleared.
pub(crate) const MAX_COUNTED: usize = if cfg!(test) { 4 << 10 } else { 2 << 20 };
/// Maximum size of the running changes that are saved for crash recovery, in bytes.
pub(crate) const MAX_RUNNING: usize = if cfg!(test) { 4 << 10 } else { 1 << 20 };

/// Occurrences that no line contains yet.
#[derive(Debug, Default)]
struct Tally {
    count: u64,
    first_ms: i64,
    last_ms: i64,
}

impl Tally {
    fn add(&mut self, count: u64, first_ms: Option<i64>, time_ms: i64) {
        let first_ms = first_ms.unwrap_or(time_ms);
        if self.count == 0 || first_ms < self.first_ms {
            self.first_ms = first_ms;
        }
        (self.count, self.last_ms) = (self.count.saturating_add(count), time_ms);
    }

    fn apply(&self, event: Event) -> Event {
        let first_time_ms = Some(self.first_ms).filter(|first| *first < self.last_ms);
        Event { count: self.count, time_ms: self.last_ms, first_time_ms, ..event }
    }
}

/// The events that have not been written yet.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    unwritten: [String; Series::ALL.len()],
    dropped: [Tally; Series::ALL.len()],
    /// Repetitions, by the line of the event without its time and count.
    counted: BTreeMap<(Series, String), Tally>,
    counted_bytes: usize,
    /// The lines of the changes that are running, by ID.
    running: BTreeMap<u64, String>,
    /// Increases whenever there is something new to write.
    pub(crate) version: u64,
    pub(crate) total: u64,
    pub(crate) total_dropped: u64,
    /// Whether each line also goes to the server log.
    pub(crate) is_logged: bool,
}

impl Queue {
    /// Adds a line.
    pub(crate) fn push(&mut self, series: Series, event: &Event) {
        let (line, unwritten) = (event.line(), &mut self.unwritten[series as usize]);
        self.version += 1;
        self.total = self.total.saturating_add(event.count);
        if self.is_logged {
            log_lines(&line);
        }
        if unwritten.len() + line.len() <= MAX_UNWRITTEN {
            unwritten.push_str(&line);
        } else {
            self.dropped[series as usize].add(event.count, event.first_time_ms, event.time_ms);
            self.total_dropped = self.total_dropped.saturating_add(event.count);
        }
    }

    /// Adds a line for the first occurrence of an event, and counts the later ones.
    pub(crate) fn count(&mut self, series: Series, mut event: Event) {
        let (time_ms, count) = (take(&mut event.time_ms), take(&mut event.count));
        let first_time_ms = event.first_time_ms.take();
        let key = (series, event.line());
        if let Some(tally) = self.counted.get_mut(&key) {
            return tally.add(count, first_time_ms, time_ms);
        }
        if self.counted_bytes + key.1.len() > MAX_COUNTED {
            self.push_counts();
        }
        self.counted_bytes += key.1.len();
        self.counted.insert(key, Tally::default());
        self.push(series, &Event { time_ms, count, first_time_ms, ..event });
    }

    /// Adds a line for each event that was repeated, and starts counting again.
    pub(crate) fn push_counts(&mut self) {
        self.counted_bytes = 0;
        for ((series, line), tally) in take(&mut self.counted).into_iter().filter(|(_, tally)| tally.count > 0) {
            match serde_json::from_str(&line) {
                Ok(event) => self.push(series, &tally.apply(event)),
                Err(_) => self.dropped[series as usize].add(tally.count, Some(tally.first_ms), tally.last_ms),
            }
        }
    }

    /// The lines that have not been written.
    pub(crate) fn unwritten(&self, series: Series) -> &str {
        &self.unwritten[series as usize]
    }

    /// Removes lines that have been written, and then reports the events that had no space.
    pub(crate) fn consume(&mut self, series: Series, bytes: usize) {
        let mut rest = self.unwritten[series as usize].split_off(bytes);
        if rest.len() <= MAX_UNWRITTEN / 2
            && let Some(gap) = self.gap(series)
        {
            rest.push_str(&gap.line());
            self.dropped[series as usize] = Tally::default();
        }
        self.unwritten[series as usize] = rest;
    }

    /// The dropped events that no line reports yet.
    pub(crate) fn gap(&self, series: Series) -> Option<Event> {
        let dropped = Some(&self.dropped[series as usize]).filter(|dropped| dropped.count > 0)?;
        let action = Action::new("DropEvents", "AuditLog", series.name());
        let error = Some(format!("the queue for {} was full", series.description()));
        Some(dropped.apply(Event { kind: Kind::Gap, action, error, ..Event::default() }))
    }

    /// Saves the lines of a change that is about to start, and returns its ID.
    pub(crate) fn start(&mut self, lines: String) -> u64 {
        self.version += 1;
        if self.running.values().map(String::len).sum::<usize>() < MAX_RUNNING {
            self.running.insert(self.version, lines);
        }
        self.version
    }

    pub(crate) fn finish(&mut self, id: u64) {
        self.version += 1;
        self.running.remove(&id);
    }

    pub(crate) fn running(&self) -> String {
        self.running.values().map(String::as_str).collect()
    }
}

/// Copies events to the server log.
pub(crate) fn log_lines(lines: &str) {
    lines.lines().for_each(|entry| tracing::info!(event = "audit", %entry, "audit event"));
}

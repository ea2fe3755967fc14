//! Searches the files of a node, and merges the results of several nodes.

use std::collections::BTreeMap;

use ottla_env::fs;
use serde::{Deserialize, Serialize};

use crate::event::{Event, Kind, OTHERS, Outcome, Series};
use crate::files::Segment;

/// The number of events that a search returns by default.
pub const DEFAULT_LIMIT: usize = 100;
/// The maximum number of events that a search returns.
pub const MAX_LIMIT: usize = 10_000;
/// Maximum size of the events that a search returns from one series, in bytes.
pub(crate) const MAX_FOUND: usize = if cfg!(test) { 256 << 10 } else { 4 << 20 };
/// Maximum number of warnings from one series.
pub(crate) const MAX_WARNINGS: usize = 10;
/// A controller's event is a copy of a broker's if their times differ by at most this many milliseconds.
const COPY_WINDOW_MS: u64 = 60_000;

/// A request to the audit log of a broker.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Searches all nodes.
    SearchCluster(Query),
    /// Searches the node that receives the request.
    SearchNode(Query),
    /// Stores events of a standalone server, given as JSON lines.
    Append(String),
}

/// The conditions of a search. Unknown conditions are rejected, because ignoring them would give a wrong answer.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Query {
    /// The category; `None` for all.
    pub kind: Option<Kind>,
    /// The name of the resource in any case, or a prefix followed by `*`. `TYPE:` may precede it.
    pub resource: Option<String>,
    /// The principal, with or without `User:`.
    pub principal: Option<String>,
    /// A part of the name of the operation, in any case.
    pub operation: Option<String>,
    /// The result.
    pub outcome: Option<Outcome>,
    /// The earliest time, inclusive.
    pub since_ms: Option<i64>,
    /// The latest time, inclusive.
    pub until_ms: Option<i64>,
    /// The maximum number of events. The newest ones are returned.
    pub limit: Option<usize>,
}

impl Query {
    fn limit(&self) -> usize {
        self.limit.unwrap_or(DEFAULT_LIMIT).min(MAX_LIMIT)
    }

    fn overlaps(&self, event: &Event) -> bool {
        self.since_ms.is_none_or(|since| event.time_ms >= since)
            && self.until_ms.is_none_or(|until| event.first_time_ms.unwrap_or(event.time_ms) <= until)
    }

    /// Whether an event may match, but lacks the name that this query asks for.
    fn may_miss(&self, event: &Event) -> bool {
        event.action.resource == OTHERS
            && event.outcome != Outcome::Unknown
            && (self.resource.is_some() || self.principal.is_some() && event.principal.ends_with(OTHERS))
            && self.kind.is_none_or(|kind| kind == event.kind)
            && self.overlaps(event)
    }

    fn matches(&self, event: &Event) -> bool {
        let Event { action, principal, .. } = event;
        let is_named = |name: &str| match name.strip_suffix('*') {
            Some(prefix) => action.resource.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix)),
            None => action.resource.eq_ignore_ascii_case(name),
        };
        let is_resource = |text: &str| {
            let typed = text
                .split_at_checked(action.resource_type.len())
                .filter(|(kind, _)| kind.eq_ignore_ascii_case(&action.resource_type));
            is_named(text) || typed.and_then(|(_, rest)| rest.strip_prefix(':')).is_some_and(is_named)
        };
        let is_principal = |name: &str| principal == name || principal.strip_prefix("User:") == Some(name);
        // `DeleteTopics` also finds the console's `delete_topic`.
        let letters = |name: &str| name.replace('_', "").to_lowercase();
        let is_operation = |part: &str| {
            part.len() <= 2 * action.operation.len()
                && letters(&action.operation).contains(letters(part).trim_end_matches('s'))
        };
        self.overlaps(event)
            && self.kind.is_none_or(|kind| kind == event.kind)
            && self.outcome.is_none_or(|outcome| outcome == event.outcome)
            && self.resource.as_deref().is_none_or(is_resource)
            && self.principal.as_deref().is_none_or(is_principal)
            && self.operation.as_deref().is_none_or(is_operation)
    }
}

/// A reason why a result may lack events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// The node that is affected.
    pub node: i32,
    /// A stable name for the reason, as in a diagnostic. It is empty if a node of an earlier release has sent it.
    #[serde(default)]
    pub code: String,
    /// The reason.
    pub message: String,
    /// Only events up to this time are affected.
    pub until_ms: Option<i64>,
}

/// The result of a search.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The newest matching events, oldest first.
    pub events: Vec<Event>,
    /// Whether more events match.
    pub truncated: bool,
    /// Events that were deleted, dropped or damaged.
    pub warnings: Vec<Warning>,
    /// The nodes that could not be searched.
    pub unavailable: Vec<Warning>,
}

impl Report {
    /// The result for a node that could not be searched.
    #[must_use]
    pub fn unavailable(node: i32, message: String) -> Self {
        Self {
            unavailable: vec![Warning { node, code: "node_unavailable".to_owned(), message, until_ms: None }],
            ..Self::default()
        }
    }

    /// Adds another result, and keeps the newest events.
    pub fn merge(&mut self, other: Self, query: &Query) {
        self.events.extend(other.events);
        for warning in other.warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
        self.unavailable.extend(other.unavailable);
        self.truncated |= other.truncated;
        // Up to half of the events are copies, which `finish` removes.
        self.keep_newest(2 * query.limit());
    }

    /// Removes the events of controllers that a broker has recorded too, and applies the limit.
    pub fn finish(&mut self, query: &Query) {
        let key = |event: &Event| {
            let names = [&event.principal, &event.action.operation, &event.action.resource].map(String::clone);
            (names, event.address, event.outcome)
        };
        let mut originals: BTreeMap<_, Vec<i64>> = BTreeMap::new();
        for event in self.events.iter().filter(|event| !event.forwarded && event.reported_by.is_none()) {
            originals.entry(key(event)).or_default().push(event.time_ms);
        }
        let mut take_original = |copy: &Event| {
            let times = originals.get_mut(&key(copy))?;
            let at = times.iter().position(|time| time.abs_diff(copy.time_ms) <= COPY_WINDOW_MS)?;
            Some(times.remove(at))
        };
        self.events.retain(|event| !event.forwarded || take_original(event).is_none());
        self.keep_newest(query.limit());
    }

    fn keep_newest(&mut self, limit: usize) {
        self.events.sort_by_key(|event| event.time_ms);
        // Several series report the same gap.
        self.events.dedup_by(|later, earlier| later.kind == Kind::Gap && later == earlier);
        self.truncated |= self.events.len() > limit;
        self.events.drain(..self.events.len().saturating_sub(limit));
    }
}

/// Searches one series, newest line first.
struct Scan<'q> {
    query: &'q Query,
    node: i32,
    report: Report,
    found_bytes: usize,
    oldest_ms: Option<i64>,
}

impl Scan<'_> {
    fn warn(&mut self, code: &str, message: String, until_ms: Option<i64>) {
        let is_relevant = until_ms.zip(self.query.since_ms).is_none_or(|(until, since)| until >= since);
        let warnings = &mut self.report.warnings;
        if is_relevant && warnings.len() < MAX_WARNINGS && warnings.iter().all(|known| known.message != message) {
            warnings.push(Warning { node: self.node, code: code.to_owned(), message, until_ms });
        }
    }

    fn read(&mut self, name: &str, lines: &[u8]) {
        for line in lines.rsplit(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let Ok(event) = serde_json::from_slice::<Event>(line) else {
                self.warn("file_damaged", format!("{name} contains a damaged line"), self.oldest_ms);
                continue;
            };
            self.oldest_ms = Some(event.time_ms);
            if event.kind == Kind::Gap {
                let cause = event.error.as_deref().unwrap_or_default();
                self.warn("events_missing", format!("events may be missing: {cause}"), Some(event.time_ms));
            }
            if event.action.resource == OTHERS && event.outcome == Outcome::Unknown {
                let message =
                    format!("an interrupted request of {} had more resources than were recorded", event.principal);
                self.warn("events_merged", message, Some(event.time_ms));
            }
            if self.query.may_miss(&event) {
                let message = format!("some events exceeded a limit, and were recorded under the name {OTHERS}");
                self.warn("events_merged", message, Some(event.time_ms));
            }
            if self.query.matches(&event) {
                self.found_bytes += line.len();
                if self.found_bytes > MAX_FOUND {
                    self.warn(
                        "result_truncated",
                        "the result reached its size limit, and omits older events".to_owned(),
                        Some(event.time_ms),
                    );
                }
                if self.report.events.len() >= self.query.limit() || self.found_bytes > MAX_FOUND {
                    self.report.truncated = true;
                    return;
                }
                self.report.events.push(event);
            }
        }
    }

    fn read_file(&mut self, segment: &Segment) {
        let name = segment.path.display().to_string();
        match fs::read(&segment.path) {
            Err(error) => self.warn("file_unreadable", format!("cannot read {name}: {error}"), self.oldest_ms),
            Ok(mut content) => {
                if (content.len() as u64) < segment.bytes {
                    self.warn("file_damaged", format!("{name} was truncated by another program"), self.oldest_ms);
                }
                // Later lines were still in the queue when the search started.
                content.truncate(usize::try_from(segment.bytes).unwrap_or(usize::MAX));
                self.read(&name, &content);
            }
        }
    }
}

/// Searches the files and the unwritten lines of a series. It blocks.
pub(crate) fn scan(query: &Query, node: i32, series: Series, segments: &[Segment], unwritten: &str) -> Report {
    let mut scan = Scan { query, node, report: Report::default(), found_bytes: 0, oldest_ms: None };
    scan.read("the queue", unwritten.as_bytes());
    for (at, segment) in segments.iter().enumerate().rev() {
        if scan.report.truncated {
            break;
        }
        scan.read_file(segment);
        let expected = segments[..at].last().map_or(0, |previous| previous.number + 1);
        if segment.number != expected && !scan.report.truncated {
            scan.warn("events_deleted", format!("older {} have been deleted", series.description()), scan.oldest_ms);
        }
    }
    scan.report.events.reverse();
    scan.report
}

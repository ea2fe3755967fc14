//! Reports the watermark of a query, and its late and future records.

use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::Diagnostic;
use ottla_streams::RecordCounts;
use ottla_streams::runtime::EventTimeStatus;
use serde_json::{Value as Json, json};

use super::engine::Engine;
use super::warnings::count_warnings;

impl Engine {
    /// A materialized view has counts even without windows.
    fn event_time(&self, id: &str) -> Option<EventTimeStatus> {
        let running = self.queries.get(id)?;
        let streams = running.streams.as_ref().ok()?;
        let of_view = || EventTimeStatus { counts: streams.committed_counts(), ..EventTimeStatus::default() };
        streams.event_time().or_else(|| running.query.plan.is_view().then(of_view))
    }

    /// The member `eventTime` of a query with windows.
    pub(super) fn describe_event_time(&self, id: &str, actor: &Actor) -> Option<Json> {
        let EventTimeStatus { counts, watermark_ms, held_by, .. } =
            self.queries.get(id)?.streams.as_ref().ok()?.event_time()?;
        let internal = format!("{}-", self.queries.get(id)?.query.application());
        // An upstream query can read topics that the user may not see.
        let visible =
            held_by.filter(|tp| tp.topic.starts_with(&internal) || actor.sees(Operation::Describe, &tp.topic));
        Some(json!({
            "lateRecords": counts.map(|counts| counts.late),
            "futureRecords": counts.map(|counts| counts.future),
            "watermark": watermark_ms,
            "heldBy": visible.map(|tp| json!({ "topic": *tp.topic, "partition": tp.partition })),
        }))
    }

    /// The warnings in the status of a query. They cover all servers.
    pub(super) fn event_time_warnings(&self, id: &str) -> Vec<Diagnostic> {
        let Some(EventTimeStatus { counts, error, is_held_offline, .. }) = self.event_time(id) else {
            return Vec::new();
        };
        // The cause can name the topics and groups of other queries.
        let problem = match error {
            Some(_) => Some("the watermark and the count of late records are outdated"),
            None => is_held_offline.then_some("windows stay open because a partition is offline"),
        };
        let message = problem.map(|problem| format!("{id}: {problem}. See the server log"));
        let outdated = message.map(|message| Diagnostic::warning("watermark_outdated", id, message));
        count_warnings(id, counts.unwrap_or_default()).into_iter().chain(outdated).collect()
    }

    /// Warnings about the late and future records of the queries upstream of a topic.
    pub(super) fn late_warnings(&self, topic: &str, actor: &Actor) -> Vec<Diagnostic> {
        let state = self.journal.state();
        let warnings = |id: &String| {
            let counts = self.event_time(id)?.counts?;
            (counts != RecordCounts::default() && state.sees_query(actor, id)).then(|| count_warnings(id, counts))
        };
        self.queries.upstream.of(&state, topic).iter().filter_map(warnings).flatten().collect()
    }
}

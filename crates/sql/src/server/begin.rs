//! Where the streams of a new query begin: at the ends that their topics have when its statement is answered. The query
//! itself starts later, on any server.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, TopicPartition};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time;
use ottla_streams::runtime::InitialTopic;

use super::metastore::Metastore;
use crate::ast::SourceKind;
pub(super) use crate::planner::BEGIN;
use crate::planner::{Begin, QueryPlan, Settings, Topics};

/// How long the ends count. An older query without committed offsets has run before: the cluster has forgotten them
/// (`offsets.retention.minutes`), and the query must not count its rows again.
const MAX_AGE_MS: i64 = 24 * 60 * 60 * 1000;
/// How long a statement waits for partitions without a leader. It outlasts the fencing of a broker.
const LEADER_TIMEOUT: Duration = Duration::from_secs(15);

/// The ends of the topics that a query reads, as a property. `None` if they are unknown.
pub(super) async fn ends(admin: &Admin, query: &QueryPlan, topics: &Topics) -> Option<String> {
    let mut wanted = BTreeMap::new();
    for topic in query.topics() {
        let partitions = 0..topics.get(&topic)?.partitions;
        wanted.extend(partitions.map(|number| (TopicPartition::new(topic.as_str(), number), OffsetSpec::Latest)));
    }
    let found = match time::timeout(LEADER_TIMEOUT, admin.list_offsets(&wanted)).await {
        Ok(Ok(found)) => Ok(found),
        Ok(Err(_)) | Err(_) => admin.list_offsets_once(&wanted).await,
    };
    match found {
        Ok(found) => {
            let end = |tp: &TopicPartition| Some(found.get(tp)?.as_ref().ok()?.offset);
            let mut begin = Begin::new(time::wall_clock_ms(), wanted.keys().map(|tp| (&*tp.topic, end(tp))));
            let view = admin.cluster().view();
            let known = query.topics().into_iter().filter_map(|topic| Some((view.topic(&topic)?.id, topic)));
            begin.topic_ids =
                known.filter(|(id, _)| !id.is_zero()).map(|(id, topic)| (topic, id.to_string())).collect();
            serde_json::to_string(&begin).ok()
        }
        Err(error) => {
            tracing::warn!(%error, "the new query will read from the end offsets of its topics at the time it starts");
            None
        }
    }
}

/// Whether a query starts at the end of a source for which it has no committed offsets.
pub(super) fn is_latest(settings: &Settings, kind: SourceKind) -> bool {
    let reset = settings.get("auto.offset.reset").or_else(|| settings.get("ksql.streams.auto.offset.reset"));
    match reset.map(str::to_lowercase).as_deref() {
        Some("earliest") => false,
        Some("latest") => true,
        _ => kind == SourceKind::Stream,
    }
}

/// The warning for a new query that starts at the latest offsets, if they were not stored with its statement.
pub(super) fn warning(state: &Metastore, id: &str) -> Option<Diagnostic> {
    let settings = &state.queries.get(id)?.settings;
    let mut sources = state.catalog.queries().get(id)?.sources.iter().filter_map(|name| state.catalog.source(name));
    let begin = Begin::of(settings);
    let is_unknown = |topic: &str| begin.as_ref().is_none_or(|begin| begin.partial_ends.contains_key(topic));
    sources.any(|source| is_latest(settings, source.kind) && is_unknown(&source.topic.name)).then(|| {
        let message = format!(
            "{id} may miss rows that are written before it has started, because the end offsets of its sources are \
             unavailable or exceed the command topic's max.message.bytes"
        );
        Diagnostic::warning("start_unknown", id, message)
            .with_remedy("With auto.offset.reset=earliest, a query reads all rows.")
    })
}

/// The warning for a new query that omits the existing records of a stream only because that is the default.
pub(super) fn omission_warning(state: &Metastore, id: &str, settings: &Settings) -> Option<Diagnostic> {
    let query = state.queries.get(id).filter(|query| !query.plan.is_view())?;
    if settings.get("auto.offset.reset").or_else(|| settings.get("ksql.streams.auto.offset.reset")).is_some() {
        return None;
    }
    let ends = Vec::from_iter(Begin::of(&query.settings)?.offsets());
    let mut sources = state.catalog.queries().get(id)?.sources.iter().filter_map(|name| state.catalog.source(name));
    let has_records = |topic: &str| ends.iter().any(|(tp, end)| *tp.topic == *topic && *end > 0);
    let stream = sources.find(|source| source.kind == SourceKind::Stream && has_records(&source.topic.name))?;
    let message = format!("{id} omits the existing records of {}", stream.name);
    let remedy = "To include them, run SET 'auto.offset.reset'='earliest'; before you create the query.";
    Some(Diagnostic::warning("existing_records_omitted", id, message).with_remedy(remedy))
}

/// Whether a query was created within the last minute.
pub(super) fn is_recent(settings: &Settings) -> bool {
    Begin::of(settings).is_some_and(|begin| time::wall_clock_ms().abs_diff(begin.at_ms) < 60_000)
}

/// The offsets of the property, unless they are too old.
pub(super) fn read(settings: &Settings, now_ms: i64) -> BTreeMap<TopicPartition, i64> {
    let begin = Begin::of(settings).filter(|begin| now_ms.saturating_sub(begin.at_ms) < MAX_AGE_MS);
    begin.into_iter().flat_map(Begin::offsets).collect()
}

/// The source topics as they were when the statement was answered.
pub(super) fn topics(settings: &Settings) -> BTreeMap<String, InitialTopic> {
    let Some(Begin { ends, partial_ends, topic_ids, .. }) = Begin::of(settings) else { return BTreeMap::new() };
    let complete = ends.into_iter().map(|(topic, ends)| (topic, ends.len()));
    let counts = complete.chain(partial_ends.into_iter().map(|(topic, ends)| (topic, ends.len())));
    let initial = counts.map(|(topic, count)| {
        let id = topic_ids.get(&topic).and_then(|id| id.parse().ok());
        (topic, InitialTopic { id, partitions: i32::try_from(count).unwrap_or(i32::MAX) })
    });
    initial.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_have_their_own_ends_for_a_day() {
        let settings = Settings::from_iter([(BEGIN, r#"{"atMs":1000,"ends":{"orders":[12,7]}}"#)]);
        let offsets = [(TopicPartition::new("orders", 0), 12), (TopicPartition::new("orders", 1), 7)];
        assert_eq!(read(&settings, 2_000), offsets.into());
        assert!(read(&settings, 1_000 + MAX_AGE_MS).is_empty(), "its committed offsets have expired");
        assert!(read(&Settings::default(), 0).is_empty());
    }

    #[test]
    fn an_offline_partition_does_not_discard_the_ends_of_the_others() {
        let begin = Begin::new(1, [("a", Some(3)), ("b", None), ("b", Some(5))].into_iter());
        let text = serde_json::to_string(&begin).unwrap();
        assert_eq!(text, r#"{"atMs":1,"ends":{"a":[3]},"partialEnds":{"b":[null,5]}}"#);
        let offsets = [(TopicPartition::new("a", 0), 3), (TopicPartition::new("b", 1), 5)];
        assert_eq!(read(&Settings::from_iter([(BEGIN, text.as_str())]), 1), offsets.into());
    }
}

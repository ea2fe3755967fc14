//! Detects that the state of a persistent query was built from a topic that has since been recreated.
//!
//! The IDs of such topics are stored with the statement, because deleting a topic also deletes its committed offsets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Cluster;
use ottla_client::cluster::TopicView;
use ottla_env::diagnostic::Diagnostics;
use ottla_env::time;
use ottla_streams::runtime::RuntimeError;
use serde::{Deserialize, Serialize};

use super::running::Running;
use crate::ast::SourceKind;
use crate::planner::{Operation, QueryPlan, Settings, Step};

/// The property with the JSON of [`StateSources`].
const PROPERTY: &str = "ksql.ottla.state.sources";
/// How long a statement waits for the topic IDs.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The topics from which a query builds its state.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct StateSources {
    cluster: Option<String>,
    /// The ID of each topic, once it is known. A topic is removed when it has been reported.
    topics: BTreeMap<String, Option<String>>,
}

impl StateSources {
    /// Without stored IDs, the first ones that [`Self::recreated`] sees count as the original ones.
    pub(super) fn of(plan: &QueryPlan, settings: Option<&Settings>) -> Self {
        let stored = settings.and_then(|settings| serde_json::from_str(settings.get(PROPERTY)?).ok());
        let mut sources: Self = stored.unwrap_or_default();
        sources.add(&plan.steps, false);
        // All sources of a view reach its rows, and only its topic has them.
        if let Some(topic) = plan.view_topic() {
            plan.topics()
                .into_iter()
                .chain([topic.clone()])
                .for_each(|topic| _ = sources.topics.entry(topic).or_default());
        }
        sources
    }

    /// Adds a topic whose ID is not stored.
    pub(super) fn with(mut self, topic: Option<String>) -> Self {
        self.topics.extend(topic.map(|topic| (topic, None)));
        self
    }

    /// Adds the tables below a step, and the streams whose rows reach an aggregation or a stream-stream join.
    fn add(&mut self, step: &Step, reaches_state: bool) {
        if let Operation::Source(source) = &step.operation
            && (reaches_state || source.kind == SourceKind::Table)
        {
            self.topics.entry(source.topic.name.clone()).or_default();
        }
        let has_state = matches!(step.operation, Operation::Aggregate { .. } | Operation::Join { within: Some(_), .. });
        step.inputs().into_iter().for_each(|input| self.add(input, reaches_state || has_state));
    }

    /// Records the IDs that are not known yet.
    fn learn(&mut self, cluster: Option<&str>, current: &[Arc<TopicView>]) {
        // A restore or a cluster link gives the same records other topic IDs.
        if cluster.is_some() && self.cluster.as_deref() != cluster {
            self.cluster = cluster.map(str::to_owned);
            self.topics.values_mut().for_each(|id| *id = None);
        }
        for (name, id) in self.topics.iter_mut().filter(|(_, id)| id.is_none()) {
            *id = id_of(name, current);
        }
    }

    /// The topics that have been recreated. Each is returned once.
    pub(super) fn recreated(&mut self, cluster: Option<&str>, current: &[Arc<TopicView>]) -> Vec<String> {
        self.learn(cluster, current);
        let is_recreated =
            |name: &String, id: &mut Option<String>| id_of(name, current).is_some_and(|now| Some(now) != *id);
        self.topics.extract_if(.., is_recreated).map(|(topic, _)| topic).collect()
    }
}

fn cause(topic: &str) -> String {
    format!("the topic {topic} was recreated. Drop the view, and create it again")
}

/// Why a materialized view must not be read, according to current metadata. It need not have stopped yet.
pub(super) async fn check_view(
    cluster: &Cluster,
    plan: &QueryPlan,
    settings: &Settings,
) -> Result<Option<String>, ottla_client::Error> {
    let mut sources = StateSources::of(plan, Some(settings));
    let current = cluster.describe(&Vec::from_iter(sources.topics.keys().cloned())).await?;
    Ok(sources.recreated(cluster.view().cluster_id.as_deref(), &current).first().map(|topic| cause(topic)))
}

/// Stops a materialized view whose topic or source has been recreated. ksqlDB's queries continue, with a warning.
pub(super) fn handle(running: &Running, topic: &str, diagnostics: &Diagnostics) {
    if running.query.plan.is_view() {
        let cause = cause(topic);
        if let Ok(streams) = &running.streams {
            streams.stop_with(RuntimeError::ShutdownRequested(cause.clone()));
        }
        running.invalid.get_or_init(|| cause);
        return;
    }
    diagnostics.report("source_replaced", topic, |first| {
        let message =
            format!("the topic {topic} was recreated, and results may still include rows of the deleted topic");
        first.with_message(message).with_remedy(
            "To remove them, drop the query with its table or stream and any output topic, and create it again with \
             auto.offset.reset=earliest",
        )
    });
}

fn id_of(name: &str, topics: &[Arc<TopicView>]) -> Option<String> {
    topics.iter().find(|topic| *topic.name == *name && !topic.id.is_zero()).map(|topic| topic.id.to_string())
}

/// The property to store with the statement of a query that has state. `replaced` has the settings of the query whose
/// state it takes over.
pub(super) async fn property(
    cluster: &Cluster,
    plan: &QueryPlan,
    replaced: Option<&Settings>,
) -> Option<(String, String)> {
    let mut sources = StateSources::of(plan, replaced);
    let names = Vec::from_iter(sources.topics.keys().cloned());
    if names.is_empty() {
        return None;
    }
    if let Ok(Ok(current)) = time::timeout(TIMEOUT, cluster.describe(&names)).await {
        sources.learn(cluster.view().cluster_id.as_deref(), &current);
    }
    Some((PROPERTY.to_owned(), serde_json::to_string(&sources).ok()?))
}

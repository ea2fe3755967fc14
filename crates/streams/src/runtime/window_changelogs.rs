//! Retains the changelog of a window for as long as its store does.
//!
//! Changelog records have event timestamps, but brokers delete them by the wall clock, which would lose the open
//! windows of historical input. So the application sets `retention.ms=-1`, and deletes the records of expired windows
//! itself. The topology keeps the value of Kafka Streams, because a group rejects a member whose topology differs.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{ConfigResource, OffsetSpec};
use ottla_client::cluster::ClusterView;
use ottla_client::{Admin, Error, TopicPartition, Uuid};
use ottla_env::time;
use parking_lot::Mutex;

use super::application::Application;
use super::retention::{UNLIMITED, delete_records, set_unlimited};
use crate::topology::ADDITIONAL_RETENTION_MS;
use crate::{Task, Topology};

const PROPERTY: &str = "retention.ms";
/// How long the start of a task waits for the change.
const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The number of end offsets that are remembered per retention period, and in all, for a partition.
const ENDS_PER_RETENTION: i64 = 32;
const MAX_ENDS: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Retention {
    /// No task with this changelog has started here.
    Unknown,
    Unlimited {
        deletion_error: Option<String>,
    },
    /// The brokers delete records by age, for this reason.
    Limited(String),
}

/// The changelogs of windows for which the topology sets no retention.
#[derive(Debug)]
pub(crate) struct WindowChangelogs {
    /// Each with the `retention.ms` that it is created with.
    topics: BTreeMap<String, (i64, Retention)>,
    ends: BTreeMap<TopicPartition, Ends>,
}

/// Earlier end offsets of a partition. A lookup by timestamp is not enough for historical input, because it stops at
/// the first transaction marker, which has the wall-clock time.
#[derive(Debug, Default)]
struct Ends {
    /// The ID of the topic when the task started.
    topic_id: Option<Uuid>,
    /// Each with the newest window before it.
    offsets: VecDeque<(i64, i64)>,
}

impl Ends {
    /// Remembers an offset, unless the previous one is less than `step_ms` older.
    fn add(&mut self, offset: i64, newest_ms: i64, step_ms: i64) {
        if self.offsets.back().is_none_or(|(_, last_ms)| newest_ms.saturating_sub(*last_ms) >= step_ms) {
            self.offsets.truncate(MAX_ENDS - 1);
            self.offsets.push_back((offset, newest_ms));
        }
    }

    /// The highest offset before which all windows precede a time, or 0. Forgets the lower ones.
    fn expire(&mut self, before_ms: i64) -> i64 {
        while self.offsets.get(1).is_some_and(|(_, time_ms)| *time_ms < before_ms) {
            self.offsets.pop_front();
        }
        self.offsets.front().filter(|(_, time_ms)| *time_ms < before_ms).map_or(0, |(offset, _)| *offset)
    }
}

/// The records of a changelog that can be deleted: those before a timestamp, and those before an offset.
pub(crate) struct Expired {
    before_ms: i64,
    offset: i64,
    topic_id: Option<Uuid>,
}

impl WindowChangelogs {
    pub(crate) fn new(topology: &Topology, application_id: &str) -> Self {
        let specs = topology.stores.iter().map(|store| &store.spec).filter(|spec| spec.kind.has_windows());
        let managed = specs.filter(|spec| {
            let deletes = |log: &BTreeMap<_, String>| log.get("cleanup.policy").is_none_or(|p| p.contains("delete"));
            !topology.source_changelogs.contains_key(&spec.name)
                && spec.log.as_ref().is_some_and(|log| !log.contains_key(PROPERTY) && deletes(log))
        });
        let topics = managed.filter_map(|spec| {
            let initial_ms = spec.kind.retention_ms().saturating_add(ADDITIONAL_RETENTION_MS);
            Some((topology.changelog(spec, application_id)?, (initial_ms, Retention::Unknown)))
        });
        Self { topics: topics.collect(), ends: BTreeMap::new() }
    }

    /// Describes the changelogs that can lose open windows, or that grow without limit.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.topics.iter().filter_map(|(topic, (_, retention))| warning(topic, retention)).collect()
    }

    fn set(&mut self, topic: &str, retention: Retention) {
        let Some((_, known)) = self.topics.get_mut(topic) else { return };
        if let (None, Some(detail)) = (warning(topic, known), warning(topic, &retention)) {
            tracing::warn!(topic, detail, "cannot manage the retention of a changelog");
        }
        *known = retention;
    }

    /// To be called when a task starts, because its changelogs may have been recreated.
    pub(crate) fn begin(&mut self, changelogs: &[TopicPartition], view: &ClusterView) {
        for tp in changelogs {
            let topic_id = view.topic(&tp.topic).map(|topic| topic.id).filter(|id| !id.is_zero());
            self.ends.insert(tp.clone(), Ends { topic_id, offsets: VecDeque::new() });
        }
    }

    /// What can be deleted from each changelog of a committed task. `written` returns their end offsets.
    pub(crate) fn expired(
        &mut self,
        task: &Task,
        wall_clock_ms: i64,
        written: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> Vec<(TopicPartition, Expired)> {
        let stores = task.stores().iter().filter_map(|store| {
            let topic = store.changelog()?;
            let (initial_ms, Retention::Unlimited { .. }) = self.topics.get(&**topic)? else { return None };
            // Never earlier than the brokers would delete them.
            let by_age_ms = wall_clock_ms.min(task.stream_time_ms()).saturating_sub(*initial_ms);
            let before_ms = store.segments.earliest_ms().saturating_sub(ADDITIONAL_RETENTION_MS).min(by_age_ms);
            let tp = TopicPartition::new(Arc::clone(topic), task.id().partition);
            let ends = self.ends.get_mut(&tp)?;
            let offset = ends.expire(before_ms);
            if let Some(end) = written(&tp) {
                ends.add(end, store.segments.observed_ms, initial_ms / ENDS_PER_RETENTION);
            }
            (before_ms > 0).then_some((tp, Expired { before_ms, offset, topic_id: ends.topic_id }))
        });
        stores.collect()
    }
}

fn warning(topic: &str, retention: &Retention) -> Option<String> {
    match retention {
        Retention::Unknown | Retention::Unlimited { deletion_error: None } => None,
        Retention::Unlimited { deletion_error: Some(cause) } => {
            Some(format!("expired windows cannot be deleted from {topic}, which keeps growing: {cause}"))
        }
        Retention::Limited(cause) => Some(format!(
            "the brokers can delete open windows with old timestamps from {topic}, and a restoration would lose them. \
             Set its {PROPERTY} to {UNLIMITED}. Cause: {cause}"
        )),
    }
}

/// Removes the time limit from a topic if it is such a changelog. A failure becomes a warning.
pub(crate) async fn retain(application: &Application, admin: &Admin, topic: &str) {
    let Some((initial_ms, _)) = application.window_changelogs.lock().topics.get(topic).cloned() else { return };
    let retention = match time::timeout(TIMEOUT, Box::pin(remove_limit(admin, topic, initial_ms))).await {
        Ok(outcome) => outcome.unwrap_or_else(|error| Retention::Limited(error.to_string())),
        Err(_) => Retention::Limited("the request timed out".to_owned()),
    };
    application.window_changelogs.lock().set(topic, retention);
}

async fn remove_limit(admin: &Admin, topic: &str, initial_ms: i64) -> Result<Retention, Error> {
    let resource = ConfigResource::Topic(topic.to_owned());
    let current = admin.describe_configs(&resource).await?.into_iter().find(|config| config.name == PROPERTY);
    match current.and_then(|config| config.value) {
        Some(value) if value == UNLIMITED => {}
        Some(value) if value != initial_ms.to_string() => {
            return Ok(Retention::Limited(format!("{PROPERTY}={value} was set explicitly")));
        }
        _ => set_unlimited(admin, &resource, PROPERTY).await?,
    }
    Ok(Retention::Unlimited { deletion_error: None })
}

/// Retries the changelogs that still have a limit. Never returns.
pub(crate) async fn run(application: &Application) {
    let admin = Admin::with_cluster(application.cluster.clone());
    loop {
        time::sleep(RETRY_INTERVAL).await;
        let all = application.window_changelogs.lock().topics.clone();
        for (topic, (_, retention)) in all {
            if matches!(retention, Retention::Limited(_)) {
                retain(application, &admin, &topic).await;
            }
        }
    }
}

pub(crate) async fn delete_expired(
    admin: Admin,
    changelogs: Arc<Mutex<WindowChangelogs>>,
    expired: BTreeMap<TopicPartition, Expired>,
) {
    let wanted = expired.iter().map(|(tp, expired)| (tp.clone(), OffsetSpec::Timestamp(expired.before_ms))).collect();
    // The next purge repeats a request that fails as a whole.
    let found = admin.list_offsets(&wanted).await.into_iter().flatten();
    let found = BTreeMap::from_iter(found.filter_map(|(tp, found)| Some((tp, found.ok()?))));
    let offsets =
        expired.iter().filter_map(|(tp, expired)| Some((tp.clone(), found.get(tp)?.offset.max(expired.offset))));
    let before = BTreeMap::from_iter(offsets.filter(|(_, offset)| *offset > 0));
    let topic_ids = expired.iter().filter_map(|(tp, expired)| Some((tp.clone(), expired.topic_id?))).collect();
    let Ok(outcomes) = delete_records(&admin, before.clone(), &topic_ids).await else { return };
    let (mut errors, tomorrow_ms) = (BTreeMap::new(), time::wall_clock_ms() + ADDITIONAL_RETENTION_MS);
    for (tp, first) in &found {
        let error: &mut Option<String> = errors.entry(&tp.topic).or_default();
        match outcomes.get(tp) {
            Some(Err(refusal)) if !refusal.is_retriable() => {
                *error = Some(format!("{refusal}. This requires the Delete permission"))
            }
            None if before.contains_key(tp) => *error = Some("it was recreated after its task started".to_owned()),
            _ if first.timestamp_ms > tomorrow_ms => *error = Some("its first record is in the future".to_owned()),
            _ => {}
        }
    }
    for (topic, deletion_error) in errors {
        changelogs.lock().set(topic, Retention::Unlimited { deletion_error });
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::NewTopic;
    use ottla_client::{ClientConfig, Producer, ProducerConfig, ProducerRecord, state_topic};
    use ottla_testkit::process::Server;

    use super::*;

    #[test]
    fn records_are_deleted_only_from_the_topic_with_which_the_task_started() {
        let Some(program) = ottla_testkit::fixture::ottla() else { return };
        ottla_env::task::Runtime::new(2).unwrap().block_on(async {
            let mut server = Server::new(program, &[]).await.unwrap();
            server.start().await.unwrap();
            server.ready().await;
            let config = ClientConfig { bootstrap_servers: vec![server.address().to_string()], ..Default::default() };
            let (admin, tp) = (Admin::connect(&config).await.unwrap(), TopicPartition::new("log", 0));
            admin.create_topics(&[NewTopic { name: "log".to_owned(), ..NewTopic::default() }], false).await.unwrap();
            let producer = Producer::with_cluster(ProducerConfig::default(), admin.cluster().clone()).unwrap();
            producer.send(ProducerRecord::new("log", b"window")).await.unwrap().wait().await.unwrap();
            let topics = [("log".to_owned(), (0, Retention::Unknown))].into();
            let mut changelogs = WindowChangelogs { topics, ends: BTreeMap::new() };
            changelogs.begin(std::slice::from_ref(&tp), &admin.cluster().view());
            let (current_id, changelogs) = (changelogs.ends[&tp].topic_id.unwrap(), Arc::new(Mutex::new(changelogs)));
            for (id, start, warnings) in [(Uuid([1; 16]), 0, 1), (current_id, 1, 0)] {
                let expired = [(tp.clone(), Expired { before_ms: 1, offset: 1, topic_id: Some(id) })].into();
                delete_expired(Admin::with_cluster(admin.cluster().clone()), Arc::clone(&changelogs), expired).await;
                assert_eq!(state_topic::offset(&admin, &tp, OffsetSpec::Earliest).await.unwrap(), start);
                assert_eq!(changelogs.lock().warnings().len(), warnings);
            }
        });
    }

    #[test]
    fn end_offsets_beyond_the_limit_delay_deletion_but_never_advance_it() {
        let (mut ends, last) = (Ends::default(), 2 * MAX_ENDS as i64);
        (1..=last).for_each(|step| ends.add(step, step, 1));
        assert_eq!(ends.offsets.len(), MAX_ENDS);
        for before_ms in 1..=last {
            assert_eq!(ends.expire(before_ms), before_ms.min(MAX_ENDS as i64) - 1);
        }
        assert_eq!(ends.expire(last + 1), last);
    }
}

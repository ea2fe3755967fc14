//! [`SourceConnector`]: finds the topics to replicate, creates their copies, and divides the partitions among tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::admin::acl::{AclFilter, PermissionType, ResourceType};
use ottla_client::admin::{ConfigEntry, ConfigResource, NewTopic};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Connector;
use ottla_connect_api::{DataError, Work};
use ottla_env::time;

use super::failure::{classify, ignore_retriable};
use super::filter::Filter;
use super::properties as p;
use super::settings::{Job, Settings, Side, failed};
use super::topics::{self, ConfigRules, Partitions};
use crate::warnings;

/// The partitions of a task, in its configuration.
pub(super) const TASK_PARTITIONS: &str = "task.assigned.partitions";
/// The number of a task, in its configuration.
pub(super) const TASK_INDEX: &str = "task.index";
/// The advice for a source that does not reveal the properties of a topic.
const WITHOUT_CONFIGS: &str = "Grant DescribeConfigs, create the copy yourself, or set sync.topic.configs.enabled=false. \
    With that setting the copy gets the target's default retention, which may delete records that the source keeps";

/// Finds the topics to replicate, creates their copies, and divides the partitions among tasks.
#[derive(Debug)]
pub(super) struct SourceConnector {
    settings: Settings,
    topics: Filter,
    rules: ConfigRules,
    clients: Option<(Admin, Admin)>,
    /// What the tasks read.
    known: Partitions,
    refresh: Job,
    configs: Job,
    acls: Job,
}

impl SourceConnector {
    pub(super) fn new(config: Config) -> Result<Self, DataError> {
        let settings = Settings::new(config)?;
        let config = &settings.config;
        let with_defaults = config.string(&p::DEFAULTS_FROM)?.eq_ignore_ascii_case("source");
        Ok(Self {
            topics: Filter::new(config, &p::TOPICS, &p::TOPICS_EXCLUDE)?,
            rules: ConfigRules { names: Filter::all_but(config, &p::CONFIGS_EXCLUDE)?, with_defaults },
            clients: None,
            known: Partitions::new(),
            refresh: Job::new(settings.interval(&p::REFRESH_TOPICS, &p::REFRESH_TOPICS_INTERVAL)?, Duration::ZERO),
            configs: Job::new(settings.interval(&p::SYNC_CONFIGS, &p::SYNC_CONFIGS_INTERVAL)?, Duration::ZERO),
            acls: Job::new(settings.interval(&p::SYNC_ACLS, &p::SYNC_ACLS_INTERVAL)?, Duration::ZERO),
            settings,
        })
    }

    /// The name of a topic's copy, or `None` if it is not replicated.
    fn remote(&self, topic: &str) -> Result<Option<String>, DataError> {
        let policy = &self.settings.policy;
        let is_wanted = self.topics.selects(topic)?
            || policy.is_heartbeats(topic) && self.settings.config.boolean(&p::REPLICATE_HEARTBEATS)?;
        let is_replicated = is_wanted && !policy.is_internal(topic) && !policy.comes_from(&self.settings.target, topic);
        Ok(is_replicated.then(|| policy.remote(&self.settings.source, topic)))
    }

    async fn clients(&mut self) -> Result<(Admin, Admin), DataError> {
        if let Some(clients) = &self.clients {
            return Ok(clients.clone());
        }
        let source = self.settings.admin(Side::Source, "replication-source-admin").await?;
        let target = self.settings.admin(Side::Target, "replication-target-admin").await?;
        if self.settings.config.boolean(&p::EMIT_SYNCS)? {
            let (side, topic) = self.settings.offset_syncs()?;
            let admin = if side == Side::Source { &source } else { &target };
            let replicas = self.settings.config.int(&p::SYNCS_REPLICATION_FACTOR)?;
            let advice = "Create it, lower offset-syncs.topic.replication.factor, or select the other cluster with offset-syncs.topic.location";
            let created = topics::create_compacted(admin, side, &topic, replicas).await;
            created
                .map_err(|e| DataError { message: format!("{}. {advice}", e.message.trim_end_matches('.')), ..e })?;
        }
        self.clients = Some((source.clone(), target.clone()));
        Ok((source, target))
    }

    /// Looks for new topics and partitions; `true` if the tasks must be divided again.
    async fn refresh_topics(&mut self) -> Result<bool, DataError> {
        let (source, target) = self.clients().await?;
        let mut selected = Vec::new();
        for (topic, partitions) in topics::list(&source, Side::Source).await? {
            selected.extend(self.remote(&topic)?.map(|remote| (topic, remote, partitions)));
        }
        let existing = topics::list(&target, Side::Target).await?;
        let (mut missing, mut grown, mut denied) = (Vec::new(), Partitions::new(), BTreeMap::new());
        for (topic, remote, partitions) in &selected {
            match existing.get(remote) {
                None => match self.source_configs(&source, topic).await {
                    Ok(configs) => missing.push(self.copy_of(&configs, remote.clone(), *partitions)?),
                    Err(e) if e.is_unsupported_or_denied() => {
                        denied.insert(remote.clone(), failed(Side::Source, format!("{e}. {WITHOUT_CONFIGS}")));
                    }
                    Err(e) => return Err(classify(Side::Source, &e)),
                },
                Some(count) if count < partitions => drop(grown.insert(remote.clone(), *partitions)),
                Some(_) => {}
            }
        }
        denied.extend(create(&target, &missing, &grown).await?);
        let mut wanted = Partitions::new();
        for (topic, remote, partitions) in selected {
            // A partition that the target lacks would block all other partitions of its task.
            let usable = if denied.contains_key(&remote) { existing.get(&remote).copied() } else { Some(partitions) };
            wanted.extend(usable.map(|partitions| (topic, partitions)));
        }
        for (topic, error) in &denied {
            tracing::error!(topic, %error, "partitions that cannot be created in the target are not replicated");
            warnings::MIRROR_TOPIC.report(topic);
        }
        if wanted.is_empty() && self.known.is_empty() {
            denied.into_values().next().map_or(Ok(()), Err)?;
            tracing::warn!(
                source = self.settings.source,
                "no tasks: `topics` matches no topic that the user may describe"
            );
        }
        let is_changed = wanted != self.known;
        self.known = wanted;
        Ok(is_changed)
    }

    /// The properties for a new copy. They are optional only if the user has disabled their replication.
    async fn source_configs(&self, source: &Admin, topic: &str) -> Result<Vec<ConfigEntry>, Error> {
        match source.describe_configs(&ConfigResource::Topic(topic.to_owned())).await {
            Err(error)
                if error.is_unsupported_or_denied() && self.settings.config.boolean(&p::SYNC_CONFIGS) == Ok(false) =>
            {
                tracing::warn!(topic, %error, "the remote topic will use the default properties of the target cluster");
                warnings::MIRROR_PROPERTIES.report(topic);
                Ok(Vec::new())
            }
            described => described,
        }
    }

    fn copy_of(&self, configs: &[ConfigEntry], name: String, partitions: i32) -> Result<NewTopic, DataError> {
        let configs = self.rules.of_new(configs)?;
        let replicas = i16::try_from(self.settings.config.int(&p::REPLICATION_FACTOR)?).ok();
        Ok(NewTopic {
            name,
            partitions: Some(partitions),
            replication_factor: replicas,
            configs,
            ..NewTopic::default()
        })
    }

    async fn sync_configs(&mut self) -> Result<(), DataError> {
        let (source, target) = self.clients().await?;
        for topic in self.known.keys() {
            let Some(remote) = self.remote(topic)? else { continue };
            let entries = source.describe_configs(&ConfigResource::Topic(topic.clone())).await;
            if let Err(error) = &entries
                && error.is_unsupported_or_denied()
            {
                tracing::warn!(topic, %error, "failed to replicate topic properties");
                warnings::MIRROR_PROPERTIES.report(topic);
                continue;
            }
            let changes = self.rules.changes(&entries.map_err(|e| classify(Side::Source, &e))?)?;
            if let Err(e) = target.alter_configs(&ConfigResource::Topic(remote.clone()), &changes, false).await {
                tracing::warn!(topic, remote, error = %e, "failed to replicate topic properties");
                warnings::MIRROR_PROPERTIES.report(topic);
            }
        }
        Ok(())
    }

    async fn sync_acls(&mut self) -> Result<(), DataError> {
        let (source, target) = self.clients().await?;
        let of_topics = AclFilter { resource_type: ResourceType::Topic.code(), ..AclFilter::ALL };
        let acls = match source.describe_acls(&of_topics).await {
            Err(e) if e.code() == Some(ErrorCode::SecurityDisabled) => {
                self.acls = Job::new(None, Duration::ZERO);
                return Ok(());
            }
            Err(e) => return acls_failed(Side::Source, &e),
            Ok(acls) => acls,
        };
        let remote = |topic: &str| self.remote(topic).ok().flatten();
        let acls: BTreeSet<_> = acls.iter().filter_map(|acl| topics::remote_acl(acl, remote)).collect();
        let mut acls: Vec<_> = acls.into_iter().collect();
        // Many ACLs take several requests, and no state between them may allow too much.
        acls.sort_by_key(|acl| acl.permission_type != PermissionType::Deny.code());
        if !acls.is_empty() {
            let created =
                target.create_acls(&acls).await.and_then(|outcomes| outcomes.into_iter().collect::<Result<(), _>>());
            created.or_else(|e| acls_failed(Side::Target, &e))?;
        }
        Ok(())
    }

    /// Runs the jobs that are due; `true` if the tasks must be divided again.
    async fn run_jobs(&mut self) -> bool {
        let mut is_changed = false;
        if self.refresh.is_due() {
            let outcome = self.refresh_topics().await;
            self.refresh.ended(&outcome, "discovering topics");
            // Without tasks, `task_configs` reports the failure in the status of the connector.
            is_changed = ignore_retriable(outcome).unwrap_or(self.known.is_empty());
        }
        if self.configs.is_due() {
            let outcome = self.sync_configs().await.inspect_err(|_| warnings::MIRROR_PROPERTIES.report(""));
            self.configs.ended(&outcome, "replicating topic properties");
        }
        if self.acls.is_due() {
            let outcome = self.sync_acls().await.inspect_err(|_| warnings::MIRROR_ACLS.report(""));
            self.acls.ended(&outcome, "replicating ACLs");
        }
        is_changed
    }
}

impl Connector for SourceConnector {
    fn task_configs(&mut self, max: usize) -> Work<'_, Result<Vec<Config>, DataError>> {
        Box::pin(async move {
            if !self.settings.config.boolean(&p::ENABLED)? {
                return Ok(Vec::new());
            }
            if self.known.is_empty() {
                let outcome = self.refresh_topics().await;
                self.refresh.ended(&outcome, "discovering topics");
                ignore_retriable(outcome)?;
            }
            Ok(divide(&self.known, max).iter().enumerate().map(|(index, part)| self.task(index, part)).collect())
        })
    }

    fn changed(&mut self) -> Work<'_, ()> {
        Box::pin(async {
            if !self.settings.config.boolean(&p::ENABLED).unwrap_or_default() {
                return std::future::pending().await;
            }
            loop {
                let due = [&self.refresh, &self.configs, &self.acls].into_iter().filter_map(Job::due).min();
                let Some(due) = due else { return std::future::pending().await };
                time::sleep_until(due).await;
                if self.run_jobs().await {
                    return;
                }
            }
        })
    }
}

impl SourceConnector {
    fn task(&self, index: usize, partitions: &[TopicPartition]) -> Config {
        let partitions: Vec<String> = partitions.iter().map(TopicPartition::to_string).collect();
        let mut config = self.settings.config.clone();
        config.0.insert(TASK_PARTITIONS.to_owned(), partitions.join(","));
        config.0.insert(TASK_INDEX.to_owned(), index.to_string());
        config
    }
}

/// A cluster that lacks or denies ACL requests is asked again at the normal interval, not after a short retry delay.
fn acls_failed(side: Side, error: &Error) -> Result<(), DataError> {
    if !error.is_unsupported_or_denied() {
        return Err(classify(side, error));
    }
    tracing::warn!(?side, %error, "failed to replicate ACLs; set sync.topic.acls.enabled=false to stop retrying");
    warnings::MIRROR_ACLS.report("");
    Ok(())
}

/// Creates copies of topics and adds partitions to others. Returns the topics for which the target refuses it.
async fn create(
    target: &Admin,
    missing: &[NewTopic],
    grown: &Partitions,
) -> Result<Vec<(String, DataError)>, DataError> {
    let mut refused = Vec::new();
    if !missing.is_empty() {
        refused.extend(refusals(target.create_topics(missing, false).await, missing.iter().map(|topic| &topic.name))?);
    }
    if !grown.is_empty() {
        refused.extend(refusals(target.create_partitions(grown).await, grown.keys())?);
    }
    let mut denied = Vec::new();
    for (topic, error) in refused {
        // The producer would have the brokers create the topic, without the source's cleanup policy and retention.
        match error.code() {
            Some(ErrorCode::TopicAlreadyExists) => {}
            Some(ErrorCode::InvalidReplicationFactor) => {
                denied.push((topic, failed(Side::Target, format!("replication.factor is not possible: {error}"))));
            }
            _ => denied.push((topic, failed(Side::Target, error))),
        }
    }
    Ok(denied)
}

/// The errors of a request by topic. If the whole request is denied, all its topics have that error.
fn refusals<'t, T>(
    response: Result<BTreeMap<String, Result<T, Error>>, Error>,
    topics: impl Iterator<Item = &'t String>,
) -> Result<Vec<(String, Error)>, DataError> {
    match response {
        Ok(outcomes) => Ok(outcomes.into_iter().filter_map(|(topic, outcome)| Some((topic, outcome.err()?))).collect()),
        Err(e) if e.is_unsupported_or_denied() => Ok(topics.map(|topic| (topic.clone(), e.clone())).collect()),
        Err(e) => Err(classify(Side::Target, &e)),
    }
}

/// Deals partitions out to at most `max` tasks, so that those of a topic are at different ones.
fn divide(topics: &Partitions, max: usize) -> Vec<Vec<TopicPartition>> {
    let all = topics
        .iter()
        .flat_map(|(topic, count)| (0..*count).map(|partition| TopicPartition::new(topic.as_str(), partition)));
    let all: Vec<_> = all.collect();
    let mut parts = vec![Vec::new(); max.min(all.len())];
    let tasks = parts.len().max(1);
    for (index, partition) in all.into_iter().enumerate() {
        if let Some(part) = parts.get_mut(index % tasks) {
            part.push(partition);
        }
    }
    parts
}

//! Topics: create, list, describe, delete, add partitions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_protocol::messages::create_partitions_request::{CreatePartitionsRequest, CreatePartitionsTopic};
use ottla_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use ottla_protocol::messages::delete_topics_request::{DeleteTopicState, DeleteTopicsRequest};
use ottla_protocol::{ErrorCode, Uuid};

use super::split::{Outcomes, within_limit};
use super::{Admin, Coordinators, check_controller, planned_partitions};
use crate::cluster::{Attempts, ClusterView, TopicView, fetch_view};
use crate::connection::Boxed;
use crate::coordinator::Coordinator;
use crate::error::{Error, check};

/// The first version of DeleteTopics with topic ids; it lists the topics in another field.
const FIRST_DELETE_WITH_IDS: i16 = 6;

/// A topic to create.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewTopic {
    /// Name.
    pub name: String,
    /// Number of partitions; the broker's `num.partitions` when there is none.
    pub partitions: Option<i32>,
    /// Replicas of each; the broker's `default.replication.factor` when there is none.
    pub replication_factor: Option<i16>,
    /// Broker ids by partition, instead of the two above.
    pub assignments: BTreeMap<i32, Vec<i32>>,
    /// Topic properties.
    pub configs: BTreeMap<String, String>,
}

/// A new topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    /// Topic id; zero when the cluster is too old to have one.
    pub id: Uuid,
    /// Number of partitions; -1 when the cluster does not say.
    pub partitions: i32,
    /// Replicas of each; -1 when the cluster does not say.
    pub replication_factor: i16,
    /// The values of its properties, with the defaults; empty without permission to describe them.
    pub configs: BTreeMap<String, String>,
}

type Creations = BTreeMap<String, Result<CreatedTopic, Error>>;

impl Admin {
    /// Creates topics. With `validate_only` the cluster only checks the request.
    ///
    /// # Errors
    /// When no broker can be reached; a topic's own failure is in its outcome.
    pub async fn create_topics(
        &self,
        topics: &[NewTopic],
        validate_only: bool,
    ) -> Result<BTreeMap<String, Result<CreatedTopic, Error>>, Error> {
        within_limit(topics.len(), |part| async move {
            Ok(self.send_create_topics(&topics[part], validate_only, &[]).await?.0)
        })
        .await
    }

    /// Validates new topics as if other topics already had their `planned` additional partitions.
    /// Also returns whether the controller has counted all of them together.
    #[doc(hidden)]
    pub async fn validate_topics(
        &self,
        topics: &[NewTopic],
        planned: &[(&str, u32)],
    ) -> Result<(Creations, bool), Error> {
        let field = &planned_partitions::encode(planned);
        let (outcomes, is_counted) = self.send_create_topics(topics, true, field).await?;
        if outcomes.exceed_limit() {
            let parts = within_limit(topics.len(), |part| async move {
                Ok(self.send_create_topics(&topics[part], true, field).await?.0)
            });
            return Ok((parts.await?, false));
        }
        Ok((outcomes, is_counted))
    }

    /// Also returns whether the controller has counted the `planned` partitions.
    async fn send_create_topics(
        &self,
        topics: &[NewTopic],
        validate_only: bool,
        planned: &[u8],
    ) -> Result<(Creations, bool), Error> {
        let response = self
            .change("creating topics", || async {
                let connection = self.controller().await?;
                let mut request = CreateTopicsRequest {
                    topics: topics.iter().map(creatable).collect(),
                    timeout_ms: self.timeout_ms(),
                    validate_only,
                    ..Default::default()
                };
                if !planned.is_empty()
                    && connection.version::<CreateTopicsRequest<'_>>()? >= planned_partitions::FIRST_VERSION
                {
                    let _ = request.unknown_tagged_fields.push(planned_partitions::TAG, planned);
                }
                let response = connection.send(&request).await?;
                check_controller(response.decode()?.topics.iter().map(|t| t.error_code))?;
                Ok(response)
            })
            .await?;
        let outcome = |t: &ottla_protocol::messages::create_topics_response::CreatableTopicResult<'_>| {
            check(t.error_code, || format!("topic {}", t.name), t.error_message).map(|()| CreatedTopic {
                id: t.topic_id,
                partitions: t.num_partitions,
                replication_factor: t.replication_factor,
                configs: t.configs.iter().flatten().filter_map(|c| Some((c.name.into(), c.value?.into()))).collect(),
            })
        };
        self.cluster.mark_stale();
        let decoded = response.decode()?;
        let is_counted = planned.is_empty() || decoded.unknown_tagged_fields.get(planned_partitions::TAG).is_some();
        Ok((decoded.topics.iter().map(|t| (t.name.to_owned(), outcome(t))).collect(), is_counted))
    }

    /// Waits until a new cluster has its brokers, if the topic is missing and would otherwise get too few replicas.
    ///
    /// A cluster has no coordinators until there are enough brokers for their topic, so a coordinator distinguishes a
    /// small cluster from one that is still starting. `key` is a group or transactional ID that the caller may use.
    #[doc(hidden)]
    pub fn await_brokers<'a>(
        &'a self,
        topic: &'a NewTopic,
        kind: Coordinators,
        key: &'a str,
        timeout: Duration,
    ) -> Boxed<'a, Result<(), Error>> {
        Box::pin(async move {
            let Some(wanted) = topic.replication_factor.filter(|wanted| *wanted > 1) else { return Ok(()) };
            let described = self.describe_topics(std::slice::from_ref(&topic.name)).await?;
            if described.iter().any(|view| !view.partitions.is_empty()) {
                return Ok(());
            }
            let coordinator = match kind.topic == Coordinators::TRANSACTIONS.topic {
                true => Coordinator::of_transactions(self.cluster.clone(), key),
                false => Coordinator::new(self.cluster.clone(), key),
            };
            let what = format!("waiting for enough brokers to create {} and {}", kind.topic, topic.name);
            let mut attempts = Attempts::within(&self.cluster, what, timeout);
            while self.count_brokers().await? < wanted {
                match attempts.run(coordinator.address()).await {
                    Err(error) if !error.is_unsupported_or_denied() => attempts.wait_after(error).await?,
                    _ => break,
                }
            }
            Ok(())
        })
    }

    async fn count_brokers(&self) -> Result<i16, Error> {
        Ok(i16::try_from(self.describe_cluster().await?.brokers.len()).unwrap_or(i16::MAX).max(1))
    }

    /// The topic's replication factor, or the number of brokers if the cluster is too small for it.
    #[doc(hidden)]
    pub async fn possible_replicas(&self, topic: &NewTopic) -> Result<Option<i16>, Error> {
        let brokers = self.count_brokers().await?;
        if topic.replication_factor.is_none_or(|wanted| wanted <= brokers) {
            return Ok(topic.replication_factor);
        }
        // The controller may know more brokers: a broker's metadata can lag, and Kafka before 4.0 omits fenced ones.
        let validated = self.create_topics(std::slice::from_ref(topic), true).await.unwrap_or_default();
        let fits = validated.values().flatten().any(|valid| Some(valid.replication_factor) == topic.replication_factor);
        Ok(if fits { topic.replication_factor } else { Some(brokers) })
    }

    /// Creates a topic unless it exists. With `fewer_replicas`, a cluster with fewer brokers than replicas has one
    /// replica on each. Brokers that are down count if the controller can assign replicas to them.
    ///
    /// # Errors
    /// When no broker can be reached, or the topic cannot be created.
    pub async fn create_topic_if_missing(&self, topic: NewTopic, fewer_replicas: bool) -> Result<(), Error> {
        self.create_missing(topic, fewer_replicas.then_some("run `ottla cluster replicate` after adding brokers")).await
    }

    /// As [`Self::create_topic_if_missing`] with `fewer_replicas`, for a service that adds the missing replicas itself.
    #[doc(hidden)]
    pub async fn create_topic_to_complete(&self, topic: NewTopic) -> Result<(), Error> {
        self.create_missing(topic, Some("the service adds replicas once it has enough")).await
    }

    /// With a `remedy` for the warning, a small cluster gets fewer replicas.
    async fn create_missing(&self, mut topic: NewTopic, remedy: Option<&str>) -> Result<(), Error> {
        let configured = topic.replication_factor;
        if remedy.is_some() {
            topic.replication_factor = Box::pin(self.possible_replicas(&topic)).await?;
        }
        // The controller knows whether the topic exists. The metadata of a broker may still have a deleted topic.
        let (name, replicas) = ([topic.name.clone()], topic.replication_factor);
        let created = self.create_topics(&[topic], false).await;
        let Err(error) = created.and_then(|outcomes| outcomes.into_values().next().transpose()) else {
            if let Some(remedy) = remedy.filter(|_| replicas != configured) {
                let [topic] = &name;
                tracing::warn!(
                    event = "replication_factor_reduced",
                    topic,
                    replicas,
                    configured,
                    "the cluster has too few brokers for the topic; {remedy}"
                );
            }
            return Ok(());
        };
        match error.code() {
            Some(ErrorCode::TopicAlreadyExists) => Ok(()),
            // A client that cannot create topics can use one that exists.
            _ if error.is_unsupported_or_denied()
                && self.describe_topics(&name).await?.iter().any(|view| !view.partitions.is_empty()) =>
            {
                Ok(())
            }
            _ => Err(error),
        }
    }

    /// Names of all topics, internal ones included, with their ids and partitions.
    ///
    /// # Errors
    /// When no broker answers.
    pub async fn list_topics(&self) -> Result<Vec<Arc<TopicView>>, Error> {
        Ok(self.metadata(None).await?.topics.into_values().collect())
    }

    /// Topics by name; one that does not exist has an error in its view.
    ///
    /// # Errors
    /// When no broker answers.
    pub async fn describe_topics(&self, names: &[String]) -> Result<Vec<Arc<TopicView>>, Error> {
        let answer = self.metadata(Some(names)).await?;
        self.cluster.adopt(&answer);
        Ok(answer.topics.into_values().collect())
    }

    pub(super) fn metadata<'a>(&'a self, names: Option<&'a [String]>) -> Boxed<'a, Result<ClusterView, Error>> {
        Box::pin(self.fetch_metadata(names))
    }

    async fn fetch_metadata(&self, names: Option<&[String]>) -> Result<ClusterView, Error> {
        self.retrying("fetching metadata", || async { fetch_view(&self.cluster.any_broker().await?, names).await })
            .await
    }

    /// Deletes topics by name.
    ///
    /// # Errors
    /// When no broker can be reached; a topic's own failure is in its outcome.
    pub async fn delete_topics(&self, names: &[String]) -> Result<BTreeMap<String, Result<(), Error>>, Error> {
        within_limit(names.len(), |part| self.send_delete_topics(&names[part])).await
    }

    async fn send_delete_topics(&self, names: &[String]) -> Result<BTreeMap<String, Result<(), Error>>, Error> {
        let response = self
            .change("deleting topics", || async {
                let connection = self.controller().await?;
                let version = connection.version::<DeleteTopicsRequest<'_>>()?;
                let by_state = version >= FIRST_DELETE_WITH_IDS;
                let state = |name| DeleteTopicState { name: Some(name), ..Default::default() };
                let names = names.iter().map(String::as_str);
                let request = DeleteTopicsRequest {
                    topics: if by_state { names.clone().map(state).collect() } else { Vec::new() },
                    topic_names: if by_state { Vec::new() } else { names.collect() },
                    timeout_ms: self.timeout_ms(),
                    ..Default::default()
                };
                let response = connection.send_at(version, &request, self.cluster.config().request_timeout).await?;
                check_controller(response.decode()?.responses.iter().map(|t| t.error_code))?;
                Ok(response)
            })
            .await?;
        self.cluster.mark_stale();
        let decoded = response.decode()?;
        Ok(decoded
            .responses
            .iter()
            .map(|t| {
                let name = t.name.unwrap_or_default();
                (name.to_owned(), check(t.error_code, || format!("topic {name}"), t.error_message))
            })
            .collect())
    }

    /// Raises the number of partitions of topics to a new total.
    ///
    /// # Errors
    /// When no broker can be reached; a topic's own failure is in its outcome.
    pub async fn create_partitions(
        &self,
        totals: &BTreeMap<String, i32>,
    ) -> Result<BTreeMap<String, Result<(), Error>>, Error> {
        self.create_or_validate_partitions(totals, false).await
    }

    #[doc(hidden)]
    pub async fn create_or_validate_partitions(
        &self,
        totals: &BTreeMap<String, i32>,
        validate_only: bool,
    ) -> Result<BTreeMap<String, Result<(), Error>>, Error> {
        within_limit(totals.len(), |part| self.send_create_partitions(totals, part, validate_only)).await
    }

    async fn send_create_partitions(
        &self,
        totals: &BTreeMap<String, i32>,
        part: Range<usize>,
        validate_only: bool,
    ) -> Result<BTreeMap<String, Result<(), Error>>, Error> {
        let topics = totals.iter().take(part.end).skip(part.start).map(|(name, count)| CreatePartitionsTopic {
            name,
            count: *count,
            assignments: None,
            ..Default::default()
        });
        let request = CreatePartitionsRequest {
            topics: topics.collect(),
            timeout_ms: self.timeout_ms(),
            validate_only,
            ..Default::default()
        };
        let response = self
            .change("creating partitions", || async {
                let response = self.controller().await?.send(&request).await?;
                check_controller(response.decode()?.results.iter().map(|t| t.error_code))?;
                Ok(response)
            })
            .await?;
        self.cluster.mark_stale();
        let decoded = response.decode()?;
        Ok(decoded
            .results
            .iter()
            .map(|t| (t.name.to_owned(), check(t.error_code, || format!("topic {}", t.name), t.error_message)))
            .collect())
    }
}

fn creatable(topic: &NewTopic) -> CreatableTopic<'_> {
    // With explicit assignments both numbers must be -1.
    let by_hand = !topic.assignments.is_empty();
    CreatableTopic {
        name: &topic.name,
        num_partitions: topic.partitions.filter(|_| !by_hand).unwrap_or(-1),
        replication_factor: topic.replication_factor.filter(|_| !by_hand).unwrap_or(-1),
        assignments: topic
            .assignments
            .iter()
            .map(|(partition_index, broker_ids)| CreatableReplicaAssignment {
                partition_index: *partition_index,
                broker_ids: broker_ids.clone(),
                ..Default::default()
            })
            .collect(),
        configs: topic
            .configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig { name, value: Some(value), ..Default::default() })
            .collect(),
        ..Default::default()
    }
}

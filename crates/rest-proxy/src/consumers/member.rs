//! [`Member`]: the consumer of an instance, and what its client has chosen to read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::{Admin, Cluster, Consumer, ConsumerConfig, Error, OffsetAndMetadata, TopicPartition};
use ottla_env::diagnostic::Diagnostics;
use ottla_http::Memory;
use ottla_pattern::Regex;

use super::commits::{AutoCommit, Taken};
use crate::fault::Fault;
use crate::schemas::Schemas;

/// What an instance reads.
#[derive(Debug, Clone)]
pub(crate) enum Subscription {
    /// Nothing.
    None,
    /// Topics, which it shares with its group.
    Topics(BTreeSet<String>),
    /// Topics whose whole name matches.
    Pattern(Regex),
    /// Partitions, without its group.
    Partitions(BTreeSet<TopicPartition>),
}

/// Where to continue in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Beginning,
    End,
    Offset(i64),
    /// At the first record of at least this time.
    Timestamp(i64),
}

/// The consumer of an instance, and what its client has chosen to read.
#[derive(Debug)]
pub(crate) struct Member {
    pub(super) consumer: Consumer,
    pub(super) schemas: Arc<Schemas>,
    pub(super) memory: Memory,
    pub(super) taken: Taken,
    /// `None` without `enable.auto.commit`.
    pub(super) auto_commit: Option<AutoCommit>,
    subscription: Subscription,
    /// What the consumer has skipped since the last response with records.
    pub(super) gaps: Diagnostics,
}

impl Subscription {
    /// Topics whose whole name matches a regular expression.
    pub(crate) fn pattern(pattern: &str) -> Result<Self, Fault> {
        let whole = ottla_pattern::whole(pattern);
        whole.map(Self::Pattern).map_err(|error| Fault::new(422, format!("topic_pattern: {error}")))
    }

    /// Its topics. A pattern stands for those that the cluster has now.
    pub(crate) async fn topics(&self, admin: &Admin) -> Result<BTreeSet<String>, Fault> {
        Ok(match self {
            Self::Topics(topics) => topics.clone(),
            Self::Pattern(pattern) => {
                let topics = admin.list_topics().await?;
                let matching = topics.iter().filter(|topic| !topic.is_internal && pattern.is_match(&topic.name));
                matching.map(|topic| topic.name.to_string()).collect()
            }
            Self::None | Self::Partitions(_) => BTreeSet::new(),
        })
    }

    fn is_like(&self, other: &Self) -> bool {
        matches!(self, Self::None) || std::mem::discriminant(self) == std::mem::discriminant(other)
    }
}

pub(super) fn new_gaps() -> Diagnostics {
    Diagnostics::on_first(|first| ottla_env::log_diagnostic!(first))
}

impl Member {
    pub(super) fn new(mut config: ConsumerConfig, cluster: Cluster, schemas: Arc<Schemas>, memory: Memory) -> Self {
        // The consumer itself would commit records that are still on their way into a response.
        let is_automatic = std::mem::replace(&mut config.enable_auto_commit, false);
        let auto_commit = is_automatic.then(|| AutoCommit::new(config.auto_commit_interval));
        let mut consumer = Consumer::with_cluster(config, cluster);
        let taken = Taken::default();
        taken.follow(&mut consumer, is_automatic);
        Self { consumer, schemas, memory, taken, auto_commit, subscription: Subscription::None, gaps: new_gaps() }
    }

    /// Commits what clients have, and leaves the group.
    pub(super) async fn close(mut self) -> Result<(), Error> {
        self.put_back();
        if let Subscription::Partitions(_) = self.subscription {
            self.commit_automatically().await;
        }
        self.consumer.close().await
    }

    /// Changes what the instance reads. The kinds of subscription exclude each other until [`Self::unsubscribe`].
    pub(crate) async fn subscribe(&mut self, wanted: Subscription) -> Result<(), Fault> {
        let is_empty = match &wanted {
            Subscription::None => true,
            Subscription::Topics(topics) => topics.is_empty(),
            Subscription::Pattern(_) => false,
            Subscription::Partitions(partitions) => partitions.is_empty(),
        };
        if is_empty {
            return self.unsubscribe().await;
        }
        if !self.subscription.is_like(&wanted) {
            return Err(Fault::illegal_state(
                "A consumer instance uses either topics, a topic pattern or assigned partitions. Unsubscribe first.",
            ));
        }
        match &wanted {
            Subscription::None => {}
            Subscription::Topics(topics) => self.consumer.subscribe(topics.iter().map(String::as_str))?,
            Subscription::Pattern(pattern) => {
                let pattern = pattern.clone();
                self.consumer.subscribe_matching(move |topic| pattern.is_match(topic))?;
            }
            Subscription::Partitions(partitions) => {
                self.commit_automatically().await;
                self.consumer.assign(partitions.iter().cloned());
            }
        }
        self.subscription = wanted;
        Ok(())
    }

    pub(crate) async fn unsubscribe(&mut self) -> Result<(), Fault> {
        if let Subscription::Partitions(_) = self.subscription {
            self.commit_automatically().await;
            self.consumer.assign([]);
        }
        self.subscription = Subscription::None;
        Ok(self.consumer.unsubscribe().await?)
    }

    pub(crate) fn subscription(&self) -> Subscription {
        self.subscription.clone()
    }

    pub(crate) fn assignment(&self) -> BTreeSet<TopicPartition> {
        self.consumer.assignment()
    }

    /// Continues at other places, or at none of them if a partition is not assigned.
    pub(crate) fn seek(&mut self, places: &[(TopicPartition, Place)]) -> Result<(), Fault> {
        let assigned = self.consumer.assignment();
        if let Some((stranger, _)) = places.iter().find(|(partition, _)| !assigned.contains(partition)) {
            return Err(Fault::illegal_state(format_args!(
                "Partition {stranger} is not assigned to this consumer instance"
            )));
        }
        for (partition, place) in places {
            match place {
                Place::Beginning => self.consumer.seek_to_beginning(partition)?,
                Place::End => self.consumer.seek_to_end(partition)?,
                Place::Offset(offset) => self.consumer.seek(partition, *offset)?,
                Place::Timestamp(ms) => self.consumer.seek_to_timestamp(partition, *ms)?,
            }
        }
        Ok(())
    }

    /// Commits offsets, or everything that was read.
    pub(crate) async fn commit(
        &mut self,
        offsets: Option<BTreeMap<TopicPartition, OffsetAndMetadata>>,
    ) -> Result<(), Fault> {
        match offsets {
            Some(offsets) => self.consumer.commit_offsets(offsets).await?,
            None => self.consumer.commit().await?,
        }
        Ok(())
    }

    pub(crate) async fn committed(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, Fault> {
        Ok(self.consumer.committed(partitions).await?)
    }
}

//! The consumer as a member of its group: what it subscribes to, and how it leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::oneshot;

use super::Consumer;
use super::flush::{Flush, Offsets};
use super::group::{Heartbeats, Membership, classic, consumer};
use super::join::LastJoin;
use super::rebalance::Rebalance;
use super::reconcile::Reconciliation;
use crate::config::GroupProtocol;
use crate::error::Error;

type Pattern = Box<dyn Fn(&str) -> Result<bool, String> + Send>;

/// A subscription and its membership.
pub(super) struct Group {
    pub(super) membership: Membership,
    pub(super) topics: BTreeSet<String>,
    /// Selects the topics of a subscription by pattern.
    pattern: Option<Pattern>,
    /// Whether the coordinator selects the topics by a regular expression.
    has_regex: bool,
    /// Held while a join or a commit before a rebalance is in flight, which ends when this is dropped.
    pub(super) in_flight: Option<oneshot::Sender<()>>,
    /// Of the classic protocol.
    pub(super) last_join: LastJoin,
    /// Of the consumer protocol.
    pub(super) reconciliation: Reconciliation,
    /// Positions of revoked partitions, to be committed before other members get them.
    pub(super) to_commit: Offsets,
    /// Work of the application that the rebalance waits for.
    pub(super) flushes: Vec<Flush>,
    pub(super) heartbeats: Heartbeats,
}

impl Group {
    fn new(membership: Membership) -> Self {
        Self {
            heartbeats: membership.start_heartbeats(),
            membership,
            topics: BTreeSet::new(),
            pattern: None,
            has_regex: false,
            in_flight: None,
            last_join: LastJoin::default(),
            reconciliation: Reconciliation::default(),
            to_commit: BTreeMap::new(),
            flushes: Vec::new(),
        }
    }

    /// Whether a classic member joins: its generation ends, and the join commits positions itself.
    pub(super) fn is_joining(&self) -> bool {
        matches!(self.membership, Membership::Classic(_)) && self.in_flight.is_some()
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        self.topics.iter().map(String::as_str)
    }

    pub(super) fn has_pattern(&self) -> bool {
        self.pattern.is_some()
    }

    /// The names that match the pattern; `None` for a subscription by name.
    pub(super) fn matching<'t>(
        &self,
        names: impl Iterator<Item = &'t str>,
    ) -> Option<Result<BTreeSet<String>, String>> {
        let pattern = self.pattern.as_ref()?;
        Some(
            names
                .filter_map(|name| pattern(name).map(|is_match| is_match.then(|| name.to_owned())).transpose())
                .collect(),
        )
    }

    /// Changes the topics that the pattern selects. A subscription without topics does not join.
    pub(super) fn set_topics(&mut self, topics: BTreeSet<String>) {
        if self.topics != topics || self.has_regex {
            self.subscribe(topics, None);
        }
    }

    /// Changes the subscription. The next poll joins.
    fn subscribe(&mut self, topics: BTreeSet<String>, regex: Option<String>) {
        (self.topics, self.has_regex) = (topics, regex.is_some());
        match &self.membership {
            Membership::Classic(membership) => membership.want_join(),
            Membership::Consumer(membership) => membership.subscribe(self.topics.clone(), regex),
        }
    }
}

impl Consumer {
    /// Shares the partitions of these topics with the other members of `group.id`. [`Self::poll`] assigns them.
    ///
    /// # Errors
    /// When there is no `group.id`.
    pub fn subscribe<'t>(&mut self, topics: impl IntoIterator<Item = &'t str>) -> Result<(), Error> {
        let topics: BTreeSet<String> = topics.into_iter().map(str::to_owned).collect();
        topics.iter().for_each(|t| self.cluster.use_topic(t));
        let group = self.ensure_group()?;
        group.pattern = None;
        group.subscribe(topics, None);
        Ok(())
    }

    /// As [`Self::subscribe`], for all topics whose name `matches` accepts, also those created later. Internal topics
    /// never match. New topics are found when metadata is refreshed (`metadata.max.age.ms`).
    ///
    /// ```no_run
    /// # fn f(consumer: &mut ottla_client::Consumer) -> Result<(), ottla_client::Error> {
    /// consumer.subscribe_matching(|topic| topic.starts_with("orders."))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// When there is no `group.id`.
    pub fn subscribe_matching(&mut self, matches: impl Fn(&str) -> bool + Send + 'static) -> Result<(), Error> {
        self.subscribe_try_matching(move |topic| Ok(matches(topic)))
    }

    /// As [`Self::subscribe_matching`], with a test that can fail. Poll returns its error.
    #[doc(hidden)]
    pub fn subscribe_try_matching(
        &mut self,
        matches: impl Fn(&str) -> Result<bool, String> + Send + 'static,
    ) -> Result<(), Error> {
        let group = self.ensure_group()?;
        group.pattern = Some(Box::new(matches));
        if let Membership::Classic(membership) = &group.membership {
            // The first refresh finds the topics; a join before would subscribe to none.
            membership.postpone_join();
        }
        self.cluster.mark_stale();
        Ok(())
    }

    /// As [`Self::subscribe`], for all topics whose whole name matches a regular expression in the syntax of RE2, also
    /// those created later. The group coordinator evaluates it (KIP-848), so the consumer needs no metadata of other
    /// topics.
    ///
    /// ```no_run
    /// # fn f(consumer: &mut ottla_client::Consumer) -> Result<(), ottla_client::Error> {
    /// consumer.subscribe_regex("orders\\..*")?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// When there is no `group.id`, or `group.protocol` is not `consumer`. Poll returns the coordinator's error about
    /// an invalid expression.
    pub fn subscribe_regex(&mut self, regex: &str) -> Result<(), Error> {
        if self.config.group_protocol == GroupProtocol::Classic {
            let cause =
                "a regular expression requires group.protocol=consumer; subscribe_matching works with both protocols";
            return Err(Error::IllegalState(cause.to_owned()));
        }
        let group = self.ensure_group()?;
        group.pattern = None;
        group.subscribe(BTreeSet::new(), Some(regex.to_owned()));
        Ok(())
    }

    fn ensure_group(&mut self) -> Result<&mut Group, Error> {
        if self.group.is_none() {
            let (coordinator, config) = (self.group_coordinator()?, Arc::clone(&self.config));
            let membership = match config.group_protocol {
                GroupProtocol::Classic => Membership::Classic(classic::Membership::new(coordinator, config)),
                GroupProtocol::Consumer => Membership::Consumer(consumer::Membership::new(coordinator, config)),
            };
            self.set_assignment(BTreeSet::new());
            self.group = Some(Group::new(membership));
        }
        self.group.as_mut().ok_or(Error::Closed)
    }

    /// Gives all partitions back and leaves the group.
    ///
    /// # Errors
    /// When the last commit or the leave fails. The consumer is out of the group in any case, at the latest when its
    /// session times out.
    pub async fn unsubscribe(&mut self) -> Result<(), Error> {
        let Some(membership) = self.group.as_ref().map(|g| g.membership.clone()) else { return Ok(()) };
        self.lose_partitions_if(|| membership.take_lost());
        let mut offsets = self.positions_to_auto_commit();
        self.give_up(&BTreeSet::new(), Rebalance::Revoked);
        let mut committed = Ok(());
        let Some(group) = self.group.take() else { return Ok(()) };
        // If this future is canceled, dropping the heartbeats still leaves the group.
        let Group { mut heartbeats, mut to_commit, flushes, in_flight, .. } = group;
        offsets.append(&mut to_commit);
        for flush in flushes {
            offsets.extend(flush.await);
        }
        if let Some(commit) = self.commit_revoked_records() {
            committed = commit.await;
        }
        // This ends a join that is in flight.
        drop(in_flight);
        if !offsets.is_empty() {
            committed = committed.and(membership.commit(&offsets).await);
        }
        heartbeats.leaves_on_drop = false;
        drop(heartbeats);
        membership.leave("the consumer unsubscribed").await?;
        committed
    }
}

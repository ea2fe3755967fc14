//! Revoked, assigned and lost partitions of a subscriber, and the application's listeners for them.
//!
//! The consumer commits positions before other members get revoked partitions, if `enable.auto.commit` is set or
//! [`Consumer::on_revoke`] returns offsets. The way there depends on the group protocol: see [`super::join`] and
//! [`super::reconcile`].

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::Consumer;
use super::flush::{Flush, Offsets};
use super::group::Membership;
use super::reconcile::Reconciliation;
use crate::{Error, TopicPartition};

/// A change of a subscriber's partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rebalance {
    /// The consumer reads these from now on.
    Assigned(BTreeSet<TopicPartition>),
    /// Other members will read these. Their offsets can still be committed: see [`Consumer::on_revoke`].
    Revoked(BTreeSet<TopicPartition>),
    /// Other members read these already: the group has removed this consumer.
    Lost(BTreeSet<TopicPartition>),
}

/// The application's listeners.
#[derive(Default)]
pub(super) struct Listeners {
    rebalance: Option<Box<dyn FnMut(Rebalance) + Send>>,
    revoke: Option<Box<dyn FnMut(Offsets) -> Flush + Send>>,
    pub(super) assign: Option<Box<dyn FnMut(BTreeSet<TopicPartition>) -> StartOffsets + Send>>,
}

/// The application's lookup of the offsets at which new partitions start.
pub(super) type StartOffsets = BoxFuture<'static, Result<BTreeMap<TopicPartition, i64>, Error>>;

impl Listeners {
    pub(super) fn has_revoke(&self) -> bool {
        self.revoke.is_some()
    }
}

impl Consumer {
    /// Sets a function that [`Self::poll`] calls when partitions are assigned, revoked or lost.
    pub fn on_rebalance(&mut self, listener: impl FnMut(Rebalance) + Send + 'static) {
        self.listeners.rebalance = Some(Box::new(listener));
    }

    /// Sets the work to do before other members get revoked partitions: `listener` receives the position of each
    /// partition, and the consumer commits the offsets that its future returns.
    ///
    /// This is where a consumer with `enable.auto.commit=false` commits what it has processed. The rebalance waits for
    /// the future, at most `max.poll.interval.ms`.
    ///
    /// In a consumer that [tracks its records](Self::commit_handle), `listener` receives the offsets that are finished
    /// so far. After its future, the consumer waits for the records in progress, and commits what is finished then
    /// instead of the returned offsets.
    ///
    /// ```no_run
    /// # async fn flush() {}
    /// # fn f(consumer: &mut ottla_client::Consumer) {
    /// consumer.on_revoke(|positions| async move {
    ///     flush().await;
    ///     positions
    /// });
    /// # }
    /// ```
    pub fn on_revoke<F>(&mut self, mut listener: impl FnMut(Offsets) -> F + Send + 'static)
    where
        F: Future<Output = Offsets> + Send + 'static,
    {
        self.listeners.revoke = Some(Box::new(move |positions| Box::pin(listener(positions))));
    }

    /// Sets the offsets at which newly assigned partitions start, for applications that store offsets themselves.
    ///
    /// No record of these partitions is fetched before the lookup has returned. A partition that it omits starts at the
    /// group's committed offset. If it fails or returns a negative offset, `poll` returns [`Error::IllegalState`], and
    /// a later one repeats it.
    ///
    /// ```no_run
    /// # use std::collections::{BTreeMap, BTreeSet};
    /// # use ottla_client::TopicPartition;
    /// # async fn stored(_: BTreeSet<TopicPartition>) -> std::io::Result<BTreeMap<TopicPartition, i64>> { Ok(BTreeMap::new()) }
    /// # fn f(consumer: &mut ottla_client::Consumer) {
    /// consumer.on_assign(|partitions| stored(partitions));
    /// # }
    /// ```
    pub fn on_assign<F, E>(&mut self, mut lookup: impl FnMut(BTreeSet<TopicPartition>) -> F + Send + 'static)
    where
        F: Future<Output = Result<BTreeMap<TopicPartition, i64>, E>> + Send + 'static,
        E: std::fmt::Display,
    {
        let checked = |found: Result<BTreeMap<TopicPartition, i64>, E>| {
            let failed = |cause: String| Error::IllegalState(format!("cannot find the start offsets: {cause}"));
            let offsets = found.map_err(|error| failed(error.to_string()))?;
            match offsets.iter().find(|(_, offset)| **offset < 0) {
                Some((tp, offset)) => Err(failed(format!("{offset} is not an offset of {tp}"))),
                None => Ok(offsets),
            }
        };
        self.listeners.assign = Some(Box::new(move |partitions| lookup(partitions).map(checked).boxed()));
    }

    /// Keeps the partitions of a dropped subscriber until its session expires, for writes that may still be running.
    #[doc(hidden)]
    pub fn stay_after_drop(&mut self) {
        if let Some(group) = &mut self.group {
            group.heartbeats.leaves_on_drop = false;
        }
    }

    /// A function that returns the earliest time at which the group can reassign this subscriber's partitions without
    /// its consent, or `None` if it is not a member. Heartbeats advance that time.
    #[doc(hidden)]
    pub fn lease_expiry(&self) -> impl Fn() -> Option<ottla_env::time::Instant> + Send + Sync + use<> {
        let membership = self.group.as_ref().map(|group| group.membership.clone());
        move || membership.as_ref()?.lease_expiry()
    }

    /// Makes `max.poll.interval.ms` apply to this subscriber only while a rebalance waits for it.
    #[doc(hidden)]
    pub fn stay_while_stable(&self) {
        if let Some(group) = &self.group {
            group.membership.stay_while_stable();
        }
    }

    pub(super) fn tell(&mut self, rebalance: Rebalance) {
        self.meter.rebalanced(&rebalance);
        if let Some(listener) = &mut self.listeners.rebalance {
            listener(rebalance);
        }
    }

    /// Keeps only the partitions of `kept`, and calls the listeners for the others.
    pub(super) fn give_up(&mut self, kept: &BTreeSet<TopicPartition>, how: fn(BTreeSet<TopicPartition>) -> Rebalance) {
        let gone: BTreeSet<TopicPartition> = self.assignment.partitions().difference(kept).cloned().collect();
        if gone.is_empty() {
            return;
        }
        let change = how(gone);
        let finished = match &change {
            Rebalance::Revoked(gone) => self.revoke_tracked(gone),
            Rebalance::Assigned(_) | Rebalance::Lost(_) => None,
        };
        if let (Rebalance::Revoked(gone), Some(listener), Some(group)) =
            (&change, &mut self.listeners.revoke, &mut self.group)
        {
            if let Some(finished) = finished {
                group.flushes.push(Box::pin(listener(finished).map(|_| Offsets::new())));
            } else {
                let mut positions = self.assignment.positions();
                positions.retain(|tp, _| gone.contains(tp));
                group.flushes.push(listener(positions));
            }
        }
        self.tell(change);
        self.set_assignment(kept.clone());
    }

    /// Starts what the membership needs: a join, or the way to a new assignment.
    pub(super) fn drive_group(&mut self) {
        let Some(group) = &self.group else { return };
        let membership = group.membership.clone();
        membership.touch();
        let is_joining = group.is_joining();
        self.lose_partitions_if(|| membership.take_lost());
        if is_joining {
            return;
        }
        match membership {
            Membership::Classic(membership) => self.join_if_due(membership),
            Membership::Consumer(membership) => self.reconcile_if_due(&membership),
        }
    }

    /// Gives up all partitions if `take_lost` returns true. Other members may read them already: commits nothing.
    pub(super) fn lose_partitions_if(&mut self, take_lost: impl FnOnce() -> bool) {
        let is_lost = match &self.tracking {
            Some(tracking) => tracking.clear_if(take_lost),
            None => take_lost(),
        };
        if !is_lost {
            return;
        }
        if let Some(group) = &mut self.group {
            group.to_commit.clear();
            group.flushes.clear();
            group.reconciliation = Reconciliation::default();
        }
        self.give_up(&BTreeSet::new(), Rebalance::Lost);
    }
}

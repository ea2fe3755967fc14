//! Transactions of a source task (KIP-618): its records and their positions become visible together, or not at all.

use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_client::{Error, ErrorCode, Producer, ProducerRecord};
use ottla_connect_api::DataError;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Boundary, Plugin, SourceTask};
use ottla_env::{time, watch};

use super::{Source, late};
use crate::runtime::context::Context;
use crate::runtime::definitions::{BOUNDARY, BOUNDARY_INTERVAL};
use crate::runtime::journal::Scope;
use crate::runtime::state::Unit;
use crate::runtime::units::Wish;
use crate::runtime::units::fencing::fenced;
use crate::runtime::units::task_error::TaskError;

/// Where transactions end (`transaction.boundary`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ends {
    /// After each poll.
    Poll,
    /// After a time.
    Interval(Duration),
    /// Where the task says.
    Connector,
}

/// The state of a task's transactions.
#[derive(Debug)]
pub(super) struct Transactions {
    ends: Ends,
    pub(super) is_open: bool,
    /// Whether the open one lacks positions of its records, so that it must not be committed.
    pub(super) is_broken: bool,
}

impl Transactions {
    /// `None` if the worker writes without transactions.
    pub(super) fn new(context: &Context, plugin: &dyn Plugin, connector: &Config) -> Result<Option<Self>, TaskError> {
        if !context.config.is_exactly_once {
            return Ok(None);
        }
        let ends = match connector.string(&BOUNDARY)?.to_ascii_lowercase().as_str() {
            "connector" if !plugin.defines_transactions(connector) => {
                return Err(TaskError::needs_operator(
                    "the connector does not define transaction boundaries: change transaction.boundary",
                ));
            }
            "connector" => Ends::Connector,
            "interval" if connector.is_set(&BOUNDARY_INTERVAL) => {
                Ends::Interval(Duration::from_millis(connector.long(&BOUNDARY_INTERVAL)?.unsigned_abs()))
            }
            "interval" => Ends::Interval(context.config.offset_flush_interval),
            _ => Ends::Poll,
        };
        Ok(Some(Self { ends, is_open: false, is_broken: false }))
    }

    /// The time between two commits, if they depend on time.
    pub(super) fn interval(&self) -> Option<Duration> {
        if let Ends::Interval(interval) = self.ends { Some(interval) } else { None }
    }

    /// Whether the worker may commit at any time.
    pub(super) fn may_end(&self) -> bool {
        self.ends != Ends::Connector && !self.is_broken
    }

    /// What happens after a poll. `of_task` is what the task says.
    fn boundary(&self, of_task: impl FnOnce() -> Boundary) -> Boundary {
        match self.ends {
            Ends::Poll if !self.is_broken => Boundary::Commit,
            Ends::Connector if !self.is_broken => of_task(),
            _ => Boundary::None,
        }
    }
}

/// Begins to write as the only task with its transactional id. Returns false if the task shall end instead.
pub(super) async fn begin(
    context: &Context,
    unit: &Unit,
    connector: &Config,
    producer: &Producer,
    generation: u64,
    wishes: &mut watch::Receiver<Wish>,
) -> Result<bool, TaskError> {
    let begun = async {
        let fenced = fenced(context, &unit.connector, connector, generation).await;
        fenced.map_err(|fault| DataError::new(fault.message))?;
        producer.init_transactions().await?;
        // Another worker may have got the task in the meantime, or the connector has made others.
        context.journal.refresh(Scope::Connectors).await.map_err(|fault| DataError::new(fault.message))?;
        Ok::<_, TaskError>(context.journal.state().generation(&unit.connector).number == generation)
    };
    let is_current = tokio::select! {
        biased;
        _ = wishes.wait_for(|wish| *wish == Wish::End) => return Ok(false),
        begun = begun => begun?,
    };
    if !is_current {
        // The herder ends this task as soon as it has read the same.
        let _ = wishes.wait_for(|wish| *wish == Wish::End).await;
    }
    Ok(is_current)
}

/// The error of a transaction, with advice if its time may be over.
pub(super) fn failed(error: Error) -> TaskError {
    let is_fenced = matches!(
        error.code(),
        Some(ErrorCode::InvalidProducerEpoch | ErrorCode::ProducerFenced | ErrorCode::InvalidTxnState)
    );
    let error = TaskError::from(error);
    if !is_fenced {
        return error;
    }
    let cause = format!(
        "{error}. Another worker is now running the task, or the transaction exceeded transaction.timeout.ms. Increase producer.override.transaction.timeout.ms, or set transaction.boundary=poll"
    );
    DataError::new(cause).into()
}

impl Source<'_> {
    /// Opens a transaction before a record is sent to a topic, if there are transactions.
    pub(super) fn begin_transaction(&mut self, topic: &str) -> Result<(), TaskError> {
        let Some(transactions) = &mut self.transactions else { return Ok(()) };
        if self.offsets.topic() == topic {
            return Err(TaskError::needs_operator(format!(
                "a connector cannot write to its own offsets topic, {topic}"
            )));
        }
        if !transactions.is_open {
            self.producer.begin_transaction().map_err(failed)?;
            transactions.is_open = true;
        }
        Ok(())
    }

    /// Commits after a poll, if the transaction ends there.
    pub(super) async fn end_transaction(
        &mut self,
        task: &mut dyn SourceTask,
        wishes: &watch::Receiver<Wish>,
    ) -> Result<(), TaskError> {
        let transactions = self.transactions.as_ref();
        match transactions.map_or(Boundary::None, |transactions| transactions.boundary(|| task.boundary())) {
            Boundary::None => Ok(()),
            Boundary::Commit => self.commit_in_time(task, wishes).await,
            Boundary::Abort => {
                self.acknowledge_all(task).await?;
                self.abort().await?;
                // The task goes on after the records that were dropped.
                self.commit_in_time(task, wishes).await
            }
        }
    }

    /// Commits. A task that shall end gives up if the brokers do not answer: its next run reads what has become of it.
    pub(super) async fn commit_in_time(
        &mut self,
        task: &mut dyn SourceTask,
        wishes: &watch::Receiver<Wish>,
    ) -> Result<(), TaskError> {
        let late = late(wishes.clone(), self.patience());
        tokio::select! {
            biased;
            committed = self.commit(task) => return committed,
            () = late => {}
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.is_broken = true;
        }
        Ok(())
    }

    /// Commits what the task has sent before its end, or aborts it.
    pub(super) async fn finish(&mut self, task: &mut dyn SourceTask, has_succeeded: bool) -> Result<(), TaskError> {
        let mut outcome = Ok(());
        if has_succeeded && self.transactions.as_ref().is_some_and(Transactions::may_end) {
            match time::timeout(self.patience(), self.commit(task)).await {
                Ok(committed) => outcome = committed,
                Err(_) => {
                    tracing::warn!(unit = %self.unit, "timed out committing the last transaction")
                }
            }
        }
        // Readers would wait for the end of an open transaction.
        if !matches!(time::timeout(self.patience(), self.abort()).await, Ok(Ok(()))) {
            tracing::debug!(unit = %self.unit, "the transaction will be aborted when the task next starts");
        }
        outcome
    }

    /// Waits until the brokers have all records that were sent.
    async fn acknowledge_all(&mut self, task: &mut dyn SourceTask) -> Result<(), TaskError> {
        if !self.sent.is_empty() {
            self.producer.flush().await;
        }
        while let Some(acknowledged) = self.sent.next().await {
            self.acknowledge(task, acknowledged)?;
        }
        Ok(())
    }

    /// Commits the records that were sent, with their positions.
    async fn commit(&mut self, task: &mut dyn SourceTask) -> Result<(), TaskError> {
        let Some(transactions) = &mut self.transactions else { return Ok(()) };
        if !transactions.is_open {
            if self.positions.is_empty() {
                return Ok(());
            }
            self.producer.begin_transaction().map_err(failed)?;
            transactions.is_open = true;
        }
        let entries = self.offsets.entries(&self.positions);
        for (key, value) in &entries {
            let topic = self.offsets.topic();
            let record = ProducerRecord { topic, key: Some(key), value: value.as_deref(), ..ProducerRecord::default() };
            // The commit tells whether it was written.
            drop(self.producer.send(record).await.map_err(failed)?);
        }
        self.producer.commit_transaction().await.map_err(failed)?;
        transactions.is_open = false;
        self.acknowledge_all(task).await?;
        self.offsets.committed(entries, &self.positions).await;
        for (partition, position) in self.positions.drain(..) {
            if let Some(position) = position {
                task.settled(&partition, &position);
                task.stored(&partition, &position);
            }
        }
        Ok(task.committed().await?)
    }

    async fn abort(&mut self) -> Result<(), TaskError> {
        let Some(transactions) = self.transactions.as_mut().filter(|transactions| transactions.is_open) else {
            return Ok(());
        };
        transactions.is_open = false;
        self.producer.abort_transaction().await.map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_without_all_positions_is_not_committed() {
        let outcome = |ends, is_broken| {
            let transactions = Transactions { ends, is_open: true, is_broken };
            (transactions.boundary(|| Boundary::Commit), transactions.may_end())
        };
        let interval = Ends::Interval(Duration::ZERO);
        let whole = [Ends::Poll, Ends::Connector, interval].map(|ends| outcome(ends, false));
        assert_eq!(whole, [(Boundary::Commit, true), (Boundary::Commit, false), (Boundary::None, true)]);
        // The task has given up to send the records of a poll.
        let broken = [Ends::Poll, Ends::Connector, interval].map(|ends| outcome(ends, true));
        assert_eq!(broken, [(Boundary::None, false); 3]);
    }
}

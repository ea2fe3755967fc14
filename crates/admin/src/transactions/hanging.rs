//! Decides whether an operator may end a transaction, and with which outcome.

use ottla_client::admin::ActiveProducer;
use ottla_client::{Admin, TopicPartition};

use super::past::{Past, past};
use crate::AdminError::{self, Invalid};

/// An open transaction whose producer has no ongoing transaction at a coordinator.
#[derive(Debug)]
pub struct Hanging {
    tp: TopicPartition,
    pub producer: ActiveProducer,
    /// `None` if no coordinator knows the producer.
    pub transactional_id: Option<String>,
}

/// The open transactions of a partition. Fails if there are none, or if any of them may still be running.
pub async fn hanging(admin: &Admin, tp: &TopicPartition) -> Result<Vec<Hanging>, AdminError> {
    let producers = admin.describe_producers_in(&tp.topic, &[tp.partition], None).await?.remove(&tp.partition);
    let producers =
        producers.ok_or_else(|| Invalid(format!("topic {} has no partition {}", tp.topic, tp.partition)))?;
    let open = Vec::from_iter(producers.into_iter().filter(|producer| producer.transaction_start.is_some()));
    // Listed second, so that the list includes a transaction that has just begun.
    let (listed, incomplete) = super::list(admin, &open.iter().map(|producer| producer.producer_id).collect()).await?;
    if let Some(error) = incomplete {
        return Err(Invalid(format!("{tp}: an open transaction may be running or committed: {error}")));
    }
    let mut hanging = Vec::new();
    for producer in open {
        let owner = listed.iter().find(|owner| owner.producer_id == producer.producer_id);
        if let Some(id) = owner.filter(|owner| owner.state == "Ongoing").map(|owner| &owner.transactional_id) {
            let next = match admin.describe_transaction(id).await?.partitions.contains(tp) {
                true => "its coordinator will abort it when it times out",
                false => "stop its producer, and retry when the transaction has ended",
            };
            return Err(Invalid(format!("{tp}: transaction {id} is running: {next}")));
        }
        let transactional_id = owner.map(|owner| owner.transactional_id.clone());
        hanging.push(Hanging { tp: tp.clone(), producer, transactional_id });
    }
    if hanging.is_empty() { Err(Invalid(format!("{tp} has no open transaction"))) } else { Ok(hanging) }
}

impl Hanging {
    /// Whether the missing marker is a commit, and what the coordinator has recorded, such as `was aborted 3 s ago`.
    /// `commit` is the operator's choice, which must not contradict the coordinator.
    pub async fn outcome(&self, admin: &Admin, commit: Option<bool>) -> Result<(bool, String), AdminError> {
        let Self { tp, producer, transactional_id } = self;
        let Some(id) = transactional_id else {
            return Err(Invalid(format!(
                "{tp}: producer {} is unknown to all coordinators, so its records were never committed: `ottla txn abort {} {}`",
                producer.producer_id, tp.topic, tp.partition
            )));
        };
        let past = past(admin, id, tp, producer).await?;
        let recorded = past.told();
        match (past.commit(), commit) {
            (Some(known), Some(wanted)) if known != wanted => {
                Err(Invalid(format!("{tp}: transaction {id} {recorded}")))
            }
            (Some(commit), _) | (None, Some(commit)) => Ok((commit, recorded)),
            (None, None) => Err(Invalid(format!(
                "{tp}: transaction {id} {recorded}: use `ottla txn finish` with --commit to make all its records since offset {} visible, or --abort to discard them",
                producer.transaction_start.unwrap_or_default()
            ))),
        }
    }

    /// Writes the marker, unless the producer has been active since [`hanging`] found the transaction.
    pub async fn end(&self, admin: &Admin, commit: bool) -> Result<(), AdminError> {
        let current = hanging(admin, &self.tp).await?;
        if !current.iter().any(|found| found.producer == self.producer) {
            return Err(Invalid(format!(
                "{}: the transaction has changed in the meantime; nothing was written",
                self.tp
            )));
        }
        Ok(admin.write_marker(&self.tp, &self.producer, commit).await?)
    }

    /// Fails if an abort would discard committed records, and returns a warning if that is unknown.
    pub async fn check_abort(&self, admin: &Admin) -> Result<Option<String>, AdminError> {
        let Self { tp, producer, transactional_id: Some(id) } = self else { return Ok(None) };
        let remedy = format!("`ottla txn finish {} {}` writes the missing marker", tp.topic, tp.partition);
        match past(admin, id, tp, producer).await? {
            Past::Aborted(_) => Ok(None),
            past @ Past::Unknown => Ok(Some(format!("transaction {id} {}, and may have committed", past.told()))),
            past => Err(Invalid(format!("{tp}: transaction {id} {}: {remedy}", past.told()))),
        }
    }
}

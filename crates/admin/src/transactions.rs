//! Finds and explains open transactions, and ends hanging ones.

mod hanging;
mod past;
mod scan;
mod visibility;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::admin::{ActiveProducer, DescribedTransaction, ListedTransaction};
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_env::time;
use serde::Serialize;

use crate::units::duration;
pub use hanging::{Hanging, hanging};
use past::{Past, past};

/// The default of `transaction.max.timeout.ms`.
const MAX_TIMEOUT_MS: i64 = 15 * 60_000;

/// Whether a producer that no coordinator lists may still be running. An authorizer that does not use ACLs can hide
/// its transactional ID without a sign.
pub fn may_be_running(producer: &ActiveProducer, now_ms: i64) -> bool {
    now_ms.saturating_sub(producer.last_timestamp_ms) <= MAX_TIMEOUT_MS
}

/// Partition numbers by topic.
pub type Partitions = BTreeMap<String, Vec<i32>>;

/// A transaction that is open in a partition.
#[derive(Debug)]
pub struct Transaction {
    pub tp: TopicPartition,
    pub first_offset: i64,
    pub producer: ActiveProducer,
    /// The transactional ID and its state; `None` if no coordinator knows the producer.
    pub owner: Option<(String, DescribedTransaction)>,
}

impl Transaction {
    /// The coordinator's state, if it is that of an ongoing transaction in this partition.
    fn ongoing(&self) -> Option<&DescribedTransaction> {
        let (_, described) = self.owner.as_ref()?;
        (described.state == "Ongoing" && described.partitions.contains(&self.tp)).then_some(described)
    }

    /// Whether no coordinator will end the transaction.
    pub fn is_hanging(&self) -> bool {
        self.owner.as_ref().is_none_or(|(_, described)| !described.partitions.contains(&self.tp))
    }

    /// Whether it is hanging, and not just a recent transaction whose ID the user may not describe.
    pub fn is_abandoned(&self, now_ms: i64) -> bool {
        self.is_hanging() && (self.owner.is_some() || !may_be_running(&self.producer, now_ms))
    }

    /// The age of an ongoing transaction, and otherwise the time since the producer's last record.
    pub fn open_for_ms(&self, now_ms: i64) -> Option<i64> {
        let last_write_ms = Some(self.producer.last_timestamp_ms).filter(|ms| *ms >= 0);
        Some(now_ms - self.ongoing().map_or(last_write_ms, |ongoing| ongoing.started_ms)?)
    }

    /// The time until the coordinator ends the transaction; negative after its timeout.
    pub fn ends_in_ms(&self, now_ms: i64) -> Option<i64> {
        let Some(ongoing) = self.ongoing() else { return (!self.is_hanging()).then_some(0) };
        Some(ongoing.started_ms? + i64::from(ongoing.timeout_ms) - now_ms)
    }
}

/// The result of [`find`].
#[derive(Debug)]
pub struct Search {
    pub open: Vec<Transaction>,
    /// The number of topics that were checked completely.
    pub checked: usize,
    pub not_checked: BTreeMap<String, Error>,
}

/// Finds the open transactions in the named topics, or in all visible topics if none is named.
/// Fails if a named topic does not exist or may not be read.
pub async fn find(admin: &Admin, names: &[String]) -> Result<Search, Error> {
    let listed = if names.is_empty() { admin.list_topics().await? } else { admin.describe_topics(names).await? };
    Box::pin(find_in(admin, listed, !names.is_empty())).await
}

/// As [`find`], for topics whose metadata is known already.
pub async fn find_in(admin: &Admin, listed: Vec<Arc<TopicView>>, are_named: bool) -> Result<Search, Error> {
    let (total, scanned) = Box::pin(scan::topics(admin, listed, are_named)).await?;
    let (mut partitions, mut not_checked) = (Partitions::new(), BTreeMap::new());
    for (topic, outcome) in scanned {
        let error = match outcome {
            Ok(indexes) => {
                partitions.insert(topic, indexes);
                continue;
            }
            Err(error) => error,
        };
        let is_invalid = matches!(
            error.code(),
            Some(
                ErrorCode::UnknownTopicOrPartition
                    | ErrorCode::InvalidTopicException
                    | ErrorCode::TopicAuthorizationFailed
            )
        );
        if are_named && is_invalid {
            return Err(error);
        }
        not_checked.insert(topic, error);
    }
    let mut open = in_partitions(admin, &partitions, None).await?;
    if let Some(error) = add_owners(admin, &mut open, None).await? {
        not_checked.extend(open.iter().filter(|t| t.owner.is_none()).map(|t| (t.tp.topic.to_string(), error.clone())));
        open.retain(|t| t.owner.is_some());
    }
    Ok(Search { open, checked: total.saturating_sub(not_checked.len()), not_checked })
}

/// The transactional IDs of all coordinators. If one of `producers` is not among them, also returns why the list may be
/// incomplete, because that producer would appear to be hanging.
async fn list(admin: &Admin, producers: &BTreeSet<i64>) -> Result<(Vec<ListedTransaction>, Option<Error>), Error> {
    let listing = admin.transaction_listing().await?;
    if producers.iter().all(|id| listing.items.iter().any(|owner| owner.producer_id == *id)) {
        return Ok((listing.items, None));
    }
    let incomplete = listing.check().and(visibility::check(admin).await).err();
    Ok((listing.items, incomplete))
}

/// The open transactions without their owners, according to the partition leaders or to the replicas on `broker`.
pub async fn in_partitions(
    admin: &Admin,
    partitions: &Partitions,
    broker: Option<i32>,
) -> Result<Vec<Transaction>, Error> {
    let mut open = Vec::new();
    for (topic, indexes) in partitions {
        for (partition, producers) in admin.describe_producers_in(topic, indexes, broker).await? {
            let tp = TopicPartition::new(topic.as_str(), partition);
            for producer in producers {
                let Some(first_offset) = producer.transaction_start else { continue };
                open.push(Transaction { tp: tp.clone(), first_offset, producer, owner: None });
            }
        }
    }
    Ok(open)
}

/// Asks the coordinators for the owners of the transactions that [`in_partitions`] has found on `broker`.
/// Returns an error value if transactions without an owner may have one that was not listed.
pub async fn add_owners(
    admin: &Admin,
    open: &mut Vec<Transaction>,
    broker: Option<i32>,
) -> Result<Option<Error>, Error> {
    if open.is_empty() {
        return Ok(None);
    }
    let producers: BTreeSet<i64> = open.iter().map(|found| found.producer.producer_id).collect();
    let (mut listed, incomplete) = list(admin, &producers).await?;
    listed.retain(|owner| producers.contains(&owner.producer_id));
    let mut owners = BTreeMap::new();
    for owner in listed {
        let described = match admin.describe_transaction(&owner.transactional_id).await {
            // It has expired since it was listed.
            Err(error) if error.code() == Some(ErrorCode::TransactionalIdNotFound) => continue,
            described => described?,
        };
        owners.insert(owner.producer_id, (owner.transactional_id, described));
    }
    open.iter_mut().for_each(|found| found.owner = owners.get(&found.producer.producer_id).cloned());
    // A transaction that ended normally between the requests would also appear to be hanging.
    let mut suspects = Partitions::new();
    for Transaction { tp, .. } in open.iter().filter(|t| t.is_hanging()) {
        suspects.entry(tp.topic.to_string()).or_default().push(tp.partition);
    }
    let current = in_partitions(admin, &suspects, broker).await?;
    open.retain(|t| !t.is_hanging() || current.iter().any(|now| now.first_offset == t.first_offset && now.tp == t.tp));
    Ok(incomplete.filter(|_| open.iter().any(|t| t.owner.is_none())))
}

/// An open transaction with its explanation.
#[derive(Debug, Serialize)]
pub struct Open {
    pub topic: String,
    pub partition: i32,
    pub first_offset: i64,
    producer_id: i64,
    /// Absent if no coordinator knows the producer.
    transactional_id: Option<String>,
    /// Age of the transaction, or of the producer's last record there.
    open_for_ms: Option<i64>,
    pub explanation: String,
}

/// Explains the transactions that [`find`] returns. It reads the coordinator's log for those that lack a marker.
pub async fn explain(admin: &Admin, transactions: Vec<Transaction>) -> Vec<Open> {
    let mut open = Vec::new();
    for found in transactions {
        let (open_for_ms, explanation) = reason(admin, &found).await;
        open.push(Open {
            topic: found.tp.topic.to_string(),
            partition: found.tp.partition,
            first_offset: found.first_offset,
            producer_id: found.producer.producer_id,
            transactional_id: found.owner.map(|(id, _)| id),
            open_for_ms,
            explanation,
        });
    }
    open
}

/// How long a transaction has been open, and what will end it.
async fn reason(admin: &Admin, found: &Transaction) -> (Option<i64>, String) {
    let (Transaction { tp, producer, .. }, now_ms) = (found, time::wall_clock_ms());
    let age_ms = found.open_for_ms(now_ms);
    let Some((id, described)) = &found.owner else {
        let since = age_ms.map_or(String::new(), |ms| format!(" (last write {} ago)", duration(ms)));
        let remedy = format!("no coordinator will complete it: `ottla txn abort {} {}`", tp.topic, tp.partition);
        return (age_ms, format!("a transaction of producer {}{since} is open, and {remedy}", producer.producer_id));
    };
    let Some(age_ms) = found.ongoing().and(age_ms) else {
        return (described.started_ms.map(|ms| now_ms - ms), lacks_marker(admin, id, tp, producer, described).await);
    };
    let end = match found.ends_in_ms(now_ms) {
        Some(ms @ 1..) => format!("its coordinator will abort it in {} unless it completes first", duration(ms)),
        _ => "it has timed out, and its coordinator is aborting it".to_owned(),
    };
    (Some(age_ms), format!("transaction {id} has been open for {}; {end}", duration(age_ms)))
}

/// Why a partition has records of a transaction that is not open.
async fn lacks_marker(
    admin: &Admin,
    id: &str,
    tp: &TopicPartition,
    producer: &ActiveProducer,
    described: &DescribedTransaction,
) -> String {
    let past = past(admin, id, tp, producer).await.unwrap_or(Past::Unknown);
    let decided = match &*described.state {
        "PrepareCommit" => "committed",
        "PrepareAbort" => "aborted",
        _ => {
            let flags = if past.commit().is_some() { "" } else { " with --commit or --abort" };
            let remedy = format!("`ottla txn finish {} {}`{flags} writes it", tp.topic, tp.partition);
            return format!("transaction {id} {}, but this partition is missing its marker: {remedy}", past.told());
        }
    };
    let is_mixed = past.commit().is_some_and(|commit| commit != (decided == "committed")) || past == Past::Mixed;
    let why = match described.producer_epoch {
        _ if is_mixed => {
            let remedy = format!("`ottla txn finish {} {}`", tp.topic, tp.partition);
            format!(
                "the partition also has records with a different outcome, so no single marker applies: resolve them with {remedy}"
            )
        }
        epoch if producer.producer_epoch > i32::from(epoch) => {
            format!(
                "the partition rejects it: the marker has epoch {epoch}, but the producer's records have epoch {}",
                producer.producer_epoch
            )
        }
        _ => "if this persists, check the coordinator's log".to_owned(),
    };
    format!("transaction {id} is {decided}, but its marker has not been written to this partition yet; {why}")
}

//! What the coordinator has decided about the records of a producer that wait for a marker, from the log of
//! `__transaction_state`.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{ActiveProducer, OffsetSpec};
use ottla_client::state_topic::{CatchUp, Timeout};
use ottla_client::{Admin, Consumer, ConsumerConfig, TopicPartition};
use ottla_coordinator::CoordinatorShard as _;
use ottla_coordinator::transaction::{TransactionShard, TransactionState};
use ottla_env::time;

use crate::AdminError;
use crate::offsets::offsets;
use crate::units::duration;

/// How the transactions of a producer in a partition have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Past {
    /// All were committed, the last one at this time.
    Committed(i64),
    /// All were aborted, the last one at this time.
    Aborted(i64),
    /// Some were committed, some were aborted.
    Mixed,
    /// The producer's last transaction was committed at this time. The records may belong to an earlier one.
    LastCommitted(i64),
    /// The log of the coordinator does not tell.
    Unknown,
}

impl Past {
    /// The outcome of all of them.
    pub(super) fn commit(self) -> Option<bool> {
        match self {
            Self::Committed(_) => Some(true),
            Self::Aborted(_) => Some(false),
            Self::Mixed | Self::LastCommitted(_) | Self::Unknown => None,
        }
    }

    /// A predicate for `transaction x`.
    pub(super) fn told(self) -> String {
        let ago = |at_ms: i64| duration((time::wall_clock_ms() - at_ms).max(0));
        match self {
            Self::Committed(at_ms) => format!("was committed {} ago", ago(at_ms)),
            Self::LastCommitted(at_ms) => format!(
                "has ended with an unknown outcome (the commit {} ago may belong to a later transaction)",
                ago(at_ms)
            ),
            Self::Aborted(at_ms) => format!("was aborted {} ago", ago(at_ms)),
            Self::Mixed => "was committed once and aborted once".to_owned(),
            Self::Unknown => "has ended with an unknown outcome".to_owned(),
        }
    }
}

/// Reads the records of a transactional id, and what they say about a partition where the producer has an open
/// transaction.
pub(super) async fn past(
    admin: &Admin,
    id: &str,
    tp: &TopicPartition,
    producer: &ActiveProducer,
) -> Result<Past, AdminError> {
    let shard = replayed(admin, id).await?;
    let decisions = shard.decisions(id, &(Arc::clone(&tp.topic), tp.partition));
    if let Some(last) = decisions.last() {
        return Ok(match (decisions.iter().any(|d| d.commit), decisions.iter().any(|d| !d.commit)) {
            (true, false) => Past::Committed(last.decided_ms),
            (false, true) => Past::Aborted(last.decided_ms),
            _ => Past::Mixed,
        });
    }
    // The last state proves no outcome. Several transactions can share an epoch, and an unclean leader election can
    // remove the marker of an earlier one.
    let state = shard.get(id).filter(|state| {
        state.producer_id == producer.producer_id && i32::from(state.producer_epoch) == producer.producer_epoch
    });
    Ok(match state.map(|state| (state.state, state.last_update_ms)) {
        Some((TransactionState::CompleteCommit, at_ms)) => Past::LastCommitted(at_ms),
        _ => Past::Unknown,
    })
}

async fn replayed(admin: &Admin, id: &str) -> Result<TransactionShard, AdminError> {
    let topic = TransactionShard::TOPIC;
    let described = admin.describe_topics(&[topic.to_owned()]).await?;
    let view = described.first().ok_or_else(|| AdminError::NotFound(format!("topic {topic} does not exist")))?;
    let all: Vec<TopicPartition> = view.partitions.iter().map(|p| TopicPartition::new(topic, p.partition)).collect();
    let starts = offsets(admin, &all, OffsetSpec::Earliest).await?;
    let catch_up =
        CatchUp::start(admin, all.clone(), Timeout::Idle(admin.cluster().config().default_api_timeout)).await?;
    let mut consumer = Consumer::with_cluster(ConsumerConfig::default(), admin.cluster().clone());
    consumer.assign(all);
    for (tp, start) in starts {
        consumer.seek(&tp, start)?;
    }
    let (mut shard, mut invalid) = (TransactionShard::default(), None);
    let read = catch_up.read(&mut consumer, Duration::from_millis(200), |records| {
        // A key is its version, then the id.
        for record in records.iter().filter(|r| r.key.as_deref().is_some_and(|key| key.ends_with(id.as_bytes()))) {
            if let Err(error) = shard.replay(None, record.key.as_deref(), record.value.as_deref()) {
                invalid = Some(AdminError::Response(error.to_string()));
            }
        }
    });
    read.await.map_err(|error| error.into_client_error(topic))?;
    invalid.map_or(Ok(shard), Err)
}

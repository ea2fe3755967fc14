//! Reports of the automatic balance: its moves with their reasons, and why other partitions do not move.

use ottla_client::{Admin, Error};
use serde::{Deserialize, Serialize};

use super::brokers::ask_all;

/// Report of the automatic balance.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Balance {
    /// The broker that plans the moves.
    pub broker: i32,
    /// Time of the last plan, in milliseconds since 1970.
    pub time_ms: i64,
    /// Why no partition moves now, or not more of them, and which brokers did not report, in sentences.
    pub notes: Vec<String>,
    /// Replicas, bytes and writes of each broker.
    pub brokers: Vec<BalancedBroker>,
    /// The last moves that began, the oldest first.
    pub moves: Vec<PartitionMove>,
}

/// Replicas, bytes and writes of a broker.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct BalancedBroker {
    /// Broker id.
    pub broker: i32,
    /// Replicas.
    pub replicas: usize,
    /// Bytes of its replicas.
    pub bytes: u64,
    /// Bytes that producers write to its partitions in a second.
    pub writes: u64,
    /// Used part of the broker's fullest disk, in percent.
    pub disk_percent: Option<u64>,
    /// Time since which the broker is down, in milliseconds since 1970.
    pub away_since_ms: Option<i64>,
}

/// A partition that the automatic balance moves, or has moved.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PartitionMove {
    /// Time when the move began, in milliseconds since 1970.
    pub time_ms: i64,
    /// Topic and number.
    pub partition: String,
    /// Replicas before.
    pub from: Vec<i32>,
    /// Replicas after.
    pub to: Vec<i32>,
    /// Bytes to copy.
    pub bytes: u64,
    /// Reason of the move, in a sentence.
    pub why: String,
    /// `copying`, `done` or `cancelled`; the reason of the cluster if it has refused the move.
    pub state: String,
}

impl Balance {
    /// The report as a node keeps it.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The report of the cluster's automatic balance. `None` if no broker has planned yet, or `ottla.auto.balance` is off.
///
/// # Errors
/// When no broker answers, or the user may not describe the cluster.
pub async fn balance(admin: &Admin) -> Result<Option<Balance>, Error> {
    let (told, missing) = ask_all(admin, |id| admin.balance(id)).await?;
    let mut merged = merge(told.into_iter().filter_map(|(_, report)| serde_json::from_str(&report).ok()).collect());
    if let Some(balance) = &mut merged {
        balance.notes.extend(missing);
    }
    Ok(merged)
}

/// The newest report, with the moves that other brokers began.
fn merge(mut told: Vec<Balance>) -> Option<Balance> {
    told.sort_by_key(|report| report.time_ms);
    let mut newest = told.pop()?;
    let earlier = told.into_iter().flat_map(|report| report.moves);
    newest.moves.extend(earlier);
    // Moves of one plan keep their order.
    newest.moves.sort_by_key(|moved| moved.time_ms);
    Some(newest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moves_of_earlier_deciders_are_told() {
        let report = |broker: i32, time_ms: i64, began_ms: i64| {
            let moved = PartitionMove {
                time_ms: began_ms,
                partition: "t-0".to_owned(),
                from: vec![1],
                to: vec![2],
                bytes: 7,
                why: "broker 1 has been down for 2 h".to_owned(),
                state: "done".to_owned(),
            };
            Balance { broker, time_ms, moves: vec![moved], ..Balance::default() }
        };
        let merged = merge(vec![report(2, 90, 80), report(1, 50, 40)]).expect("reports");
        assert_eq!((merged.broker, merged.time_ms), (2, 90));
        assert_eq!(merged.moves.iter().map(|moved| moved.time_ms).collect::<Vec<_>>(), [40, 80]);
        assert_eq!(serde_json::from_str::<Balance>(&merged.to_json()).ok(), Some(merged));
        assert_eq!(merge(Vec::new()), None);
    }
}

//! The timeline of the cluster: elections of controllers, brokers that came or went, and changes of partition leaders.
//!
//! Each broker reads the same events from its metadata log. Only the broker itself knows when it applied an event, and
//! why its controller caused the event, so the report asks all brokers.

use std::collections::BTreeMap;

use ottla_client::{Admin, Error};
use serde::{Deserialize, Serialize};

use super::brokers::ask_all;

/// An event of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterEvent {
    /// Milliseconds since 1970, by the clock of the active controller.
    pub time_ms: i64,
    /// Its offset in the metadata log.
    pub offset: i64,
    /// Epoch of the active controller.
    pub epoch: i32,
    /// The active controller, if the metadata log still has its election.
    pub controller: Option<i32>,
    /// What has changed: `controller_elected`, `controller_started`, `broker_started`, `broker_active`,
    /// `broker_stopping`, `broker_fenced`, `broker_removed` or `leaders_elected`.
    pub change: String,
    /// The node of the event.
    pub node: Option<i32>,
    /// Cause of the event, from the active controller. `None` if its node has restarted, or is not a broker.
    pub cause: Option<String>,
    /// Number of partitions for which each of these brokers became the leader.
    pub leaders: BTreeMap<i32, u32>,
    /// Partitions that lost their leader and have no new one.
    pub leaderless: u32,
    /// Time when each broker applied the event, in milliseconds after `time_ms` by the broker's own clock. A broker
    /// that was started later is missing.
    #[serde(default)]
    pub known: BTreeMap<i32, i64>,
    /// Names the brokers that did not report, so that causes, times and other events may be missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_checked: Option<String>,
    /// Time when the broker that returned the event applied it.
    #[serde(default, skip_serializing)]
    known_ms: Option<i64>,
}

/// The last events of the cluster, the oldest first. `None` if no broker has a timeline, as with Apache Kafka.
///
/// # Errors
/// When no broker answers, or the user may not describe the cluster.
pub async fn events(admin: &Admin) -> Result<Option<Vec<ClusterEvent>>, Error> {
    let (told, missing) = ask_all(admin, |id| admin.timeline(id)).await?;
    let mut merged = merge(told.into_iter().map(|(id, events)| (id, parse(&events))).collect());
    for event in merged.iter_mut().flatten() {
        event.not_checked.clone_from(&missing);
    }
    Ok(merged)
}

/// When something last happened to each broker, by the timeline of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LastEvents {
    /// Time of the first event of the timeline, in milliseconds since 1970.
    pub first_ms: Option<i64>,
    /// Time of the last event of each broker.
    pub brokers: BTreeMap<i32, i64>,
}

impl LastEvents {
    /// Reads the events of a node, each as JSON.
    #[must_use]
    pub fn read(events: &[String]) -> Self {
        let events = parse(events);
        let of_broker = events.iter().filter(|event| event.change.starts_with("broker_"));
        let first_ms = events.first().map(|event| event.time_ms);
        Self { first_ms, brokers: of_broker.filter_map(|event| Some((event.node?, event.time_ms))).collect() }
    }
}

/// Skips events in a format of a newer release.
fn parse(events: &[String]) -> Vec<ClusterEvent> {
    events.iter().filter_map(|event| serde_json::from_str(event).ok()).collect()
}

/// The longest list of events, with the times and the causes of all brokers. `told` contains the events of each broker.
fn merge(told: Vec<(i32, Vec<ClusterEvent>)>) -> Option<Vec<ClusterEvent>> {
    let mut known: BTreeMap<i64, BTreeMap<i32, i64>> = BTreeMap::new();
    let mut causes = BTreeMap::new();
    for (id, events) in &told {
        for event in events {
            if let Some(cause) = &event.cause {
                causes.entry((event.offset, event.change.clone(), event.node)).or_insert_with(|| cause.clone());
            }
            if let Some(known_ms) = event.known_ms {
                known.entry(event.offset).or_default().insert(*id, known_ms - event.time_ms);
            }
        }
    }
    let newest = |events: &[ClusterEvent]| (events.len(), events.last().map(|event| event.offset));
    let (_, mut events) = told.into_iter().max_by_key(|(_, events)| newest(events))?;
    for event in &mut events {
        (event.known, event.known_ms) = (known.get(&event.offset).cloned().unwrap_or_default(), None);
        event.cause = causes.remove(&(event.offset, event.change.clone(), event.node));
    }
    Some(events)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Events from one broker: their offsets, and the times when it applied them.
    fn told(events: &[(i64, Option<i64>)]) -> Vec<ClusterEvent> {
        let event = |(offset, known_ms): &(i64, Option<i64>)| {
            serde_json::json!({
                "time_ms": 1000, "offset": offset, "epoch": 2, "controller": 1, "change": "broker_fenced", "node": 3,
                "cause": null, "leaders": {"1": 4}, "leaderless": 0, "known_ms": known_ms
            })
            .to_string()
        };
        parse(&events.iter().map(event).collect::<Vec<_>>())
    }

    #[test]
    fn each_broker_adds_when_it_knew_an_event() {
        let first = told(&[(5, Some(1_001)), (9, Some(1_002))]);
        let mut second = told(&[(9, Some(1_007))]);
        second[0].cause = Some("it does not answer".to_owned());
        let events = merge(vec![(1, first), (2, second), (4, told(&[(5, None), (9, None)]))]);
        let events = events.expect("events");
        assert_eq!(events.iter().map(|event| event.offset).collect::<Vec<_>>(), [5, 9]);
        assert_eq!(events[0].known, BTreeMap::from([(1, 1)]));
        assert_eq!(events[1].known, BTreeMap::from([(1, 2), (2, 7)]));
        assert_eq!(events[1].leaders, BTreeMap::from([(1, 4)]));
        assert_eq!((&events[0].cause, events[1].cause.as_deref()), (&None, Some("it does not answer")));
        assert!(merge(Vec::new()).is_none(), "Apache Kafka has no timeline");
    }

    #[test]
    fn the_last_event_of_a_broker_counts() {
        let event = |time_ms: i64, change: &str, node: i32| {
            serde_json::json!({
                "time_ms": time_ms, "offset": time_ms, "epoch": 2, "controller": 1, "change": change, "node": node,
                "cause": null, "leaders": {}, "leaderless": 0
            })
            .to_string()
        };
        let events = [event(5, "broker_active", 3), event(7, "broker_fenced", 3), event(9, "controller_elected", 3)];
        assert_eq!(LastEvents::read(&events), LastEvents { first_ms: Some(5), brokers: BTreeMap::from([(3, 7)]) });
    }
}

//! [`Report`]: what two samples say about the time between them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_admin::report::{ClientRow, LostMajority};
use ottla_client::TopicPartition;
use serde::Serialize;

use super::pace::Paces;
use super::sample::{Group, Node, Sample};

/// Rates and states, for the screen, for tables and as JSON.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Report {
    pub(super) seconds: f64,
    /// Set while no controller is active.
    pub(super) lost_majority: Option<LostMajority>,
    pub(super) topics: Vec<TopicRow>,
    pub(super) nodes: Vec<NodeRow>,
    pub(super) groups: Vec<GroupRow>,
    /// Offline and under-replicated partitions.
    pub(super) partitions: Vec<PartitionRow>,
    pub(super) partition_count: usize,
    /// Groups beyond the bound of a sample.
    pub(super) groups_left_out: usize,
    /// Whether a group coordinator is or may be unavailable.
    pub(super) groups_may_be_missing: bool,
    /// Their rates cover the last minute.
    pub(super) clients: Vec<ClientRow>,
    /// Why clients may be missing.
    pub(super) clients_unknown: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct TopicRow {
    pub(super) topic: String,
    pub(super) partitions: usize,
    pub(super) records_per_second: f64,
    /// From the metrics of the nodes, or else the growth of the logs.
    pub(super) bytes_in_per_second: Option<f64>,
    pub(super) bytes_out_per_second: Option<f64>,
    pub(super) bytes: Option<u64>,
    pub(super) unhealthy: usize,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct NodeRow {
    pub(super) node: i32,
    pub(super) address: String,
    /// `active` or `fenced`.
    pub(super) state: &'static str,
    pub(super) leads: usize,
    pub(super) answer_ms: Option<f64>,
    pub(super) requests_per_second: Option<f64>,
    pub(super) bytes_in_per_second: Option<f64>,
    pub(super) bytes_out_per_second: Option<f64>,
    pub(super) produce_p99_ms: Option<f64>,
    pub(super) fetch_p99_ms: Option<f64>,
    pub(super) connections: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct GroupRow {
    pub(super) group: String,
    pub(super) state: String,
    pub(super) lag: i64,
    pub(super) is_lag_partial: bool,
    pub(super) lag_change_per_second: Option<f64>,
    pub(super) read_per_second: Option<f64>,
    pub(super) behind_seconds: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct PartitionRow {
    pub(super) partition: String,
    /// `offline` or `under-replicated`.
    pub(super) state: &'static str,
    pub(super) leader: Option<i32>,
    pub(super) replicas: Vec<i32>,
    pub(super) in_sync: Vec<i32>,
}

impl Report {
    /// Compares two samples. `paces` has seen both.
    pub(super) fn between(before: &Sample, now: &Sample, paces: &Paces) -> Self {
        let seconds = ((now.at_ms - before.at_ms).max(1)) as f64 / 1000.0;
        Self {
            seconds,
            lost_majority: now.lost_majority.clone(),
            topics: topics(before, now, seconds),
            nodes: now.nodes.iter().map(|node| of_node(before, now, node, seconds)).collect(),
            groups: now.groups.iter().map(|group| of_group(group, paces)).collect(),
            partitions: unhealthy(now),
            partition_count: now.partitions.len(),
            groups_left_out: now.groups_left_out,
            groups_may_be_missing: now.may_lack_groups(),
            clients: now.clients.clients.clone(),
            clients_unknown: now.clients.unknown.clone(),
        }
    }
}

/// The rate of a counter. After a restart of its node it begins at 0.
fn rate(before: f64, now: f64, seconds: f64) -> f64 {
    (if now < before { now } else { now - before }) / seconds
}

fn state(p: &super::sample::Partition) -> Option<&'static str> {
    match (p.leader < 0, p.replicas.iter().all(|id| p.in_sync.contains(id) || p.adding.contains(id))) {
        (true, _) => Some("offline"),
        (false, false) => Some("under-replicated"),
        (false, true) => None,
    }
}

fn topics(before: &Sample, now: &Sample, seconds: f64) -> Vec<TopicRow> {
    let mut rows: BTreeMap<Arc<str>, TopicRow> = BTreeMap::new();
    for (tp, p) in &now.partitions {
        let row = rows.entry(Arc::clone(&tp.topic)).or_default();
        row.partitions += 1;
        row.unhealthy += usize::from(state(p).is_some());
        let earlier = before.partitions.get(tp).and_then(|p| p.end);
        let written = p.end.zip(earlier).map_or(0, |(now, earlier)| (now - earlier).max(0));
        row.records_per_second += written as f64 / seconds;
    }
    for (topic, row) in &mut rows {
        row.topic = topic.to_string();
        row.bytes = now.sizes.get(topic).copied();
        let of_nodes = traffic(before, now, topic, seconds);
        let growth = row.bytes.zip(before.sizes.get(topic)).map(|(now, before)| now.saturating_sub(*before));
        row.bytes_in_per_second = of_nodes.map(|(input, _)| input).or(growth.map(|bytes| bytes as f64 / seconds));
        row.bytes_out_per_second = of_nodes.map(|(_, output)| output);
    }
    rows.into_values().collect()
}

/// Bytes in and out of a topic by the metrics of all nodes; `None` without metrics of a node.
fn traffic(before: &Sample, now: &Sample, topic: &str, seconds: f64) -> Option<(f64, f64)> {
    let mut sum = (0.0, 0.0);
    for node in now.nodes.iter().filter(|node| !node.is_fenced) {
        let figures = node.figures.as_ref()?;
        let earlier = earlier(before, node).and_then(|node| node.figures.as_ref());
        let Some((input, output)) = figures.topics.get(topic) else { continue };
        let (input_before, output_before) =
            earlier.and_then(|f| f.topics.get(topic)).copied().unwrap_or((*input, *output));
        sum.0 += rate(input_before, *input, seconds);
        sum.1 += rate(output_before, *output, seconds);
    }
    Some(sum)
}

fn earlier<'s>(before: &'s Sample, node: &Node) -> Option<&'s Node> {
    before.nodes.iter().find(|earlier| earlier.id == node.id)
}

fn of_node(before: &Sample, now: &Sample, node: &Node, seconds: f64) -> NodeRow {
    let figures = node.figures.as_ref();
    let earlier = earlier(before, node).and_then(|node| node.figures.as_ref());
    let rate = |of: fn(&super::metrics::NodeFigures) -> f64| {
        figures.zip(earlier).map(|(now, before)| rate(of(before), of(now), seconds))
    };
    NodeRow {
        node: node.id,
        address: node.address.clone(),
        state: if node.is_fenced { "fenced" } else { "active" },
        leads: now.partitions.values().filter(|p| p.leader == node.id).count(),
        answer_ms: node.answer_ms,
        requests_per_second: rate(|f| f.requests),
        bytes_in_per_second: rate(|f| f.bytes_in),
        bytes_out_per_second: rate(|f| f.bytes_out),
        produce_p99_ms: figures.and_then(|f| f.produce_p99_ms),
        fetch_p99_ms: figures.and_then(|f| f.fetch_p99_ms),
        connections: figures.and_then(|f| f.connections),
    }
}

fn of_group(group: &Group, paces: &Paces) -> GroupRow {
    let rates = paces.of(&group.id);
    GroupRow {
        group: group.id.clone(),
        state: group.state.clone(),
        lag: group.lag,
        is_lag_partial: group.is_lag_partial,
        lag_change_per_second: rates.map(|rates| rates.lag_change),
        read_per_second: rates.map(|rates| rates.read),
        behind_seconds: group.lag_ms.map(|ms| ms as f64 / 1000.0),
    }
}

fn unhealthy(now: &Sample) -> Vec<PartitionRow> {
    let row = |(tp, p): (&TopicPartition, &super::sample::Partition)| {
        let leader = (p.leader >= 0).then_some(p.leader);
        let (replicas, in_sync) = (p.replicas.clone(), p.in_sync.clone());
        Some(PartitionRow { partition: tp.to_string(), state: state(p)?, leader, replicas, in_sync })
    };
    now.partitions.iter().filter_map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::super::metrics::NodeFigures;
    use super::super::sample::Partition;
    use super::*;

    fn sample(at_ms: i64, end: i64, committed: i64, bytes: f64) -> Sample {
        let tp = TopicPartition::new("t", 0);
        let partition =
            Partition { leader: 1, replicas: vec![1, 2], in_sync: vec![1], adding: Vec::new(), end: Some(end) };
        let figures =
            NodeFigures { bytes_in: bytes, topics: [("t".into(), (bytes, 0.0))].into(), ..Default::default() };
        Sample {
            at_ms,
            lost_majority: None,
            nodes: vec![Node { id: 1, figures: Some(figures), ..Node::default() }],
            partitions: [(tp.clone(), partition)].into(),
            sizes: [("t".into(), 100)].into(),
            groups: vec![Group {
                id: "g".into(),
                state: "Empty".into(),
                committed: [(tp, committed)].into(),
                lag: end - committed,
                lag_ms: Some(3000),
                is_lag_partial: false,
            }],
            groups_left_out: 0,
            ..Sample::default()
        }
    }

    fn report(before: &Sample, now: &Sample) -> Report {
        let mut paces = Paces::default();
        [before, now].into_iter().for_each(|sample| paces.add(sample));
        Report::between(before, now, &paces)
    }

    #[test]
    fn rates_are_of_the_time_between_two_samples() {
        let report = report(&sample(0, 100, 90, 1000.0), &sample(2000, 300, 100, 5000.0));
        let topic = &report.topics[0];
        assert_eq!((topic.records_per_second, topic.bytes_in_per_second, topic.unhealthy), (100.0, Some(2000.0), 1));
        let group = &report.groups[0];
        assert_eq!((group.lag, group.lag_change_per_second, group.read_per_second), (200, Some(95.0), Some(5.0)));
        assert_eq!(group.behind_seconds, Some(3.0));
        assert_eq!((report.nodes[0].bytes_in_per_second, report.nodes[0].leads), (Some(2000.0), 1));
        assert_eq!((report.partitions[0].partition.as_str(), report.partitions[0].state), ("t-0", "under-replicated"));
    }

    #[test]
    fn counters_of_a_restarted_node_begin_at_zero() {
        let report = report(&sample(0, 0, 0, 9000.0), &sample(1000, 0, 0, 500.0));
        assert_eq!(report.nodes[0].bytes_in_per_second, Some(500.0));
    }

    #[test]
    fn without_metrics_the_logs_tell_the_bytes() {
        let (mut before, mut now) = (sample(0, 0, 0, 0.0), sample(1000, 0, 0, 0.0));
        now.nodes[0].figures = None;
        before.sizes.insert("t".into(), 40);
        let topic = &report(&before, &now).topics[0];
        assert_eq!((topic.bytes_in_per_second, topic.bytes_out_per_second), (Some(60.0), None));
    }
}

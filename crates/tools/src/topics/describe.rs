//! `kafka-topics --describe`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::str::FromStr;

use anyhow::bail;
use clap::Args;
use ottla_admin::report::IncompleteReplicas;
use ottla_client::admin::{ConfigEntry, ConfigResource, ConfigSource, PartitionReassignment};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition, Uuid};
use ottla_protocol::messages::describe_topic_partitions_request::{
    Cursor, DescribeTopicPartitionsRequest, TopicRequest,
};

use super::Options;
use crate::text::{join, print};

/// Which partitions to show.
#[derive(Debug, Args)]
pub(super) struct Report {
    /// Show only under-replicated partitions
    #[arg(long)]
    under_replicated_partitions: bool,
    /// Show only partitions whose leader is not available
    #[arg(long)]
    unavailable_partitions: bool,
    /// Show only partitions with fewer in-sync replicas than min.insync.replicas
    #[arg(long)]
    under_min_isr_partitions: bool,
    /// Show only partitions with exactly min.insync.replicas in-sync replicas
    #[arg(long)]
    at_min_isr_partitions: bool,
    /// Show only topics with configuration overrides, without their partitions
    #[arg(long)]
    topics_with_overrides: bool,
}

/// A partition with the eligible leader replicas that only DescribeTopicPartitions returns.
#[derive(Debug)]
struct Partition {
    index: i32,
    leader: i32,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    /// The members of the ISR that lack records. Apache Kafka has none.
    awaiting_repair: Vec<i32>,
    elr: Option<Vec<i32>>,
    last_known_elr: Option<Vec<i32>>,
}

#[derive(Debug)]
struct Topic {
    name: String,
    id: Uuid,
    partitions: Vec<Partition>,
}

pub(super) async fn run(options: &Options, admin: &Admin) -> anyhow::Result<()> {
    let names = match &options.topic_id {
        Some(id) => of_id(options, admin, id).await?,
        None => super::existing(options, admin).await?.iter().map(|topic| topic.name.to_string()).collect(),
    };
    let brokers = admin.describe_cluster().await?.brokers;
    let alive: BTreeSet<i32> = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id).collect();
    // A cluster that may not be described still has topics.
    let moves = admin.list_partition_reassignments().await.unwrap_or_default();
    let mut text = String::new();
    let topics = partitions_of(options, admin, &names).await?;
    let incomplete = IncompleteReplicas::of_brokers(admin, &Vec::from_iter(alive.iter().copied())).await;
    if let Some(warning) = incomplete.warning() {
        eprintln!("warning: {warning}");
    }
    for mut topic in topics {
        topic.partitions.iter_mut().for_each(|p| p.awaiting_repair = incomplete.among(&topic.name, p.index, &p.isr));
        let configs = admin.describe_configs(&ConfigResource::Topic(topic.name.clone())).await?;
        describe(&options.report, &topic, &configs, (&alive, &moves), &mut text);
    }
    print(&text)
}

async fn of_id(options: &Options, admin: &Admin, id: &str) -> anyhow::Result<Vec<String>> {
    let id = Uuid::from_str(id)?;
    let topics = admin.list_topics().await?;
    let found: Vec<String> = topics.iter().filter(|t| t.id == id).map(|topic| topic.name.to_string()).collect();
    if found.is_empty() && !options.if_exists {
        bail!("TopicId '{id}' does not exist as expected");
    }
    Ok(found)
}

/// Fetches the topics page by page.
async fn partitions_of(options: &Options, admin: &Admin, names: &[String]) -> anyhow::Result<Vec<Topic>> {
    let mut topics: Vec<Topic> = Vec::new();
    let mut next = if names.is_empty() { None } else { Some(None) };
    while let Some(cursor) = next.take() {
        let cursor: Option<(String, i32)> = cursor;
        let request = DescribeTopicPartitionsRequest {
            topics: names.iter().map(|name| TopicRequest { name, ..Default::default() }).collect(),
            response_partition_limit: options.partition_size_limit_per_response.unwrap_or(2000),
            cursor: cursor.as_ref().map(|(topic_name, partition_index)| Cursor {
                topic_name,
                partition_index: *partition_index,
                ..Default::default()
            }),
            ..Default::default()
        };
        let response = admin.cluster().any_broker().await?.send(&request).await?;
        let decoded = response.decode()?;
        for topic in &decoded.topics {
            let name = topic.name.unwrap_or_default();
            if topic.error_code != ErrorCode::None.code() {
                return Err(Error::broker(format!("topic {name}"), topic.error_code, None).into());
            }
            let partitions = topic.partitions.iter().map(|p| Partition {
                index: p.partition_index,
                leader: p.leader_id,
                replicas: p.replica_nodes.clone(),
                isr: p.isr_nodes.clone(),
                awaiting_repair: Vec::new(),
                elr: p.eligible_leader_replicas.clone(),
                last_known_elr: p.last_known_elr.clone(),
            });
            match topics.last_mut().filter(|last| last.name == name) {
                Some(last) => last.partitions.extend(partitions),
                None => {
                    topics.push(Topic { name: name.to_owned(), id: topic.topic_id, partitions: partitions.collect() });
                }
            }
        }
        next = decoded.next_cursor.as_ref().map(|cursor| Some((cursor.topic_name.to_owned(), cursor.partition_index)));
    }
    Ok(topics)
}

type Cluster<'a> = (&'a BTreeSet<i32>, &'a BTreeMap<TopicPartition, PartitionReassignment>);

fn describe(report: &Report, topic: &Topic, configs: &[ConfigEntry], (alive, moves): Cluster<'_>, text: &mut String) {
    let set: Vec<&ConfigEntry> = configs.iter().filter(|config| config.source != ConfigSource::Default).collect();
    let is_selective = report.under_replicated_partitions
        || report.unavailable_partitions
        || report.under_min_isr_partitions
        || report.at_min_isr_partitions;
    let moved = |partition: &Partition| moves.get(&TopicPartition::new(topic.name.as_str(), partition.index));
    let is_left_out = is_selective || report.topics_with_overrides && set.is_empty();
    if !is_left_out {
        let pairs = set.iter().map(|c| format!("{}={}", c.name, c.value.as_deref().unwrap_or("null")));
        let factor = topic.partitions.first().map_or(0, |first| replication_factor(first, moved(first)));
        let _ = writeln!(
            text,
            "Topic: {}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {factor}\tConfigs: {}",
            topic.name,
            topic.id,
            topic.partitions.len(),
            join(pairs, ",")
        );
    }
    if report.topics_with_overrides {
        return;
    }
    let min_isr = configs.iter().find(|config| config.name == "min.insync.replicas");
    let min_isr = min_isr.and_then(|config| config.value.as_deref()?.parse::<usize>().ok()).unwrap_or(1);
    for partition in &topic.partitions {
        let (isr, moved) = (partition.isr.len(), moved(partition));
        let is_shown = !is_selective
            || report.under_replicated_partitions
                && isr - partition.awaiting_repair.len() < replication_factor(partition, moved)
            || report.unavailable_partitions && !alive.contains(&partition.leader)
            || report.under_min_isr_partitions && (partition.leader < 0 || isr < min_isr)
            || report.at_min_isr_partitions && isr == min_isr;
        if is_shown {
            text.push_str(&line(&topic.name, partition, moved));
        }
    }
}

/// Replicas without those that a reassignment adds.
fn replication_factor(partition: &Partition, moved: Option<&PartitionReassignment>) -> usize {
    moved.map_or(partition.replicas.len(), |moved| moved.replicas.len() - moved.adding.len())
}

fn line(topic: &str, p: &Partition, moved: Option<&PartitionReassignment>) -> String {
    let leader = if p.leader < 0 { "none".to_owned() } else { p.leader.to_string() };
    let or_unknown = |ids: &Option<Vec<i32>>| ids.as_ref().map_or_else(|| "N/A".to_owned(), |ids| join(ids, ","));
    let moving = moved.map_or_else(String::new, |moved| {
        format!("\tAdding Replicas: {}\tRemoving Replicas: {}", join(&moved.adding, ","), join(&moved.removing, ","))
    });
    let repairs = match &p.awaiting_repair[..] {
        [] => String::new(),
        ids => format!("\tAwaiting Repair: {}", join(ids, ",")),
    };
    format!(
        "\tTopic: {topic}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}{moving}\tElr: {}\tLastKnownElr: {}{repairs}\n",
        p.index,
        join(&p.replicas, ","),
        join(&p.isr, ","),
        or_unknown(&p.elr),
        or_unknown(&p.last_known_elr)
    )
}

//! Reads the committed records of each replica, without the consumer of the client crate.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::{Uuid, record_batch};

use super::model::Records;
use super::{Kind, NUMBER, Topic};

/// The records on each node. Fails unless all replicas have the same end, and no transaction is open.
pub(super) async fn read(topic: &Topic, partition: usize) -> anyhow::Result<Vec<(i32, Records)>> {
    let view = topic.world.admin().await.describe_topics(std::slice::from_ref(&topic.name)).await?.remove(0);
    let state = view.partition(partition as i32).context("no such partition")?;
    let nodes = if topic.kind == Kind::Tiered { vec![state.leader] } else { state.replicas.clone() };
    let (mut copies, mut ends) = (Vec::new(), BTreeSet::new());
    for node in nodes {
        let outcome = read_replica(topic, view.id, partition, node).await;
        let (records, end) = outcome.with_context(|| format!("{}-{partition} on node-{node}", topic.name))?;
        copies.push((node, records));
        ends.insert(end);
    }
    ensure!(ends.len() == 1, "the replicas of {}-{partition} end at {ends:?}", topic.name);
    Ok(copies)
}

async fn read_replica(topic: &Topic, topic_id: Uuid, index: usize, node: i32) -> anyhow::Result<(Records, i64)> {
    let address = Address { host: format!("node-{node}"), port: 9092 };
    let connection = Connection::connect(&address, &ConnectionOptions::default()).await?;
    let (mut records, mut fetch_offset, mut scratch) = (Records::new(), 0, Vec::new());
    loop {
        let wanted = FetchPartition {
            partition: index as i32,
            fetch_offset,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        };
        let topics = vec![FetchTopic { topic_id, partitions: vec![wanted], ..Default::default() }];
        let request = FetchRequest { isolation_level: 1, max_wait_ms: 500, min_bytes: 1, topics, ..Default::default() };
        let response = connection.send(&request).await?;
        let response = response.decode()?;
        let data =
            response.responses.first().and_then(|topic| topic.partitions.first()).context("an empty response")?;
        ensure!(data.error_code == 0, "error {} at offset {fetch_offset}", data.error_code);
        ensure!(data.last_stable_offset == data.high_watermark, "a transaction is open at {}", data.last_stable_offset);
        if fetch_offset >= data.high_watermark {
            return Ok((records, data.high_watermark));
        }
        ensure!(!data.records.bytes().is_empty(), "no records at offset {fetch_offset}");
        let mut aborted: Vec<_> =
            data.aborted_transactions.iter().flatten().map(|t| (t.producer_id, t.first_offset)).collect();
        for (header, batch) in record_batch::batches(data.records.bytes()).map_while(Result::ok) {
            ensure!(record_batch::check_crc(batch), "a corrupt batch at offset {fetch_offset}");
            fetch_offset = header.next_offset();
            let has_begun = |(producer, first): &(i64, i64)| *producer == header.producer_id && *first < fetch_offset;
            if header.is_control() {
                aborted.retain(|transaction| !has_begun(transaction));
            } else if !aborted.iter().any(has_begun) {
                for record in record_batch::records(batch, &mut scratch, 1 << 24)? {
                    let record = record?;
                    let offset = header.base_offset + i64::from(record.offset_delta);
                    let number = record
                        .headers
                        .into_iter()
                        .find(|(name, _)| *name == NUMBER.as_bytes())
                        .and_then(|(_, value)| value);
                    records.insert(offset, topic.observe(&address.host, (index, offset), number, record.value));
                }
            }
        }
        if fetch_offset >= data.high_watermark {
            return Ok((records, data.high_watermark));
        }
    }
}

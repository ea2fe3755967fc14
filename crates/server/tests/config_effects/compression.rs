//! The codec that the broker stores batches in, whatever their producer sent.

use std::collections::BTreeSet;

use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_client::{OffsetAndMetadata, ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_protocol::compression::Compression;
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use ottla_protocol::messages::initialize_share_group_state_request::{
    InitializeShareGroupStateRequest, InitializeStateData, PartitionData,
};
use ottla_protocol::record_batch::{BatchHeader, batches, check_crc, records};

use crate::support::{Node, PATIENCE, eventually, with_node};

const SEGMENT: &str = "00000000000000000000.log";

/// The batches of the topic's first segment, each sound.
fn stored(node: &Node, topic: &str) -> Vec<(BatchHeader, Vec<u8>)> {
    let bytes = fs::read(node.server.data().join(format!("{topic}-0")).join(SEGMENT)).unwrap();
    let all: Vec<_> = batches(&bytes).map(|b| b.map(|(header, batch)| (header, batch.to_vec())).unwrap()).collect();
    assert!(all.iter().all(|(_, batch)| check_crc(batch)));
    all
}

#[test]
fn coordinator_records_are_compressed() {
    let properties = [
        ("offsets.topic.num.partitions", "1"),
        ("offsets.topic.compression.codec", "4"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("share.coordinator.state.topic.compression.codec", "3"),
    ];
    with_node(&properties, |mut node| async move {
        node.create("t", &[]).await;
        let offsets = [(TopicPartition::new("t", 0), OffsetAndMetadata::new(7))].into();
        node.admin().await.alter_group_offsets("g", &offsets).await.unwrap();
        initialize_share_state(&node).await;
        let codecs =
            |topic| stored(&node, topic).iter().map(|(h, _)| h.compression().unwrap()).collect::<BTreeSet<_>>();
        assert_eq!(codecs("__consumer_offsets"), [Compression::Zstd].into());
        assert_eq!(codecs("__share_group_state"), [Compression::Lz4].into());
        node.server.kill_and_restart().await;
        assert_eq!(node.admin().await.group_offsets("g").await.unwrap(), offsets);
    });
}

/// Lets the share coordinator write a record.
async fn initialize_share_state(node: &Node) {
    let address = Address::parse(&node.server.address().to_string()).unwrap();
    let connection = Connection::connect(&address, &ConnectionOptions::default()).await.unwrap();
    let topic_id = node.admin().await.describe_topics(&["t".to_owned()]).await.unwrap()[0].id;
    let key = format!("g:{topic_id}:0");
    let find =
        FindCoordinatorRequest { key_type: 2, coordinator_keys: vec![&key], ..FindCoordinatorRequest::default() };
    let partitions = vec![PartitionData { partition: 0, state_epoch: 0, start_offset: 0, ..PartitionData::default() }];
    let topics = vec![InitializeStateData { topic_id, partitions, ..InitializeStateData::default() }];
    let initialize =
        InitializeShareGroupStateRequest { group_id: "g", topics, ..InitializeShareGroupStateRequest::default() };
    eventually("the share coordinator answers", async || {
        connection.request(&find, PATIENCE).await.unwrap();
        let response = connection.request(&initialize, PATIENCE).await.unwrap();
        response.decode().unwrap().results[0].partitions[0].error_code == 0
    })
    .await;
}

/// Values that get shorter when they are packed, the better the harder.
fn value(n: usize) -> Vec<u8> {
    (0..20_000).map(|i| b"abcdefgh"[(i * i / 7 + i / (n + 3)) % 8]).collect()
}

async fn produce(node: &Node, topic: &str, codec: &str, count: usize) {
    let producer = node.producer(&[("compression.type", codec), ("linger.ms", "0")]).await;
    for n in 0..count {
        let value = value(n);
        producer.send(ProducerRecord::new(topic, &value).with_key(b"k")).await.unwrap().wait().await.unwrap();
    }
}

#[test]
fn recompression() {
    with_node(&[("compression.type", "lz4")], |node| async move {
        let codecs = [
            ("uncompressed", Compression::None),
            ("gzip", Compression::Gzip),
            ("snappy", Compression::Snappy),
            ("lz4", Compression::Lz4),
            ("zstd", Compression::Zstd),
        ];
        node.create("of-the-broker", &[]).await;
        node.create("of-the-producer", &[("compression.type", "producer")]).await;
        for (name, _) in codecs {
            node.create(name, &[("compression.type", name)]).await;
        }
        for sent in ["none", "zstd"] {
            for topic in ["of-the-broker", "of-the-producer"].into_iter().chain(codecs.map(|(name, _)| name)) {
                produce(&node, topic, sent, 2).await;
            }
        }
        let of = |topic: &str| stored(&node, topic).iter().map(|(h, _)| h.compression().unwrap()).collect::<Vec<_>>();
        assert_eq!(of("of-the-broker"), [Compression::Lz4; 4]);
        let sent = [Compression::None, Compression::None, Compression::Zstd, Compression::Zstd];
        assert_eq!(of("of-the-producer"), sent);
        for (topic, codec) in codecs {
            assert_eq!(of(topic), [codec; 4]);
            // What is in them is what was sent.
            for (n, (header, batch)) in stored(&node, topic).iter().enumerate() {
                let mut scratch = Vec::new();
                let found: Vec<_> = records(batch, &mut scratch, 1 << 20).unwrap().map(Result::unwrap).collect();
                assert_eq!((found.len(), found[0].key, found[0].value), (1, Some(&b"k"[..]), Some(&value(n % 2)[..])));
                assert_eq!(header.base_offset, i64::try_from(n).unwrap());
            }
        }
    });
}

#[test]
fn recompression_levels() {
    let broker = [("compression.gzip.level", "1"), ("compression.zstd.level", "1")];
    with_node(&broker, |node| async move {
        for codec in ["gzip", "zstd"] {
            let level = format!("compression.{codec}.level");
            let (fast, small) = (format!("{codec}-fast"), format!("{codec}-small"));
            node.create(&fast, &[("compression.type", codec)]).await;
            node.create(&small, &[("compression.type", codec), (&level, if codec == "gzip" { "9" } else { "19" })])
                .await;
            for topic in [&fast, &small] {
                produce(&node, topic, "none", 3).await;
            }
            let size = |topic: &str| stored(&node, topic).iter().map(|(_, batch)| batch.len()).sum::<usize>();
            assert!(size(&small) < size(&fast), "{codec}: {} and {}", size(&small), size(&fast));
        }
    });
}

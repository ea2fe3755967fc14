//! Subscriptions and assignments of the classic protocol type `consumer`, which the coordinator must understand if
//! classic members are in a consumer group. Each starts with its version; newer versions only append fields.

use std::collections::BTreeSet;

use ottla_metadata::image::MetadataImage;
use ottla_protocol::message::Message;
use ottla_protocol::messages::consumer_protocol_assignment::{self as assignment, ConsumerProtocolAssignment};
use ottla_protocol::messages::consumer_protocol_subscription::ConsumerProtocolSubscription;
use ottla_protocol::reader::Reader;
use ottla_protocol::writer::Writer;

use super::state::Partitions;

/// What a classic member subscribes to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subscription {
    /// Version of the encoding. The assignment gets the same.
    pub(crate) version: i16,
    pub(crate) topics: BTreeSet<String>,
    pub(crate) rack_id: Option<String>,
    /// Partitions that the member owned when it joined.
    pub(crate) owned: Partitions,
}

fn decode<'a, M: Message<'a>>(bytes: &'a [u8]) -> Option<(i16, M)> {
    let mut reader = Reader::new(bytes);
    let version = reader.i16().ok().filter(|version| *version >= M::MIN_VERSION)?.min(M::MAX_VERSION);
    Some((version, M::decode(&mut reader, version).ok()?))
}

/// Decodes the metadata of a JoinGroup.
pub(crate) fn subscription(bytes: &[u8], image: &MetadataImage) -> Option<Subscription> {
    let (version, message) = decode::<ConsumerProtocolSubscription<'_>>(bytes)?;
    let owned = message.owned_partitions.iter().map(|topic| (topic.topic, topic.partitions.as_slice()));
    Some(Subscription {
        version,
        topics: message.topics.iter().map(|topic| (*topic).to_owned()).collect(),
        rack_id: message.rack_id.map(str::to_owned),
        owned: by_id(owned, image),
    })
}

/// Decodes the assignment of a classic member. Empty bytes are an empty assignment.
pub(crate) fn assigned(bytes: &[u8], image: &MetadataImage) -> Option<Partitions> {
    if bytes.is_empty() {
        return Some(Partitions::new());
    }
    let (_, message) = decode::<ConsumerProtocolAssignment<'_>>(bytes)?;
    let topics = message.assigned_partitions.iter().map(|topic| (topic.topic, topic.partitions.as_slice()));
    Some(by_id(topics, image))
}

/// Whether an assignor has put its own data into an assignment.
pub(crate) fn has_user_data(assignment: &[u8]) -> bool {
    let data = decode::<ConsumerProtocolAssignment<'_>>(assignment).and_then(|(_, message)| message.user_data);
    data.is_some_and(|data| !data.is_empty())
}

/// Encodes an assignment for SyncGroup.
pub(crate) fn encode_assignment(partitions: &Partitions, version: i16, image: &MetadataImage) -> Vec<u8> {
    let topic = |(id, partitions): (&ottla_protocol::Uuid, &BTreeSet<i32>)| {
        let topic = image.topics.by_id(*id)?;
        Some((topic.name.clone(), partitions.iter().copied().collect::<Vec<_>>()))
    };
    let topics: Vec<_> = partitions.iter().filter_map(topic).collect();
    let assigned_partitions = topics.iter().map(|(topic, partitions)| assignment::TopicPartition {
        topic,
        partitions: partitions.clone(),
        ..Default::default()
    });
    let message =
        ConsumerProtocolAssignment { assigned_partitions: assigned_partitions.collect(), ..Default::default() };
    let mut writer = Writer::with_capacity(64);
    writer.i16(version);
    message.encode(&mut writer, version).expect("topic names fit into a string");
    writer.into_bytes()
}

fn by_id<'a>(topics: impl Iterator<Item = (&'a str, &'a [i32])>, image: &MetadataImage) -> Partitions {
    let mut partitions = Partitions::new();
    for (name, indexes) in topics.filter(|(_, indexes)| !indexes.is_empty()) {
        if let Some(topic) = image.topics.by_name(name) {
            partitions.entry(topic.id).or_default().extend(indexes);
        }
    }
    partitions
}

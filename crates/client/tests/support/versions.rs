//! The APIs of the brokers in memory, and their response to ApiVersions.

use ottla_protocol::api::ApiKey;
use ottla_protocol::frame::RequestHead;
use ottla_protocol::messages as m;

use super::Peer;

/// The APIs with their last version.
const VERSIONS: [(ApiKey, i16); 24] = [
    (ApiKey::Produce, 12),
    (ApiKey::Fetch, 12),
    (ApiKey::ListOffsets, 6),
    (ApiKey::Metadata, 13),
    (ApiKey::OffsetCommit, 8),
    (ApiKey::OffsetFetch, 7),
    (ApiKey::FindCoordinator, 3),
    (ApiKey::JoinGroup, 9),
    (ApiKey::Heartbeat, 4),
    (ApiKey::LeaveGroup, 5),
    (ApiKey::SyncGroup, 5),
    (ApiKey::ListGroups, 4),
    (ApiKey::ApiVersions, 3),
    (ApiKey::CreateTopics, 7),
    (ApiKey::DeleteTopics, 6),
    (ApiKey::InitProducerId, 4),
    (ApiKey::AddPartitionsToTxn, 5),
    (ApiKey::AddOffsetsToTxn, 4),
    (ApiKey::EndTxn, 5),
    (ApiKey::TxnOffsetCommit, 5),
    (ApiKey::CreatePartitions, 3),
    (ApiKey::AlterUserScramCredentials, 0),
    (ApiKey::ConsumerGroupHeartbeat, 1),
    (ApiKey::StreamsGroupHeartbeat, 1),
];

/// Answers UNSUPPORTED_VERSION at first, as Kafka before 4.0 does.
pub async fn versions(peer: &Peer, head: &RequestHead<'_>, transaction_version: i16) {
    let range = |(key, max_version): (ApiKey, i16)| m::api_versions_response::ApiVersion {
        api_key: key.code(),
        min_version: 0,
        max_version,
        ..Default::default()
    };
    let api_keys = VERSIONS.map(range).to_vec();
    let feature = m::api_versions_response::FinalizedFeatureKey {
        name: "transaction.version",
        max_version_level: transaction_version,
        min_version_level: transaction_version,
        ..Default::default()
    };
    let (error_code, version) = if head.api_version > 3 { (35, 0) } else { (0, head.api_version) };
    let response = m::api_versions_response::ApiVersionsResponse {
        error_code,
        api_keys,
        finalized_features: if error_code == 0 { vec![feature] } else { Vec::new() },
        ..Default::default()
    };
    peer.answer(head, version, &response).await;
}

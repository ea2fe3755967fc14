//! The tagged fields (KIP-482) that Ottla adds to Kafka's messages.
//!
//! Released nodes and tools use these tags, so a value never changes. Apache Kafka numbers its own tags from 0 and
//! ignores these. A tag must be unique only within a struct. The module that encodes a field describes its format.
//!
//! `cargo xtask docs` generates `docs/reference/tagged-fields.md` from the declarations.

/// Declares a constant for each field, and the table `FIELDS` for the tests and the reference page.
///
/// The doc comment is the meaning of the field, in one sentence. After `in` come the structs that carry it, with the
/// names of `messages/`: `Message` for the top level of a message, and `Message.Struct` for a struct within it.
macro_rules! tagged_fields {
    ($($(#[doc = $doc:literal])+ $name:ident = $tag:literal in $($message:ident $(. $inner:ident)?),+;)+) => {
        $($(#[doc = $doc])+ pub const $name: u32 = $tag;)+

        #[cfg(test)]
        const FIELDS: &[tests::TaggedField] = &[$(tests::TaggedField {
            name: stringify!($name),
            tag: $name,
            places: &[$(concat!(stringify!($message) $(, ".", stringify!($inner))?)),+],
            meaning: concat!($($doc),+),
        }),+];
    };
}

tagged_fields! {
    /// The leader resigns and proposes an ISR without itself.
    LEADER_RESIGNATION = 10_000 in AlterPartitionRequest.PartitionData;

    /// The node ID and the wall clock time of the responding node.
    NODE_INFO = 10_000 in ApiVersionsRequest, ApiVersionsResponse;
    /// Accompanies `NODE_INFO` if a disk of the responding node has stalled.
    STALLED_DISK = 10_001 in ApiVersionsResponse;

    /// Marks the request as a keepalive, with the broker epoch, the timeout and the address of the sender.
    KEEPALIVE = 10_000 in BrokerHeartbeatRequest;

    /// Partitions that a validate-only request counts toward a policy's `partitions.total` along with the new topics,
    /// which the controller confirms with an empty field.
    PLANNED_PARTITIONS = 10_000 in CreateTopicsRequest, CreateTopicsResponse;

    /// The groups of the principal of a request that is forwarded in an Envelope request.
    PRINCIPAL_GROUPS = 10_000 in DefaultPrincipalData;

    /// A request to the audit log of the node, and its result.
    AUDIT_LOG = 10_000 in DescribeClusterRequest, DescribeClusterResponse;

    /// A digest of the sender's `super.users`, and whether the responding node has the same value.
    SUPER_USERS_DIGEST = 10_001 in DescribeConfigsRequest, DescribeConfigsResponse;
    /// Whether the nodes agree on the properties that clients cannot read.
    CONFIG_COMPARISON = 10_002 in DescribeConfigsRequest, DescribeConfigsResponse;

    /// The start times, durations and reasons of the group's recent rebalances.
    REBALANCES = 10_001 in DescribeGroupsRequest, DescribeGroupsResponse.DescribedGroup;

    /// The size of a tiered partition including its remote segments, and why copies to remote storage fail.
    REMOTE_LOG_STATUS = 10_000 in DescribeLogDirsRequest, DescribeLogDirsResponse.DescribeLogDirsPartition;
    /// The broker's current problems with remote storage.
    REMOTE_STORAGE_PROBLEMS = 10_001 in DescribeLogDirsRequest, DescribeLogDirsResponse;
    /// The broker's damaged replicas.
    DAMAGED_REPLICAS = 10_002 in DescribeLogDirsRequest, DescribeLogDirsResponse;
    /// The `ottla.*` properties in use that registered nodes do not implement.
    IGNORED_PROPERTIES = 10_003 in DescribeLogDirsRequest, DescribeLogDirsResponse;
    /// The segments of the one partition that the request names.
    SEGMENTS = 10_004 in DescribeLogDirsRequest, DescribeLogDirsResponse;
    /// The broker's closed listeners, and its replicas without a log.
    OUTAGES = 10_006 in DescribeLogDirsRequest, DescribeLogDirsResponse;

    /// The clients that have recently written or read a topic; the field is empty at the top level of the response.
    TOPIC_CLIENTS = 10_000
        in DescribeProducersRequest, DescribeProducersResponse, DescribeProducersResponse.TopicResponse;

    /// The node ID and the end of the metadata log of a node that is not the leader.
    METADATA_LOG_END = 10_000 in DescribeQuorumResponse;

    /// The state of a share partition's retries and record expiration.
    SHARE_STATUS = 10_000
        in DescribeShareGroupOffsetsRequest,
        DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition;
    /// The counts of a share group's dead letters on this broker.
    DEAD_LETTER_COUNTS = 10_001
        in DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup;

    /// The SCRAM user with which the broker logs in to other brokers, and whether it has the current password.
    BROKER_LOGIN = 10_000 in DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse;

    /// The follower's replicas whose disk is full or almost full.
    FOLLOWER_DISK_SPACE = 10_000 in FetchRequest;
    /// The follower's reports about its logs, such as damage or an objection to truncating committed records.
    FOLLOWER_LOG_HEALTH = 10_001 in FetchRequest;
    /// Marks a fetch that repairs a damaged replica, whose response reports how far the source is compacted and how
    /// far it lacks the records itself.
    REPAIR = 10_002 in FetchRequest, FetchResponse.PartitionData;
    /// Marks a fetch that only measures the lag of groups, so that its client is not listed as a reader of the topic.
    LAG_FETCH = 10_004 in FetchRequest;
    /// How far compaction has removed tombstones and transaction markers on the leader.
    COMPACTED_OFFSETS = 10_000 in FetchResponse.PartitionData;
    /// Why a follower whose log diverges may truncate committed records.
    TRUNCATION_REASON = 10_001 in FetchResponse.PartitionData;
    /// The open and aborted transactions that cross a boundary of a damaged range, for a repair or for a follower that
    /// receives CORRUPT_MESSAGE.
    UNCOMMITTED_TRANSACTIONS = 10_003 in FetchResponse.PartitionData;

    /// The lag of a group and its trend; the request can name the only group to list.
    GROUP_PROGRESS = 10_000 in ListGroupsRequest, ListGroupsResponse.ListedGroup;

    /// In a partition, the keys to search for and their records; in a topic, its number of partitions.
    KEY_SEARCH = 0x4f54
        in ListOffsetsRequest.ListOffsetsTopic, ListOffsetsRequest.ListOffsetsPartition,
        ListOffsetsResponse.ListOffsetsTopicResponse, ListOffsetsResponse.ListOffsetsPartitionResponse;

    /// The replicas that lack records.
    INCOMPLETE_REPLICAS = 10_005 in MetadataRequest, MetadataResponse;

    /// Marks a status that a topic policy has caused.
    POLICY_VIOLATION = 10_000 in StreamsGroupHeartbeatResponse.Status;

    /// A request to a mirror topic, such as an append of batches at their original offsets, and its result.
    MIRROR = 0x4f4d in WriteTxnMarkersRequest, WriteTxnMarkersResponse;
}

#[cfg(test)]
mod document;
#[cfg(test)]
mod tests;

//! Input and output of deciders.
//!
//! Deciders are functions `(&View, request) -> Decision`. They read the decided state, which holds every appended
//! record, committed or not, and change nothing. The event loop replays the records on that state, and sends the
//! response when they are committed.

use ottla_metadata::image::MetadataImage;
use ottla_metadata::records::MetadataRecord;
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::message::Message;
use ottla_protocol::writer::{EncodeError, Writer};

use crate::broker_partitions::BrokerPartitions;
use crate::mutation_quota::MutationQuota;
use crate::options::ControllerOptions;
use crate::raft::RaftCore;
use crate::sessions::Sessions;
use crate::token_hmacs::TokenHmacs;
use crate::topic_names::TopicNames;
use crate::unreplicated::UnreplicatedPartitions;

/// Maximum number of records of one request, as in Kafka. They are one batch, so they are committed together or not at
/// all.
pub(crate) const RECORDS_PER_REQUEST_MAX: usize = 10_000;

/// Input of a decider.
pub(crate) struct View<'a> {
    /// The state after every appended record, committed or not.
    pub(crate) image: &'a MetadataImage,
    /// Names of the topics in `image`.
    pub(crate) names: &'a TopicNames,
    /// The partitions of each broker in `image`.
    pub(crate) broker_partitions: &'a BrokerPartitions,
    /// The partitions in `image` that are known to have never had two in-sync replicas.
    pub(crate) unreplicated: &'a UnreplicatedPartitions,
    /// HMACs of the delegation tokens in `image`.
    pub(crate) token_hmacs: &'a TokenHmacs,
    /// Sessions of the brokers. They are not in the log.
    pub(crate) sessions: &'a Sessions,
    pub(crate) options: &'a ControllerOptions,
    /// The Raft core, which knows the voters and kraft.version.
    pub(crate) quorum: &'a RaftCore,
    /// Offset of the first record of this decision.
    pub(crate) next_offset: i64,
    /// The principal that sent the request, such as `User:alice`.
    pub(crate) requester: &'a str,
    /// Monotonic time.
    pub(crate) now_ms: i64,
    /// Milliseconds since 1970, for timestamps that clients see.
    pub(crate) wall_ms: i64,
    /// `controller_mutation_rate` of the client.
    pub(crate) mutations: MutationQuota<'a>,
    /// Returns sixteen random bytes.
    pub(crate) random: &'a dyn Fn() -> [u8; 16],
}

impl View<'_> {
    /// Returns a random number.
    pub(crate) fn random_u64(&self) -> u64 {
        let bytes = (self.random)();
        bytes.first_chunk::<8>().map_or(0, |half| u64::from_be_bytes(*half))
    }
}

/// Output of a decider.
#[derive(Debug)]
pub(crate) struct Decision {
    /// Records to append in this order, as one batch.
    pub(crate) records: Vec<MetadataRecord>,
    /// Body of the response, which is sent when the records are committed.
    pub(crate) body: Vec<u8>,
}

impl Decision {
    pub(crate) fn new<'m, M: Message<'m>>(
        records: Vec<MetadataRecord>,
        response: &M,
        version: i16,
    ) -> Result<Self, EncodeError> {
        Ok(Self { records, body: encode(response, version)? })
    }
}

/// Encodes the body of a response.
pub(crate) fn encode<'m, M: Message<'m>>(response: &M, version: i16) -> Result<Vec<u8>, EncodeError> {
    let mut w = Writer::new();
    response.encode(&mut w, version)?;
    Ok(w.into_bytes())
}

/// A refusal: Kafka's error code, and a message for the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) error: ErrorCode,
    pub(crate) message: String,
}

impl Refusal {
    /// Refuses a request that would cause too many records.
    pub(crate) fn too_many_records(what: &str, records: usize) -> Self {
        let message = format!(
            "Excessively large number of {what} per request: it needs {records} metadata records, and the limit is \
             {RECORDS_PER_REQUEST_MAX}."
        );
        Self::new(ErrorCode::PolicyViolation, message)
    }

    pub(crate) fn new(error: ErrorCode, message: impl Into<String>) -> Self {
        Self { error, message: message.into() }
    }
}

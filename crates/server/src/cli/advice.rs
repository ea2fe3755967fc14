//! Hints after an error: one sentence for each cause that a user can remove.

use ottla_client::{ConnectionError, Error};
use ottla_metadata::config::suggest::Hint;
use ottla_protocol::ErrorCode;

/// Returns the hint for the first cause that has one.
pub(crate) fn for_error(error: &anyhow::Error) -> Option<String> {
    // The HTTP library reports a TLS alert only as a malformed response.
    if format!("{error:#}").contains("invalid HTTP version") {
        let hint = "the server may require TLS: use https:// in its URL, or --profile (see `ottla profile list`)";
        return Some(hint.to_owned());
    }
    error.chain().find_map(|e| e.downcast_ref::<Error>()).and_then(for_client_error)
}

fn for_client_error(error: &Error) -> Option<String> {
    match error {
        Error::Bootstrap { last, .. } | Error::Connection(last) => for_connection(last),
        Error::Broker { code, message, .. } => {
            let message = message.as_deref().unwrap_or_default();
            for_topic_property(message).or_else(|| for_code(*code, message).map(str::to_owned))
        }
        Error::Timeout { last: Some(last), .. } => for_client_error(last),
        Error::RecordTooLarge { property, .. } => Some(format!("raise it with -X {property}=BYTES")),
        Error::NoOffset { .. } => Some("choose another start position with --from-beginning or --offset".to_owned()),
        Error::CorruptRecords { .. } => {
            Some("the batch was corrupted on disk or in transit; skip it with --partition and --offset".to_owned())
        }
        Error::Timeout { last: None, .. } | Error::IllegalState(_) | Error::Config(_) | Error::Closed => None,
    }
}

/// Apache Kafka names an unknown property of a topic, and no similar one.
fn for_topic_property(message: &str) -> Option<String> {
    let (_, name) = message.split_once("Unknown topic config name: ")?;
    match Hint::for_topic(name.trim()) {
        Hint::DidYouMean(similar) => Some(format!("did you mean `{similar}`?")),
        Hint::None | Hint::Removed(_) => None,
    }
}

fn for_connection(error: &ConnectionError) -> Option<String> {
    Some(match error {
        error if error.is_authentication_failure() => {
            "set security.protocol and the ssl.* and sasl.* properties for the listener, in a --command-config file or with -X"
                .to_owned()
        }
        error if error.is_misrouted() => return None,
        ConnectionError::Resolve { .. } => {
            "the host name cannot be resolved; check the spelling of --bootstrap-server, or the broker's advertised.listeners"
                .to_owned()
        }
// The unreachable host may be an identity provider or a KDC.
ConnectionError::Connect { source, .. } if source.kind() == std::io::ErrorKind::HostUnreachable => return None,
        ConnectionError::Connect { .. } => match super::connect::profile_in_use() {
            Some(profile) => format!("this command uses profile {}; see `ottla profile list`", profile.name),
            None => "is a broker running there? Start one with `ottla server`, or specify another with --bootstrap-server"
                .to_owned(),
        },
        ConnectionError::ConnectTimeout { .. } => {
            "a firewall may be dropping the connection, the broker may be at its connection limit, or the server does \
             not use the Kafka protocol".to_owned()
        }
        ConnectionError::Lost { .. } => {
            "the server closed the connection: it may require TLS or SASL (use --profile or --command-config), be shutting down, or not be a Kafka broker; check its log"
                .to_owned()
        }
        ConnectionError::Timeout { .. } => "the broker is overloaded or unresponsive; check its log".to_owned(),
        // Kafka's controllers serve brokers, not clients: of all APIs of clients, Metadata is missing first.
        ConnectionError::NoCommonVersion { api: "Metadata", address, .. } => {
            format!("{address} is a controller listener; use a client listener, usually on port 9092")
        }
        ConnectionError::NoCommonVersion { .. } => "upgrade the client or the broker, whichever is older; a hosted service may not support this request at all".to_owned(),
        ConnectionError::Busy { .. }
        | ConnectionError::Encode(_)
        | ConnectionError::Decode { .. }
        | ConnectionError::Refused { .. } => return None,
    })
}

/// Where one code has several causes, the wording of Apache Kafka distinguishes them.
fn for_code(code: ErrorCode, message: &str) -> Option<&'static str> {
    Some(match code {
        ErrorCode::UnknownTopicOrPartition => {
            "list topics and their partition counts with `ottla topic list`, or create a topic with `ottla topic create`"
        }
        ErrorCode::TopicAlreadyExists => "add --if-not-exists to ignore existing topics",
        ErrorCode::InvalidTopicException if message.contains("collides with") => {
            "choose a name that differs in more than letter case, dots and underscores"
        }
        ErrorCode::InvalidTopicException => {
            "a name must consist of 1 to 249 letters, digits, dots, underscores and dashes"
        }
        ErrorCode::InvalidReplicationFactor => {
            "the replication factor cannot exceed the number of brokers; see `ottla cluster describe`, and pass --replication-factor"
        }
        ErrorCode::InvalidPartitions if message.contains("non-positive") => {
            "omit --partitions to use the broker's default"
        }
        ErrorCode::InvalidPartitions => "partitions can be added but not removed; see `ottla topic describe`",
        ErrorCode::InvalidConfig => "`ottla topic describe --all-configs` shows the names and values of properties",
        ErrorCode::PolicyViolation if message.is_empty() => {
            "the topic may be a read-only mirror topic, or have a cleanup.policy without delete; see `ottla topic explain`"
        }
        ErrorCode::GroupIdNotFound => "list groups with `ottla group list`",
        ErrorCode::NonEmptyGroup | ErrorCode::UnknownMemberId => {
            "stop the group's members first; `ottla group describe` shows them"
        }
        ErrorCode::GroupSubscribedToTopic => "members are still consuming the topic; stop them first",
        ErrorCode::LeaderNotAvailable => {
            "the partition has no leader: its brokers are down, or it is still being created"
        }
        ErrorCode::CoordinatorNotAvailable => {
            "a coordinator is offline or not ready; see `ottla doctor`. With one broker, set offsets.topic.replication.factor=1"
        }
        ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend => {
            "fewer replicas are in sync than min.insync.replicas requires; see `ottla topic describe`"
        }
        ErrorCode::KafkaStorageError => {
            "a broker disk is full or has failed; run `ottla doctor` and check the broker's log"
        }
        ErrorCode::RequestTimedOut => {
            "the broker timed out waiting for other nodes; run `ottla doctor` to see which are unavailable"
        }
        ErrorCode::MessageTooLarge => "raise the topic's max.message.bytes with `ottla topic alter`",
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::TransactionalIdAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed => {
            "`ottla acl explain` shows which ACL applies; request the permission, or use another principal"
        }
        ErrorCode::SecurityDisabled => {
            "the brokers do not enforce ACLs: set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        }
        _ => return None,
    })
}

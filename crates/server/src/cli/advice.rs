//! Hints after an error: one sentence for each cause that a user can remove.

use ottla_client::{ConnectionError, Error};
use ottla_metadata::config::suggest::Hint;
use ottla_protocol::ErrorCode;

/// Returns the hint for the first cause that has one.
pub(crate) fn for_error(error: &anyhow::Error) -> Option<String> {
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
        Error::NoOffset { .. } => Some("begin elsewhere with --from-beginning or --offset".to_owned()),
        Error::CorruptRecords { .. } => Some(
            "the log is damaged, or the network; continue after the batch with --partition and --offset".to_owned(),
        ),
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
            "set security.protocol and the ssl.* and sasl.* properties of the listener, in a file for --command-config or with -X"
                .to_owned()
        }
        ConnectionError::Resolve { .. } => {
            "the name is not known here; check the spelling of --bootstrap-server, or the broker's advertised.listeners"
                .to_owned()
        }
// The unreachable host may be an identity provider or a KDC.
ConnectionError::Connect { source, .. } if source.kind() == std::io::ErrorKind::HostUnreachable => return None,
        ConnectionError::Connect { .. } => {
            "is a broker running there? Start one with `ottla server`, or name another with --bootstrap-server"
                .to_owned()
        }
        ConnectionError::ConnectTimeout { .. } => {
            "something swallows the connection, such as a firewall; or what listens there speaks no Kafka".to_owned()
        }
        ConnectionError::Lost { .. } => {
            "the other side hung up: it may want TLS or SASL, be stopping, or speak no Kafka; its log says more"
                .to_owned()
        }
        ConnectionError::Timeout { .. } => "the broker is overloaded or stuck; its log says more".to_owned(),
        // Kafka's controllers serve brokers, not clients: of all APIs of clients, Metadata is missing first.
        ConnectionError::NoCommonVersion { api: "Metadata", address, .. } => {
            format!("{address} is a controller listener; name a listener for clients, often port 9092")
        }
        ConnectionError::NoCommonVersion { .. } => "upgrade the older side; a hosted service may not offer this request at all".to_owned(),
        ConnectionError::Busy { .. }
        | ConnectionError::Encode(_)
        | ConnectionError::Decode { .. }
        | ConnectionError::Refused { .. } => return None,
    })
}

fn for_code(code: ErrorCode, message: &str) -> Option<&'static str> {
    Some(match code {
        ErrorCode::UnknownTopicOrPartition => {
            "see what there is with `ottla topic list`, or create it with `ottla topic create`"
        }
        ErrorCode::TopicAlreadyExists => "add --if-not-exists if that is fine",
        ErrorCode::InvalidTopicException if message.contains("collides with") => {
            "metrics do not tell dots and underscores apart, so names must differ in more; choose another name"
        }
        ErrorCode::InvalidTopicException => "a name has 1 to 249 letters, digits, dots, underscores and dashes",
        ErrorCode::InvalidReplicationFactor => {
            "there cannot be more replicas than brokers; see `ottla cluster describe`, and pass --replication-factor"
        }
        ErrorCode::InvalidPartitions if message.contains("non-positive") => {
            "leave --partitions out for the broker's default"
        }
        ErrorCode::InvalidPartitions => "partitions can be added, not taken away; see `ottla topic describe`",
        ErrorCode::InvalidConfig => "`ottla topic describe --all-configs` shows the names and values of properties",
        ErrorCode::GroupIdNotFound => "see what there is with `ottla group list`",
        ErrorCode::NonEmptyGroup | ErrorCode::UnknownMemberId => {
            "stop the group's members first; `ottla group describe` shows them"
        }
        ErrorCode::GroupSubscribedToTopic => "members still read the topic; stop them first",
        ErrorCode::LeaderNotAvailable => {
            "the partition has no leader: its brokers are down, or it is just being created"
        }
        ErrorCode::CoordinatorNotAvailable => {
            "the group coordinator is not ready; with one broker set offsets.topic.replication.factor=1"
        }
        ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend => {
            "fewer replicas are in sync than min.insync.replicas demands; see `ottla topic describe`"
        }
        ErrorCode::KafkaStorageError => {
            "a disk of the broker is full or has failed; `ottla doctor` and the broker's log say more"
        }
        ErrorCode::RequestTimedOut => {
            "the broker waited in vain for other nodes; `ottla doctor` tells which of them are missing"
        }
        ErrorCode::MessageTooLarge => "raise the topic's max.message.bytes with `ottla topic alter`",
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::TransactionalIdAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed => {
            "`ottla acl explain` shows which ACL decides; ask for the right to do that, or use another principal"
        }
        ErrorCode::SecurityDisabled => {
            "the brokers apply no ACLs: set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        }
        _ => return None,
    })
}

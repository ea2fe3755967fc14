//! Replaces Kafka's error code in a message with its cause and remedy.

use ottla_client::admin::acl::ResourceType;
use ottla_client::{Error, ErrorCode};

use crate::catalog::Need;

const OUTAGE: &str = "try again, and check whether all nodes are up";

/// The sentence for a `message` that ends with the text of `error`; `None` if it has no error code.
pub(super) fn of(message: &str, error: &Error, needs: &[Need]) -> Option<String> {
    let (code, detail) = match error {
        Error::Broker { code, message, .. } => (*code, message.as_deref()),
        Error::Timeout { last, .. } => return of(message, last.as_deref()?, needs),
        _ => return None,
    };
    let (subject, _) = message.split_once(&code.to_string())?;
    let detail = detail.map(|detail| detail.trim_end_matches('.')).filter(|detail| !detail.is_empty());
    let reason = match (denied_resource(code), known(code), detail) {
        (Some(resource), ..) => format!("permission denied; ask an administrator for {}", permissions(resource, needs)),
        (None, Some((cause, remedy)), _) => format!("{cause}; {remedy}"),
        (None, None, detail) => {
            let cause = detail.map_or_else(|| code.name().replace('_', " ").to_lowercase(), str::to_owned);
            if code.is_retriable() { format!("{cause}; {OUTAGE}") } else { cause }
        }
    };
    Some(format!("{subject}{reason}"))
}

fn denied_resource(code: ErrorCode) -> Option<ResourceType> {
    match code {
        ErrorCode::TopicAuthorizationFailed => Some(ResourceType::Topic),
        ErrorCode::GroupAuthorizationFailed => Some(ResourceType::Group),
        ErrorCode::ClusterAuthorizationFailed => Some(ResourceType::Cluster),
        ErrorCode::TransactionalIdAuthorizationFailed => Some(ResourceType::TransactionalId),
        _ => None,
    }
}

/// What an action needs on a type of resource, such as `Read and Write on the topic`.
fn permissions(resource: ResourceType, needs: &[Need]) -> String {
    let operations = needs.iter().filter(|need| need.resource == resource).map(|need| need.operation.name());
    let operations = Vec::from_iter(operations).join(" and ");
    let operations = if operations.is_empty() { "an ACL" } else { &operations };
    let noun = match resource {
        ResourceType::TransactionalId => "transactional ID".to_owned(),
        other => other.name().to_lowercase(),
    };
    format!("{operations} on the {noun}")
}

/// The cause and the remedy of the errors for which brokers have no useful message.
fn known(code: ErrorCode) -> Option<(&'static str, &'static str)> {
    Some(match code {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId
        | ErrorCode::GroupIdNotFound
        | ErrorCode::TransactionalIdNotFound => ("it does not exist", "check the name"),
        ErrorCode::TopicAlreadyExists => ("it already exists", "choose another name"),
        ErrorCode::NonEmptyGroup | ErrorCode::UnknownMemberId => ("the group has members", "stop its consumers first"),
        ErrorCode::GroupSubscribedToTopic => ("members of the group read this topic", "stop them first"),
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {
            ("the record is too large", "shorten it, or raise the topic's max.message.bytes")
        }
        ErrorCode::NotEnoughReplicas => ("fewer replicas than min.insync.replicas are in sync", OUTAGE),
        ErrorCode::TopicDeletionDisabled => ("the cluster does not delete topics", "set delete.topic.enable=true"),
        ErrorCode::SecurityDisabled => ("the cluster has no authorizer", "set authorizer.class.name"),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::catalog;

    #[test]
    fn a_code_becomes_a_cause_and_a_remedy() {
        let broker = |code, message: Option<&str>| Error::Broker {
            context: "topic t".to_owned(),
            code,
            message: message.map(str::to_owned),
        };
        let explained = |error: Error| of(&error.to_string(), &error, catalog::find("delete_topic").unwrap().needs);
        for (code, detail, sentence) in [
            (
                ErrorCode::TopicAuthorizationFailed,
                Some("Authorization failed."),
                "permission denied; ask an administrator for Delete on the topic",
            ),
            (ErrorCode::TopicAlreadyExists, None, "it already exists; choose another name"),
            (ErrorCode::InvalidConfig, Some("Unknown topic config name: x."), "Unknown topic config name: x"),
            (ErrorCode::PolicyViolation, None, "policy violation"),
            (ErrorCode::UnknownTopicOrPartition, None, "it does not exist; check the name"),
        ] {
            assert_eq!(explained(broker(code, detail)).unwrap(), format!("topic t: {sentence}"));
        }
        let last = Some(Box::new(broker(ErrorCode::LeaderNotAvailable, None)));
        let late =
            explained(Error::Timeout { what: "reading".to_owned(), after: Duration::from_secs(8), last }).unwrap();
        assert!(late.ends_with(&format!("topic t: leader not available; {OUTAGE}")), "{late}");
        assert_eq!(explained(Error::Closed), None);
    }
}

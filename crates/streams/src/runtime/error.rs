//! What stops a thread of an application, or the application.

use std::sync::Arc;

use ottla_client::ErrorCode;
use ottla_client::config::ConfigError;

use crate::store::StateFull;
use crate::{StreamsError, TopologyError};

/// The reason why a thread of an application, or the application, has stopped. Cheap to clone.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RuntimeError {
    /// A property is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The topology cannot run.
    #[error(transparent)]
    Topology(#[from] TopologyError),
    /// The cluster refuses a request, or cannot be reached for too long.
    #[error(transparent)]
    Client(#[from] ottla_client::Error),
    /// A processor, a serde or a store failed.
    #[error(transparent)]
    Task(Arc<StreamsError>),
    /// The state of the application has no more place. If that is disk space, stores with a changelog are deleted.
    #[error(transparent)]
    StateFull(StateFull),
    /// The directory of `state.dir` cannot be used.
    #[error("cannot use state.dir: {0}")]
    StateDirectory(Arc<std::io::Error>),
    /// A function of the topology panicked.
    #[error("a processor panicked: {0}")]
    Panicked(String),
    /// Source topics do not exist, or have numbers of partitions that do not fit each other.
    #[error("the topics of the application are not ready: {0}")]
    Topics(String),
    /// A member of the group asked all members to stop.
    #[error("{0}")]
    ShutdownRequested(String),
}

impl From<StreamsError> for RuntimeError {
    fn from(error: StreamsError) -> Self {
        match error.state_full() {
            Some(full) => Self::StateFull(full.clone()),
            None => Self::Task(Arc::new(error)),
        }
    }
}

/// What a thread does about an error.
#[derive(Debug)]
pub(crate) enum ThreadError {
    /// Its tasks begin again at their committed offsets.
    Retry(ottla_client::Error),
    /// As [`Self::Retry`], after it has joined the group again: its tasks may belong to others.
    Rejoin(ottla_client::Error),
    /// It ends.
    Fatal(RuntimeError),
}

impl From<ottla_client::Error> for ThreadError {
    fn from(error: ottla_client::Error) -> Self {
        match error.code() {
            // The last one: the group has members with the classic protocol. The coordinator converts it when their
            // sessions are over.
            Some(ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch | ErrorCode::GroupIdNotFound) => {
                Self::Rejoin(error)
            }
            // The coordinator has aborted the transaction, or a heartbeat has changed the epoch of the member.
            Some(
                ErrorCode::ProducerFenced
                | ErrorCode::InvalidProducerEpoch
                | ErrorCode::InvalidProducerIdMapping
                | ErrorCode::InvalidTxnState
                | ErrorCode::TransactionAbortable
                | ErrorCode::IllegalGeneration
                | ErrorCode::StaleMemberEpoch
                | ErrorCode::RebalanceInProgress
                | ErrorCode::OutOfOrderSequenceNumber
                | ErrorCode::UnknownProducerId,
            ) => Self::Retry(error),
            _ if error.is_retriable() => Self::Retry(error),
            _ => Self::Fatal(error.into()),
        }
    }
}

impl From<StreamsError> for ThreadError {
    fn from(error: StreamsError) -> Self {
        Self::Fatal(error.into())
    }
}

impl From<ConfigError> for ThreadError {
    fn from(error: ConfigError) -> Self {
        Self::Fatal(error.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_that_will_come_again_ends_a_thread() {
        let error = |code: ErrorCode| ThreadError::from(ottla_client::Error::broker("it", code.code(), None));
        assert!(matches!(error(ErrorCode::UnknownMemberId), ThreadError::Rejoin(_)));
        assert!(matches!(error(ErrorCode::GroupIdNotFound), ThreadError::Rejoin(_)));
        assert!(matches!(error(ErrorCode::InvalidProducerEpoch), ThreadError::Retry(_)));
        assert!(matches!(error(ErrorCode::NotCoordinator), ThreadError::Retry(_)));
        assert!(matches!(error(ErrorCode::TopicAuthorizationFailed), ThreadError::Fatal(RuntimeError::Client(_))));
    }
}

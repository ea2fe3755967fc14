//! Detects incomplete lists of groups and transactions. Each broker lists only what it coordinates, so no broker
//! reports an error for a coordinator that is offline.

use ottla_protocol::ErrorCode;

use super::Admin;
use crate::error::Error;

/// What the available coordinators have listed.
#[derive(Debug)]
#[doc(hidden)]
pub struct Listing<T> {
    pub items: Vec<T>,
    /// Why items may be missing.
    pub warning: Option<Error>,
}

impl<T> Listing<T> {
    /// Fails if a coordinator is known to be offline.
    pub fn check(&self) -> Result<(), Error> {
        let is_offline = |warning: &Error| warning.code() == Some(ErrorCode::CoordinatorNotAvailable);
        self.warning.clone().filter(is_offline).map_or(Ok(()), Err)
    }

    /// The items, unless a coordinator is known to be offline.
    pub fn checked(self) -> Result<Vec<T>, Error> {
        self.check().map(|()| self.items)
    }
}

/// A kind of coordinator.
#[derive(Debug, Clone, Copy)]
pub(super) struct Coordinators {
    /// The internal topic, whose partition leaders are the coordinators.
    pub(super) topic: &'static str,
    /// What they list.
    pub(super) of: &'static str,
}

impl Coordinators {
    /// The reason why a list may be incomplete now. Call it before and after the list is read.
    pub(super) async fn warning(self, admin: &Admin) -> Result<Option<Error>, Error> {
        let Self { topic, of } = self;
        let warning = |code: ErrorCode, cause: String| {
            Error::broker(format!("the list of {of} may be incomplete"), code.code(), Some(&cause))
        };
        let described = admin.describe_topics(&[topic.to_owned()]).await?;
        if described.iter().any(|topic| topic.error == ErrorCode::TopicAuthorizationFailed) {
            // Hosted services may refuse this request, and then the list is all that the user can get.
            let brokers = admin.describe_cluster().await.map(|cluster| cluster.brokers).unwrap_or_default();
            return Ok(brokers.iter().find(|broker| broker.is_fenced).map(|broker| {
                let cause = format!("broker {} is offline, and this user lacks Describe on {topic}", broker.id);
                warning(ErrorCode::TopicAuthorizationFailed, cause)
            }));
        }
        let cause = match described.iter().flat_map(|topic| &topic.partitions).filter(|p| p.leader < 0).count() {
            0 => return Ok(None),
            1 => format!("{topic} has 1 partition without a leader"),
            offline => format!("{topic} has {offline} partitions without a leader"),
        };
        Ok(Some(warning(ErrorCode::CoordinatorNotAvailable, cause)))
    }
}

//! Decides which source topics a redrive accepts from the headers of dead letters.
//!
//! Anyone with Write on the dead-letter topic can forge these headers, whereas the redrive reads and writes the source
//! topic with the permissions of the operator.

use ottla_client::Admin;
use ottla_client::admin::acl::AclFilter;
use ottla_protocol::ErrorCode;

use crate::AdminError;

/// The value of `origin` that accepts every source topic.
pub(super) const ALL: &str = "*";

/// The source topics that a redrive may read and write.
pub(super) enum Origins<'t> {
    /// The operator has chosen them, or the cluster has no permissions to bypass.
    Any,
    /// Only the topic that the dead-letter topic is named after, if there is one.
    Implied(Option<&'t str>),
}

impl<'t> Origins<'t> {
    pub(super) async fn of(admin: &Admin, dead_letter_topic: &'t str, is_chosen: bool) -> Self {
        if is_chosen || has_no_authorizer(admin, dead_letter_topic).await {
            return Self::Any;
        }
        Self::Implied(dead_letter_topic.strip_suffix(".dlq").or_else(|| dead_letter_topic.strip_prefix("dlq.")))
    }

    pub(super) fn check(&self, topic: &str) -> Result<(), AdminError> {
        match self {
            Self::Implied(implied) if *implied != Some(topic) => Err(AdminError::Invalid(format!(
                "a record names the source topic {topic:?}, but anyone who can write to the dead-letter topic can \
                 forge that header: set the option `origin` to the expected topic, or to '{ALL}' to accept all"
            ))),
            _ => Ok(()),
        }
    }
}

async fn has_no_authorizer(admin: &Admin, topic: &str) -> bool {
    let filter = AclFilter { resource_name: Some(topic), ..AclFilter::ALL };
    admin.describe_acls(&filter).await.is_err_and(|error| error.code() == Some(ErrorCode::SecurityDisabled))
}

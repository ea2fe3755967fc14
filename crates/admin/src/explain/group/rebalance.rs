//! The recent rebalances of a group, which only its coordinator knows.
//!
//! DescribeGroups carries them in a field of ours, so the command needs no other address, login or permission.

use ottla_client::admin::DescribedGroup;
use ottla_client::cluster::{Broker, Lane};
use ottla_client::{Admin, Error, ErrorCode};
use ottla_coordinator::group::rebalance_field;
use ottla_protocol::messages::describe_groups_request::DescribeGroupsRequest;
use serde::Serialize;

/// The first version with tagged fields.
const VERSION_MIN: i16 = 5;

/// A rebalance, as the coordinator remembers it.
#[derive(Debug, Clone, Serialize)]
pub struct Rebalance {
    /// Milliseconds since the Unix epoch.
    pub started_ms: i64,
    /// Absent while the group rebalances.
    pub duration_ms: Option<i64>,
    pub reason: String,
}

/// What is known of the rebalances.
#[derive(Debug, Clone)]
pub(super) struct Known {
    /// Node id.
    pub(super) coordinator: i32,
    /// The oldest first, or why they are not known.
    pub(super) rebalances: Result<Vec<Rebalance>, String>,
}

/// The recent rebalances of a group, the oldest first; `None` if its coordinator does not report them.
pub async fn rebalances(admin: &Admin, group: &DescribedGroup) -> Option<Vec<Rebalance>> {
    find(admin, group).await.ok()?.rebalances.ok()
}

pub(super) async fn find(admin: &Admin, group: &DescribedGroup) -> Result<Known, Error> {
    let broker = admin.group_coordinator(&group.id).await?;
    let rebalances = match group.is_share() {
        true => Ok(Vec::new()),
        false => ask(admin, &broker, &group.id).await.unwrap_or_else(|error| Err(error.to_string())),
    };
    Ok(Known { coordinator: broker.id, rebalances })
}

async fn ask(admin: &Admin, broker: &Broker, group: &str) -> Result<Result<Vec<Rebalance>, String>, Error> {
    let connection = admin.cluster().broker(Lane::General, broker.id).await?;
    let mut request = DescribeGroupsRequest { groups: vec![group], ..Default::default() };
    if connection.version::<DescribeGroupsRequest<'_>>()? >= VERSION_MIN {
        let _ = request.unknown_tagged_fields.push(rebalance_field::TAG, &[]);
    }
    let response = connection.send(&request).await?;
    let decoded = response.decode()?;
    let described = decoded.groups.first();
    let field =
        described.and_then(|group| rebalance_field::decode(group.unknown_tagged_fields.get(rebalance_field::TAG)?));
    Ok(match (field, described.and_then(|group| ErrorCode::from_code(group.error_code))) {
        (Some(all), _) => Ok(all
            .into_iter()
            .map(|one| Rebalance { started_ms: one.started_ms, duration_ms: one.duration_ms, reason: one.reason })
            .collect()),
        // A group that is not a classic one is not found.
        (None, Some(error)) if error != ErrorCode::None && error != ErrorCode::GroupIdNotFound => {
            Err(error.to_string())
        }
        (None, _) => Err(format!("the coordinator does not report it; check the log of node {}", broker.id)),
    })
}

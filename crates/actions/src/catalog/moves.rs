//! The reassignments of the whole cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_admin::moves;
use ottla_admin::units::count;
use ottla_client::TopicPartition;
use ottla_client::admin::acl::{Operation, ResourceType};
use serde_json::{Value, json};

use super::action::{Action, Effect, Need, cluster};
use super::configs::DRY_RUN;
use super::preview::{PLAN, Preview, bounds};
use super::reassignments::{clear_throttle_later, throttle_permit};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, must};
use crate::scope::Scope;

/// A throttle changes the properties of the moving topics.
const ALTER_TOPICS: Need = Need { operation: Operation::AlterConfigs, resource: ResourceType::Topic, name: "" };

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_moves",
        title: "List all reassignments",
        description: "The partitions that are moving between brokers, with their bytes, throttle and remaining time, \
                      and why a move cannot complete.",
        needs: &[cluster(Operation::Describe)],
        route: "GET /moves",
        command: "ottla cluster moves",
        run: Some(|scope, _| Box::pin(list(scope))),
        ..Action::READS
    },
    Action {
        name: "throttle_moves",
        title: "Throttle all reassignments",
        description: "Sets the replication throttle of the reassignments in progress, and starts no other.",
        effect: Effect::Destroys,
        parameters: &[must("throttle", Kind::Number(1, i64::MAX), "Bytes per second and broker, such as 50MB")],
        needs: &[cluster(Operation::Describe), cluster(Operation::AlterConfigs), ALTER_TOPICS],
        route: "POST /moves/throttle",
        command: "ottla cluster moves --throttle={throttle}",
        run: Some(|scope, arguments| Box::pin(throttle(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "unthrottle_moves",
        title: "Remove the throttle of all reassignments",
        description: "Lets the reassignments in progress copy at full speed, or removes a throttle that outlasted them.",
        effect: Effect::Destroys,
        needs: &[cluster(Operation::DescribeConfigs), cluster(Operation::AlterConfigs), ALTER_TOPICS],
        route: "POST /moves/remove-throttle",
        command: "ottla cluster moves --no-throttle",
        run: Some(|scope, _| Box::pin(unthrottle(scope))),
        ..Action::READS
    },
    Action {
        name: "cancel_moves",
        title: "Cancel all reassignments",
        description: "Partitions that are still moving return to their previous replicas. Those that have arrived stay.",
        effect: Effect::Destroys,
        parameters: &[DRY_RUN, PLAN],
        needs: &[cluster(Operation::Describe), cluster(Operation::Alter)],
        route: "POST /moves/cancel",
        command: "ottla cluster moves --cancel --execute",
        preview: Some(|scope, _| Box::pin(preview_cancel(scope))),
        run: Some(|scope, arguments| Box::pin(cancel(scope, arguments))),
        ..Action::READS
    },
];

async fn list(scope: Arc<Scope>) -> Result<Value, Fault> {
    let found = Box::pin(moves::describe(&scope.admin()?)).await?;
    Ok(json!({ "summary": found.summary(), "moves": found.moves, "throttled_topics": found.throttled_topics }))
}

async fn throttle(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, permit, rate) = (scope.admin()?, throttle_permit()?, arguments.number("throttle").unwrap_or(i64::MAX));
    moves::set_throttle(&admin, rate).await?;
    clear_throttle_later(admin, permit);
    Ok(json!({ "throttle": rate }))
}

async fn unthrottle(scope: Arc<Scope>) -> Result<Value, Fault> {
    moves::remove_throttle(&scope.admin()?).await?;
    Ok(json!({ "throttle": null }))
}

async fn preview_cancel(scope: Arc<Scope>) -> Result<Preview, Fault> {
    let moving = Vec::from_iter(scope.admin()?.list_partition_reassignments().await?.into_keys());
    let sentence = format!("Cancels the reassignment of up to {}.", count(moving.len(), "partition"));
    Ok(Preview::of(()).saying([sentence]).within(names(&moving)))
}

async fn cancel(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let admin = scope.admin()?;
    let moving = previewed(&arguments, admin.list_partition_reassignments().await?.into_keys().collect())?;
    moves::cancel(&admin, &moving).await?;
    Ok(json!({ "cancelled": moving.len() }))
}

/// The bounds of a preview of these partitions.
pub(super) fn names(partitions: &[TopicPartition]) -> BTreeSet<String> {
    partitions.iter().map(ToString::to_string).collect()
}

/// Those of the partitions that the confirmed preview has shown.
pub(super) fn previewed(
    arguments: &Arguments,
    mut partitions: Vec<TopicPartition>,
) -> Result<Vec<TopicPartition>, Fault> {
    if let Some(shown) = bounds::<BTreeSet<String>>(arguments)? {
        partitions.retain(|partition| shown.contains(&partition.to_string()));
    }
    Ok(partitions)
}

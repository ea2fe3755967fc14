//! One partition: its log, and the groups that read it.

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::report;
use ottla_client::TopicPartition;
use ottla_client::admin::acl::{Operation, ResourceType};
use serde_json::{Value, json};

use super::action::{Action, Need, topic};
use super::topics::TOPIC;
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, must};
use crate::scope::Scope;

const PARTITION: Parameter = must("partition", Kind::Number(0, 2_147_483_647), "Partition number");
/// Time limit for the search in all groups. Each group needs a request.
const BUDGET: Duration = Duration::from_secs(4);

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "describe_partition",
        title: "Describe the log of a partition",
        description: "A partition's start offset, high watermark and last stable offset, the offsets of each replica, \
                      and the leader's segments. `unknown` says why values are missing.",
        parameters: &[TOPIC, PARTITION],
        needs: &[topic(Operation::Describe)],
        route: "GET /topics/{topic}/partitions/{partition}",
        run: Some(|scope, arguments| Box::pin(describe(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "list_partition_groups",
        title: "List the groups that read a partition",
        description: "The committed offset of each group in a partition. `unknown` says why groups may be missing.",
        parameters: &[TOPIC, PARTITION],
        needs: &[
            topic(Operation::Describe),
            Need { operation: Operation::Describe, resource: ResourceType::Group, name: "" },
        ],
        route: "GET /topics/{topic}/partitions/{partition}/groups",
        run: Some(|scope, arguments| Box::pin(groups(scope, arguments))),
        ..Action::READS
    },
];

fn partition(arguments: &Arguments) -> TopicPartition {
    TopicPartition::new(arguments.required(TOPIC.name()), arguments.partition().unwrap_or(-1))
}

async fn describe(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, tp) = (scope.admin()?, partition(&arguments));
    let log = report::partition_log(&admin, &tp).await?;
    Ok(json!(log))
}

async fn groups(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, tp) = (scope.admin()?, partition(&arguments));
    let positions = report::positions(&admin, &tp, BUDGET).await?;
    Ok(json!(positions))
}

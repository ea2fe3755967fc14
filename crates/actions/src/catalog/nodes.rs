//! Routine work on nodes: whether one may stop, its removal, and the clients of all.

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::removal::{self, Options, Removal, Step};
use ottla_admin::restart::{self, Question};
use ottla_admin::units::{bytes_of, count};
use ottla_admin::{moves, report};
use ottla_balance::reassign;
use ottla_client::admin::acl::{Operation, ResourceType};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::action::{Action, Effect, Need, cluster};
use super::configs::DRY_RUN;
use super::moves::{names, previewed};
use super::preview::{PLAN, Preview};
use super::reassignments::{clear_throttle_later, throttle_permit};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;

const NODE: Parameter = must("node", Kind::Number(0, 2_147_483_647), "Node ID");
const ALL_TOPICS: Need = Need { operation: Operation::Describe, resource: ResourceType::Topic, name: "" };

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "check_node_stop",
        title: "Check whether a node may stop",
        description: "Whether a broker or controller may stop now: `obstacles` are faults of other nodes, and \
                      `downtime` is what has too few replicas to stay available.",
        parameters: &[NODE],
        needs: &[
            cluster(Operation::Describe),
            ALL_TOPICS,
            Need { operation: Operation::DescribeConfigs, ..ALL_TOPICS },
        ],
        route: "GET /nodes/{node}/can-stop",
        command: "ottla cluster can-stop {node}",
        run: Some(|scope, arguments| Box::pin(can_stop(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "list_cordoned_brokers",
        title: "List cordoned brokers",
        description: "The running brokers that get no new replicas, because they are being drained or removed.",
        needs: &[cluster(Operation::Describe)],
        route: "GET /cordons",
        command: "ottla cluster describe",
        run: Some(|scope, _| Box::pin(cordons(scope))),
        ..Action::READS
    },
    Action {
        name: "remove_node",
        title: "Remove a node",
        description: "Cordons a broker, moves its replicas, removes its vote, and unregisters it after you have \
                      stopped it. Each call takes the steps that are possible now: repeat it until `step` is `done`.",
        effect: Effect::Destroys,
        parameters: &[
            NODE,
            may("throttle", Kind::Number(1, i64::MAX), "Bytes per second and broker, such as 50MB"),
            DRY_RUN,
            PLAN,
        ],
        needs: &[
            cluster(Operation::Alter),
            cluster(Operation::AlterConfigs),
            cluster(Operation::DescribeConfigs),
            ALL_TOPICS,
        ],
        route: "POST /nodes/{node}/remove",
        command: "ottla cluster remove {node} --throttle={throttle} --execute",
        requires_plan: true,
        preview: Some(|scope, arguments| Box::pin(preview_removal(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(remove(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "cancel_node_removal",
        title: "Cancel the removal of a node",
        description: "Cancels the moves away from a broker, and lets it get new replicas. Replicas that have moved do \
                      not return, and neither does its vote.",
        effect: Effect::Destroys,
        parameters: &[NODE, DRY_RUN, PLAN],
        needs: &[cluster(Operation::Alter), cluster(Operation::AlterConfigs)],
        route: "POST /nodes/{node}/cancel-removal",
        command: "ottla cluster remove {node} --cancel",
        preview: Some(|scope, arguments| Box::pin(preview_cancel(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(cancel(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "list_clients",
        title: "List the clients of the cluster",
        description: "Requests, bytes, errors and throttle time of each client in the last minute, on all brokers. \
                      Not available on Apache Kafka.",
        needs: &[cluster(Operation::DescribeConfigs)],
        route: "GET /client-traffic",
        command: "ottla cluster clients",
        run: Some(|scope, _| Box::pin(clients(scope))),
        ..Action::READS
    },
];

fn node(arguments: &Arguments) -> i32 {
    arguments.number(NODE.name()).and_then(|id| i32::try_from(id).ok()).unwrap_or(-1)
}

async fn can_stop(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let question = Question { node: Some(node(&arguments)), ..Question::default() };
    Ok(json!(restart::check(&scope.admin()?, question, Duration::ZERO, |_| ()).await?))
}

async fn cordons(scope: Arc<Scope>) -> Result<Value, Fault> {
    let admin = scope.admin()?;
    Ok(json!({ "cordoned": reassign::cordoned(&admin, &admin.describe_cluster().await?.brokers).await }))
}

async fn preview_removal(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let removal = Removal::begin(&scope.admin()?, node(&arguments), Options::default()).await?;
    let (steps, drain) = (removal.steps(), &removal.drain);
    let bytes: u64 = drain.new_moves().map(|planned| drain.layout.bytes_to_copy(planned)).sum();
    let sentence = format!("Remaining steps: {}.", steps.join("; "));
    let copies = (bytes > 0).then(|| format!("The other brokers copy {}.", bytes_of(bytes)));
    let warnings = drain.warnings.iter().map(|warning| format!("Warning: {warning}."));
    let sentences = [sentence].into_iter().chain(copies).chain(warnings);
    Ok(Preview::of(&steps).saying(sentences).showing(json!({ "steps": steps, "bytes": bytes })))
}

async fn remove(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, options) = (scope.admin()?, Options { throttle: arguments.number("throttle"), ..Options::default() });
    let permit = options.throttle.map(|_| throttle_permit()).transpose()?;
    let (removal, taken) = (Removal::begin(&admin, node(&arguments), options).await?, Mutex::new(Vec::new()));
    removal.throttle_earlier_moves(&admin, options).await?;
    let is_of_broker = removal.is_of_broker();
    let advanced = removal.advance(&admin, options, |step| taken.lock().push(step.to_owned())).await;
    if let Some(permit) = permit {
        clear_throttle_later(admin.clone(), permit);
    }
    let removal = advanced?;
    let step = removal.next_step();
    // The process that has set the throttle may have ended.
    if step == Step::Done && is_of_broker {
        moves::clear_throttle(&admin).await?;
    }
    Ok(
        json!({ "node": removal.node, "taken": taken.into_inner(), "step": step, "next": removal.describe(step), "executed": true }),
    )
}

async fn preview_cancel(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let node = node(&arguments);
    let moving = removal::moving_away(&scope.admin()?, node).await?;
    let sentence = format!("Uncordons broker {node}, and cancels up to {}.", count(moving.len(), "move"));
    Ok(Preview::of(()).saying([sentence]).within(names(&moving)))
}

async fn cancel(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, node) = (scope.admin()?, node(&arguments));
    let moving = previewed(&arguments, removal::moving_away(&admin, node).await?)?;
    let warning = removal::cancel(&admin, node, &moving).await?;
    Ok(json!({ "node": node, "cancelled": moving.len(), "warning": warning }))
}

async fn clients(scope: Arc<Scope>) -> Result<Value, Fault> {
    Ok(json!(report::client_traffic(&scope.admin()?).await?))
}

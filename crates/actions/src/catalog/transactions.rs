//! Transactions of the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_admin::transactions::{self, Hanging, Search, may_be_running};
use ottla_client::admin::OffsetSpec;
use ottla_client::admin::acl::{Operation, ResourceType};
use ottla_client::{Admin, TopicPartition};
use ottla_env::time;
use serde_json::{Value, json};

use super::action::{Action, Effect, Need, cluster};
use super::configs::DRY_RUN;
use super::preview::{PLAN, Preview};
use super::topics::TOPIC;
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, may, must};
use crate::scope::Scope;

/// Most transactions that are described. Each costs a request.
const MAX_DESCRIBED: usize = 200;

const DESCRIBE: Need = Need { operation: Operation::Describe, resource: ResourceType::TransactionalId, name: "" };

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_transactions",
        title: "List transactions",
        description: "Transactional IDs with their states, and the partitions of open transactions.",
        needs: &[DESCRIBE],
        route: "GET /transactions",
        command: "ottla txn list",
        run: Some(|scope, _| Box::pin(list(scope))),
        ..Action::READS
    },
    Action {
        name: "list_open_transactions",
        title: "Show transactions that block consumers",
        description: "Partitions where read_committed consumers are blocked, for how long, and how the transaction will end.",
        parameters: &[may("topics", Kind::Texts, "Topics; defaults to all topics that the user may describe")],
        needs: &[DESCRIBE, Need { operation: Operation::Read, resource: ResourceType::Topic, name: "" }],
        route: "GET /open-transactions",
        command: "ottla txn explain {topics}",
        run: Some(|scope, arguments| Box::pin(open(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "abort_transaction",
        title: "Abort a hanging transaction",
        description: "Aborts a partition's open transactions that no transaction coordinator will complete. Their records are not delivered to read_committed consumers.",
        effect: Effect::Destroys,
        parameters: &[TOPIC, must("partition", Kind::Number(0, 2_147_483_647), "Partition"), DRY_RUN, PLAN],
        needs: &[cluster(Operation::ClusterAction)],
        route: "POST /topics/{topic}/abort-transactions",
        command: "ottla txn abort {topic} {partition} --yes",
        preview: Some(|scope, arguments| Box::pin(preview_abort(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(abort(scope, arguments))),
        ..Action::READS
    },
];

async fn list(scope: Arc<Scope>) -> Result<Value, Fault> {
    let admin = scope.admin()?;
    let transactions = admin.transaction_listing().await?.reported(scope.diagnostics())?;
    let mut listed = Vec::with_capacity(transactions.len());
    for (i, transaction) in transactions.iter().enumerate() {
        let described = match i < MAX_DESCRIBED {
            true => admin.describe_transaction(&transaction.transactional_id).await.ok(),
            false => None,
        };
        let partitions = described.as_ref().map(|d| d.partitions.iter().map(ToString::to_string).collect::<Vec<_>>());
        listed.push(json!({
            "transactional_id": transaction.transactional_id,
            "state": transaction.state,
            "producer_id": transaction.producer_id,
            "coordinator": transaction.coordinator,
            "producer_epoch": described.as_ref().map(|d| d.producer_epoch),
            "timeout_ms": described.as_ref().map(|d| d.timeout_ms),
            "started_ms": described.as_ref().and_then(|d| d.started_ms),
            "partitions": partitions,
        }));
    }
    Ok(Value::Array(listed))
}

async fn open(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, topics) = (scope.admin()?, Vec::from_iter(BTreeSet::from_iter(arguments.texts("topics"))));
    let Search { open: found, not_checked, .. } = transactions::find(&admin, &topics).await?;
    let wanted = found.iter().map(|open| (open.tp.clone(), OffsetSpec::Latest)).collect();
    let (ends, now_ms) = (admin.list_offsets(&wanted).await?, time::wall_clock_ms());
    let shown = found.iter().map(|open| {
        json!({
            "topic": &*open.tp.topic,
            "partition": open.tp.partition,
            "first_offset": open.first_offset,
            "held_back": ends.get(&open.tp).and_then(|end| end.as_ref().ok()).map(|end| end.offset - open.first_offset),
            "producer_id": open.producer.producer_id,
            "transactional_id": open.owner.as_ref().map(|(id, _)| id),
            "open_for_ms": open.open_for_ms(now_ms),
            "ends_in_ms": open.ends_in_ms(now_ms),
            "is_hanging": open.is_abandoned(now_ms),
        })
    });
    let failures = not_checked.iter().map(|(topic, error)| json!({ "topic": topic, "not_checked": error.to_string() }));
    Ok(shown.chain(failures).collect())
}

/// The hanging transactions of a partition. Fails if any of them may have committed or may still be running.
async fn abortable(admin: &Admin, arguments: &Arguments) -> Result<Vec<Hanging>, Fault> {
    let topic = arguments.required(TOPIC.name());
    let tp = TopicPartition::new(topic.as_str(), arguments.partition().unwrap_or_default());
    let mut hanging = transactions::hanging(admin, &tp).await?;
    for found in &hanging {
        if let Some(id) = &found.transactional_id {
            let reason = format!("{tp}: transaction {id} may have committed; see `ottla txn explain {topic}`");
            return Err(Fault::invalid(reason));
        }
        if may_be_running(&found.producer, time::wall_clock_ms()) {
            let reason = format!("{tp}: the producer wrote in the last 15 minutes, and may still be running");
            return Err(Fault::invalid(reason));
        }
    }
    hanging.sort_by_key(|found| found.producer.producer_id);
    Ok(hanging)
}

async fn preview_abort(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let hanging = abortable(&scope.admin()?, &arguments).await?;
    let producers = || hanging.iter().map(|found| &found.producer);
    let state = producers().map(|p| (p.producer_id, p.producer_epoch, p.last_sequence, p.transaction_start));
    Ok(Preview::of(Vec::from_iter(state)).saying(producers().map(|p| {
        let start = p.transaction_start.unwrap_or_default();
        format!("Aborts the transaction of producer {}, which begins at offset {start}.", p.producer_id)
    })))
}

async fn abort(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, mut aborted) = (scope.admin()?, Vec::new());
    for found in abortable(&admin, &arguments).await? {
        found.end(&admin, false).await?;
        aborted.push(found.producer.producer_id);
    }
    Ok(json!({ "topic": arguments.required(TOPIC.name()), "partition": arguments.partition(), "producers": aborted }))
}

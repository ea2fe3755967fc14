//! The findings of `ottla doctor`, as far as the user's Kafka client can obtain them.

use std::sync::Arc;

use ottla_admin::doctor::collect::{self, Collected};
use ottla_admin::doctor::{Report, summary};
use ottla_client::admin::acl::Operation;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::action::{Action, CHECK_CLUSTER, cluster};
use crate::fault::Fault;
use crate::scope::Scope;

const NOT_CHECKED: [&str; 3] = [
    "file systems, process limits and kernel settings: run `ottla doctor` on each broker's machine",
    "whether other machines can reach the advertised addresses: run `ottla doctor` on a client's machine",
    "connectors: see the Connectors page",
];

pub(super) const ACTIONS: &[Action] = &[Action {
    name: CHECK_CLUSTER,
    title: "Diagnose cluster problems",
    description: "Problems in brokers, replication, disks, configuration and security, most serious first.",
    needs: &[cluster(Operation::Describe), cluster(Operation::DescribeConfigs)],
    route: "GET /doctor",
    command: "ottla doctor",
    run: Some(|scope, _| Box::pin(check(scope))),
    ..Action::READS
}];

async fn check(scope: Arc<Scope>) -> Result<Value, Fault> {
    // A run holds the metrics of every broker in memory.
    static RUNS: Semaphore = Semaphore::const_new(2);
    let _permit = RUNS.acquire().await;
    let Collected { facts, not_checked } = collect::cluster(&scope.admin()?).await?;
    let Report { findings, mut not_checked, certificates } = Report::of(&facts, not_checked);
    let summary = summary(&facts, &findings, &not_checked);
    not_checked.extend(NOT_CHECKED.map(str::to_owned));
    Ok(json!({ "summary": summary, "findings": findings, "not_checked": not_checked, "certificates": certificates }))
}

//! Whether the next node of a migration may stop.

use std::time::Duration;

use anyhow::ensure;
use ottla_admin::restart::{self, Question};
use ottla_client::Admin;

use super::report::{Effect, Report};
pub(super) use crate::cli::cluster::can_stop::TIMEOUTS;

/// How long `migrate check` waits for the evidence that the cluster is healthy.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits until any one node may stop. `progress` gets each new reason why none may.
///
/// # Errors
/// After the timeout, or if the user lacks a permission.
pub(super) async fn wait(admin: &Admin, timeout: Duration, progress: impl Fn(&str)) -> anyhow::Result<()> {
    let decision = restart::check(admin, Question::default(), timeout, progress).await?;
    ensure!(decision.may_stop, "no node may stop yet: {}", decision.reasons());
    Ok(())
}

pub(super) async fn add_to(report: &mut Report, admin: &Admin) {
    if let Some(own) = &report.cluster_id
        && let Some(other) = admin.describe_cluster().await.ok().map(|it| it.cluster_id).filter(|other| other != own)
    {
        let seen = format!("the node belongs to cluster {own}, but the bootstrap servers to cluster {other}");
        return report
            .add(Effect::Blocks, "other-cluster", seen)
            .remedy("specify brokers of this node's cluster with -b", "");
    }
    if report.findings.iter().any(|finding| finding.check == "health") {
        return;
    }
    match restart::check(admin, Question::default(), CHECK_TIMEOUT, |_| ()).await {
        Ok(decision) if decision.may_stop => {}
        Ok(decision) => {
            let seen = format!("no node may stop yet: {}", decision.reasons());
            report.add(Effect::Blocks, "health", seen).run("ottla migrate wait");
        }
        Err(error) => report.not_checked.push(format!("whether a node may stop: {error}")),
    }
}

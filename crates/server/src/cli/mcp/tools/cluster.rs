//! The cluster: its nodes, its health, its ACLs.

use std::sync::Arc;

use ottla_admin::report;

use super::{Context, Effect, Tool};
use crate::cli::mcp::answer::{Answer, LIMIT, SKIP};
use crate::cli::mcp::parameters::{Arguments, Kind, may};
use crate::cli::units::count;
use crate::cli::{acl, doctor};

pub(super) const TOOLS: &[Tool] = &[
    Tool {
        name: "describe_cluster",
        title: "Describe the cluster",
        description: "Brokers, the controller quorum, and the partitions that are offline or under-replicated.",
        parameters: &[SKIP, LIMIT],
        effect: Effect::Reads,
        run: |context, arguments| Box::pin(describe(context, arguments)),
    },
    Tool {
        name: "check_cluster",
        title: "Diagnose cluster problems",
        description: "Problems found by `ottla doctor` in brokers, replication, disks, configuration and security, \
                      most serious first. Each includes an explanation and a fix.",
        parameters: &[SKIP, LIMIT],
        effect: Effect::Reads,
        run: |context, arguments| Box::pin(check(context, arguments)),
    },
    Tool {
        name: "list_acls",
        title: "List ACLs",
        description: "Access control lists for topics, groups and transactional IDs.",
        parameters: &[
            may(
                "resource",
                Kind::Text,
                "Only ACLs that apply to this resource: a topic, `group:ID`, `transactional-id:ID` or `cluster`",
            ),
            may("principal", Kind::Text, "Only ACLs for this principal, such as `User:alice`"),
            SKIP,
            LIMIT,
        ],
        effect: Effect::Reads,
        run: |context, arguments| Box::pin(acls(context, arguments)),
    },
];

async fn describe(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let (cluster, quorum_error, warning) = report::cluster_with_quorum_error(&context.admin).await?;
    let offline = cluster.unhealthy.iter().filter(|partition| partition.state == "offline").count();
    let under_replicated = cluster.unhealthy.len() - offline;
    let mut summary = format!(
        "The cluster has {} and {}: {offline} offline, {under_replicated} under-replicated.",
        count(cluster.brokers.len(), "broker"),
        count(cluster.partitions, "partition")
    );
    if let Some(warning) = warning.as_ref().or(cluster.lost_majority.as_ref().map(|lost| &lost.message)) {
        summary = format!("Warning: {warning}. {summary}");
    }
    Ok(Answer::new(summary)
        .with("cluster_id", cluster.cluster_id)
        .with("lost_majority", cluster.lost_majority)
        .with("controller_id", cluster.controller_id)
        .with("brokers", cluster.brokers)
        .with("quorum", cluster.quorum)
        .with("quorum_error", quorum_error.map(|error| error.to_string()))
        .with("partitions", cluster.partitions)
        .with("offline", offline)
        .with("under_replicated", under_replicated)
        .list("unhealthy", &cluster.unhealthy, &arguments))
}

async fn check(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let (facts, report) = doctor::examine(&context.admin, &context.connect).await?;
    let answer = Answer::new(ottla_admin::doctor::summary(&facts, &report.findings, &report.not_checked));
    let answer = answer.with("certificates", report.certificates);
    Ok(answer.with("not_checked", report.not_checked).list("findings", &report.findings, &arguments))
}

async fn acls(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let resource =
        arguments.text("resource").map(|text| text.parse::<acl::Named>()).transpose().map_err(anyhow::Error::msg)?;
    let principal = arguments.text("principal").map(|text| acl::principal(&text)).transpose();
    let principal = principal.map_err(anyhow::Error::msg)?;
    let acls = acl::listed(&context.admin, resource.as_ref(), principal.as_deref()).await?;
    Ok(Answer::new(format!("Found {}.", count(acls.len(), "ACL"))).list("acls", &acls, &arguments))
}

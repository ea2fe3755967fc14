//! Groups: their list, their members, their lag in records and in seconds.

use std::sync::Arc;

use ottla_admin::explain::group::{self as explain, Explained, Member, Partition};
use ottla_admin::report;
use serde_json::{Value, json};

use super::{Context, Effect, Tool, contains};
use crate::cli::mcp::answer::{Answer, LIMIT, SKIP};
use crate::cli::mcp::parameters::{Arguments, Kind, may, must};
use crate::cli::units::count;

pub(super) const TOOLS: &[Tool] = &[
    Tool {
        name: "list_groups",
        title: "List groups",
        description: "Consumer groups, share groups and others, with their state, their topics, and their lag in records.",
        parameters: &[may("contains", Kind::Text, "Only group IDs that contain this text"), SKIP, LIMIT],
        effect: Effect::Reads,
        run: |context, arguments| Box::pin(list(context, arguments)),
    },
    Tool {
        name: "describe_group",
        title: "Describe a group",
        description: "A group's members, partition assignments, lag in records and seconds, and its recent rebalances with their reasons.",
        parameters: &[must("group", Kind::Text, "Group ID"), SKIP, LIMIT],
        effect: Effect::Reads,
        run: |context, arguments| Box::pin(describe(context, arguments)),
    },
];

async fn list(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let part = arguments.text("contains");
    let listing = report::group_listing(&context.admin, |group| contains(group, part.as_deref())).await?;
    let groups = listing.items;
    let unknown = groups.iter().filter(|group| group.listed.total_lag.is_none()).count();
    let answer = Answer::new(format!("Found {}.", count(groups.len(), "group")));
    let answer = match unknown {
        0 => answer,
        _ => answer.note(format!("The lag of {unknown} is unavailable; try describe_group.")),
    };
    let answer = listing.warning.iter().map(ToString::to_string).fold(answer, Answer::note);
    Ok(answer.list("groups", &groups, &arguments))
}

async fn describe(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let group = explain::of(&context.admin, &arguments.required("group")).await?;
    let members: Vec<Value> = group.members.iter().map(member).collect();
    let partitions = partitions(&group);
    let lag = count(usize::try_from(group.total_lag).unwrap_or(0), "record");
    let bound = if group.is_lag_partial { "at least " } else { "" };
    let summary = format!("The group has {} and is {bound}{lag} behind.", count(members.len(), "member"));
    Ok(Answer::new(summary)
        .with("group", group.group)
        .with("state", group.state)
        .with("type", group.group_type)
        .with("assignor", group.assignor)
        .with("coordinator", group.coordinator)
        .with("total_lag", group.total_lag)
        .with("is_lag_partial", group.is_lag_partial)
        .with("unavailable_partitions", group.unavailable_partitions)
        .with("lag_seconds", group.lag_ms.map(seconds))
        .with("last_rebalance", group.last_rebalance)
        .with("rebalances", group.rebalances)
        .with("status", group.status.map(|status| status.status.summary()))
        .with("explanation", group.explanation)
        .with("members_total", members.len())
        .with("members", members)
        .list("partitions", &partitions, &arguments))
}

fn seconds(ms: i64) -> i64 {
    ms / 1000
}

fn member(member: &Member) -> Value {
    json!({
        "member_id": member.member_id,
        "instance_id": member.instance_id,
        "client_id": member.client_id,
        "host": member.host,
        "lag": member.lag,
        "is_lag_partial": member.is_lag_partial,
        "lag_seconds": member.lag_ms.map(seconds),
        "partitions": member.partitions.len(),
    })
}

/// The partitions of all members, then those that nobody reads.
fn partitions(group: &Explained) -> Vec<Value> {
    let partition = |partition: &Partition, member: Option<&str>| {
        json!({
            "topic": partition.topic,
            "partition": partition.partition,
            "committed_offset": partition.committed_offset,
            "end_offset": partition.end_offset,
            "lag": partition.lag,
            "lag_seconds": partition.lag_ms.map(seconds),
            "open_transaction_offset": partition.open_transaction_offset,
            "member_id": member,
        })
    };
    let owned = group.members.iter().flat_map(|m| m.partitions.iter().map(|p| partition(p, Some(&m.member_id))));
    owned.chain(group.unassigned.iter().map(|p| partition(p, None))).collect()
}

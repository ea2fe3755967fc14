//! Groups: list, describe, reset their offsets, remove members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use ottla_admin::explain::delay::group_purpose;
use ottla_admin::offsets::{self, Plan, Position};
use ottla_admin::report::{self, GroupList, GroupPage};
use ottla_admin::units::count;
use ottla_client::admin::acl::{Operation, ResourceType};
use ottla_client::admin::{ConfigResource, DescribedMember, Listing};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use serde_json::{Value, json};

use super::action::{Action, Effect, Need, group};
use super::config_previews;
use super::configs::{self, DRY_RUN, SET, UNSET};
use super::preview::{PLAN, Preview, bounds, outdated, topic_ids, understood_time};
use super::topics::{CONTAINS, DESCENDING, LIMIT, SKIP};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;

const GROUP: Parameter = must("group", Kind::Text, "Group ID");
/// Topics whose records the group reads.
const READ_TOPICS: Need = Need { operation: Operation::Read, resource: ResourceType::Topic, name: "" };
/// How long a group's page waits for the leader of a partition.
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_groups",
        title: "List groups",
        description: "Consumer groups, share groups and others, with their state, their topics, their lag in records, and whether they keep up.",
        parameters: &[
            CONTAINS,
            may("hide_underscore", Kind::Flag, "Exclude IDs that start with an underscore when a limit is set"),
            may("sort", Kind::OneOf(&["name", "lag"]), "Sort order"),
            DESCENDING,
            SKIP,
            LIMIT,
            may("lag", Kind::Flag, "Include topics and lag when a limit is set"),
        ],
        needs: &[Need { operation: Operation::Describe, resource: ResourceType::Group, name: "" }],
        route: "GET /groups",
        command: "ottla group list",
        run: Some(|scope, arguments| Box::pin(list(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "check_groups",
        title: "Find groups that need attention",
        description: "Groups that have stalled in the last day, or whose unread records are about to be deleted by retention.",
        needs: &[Need { operation: Operation::Describe, resource: ResourceType::Group, name: "" }],
        route: "GET /group-alerts",
        run: Some(|scope, _| Box::pin(check(scope))),
        ..Action::READS
    },
    Action {
        name: "describe_group",
        title: "Describe a group",
        description: "Group members with their partitions and lag, and the recent rebalances with their reasons.",
        parameters: &[GROUP],
        needs: &[group(Operation::Describe)],
        route: "GET /groups/{group}",
        command: "ottla group explain {group}",
        run: Some(|scope, arguments| Box::pin(describe(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "describe_group_config",
        title: "Describe the configuration of a group",
        description: "All group properties with their values and sources.",
        parameters: &[GROUP],
        needs: &[group(Operation::DescribeConfigs)],
        route: "GET /groups/{group}/configs",
        command: "ottla kafka-configs --describe --all --entity-type=groups --entity-name={group}",
        run: Some(|scope, arguments| Box::pin(config(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "alter_group_config",
        title: "Change the configuration of a group",
        description: "Sets group properties, or resets them to the broker defaults.",
        effect: Effect::Destroys,
        parameters: &[GROUP, SET, UNSET, DRY_RUN, PLAN],
        needs: &[group(Operation::AlterConfigs)],
        route: "POST /groups/{group}/configs",
        command: "ottla kafka-configs --alter --entity-type=groups --entity-name={group} --add-config={set,} --delete-config={unset,}",
        preview: Some(|scope, arguments| Box::pin(preview_alter_config(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(alter_config(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "reset_group_offsets",
        title: "Reset the offsets of a group",
        description: "Resets the committed offsets of an empty group. The first call is a dry run that shows the \
                      changes and returns a `plan`. Repeat the call with that `plan` to apply them.",
        effect: Effect::Destroys,
        parameters: &[
            GROUP,
            must("to", Kind::OneOf(&["earliest", "latest", "offset", "time", "shift"]), "New position"),
            may("offset", Kind::Number(0, i64::MAX), "The offset for to=offset"),
            may(
                "time",
                Kind::Number(0, i64::MAX),
                "The time for to=time: a UTC date such as 2026-01-31T12:30, or Unix time",
            ),
            may(
                "shift",
                Kind::Number(i64::MIN, i64::MAX),
                "Number of records to shift by for to=shift; negative values shift backward",
            ),
            may("topics", Kind::Texts, "Topics, or TOPIC:PARTITION; defaults to all topics with committed offsets"),
            DRY_RUN,
            PLAN,
        ],
        needs: &[group(Operation::Read), READ_TOPICS],
        route: "POST /groups/{group}/offsets",
        command: "ottla group reset-offsets {group} --to-earliest={to:earliest} --to-latest={to:latest} --to-offset={offset} \
                  --to-timestamp={time} --shift-by={shift} --topic={topics} --execute",
        requires_plan: true,
        preview: Some(|scope, arguments| Box::pin(preview_reset(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(reset(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "delete_group_offsets",
        title: "Delete committed offsets of a group",
        description: "Deletes the committed offsets of topics that no member is consuming. The group then starts like a new group on these topics.",
        effect: Effect::Destroys,
        parameters: &[GROUP, must("topics", Kind::Texts, "Topics, or TOPIC:PARTITION"), DRY_RUN, PLAN],
        needs: &[group(Operation::Delete), READ_TOPICS],
        route: "POST /groups/{group}/delete-offsets",
        command: "ottla group delete-offsets {group} --topics={topics}",
        is_listed_command: true,
        preview: Some(|scope, arguments| Box::pin(preview_delete_offsets(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(delete_offsets(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "remove_group_members",
        title: "Remove members of a group",
        description: "Removes members without waiting for their sessions to expire. A member that is still running will rejoin.",
        effect: Effect::Destroys,
        parameters: &[GROUP, may("members", Kind::Texts, "Member IDs; all members if omitted"), DRY_RUN, PLAN],
        needs: &[group(Operation::Read)],
        route: "POST /groups/{group}/remove-members",
        command: "ottla group remove-members {group} --members={members}",
        is_listed_command: true,
        preview: Some(|scope, arguments| Box::pin(preview_remove_members(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(remove_members(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "delete_group",
        title: "Delete a group",
        description: "Deletes an empty group and its committed offsets.",
        effect: Effect::Destroys,
        parameters: &[GROUP, DRY_RUN, PLAN],
        needs: &[group(Operation::Delete)],
        route: "POST /groups/{group}/delete",
        command: "ottla group delete {group} --yes",
        preview: Some(|scope, arguments| Box::pin(preview_delete(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(delete(scope, arguments))),
        ..Action::READS
    },
];

async fn list(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let admin = scope.admin()?;
    if arguments.number(LIMIT.name()).is_none() {
        return Ok(json!(report::group_listing(&admin, |_| true).await?.reported(scope.diagnostics())?));
    }
    let page = GroupPage {
        contains: arguments.text(CONTAINS.name()),
        hide_underscore: arguments.flag("hide_underscore"),
        by_lag: arguments.text("sort").as_deref() == Some("lag"),
        descending: arguments.flag(DESCENDING.name()),
        skip: arguments.count(SKIP.name(), 0),
        limit: arguments.count(LIMIT.name(), 100),
        lag: arguments.flag("lag"),
    };
    let (total, groups) = page.read(&admin, &scope.group_history()).await?;
    Ok(json!({ "total": total, "groups": groups.items, "warning": warning(&groups) }))
}

/// Why a list may lack groups. Most users may not describe the offsets topic, which matters only during an outage.
pub(super) fn warning<T>(groups: &Listing<T>) -> Option<String> {
    let is_shown = |error: &&Error| error.code() != Some(ErrorCode::TopicAuthorizationFailed);
    groups.outage().or(groups.warning.as_ref().filter(is_shown)).map(ToString::to_string)
}

async fn check(scope: Arc<Scope>) -> Result<Value, Fault> {
    let admin = scope.admin()?;
    let mut attention = GroupList::read(&admin, &scope.group_history()).await?.attention(&admin).await;
    // The sentences quote properties of their topics.
    let risks = attention.groups.iter_mut().flat_map(|alert| &mut alert.retention);
    risks
        .filter(|(topic, _)| !scope.shows_topic(topic))
        .for_each(|(_, risk)| *risk = "Unread records are at risk.".into());
    Ok(json!(attention))
}

async fn describe(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, id) = (scope.admin()?, arguments.required(GROUP.name()));
    let found = match report::membership(&admin, &id).await {
        Err(error) if scope.host().is_some() && lacks_coordinator(&error) => {
            let remedy = "The Cluster page shows which nodes are down";
            let message = format!("the coordinator of group {id} is unavailable. {remedy}");
            return Err(Fault::new(StatusCode::SERVICE_UNAVAILABLE, message));
        }
        found => found?,
    };
    let patience = scope.host().map(|_| PATIENCE);
    let (group, doubts) = report::described_group_within(&admin, &found, patience).await?;
    let mut described = json!(group);
    described["assignments"] = found.members.iter().map(assignment).collect();
    described["offline_partitions"] = doubts.offline.iter().map(ToString::to_string).collect();
    described["upper_bound_partitions"] = doubts.upper_bounds.iter().map(ToString::to_string).collect();
    described["rebalances"] = json!(ottla_admin::explain::group::rebalances(&admin, &found).await);
    described["is_lag_partial"] = json!(group.is_lag_partial());
    described["status"] = json!(report::group_status(&admin, &found, &doubts, &scope.group_history()).await);
    if found.is_share()
        && let Some(retries) = report::retries(&admin, &group).await?
    {
        described["retries"] = json!(retries);
    }
    if let Some(fields) = described.as_object_mut() {
        let host = scope.host();
        fields.insert("trend".to_owned(), json!(host.map(|host| host.lag_trend(&id)).unwrap_or_default()));
    }
    Ok(described)
}

/// Whether a request failed because the group's coordinator is unavailable or does not respond.
fn lacks_coordinator(error: &Error) -> bool {
    match error {
        Error::Timeout { last, .. } => last.as_deref().is_none_or(lacks_coordinator),
        Error::Connection(_) => error.is_retriable(),
        _ => matches!(error.code(), Some(ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator)),
    }
}

/// A member with its partitions by topic.
fn assignment(member: &DescribedMember) -> Value {
    let mut partitions: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for tp in &member.assigned {
        partitions.entry(&tp.topic).or_default().push(tp.partition);
    }
    json!({
        "member_id": member.id,
        "instance_id": member.instance_id,
        "client_id": member.client_id,
        "host": member.client_host,
        "partitions": partitions,
    })
}

async fn config(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    configs::of_group(&scope.admin()?, &arguments.required(GROUP.name())).await
}

async fn preview_alter_config(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    config_previews::preview(&scope, ConfigResource::Group(arguments.required(GROUP.name())), &arguments).await
}

async fn alter_config(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    configs::alter(&scope.admin()?, &ConfigResource::Group(arguments.required(GROUP.name())), &arguments).await
}

fn position(arguments: &Arguments) -> Result<Position, Fault> {
    let number =
        |name: &str| arguments.number(name).ok_or_else(|| Fault::invalid(format!("the argument `{name}` is missing")));
    Ok(match arguments.required("to").as_str() {
        "latest" => Position::Latest,
        "offset" => Position::Offset(number("offset")?),
        "time" => Position::Time(number("time")?),
        "shift" => Position::Shift(number("shift")?),
        _ => Position::Earliest,
    })
}

/// The sentence about a group that stores the state of a service.
fn purpose(group: &str) -> Option<String> {
    group_purpose(group).map(|purpose| format!("Warning: {purpose}."))
}

async fn preview_reset(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, id, position) = (scope.admin()?, arguments.required(GROUP.name()), position(&arguments)?);
    let plan = Plan::new(&admin, &id, &arguments.texts("topics"), position).await?;
    let ids = topic_ids(&admin, plan.moves.iter().map(|m| m.topic.clone()).collect()).await?;
    // Members keep committing, and the coordinator's refusal names that cause.
    let committed =
        (!plan.has_members).then(|| Vec::from_iter(plan.moves.iter().map(|m| (&m.topic, m.partition, m.from))));
    let time = understood_time(&arguments).filter(|_| matches!(position, Position::Time(_)));
    let to = time.as_ref().map(|time| format!(" to the first record at or after {time}")).unwrap_or_default();
    let warning = plan.warning(position);
    Ok(Preview::of((ids, committed))
        .saying([format!("Resets the offsets of group {id} in {}{to}.", count(plan.moves.len(), "partition"))])
        .saying(
            plan.has_members
                .then(|| "The reset fails while the group has members: stop its consumers first.".to_owned()),
        )
        .saying(warning.as_ref().map(|warning| format!("Warning: {warning}.")))
        .saying(purpose(&id))
        .showing(json!({ "group": id, "moves": plan.moves, "time": time, "warning": warning }))
        .within(Vec::from_iter(plan.moves.iter().map(|m| m.to))))
}

async fn reset(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, id, position) = (scope.admin()?, arguments.required(GROUP.name()), position(&arguments)?);
    let mut plan = Plan::new(&admin, &id, &arguments.texts("topics"), position).await?;
    let previewed: Vec<i64> = bounds(&arguments)?.ok_or_else(outdated)?;
    let partitions = Vec::from_iter(plan.moves.iter().map(|m| TopicPartition::new(m.topic.as_str(), m.partition)));
    let ranges = offsets::log_ranges(&admin, &partitions).await?;
    // With an offset outside the log, a consumer would start at its auto.offset.reset instead.
    let is_in_log = previewed.iter().zip(&ranges).all(|(to, (start, end))| (start..=end).contains(&to));
    if previewed.len() != ranges.len() || !is_in_log {
        return Err(outdated());
    }
    plan.moves.iter_mut().zip(previewed).for_each(|(planned, to)| planned.to = to);
    plan.execute(&admin, &id).await?;
    let (warning, given) = (plan.warning(position), arguments.text(PLAN.name()));
    Ok(json!({ "group": id, "moves": plan.moves, "plan": given, "executed": true, "warning": warning }))
}

/// The committed offsets of the partitions that `topics` names.
async fn named_offsets(admin: &Admin, arguments: &Arguments) -> Result<BTreeMap<TopicPartition, i64>, Fault> {
    let id = arguments.required(GROUP.name());
    let named: BTreeSet<_> = offsets::partitions(admin, &arguments.texts("topics")).await?.into_iter().collect();
    let mut committed = offsets::committed(admin, &id, false).await?;
    committed.retain(|tp, _| named.contains(tp));
    if committed.is_empty() {
        return Err(Fault::invalid(format!("group {id} has no committed offsets for these partitions")));
    }
    Ok(committed)
}

/// A preview of deleting committed offsets. `what` begins its sentence.
fn losing(group: &str, what: &str, committed: &BTreeMap<TopicPartition, i64>) -> Preview {
    let topics = Vec::from_iter(BTreeSet::from_iter(committed.keys().map(|tp| &*tp.topic)));
    let of = if topics.is_empty() { String::new() } else { format!(" of {}", topics.join(", ")) };
    Preview::of(Vec::from_iter(committed.iter().map(|(tp, offset)| (tp.to_string(), offset))))
        .saying([format!("{what} in {}{of}.", count(committed.len(), "partition"))])
        .saying(purpose(group))
}

async fn preview_delete_offsets(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, id) = (scope.admin()?, arguments.required(GROUP.name()));
    Ok(losing(&id, &format!("Deletes the offsets of group {id}"), &named_offsets(&admin, &arguments).await?))
}

async fn delete_offsets(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, id) = (scope.admin()?, arguments.required(GROUP.name()));
    let deleted: BTreeSet<_> = named_offsets(&admin, &arguments).await?.into_keys().collect();
    admin.delete_group_offsets(&id, &deleted).await?;
    let partitions: Vec<String> = deleted.iter().map(ToString::to_string).collect();
    Ok(json!({ "group": id, "partitions": partitions, "deleted": true }))
}

/// The members that `members` names, or all.
async fn named_members(admin: &Admin, arguments: &Arguments) -> Result<Vec<DescribedMember>, Fault> {
    let (id, wanted) = (arguments.required(GROUP.name()), arguments.texts("members"));
    let mut members = admin.describe_group(&id).await?.members;
    members.retain(|member| wanted.is_empty() || wanted.contains(&member.id));
    if members.len() < wanted.len() || members.is_empty() {
        return Err(Fault::invalid(format!("group {id} has no such member")));
    }
    Ok(members)
}

async fn preview_remove_members(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let members = named_members(&scope.admin()?, &arguments).await?;
    let sentence = |member: &DescribedMember| format!("Removes member {} on {}.", member.id, member.client_host);
    Ok(Preview::of(BTreeSet::from_iter(members.iter().map(|member| &member.id))).saying(members.iter().map(sentence)))
}

async fn remove_members(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, id) = (scope.admin()?, arguments.required(GROUP.name()));
    let members = named_members(&admin, &arguments).await?;
    admin.remove_members(&id, &members).await?;
    let removed: Vec<&str> = members.iter().map(|member| member.id.as_str()).collect();
    Ok(json!({ "group": id, "members": removed, "removed": true }))
}

async fn preview_delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, id) = (scope.admin()?, arguments.required(GROUP.name()));
    let group = admin.describe_group(&id).await?;
    if !group.members.is_empty() {
        return Err(Fault::invalid(format!("group {id} has members: stop its consumers first")));
    }
    let committed = offsets::committed(&admin, &id, group.is_share()).await?;
    Ok(losing(&id, &format!("Deletes group {id} and its offsets"), &committed))
}

async fn delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let id = arguments.required(GROUP.name());
    scope.admin()?.delete_group(&id).await?;
    Ok(json!({ "group": id, "deleted": true }))
}

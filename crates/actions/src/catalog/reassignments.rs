//! Reassignments of a topic's partitions, with the planner and the checks of `ottla cluster reassign`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::AdminError;
use ottla_admin::moves::{check_accepted, clear_throttle};
use ottla_admin::units::count;
use ottla_balance::placement::Move;
use ottla_balance::reassign::{self, Proposal};
use ottla_balance::{hidden_topics, throttle};
use ottla_client::admin::acl::Operation;
use ottla_client::admin::{ConfigResource, PartitionReassignment};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_env::{task, time};
use serde_json::{Value, json};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

use super::action::{Action, Effect, cluster, topic};
use super::configs::DRY_RUN;
use super::preview::{PLAN, Preview, bounds, outdated, topic_ids};
use super::topics::TOPIC;
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, may};
use crate::scope::Scope;

/// Interval at which a throttled reassignment is checked for completion.
const POLL: Duration = Duration::from_secs(1);
/// How many times a new throttle is checked, because an earlier reassignment may be removing its own.
const THROTTLE_CHECKS: usize = 5;
/// Maximum number of throttles that this process waits to remove. Each has a task.
const MAX_THROTTLES: usize = 64;
static THROTTLES: Semaphore = Semaphore::const_new(MAX_THROTTLES);

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_reassignments",
        title: "List the reassignments of a topic",
        description: "Partitions of a topic that are being reassigned, with the replicas being added and removed.",
        parameters: &[TOPIC],
        needs: &[topic(Operation::Describe), cluster(Operation::Describe)],
        route: "GET /topics/{topic}/reassignments",
        command: "ottla cluster moves {topic}",
        run: Some(|scope, arguments| Box::pin(list(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "reassign_partitions",
        title: "Reassign partitions",
        description: "Redistributes the replicas of a topic across brokers, or changes its replication factor. The \
                      first call is a dry run that returns the moves and a `plan`. Repeat the call with that `plan` \
                      to start them.",
        effect: Effect::Destroys,
        parameters: &[
            TOPIC,
            may("replication_factor", Kind::Number(1, 32_767), "New replication factor"),
            may("brokers", Kind::Texts, "IDs of the brokers to place replicas on; defaults to all active brokers"),
            may("throttle", Kind::Number(1, i64::MAX), "Replication throttle per broker, in bytes per second"),
            DRY_RUN,
            PLAN,
        ],
        needs: &[topic(Operation::DescribeConfigs), cluster(Operation::Alter), cluster(Operation::DescribeConfigs)],
        route: "POST /topics/{topic}/reassignments",
        command: "ottla cluster reassign {topic} --replication-factor={replication_factor} --brokers={brokers,} --throttle={throttle} --execute",
        requires_plan: true,
        preview: Some(|scope, arguments| Box::pin(preview(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(run(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "cancel_reassignments",
        title: "Cancel the reassignments of a topic",
        description: "Partitions that are still being reassigned return to their previous replicas. Completed partitions keep their new replicas.",
        effect: Effect::Destroys,
        parameters: &[TOPIC, DRY_RUN, PLAN],
        needs: &[cluster(Operation::Alter)],
        route: "POST /topics/{topic}/reassignments/cancel",
        command: "ottla cluster moves {topic} --cancel --execute",
        preview: Some(|scope, arguments| Box::pin(preview_cancel(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(cancel(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "remove_replication_throttle",
        title: "Remove the replication throttle",
        description: "Removes the replication throttle from a topic and from all brokers. Fails while any reassignment is in progress.",
        effect: Effect::Destroys,
        parameters: &[TOPIC],
        needs: &[topic(Operation::AlterConfigs), cluster(Operation::AlterConfigs), cluster(Operation::Describe)],
        route: "POST /topics/{topic}/reassignments/remove-throttle",
        run: Some(|scope, arguments| Box::pin(remove_throttle(scope, arguments))),
        ..Action::READS
    },
];

/// An error of the cluster keeps its status. Every other error is a failed check.
fn fault(error: anyhow::Error) -> Fault {
    AdminError::from(error).into()
}

async fn in_progress(admin: &Admin, topic: &str) -> Result<BTreeMap<TopicPartition, PartitionReassignment>, Error> {
    let mut all = admin.list_partition_reassignments().await?;
    all.retain(|partition, _| *partition.topic == *topic);
    Ok(all)
}

async fn list(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let found = in_progress(&scope.admin()?, &arguments.required(TOPIC.name())).await?;
    let shown = found.into_iter().map(|(tp, PartitionReassignment { replicas, adding, removing })| {
        json!({ "partition": tp.partition, "replicas": replicas, "adding": adding, "removing": removing })
    });
    Ok(shown.collect())
}

/// The current and new replicas of each partition.
type Plan = Vec<(Vec<i32>, Vec<i32>)>;

/// Replaces the proposed replicas with the previewed ones, or returns `None` if those no longer apply.
///
/// A proposal depends on the sizes of partitions, so two proposals for a busy topic may differ.
fn apply_plan(proposal: &mut Proposal, previewed: Plan) -> Option<()> {
    if previewed.len() != proposal.moves.len() {
        return None;
    }
    for (planned, (from, to)) in proposal.moves.iter_mut().zip(previewed) {
        let allowed = proposal.targets.iter().filter(|target| to.contains(&target.id)).count();
        if from != planned.from || to.len() != planned.to.len() || allowed != to.len() {
            return None;
        }
        planned.to = to;
    }
    Some(())
}

async fn warnings(admin: &Admin, topic: &str, proposal: &Proposal) -> Result<Vec<String>, Error> {
    let configs = admin.describe_configs(&ConfigResource::Topic(topic.to_owned())).await?;
    let hidden = hidden_topics::summary(&proposal.layout.hidden);
    let mut warnings = Vec::from_iter(hidden.map(|hidden| format!("Broker totals exclude {hidden}.")));
    let lowered = proposal.moves.iter().find(|planned| planned.to.len() < planned.from.len());
    if let Some(factor) = lowered.map(|planned| planned.to.len()) {
        warnings.push(format!("With a replication factor of {factor}, the topic tolerates fewer broker failures."));
        let min_isr = configs.iter().find(|entry| entry.name == "min.insync.replicas");
        let min_isr = min_isr.and_then(|entry| entry.value.as_deref()?.parse::<usize>().ok()).unwrap_or(1);
        if factor < min_isr {
            warnings.push(format!("The topic can no longer satisfy min.insync.replicas={min_isr}."));
        }
    }
    Ok(warnings)
}

/// The proposal for the arguments, with the replicas of their plan if they have one.
async fn propose(admin: &Admin, arguments: &Arguments) -> Result<Proposal, Fault> {
    let topic = arguments.required(TOPIC.name());
    let ids: Result<Vec<i32>, _> = arguments.texts("brokers").iter().map(|id| id.trim().parse()).collect();
    let ids = ids.map_err(|_| Fault::invalid("`brokers`: expected a list of broker IDs"))?;
    let factor = arguments.number("replication_factor").and_then(|factor| usize::try_from(factor).ok());
    if !in_progress(admin, &topic).await?.is_empty() {
        return Err(Fault::invalid(format!("a reassignment of {topic} is in progress: wait for it, or cancel it")));
    }
    let mut proposal = reassign::propose(admin, std::slice::from_ref(&topic), &ids, factor).await.map_err(fault)?;
    if let Some(plan) = bounds(arguments)? {
        apply_plan(&mut proposal, plan).ok_or_else(outdated)?;
    }
    Ok(proposal)
}

/// Checks a proposal, and returns its moves with their description.
async fn checked(admin: &Admin, topic: &str, proposal: Proposal) -> Result<(Vec<Move>, Value), Fault> {
    let warnings = warnings(admin, topic, &proposal).await?;
    let Proposal { layout, mut moves, .. } = proposal;
    moves.retain(|planned| planned.from != planned.to);
    reassign::check_configs(admin, &moves).await.map_err(fault)?;
    let shown = moves.iter().map(|planned| {
        let bytes = layout.bytes_to_copy(planned);
        json!({ "partition": planned.partition.partition, "from": planned.from, "to": planned.to, "bytes": bytes })
    });
    let shown = json!({ "topic": topic, "moves": shown.collect::<Value>(), "brokers": layout.changes(&moves), "warnings": warnings });
    Ok((moves, shown))
}

async fn preview(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, topic) = (scope.admin()?, arguments.required(TOPIC.name()));
    let proposal = propose(&admin, &arguments).await?;
    let plan: Plan = proposal.moves.iter().map(|m| (m.from.clone(), m.to.clone())).collect();
    let (moves, shown) = checked(&admin, &topic, proposal).await?;
    let sentence = format!("Reassigns {} of topic {topic}.", count(moves.len(), "partition"));
    Ok(Preview::of(topic_ids(&admin, vec![topic]).await?).saying([sentence]).showing(shown).within(plan))
}

async fn run(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, topic) = (scope.admin()?, arguments.required(TOPIC.name()));
    let proposal = propose(&admin, &arguments).await?;
    let (moves, mut shown) = checked(&admin, &topic, proposal).await?;
    if !moves.is_empty() {
        let refused = match arguments.number("throttle") {
            Some(rate) => start_throttled(admin, topic, moves.clone(), rate).await?,
            None => reassign::start(&admin, &moves).await?,
        };
        check_accepted(refused, moves.len())?;
    }
    (shown["plan"], shown["executed"]) = (arguments.text(PLAN.name()).into(), true.into());
    Ok(shown)
}

/// The permission to wait for the removal of a throttle.
pub(super) fn throttle_permit() -> Result<SemaphorePermit<'static>, Fault> {
    let full = format!("{MAX_THROTTLES} throttles are active: wait until all reassignments complete");
    THROTTLES.try_acquire().map_err(|_| Fault::invalid(full))
}

/// Removes the throttle once no reassignment is in progress, in a task that outlives the request.
pub(super) fn clear_throttle_later(admin: Admin, permit: SemaphorePermit<'static>) {
    task::spawn("reassignment", async move {
        let clear = || async {
            clear_throttle(&admin).await.map_err(|error| match error {
                AdminError::Client(error) => anyhow::Error::from(error),
                other => other.into(),
            })
        };
        if let Err(error) = until_removed(POLL, clear).await {
            tracing::warn!(%error, "the console cannot remove the replication throttle");
        }
        drop(permit);
    });
}

/// Sets a throttle, starts the moves and later removes the throttle, in a task that outlives a cancelled request.
async fn start_throttled(admin: Admin, topic: String, moves: Vec<Move>, rate: i64) -> Result<Vec<Error>, Fault> {
    let permit = throttle_permit()?;
    let (reply, started) = oneshot::channel();
    task::spawn("reassignment", async move {
        let (mut topics, outcome) = match throttle::set(&admin, &moves, rate).await {
            Ok(topics) => (topics, reassign::start(&admin, &moves).await.map_err(Fault::from)),
            // A part of the throttle may have been set before the failure.
            Err(error) => (BTreeSet::from_iter(is_retriable(&error).then(|| topic.clone())), Err(fault(error))),
        };
        let has_started = outcome.is_ok();
        let _ = reply.send(outcome);
        if has_started && let Err(error) = keep_throttle(&admin, &topic, rate, &mut topics).await {
            tracing::warn!(%error, topic, "the console cannot verify the replication throttle");
        }
        for topic in topics {
            let one = BTreeSet::from([topic.clone()]);
            if let Err(error) = until_removed(POLL, || reassign::remove_throttle(&admin, &one)).await {
                tracing::warn!(%error, topic, "the console cannot remove the replication throttle");
            }
        }
        drop(permit);
    });
    started.await.map_err(|_| Fault::from(Error::Closed))?
}

/// Restores a throttle that is removed just after it was set, and adds the topics that this throttles to `topics`.
///
/// Any process removes its throttle when it sees no reassignment, and Kafka cannot make these two steps atomic.
async fn keep_throttle(admin: &Admin, topic: &str, rate: i64, topics: &mut BTreeSet<String>) -> anyhow::Result<()> {
    for _ in 0..THROTTLE_CHECKS {
        // Brokers also need this time to apply the properties.
        time::sleep(POLL).await;
        let is_set = throttle::is_set(admin, topic).await;
        if in_progress(admin, topic).await?.is_empty() {
            break;
        }
        if !is_set? {
            tracing::warn!(
                topic,
                rate,
                "restoring the replication throttle, which was removed during the reassignment"
            );
            topics.extend(throttle::set(admin, &[], rate).await?);
        }
    }
    Ok(())
}

fn is_retriable(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(Error::is_retriable)
}

/// Repeats the removal of a throttle while any reassignment is in progress, and after retriable errors.
async fn until_removed<F>(interval: Duration, mut remove: impl FnMut() -> F) -> anyhow::Result<()>
where
    F: Future<Output = anyhow::Result<bool>>,
{
    loop {
        match remove().await {
            Ok(true) => return Ok(()),
            // The topic was deleted. The rates of the brokers are removed before the topic's properties.
            Err(e) if e.downcast_ref().and_then(Error::code) == Some(ErrorCode::UnknownTopicOrPartition) => {
                return Ok(());
            }
            Err(e) if !is_retriable(&e) => return Err(e),
            Ok(false) | Err(_) => time::sleep(interval).await,
        }
    }
}

/// A reassignment in progress: its partition, and the replicas that it adds and removes.
type Moving = (i32, Vec<i32>, Vec<i32>);

async fn moving(admin: &Admin, topic: &str) -> Result<Vec<Moving>, Error> {
    Ok(in_progress(admin, topic).await?.into_iter().map(|(tp, r)| (tp.partition, r.adding, r.removing)).collect())
}

async fn preview_cancel(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, topic) = (scope.admin()?, arguments.required(TOPIC.name()));
    let moving = moving(&admin, &topic).await?;
    let sentence = format!("Cancels the reassignment of up to {} of topic {topic}.", count(moving.len(), "partition"));
    Ok(Preview::of(topic_ids(&admin, vec![topic]).await?).saying([sentence]).within(moving))
}

async fn cancel(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, topic) = (scope.admin()?, arguments.required(TOPIC.name()));
    let previewed: Option<BTreeSet<Moving>> = bounds(&arguments)?;
    let mut moving = moving(&admin, &topic).await?;
    moving.retain(|one| previewed.as_ref().is_none_or(|previewed| previewed.contains(one)));
    let wanted =
        Vec::from_iter(moving.iter().map(|(partition, ..)| (TopicPartition::new(topic.as_str(), *partition), None)));
    check_accepted(reassign::alter(&admin, &wanted).await?, wanted.len())?;
    Ok(json!({ "topic": topic, "cancelled": wanted.len() }))
}

async fn remove_throttle(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, topic) = (scope.admin()?, arguments.required(TOPIC.name()));
    ottla_admin::report::view(&admin, &topic).await?;
    match reassign::remove_throttle(&admin, &BTreeSet::from([topic.clone()])).await.map_err(fault)? {
        true => Ok(json!({ "topic": topic, "removed": true })),
        false => Err(Fault::invalid("a reassignment is in progress, and may need the throttle")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_is_repeated_until_it_succeeds_or_fails_permanently() {
        let failure = |code| Err(Error::Broker { context: String::new(), code, message: None }.into());
        for (last, is_removed) in [
            (Ok(true), true),
            (failure(ErrorCode::UnknownTopicOrPartition), true),
            (failure(ErrorCode::ClusterAuthorizationFailed), false),
        ] {
            let mut answers = [Ok(false), failure(ErrorCode::RequestTimedOut), Ok(false), last].into_iter();
            let removal = until_removed(Duration::ZERO, || std::future::ready(answers.next().unwrap()));
            assert_eq!(task::Runtime::new(1).unwrap().block_on(removal).is_ok(), is_removed);
            assert_eq!(answers.len(), 0);
        }
    }
}

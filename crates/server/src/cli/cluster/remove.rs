//! `ottla cluster drain` and `remove`.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{bail, ensure};
use clap::Args;
use ottla_admin::AdminError;
use ottla_admin::removal::{self, Drain, Options, Removal, Step};
use ottla_balance::reassign;
use ottla_client::Admin;
use ottla_env::time::{self, Instant};
use serde::Serialize;
use serde_json::json;

use super::moves::{self, METADATA_DELAY, MoveArgs, Plan};
use super::{ONLY_A_PLAN, count, progress};
use crate::cli::connect::ConnectArgs;
use crate::output::{self, OutputArgs, Table};

/// Pause between two checks of a step that waits.
const POLL: Duration = Duration::from_secs(1);

/// Flags of `drain` and `remove`.
#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// Node ID
    node: i32,
    /// Cancel the moves away from the broker, and let it get new replicas again
    #[arg(long, conflicts_with_all = ["throttle", "allow_config_mismatch"])]
    cancel: bool,
    #[command(flatten)]
    moving: MoveArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Shown {
    node: i32,
    steps: Vec<String>,
    #[serde(flatten)]
    plan: Plan,
}

pub(super) async fn drain(args: RemoveArgs) -> anyhow::Result<ExitCode> {
    let (admin, node) = (args.connect.admin().await?, args.node);
    if args.cancel {
        return cancel(&admin, &args).await;
    }
    let brokers = admin.describe_cluster().await?.brokers;
    let mut drain = Drain::plan(&admin, &brokers, node).await?;
    ensure!(
        brokers.iter().any(|broker| broker.id == node) || !drain.moves.is_empty(),
        "the cluster has no broker {node}"
    );
    drain.warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}")));
    if !args.moving.options().allows_config_mismatch {
        reassign::check_configs(&admin, &Vec::from_iter(drain.new_moves().cloned())).await?;
    }
    args.moving.confirm_removals(&args.connect, &admin, &drain.moves).await?;
    if drain.needs_cordon && args.moving.is_executed() {
        removal::cordon(&admin, node).await?;
        output::note(&format!(
            "cordoned broker {node}: it gets no new replicas until `ottla cluster drain {node} --cancel`"
        ));
        let planned = BTreeSet::from_iter(drain.moves.iter().map(|planned| planned.partition.clone()));
        if removal::partitions_on(&admin, node).await? != planned {
            drain = Drain::plan(&admin, &brokers, node).await?;
        }
    }
    let code = moves::run(&admin, drain.moves, &drain.layout, &args.moving, &args.output).await?;
    let due = Instant::now() + METADATA_DELAY;
    let mut left = removal::partitions_on(&admin, node).await?;
    while args.moving.is_executed() && Instant::now() < due && !left.is_empty() {
        time::sleep(METADATA_DELAY / 20).await;
        left = removal::partitions_on(&admin, node).await?;
    }
    if !left.is_empty() {
        output::note(&format!("broker {node} still has {}, so it must keep running", count(left.len(), "replica")));
        return Ok(if args.moving.is_executed() { ExitCode::from(crate::exit::FAILURE) } else { code });
    }
    output::note(&format!(
        "broker {node} has no replicas; to take it out of the cluster, see `ottla cluster remove {node}`"
    ));
    Ok(code)
}

pub(super) async fn run(args: RemoveArgs) -> anyhow::Result<ExitCode> {
    let (admin, node, options) = (args.connect.admin().await?, args.node, args.moving.options());
    if args.cancel {
        return cancel(&admin, &args).await;
    }
    let removal = Removal::begin(&admin, node, options).await?;
    let (drain, is_executed) = (&removal.drain, args.moving.is_executed());
    let plan = Plan::of(&Vec::from_iter(drain.new_moves().cloned()), &drain.layout, is_executed);
    let shown = Shown { node, steps: removal.steps(), plan };
    args.output.show(&shown, || {
        let mut steps = Table::new(&["STEP", "ACTION"]).titled(format!("removal of node {node}"));
        (1..).zip(&shown.steps).for_each(|(number, step): (u32, _)| steps.row([number.to_string(), step.clone()]));
        shown.plan.tables().into_iter().chain([steps]).collect()
    })?;
    drain.warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}")));
    if !is_executed {
        output::note(ONLY_A_PLAN);
        return Ok(ExitCode::SUCCESS);
    }
    args.connect.confirm(&format!("Remove node {node} from the cluster?"), args.moving.is_confirmed())?;
    output::note("if this command is interrupted, run it again to resume, or with --cancel");
    removal.throttle_earlier_moves(&admin, options).await?;
    let mut run = Run { node, options, clears_throttle: removal.is_of_broker(), has_waited: false, announced: None };
    loop {
        match Box::pin(run.step(&admin)).await {
            Ok(Step::Done) => return Ok(ExitCode::SUCCESS),
            Ok(_) => {}
            Err(error) if is_retriable(&error) => output::note(&format!("retrying: {error}")),
            Err(error) => return Err(error),
        }
        time::sleep(POLL).await;
    }
}

/// A removal that this command carries out.
struct Run {
    node: i32,
    options: Options,
    /// Whether it has yet to remove the throttle. A second attempt could hit that of another operator's next moves.
    clears_throttle: bool,
    /// Whether it has waited for moves or for the node to stop.
    has_waited: bool,
    announced: Option<Step>,
}

impl Run {
    /// Continues the removal, and returns the step that it has waited for.
    async fn step(&mut self, admin: &Admin) -> anyhow::Result<Step> {
        let node = self.node;
        // The state is read after the question, because a voter can stop while the command waits for the answer.
        let removal = Removal::read(admin, node, self.options).await?;
        if self.has_waited && removal.next_step() == Step::Cordon {
            bail!("the removal was canceled: broker {node} is no longer cordoned");
        }
        let removal = removal.advance(admin, self.options, output::note).await?;
        if self.clears_throttle && removal.drain.moves.is_empty() {
            if !ottla_admin::moves::clear_throttle(admin).await? && self.options.throttle.is_some() {
                output::note(progress::THROTTLE_REMAINS);
            }
            self.clears_throttle = false;
        }
        let step = removal.next_step();
        if self.announced.replace(step) != Some(step) {
            match step {
                Step::AwaitStop => output::note(&format!(
                    "node {node} has no replicas: stop it now, and disable its service; waiting until it has stopped"
                )),
                Step::Done => output::note(&removal.describe(step)),
                _ => {}
            }
        }
        self.has_waited |= matches!(step, Step::AwaitMoves | Step::AwaitStop);
        if step == Step::AwaitMoves {
            let awaited = BTreeSet::from_iter(removal.drain.moves.into_iter().map(|planned| planned.partition));
            progress::wait(admin, |partition| awaited.contains(partition)).await?;
            time::sleep(POLL).await;
            // A move that an operator has canceled must not be started again.
            let brokers = admin.describe_cluster().await?.brokers;
            let kept = Drain::plan(admin, &brokers, node).await?;
            let kept = kept.new_moves().filter(|planned| awaited.contains(&planned.partition)).count();
            ensure!(
                kept == 0,
                "the removal has stopped, because the reassignment of {} was canceled",
                count(kept, "partition")
            );
        }
        Ok(step)
    }
}

fn is_retriable(error: &anyhow::Error) -> bool {
    match error.downcast_ref() {
        Some(AdminError::Client(error)) => error.is_retriable(),
        _ => error.downcast_ref().is_some_and(ottla_client::Error::is_retriable),
    }
}

async fn cancel(admin: &Admin, args: &RemoveArgs) -> anyhow::Result<ExitCode> {
    let (node, moving) = (args.node, removal::moving_away(admin, args.node).await?);
    let rest = match removal::cancel(admin, node, &moving).await? {
        Some(warning) => format!("but {warning}"),
        None => format!("and broker {node} is not cordoned"),
    };
    let sentence = format!("canceled {}, {rest}", count(moving.len(), "move"));
    args.output.done(&json!({ "node": node, "cancelled": moving.len() }), &sentence)?;
    output::note(
        "replicas that have moved return with `ottla cluster reassign`, and a vote with `ottla cluster quorum add`",
    );
    Ok(ExitCode::SUCCESS)
}

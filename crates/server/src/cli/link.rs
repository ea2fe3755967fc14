//! `ottla link`: copies another Kafka cluster into this one, with equal offsets.

mod settings;
mod show;
mod verify;

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use ottla_client::Admin;
use ottla_env::time::Instant;
use ottla_link::control::Control;
use ottla_link::definition::Definition;
use ottla_link::status::{self, Status};

use super::connect::ConnectArgs;
use super::interrupts::Interrupts;
use super::units;
use crate::exit;
use crate::output::{self, OutputArgs, announced};
use settings::{Settings, SourceArgs};

/// The subcommands of `link`. `--bootstrap-server` is always the cluster that receives the copy.
#[derive(Debug, Subcommand)]
pub(crate) enum LinkCommand {
    /// Start copying topics, configurations, ACLs, group offsets and schemas from a source cluster
    Create(DefineArgs),
    /// List the links of this cluster
    List(ClusterArgs),
    /// Show the lag and problems of a link
    Status(StatusArgs),
    /// Change the selection, throttle, address or credentials of a link
    Alter(DefineArgs),
    /// Compare the records of both clusters, and find records that reached the source after the link ended
    Verify(verify::VerifyArgs),
    /// Make the topics writable once the source is idle and everything is copied
    Promote(PromoteArgs),
    /// Make the topics writable immediately, without contacting the source
    Failover(FailoverArgs),
    /// Make this cluster, the source of a promoted link, a copy of the promoted cluster given by --source
    Reverse(ReverseArgs),
    /// Delete a link and its credentials; its topics remain
    Delete(ConfirmedArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Args)]
struct LinkArgs {
    /// Link name
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Show the progress until the link has no lag
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    link: LinkArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DefineArgs {
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    status: StatusArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ConfirmedArgs {
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    link: LinkArgs,
}

#[derive(Debug, Args)]
pub(crate) struct PromoteArgs {
    /// Withdraw the request if the link cannot be promoted within this time
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = period)]
    timeout: Duration,
    /// How long the source topics must have had no writes
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = period)]
    quiet_period: Duration,
    #[command(flatten)]
    confirmed: ConfirmedArgs,
}

#[derive(Debug, Args)]
pub(crate) struct FailoverArgs {
    /// Fail over only this topic, and continue to copy the others; repeatable
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    confirmed: ConfirmedArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ReverseArgs {
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    define: DefineArgs,
}

fn period(text: &str) -> Result<Duration, String> {
    units::period(text).map(|ms| Duration::from_millis(ms.unsigned_abs()))
}

impl LinkArgs {
    async fn admin(&self) -> anyhow::Result<Admin> {
        Ok(Admin::clone(&*self.cluster.connect.admin().await?))
    }

    async fn control(&self) -> anyhow::Result<Control> {
        Control::new(self.admin().await?, &self.name)
    }
}

impl StatusArgs {
    /// Runs an operation, and prints the status after it.
    async fn show(&self, operation: impl AsyncFnOnce(&Control) -> anyhow::Result<Status>) -> anyhow::Result<()> {
        let control = self.link.control().await?;
        let status = announced(|| "the brokers to check the link".to_owned(), operation(&control)).await?;
        show::status(&control, status, self.wait, &self.link.cluster.output).await
    }
}

pub(super) async fn run(command: LinkCommand) -> anyhow::Result<ExitCode> {
    match command {
        LinkCommand::Create(DefineArgs { source, settings, status }) => {
            let client = source.properties(None)?.with_inline_stores()?;
            let mut definition = Definition::default();
            settings.apply(&mut definition);
            status.show(async |control| control.create(definition, &client).await).await?;
        }
        LinkCommand::List(args) => show::list(&status::overview(&*args.connect.admin().await?).await?, &args.output)?,
        LinkCommand::Status(args) => args.show(async |control| control.status().await).await?,
        LinkCommand::Alter(args) => args.status.show(async |control| alter(control, &args).await).await?,
        LinkCommand::Verify(args) => verify::run(args).await?,
        LinkCommand::Promote(args) => return promote(args).await,
        LinkCommand::Failover(args) => failover(args).await?,
        LinkCommand::Reverse(args) => reverse(args).await?,
        LinkCommand::Delete(ConfirmedArgs { yes, link }) => {
            let (control, name) = (link.control().await?, &link.name);
            let question = format!("Delete link {name}? It can no longer be verified or reversed.");
            confirm(&link.cluster.connect, &control, &question, yes).await?;
            control.delete().await?;
            let deleted = serde_json::json!({ "name": name, "deleted": true });
            link.cluster.output.done(&deleted, &format!("deleted link {name}"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Asks at a terminal. Fails if the link was replaced, or got other topics, in the meantime.
async fn confirm(connect: &ConnectArgs, control: &Control, question: &str, yes: bool) -> anyhow::Result<()> {
    if yes || !output::is_interactive() {
        return Ok(());
    }
    // A link whose status cannot be read can still be deleted.
    let identity = async || {
        let definition = control.status().await.ok().map(|status| status.link.definition);
        anyhow::Ok(definition.map(|definition| (definition.id, definition.selection)))
    };
    super::preview::confirm_unchanged(connect, question, &identity().await?, identity()).await
}

async fn alter(control: &Control, args: &DefineArgs) -> anyhow::Result<Status> {
    let address = control.status().await?.link.definition.source;
    let client = args.source.is_given().then(|| args.source.properties(Some(&address))?.with_inline_stores());
    control.alter(|definition| args.settings.apply(definition), client.transpose()?.as_ref()).await
}

async fn reverse(ReverseArgs { yes, define }: ReverseArgs) -> anyhow::Result<()> {
    let DefineArgs { source, settings, status } = define;
    let client = source.properties(None)?.with_inline_stores()?;
    let connect = status.link.cluster.connect.clone();
    let ask = |added: &[&str]| {
        if !added.is_empty() {
            let added = added.join(", ");
            output::note(&format!(
                "the link also copies these topics, and this cluster's ACLs will apply to them: {added}"
            ));
        }
        connect.confirm_at_terminal("Make the topics of this cluster read-only copies of the promoted cluster?", yes)
    };
    status.show(async |control| control.reverse(&client, |link| settings.apply(link), ask).await).await
}

async fn promote(args: PromoteArgs) -> anyhow::Result<ExitCode> {
    let ConfirmedArgs { yes, link } = args.confirmed;
    let control = link.control().await?;
    let status = control.status().await?;
    let (scope, source) = (show::scope(&status), &status.link.definition.source);
    let question = format!("Stop copying {scope} from {source} permanently, and make the topics writable?");
    confirm(&link.cluster.connect, &control, &question, yes).await?;
    let (interrupts, began, mut shown) = (Interrupts::listen(), Instant::now(), BTreeSet::new());
    let keep_waiting = |obstacles: &[String]| {
        for obstacle in obstacles {
            if began.elapsed() >= output::SILENCE && shown.insert(obstacle.clone()) {
                output::note(&format!("waiting: {obstacle}"));
            }
        }
        !interrupts.any()
    };
    let outcome = tokio::select! {
        outcome = control.promote(args.timeout, args.quiet_period, keep_waiting) => outcome,
        () = interrupts.second() => Err(anyhow::anyhow!("the request may remain active; see `ottla link status`")),
    };
    match outcome {
        Err(error) if interrupts.any() => {
            output::error(&error, None);
            Ok(ExitCode::from(exit::CUT_SHORT))
        }
        outcome => show::print(&outcome?, &link.cluster.output).map(|()| ExitCode::SUCCESS),
    }
}

async fn failover(FailoverArgs { topics, confirmed }: FailoverArgs) -> anyhow::Result<()> {
    let control = confirmed.link.control().await?;
    let lag = show::number(control.status().await?.lag);
    let what = if topics.is_empty() { format!("all topics (last known lag: {lag})") } else { topics.join(", ") };
    let question = format!("Stop copying {what} permanently, and abort open transactions?");
    confirm(&confirmed.link.cluster.connect, &control, &question, confirmed.yes).await?;
    let work =
        async { if topics.is_empty() { control.failover().await } else { control.failover_topics(&topics).await } };
    let status = announced(|| "the topics to become writable".to_owned(), work).await?;
    show::print(&status, &confirmed.link.cluster.output)
}

//! `ottla delay`: shows and manages waiting topics, and runs the standalone server.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use ottla_admin::explain::delay::{sentences, waiting};
use ottla_delay::server::{Config, Server};
use ottla_delay::status::{self, Progress, Status};
use ottla_tools::date_time::Utc;

use super::connect::ConnectArgs;
use super::listed::{self, DelayNoun, Listed};
use super::service::{self, ServiceArgs};
use super::units::duration;
use crate::output::{self, OutputArgs, Table};

const PROGRESS: [&str; 8] = ["WAITING", "UNREAD", "NEXT DUE", "LATE", "DELIVERED", "CANCELED", "DEAD LETTERS", "LOST"];

/// A command for delayed delivery.
#[derive(Debug, Subcommand)]
pub(crate) enum DelayCommand {
    #[command(flatten)]
    Listed(Listed<DelayNoun>),
    /// List waiting topics
    List(ShowArgs),
    /// Show the settings, problems and partitions of a waiting topic
    Describe {
        /// The waiting topic or its target
        topic: String,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Run a server that delivers delayed records for any Kafka cluster
    Server {
        /// Topic to deliver to; repeatable [default: ottla.delay.topics]
        #[arg(long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
        #[command(flatten)]
        service: ServiceArgs,
    },
}

/// Flags of `list` and `describe`.
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(command: DelayCommand) -> anyhow::Result<ExitCode> {
    match command {
        DelayCommand::Listed(listed) => listed::run(listed).await,
        DelayCommand::List(show) => list(&show).await,
        DelayCommand::Describe { topic, show } => describe(&topic, &show).await,
        DelayCommand::Server { topics, service } => {
            service::run(start(&topics, &service), Server::urls, Server::stop).await
        }
    }
}

async fn start(topics: &[String], args: &ServiceArgs) -> anyhow::Result<Server> {
    let mut config = Config::default();
    config.set("client.id", "delay")?;
    config.max_bytes = ottla_env::memory::scaled(config.max_bytes);
    args.apply("DELAY_SERVER_", |key, value| config.set(key, value))?;
    if !topics.is_empty() {
        config.topics = topics.join(",");
    }
    Ok(Server::start(config).await?)
}

async fn list(args: &ShowArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let all = status::list(&admin).await?;
    let mut table = Table::new(&[&["TOPIC"], &PROGRESS[..]].concat());
    for status in &all {
        table.row([status.topic.clone()].into_iter().chain(cells(&status.total)));
    }
    args.output.show(&all, || vec![table])?;
    for Status { topic, problems, .. } in &all {
        problems.iter().for_each(|problem| output::note(&format!("{topic}: {}", output::visible(problem))));
    }
    Ok(ExitCode::SUCCESS)
}

async fn describe(topic: &str, args: &ShowArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let status = status::describe(&admin, topic).await?;
    let mut table = Table::new(&[&["PARTITION", "OWNER"], &PROGRESS[..]].concat());
    for partition in &status.partitions {
        let owner = partition.owner.as_deref().unwrap_or("-").to_owned();
        table.row([partition.partition.to_string(), owner].into_iter().chain(cells(&partition.progress)));
    }
    args.output.show(&status, || vec![table])?;
    if args.output.format == output::Format::Table {
        sentences(&status).iter().for_each(|sentence| output::note(sentence));
    }
    Ok(ExitCode::SUCCESS)
}

fn cells(progress: &Progress) -> impl Iterator<Item = String> {
    let Progress { unread, next_due_ms, late_ms, counts, .. } = *progress;
    let next = next_due_ms.map_or_else(|| "-".to_owned(), |ms| Utc(ms).to_string());
    let late = if late_ms > 0 { duration(late_ms) } else { "-".to_owned() };
    let counts = [counts.delivered, counts.canceled, counts.dead_letters, counts.lost].map(|count| count.to_string());
    [waiting(progress), unread.to_string(), next, late].into_iter().chain(counts)
}

//! `ottla topic describe`.

use std::process::ExitCode;

use clap::Args;
use ottla_admin::report::{self, Topic};
use ottla_client::Error;
use ottla_protocol::ErrorCode;

use crate::cli::connect::ConnectArgs;
use crate::cli::units::count;
use crate::output::{OutputArgs, Table};

/// Flags of `describe`.
#[derive(Debug, Args)]
pub(crate) struct DescribeArgs {
    /// Topic names
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// Show all properties, not only those set on the topic
    #[arg(long)]
    all_configs: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: DescribeArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let mut described = Vec::new();
    let mut first_error = None;
    let mut topics = admin.describe_topics(&args.topics).await?;
    let incomplete = report::IncompleteReplicas::of_topics(&admin, &topics).await;
    incomplete.remove_from(&mut topics);
    for topic in topics {
        if topic.error == ErrorCode::None {
            let (topic, configs_error) = report::visible_topic(&admin, &topic, args.all_configs).await?;
            described.push(topic);
            first_error = first_error.or(configs_error);
        } else {
            let error = Error::broker(format!("topic {}", topic.name), topic.error.code(), None);
            first_error.get_or_insert(error);
        }
    }
    if !described.is_empty() {
        args.output.show(&described, || described.iter().flat_map(tables).collect())?;
    }
    if let Some(warning) = incomplete.warning() {
        crate::output::note(&warning);
    }
    match first_error {
        Some(error) => Err(error.into()),
        None => Ok(ExitCode::SUCCESS),
    }
}

fn tables(t: &Topic) -> Vec<Table> {
    let title = format!("topic {}, id {}, {}", t.name, t.topic_id, count(t.partitions.len(), "partition"));
    let head = ["PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END"];
    let mut partitions = Table::new(&head).titled(title);
    let ids = |ids: &[i32]| ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let known = |n: Option<i64>| n.map_or_else(|| "-".to_owned(), |n| n.to_string());
    for p in &t.partitions {
        let leader = if p.leader >= 0 { p.leader.to_string() } else { "none".to_owned() };
        let (start, end) = (known(p.start_offset), known(p.end_offset));
        let epoch = p.leader_epoch.to_string();
        partitions.row([p.partition.to_string(), leader, epoch, ids(&p.replicas), ids(&p.isr), start, end]);
    }
    if t.configs.is_empty() {
        return vec![partitions];
    }
    let mut configs = Table::new(&["PROPERTY", "VALUE"]);
    for (name, value) in &t.configs {
        configs.row([name.clone(), value.clone().unwrap_or("-".to_owned())]);
    }
    vec![partitions, configs]
}

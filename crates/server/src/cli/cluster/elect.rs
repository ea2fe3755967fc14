//! `ottla cluster elect-leaders`.

use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use ottla_admin::doctor::finding::named;
use ottla_client::TopicPartition;
use ottla_client::admin::ElectionType;
use ottla_client::cluster::PartitionView;
use serde::Serialize;

use super::{ONLY_A_PLAN, count};
use crate::cli::connect::ConnectArgs;
use crate::output::{self, OutputArgs, Table};

/// Flags of `elect-leaders`.
#[derive(Debug, Args)]
pub(crate) struct ElectArgs {
    /// Topics [default: all]
    topics: Vec<String>,
    /// Elect any live replica for partitions without a leader; acknowledged records may be lost
    #[arg(long)]
    unclean: bool,
    /// Execute the plan
    #[arg(long)]
    execute: bool,
    /// Skip the confirmation of an unclean election
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Election {
    partition: String,
    /// -1 without a leader.
    leader: i32,
    /// The preferred replica; `None` for an unclean election, in which the controller chooses.
    new_leader: Option<i32>,
}

/// The election that a partition needs.
fn needed(partition: &PartitionView, unclean: bool) -> Option<Option<i32>> {
    if unclean {
        return (partition.leader < 0).then_some(None);
    }
    let preferred = partition.replicas.first().copied()?;
    (partition.leader != preferred && partition.isr.contains(&preferred)).then_some(Some(preferred))
}

pub(super) async fn run(args: ElectArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let topics = match args.topics.as_slice() {
        [] => admin.list_topics().await?,
        names => admin.describe_topics(names).await?,
    };
    let (mut partitions, mut elections, mut offline) = (Vec::new(), Vec::new(), Vec::new());
    for topic in &topics {
        if topic.error != ottla_client::ErrorCode::None {
            anyhow::bail!("topic {}: {}", topic.name, topic.error);
        }
        for p in &topic.partitions {
            let name = TopicPartition { topic: Arc::clone(&topic.name), partition: p.partition };
            // The controller would already have elected an in-sync replica.
            if p.leader < 0 && !args.unclean {
                offline.push(name.to_string());
                continue;
            }
            let Some(new_leader) = needed(p, args.unclean) else { continue };
            elections.push(Election { partition: name.to_string(), leader: p.leader, new_leader });
            partitions.push(name);
        }
    }
    if !offline.is_empty() {
        let remedy = "start a broker with an in-sync replica, or use --unclean, which may lose records";
        output::note(&format!("no leader can be elected for {}: {remedy}", named(&offline)));
    }
    let code =
        if args.execute && !offline.is_empty() { ExitCode::from(crate::exit::FAILURE) } else { ExitCode::SUCCESS };
    if elections.is_empty() {
        let sentence = match offline.len() {
            0 if args.unclean => "every partition has a leader".to_owned(),
            0 => "no partition needs a leader election".to_owned(),
            n => format!("{} without a leader", count(n, "partition")),
        };
        args.output.done(&elections, &sentence)?;
        return Ok(code);
    }
    args.output.show(&elections, || {
        let mut table = Table::new(&["PARTITION", "LEADER", "NEW LEADER"]);
        for election in &elections {
            let leader = |id: Option<i32>| id.filter(|id| *id >= 0).map_or("-".to_owned(), |id| id.to_string());
            table.row([election.partition.clone(), leader(Some(election.leader)), leader(election.new_leader)]);
        }
        vec![table]
    })?;
    if !args.execute {
        output::note(ONLY_A_PLAN);
        return Ok(ExitCode::SUCCESS);
    }
    if args.unclean {
        let affected = count(partitions.len(), "partition");
        let question = format!("Elect out-of-sync leaders for {affected}? Acknowledged records may be lost.");
        args.connect.confirm(&question, args.yes)?;
    }
    let how = if args.unclean { ElectionType::Unclean } else { ElectionType::Preferred };
    let outcomes = admin.elect_leaders(how, &partitions).await?;
    let refused: Vec<_> = outcomes.values().filter_map(|outcome| outcome.as_ref().err()).collect();
    refused.iter().for_each(|error| output::note(&error.to_string()));
    output::note(&format!("elected leaders for {}", count(outcomes.len() - refused.len(), "partition")));
    Ok(if refused.is_empty() { code } else { ExitCode::from(crate::exit::FAILURE) })
}

//! `ottla cluster describe`.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use ottla_admin::report::{self, Cluster};
use ottla_client::Admin;

use crate::cli::connect::ConnectArgs;
use crate::output::{OutputArgs, Table};

/// Partitions that the tables name. JSON and YAML have all.
const NAMED_MAX: usize = 20;

/// Flags of `describe`.
#[derive(Debug, Args)]
pub(crate) struct DescribeArgs {
    /// Show cluster events: controller elections, broker starts and shutdowns, and partition leader changes
    #[arg(long)]
    events: bool,
    /// Read the events from a __cluster_metadata-0 directory (Ottla or Apache Kafka) instead of querying the cluster
    #[arg(long, value_name = "DIR", requires = "events")]
    metadata_log: Option<PathBuf>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(serde::Serialize)]
struct Described<'a> {
    #[serde(flatten)]
    cluster: &'a Cluster,
    /// Says that more partitions may be under-replicated.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<&'a str>,
}

pub(super) async fn run(args: DescribeArgs) -> anyhow::Result<ExitCode> {
    if args.events {
        return super::events::run(&args.connect, args.metadata_log.as_deref(), &args.output).await;
    }
    let admin = args.connect.admin().await?;
    let (cluster, quorum_error, warning) = report::cluster_with_quorum_error(&admin).await?;
    args.output.show(&Described { cluster: &cluster, warning: warning.as_deref() }, || tables(&cluster))?;
    if let Some(error) = quorum_error {
        crate::output::note(&format!("the controller quorum is not shown: {error}"));
    }
    if let Some(warning) = warning {
        crate::output::note(&warning);
    }
    if !cluster.quorum.is_empty() {
        note_moves(&admin).await;
    } else if cluster.lost_majority.is_some() {
        crate::output::note("if most voters have permanently lost their disks, use `ottla storage recover`");
    }
    Ok(ExitCode::SUCCESS)
}

/// Mentions the reassignments and the cordons, which are no faults.
async fn note_moves(admin: &Admin) {
    if let moving @ 1.. = admin.list_partition_reassignments().await.unwrap_or_default().len() {
        crate::output::note(&format!("moving {}; see `ottla cluster moves`", super::count(moving, "partition")));
    }
    let brokers = admin.describe_cluster().await.map(|cluster| cluster.brokers).unwrap_or_default();
    for id in ottla_balance::reassign::cordoned(admin, &brokers).await {
        crate::output::note(&format!("broker {id} is cordoned, and gets no new replicas"));
    }
}

fn tables(cluster: &Cluster) -> Vec<Table> {
    let lost = cluster.lost_majority.as_ref();
    let mut tables = Vec::from_iter(lost.map(|lost| Table::new(&[]).titled(lost.message.clone())));
    let title = format!("cluster {}", cluster.cluster_id);
    let mut brokers = Table::new(&["BROKER", "ADDRESS", "RACK", "STATE"]).titled(title);
    for b in &cluster.brokers {
        let state = match b.fenced {
            true => "fenced",
            false if lost.is_some_and(|lost| lost.lacks(b.id)) => "not responding",
            false => "active",
        };
        brokers.row([b.id.to_string(), b.address.clone(), b.rack.clone().unwrap_or("-".into()), state.to_owned()]);
    }
    tables.push(brokers);
    if !cluster.quorum.is_empty() {
        let mut quorum = Table::new(&["NODE", "METADATA", "LOG END", "LAG"]);
        for replica in &cluster.quorum {
            let (end, lag) = (replica.log_end_offset.to_string(), replica.lag.to_string());
            quorum.row([replica.node_id.to_string(), replica.role.to_owned(), end, lag]);
        }
        tables.push(quorum);
    }
    let offline = cluster.unhealthy.iter().filter(|partition| partition.state == "offline").count();
    let mut counts = Table::new(&["PARTITIONS", "UNDER-REPLICATED", "OFFLINE"]);
    counts.row([cluster.partitions, cluster.unhealthy.len() - offline, offline].map(|count| count.to_string()));
    tables.push(counts);
    if !cluster.unhealthy.is_empty() {
        let mut named = Table::new(&["PARTITION", "STATE", "REPLICAS", "IN SYNC"]);
        for p in cluster.unhealthy.iter().take(NAMED_MAX) {
            named.row([p.partition.clone(), p.state.to_owned(), super::ids(&p.replicas), super::ids(&p.in_sync)]);
        }
        if let Some(more) = cluster.unhealthy.len().checked_sub(NAMED_MAX).filter(|more| *more > 0) {
            named.row([format!("and {more} more")]);
        }
        tables.push(named);
    }
    tables
}

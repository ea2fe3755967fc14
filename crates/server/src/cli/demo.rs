//! `ottla demo`: the cluster of `ottla dev --services` with a small shop, for a user to watch and disturb.
//!
//! ```text
//!   Datagen connector ──> topic `orders` ──┬──> groups `billing` and `shipping`, whose consumers run in this process
//!                                          ├──> windowed query ──> table and topic `sales`
//!                                          └──> top-N query ──> materialized view and topic `best_sellers`
//! ```

mod groups;
mod shop;

use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;

use super::dev::prompt::{self, Prompt};
use super::dev::{self, Cluster, DevArgs};
use super::interrupts::Interrupts;
use crate::output;
use groups::Groups;

/// The properties in which the nodes differ from those of `ottla dev`.
const PROPERTIES: &[&str] = &[
    // Memory use must not grow with the number of CPUs.
    "num.network.threads=2",
    // Fewer internal partitions start faster, and do not hide the shop's in the console.
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    // Only closed segments can be deleted or compacted, so their size determines the disk use.
    "log.segment.bytes=1048576",
    "offsets.topic.segment.bytes=1048576",
    "transaction.state.log.segment.bytes=1048576",
    "metadata.log.segment.bytes=8388608",
    "metadata.log.max.record.bytes.between.snapshots=1048576",
    "log.retention.check.interval.ms=5000",
    "log.segment.delete.delay.ms=1000",
    "ottla.audit.log.max.bytes=1048576",
    // A failover, and the return of the leaders afterward, take seconds instead of minutes.
    "ottla.failover.timeout.ms=3000",
    "leader.imbalance.check.interval.seconds=5",
    // The same applies to the connector. After a crash, it repeats the order IDs since its last offset commit.
    "ottla.connect.heartbeat.interval.ms=500",
    "ottla.connect.session.timeout.ms=6000",
    "ottla.connect.rebalance.timeout.ms=7000",
    "ottla.connect.request.timeout.ms=5000",
    "ottla.connect.offset.flush.interval.ms=1000",
    // And to the queries.
    "group.streams.initial.rebalance.delay.ms=0",
    "group.streams.assignment.interval.ms=0",
    "group.streams.heartbeat.interval.ms=500",
    "group.streams.min.heartbeat.interval.ms=500",
    "group.streams.session.timeout.ms=6000",
    "group.streams.min.session.timeout.ms=6000",
];

const COMMANDS: [(&str, &str); 2] =
    [("add [GROUP]", "add a consumer to billing (the default) or shipping"), ("remove [GROUP]", "remove a consumer")];

/// Flags of `ottla demo`.
#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Client port of the first node; the nodes use six consecutive ports. With 0, the system assigns the ports
    /// [default: 9092 or the next free ports]
    #[arg(long, short = 'p', value_parser = clap::value_parser!(u16).range(0..=65_000))]
    port: Option<u16>,
    /// Set a property on all nodes; repeatable
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<String>,
}

pub(super) async fn run(args: DemoArgs) -> anyhow::Result<ExitCode> {
    for (feature, is_built) in [("connect", cfg!(feature = "connect")), ("sql", cfg!(feature = "sql"))] {
        ensure!(is_built, "this binary was built without the cargo feature `{feature}`: use `ottla dev --services`");
    }
    let interrupts = Interrupts::listen();
    let properties = PROPERTIES.iter().map(|property| (*property).to_owned()).chain(args.set).collect();
    let mut cluster = Cluster::create(&DevArgs::of_demo(args.port, properties)).await?;
    tokio::select! {
        () = interrupts.first() => {}
        outcome = serve(&mut cluster) => outcome?,
    }
    dev::shut_down(cluster, &interrupts).await
}

/// Starts the cluster and the shop, and executes commands until `quit`.
async fn serve(cluster: &mut Cluster) -> anyhow::Result<()> {
    output::note("starting 3 nodes and the shop");
    cluster.start().await?;
    cluster.apply(&shop::topics()).await?;
    let mut groups = Groups::start(cluster.bootstrap_servers())?;
    shop::start(cluster).await?;
    // Only the console of a group's coordinator knows its lag trend and its rebalances.
    let coordinators = groups.coordinators().await?;
    cluster.prefer(&coordinators);
    let help = prompt::help(&COMMANDS);
    println!(
        "ready: a shop is running on 3 nodes; open the console to watch it\n\n{}\n\
         A connector writes to the topic `orders`, which the groups `billing` and `shipping` read.\n\
         A query totals the orders by product and minute in the table `sales`.\n\
         The materialized view `best_sellers` ranks the three products with the highest revenue.\n\n\
         Type a command, such as `stop 3`:\n{help}",
        cluster.addresses()
    );
    let mut input = Prompt::open()?;
    loop {
        let line = input.next_line(cluster).await?;
        let response = match prompt::words(&line).as_slice() {
            ["quit" | "exit"] => return Ok(()),
            ["help"] => Ok(help.clone()),
            ["add", group @ ..] => groups.add(group),
            ["remove", group @ ..] => groups.remove(group).await,
            ["status"] => {
                prompt::execute(cluster, &["status"]).await.map(|nodes| format!("{nodes}\n{}", groups.status()))
            }
            words => prompt::execute(cluster, words).await,
        };
        prompt::respond(response);
    }
}

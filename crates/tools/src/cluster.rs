//! `kafka-cluster`: shows the cluster id and the endpoints, unregisters a node.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::ensure;
use clap::{Parser, Subcommand};

use crate::connect::{Connect, Controllers};
use crate::options::parse;
use crate::text::{padded, print};

/// Show the cluster id and endpoints, unregister a node
#[derive(Debug, Parser)]
#[command(name = "kafka-cluster")]
struct Options {
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    controllers: Controllers,
    /// Client properties file; same as --command-config
    #[arg(long, short, value_name = "FILE", global = true, hide = true)]
    config: Option<PathBuf>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the cluster ID
    ClusterId,
    /// Unregister a broker
    Unregister {
        /// Broker ID
        #[arg(long, short)]
        id: i32,
    },
    /// Unregister a controller
    UnregisterController {
        /// Controller ID
        #[arg(long, short)]
        id: i32,
    },
    /// List broker endpoints
    ListEndpoints {
        /// Include fenced brokers
        #[arg(long)]
        include_fenced_brokers: bool,
    },
}

pub(crate) async fn run(arguments: &[OsString]) -> anyhow::Result<()> {
    let options: Options = parse(arguments)?;
    let connect = options.connect.or_config(options.config).or_controllers(options.controllers);
    let (of_controllers, admin) = (connect.has_controllers(), connect.admin().await?);
    match options.verb {
        Verb::ClusterId => print(&format!("Cluster ID: {}\n", admin.describe_cluster().await?.cluster_id)),
        Verb::Unregister { id } => {
            admin.unregister_broker(id).await?;
            print(&format!("Broker {id} is no longer registered.\n"))
        }
        Verb::UnregisterController { id } => {
            admin.unregister_controller(id).await?;
            print(&format!("Controller {id} is no longer registered.\n"))
        }
        Verb::ListEndpoints { include_fenced_brokers } => {
            ensure!(
                !(of_controllers && include_fenced_brokers),
                "The option --include-fenced-brokers is only supported with --bootstrap-server option"
            );
            let mut brokers = admin.describe_cluster().await?.brokers;
            brokers.retain(|broker| include_fenced_brokers || !broker.is_fenced);
            let host = brokers.iter().map(|broker| broker.address.host.len()).max().unwrap_or_default();
            // Controllers have no state.
            let is_shown = |column: &usize| !of_controllers || *column != 4;
            let line = |cells: [&str; 6]| {
                let columns = cells.into_iter().zip([10, host, 10, 10, 10, 15]).enumerate();
                let shown = columns.filter(|(column, _)| is_shown(column)).map(|(_, column)| column);
                let (cells, widths): (Vec<&str>, Vec<usize>) = shown.unzip();
                format!("{}\n", padded(&cells, &widths))
            };
            let mut text = line(["ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"]);
            for broker in &brokers {
                let (id, port) = (broker.id.to_string(), broker.address.port.to_string());
                let state = if broker.is_fenced { "fenced" } else { "unfenced" };
                let rack = broker.rack.as_deref().unwrap_or("null");
                let endpoint = if of_controllers { "controller" } else { "broker" };
                text += &line([&id, &broker.address.host, &port, rack, state, endpoint]);
            }
            print(&text)
        }
    }
}

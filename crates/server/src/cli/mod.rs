//! The commands of `ottla`, one file each. All but `server`, `storage`, `security` and `log` are ordinary clients, and
//! work with every Kafka cluster.

mod acl;
pub(crate) mod advice;
mod apply;
mod audit;
mod backup;
mod bench;
mod cluster;
mod completions;
mod connect;
mod console;
mod consume;
mod delay;
mod demo;
mod dev;
mod doctor;
#[cfg(test)]
mod document_tests;
mod export;
pub(crate) mod format_flags;
mod get;
mod group;
pub(crate) mod help;
pub(crate) mod interrupts;
mod json_lines;
pub(crate) mod kafka;
#[cfg(feature = "connect")]
mod kafka_connect;
mod link;
mod links;
mod listed;
#[cfg(test)]
mod listener_tests;
mod log;
mod man_pages;
mod mcp;
mod migrate;
pub(crate) mod misspelt;
mod new_node;
mod node_label;
mod preview;
mod produce;
mod profile;
mod quota;
mod record_format;
mod redrive;
#[cfg(feature = "rest-proxy")]
mod rest_proxy;
mod restore;
mod schema_registry;
mod scram_user;
mod security;
mod servers;
mod service;
mod service_memory;
mod silence;
#[cfg(feature = "sql")]
mod sql;
#[cfg(feature = "sql")]
mod sql_server;
mod storage;
mod threads;
mod top;
mod topic;
mod txn;
mod user;

use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use ottla_admin::{configs, units};
use ottla_env::task::Runtime;

use crate::serve;
use listed::{ConnectorNoun, Listed, QueryNoun, SchemaNoun};
use service::ServiceArgs;

/// A command.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node
    Server(serve::ServerArgs),
    /// Run a cluster of local processes for development
    Dev(dev::DevArgs),
    /// Run a local cluster with live sample data, and stop its nodes while you watch the console
    Demo(demo::DemoArgs),
    /// Save and select connection profiles: brokers, service URLs and credentials
    #[command(subcommand)]
    Profile(profile::ProfileCommand),
    /// Run a schema registry for any Kafka cluster
    #[command(mut_arg("file", |file| file.help("Properties file, such as Confluent's schema-registry.properties")))]
    SchemaRegistry(ServiceArgs),
    /// Run a REST proxy for any Kafka cluster
    #[command(mut_arg("file", |file| file.help("Properties file, such as Confluent's kafka-rest.properties")))]
    #[cfg(feature = "rest-proxy")]
    RestProxy(ServiceArgs),
    /// Run a SQL server for any Kafka cluster
    #[command(mut_arg("file", |file| file.help("Properties file, such as ksqlDB's ksql-server.properties")))]
    #[cfg(feature = "sql")]
    SqlServer(sql_server::SqlServerArgs),
    /// Run a Kafka Connect worker
    #[command(subcommand)]
    #[cfg(feature = "connect")]
    Connect(kafka_connect::KafkaConnectCommand),
    /// Run a web console for any Kafka cluster
    Console(console::ConsoleArgs),
    /// Run SQL statements on an Ottla SQL server or a ksqlDB server
    #[cfg(feature = "sql")]
    Sql(sql::SqlArgs),
    /// Format and inspect log directories, show feature levels, or generate a random ID
    Storage(storage::StorageArgs),
    /// Diagnose problems in a running cluster, or in a properties file and this machine
    Doctor(doctor::DoctorArgs),
    /// Replace Apache Kafka node by node, or go back: check a node first, and wait for the cluster afterward
    #[command(subcommand)]
    Migrate(migrate::MigrateCommand),
    /// Show live cluster activity: traffic, latency, lag and unhealthy partitions
    Top(top::TopArgs),
    /// Create, list, describe, explain, delete and alter topics
    #[command(subcommand)]
    Topic(topic::TopicCommand),
    /// Produce records, one per line of standard input
    Produce(produce::ProduceArgs),
    /// Write a CSV, JSON, Parquet, Avro or log file to a topic
    Import(produce::import::ImportArgs),
    /// Consume records from topics
    Consume(consume::ConsumeArgs),
    /// Look up a key: its latest record, its history, or its value at a given time
    Get(get::GetArgs),
    /// Run a Model Context Protocol (MCP) server that lets assistants and IDEs inspect a cluster
    Mcp(mcp::McpArgs),
    /// Deliver records at a later time: create, list, describe, pause and delete waiting topics
    #[command(subcommand)]
    Delay(delay::DelayCommand),
    /// Write dead letters back to their source topics
    Redrive(redrive::RedriveArgs),
    /// List, describe, explain and delete groups, and reset their offsets
    #[command(subcommand)]
    Group(group::GroupCommand),
    /// List, compare, test, register and delete schemas in a schema registry
    #[command(subcommand)]
    Schema(Listed<SchemaNoun>),
    /// List, configure, start, stop and delete connectors on a Connect worker
    #[command(subcommand)]
    Connector(Listed<ConnectorNoun>),
    /// List, describe, pause and terminate queries on a SQL server
    #[command(subcommand)]
    Query(Listed<QueryNoun>),
    /// List, add and remove ACLs, and explain authorization decisions
    #[command(subcommand)]
    Acl(acl::AclCommand),
    /// Search the audit log: who changed what, logged in or was denied access, and when
    Audit(audit::AuditArgs),
    /// List, set and remove quotas for users, clients and IP addresses
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Make topics, ACLs, quotas and users match Strimzi's KafkaTopic and KafkaUser files
    Apply(apply::ApplyArgs),
    /// Describe and manage the cluster
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Back up any Kafka cluster, and list, verify and prune restore points
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Restore a cluster or topics from a backup, with equal offsets
    Restore(restore::RestoreArgs),
    /// Copy another Kafka cluster into this one with equal offsets, for migration or disaster recovery
    #[command(subcommand)]
    Link(link::LinkCommand),
    /// List transactions, find those that block consumers, and abort hanging transactions
    #[command(subcommand)]
    Txn(txn::TxnCommand),
    /// List, add and remove SCRAM users
    #[command(subcommand)]
    User(user::UserCommand),
    /// Set up a secured node with certificates, an admin user and configuration files
    #[command(subcommand)]
    Security(security::SecurityCommand),
    /// Print and check log files
    #[command(subcommand)]
    Log(log::LogCommand),
    /// Measure cluster throughput and latency
    #[command(subcommand)]
    Bench(bench::BenchCommand),
    /// Create symbolic links to this program named after Kafka's tools
    #[command(alias = "links")]
    InstallTools(links::LinksArgs),
    /// Generate man pages for all commands
    #[command(hide = true)]
    ManPages(man_pages::ManPagesArgs),
    /// Print a label of a Kubernetes node
    #[command(hide = true)]
    KubernetesNodeLabel(node_label::NodeLabelArgs),
    /// Print the shell script that sets up the container image
    #[command(hide = true)]
    ImageScript,
    /// Generate a shell completion script
    Completions(completions::CompletionsArgs),
}

impl Command {
    /// A node logs its work; tools log only warnings.
    pub(crate) fn default_log_level(&self) -> &'static str {
        match self {
            Self::Server(_) | Self::SchemaRegistry(_) | Self::Console(_) => "info",
            #[cfg(feature = "connect")]
            Self::Connect(_) => "info",
            #[cfg(feature = "rest-proxy")]
            Self::RestProxy(_) => "info",
            #[cfg(feature = "sql")]
            Self::SqlServer(_) => "info",
            Self::Delay(delay::DelayCommand::Server { .. }) => "info",
            Self::Backup(command) if command.is_service() => "info",
            // Log lines would cover the screen.
            Self::Top(_) => "off",
            // Its consumers would warn about each node that the user stops.
            Self::Demo(_) => "error",
            _ => "warn",
        }
    }

    /// Whether its runtime processes records in parallel. The other servers do that on runtimes of their own.
    fn uses_all_cpus(&self) -> bool {
        match self {
            #[cfg(feature = "connect")]
            Self::Connect(_) => true,
            Self::Backup(command) => command.handles_records(),
            Self::Restore(_) => true,
            _ => false,
        }
    }

    /// Runs the command.
    ///
    /// # Errors
    /// Any failure; [`crate::exit`] prints it.
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let workers = if self.uses_all_cpus() { threads::of_machine() } else { threads::TOOL_THREADS };
        let tool = |work: std::pin::Pin<Box<dyn Future<Output = anyhow::Result<ExitCode>>>>| {
            let runtime = Runtime::new(workers)?;
            let outcome = runtime.block_on(work);
            // A name look-up that hangs must not delay the end.
            runtime.shut_down(Duration::ZERO);
            outcome
        };
        match self {
            Self::Server(args) => serve::run(&args),
            Self::Dev(args) => tool(Box::pin(dev::run(args))),
            Self::Demo(args) => tool(Box::pin(demo::run(args))),
            #[cfg(feature = "connect")]
            Self::Connect(command) => tool(Box::pin(kafka_connect::run(command))),
            Self::SchemaRegistry(args) => tool(Box::pin(schema_registry::run(args))),
            #[cfg(feature = "rest-proxy")]
            Self::RestProxy(args) => tool(Box::pin(rest_proxy::run(args))),
            Self::Console(args) => tool(Box::pin(console::run(args))),
            #[cfg(feature = "sql")]
            Self::Sql(args) => tool(Box::pin(sql::run(args))),
            #[cfg(feature = "sql")]
            Self::SqlServer(args) => tool(Box::pin(sql_server::run(args))),
            Self::Storage(args) => tool(Box::pin(async { storage::run(args).await.map(|()| ExitCode::SUCCESS) })),
            Self::Log(command) => log::run(&command),
            Self::Doctor(args) => tool(Box::pin(doctor::run(args))),
            Self::Migrate(command) => tool(Box::pin(migrate::run(command))),
            Self::Top(args) => tool(Box::pin(top::run(args))),
            Self::Topic(command) => tool(Box::pin(topic::run(command))),
            Self::Produce(args) => tool(Box::pin(produce::run(args))),
            Self::Import(args) => tool(Box::pin(produce::import::run(args))),
            Self::Consume(args) => tool(Box::pin(consume::run(args))),
            Self::Get(args) => tool(Box::pin(get::run(args))),
            Self::Mcp(args) => tool(Box::pin(mcp::run(args))),
            Self::Delay(command) => tool(Box::pin(delay::run(command))),
            Self::Redrive(args) => tool(Box::pin(redrive::run(args))),
            Self::Group(command) => tool(Box::pin(group::run(command))),
            Self::Schema(listed) => tool(Box::pin(listed::run(listed))),
            Self::Connector(listed) => tool(Box::pin(listed::run(listed))),
            Self::Query(listed) => tool(Box::pin(listed::run(listed))),
            Self::Acl(command) => tool(Box::pin(acl::run(command))),
            Self::Apply(args) => tool(Box::pin(apply::run(args))),
            Self::Audit(args) => tool(Box::pin(audit::run(args))),
            Self::Quota(command) => tool(Box::pin(quota::run(command))),
            Self::Cluster(command) => tool(Box::pin(cluster::run(command))),
            Self::Backup(command) => tool(Box::pin(backup::run(command))),
            Self::Restore(args) => tool(Box::pin(restore::run(args))),
            Self::Link(command) => tool(Box::pin(link::run(command))),
            Self::User(command) => tool(Box::pin(user::run(command))),
            Self::Security(command) => tool(Box::pin(security::run(command))),
            Self::Bench(command) => tool(Box::pin(bench::run(command))),
            Self::Txn(command) => tool(Box::pin(txn::run(command))),
            Self::KubernetesNodeLabel(args) => tool(Box::pin(node_label::run(args))),
            Self::Profile(command) => profile::run(command),
            Self::InstallTools(args) => links::run(&args),
            Self::ManPages(args) => man_pages::run(&args),
            Self::ImageScript => {
                print!("{}", include_str!("../../../../packaging/image.sh"));
                Ok(ExitCode::SUCCESS)
            }
            Self::Completions(args) => completions::run(&args),
        }
    }
}

//! `ottla security init|invite|join|issue`: a secured node in one step.
//!
//! ```text
//!   DIR/ca.pem, ca.key       a certificate authority of the cluster's own
//!   DIR/node.pem             key and certificate of the node
//!   DIR/server.properties    for `ottla server --config`: TLS, SCRAM, one node
//!   DIR/admin.properties     for `--command-config` and for Kafka's tools: the administrator
//!   DIR/admin.curl           the same login for `curl --config`, if the node has HTTP servers
//!   DIR/data                 log directory, formatted with the accounts of the administrator and the nodes
//! ```

mod certificates;
mod clients;
mod exchange;
mod invite;
mod join;
mod newcomer;
mod token;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use certificates::issue;
use clap::{Args, Subcommand};
use ottla_admin::apply::NODE_USERS;
use ottla_admin::endpoints::{SCHEMA_REGISTRY, SQL};
use ottla_controller::format::{self, FormatOptions, QuorumKind};
use ottla_controller::raft::Endpoint;
use ottla_env::{fs, random, time};
use ottla_metadata::config::{BrokerConfig, Settings};
use ottla_protocol::hex;

use crate::cli::profile::store::{Store, valid_name};
use crate::cli::scram_user;
use crate::{formatting, output};

/// Common name in the certificates of nodes, which `super.users` contains.
const NODE: &str = "node";

/// A command for certificates and secured nodes.
#[derive(Debug, Subcommand)]
pub(crate) enum SecurityCommand {
    /// Generate certificates, an admin user and configuration files for a secured node
    Init(InitArgs),
    /// Invite a machine to a cluster created by `init`: print a token for `join` and wait for the machine
    Invite(invite::InviteArgs),
    /// Generate the files for an additional node, using a token from `invite` or the directory from `init`
    Join(join::JoinArgs),
    /// Issue or renew a node or client certificate, using the CA created by `init`
    Issue(certificates::IssueArgs),
}

/// Flags of `init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Directory to create for the generated files
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Host name or address that clients use to reach the node; repeatable (the first is advertised)
    #[arg(long, value_name = "HOST", default_value = "localhost")]
    host: Vec<String>,
    /// Client port; the controller listens on the next port
    #[arg(long, short = 'p', value_name = "PORT", default_value_t = 9092)]
    port: u16,
    /// Localhost port for metrics, health checks and the console [default: disabled]
    #[arg(long, value_name = "PORT")]
    http_port: Option<u16>,
    /// Schema registry port [default: disabled]
    #[arg(long, value_name = "PORT")]
    registry_port: Option<u16>,
    /// REST proxy port [default: disabled]
    #[arg(long, value_name = "PORT")]
    rest_port: Option<u16>,
    /// SQL server port [default: disabled]
    #[arg(long, value_name = "PORT")]
    sql_port: Option<u16>,
    /// Name of the admin user
    #[arg(long, value_name = "USER", default_value = "admin")]
    user: String,
    /// Name of the profile to create for the admin user; it is not selected [default: the name of the directory]
    #[arg(long, value_name = "NAME", value_parser = valid_name)]
    profile: Option<String>,
    /// Do not create a profile
    #[arg(long, conflicts_with = "profile")]
    no_profile: bool,
}

/// HTTP servers whose users are those of the cluster, each with its name and an address to try.
const SERVERS: [(&str, &str, &str); 3] = [
    ("ottla.schema.registry.listener", "registry", "/subjects"),
    ("ottla.rest.listener", "REST proxy", "/topics"),
    ("ottla.sql.listener", "SQL server", "/info"),
];

impl InitArgs {
    fn node_user(&self) -> &'static str {
        NODE_USERS[usize::from(self.user == NODE_USERS[0])]
    }

    /// The ports of [`SERVERS`].
    fn server_ports(&self) -> [Option<u16>; 3] {
        [self.registry_port, self.rest_port, self.sql_port]
    }
}

pub(crate) async fn run(command: SecurityCommand) -> anyhow::Result<ExitCode> {
    match command {
        SecurityCommand::Init(args) => init(&args)?,
        SecurityCommand::Issue(args) => certificates::run(&args)?,
        SecurityCommand::Invite(args) => invite::run(&args).await?,
        SecurityCommand::Join(args) => join::run(&args).await?,
    }
    Ok(ExitCode::SUCCESS)
}

fn init(args: &InitArgs) -> anyhow::Result<()> {
    let plain = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-_.@".contains(c));
    anyhow::ensure!(plain(&args.user), "the user name may contain only letters, digits, `-`, `_`, `.` and `@`");
    let dir = std::path::absolute(&args.dir)?;
    anyhow::ensure!(
        !fs::exists(dir.join("server.properties")),
        "{} already contains a server.properties",
        dir.display()
    );
    if let Some(name) = &args.profile {
        Store::open()?.check_unused(name)?;
    }
    fs::create_dir_all(&dir)?;
    let issuer = certificates::create_authority(&dir)?;
    fs::write_private(dir.join("node.pem"), issue(&issuer, NODE, &args.host)?)?;
    let (password, node_password) = (random_password(), random_password());
    fs::write_private(dir.join("server.properties"), server_properties(args, &dir, &node_password))?;
    fs::write_private(dir.join("admin.properties"), admin_properties(args, &dir, &password))?;
    let has_servers = args.server_ports().iter().any(Option::is_some);
    if has_servers || args.http_port.is_some() {
        let curl = format!("user = \"{}:{password}\"\ncacert = \"{}/ca.pem\"\n", args.user, dir.display());
        fs::write_private(dir.join("admin.curl"), curl)?;
    }
    format_data(&dir, [(&args.user, &password), (args.node_user(), &node_password)])?;
    let store = Store::locate().filter(|_| !args.no_profile);
    let profile = match store.map(|store| clients::save_profile(&store, &dir, args.profile.as_deref())).transpose() {
        // Service accounts and containers often have no writable home directory.
        Err(error) if args.profile.is_none() => {
            output::note(&format!("warning: no profile was created: {error:#}"));
            None
        }
        saved => saved.context("the node's files were written, but not the profile")?,
    };
    print_steps(args, profile.as_deref());
    Ok(())
}

fn print_steps(args: &InitArgs, profile: Option<&str>) {
    let (dir, host) = (args.dir.display(), args.host.first().map_or("localhost", String::as_str));
    let admin =
        profile.map_or_else(|| format!("--command-config {dir}/admin.properties"), |name| format!("--profile {name}"));
    println!("Start the node:   ottla server --config {dir}/server.properties");
    println!("Use it:           ottla topic list {admin}");
    if let Some(name) = profile {
        println!("Make it default:  ottla profile use {name}");
    }
    println!("Add a user:       ottla user add alice {admin}");
    println!("Add a node:       ottla security invite {dir}");
    println!("Grant access:     ottla acl add alice read orders {admin}");
    for ((_, name, path), port) in SERVERS.iter().zip(args.server_ports()) {
        if let Some(port) = port {
            let label = format!("Use {name}:");
            println!("{label:<18}curl --config {dir}/admin.curl https://{host}:{port}{path}");
        }
    }
}

/// 128 random bits in letters and digits.
fn random_password() -> String {
    hex::encode(&random::bytes16())
}

/// A login module as a value of a properties file.
fn login(user: &str, password: &str) -> String {
    format!(
        "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"{user}\" password=\"{password}\";"
    )
}

fn server_properties(args: &InitArgs, dir: &Path, password: &str) -> String {
    let (dir, port, controller_port) = (dir.display(), args.port, args.port.saturating_add(1));
    let host = args.host.first().map_or("localhost", String::as_str);
    let (login, user, [first, second]) = (login(args.node_user(), password), &args.user, NODE_USERS);
    let http = args.http_port.map_or_else(String::new, |port| {
        format!(
            "# Metrics, health checks and the console, on localhost only: \
             http://localhost:{port}\nottla.http.listener=127.0.0.1:{port}\n\
             # The metrics require a login, unless this lists /metrics.\n\
             ottla.http.listener.authentication.skip.paths=\n\n"
        )
    });
    let servers: String = SERVERS
        .iter()
        .zip(args.server_ports())
        .filter_map(|((key, name, _), port)| {
            let port = port?;
            Some(format!(
                "# The {name}, for cluster users, subject to their ACLs: \
                 https://{host}:{port}\n{key}=https://0.0.0.0:{port}\n{key}.authentication.method=BASIC\n\n"
            ))
        })
        .collect();
    format!(
        "# Written by `ottla security init`. Clients connect with TLS and SCRAM, the controller with TLS and its \
         certificate.\nprocess.roles=broker,controller\nnode.id=1\nlisteners=CLIENTS://:{port},CONTROLLER://{host}:{controller_port}\nadvertised.listeners=CLIENTS://{host}:{port}\nlistener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SSL\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers={host}:{controller_port}\ninter.broker.listener.name=CLIENTS\nlog.dirs={dir}/data\n\nssl.keystore.type=PEM\nssl.keystore.location={dir}/node.pem\nssl.truststore.type=PEM\nssl.truststore.location={dir}/ca.pem\nlistener.name.controller.ssl.client.auth=required\n\nsasl.enabled.mechanisms=SCRAM-SHA-512\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-512\nlistener.name.clients.scram-sha-512.sasl.jaas.config={login}\n\n# \
         Other users are subject to ACLs (`ottla acl add`). Nodes authenticate to controllers with \
         certificates.\nauthorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:{user};User:CN={NODE};User:{first};User:{second}\n\n{http}{servers}# \
         A single node can hold only one replica. With three nodes, run `ottla cluster \
         replicate`.\noffsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\nshare.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n"
    )
}

fn admin_properties(args: &InitArgs, dir: &Path, password: &str) -> String {
    let (dir, port, host) = (dir.display(), args.port, args.host.first().map_or("localhost", String::as_str));
    let (login, user) = (login(&args.user, password), &args.user);
    let service = |(prefix, port): (&str, Option<u16>)| {
        let port = port?;
        // Confluent's registry client ignores the login without this property.
        let source =
            if prefix == SCHEMA_REGISTRY { "schema.registry.basic.auth.credentials.source=USER_INFO\n" } else { "" };
        Some(format!(
            "\n{prefix}url=https://{host}:{port}\n{source}{prefix}basic.auth.user.info={user}:{password}\n\
             {prefix}ssl.truststore.type=PEM\n{prefix}ssl.truststore.location={dir}/ca.pem\n"
        ))
    };
    let ports = [(SCHEMA_REGISTRY, args.registry_port), (SQL, args.sql_port)];
    let services: String = ports.into_iter().filter_map(service).collect();
    format!(
        "# Written by `ottla security init` for the admin user. Pass it to Ottla or Kafka tools with \
         `--command-config`.\nbootstrap.servers={host}:{port}\nsecurity.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={dir}/ca.pem\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={login}\n{services}"
    )
}

/// Formats the log directory of the new node, with the names and passwords of its first users.
fn format_data(dir: &Path, users: [(&str, &str); 2]) -> anyhow::Result<()> {
    let mut settings = Settings::empty();
    let path = dir.join("server.properties");
    settings.add_file(&path.display().to_string(), &fs::read(&path)?)?;
    let (config, _) = BrokerConfig::from_settings(&settings)?;
    let listener = config.controller_listeners().next().context("the controller has no listener")?;
    let address = &listener.advertised;
    let endpoint = Endpoint { listener: listener.name.clone(), host: address.host.clone(), port: address.port };
    let cluster_id = formatting::random_id().to_string();
    let credential = |(name, password)| scram_user::parse(&format!("SCRAM-SHA-512=[name={name},password={password}]"));
    let options = FormatOptions {
        scram: users.into_iter().map(credential).collect::<Result<_, _>>()?,
        ..formatting::options(&config, &cluster_id, QuorumKind::Standalone { endpoint })
    };
    format::format(&options, time::wall_clock_ms(), &mut random::bytes16)?;
    Ok(())
}

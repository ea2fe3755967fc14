//! `ottla user list|add|remove`: users who authenticate with SCRAM.

use std::io::{self, BufRead as _, IsTerminal as _};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Subcommand, ValueEnum};
use ottla_admin::security;
use ottla_client::Admin;
use ottla_env::fs;
use ottla_security::Secret;
use ottla_security::sasl::scram::{ITERATIONS_MIN, ScramMechanism};
use serde::Serialize;

use crate::cli::connect::ConnectArgs;
use crate::cli::preview::confirm_each;
use crate::output::{OutputArgs, Table, is_typed, note, read_hidden};

/// A command for users.
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List users and their mechanisms
    List(ListArgs),
    /// Add a user, or change a password
    Add(AddArgs),
    /// Remove users
    Remove(RemoveArgs),
}

/// Flags of `list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Flags of `add`.
#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// User name
    user: String,
    /// Read the password from the first line of a file, or of standard input for `-`. If omitted, prompt for it
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Mechanism; repeatable [default: both]
    #[arg(long, value_enum, value_name = "MECHANISM")]
    mechanism: Vec<Mechanism>,
    /// Hash iterations, from 4096 to 16384
    #[arg(long, default_value_t = ITERATIONS_MIN)]
    iterations: i32,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Flags of `remove`.
#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// User names
    #[arg(required = true, value_name = "USER")]
    users: Vec<String>,
    /// Remove without asking for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mechanism {
    #[value(name = "SCRAM-SHA-256")]
    Sha256,
    #[value(name = "SCRAM-SHA-512")]
    Sha512,
}

impl From<Mechanism> for ScramMechanism {
    fn from(mechanism: Mechanism) -> Self {
        match mechanism {
            Mechanism::Sha256 => Self::Sha256,
            Mechanism::Sha512 => Self::Sha512,
        }
    }
}

#[derive(Serialize)]
struct User {
    name: String,
    credentials: Vec<Credential>,
}

#[derive(Serialize)]
struct Credential {
    mechanism: &'static str,
    iterations: i32,
}

#[derive(Serialize)]
struct Changed {
    name: String,
}

pub(crate) async fn run(command: UserCommand) -> anyhow::Result<ExitCode> {
    match command {
        UserCommand::List(args) => list(args).await,
        UserCommand::Add(args) => add(args).await,
        UserCommand::Remove(args) => remove(args).await,
    }
}

async fn list(args: ListArgs) -> anyhow::Result<ExitCode> {
    let users = args.connect.admin().await?.scram_users().await?;
    let credential =
        |(mechanism, iterations): (ScramMechanism, i32)| Credential { mechanism: mechanism.name(), iterations };
    let users: Vec<User> = users
        .into_iter()
        .map(|(name, credentials)| User { name, credentials: credentials.into_iter().map(credential).collect() })
        .collect();
    args.output.show(&users, || {
        let mut table = Table::new(&["USER", "MECHANISMS", "ITERATIONS"]);
        for user in &users {
            let joined = |shown: &dyn Fn(&Credential) -> String| {
                user.credentials.iter().map(shown).collect::<Vec<_>>().join(", ")
            };
            table.row([user.name.clone(), joined(&|c| c.mechanism.to_owned()), joined(&|c| c.iterations.to_string())]);
        }
        vec![table]
    })?;
    Ok(ExitCode::SUCCESS)
}

async fn add(args: AddArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    warn_of_brokers(&admin, &args.user).await;
    let password = password(&args)?;
    anyhow::ensure!(!password.reveal().is_empty(), "the password is empty: without a terminal, use --password-file");
    let mechanisms: Vec<ScramMechanism> = args.mechanism.into_iter().map(ScramMechanism::from).collect();
    if let Some(warning) = security::set_password(&admin, &args.user, &password, &mechanisms, args.iterations).await? {
        note(&format!("warning: {warning}"));
    }
    let sentence = format!("set the password for user {}", args.user);
    args.output.done(&Changed { name: args.user }, &sentence)?;
    Ok(ExitCode::SUCCESS)
}

async fn remove(args: RemoveArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    if !args.yes && is_typed() {
        let users = args.users.iter().map(|user| serde_json::json!({ "user": user }));
        let question = format!("Remove the credentials of {}?", args.users.join(", "));
        confirm_each(&args.connect, &admin, "remove_user", users, &question).await?;
    } else {
        for user in &args.users {
            warn_of_brokers(&admin, user).await;
        }
    }
    for user in args.users {
        security::remove_user(&admin, &user).await?;
        let sentence = format!("removed user {user}");
        args.output.done(&Changed { name: user }, &sentence)?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn warn_of_brokers(admin: &Admin, user: &str) {
    if let Some(warning) = security::broker_user_warning(admin, user).await {
        note(&format!("warning: {warning}"));
    }
}

/// Reads the password. It is no flag, since other users of the machine see the flags of a process.
fn password(args: &AddArgs) -> anyhow::Result<Secret> {
    let first_line = |text: &str| Secret::from(text.lines().next().unwrap_or_default());
    match &args.password_file {
        Some(path) if path.as_os_str() != "-" => Ok(first_line(&ottla_config::text::read(path, fs::read)?)),
        None if io::stdin().is_terminal() => Ok(read_hidden(&format!("Password for {}: ", args.user))?),
        _ => {
            let mut line = String::new();
            io::stdin().lock().read_line(&mut line).context("cannot read the password")?;
            Ok(first_line(&ottla_config::text::decode(line.as_bytes())?))
        }
    }
}

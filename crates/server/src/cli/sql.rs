//! `ottla sql`: the command line of ksqlDB's REST API. It works with a node's SQL server and with ksqlDB.
//!
//! ```text
//! prompt, --execute, --file ── session ──┬── commands      help, output, spool
//!                                        ├── client        HTTP
//!                                        ├── result        the response to a SELECT
//!                                        └── console       what is printed: tables, rows, entities
//! ```

mod client;
mod commands;
mod console;
mod descriptions;
mod entities;
mod grid;
mod prompt;
mod result;
mod session;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _, Read as _};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, ValueEnum};
use ottla_admin::endpoints::SQL;
use ottla_env::fs;
use ottla_records::export::FileFormat;
use ottla_tools::client_file;

use super::connect::{ProfileArgs, key_value};
use super::export::Export;
use crate::output::read_hidden;
use client::Client;
use console::Console;
use session::Session;

/// Largest script from standard input.
const SCRIPT_MAX: u64 = 16 << 20;

/// Format of results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "UPPER")]
pub(super) enum OutputFormat {
    /// Tables in ksqlDB's format.
    Tabular,
    /// JSON as returned by the server.
    Json,
    /// The rows of SELECT with a header line; other output goes to standard error.
    #[value(alias = "csv-fields")]
    Csv,
    /// The rows of SELECT with their types; requires --output-file.
    Parquet,
}

/// Run SQL statements on a ksqlDB server, or on the SQL server of a node
#[derive(Debug, Args)]
pub(crate) struct SqlArgs {
    /// Server URL [default: `sql.url` of the profile, or `http://localhost:8088`]
    #[arg(value_name = "SERVER")]
    server: Option<String>,
    /// Run statements and exit
    #[arg(long, short = 'e', value_name = "STATEMENTS", conflicts_with = "file")]
    execute: Option<String>,
    /// Run the statements in a file and exit
    #[arg(long, short = 'f', value_name = "FILE")]
    file: Option<PathBuf>,
    /// Skip the confirmation of DROP … DELETE TOPIC, DROP CONNECTOR and TERMINATE
    #[arg(long, short = 'y')]
    yes: bool,
    /// Output format
    #[arg(long, short = 'o', value_enum, ignore_case = true, default_value = "TABULAR")]
    output: OutputFormat,
    /// Write the result of one SELECT to a CSV or Parquet file, which is replaced only if the query succeeds
    #[arg(long, value_name = "FILE")]
    output_file: Option<PathBuf>,
    /// Define a variable, which replaces ${NAME} in statements; repeatable
    #[arg(long, short = 'd', value_name = "NAME=VALUE", value_parser = key_value)]
    define: Vec<(String, String)>,
    /// User name, if the server requires authentication
    #[arg(long, short = 'u')]
    user: Option<String>,
    /// Password; prompted for if only the user is given
    #[arg(long, short = 'p', requires = "user")]
    password: Option<String>,
    /// Properties file: `ssl.*` configures HTTPS, and other properties are applied as with SET
    #[arg(long, value_name = "FILE")]
    config_file: Option<PathBuf>,
    #[command(flatten)]
    profile: ProfileArgs,
}

impl SqlArgs {
    /// Checks the output flags before any statement runs.
    fn export(&self) -> anyhow::Result<Option<Export>> {
        let format = match (self.output, &self.output_file) {
            (OutputFormat::Parquet, _) => FileFormat::Parquet,
            (_, None) => return Ok(None),
            (OutputFormat::Csv, Some(_)) => FileFormat::Csv,
            (_, Some(_)) => bail!("--output-file requires --output CSV or --output PARQUET"),
        };
        let has_script = self.execute.is_some() || self.file.is_some() || !io::stdin().is_terminal();
        ensure!(has_script, "writing a file requires --execute or --file");
        Export::create(format, self.output_file.as_deref()).map(Some)
    }
}

/// Rejects a statement or a script in place of the server's URL.
fn check_server(server: &str) -> anyhow::Result<()> {
    let first_word = server.split_whitespace().next().unwrap_or_default();
    if !first_word.contains("://") {
        ensure!(
            !server.contains(|c: char| c.is_whitespace() || c == ';'),
            "the argument must be a server URL; to run a statement, use -e: ottla sql -e 'SELECT …'"
        );
        ensure!(!server.ends_with(".sql"), "the argument must be a server URL; to run a file, use -f {server}");
    }
    client::check_url(server)
}

pub(super) async fn run(args: SqlArgs) -> anyhow::Result<ExitCode> {
    args.server.as_deref().map_or(Ok(()), check_server)?;
    let endpoints = args.profile.service(SQL, args.server.as_deref())?;
    let export = args.export()?;
    let login = match (args.user, args.password) {
        (None, _) => None,
        (Some(user), Some(password)) => Some(format!("{user}:{password}")),
        (Some(user), None) => Some(format!("{user}:{}", read_hidden(&format!("Password for {user}: "))?.reveal())),
    };
    let mut properties = BTreeMap::new();
    if let Some(file) = &args.config_file {
        properties.extend(client_file::read_resolved(file)?);
    }
    let (ssl, properties) = properties.into_iter().partition(|(name, _)| name.starts_with("ssl."));
    let client = Client::new(endpoints, login, ssl)?;
    let variables = args.define.into_iter().collect();
    let mut session = Session::new(client, Console::new(args.output), export, properties, variables);
    session.confirms = !args.yes && crate::output::is_typed();
    if let Some(statements) = args.execute {
        session.run(&statements).await?;
    } else if let Some(file) = args.file {
        let text = ottla_config::text::read(&file, fs::read)?;
        session.run_script(&text).await.with_context(|| file.display().to_string())?;
    } else if io::stdin().is_terminal() {
        session.confirms = !args.yes;
        prompt::run(&mut session).await?;
    } else {
        let mut script = Vec::new();
        io::stdin().lock().take(SCRIPT_MAX + 1).read_to_end(&mut script)?;
        ensure!(script.len() as u64 <= SCRIPT_MAX, "standard input exceeds {SCRIPT_MAX} bytes: use --file");
        session.run_script(&ottla_config::text::decode(&script)?).await?;
    }
    ensure!(session.export.is_none(), "no file was written: --output-file requires a SELECT statement");
    Ok(ExitCode::SUCCESS)
}

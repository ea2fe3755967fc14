//! [`Session`]: runs statements, and keeps what SET and DEFINE say.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail, ensure};
use ottla_actions::catalog::{DESCRIBE_SOURCES, OUTDATED, sql_definitions};
use ottla_env::task;
use ottla_sql::ast::{Listing, Statement};
use ottla_sql::parser::{Types, Variables, parse, split};
use serde_json::{Value, json};

use super::client::{Client, Response};
use super::commands::{self, Call};
use super::console::{Console, plain};
use super::result::QueryResult;
use super::{OutputFormat, entities};
use crate::cli::export::Export;
use crate::cli::interrupts::Interrupts;
use crate::output;

/// Maximum depth of scripts that run scripts.
const SCRIPTS_MAX: usize = 16;
/// How long the first rows of a table wait for further ones.
const ROW_DELAY: std::time::Duration = std::time::Duration::from_millis(100);
const CANCELED: &str = "the query was canceled; its result is incomplete";

/// Whether the session goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Continue,
    Exit,
}

/// Runs statements, and keeps what SET and DEFINE say.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) client: Client,
    pub(super) console: Console,
    /// The file of `--output-file`, until a query takes it.
    pub(super) export: Option<Export>,
    pub(super) writes_file: bool,
    /// Whether destructive statements require confirmation.
    pub(super) confirms: bool,
    /// Whether a signal arrived during a confirmation. A thread still reads the terminal, so the process must end.
    pub(super) is_interrupted: bool,
    /// What was entered, for HISTORY.
    pub(super) entered: Vec<String>,
    properties: BTreeMap<String, String>,
    variables: Variables,
    /// The last command that the server has queued. Later statements wait for it.
    last_command: Option<i64>,
    scripts: usize,
}

impl Session {
    pub(super) fn new(
        client: Client,
        console: Console,
        export: Option<Export>,
        properties: BTreeMap<String, String>,
        variables: Variables,
    ) -> Self {
        Self {
            client,
            console,
            writes_file: export.is_some(),
            export,
            confirms: false,
            is_interrupted: false,
            entered: Vec::new(),
            properties,
            variables,
            last_command: None,
            scripts: 0,
        }
    }

    /// Goes on with another server, which does not know the commands of the one before.
    pub(super) fn move_to(&mut self, url: &str) -> anyhow::Result<()> {
        self.client = self.client.moved(url)?;
        self.last_command = None;
        Ok(())
    }

    /// Runs a command of the client, or statements.
    pub(super) async fn run(&mut self, text: &str) -> anyhow::Result<Next> {
        match Call::of(text) {
            Some(call) => commands::run(self, &call).await,
            None => self.run_script(text).await,
        }
    }

    /// Runs statements. The first that fails is the last.
    pub(super) async fn run_script(&mut self, text: &str) -> anyhow::Result<Next> {
        if self.scripts == SCRIPTS_MAX {
            bail!("scripts are nested more than {SCRIPTS_MAX} levels deep");
        }
        self.scripts += 1;
        let outcome = Box::pin(self.run_statements(text)).await;
        self.scripts -= 1;
        outcome
    }

    async fn run_statements(&mut self, text: &str) -> anyhow::Result<Next> {
        // The server checks all statements of a request before it runs the first.
        let mut together = String::new();
        for piece in split(text)?.into_iter().map(|piece| piece.trim_end_matches(';')).filter(|piece| !piece.is_empty())
        {
            let statement = format!("{piece};");
            let mut words =
                piece.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|word| !word.is_empty());
            let [first, second] =
                [words.next(), words.next()].map(|word| word.unwrap_or_default().to_ascii_uppercase());
            let call = Call::of(&statement);
            let is_own = match (first.as_str(), second.as_str()) {
                ("SET" | "UNSET" | "DEFINE" | "UNDEFINE", _) | ("SHOW" | "LIST", "VARIABLES") => true,
                ("SELECT" | "WITH" | "PRINT", _) => false,
                _ if call.is_some() => false,
                _ => {
                    together.push_str(&statement);
                    continue;
                }
            };
            self.send(&std::mem::take(&mut together)).await?;
            if let Some(call) = call {
                if commands::run(self, &call).await? == Next::Exit {
                    return Ok(Next::Exit);
                }
            } else if is_own {
                self.run_here(&statement).await?;
            } else if first == "PRINT" {
                self.print_topic(&statement).await?;
            } else {
                self.select(&statement).await?;
            }
        }
        self.send(&together).await?;
        Ok(Next::Continue)
    }

    /// Runs a statement that concerns the session alone.
    async fn run_here(&mut self, statement: &str) -> anyhow::Result<()> {
        for parsed in parse(statement, &Types::new(), &self.variables)? {
            match parsed.statement {
                Statement::SetProperty { name, value, .. } => self.set(name, value).await?,
                Statement::UnsetProperty(name) => {
                    let value = self.properties.remove(&name);
                    let value = value.with_context(|| format!("the property '{name}' was not set"))?;
                    self.console.print(&format!("Property '{name}' is no longer '{value}' in this session."))?;
                }
                Statement::Define { name, value } => {
                    self.variables.retain(|known, _| !known.eq_ignore_ascii_case(&name));
                    self.variables.insert(name, value);
                }
                Statement::Undefine(name) => {
                    let count = self.variables.len();
                    self.variables.retain(|known, _| !known.eq_ignore_ascii_case(&name));
                    if self.variables.len() == count {
                        bail!("the variable '{name}' was not defined");
                    }
                }
                Statement::List { subject: Listing::Variables, .. } => {
                    let variable = |(name, value): (&String, &String)| json!({"name": name, "value": value});
                    let variables: Vec<Value> = self.variables.iter().map(variable).collect();
                    let entity = json!({"@type": "variables", "statementText": statement, "variables": variables});
                    entities::print(&mut self.console, &[entity])?;
                }
                other => bail!("{other} is not a session statement"),
            }
        }
        Ok(())
    }

    async fn set(&mut self, name: String, value: String) -> anyhow::Result<()> {
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)) {
            bail!("unknown property '{name}'");
        }
        let response = self.client.ask(&format!("/is_valid_property/{name}"), None).await?;
        // Some servers do not have the address.
        if !matches!(response.status(), 200 | 404) {
            return Err(self.refused(response).await);
        }
        let before = self.properties.insert(name.clone(), value.clone());
        if let Some(warning) = &response.warning {
            self.console.warn(warning)?;
            return Ok(());
        }
        let from = before.map(|before| format!(" from '{before}'")).unwrap_or_default();
        self.console.print(&format!("Property '{name}' changed{from} to '{value}' for this session."))?;
        Ok(())
    }

    /// The body of a request.
    fn request(&self, statements: &str) -> Value {
        let mut request = json!({
            "ksql": statements,
            "streamsProperties": self.properties,
            "sessionVariables": self.variables,
        });
        if let Some(number) = self.last_command {
            request["commandSequenceNumber"] = number.into();
        }
        request
    }

    /// The streams, tables and views of the server.
    async fn definitions(&self) -> anyhow::Result<BTreeMap<String, Value>> {
        let response = self.client.ask("/ksql", Some(&self.request(DESCRIBE_SOURCES))).await?;
        // If the server refuses the user, the statements themselves report that.
        Ok(if response.status() == 200 { sql_definitions(&response.json().await?) } else { BTreeMap::new() })
    }

    /// Asks once for all destructive statements of a request. Fails if a definition has changed in the meantime.
    async fn confirm(&mut self, statements: &str, interrupts: &Interrupts) -> anyhow::Result<()> {
        let listed: Vec<String> =
            split(statements)?.into_iter().filter_map(|statement| destructive(statement, &self.variables)).collect();
        if listed.is_empty() {
            return Ok(());
        }
        let question =
            format!("Server: {}\n{}\nThis cannot be undone. Continue?", self.client.url(), listed.join("\n"));
        let shown = self.definitions().await?;
        let is_confirmed = tokio::select! {
            answer = task::blocking("confirm", move || output::confirm_at_terminal(&question, false)) => answer.is_ok(),
            () = interrupts.first() => {
                self.is_interrupted = true;
                false
            }
        };
        ensure!(is_confirmed, "canceled; the remaining statements were not run");
        ensure!(self.definitions().await? == shown, OUTDATED);
        Ok(())
    }

    /// Lets the server run statements, and prints their results.
    async fn send(&mut self, statements: &str) -> anyhow::Result<()> {
        if statements.is_empty() {
            return Ok(());
        }
        let interrupts = Interrupts::listen();
        if self.confirms {
            self.confirm(statements, &interrupts).await?;
        }
        let request = self.request(statements);
        let exchange = async {
            let response = self.client.ask("/ksql", Some(&request)).await?;
            if response.status() != 200 { Ok(Err(response)) } else { anyhow::Ok(Ok(response.json().await?)) }
        };
        let results = tokio::select! {
            results = exchange => results?,
            () = interrupts.first() => bail!("interrupted; the server may still be running the statement"),
        };
        let results = match results {
            Ok(results) => results,
            Err(response) => return Err(self.refused(response).await),
        };
        let Value::Array(results) = results else { bail!("unexpected response: {}", plain(&results)) };
        let numbers = results.iter().filter_map(|entity| entity["commandSequenceNumber"].as_i64());
        self.last_command = numbers.chain(self.last_command).max();
        let failed = results.iter().find(|entity| entity["commandStatus"]["status"] == "ERROR");
        if let Some(failed) = failed {
            bail!("{}", plain(&failed["commandStatus"]["message"]));
        }
        entities::print(&mut self.console, &results)
    }

    /// Prints the results before an error, and returns the error.
    async fn refused(&mut self, response: Response) -> anyhow::Error {
        let status = response.status();
        let body = match response.json().await {
            Ok(body) => body,
            Err(error) => return error.into(),
        };
        if let Some(Err(error)) = body["entities"].as_array().map(|done| entities::print(&mut self.console, done)) {
            return error;
        }
        match (&body["message"], &body) {
            (Value::String(message), _) => anyhow::anyhow!("{message}"),
            (_, Value::String(text)) if !text.is_empty() => anyhow::anyhow!("status {status}: {text}"),
            _ if status == 401 => anyhow::anyhow!("the server requires authentication: use --user"),
            _ => anyhow::anyhow!("the server responded with status {status}"),
        }
    }

    /// Starts SELECT or PRINT; `None` if the user interrupts the request.
    async fn open(&mut self, statement: &str, interrupts: &Interrupts) -> anyhow::Result<Option<Response>> {
        let request = self.request(statement);
        let spellings = if self.console.format == OutputFormat::Tabular { "&spellings=true" } else { "" };
        let path = format!("/query?warnings=true&progress=true{spellings}");
        let response = tokio::select! {
            asked = self.client.ask(&path, Some(&request)) => asked?,
            () = interrupts.first() => return Ok(None),
        };
        if response.status() != 200 {
            return Err(self.refused(response).await);
        }
        Ok(Some(response))
    }

    /// Runs SELECT. An interrupt is the normal end of a push query, but fails a pull query.
    async fn select(&mut self, statement: &str) -> anyhow::Result<()> {
        ensure!(!self.writes_file || self.export.is_some(), "--output-file holds only the result of the first SELECT");
        let (interrupts, is_pull) = (Interrupts::listen(), is_pull(statement, &self.variables));
        let Some(mut response) = self.open(statement, &interrupts).await? else {
            ensure!(!is_pull && !self.writes_file, CANCELED);
            return Ok(());
        };
        let mut result = QueryResult::new(&mut self.console, self.export.take(), is_pull);
        let was_stopped = 'lines: loop {
            let mut next = std::pin::pin!(response.lines(true));
            let lines = loop {
                tokio::select! {
                    lines = &mut next => break lines.context("the result is incomplete")?,
                    () = interrupts.first() => break 'lines true,
                    () = ottla_env::time::sleep(ROW_DELAY), if result.holds_rows() => result.print_held()?,
                }
            };
            let Some(lines) = lines else { break false };
            result.lines(lines.lines())?;
        };
        // Closing the connection cancels the query on the server.
        drop(response);
        if was_stopped {
            ensure!(!is_pull, CANCELED);
        } else {
            result.check_complete()?;
        }
        result.finish(&|| interrupts.count() > u32::from(was_stopped))
    }

    /// Runs PRINT, and prints records until the server or the user ends it.
    async fn print_topic(&mut self, statement: &str) -> anyhow::Result<()> {
        ensure!(!self.console.exports(), "PRINT cannot write CSV or Parquet: use SELECT * FROM the topic");
        let interrupts = Interrupts::listen();
        let Some(mut response) = self.open(statement, &interrupts).await? else { return Ok(()) };
        let mut last = String::new();
        loop {
            let lines = tokio::select! {
                lines = response.lines(false) => lines?,
                () = interrupts.first() => break,
            };
            let Some(lines) = lines else {
                ensure!(!is_print_error(&last), "PRINT failed: {last}");
                break;
            };
            for line in lines.lines().filter(|line| !line.is_empty()) {
                self.console.add_row(line);
                line.clone_into(&mut last);
            }
            self.console.flush()?;
        }
        if self.console.format == OutputFormat::Tabular {
            self.console.print("PRINT ended")?;
        }
        Ok(())
    }
}

/// The statement with its variables replaced, if it deletes a topic or a connector, or terminates a query.
fn destructive(statement: &str, variables: &Variables) -> Option<String> {
    let keyword = statement.split(|c: char| !c.is_ascii_alphabetic()).next()?;
    if !["DROP", "TERMINATE"].iter().any(|known| known.eq_ignore_ascii_case(keyword)) {
        return None;
    }
    match parse(statement, &Types::new(), variables).unwrap_or_default().pop().map(|parsed| parsed.statement) {
        Some(Statement::DropSource { delete_topic: false, .. } | Statement::DropType { .. }) => None,
        Some(Statement::DropView { is_materialized: false, .. } | Statement::DropIndex { .. }) => None,
        Some(Statement::DropView { name, .. }) => {
            Some(format!("DROP MATERIALIZED VIEW {name}, which deletes its topic"))
        }
        Some(parsed) => Some(parsed.to_string()),
        // The server may accept syntax that this parser does not.
        None => Some(statement.to_owned()),
    }
}

/// Whether the last line of `PRINT` is an error, which has no marker: it is neither a format nor the end of a record.
fn is_print_error(last: &str) -> bool {
    !last.is_empty()
        && !["Key format: ", "Value format: ", "rowtime: ", ", partition: "].iter().any(|part| last.contains(part))
}

/// Whether a SELECT has no EMIT clause.
fn is_pull(statement: &str, variables: &Variables) -> bool {
    match parse(statement, &Types::new(), variables).unwrap_or_default().pop().map(|parsed| parsed.statement) {
        Some(Statement::Select(_)) => true,
        Some(Statement::Query(_)) => false,
        // Only the server can parse a statement that uses a type from CREATE TYPE.
        _ => !statement.split_whitespace().any(|word| word.eq_ignore_ascii_case("EMIT")),
    }
}

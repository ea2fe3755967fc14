//! [`Session`]: the state of a connection after its login, and its loop over the client's messages.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::rights::Actor;
use ottla_env::diagnostic::{Diagnostic, Severity};
use ottla_env::time::{self, Instant};
use ottla_http::Identity;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::response::{ReadyForQuery, TransactionStatus};
use pgwire::messages::startup::ParameterStatus;

use super::connections::Cancellation;
use super::error::{CANCELED, NOT_SUPPORTED, PROTOCOL_VIOLATION, PgError, Result};
use super::extended::{Portal, Prepared};
use super::results::Cursor;
use super::settings::{APPLICATION_NAME, Settings};
use super::startup::EXTENSION;
use super::wire::{STALL_TIMEOUT, Wire, c_string};
use crate::ast::Expression;
use crate::catalog::Catalog;
use crate::parser::{Command, Dialect, Found, parse_command, split};
use crate::server::engine::Engine;
use crate::server::rest::user_of;
use crate::server::system::{self, FIXED, SystemTable};

pub(super) const WARNING: &str = "01000";

/// The settings of a session, and those that it has after `COMMIT`, which ends `SET LOCAL`.
#[derive(Debug, Clone, Default)]
pub(super) struct SettingsPair {
    pub(super) current: Settings,
    pub(super) committed: Settings,
}

/// A transaction block. It has no snapshot and no writes, so it only scopes settings and cursors.
#[derive(Debug)]
pub(super) struct Transaction {
    /// The settings at `BEGIN`, and at each savepoint.
    pub(super) at_begin: SettingsPair,
    pub(super) savepoints: Vec<(String, SettingsPair)>,
    /// The cursors at `BEGIN`, which `ROLLBACK` keeps.
    pub(super) cursors: Vec<String>,
    pub(super) has_failed: bool,
}

pub(super) struct Session<'w> {
    pub(super) engine: Arc<Engine>,
    pub(super) wire: &'w mut Wire,
    pub(super) identity: Identity,
    pub(super) actor: Actor,
    /// What `RESET` restores.
    pub(super) initial: Settings,
    pub(super) settings: SettingsPair,
    pub(super) transaction: Option<Transaction>,
    pub(super) prepared: BTreeMap<String, Prepared>,
    /// Cursors are portals too.
    pub(super) portals: BTreeMap<String, Portal>,
    cancellation: Arc<Cancellation>,
    /// When the current statement exceeds `statement_timeout`.
    deadline: Option<Instant>,
    reported_application: Option<String>,
}

/// The names of a session.
struct Names<'s> {
    catalog: &'s Catalog,
    user: &'s str,
    settings: &'s Settings,
}

impl Dialect for Names<'_> {
    fn is_declared(&self, name: &str) -> bool {
        self.catalog.source(name).is_some() || self.catalog.view(name).is_some()
    }

    fn system_table(&self, name: &str) -> Option<i32> {
        SystemTable::named(name).map(|table| table.oid)
    }

    fn function(&self, name: &str, arguments: usize) -> Option<String> {
        system::definition(name, arguments, self.user, &|| self.settings.all())
    }
}

/// The settings in a startup message, including the `-c name=value` of `options`.
fn startup_settings(parameters: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let is_setting = |name: &str| !["user", "database", "options"].contains(&name) && !name.starts_with(EXTENSION);
    let options = parameters.get("options").map_or_else(String::new, |options| options.replace("\\ ", "\0"));
    let options = options.split_whitespace().filter(|word| *word != "-c").map(|word| {
        let word = word.trim_start_matches("--").trim_start_matches("-c").replace('\0', " ");
        let (name, value) = word.split_once('=').unwrap_or((&word, ""));
        (name.to_owned(), value.to_owned())
    });
    parameters.clone().into_iter().filter(|(name, _)| is_setting(name)).chain(options).collect()
}

impl<'w> Session<'w> {
    pub(super) fn new(
        engine: Arc<Engine>,
        wire: &'w mut Wire,
        identity: Identity,
        cancellation: Arc<Cancellation>,
        parameters: &BTreeMap<String, String>,
    ) -> Result<Self> {
        let mut initial = Settings::default();
        for (name, value) in startup_settings(parameters) {
            match initial.set(&name, Some(&value), &Settings::default()) {
                // Drivers send the zone of their machine unasked, and use the one that the server reports.
                Err(error) if error.state == NOT_SUPPORTED && name.eq_ignore_ascii_case("timezone") => {
                    wire.send_notice("WARNING", WARNING, &error.message)?;
                }
                outcome => outcome?,
            }
        }
        for fixed in FIXED.iter().filter(|fixed| fixed.is_reported) {
            wire.send(&ParameterStatus::new(fixed.name.to_owned(), fixed.value.to_owned()))?;
        }
        Ok(Self {
            actor: user_of(&engine, &identity.caller, Arc::clone(&identity.groups), identity.auditor.clone()),
            settings: SettingsPair { current: initial.clone(), committed: initial.clone() },
            engine,
            wire,
            identity,
            initial,
            transaction: None,
            prepared: BTreeMap::new(),
            portals: BTreeMap::new(),
            cancellation,
            deadline: None,
            reported_application: None,
        })
    }

    pub(super) async fn run(mut self) -> Result<()> {
        self.ready()?;
        // After an error in an extended query, the messages before the next Sync are ignored.
        let mut skips = false;
        loop {
            let message = self.next_message().await?;
            let is_extended = message.is_extended_query();
            let outcome = match message {
                Frontend::Terminate(_) => return Ok(()),
                Frontend::Sync(_) => {
                    skips = false;
                    self.ready()
                }
                _ if skips => continue,
                Frontend::Flush(_) => self.wire.flush().await,
                Frontend::Query(query) => Box::pin(self.simple_query(&query.query)).await,
                Frontend::Parse(parse) => Box::pin(self.begin_statement().prepare(parse)).await,
                Frontend::Bind(bind) => self.bind(&bind),
                Frontend::Describe(describe) => Box::pin(self.begin_statement().describe(&describe)).await,
                Frontend::Execute(execute) => Box::pin(self.begin_statement().execute_portal(execute)).await,
                Frontend::Close(close) => self.close(close),
                Frontend::CopyData(_) | Frontend::CopyDone(_) | Frontend::CopyFail(_) => continue,
                _ => Err(PgError::new(PROTOCOL_VIOLATION, "The client has sent an unexpected message").fatal()),
            };
            if let Err(error) = outcome {
                if error.is_fatal {
                    return Err(error);
                }
                self.transaction.iter_mut().for_each(|transaction| transaction.has_failed = true);
                self.wire.send_error(&error)?;
                skips = is_extended;
            }
            if !is_extended {
                self.ready()?;
            }
        }
    }

    /// Ends a session that is idle for too long in a transaction, or with an unfinished query.
    async fn next_message(&mut self) -> Result<Frontend> {
        let has_query = self.portals.values().any(|portal| portal.cursor.as_ref().is_some_and(Cursor::is_running));
        let in_transaction = self.settings.current.idle_timeout().filter(|_| self.transaction.is_some());
        let Some(most) = in_transaction.into_iter().chain(has_query.then_some(STALL_TIMEOUT)).min() else {
            return self.wire.receive().await;
        };
        let idle = || format!("The session was idle for {most:?} in a transaction or with an open cursor");
        time::timeout(most, self.wire.receive()).await.map_err(|_| PgError::new("25P03", idle()).fatal())?
    }

    fn ready(&mut self) -> Result<()> {
        let status = match &self.transaction {
            None => TransactionStatus::Idle,
            Some(transaction) if transaction.has_failed => TransactionStatus::Error,
            Some(_) => TransactionStatus::Transaction,
        };
        if self.transaction.is_none() {
            self.portals.retain(|_, portal| portal.is_held);
        }
        let application = self.settings.current.application_name();
        if self.reported_application.as_deref() != Some(application) {
            self.reported_application = Some(application.to_owned());
            self.wire.send(&ParameterStatus::new(APPLICATION_NAME.to_owned(), c_string(application)))?;
        }
        self.wire.send(&ReadyForQuery::new(status))
    }

    async fn simple_query(&mut self, text: &str) -> Result<()> {
        let mut statements = split(text).map_err(|error| PgError::of_syntax(&error, text))?;
        statements.retain(|statement| *statement != ";");
        statements.extend(statements.is_empty().then_some(""));
        self.cancellation.reset();
        for statement in statements {
            self.deadline = self.settings.current.timeout().map(|timeout| Instant::now() + timeout);
            let before = text.substr_range(statement).map_or(0, |range| text[..range.start].chars().count());
            let moved =
                |error: PgError| PgError { position: error.position.map(|position| before + position), ..error };
            let (command, found) = self.parse(statement, &[]).map_err(moved)?;
            if found.parameters > 0 {
                return Err(PgError::new("42P02", format!("there is no parameter ${}", found.parameters)));
            }
            let mut portal = Portal::new(command, found);
            if let Some(columns) = self.open(&mut portal).await? {
                self.send_description(&columns, &[])?;
            }
            self.execute(&mut portal, None).await?;
            self.wire.flush_if_full().await?;
        }
        Ok(())
    }

    fn begin_statement(&mut self) -> &mut Self {
        self.cancellation.reset();
        self.deadline = self.settings.current.timeout().map(|timeout| Instant::now() + timeout);
        self
    }

    /// Reads a statement. In a failed transaction, only its end is accepted.
    pub(super) fn parse(&self, text: &str, values: &[Expression]) -> Result<(Command, Found)> {
        let (state, user) = (self.engine.journal.state(), self.actor.name().unwrap_or("ANONYMOUS"));
        let names = Names { catalog: &state.catalog, user, settings: &self.settings.current };
        let parsed = parse_command(text, state.catalog.types(), &names, values)
            .map_err(|error| PgError::of_syntax(&error, text))?;
        self.check_transaction(&parsed.0).map(|()| parsed)
    }

    pub(super) fn check_transaction(&self, command: &Command) -> Result<()> {
        let is_end = matches!(command, Command::Commit | Command::Rollback | Command::RollbackTo(_) | Command::Empty);
        match self.transaction.as_ref().is_some_and(|transaction| transaction.has_failed) && !is_end {
            true => Err(PgError::new(
                "25P02",
                "current transaction is aborted, commands ignored until end of transaction block",
            )),
            false => Ok(()),
        }
    }

    /// Waits for work unless the statement is canceled, takes too long, or loses its client.
    pub(super) async fn interruptible<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let timeout = async {
            let Some(deadline) = self.deadline else { return std::future::pending().await };
            time::sleep_until(deadline).await;
        };
        tokio::select! {
            biased;
            () = self.cancellation.requested() => Err(PgError::new(CANCELED, "canceling statement due to user request")),
            () = timeout => Err(PgError::new(CANCELED, "canceling statement due to statement timeout")),
            done = work => Ok(done),
            _ = self.wire.peer.transport().peer_closed() => Err(PgError::new(CANCELED, "The client has gone").fatal()),
        }
    }

    pub(super) fn notice(&mut self, severity: &str, state: &str, message: &str) -> Result<()> {
        if self.settings.current.shows(severity) { self.wire.send_notice(severity, state, message) } else { Ok(()) }
    }

    pub(super) fn warn(&mut self, warning: &Diagnostic) -> Result<()> {
        let (severity, state) =
            if warning.severity == Severity::Advice { ("NOTICE", "00000") } else { ("WARNING", WARNING) };
        self.notice(severity, state, &format!("{warning} ({})", warning.code))
    }
}

//! Runs the commands of a session.

use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use serde_json::Value as Json;

use super::error::{LIMIT_EXCEEDED, NOT_SUPPORTED, PgError, Result};
use super::extended::{Portal, no_portal, no_statement};
use super::results::Target;
use super::session::{Session, SettingsPair, Transaction, WARNING};
use super::settings::READ_ONLY;
use crate::ast::{Parsed, SourceKind, Statement};
use crate::parser::{Command, Modes};
use crate::server::rest::statements;
use crate::server::session;

const MAX_SAVEPOINTS: usize = 100;
const IN_TRANSACTION: &str = "25001";
const NO_TRANSACTION: &str = "25P01";

/// The tag of a statement that defines a stream, a table, a view or an index.
fn definition_tag(statement: &Statement) -> Result<String> {
    let noun = |kind: &SourceKind| if *kind == SourceKind::Table { "TABLE" } else { "STREAM" };
    let view = |is_materialized: bool| if is_materialized { "MATERIALIZED VIEW" } else { "VIEW" };
    Ok(match statement {
        Statement::CreateView(create) => format!("CREATE {}", view(create.is_materialized)),
        Statement::DropView { is_materialized, .. } => format!("DROP {}", view(*is_materialized)),
        Statement::CreateIndex(_) => "CREATE INDEX".to_owned(),
        Statement::DropIndex { .. } => "DROP INDEX".to_owned(),
        Statement::CreateSource(create) => format!("CREATE {}", noun(&create.kind)),
        Statement::AlterSource { kind, .. } => format!("ALTER {}", noun(kind)),
        Statement::DropSource { kind, .. } => format!("DROP {}", noun(kind)),
        Statement::CreateAs(_) => {
            return Err(PgError::new(
                NOT_SUPPORTED,
                "CREATE … AS SELECT is not supported here: use CREATE MATERIALIZED VIEW",
            ));
        }
        _ => return Err(PgError::new(NOT_SUPPORTED, "This statement is not supported here: run it with `ottla sql`")),
    })
}

fn check_isolation(modes: Modes) -> Result<()> {
    match modes.is_snapshot {
        true => Err(PgError::new(
            NOT_SUPPORTED,
            "REPEATABLE READ and SERIALIZABLE are not supported: each statement reads the rows that are committed when it starts",
        )),
        false => Ok(()),
    }
}

impl Session<'_> {
    /// Runs a portal that has been [opened](Self::open), for at most a number of rows.
    pub(super) async fn execute(&mut self, portal: &mut Portal, most: Option<u64>) -> Result<()> {
        let tag = match (&portal.command, &mut portal.cursor) {
            (Command::Empty, _) => return self.wire.send(&EmptyQueryResponse::new()),
            (command, Some(cursor)) => match self.send_rows(cursor, Target::Rows(&portal.formats), most).await? {
                count if Some(count) == most => return self.wire.send(&PortalSuspended::new()),
                _ if matches!(command, Command::Show(_)) => "SHOW".to_owned(),
                _ if matches!(command, Command::Statement(_)) => "EXPLAIN".to_owned(),
                count => format!("SELECT {count}"),
            },
            (Command::Copy(query, options), _) => {
                let cursor = self.start_query(query, &portal.found).await?;
                format!("COPY {}", self.copy_out(cursor, options).await?)
            }
            (Command::Declare { name, query, is_held }, _) => {
                if !is_held {
                    self.in_transaction("DECLARE CURSOR")?;
                }
                let mut declared = Portal::new(Command::Select(query.clone()), portal.found.clone());
                (declared.is_held, declared.counted) = (*is_held, self.count_text(&query.text, &portal.found)?);
                self.open(&mut declared).await?;
                self.add_portal(name.clone(), declared).map(|()| "DECLARE CURSOR".to_owned())?
            }
            (Command::Fetch { name, count, is_move }, _) => {
                let mut source = self.portals.remove(name).ok_or_else(|| no_portal(name))?;
                let Some(cursor) = &mut source.cursor else { return Err(no_portal(name)) };
                let (verb, target) =
                    if *is_move { ("MOVE", Target::Nowhere) } else { ("FETCH", Target::Rows(&portal.formats)) };
                let count = self.send_rows(cursor, target, *count).await?;
                self.portals.insert(name.clone(), source);
                format!("{verb} {count}")
            }
            (Command::Statement(parsed), _) => self.define(parsed).await?,
            (command, _) => self.control(command)?.to_owned(),
        };
        self.wire.send(&CommandComplete::new(tag))
    }

    async fn define(&mut self, parsed: &Parsed) -> Result<String> {
        let tag = definition_tag(&parsed.statement)?;
        // ROLLBACK could not undo it.
        if self.transaction.is_some() {
            return Err(PgError::new(
                IN_TRANSACTION,
                format!("{tag} cannot run inside a transaction block: enable autocommit"),
            ));
        }
        if self.settings.current.is_read_only() {
            return Err(PgError::new("25006", format!("cannot execute {tag} in a read-only transaction")));
        }
        self.run_statement(parsed).await.map(|_| tag)
    }

    /// Runs a statement as the HTTP API does, and returns its entity.
    pub(super) async fn run_statement(&mut self, parsed: &Parsed) -> Result<Json> {
        let request = statements::Request {
            session: self.settings.current.properties.clone(),
            variables: Default::default(),
            login: self.identity.authorization.clone(),
            actor: self.actor.clone(),
        };
        let entity =
            Box::pin(statements::run(&self.engine, &parsed.text, request, &self.identity.auditor)).await?[0].take();
        for message in
            entity["warnings"].as_array().into_iter().flatten().filter_map(|warning| warning["message"].as_str())
        {
            self.notice("WARNING", WARNING, message)?;
        }
        Ok(entity)
    }

    fn in_transaction(&mut self, what: &str) -> Result<&mut Transaction> {
        self.transaction
            .as_mut()
            .ok_or_else(|| PgError::new(NO_TRANSACTION, format!("{what} can only be used in transaction blocks")))
    }

    /// Runs a command that changes only the session. Returns its tag.
    fn control(&mut self, command: &Command) -> Result<&'static str> {
        Ok(match command {
            Command::Begin(modes) => {
                check_isolation(*modes)?;
                if self.transaction.is_some() {
                    self.notice("WARNING", IN_TRANSACTION, "there is already a transaction in progress")?;
                }
                let (at_begin, cursors) = (self.settings.clone(), self.portals.keys().cloned().collect());
                self.transaction.get_or_insert(Transaction {
                    at_begin,
                    savepoints: Vec::new(),
                    cursors,
                    has_failed: false,
                });
                "BEGIN"
            }
            Command::SetTransaction { modes, is_default } => {
                check_isolation(*modes)?;
                if let Some(is_read_only) = modes.is_read_only.filter(|_| *is_default) {
                    self.set(Some(READ_ONLY), Some(&is_read_only.to_string()), false)?;
                }
                "SET"
            }
            Command::Commit | Command::Rollback => self.end_transaction(matches!(command, Command::Commit))?,
            Command::Savepoint(name) => {
                let (settings, savepoints) = (self.settings.clone(), &mut self.in_transaction("SAVEPOINT")?.savepoints);
                if savepoints.len() >= MAX_SAVEPOINTS {
                    return Err(PgError::new(
                        LIMIT_EXCEEDED,
                        format!("A transaction can have at most {MAX_SAVEPOINTS} savepoints"),
                    ));
                }
                savepoints.push((format!("{name:.63}"), settings));
                "SAVEPOINT"
            }
            Command::Release(name) | Command::RollbackTo(name) => {
                let transaction = self.in_transaction("A savepoint")?;
                let index = transaction.savepoints.iter().rposition(|(known, _)| *known == format!("{name:.63}"));
                let index =
                    index.ok_or_else(|| PgError::new("3B001", format!("savepoint \"{name}\" does not exist")))?;
                if matches!(command, Command::Release(_)) {
                    transaction.savepoints.truncate(index);
                    return Ok("RELEASE");
                }
                transaction.savepoints.truncate(index + 1);
                transaction.has_failed = false;
                self.settings = transaction.savepoints[index].1.clone();
                "ROLLBACK"
            }
            Command::Set { name, value, is_local } => {
                self.set(name.as_deref(), value.as_deref(), *is_local)?;
                if value.is_some() { "SET" } else { "RESET" }
            }
            Command::Close(Some(name)) => {
                self.portals.remove(name).map(|_| "CLOSE CURSOR").ok_or_else(|| no_portal(name))?
            }
            Command::Deallocate(Some(name)) => {
                self.prepared.remove(name).map(|_| "DEALLOCATE").ok_or_else(|| no_statement(name))?
            }
            Command::Close(None) => {
                self.portals.clear();
                "CLOSE CURSOR ALL"
            }
            Command::Deallocate(None) => {
                self.prepared.retain(|name, _| name.is_empty());
                "DEALLOCATE ALL"
            }
            Command::DiscardAll => {
                [Command::Close(None), Command::Deallocate(None)]
                    .iter()
                    .try_for_each(|part| self.control(part).map(drop))?;
                self.set(None, None, false).map(|()| "DISCARD ALL")?
            }
            Command::Nothing(tag) => tag,
            Command::RowWrite(what) => {
                let message = format!("{what} is not supported: rows are written by producing records to their topic");
                return Err(PgError::new(NOT_SUPPORTED, message));
            }
            Command::Unsupported(what) => return Err(PgError::unsupported(what)),
            _ => return Err(PgError::unsupported("This statement")),
        })
    }

    fn end_transaction(&mut self, commits: bool) -> Result<&'static str> {
        let Some(transaction) = self.transaction.take() else {
            self.notice("WARNING", NO_TRANSACTION, "there is no transaction in progress")?;
            return Ok(if commits { "COMMIT" } else { "ROLLBACK" });
        };
        self.portals.retain(|_, portal| portal.is_held);
        if commits && !transaction.has_failed {
            self.settings.current = self.settings.committed.clone();
            return Ok("COMMIT");
        }
        self.portals.retain(|name, _| transaction.cursors.contains(name));
        self.settings = transaction.at_begin;
        Ok("ROLLBACK")
    }

    fn set(&mut self, name: Option<&str>, value: Option<&str>, is_local: bool) -> Result<()> {
        let Some(name) = name else {
            self.settings = SettingsPair { current: self.initial.clone(), committed: self.initial.clone() };
            return Ok(());
        };
        if is_local && self.transaction.is_none() {
            return self.notice("WARNING", NO_TRANSACTION, "SET LOCAL can only be used in transaction blocks");
        }
        self.settings.current.set(name, value, &self.initial)?;
        if !is_local {
            self.settings.committed.set(name, value, &self.initial)?;
        }
        session::warning(name).filter(|_| name.contains('.')).map_or(Ok(()), |warning| self.warn(&warning))
    }
}

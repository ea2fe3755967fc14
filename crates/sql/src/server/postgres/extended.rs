//! The extended query protocol: prepared statements, and the portals that bind their parameters.

use std::sync::Arc;

use ottla_http::Counted;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete, TARGET_TYPE_BYTE_STATEMENT,
};

use super::error::{CHANGED_COLUMNS, LIMIT_EXCEEDED, NOT_SUPPORTED, PROTOCOL_VIOLATION, PgError, Result};
use super::lookups::Analysis;
use super::parameters::Parameter;
use super::results::{Columns, Cursor, ResultColumn};
use super::session::Session;
use super::values::is_binary;
use crate::ast::Expression;
use crate::parser::{Command, Found, UNNAMED};
use crate::server::metastore::Metastore;
use crate::server::waiting;
use crate::types::SqlType;

const MAX_PREPARED: usize = 1_000;
const MAX_PORTALS: usize = 100;
/// The bytes that a prepared statement or a portal can have without counting in the memory of the server.
const FREE_BYTES: usize = 1 << 10;
/// A syntax tree is about this many times as large as its text.
const TREE_FACTOR: usize = 32;

pub(super) struct Prepared {
    pub(super) text: String,
    parameters: Vec<Parameter>,
    /// `None` if it returns no rows.
    columns: Option<Columns>,
    /// Whether the client may know these columns. It can remember those of any portal of a named statement.
    is_described: bool,
    pub(super) analysis: Option<Analysis>,
    _counted: Counted,
}

fn placeholders(parameters: &[Parameter]) -> Vec<Expression> {
    parameters.iter().enumerate().map(|(index, one)| one.placeholder(index)).collect()
}

impl Prepared {
    pub(super) fn placeholders(&self) -> Vec<Expression> {
        placeholders(&self.parameters)
    }
}

pub(super) struct Portal {
    pub(super) command: Command,
    pub(super) found: Found,
    /// The format code of each column of the result, or one for all.
    pub(super) formats: Vec<i16>,
    /// The columns that its statement was described with.
    pub(super) expected: Option<Columns>,
    /// The name of its prepared statement, and the state of the catalog with which it was parsed.
    pub(super) statement: Option<(String, Arc<Metastore>)>,
    /// Its rows, once they have been requested.
    pub(super) cursor: Option<Cursor>,
    /// Whether it outlives its transaction.
    pub(super) is_held: bool,
    pub(super) counted: Counted,
}

impl Portal {
    pub(super) fn new(command: Command, found: Found) -> Self {
        Self {
            command,
            found,
            formats: Vec::new(),
            expected: None,
            statement: None,
            cursor: None,
            is_held: false,
            counted: Counted::default(),
        }
    }

    /// Refuses columns that the client would decode with other names or types.
    pub(super) fn check(&self, columns: &[ResultColumn]) -> Result<()> {
        // The value of a parameter can give a name to a column that has none.
        let is_same = |a: &ResultColumn, b: &ResultColumn| {
            a.wire.oid() == b.wire.oid() && (a.name == b.name || a.name == UNNAMED || b.name == UNNAMED)
        };
        let is_current = |expected: &[ResultColumn]| {
            expected.len() == columns.len() && expected.iter().zip(columns).all(|(a, b)| is_same(a, b))
        };
        if !self.expected.as_deref().is_none_or(is_current) {
            return Err(PgError::new(NOT_SUPPORTED, CHANGED_COLUMNS));
        }
        match self.formats.len() > 1 && self.formats.len() != columns.len() {
            true => {
                Err(PgError::new(PROTOCOL_VIOLATION, "The number of result formats differs from that of the columns"))
            }
            false => Ok(()),
        }
    }
}

pub(super) fn no_portal(name: &str) -> PgError {
    PgError::new("34000", format!("cursor \"{name}\" does not exist"))
}

pub(super) fn no_statement(name: &str) -> PgError {
    PgError::new("26000", format!("prepared statement \"{name}\" does not exist"))
}

impl Session<'_> {
    pub(super) fn count(&self, bytes: usize) -> Result<Counted> {
        let mut counted = Counted::default();
        let outcome =
            waiting::count(self.engine.budget.memory(), &mut counted, bytes.saturating_sub(FREE_BYTES), "statement");
        outcome.map(|()| counted).map_err(PgError::of_query)
    }

    /// Counts the syntax tree of a statement.
    pub(super) fn count_text(&self, text: &str, found: &Found) -> Result<Counted> {
        self.count(TREE_FACTOR * text.len() + found.parameter_bytes)
    }

    pub(super) async fn prepare(&mut self, Parse { name, query, type_oids, .. }: Parse) -> Result<()> {
        let name = name.unwrap_or_default();
        if name.is_empty() {
            self.prepared.remove(&name);
        }
        if self.prepared.contains_key(&name) {
            return Err(PgError::new("42P05", format!("prepared statement \"{name}\" already exists")));
        }
        if self.prepared.len() >= MAX_PREPARED {
            return Err(PgError::new(
                LIMIT_EXCEEDED,
                format!("A session can prepare at most {MAX_PREPARED} statements"),
            ));
        }
        let mut parameters = type_oids.iter().map(|oid| Parameter::declared(*oid)).collect::<Result<Vec<_>>>()?;
        let (command, found) = self.parse(&query, &placeholders(&parameters))?;
        if found.parameters > 0 && matches!(command, Command::Statement(_)) {
            return Err(PgError::unsupported("A parameter in this statement"));
        }
        parameters.resize(parameters.len().max(found.parameters), Parameter::default());
        let (columns, mut inferred) = self.describe_command(&command, &found).await?;
        inferred.extend(found.counts.iter().map(|index| (*index, SqlType::Bigint)));
        for (index, sql_type) in inferred {
            parameters.get_mut(index).into_iter().for_each(|parameter| parameter.infer(&sql_type));
        }
        let sizes = columns.as_deref().unwrap_or_default().iter().map(ResultColumn::bytes).sum::<usize>()
            + size_of_val(&parameters[..]);
        let _counted = self.count(name.len() + query.len() + sizes)?;
        let is_described = !name.is_empty();
        for portal in self.portals.values_mut() {
            portal.statement.take_if(|(own, _)| *own == name);
        }
        self.prepared
            .insert(name, Prepared { text: query, parameters, columns, is_described, analysis: None, _counted });
        self.wire.send(&ParseComplete::new())
    }

    pub(super) fn bind(&mut self, bind: &Bind) -> Result<()> {
        let name = bind.statement_name.as_deref().unwrap_or_default();
        let prepared = self.prepared.get(name).ok_or_else(|| no_statement(name))?;
        let (given, formats) = (bind.parameters.len(), &bind.parameter_format_codes);
        let is_known = formats.iter().chain(&bind.result_column_format_codes).all(|code| matches!(code, 0 | 1));
        if given != prepared.parameters.len() || formats.len() > 1 && formats.len() != given || !is_known {
            let message =
                format!("The statement requires {} parameters, each with a valid format", prepared.parameters.len());
            return Err(PgError::new(PROTOCOL_VIOLATION, message));
        }
        let (values, mut digits) = (prepared.parameters.iter().zip(&bind.parameters).enumerate(), 0);
        let values = values.map(|(index, (parameter, bytes))| {
            parameter.value(bytes.as_deref(), is_binary(formats, index), &mut digits)
        });
        let values = values.collect::<Result<Vec<_>>>()?;
        let expected = prepared.columns.clone().filter(|_| prepared.is_described);
        let portal = match self.look_up(bind, &values)? {
            Some(portal) => portal,
            None => {
                let (text, state) = (&self.prepared[name].text, self.engine.journal.state());
                let ((command, found), statement) =
                    (self.parse(text, &values)?, bind.statement_name.clone().zip(Some(state)));
                Portal { counted: self.count_text(text, &found)?, statement, ..Portal::new(command, found) }
            }
        };
        let portal = Portal { formats: bind.result_column_format_codes.clone(), expected, ..portal };
        self.add_portal(bind.portal_name.clone().unwrap_or_default(), portal)?;
        self.wire.send(&BindComplete::new())
    }

    /// Only the unnamed portal can be replaced.
    pub(super) fn add_portal(&mut self, name: String, mut portal: Portal) -> Result<()> {
        if !name.is_empty() && self.portals.contains_key(&name) {
            return Err(PgError::new("42P03", format!("cursor \"{name}\" already exists")));
        }
        if !name.is_empty() && self.portals.len() >= MAX_PORTALS {
            return Err(PgError::new(LIMIT_EXCEEDED, format!("A session can have at most {MAX_PORTALS} open cursors")));
        }
        waiting::count(
            self.engine.budget.memory(),
            &mut portal.counted,
            name.len().saturating_sub(FREE_BYTES),
            "statement",
        )
        .map_err(PgError::of_query)?;
        self.portals.insert(name, portal);
        Ok(())
    }

    pub(super) async fn describe(&mut self, describe: &Describe) -> Result<()> {
        let name = describe.name.as_deref().unwrap_or_default();
        let (columns, formats) = if describe.target_type == TARGET_TYPE_BYTE_STATEMENT {
            let prepared = self.prepared.get_mut(name).ok_or_else(|| no_statement(name))?;
            prepared.is_described = true;
            self.wire.send(&ParameterDescription::new(prepared.parameters.iter().map(Parameter::oid).collect()))?;
            (prepared.columns.clone(), Vec::new())
        } else {
            let mut portal = self.portals.remove(name).ok_or_else(|| no_portal(name))?;
            let described = (self.open(&mut portal).await?, portal.formats.clone());
            self.portals.insert(name.to_owned(), portal);
            described
        };
        match columns {
            Some(columns) => self.send_description(&columns, &formats),
            None => self.wire.send(&NoData::new()),
        }
    }

    /// A portal that fails is closed.
    pub(super) async fn execute_portal(&mut self, Execute { name, max_rows, .. }: Execute) -> Result<()> {
        let name = name.unwrap_or_default();
        let mut portal = self.portals.remove(&name).ok_or_else(|| no_portal(&name))?;
        self.check_transaction(&portal.command)?;
        self.open(&mut portal).await?;
        self.execute(&mut portal, u64::try_from(max_rows).ok().filter(|rows| *rows > 0)).await?;
        if portal.cursor.is_some() {
            self.portals.insert(name, portal);
        }
        Ok(())
    }

    pub(super) fn close(&mut self, Close { target_type, name, .. }: Close) -> Result<()> {
        match (target_type, name.unwrap_or_default()) {
            (TARGET_TYPE_BYTE_STATEMENT, name) => drop(self.prepared.remove(&name)),
            (_, name) => drop(self.portals.remove(&name)),
        }
        self.wire.send(&CloseComplete::new())
    }
}

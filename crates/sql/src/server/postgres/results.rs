//! Starts the commands that return rows, and sends these.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::BufMut as _;
use ottla_env::time::{self, Instant};
use pgwire::messages::copy::{CopyData, CopyDone, CopyOutResponse};
use pgwire::messages::data::{DataRow, FieldDescription, RowDescription};
use tokio::sync::mpsc;

use super::copy;
use super::error::{PgError, Result};
use super::extended::{Portal, no_portal};
use super::session::Session;
use super::values::{has_zero_byte, is_binary, write_row};
use super::wire::c_string;
use crate::ast::{Parsed, StandardQuery, Statement};
use crate::catalog::Column;
use crate::formats::FieldSpellings;
use crate::functions::limit;
use crate::parser::{Command, CopyFormat, CopyOptions, Found, presented, presented_among};
use crate::server::fault::Fault;
use crate::server::pull::Asked;
use crate::server::readers::NO_PLACE;
use crate::server::rest::Item;
use crate::server::system::WireType;
use crate::server::waiting::{FREE, Peak};
use crate::types::SqlType;
use crate::value::Value;

/// How long a statement waits while the server runs as many queries as it can.
const PLACE_TIMEOUT: Duration = Duration::from_secs(30);
const QUERY_PLAN: &str = "QUERY PLAN";

#[derive(Debug, Clone)]
pub(super) struct ResultColumn {
    pub(super) name: String,
    pub(super) sql_type: SqlType,
    pub(super) wire: WireType,
}

pub(super) type Columns = Arc<[ResultColumn]>;

/// The rows of a result. Dropping it ends their query.
pub(super) struct Cursor {
    columns: Columns,
    items: mpsc::Receiver<Item>,
    /// Whether the result is complete only with [`Item::End`].
    needs_end: bool,
}

/// What becomes of rows.
#[derive(Clone, Copy)]
pub(super) enum Target<'t> {
    /// With the format codes of their columns.
    Rows(&'t [i16]),
    Copy(&'t CopyOptions),
    Nowhere,
}

impl ResultColumn {
    fn new(name: String, sql_type: &SqlType, spellings: &FieldSpellings) -> Self {
        let spelled = |field: &str| spellings.get(field).map_or_else(|| presented(field), str::to_owned);
        Self { name, wire: WireType::of(sql_type), sql_type: sql_type.with_field_names(&spelled) }
    }

    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.name.len() + crate::size::of_type(&self.sql_type).unwrap_or_default()
    }
}

fn result_columns(columns: &[Column], found: &Found, spellings: &FieldSpellings) -> Columns {
    let fields = || columns.iter().map(|column| &column.field);
    let name =
        |name: &String| if found.upper_aliases.contains(name) { name.clone() } else { presented_among(name, fields()) };
    let all = fields().map(|field| ResultColumn::new(name(&field.name), &field.sql_type, spellings));
    all.map(
        |own| if found.reads_pg_index { ResultColumn { wire: own.wire.in_pg_index(&own.name), ..own } } else { own },
    )
    .collect()
}

fn text_column(name: &str) -> Columns {
    Arc::new([ResultColumn::new(name.to_owned(), &SqlType::String, &FieldSpellings::default())])
}

fn is_explain(parsed: &Parsed) -> bool {
    matches!(parsed.statement, Statement::ExplainStatement(_) | Statement::ExplainQuery(_))
}

impl Cursor {
    /// Whether its query can still hold memory.
    pub(super) fn is_running(&self) -> bool {
        self.needs_end || !self.items.is_closed()
    }

    /// A result with one column of text.
    fn of_lines(name: &str, lines: &[&str]) -> Self {
        Self::of_rows(text_column(name), lines.iter().map(|line| vec![Value::string(line)]).collect())
    }

    pub(super) fn of_rows(columns: Columns, rows: Vec<Vec<Value>>) -> Self {
        let (sender, items) = mpsc::channel(rows.len().max(1));
        rows.into_iter().for_each(|row| _ = sender.try_send(Item::Row(row)));
        Self { columns, items, needs_end: false }
    }
}

impl Session<'_> {
    pub(super) fn asked<'a>(&'a self, query: &'a StandardQuery) -> Asked<'a> {
        let asked = Asked::without_client(query, &self.settings.current.properties, &self.actor);
        Asked { login: self.identity.authorization.as_deref(), is_postgres: true, ..asked }
    }

    /// Repeats the start of a query while there is no place for it, and once if the catalog was not current.
    async fn patiently<T, F: Future<Output = Result<T, Fault>>>(&self, start: impl Fn() -> F) -> Result<T> {
        let (began, mut known) = (Instant::now(), Some(self.engine.journal.state()));
        let attempts = async {
            loop {
                match start().await {
                    Err(fault) if fault.code == NO_PLACE && began.elapsed() < PLACE_TIMEOUT => {
                        // A query of the catalog needs two places, so a free one can be too few.
                        time::sleep(Duration::from_millis(5)).await;
                        let _ = time::timeout(PLACE_TIMEOUT, self.engine.readers.has_place()).await;
                    }
                    Err(fault)
                        if fault.code == 40_001
                            && let Some(state) = known.take()
                            && self.engine.has_news_since(&state).await => {}
                    outcome => return outcome,
                }
            }
        };
        Ok(self.interruptible(Box::pin(attempts)).await??)
    }

    /// The columns of a command's result if it has one, and the types of its parameters.
    pub(super) async fn describe_command(
        &self,
        command: &Command,
        found: &Found,
    ) -> Result<(Option<Columns>, BTreeMap<usize, SqlType>)> {
        let columns = match command {
            Command::Select(query) | Command::Declare { query, .. } | Command::Copy(query, _) => {
                let (columns, parameters) = self.patiently(|| self.engine.describe_pull(self.asked(query))).await?;
                return Ok((
                    matches!(command, Command::Select(_))
                        .then(|| result_columns(&columns, found, &FieldSpellings::default())),
                    parameters,
                ));
            }
            Command::Show(name) => Some(text_column(&self.settings.current.get(name)?.0)),
            Command::Statement(parsed) if is_explain(parsed) => Some(text_column(QUERY_PLAN)),
            Command::Fetch { name, is_move: false, .. } => {
                let cursor = self.portals.get(name).and_then(|portal| portal.cursor.as_ref());
                Some(cursor.ok_or_else(|| no_portal(name))?.columns.clone())
            }
            _ => None,
        };
        Ok((columns, BTreeMap::new()))
    }

    pub(super) async fn start_query(&mut self, query: &StandardQuery, found: &Found) -> Result<Cursor> {
        let rows = self.patiently(|| self.engine.pull(self.asked(query))).await?;
        rows.warnings.iter().try_for_each(|warning| self.warn(warning))?;
        Ok(Cursor {
            columns: result_columns(&rows.columns, found, &rows.spellings),
            items: rows.items,
            needs_end: rows.id.is_some(),
        })
    }

    /// Starts the command of a portal if it returns rows and has not started. Returns its columns.
    pub(super) async fn open(&mut self, portal: &mut Portal) -> Result<Option<Columns>> {
        let cursor = match (portal.cursor.take(), &portal.command) {
            (Some(cursor), _) => cursor,
            (_, Command::Select(query)) => {
                let cursor = Box::pin(self.start_query(query, &portal.found)).await?;
                if let Some((statement, state)) = portal.statement.take() {
                    Box::pin(self.analyze(&statement, &state, &cursor.columns)).await;
                }
                cursor
            }
            (_, Command::Show(name)) => {
                self.settings.current.get(name).map(|(name, value)| Cursor::of_lines(&name, &[&value]))?
            }
            (_, Command::Statement(parsed)) if is_explain(parsed) => {
                let entity = Box::pin(self.run_statement(parsed)).await?;
                let plan = entity["queryDescription"]["executionPlan"].as_str().unwrap_or_default();
                Cursor::of_lines(QUERY_PLAN, &Vec::from_iter(plan.lines()))
            }
            (_, command @ Command::Fetch { .. }) => {
                let (columns, _) = self.describe_command(command, &portal.found).await?;
                return columns.iter().try_for_each(|columns| portal.check(columns)).map(|()| columns);
            }
            _ => return Ok(None),
        };
        portal.check(&cursor.columns)?;
        Ok(Some(portal.cursor.insert(cursor).columns.clone()))
    }

    pub(super) fn send_description(&mut self, columns: &[ResultColumn], formats: &[i16]) -> Result<()> {
        let field = |(index, ResultColumn { name, wire, .. }): (usize, &ResultColumn)| {
            FieldDescription::new(
                c_string(name),
                0,
                0,
                wire.oid(),
                wire.size(),
                wire.modifier,
                is_binary(formats, index).into(),
            )
        };
        self.wire.send(&RowDescription::new(columns.iter().enumerate().map(field).collect()))
    }

    /// The next row. Waiting for it is where a statement can be interrupted.
    async fn next_row(&mut self, cursor: &mut Cursor) -> Result<Option<Vec<Value>>> {
        loop {
            let item = match cursor.items.try_recv() {
                Ok(item) => Some(item),
                Err(mpsc::error::TryRecvError::Disconnected) => None,
                Err(_) => self.interruptible(cursor.items.recv()).await?,
            };
            match item {
                Some(Item::Row(row)) => return Ok(Some(row)),
                Some(Item::Warning(warning)) => self.warn(&warning)?,
                Some(Item::Status(_)) => {}
                Some(Item::End(_)) => cursor.needs_end = false,
                Some(Item::Error(message)) => return Err(PgError::of_query(message)),
                Some(_) => {
                    return Err(PgError::new("40001", "The rows of the table have moved to another server. Try again"));
                }
                None if cursor.needs_end => return Err(Fault::server("The query has ended before its last row").into()),
                None => return Ok(None),
            }
        }
    }

    /// Sends the next rows, or all. Returns their number. A client that does not read them holds back their query.
    pub(super) async fn send_rows(
        &mut self,
        cursor: &mut Cursor,
        target: Target<'_>,
        most: Option<u64>,
    ) -> Result<u64> {
        let (mut count, mut bytes, mut peak) = (0, Vec::new(), Peak::new(self.engine.budget.memory()));
        let mut message = DataRow::new(Default::default(), cursor.columns.len() as i16);
        while Some(count) != most
            && let Some(row) = self.next_row(cursor).await?
        {
            count += 1;
            limit::writable_row(&row, cursor.columns.iter().map(|column| &column.sql_type))
                .map_err(PgError::of_query)?;
            if row.iter().zip(&*cursor.columns).any(|(value, column)| has_zero_byte(value, column)) {
                let message =
                    r"PostgreSQL's text cannot have a zero byte. Remove it with REGEXP_REPLACE(text, '\x00', '', 'g')";
                return Err(PgError::new("22021", message));
            }
            bytes.clear();
            match target {
                Target::Nowhere => {}
                Target::Rows(formats) => write_row(&row, &cursor.columns, formats, &mut bytes),
                Target::Copy(options) => copy::write_row(&row, &cursor.columns, options, &mut bytes),
            }
            // A row is in this buffer, in its message, and in the output.
            peak.reach(3 * bytes.len().saturating_sub(FREE), "rows").map_err(PgError::of_query)?;
            match target {
                Target::Nowhere => {}
                Target::Rows(_) => {
                    message.data.clear();
                    message.data.put_slice(&bytes);
                    self.wire.send(&message)?;
                }
                Target::Copy(_) => self.wire.send(&CopyData::new(std::mem::take(&mut bytes).into()))?,
            }
            if self.wire.is_full() {
                self.wire.flush().await?;
                self.interruptible(async {}).await?;
            }
        }
        Ok(count)
    }

    pub(super) async fn copy_out(&mut self, mut cursor: Cursor, options: &CopyOptions) -> Result<u64> {
        let (is_binary, width) = (options.format == CopyFormat::Binary, cursor.columns.len());
        self.wire.send(&CopyOutResponse::new(is_binary.into(), width as i16, vec![is_binary.into(); width]))?;
        let (header, trailer) = copy::frame(&cursor.columns, options);
        header.into_iter().try_for_each(|bytes| self.wire.send(&CopyData::new(bytes.into())))?;
        let count = self.send_rows(&mut cursor, Target::Copy(options), None).await?;
        trailer.into_iter().try_for_each(|bytes| self.wire.send(&CopyData::new(bytes.into())))?;
        self.wire.send(&CopyDone::new()).map(|()| count)
    }
}

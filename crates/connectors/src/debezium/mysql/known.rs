//! [`Known`]: the tables at the place in the binary log that is being read. The schema history keeps them for the next
//! start.

use ottla_connect_api::{DataError, History};

use super::super::names::TableId;
use super::ddl::Ddl;
use super::error::CaptureError;
use super::history::{record, replay, snapshot, track_snapshot};
use super::position::Position;
use super::schema_topic::Told;
use super::server::Server;
use super::settings::is_system;
use super::tables::{Change, Layout, Tables};
use crate::warnings;

/// The tables at the place in the binary log that is being read.
#[derive(Debug)]
pub(super) struct Known {
    /// The name of the server in the history.
    prefix: String,
    history: Option<Box<dyn History>>,
    tables: Tables,
    /// Whether the tables are those at the position of the connector.
    is_certain: bool,
    /// The position of the first snapshot whose completion the worker is not known to have stored.
    pub(super) open_snapshot: Option<Position>,
}

impl Known {
    /// Without a history, the server is asked for its tables at each start.
    pub(super) fn new(prefix: &str, history: Option<Box<dyn History>>) -> Self {
        Self { prefix: prefix.to_owned(), history, tables: Tables::default(), is_certain: false, open_snapshot: None }
    }

    pub(super) fn tables(&self) -> &Tables {
        &self.tables
    }

    pub(super) fn layout(&self, id: &TableId) -> Option<&Layout> {
        self.tables.get(id)
    }

    /// Finds out how the tables were at a position: from the history, or else from the server.
    pub(super) async fn recover(&mut self, server: &Server, position: &Position) -> Result<(), CaptureError> {
        if self.is_certain {
            return Ok(());
        }
        let (mut tables, mut records) = (Tables::new(&server.charset), 0_usize);
        if let Some(history) = &mut self.history {
            let (prefix, dialect) = (&self.prefix, server.dialect);
            let mut take = |record: &[u8]| {
                records += usize::from(replay(&mut tables, record, prefix, position, dialect));
            };
            history.read(&mut take).await?;
        }
        if records == 0 {
            return self.learn(server.unchanged_tables(position).await?, position).await;
        }
        super::catalog::repair_options(&mut server.connect().await?, &mut tables).await?;
        tracing::info!(records, "loaded table definitions from the schema history");
        (self.tables, self.is_certain) = (tables, true);
        Ok(())
    }

    /// Looks for an interrupted snapshot. The worker may have been killed before it stored any offset.
    pub(super) async fn find_open_snapshot(&mut self) -> Result<(), DataError> {
        let Some(history) = &mut self.history else { return Ok(()) };
        history.read(&mut |record: &[u8]| track_snapshot(&mut self.open_snapshot, record, &self.prefix)).await
    }

    /// Records that the worker has stored an offset after the snapshot.
    pub(super) async fn close_snapshot(&mut self, position: &Position) -> Result<(), DataError> {
        if let Some(history) = &mut self.history {
            history.add(vec![record(&self.prefix, position, ("", ""), &[], &self.tables)]).await?;
        }
        self.open_snapshot = None;
        Ok(())
    }

    /// The tables at an earlier position. Changes to the result are not stored.
    pub(super) async fn rewound(&mut self, server: &Server, position: &Position) -> Result<Self, CaptureError> {
        self.is_certain = false;
        self.recover(server, position).await?;
        Ok(Self { tables: self.tables.clone(), is_certain: true, ..Self::new(&self.prefix, None) })
    }

    /// Takes over the tables as they were at a position.
    pub(super) async fn learn(&mut self, tables: Tables, position: &Position) -> Result<(), CaptureError> {
        self.store(snapshot(&self.prefix, position, &tables)).await?;
        (self.tables, self.is_certain) = (tables, true);
        Ok(())
    }

    /// Takes over a table that was not known.
    pub(super) async fn add(&mut self, id: &TableId, layout: Layout, position: &Position) -> Result<(), CaptureError> {
        self.tables.insert(id.clone(), layout);
        let change = Change::Created(id.clone());
        self.write(position, (&id.schema, ""), &[change]).await
    }

    /// Does to the tables what a statement has done on the server. Returns what has changed.
    pub(super) async fn run(
        &mut self,
        ddl: Ddl,
        (database, sql): (&str, &str),
        after: &Position,
    ) -> Result<Vec<Told>, CaptureError> {
        let changed_database = match &ddl {
            Ddl::Database { name, .. } | Ddl::DropDatabase(name) => Some(name.clone()),
            _ => None,
        };
        let mut changes = self.tables.apply(ddl);
        changes.retain(|change| !is_system(&change.table().schema));
        for change in &changes {
            if let Change::Lost(id) = change {
                tracing::warn!(table = %id, sql, "cannot parse a statement; the table's columns will be read from the server");
                warnings::DEFINITION_UNKNOWN.report(&id.to_string());
            }
        }
        if !changes.is_empty() || changed_database.is_some() {
            self.write(after, (database, sql), &changes).await?;
        }
        Ok(match changed_database {
            Some(name) => vec![Told::Database(name)],
            None => changes.into_iter().map(Told::Table).collect(),
        })
    }

    async fn write(&mut self, position: &Position, ddl: (&str, &str), changes: &[Change]) -> Result<(), CaptureError> {
        // If the history cannot have the statement, the next try begins before it.
        self.is_certain = false;
        self.store(vec![record(&self.prefix, position, ddl, changes, &self.tables)]).await?;
        self.is_certain = true;
        Ok(())
    }

    async fn store(&mut self, records: Vec<String>) -> Result<(), CaptureError> {
        match &mut self.history {
            Some(history) => Ok(history.add(records).await?),
            None => Ok(()),
        }
    }
}

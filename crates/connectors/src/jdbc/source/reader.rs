//! [`Reader`]: a table or a query, and how far it is read.

mod range;

use std::sync::Arc;

use futures_util::StreamExt as _;
use ottla_connect_api::DataError;
use ottla_connect_api::connector::{OffsetReader, SourceKey};
use ottla_env::time;

use super::super::database::{Column, Database, Kind, Selected};
use super::super::dialect::{Dialect, Sql};
use super::super::table::TableName;
use super::super::url::DatabaseUrl;
use super::super::value::{Cell, DAY_US};

use super::fields::{Fields, whole_number};
use super::position::{self, Position};
use super::query::{self, Form};
use super::restartable;
use super::settings::Settings;
use super::writers::READ_ONLY;
use crate::renamed::{self, Renamed, Stored};
use range::{Pending, Range};

/// The order of a result by the position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    Ascending,
    Descending,
    Any,
}

/// A table or a query, and how far it is read.
#[derive(Debug)]
pub(super) struct Reader {
    /// `None` for the query.
    table: Option<TableName>,
    pub(super) topic: String,
    pub(super) partition: SourceKey,
    /// `None` until the first query.
    pub(super) position: Option<Position>,
    /// The column with growing numbers.
    number: Option<String>,
    /// The columns with the time of the last change.
    timestamps: Vec<String>,
    fields: Option<Arc<Fields>>,
    /// The form of the query that the database has accepted.
    form: Option<Form>,
    /// Whether the column with the time of the last change has the time of the server's clock.
    is_local: bool,
    /// Whether the columns with the time of the last change are dates.
    has_dates: bool,
    /// Whether the query can consume the rows that it returns.
    may_consume: bool,
    /// Valid only on the connection that found it: after a restart or a failover, transactions have other IDs.
    pub(super) pending: Option<Pending>,
    /// When the next query is due, by the monotonic clock.
    pub(super) due_ms: i64,
    /// Whether the last query failed.
    pub(super) has_failed: bool,
}

impl Reader {
    /// A reader that begins with its first query.
    ///
    /// # Errors
    /// When the properties name no columns for this table.
    pub(super) fn new(settings: &Settings, table: Option<TableName>) -> Result<Self, DataError> {
        let name = table.as_ref().map_or("", |table| &table.name);
        let partition = match &table {
            None => position::of_query(),
            Some(table) if settings.mode.is_bulk() => position::of_table_alone(table),
            Some(table) => position::of_table(table),
        };
        Ok(Self {
            topic: format!("{}{name}", settings.prefix),
            number: settings.number(table.as_ref())?,
            timestamps: settings.timestamps(table.as_ref())?,
            table,
            partition,
            position: None,
            fields: None,
            form: None,
            is_local: false,
            has_dates: false,
            may_consume: false,
            pending: None,
            due_ms: 0,
            has_failed: false,
        })
    }

    /// Runs the next query. `None` if no rows can be read now.
    pub(super) async fn query(
        &mut self,
        database: &mut Database,
        settings: &Settings,
        offsets: &dyn OffsetReader,
    ) -> Result<Option<(Arc<Fields>, Selected)>, DataError> {
        let sql = Sql { dialect: database.dialect(), quotes: settings.access.quotes };
        let position = match self.position {
            Some(position) => position,
            None => {
                self.inspect(database, sql, settings).await.map_err(restartable)?;
                let position = self.stored(database, settings, offsets).await?;
                *self.position.insert(position)
            }
        };
        let selected = match settings.mode.is_bulk() {
            true => {
                let whole = query::whole(&self.base(sql, settings), &settings.suffix, sql.dialect);
                let may_write =
                    query::modifies(&whole, sql.dialect) || !query::table_functions(&whole, sql.dialect).is_empty();
                let mark = if may_write { "" } else { READ_ONLY };
                Some(database.select(&format!("{mark}{whole}"), Vec::new()).await.map_err(restartable)?)
            }
            false => self.new_rows(database, settings, position).await?,
        };
        let Some(mut selected) = selected else { return Ok(None) };
        self.classify(&selected.columns);
        Ok(Some((self.fields(settings, &mut selected.columns), selected)))
    }

    /// Runs the first form of the query that the database accepts, with a condition and a suffix.
    async fn select(
        &mut self,
        database: &mut Database,
        settings: &Settings,
        condition: impl Fn(&Self, Sql) -> (String, Vec<Cell>),
        suffix: &str,
    ) -> Result<Selected, DataError> {
        let sql = Sql { dialect: database.dialect(), quotes: settings.access.quotes };
        let columns: Vec<&str> = self.number.iter().chain(&self.timestamps).map(String::as_str).collect();
        let is_qualified = columns.iter().any(|column| column.contains('.'));
        let forms = match &self.form {
            Some(form) => vec![form.clone()],
            None => query::forms(&self.base(sql, settings), &columns, sql.dialect),
        };
        let mut causes = Vec::new();
        for form in forms.into_iter().filter(|form| self.table.is_none() || !form.is_subquery).collect::<Vec<_>>() {
            let (condition, parameters) =
                condition(self, Sql { quotes: sql.quotes || form.is_subquery && is_qualified, ..sql });
            let statement = format!("{} {condition} {suffix}", form.prefix);
            let mark = if self.may_consume { "" } else { READ_ONLY };
            match database.select(&format!("{mark}{statement}"), parameters).await {
                Ok(selected) => {
                    self.form = Some(form);
                    return Ok(selected);
                }
                Err(error) if error.is_retriable() => return Err(error),
                Err(error) if settings.is_masked => causes.push(error.message),
                Err(error) => causes.push(format!("{error} in: {}", statement.trim_end())),
            }
        }
        if self.form.is_none() && settings.query.as_ref().is_some_and(|text| query::has_window(text, sql.dialect)) {
            causes.push(
                "a query with window functions must run as a subquery, or they would see only the new rows: give its \
                 columns unique names and remove table names from query.suffix, or define a view"
                    .to_owned(),
            );
        }
        Err(DataError::new(format!("the query for topic {} failed: {}", self.topic, causes.join("; "))))
    }

    /// Fails unless a row is after the position, and not before the `previous` row of its result.
    pub(super) fn check_order(
        &self,
        settings: &Settings,
        previous: Option<Position>,
        row: Position,
    ) -> Result<(), DataError> {
        let (mode, clock) = (settings.mode, &settings.access.credentials.clock);
        let mut start = self.position.unwrap_or_default();
        if self.has_dates {
            let midnight = |us: i64| clock.moment(clock.shown(us).div_euclid(DAY_US).saturating_mul(DAY_US));
            start.timestamp = start.timestamp.map(midnight);
        }
        let key = |position: Position| {
            (position.timestamp.filter(|_| mode.has_timestamp), position.number.filter(|_| mode.has_number))
        };
        let is_in_order = previous.map_or(key(start) < key(row), |previous| key(previous) <= key(row));
        // The database can order other times differently: local times when clocks change, and SQLite's rounded ones.
        let is_uncertain = || {
            row.timestamp.is_some_and(|us| {
                let offset = |us: i64| clock.shown(us).saturating_sub(us);
                let is_rounded = previous
                    .and_then(|previous| previous.timestamp)
                    .is_some_and(|previous| previous.abs_diff(us) <= 1_000);
                offset(us.saturating_sub(DAY_US)) != offset(us.saturating_add(DAY_US))
                    || is_rounded && matches!(settings.access.url, DatabaseUrl::Sqlite(_))
            })
        };
        if mode.is_bulk() || is_in_order || is_uncertain() {
            return Ok(());
        }
        let columns = self.timestamps.iter().chain(&self.number).map(String::as_str).collect::<Vec<_>>().join(", ");
        Err(DataError::new(format!(
            "the query for topic {} returned a row out of order or a second time, so rows could be lost or repeated: \
             make sure that its result has exactly one column with each of these names, and that its values do not \
             change during the query: {columns}",
            self.topic
        )))
    }

    fn classify(&mut self, columns: &[Column]) {
        self.is_local = is_local(&self.timestamps, columns);
        let is_date = |name: &String| {
            columns.iter().any(|column| column.kind == Kind::Date && column.name.eq_ignore_ascii_case(name))
        };
        self.has_dates = self.timestamps.iter().all(is_date);
    }

    fn base(&self, sql: Sql, settings: &Settings) -> String {
        match &self.table {
            Some(table) => format!("SELECT * FROM {}", sql.table(table)),
            None => settings.query.clone().unwrap_or_default(),
        }
    }

    fn fields(&mut self, settings: &Settings, columns: &mut [Column]) -> Arc<Fields> {
        if self.table.is_none() {
            // An outer join has null in columns that are declared without.
            columns.iter_mut().for_each(|column| column.is_optional = true);
        }
        match &self.fields {
            Some(fields) if fields.are_of(columns) => Arc::clone(fields),
            _ => {
                let name = self.table.as_ref().map(|table| table.name.as_str());
                let fields = Arc::new(Fields::new(name, columns.to_vec(), settings.formats.clone()));
                Arc::clone(self.fields.insert(fields))
            }
        }
    }

    /// Finds the column with growing numbers, and checks that the columns of the position are never null.
    async fn inspect(&mut self, database: &mut Database, sql: Sql, settings: &Settings) -> Result<(), DataError> {
        if self.table.is_none() || settings.mode.is_bulk() {
            return Ok(());
        }
        let columns = database.select(&format!("{} LIMIT 0", self.base(sql, settings)), Vec::new()).await?.columns;
        self.classify(&columns);
        let Some(table) = &self.table else { return Ok(()) };
        let find = |name: &String| columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        if settings.mode.has_number && self.number.is_none() {
            let numbered = columns.iter().find(|column| column.is_numbered).map(|column| column.name.clone());
            let missing =
                || format!("table {table} has no auto-increment column: specify a column in incrementing.column.name");
            self.number = Some(numbered.ok_or_else(|| DataError::new(missing()))?);
        }
        let timestamps = self.timestamps.iter();
        let mut is_dated = !settings.mode.has_timestamp;
        for name in self.number.iter().chain(timestamps.clone()) {
            let column = find(name).ok_or_else(|| DataError::new(format!("table {table} has no column {name}")))?;
            let is_number = self.number.as_ref() == Some(name);
            if settings.validates && is_number && column.is_optional {
                return Err(nullable(table, name));
            }
            is_dated |= !is_number && !column.is_optional;
        }
        match timestamps.clone().next() {
            Some(name) if settings.validates && !is_dated => Err(nullable(table, name)),
            _ => Ok(()),
        }
    }

    /// The partitions that may have the position, in order of preference.
    fn partitions(&self, settings: &Settings) -> Vec<SourceKey> {
        let with_database = |table: &TableName| match &settings.access.url {
            DatabaseUrl::Postgres(url) => Some(position::of_table_in(url.database.as_ref()?, table)),
            _ => None,
        };
        let earlier = self.table.as_ref().map(position::of_table_alone);
        let others = self.table.as_ref().and_then(with_database).into_iter().chain(earlier);
        std::iter::once(self.partition.clone()).chain(others).collect()
    }

    /// Fails if the table has moved to another schema or database, or the connector between tables and a query.
    pub(super) fn check_offsets(&self, settings: &Settings, stored: &Stored) -> Result<(), DataError> {
        let own = self.partitions(settings);
        if stored.iter().any(|(partition, _)| own.contains(partition)) {
            return Ok(());
        }
        let advice = Renamed {
            resume: "restore the previous database, schema, tables or query",
            reset: "all rows are read again, except that rows before timestamp.initial are lost",
        };
        let tables = || renamed::names(stored, "table");
        match &self.table {
            None => advice.check("query", tables()),
            Some(table) if tables().next().is_none() => {
                advice.check(&table.to_string(), renamed::names(stored, "query"))
            }
            Some(table) => {
                let suffix = format!(".{}", table.name);
                advice.check(&table.to_string(), tables().filter(|name| name.ends_with(&suffix)))
            }
        }
    }

    /// The stored position, or that before the first row.
    async fn stored(
        &mut self,
        database: &mut Database,
        settings: &Settings,
        offsets: &dyn OffsetReader,
    ) -> Result<Position, DataError> {
        for partition in self.partitions(settings) {
            if let Some(stored) = offsets.offset(&partition).await? {
                let position = Position::read(&stored);
                if Position::is_foreign(&stored) && settings.mode.has_timestamp && !self.is_local {
                    return self.adopted(database, settings, position).await;
                }
                return Ok(position);
            }
        }
        let initial = match settings.initial_ms {
            Some(-1) if self.is_local => Some(now(database, settings, true).await?),
            Some(-1) => Some(time::wall_clock_ms() * 1_000),
            initial => initial.map(|ms| ms.saturating_mul(1_000)),
        };
        Ok(Position { number: None, timestamp: initial.filter(|_| settings.mode.has_timestamp) })
    }

    /// A position that Java may have stored. It has the time that MySQL's server shows, so the rows with a time tell
    /// whose it is. If they do not, rows come twice rather than never.
    async fn adopted(
        &mut self,
        database: &mut Database,
        settings: &Settings,
        position: Position,
    ) -> Result<Position, DataError> {
        let sql = Sql { dialect: database.dialect(), quotes: settings.access.quotes };
        let Some(ours) = position.timestamp else { return Ok(position) };
        if sql.dialect != Dialect::Mysql || !settings.access.credentials.clock.is_utc() {
            return Ok(position);
        }
        let moment = "SELECT CAST(CONVERT_TZ(?1, @@global.time_zone, '+00:00') AS DATETIME(6))";
        let Some(Cell::Timestamp(javas)) = first(database, moment, Cell::Timestamp(ours)).await? else {
            return Ok(position);
        };
        if javas == ours {
            return Ok(position);
        }
        let mut has = [false; 2];
        for (has, us) in has.iter_mut().zip([ours, javas]) {
            let condition = |reader: &Self, sql: Sql| {
                (format!("{} = {}", changed(sql, &reader.timestamps), sql.place(1)), vec![Cell::Timestamp(us)])
            };
            let mut rows = self.select(database, settings, condition, "LIMIT 1").await?.rows;
            while rows.next().await.transpose()?.is_some() {
                *has = true;
            }
        }
        let timestamp = match has {
            [true, false] => ours,
            [false, true] => javas,
            _ => ours.min(javas),
        };
        tracing::info!(
            topic = self.topic,
            ours,
            javas,
            timestamp,
            "resuming from an offset stored by another connector"
        );
        Ok(Position { timestamp: Some(timestamp), ..position })
    }

    /// The condition for the rows in a range, their order, and its values.
    fn condition(&self, sql: Sql, settings: &Settings, range: Range, order: Order) -> (String, Vec<Cell>) {
        let Range { after, last, until } = range;
        let clock = &settings.access.credentials.clock;
        // The column under a cast can be text. With a typed parameter, SQLite compares numbers, as MySQL always does,
        // and PostgreSQL rejects the comparison, so that the query becomes a subquery.
        let has_cast = settings.query.as_ref().is_some_and(|text| query::has_cast(text, sql.dialect));
        let number = self.number.as_ref().map(|number| sql.name(number));
        let changed = until.map(|_| changed(sql, &self.timestamps));
        let (mut terms, mut values) = (Vec::new(), Vec::new());
        let mut place = |value| {
            values.push(value);
            sql.place(values.len())
        };
        for (position, strict, operator) in [(Some(after), ">", ">"), (last, "<", "<=")] {
            let Some(mut position) = position else { continue };
            // A number only orders the rows that have the same time.
            position.number = position.number.filter(|_| changed.is_none() || position.timestamp.is_some());
            let time = position.timestamp.map(|us| match i32::try_from(clock.shown(us).div_euclid(DAY_US)) {
                // A date does not equal the start of its day if daylight saving time skips midnight.
                Ok(days) if self.has_dates && position.number.is_some() && us != i64::MIN => Cell::Date(days),
                _ => Cell::Timestamp(us),
            });
            // Without a number, every 64-bit integer matches. The cast allows for a narrower column.
            let by_number = number.as_ref().map(|number| {
                let id = place(Cell::Whole(position.number.unwrap_or(i64::MIN)));
                let is_typed = (has_cast || position.number.is_none()) && sql.dialect != Dialect::Mysql;
                let id = if is_typed { format!("CAST({id} AS bigint)") } else { id };
                (number, format!("{number} {} {id}", if position.number.is_some() { operator } else { ">=" }))
            });
            match (&changed, time, by_number) {
                (None, _, by_number) => terms.extend(by_number.map(|(_, term)| term)),
                (Some(changed), Some(time), None) => terms.push(format!("{changed} {operator} {}", place(time))),
                (Some(changed), Some(time), Some((_, term))) => {
                    let time = place(time);
                    terms.push(format!("(({changed} = {time} AND {term}) OR {changed} {strict} {time})"));
                }
                (Some(changed), None, by_number) => {
                    // This selects all rows, but lets PostgreSQL reject a column of the wrong type.
                    terms.extend(by_number.map(|(number, term)| format!("({term} OR {number} IS NULL)")));
                    // MySQL's zero date is not a time, and so is treated like null.
                    terms.extend((sql.dialect == Dialect::Mysql).then(|| format!("{changed} >= '0001-01-01'")));
                }
            }
        }
        if let (Some(changed), Some(until)) = (&changed, until) {
            terms.push(format!("{changed} < {}", place(Cell::Timestamp(until))));
        }
        let columns: Vec<String> = changed.into_iter().chain(number).collect();
        let order = match order {
            Order::Ascending => format!(" ORDER BY {} ASC", columns.join(", ")),
            Order::Descending => format!(" ORDER BY {} DESC", columns.join(" DESC, ")),
            Order::Any => String::new(),
        };
        (terms.join(" AND ") + &order, values)
    }

    /// The position of a row.
    pub(super) fn position_of(
        &self,
        settings: &Settings,
        fields: &Fields,
        row: &[Cell],
    ) -> Result<Position, DataError> {
        let cell = |name: &String| fields.place(name).and_then(|place| row.get(place));
        let number = match &self.number {
            None => None,
            Some(name) => {
                let number = match cell(name) {
                    Some(Cell::Whole(number)) => Some(*number),
                    Some(Cell::Decimal(number)) => whole_number(number),
                    _ => None,
                };
                Some(number.ok_or_else(|| DataError::new(format!("column {name} does not contain a 64-bit integer")))?)
            }
        };
        let mut timestamps = self.timestamps.iter().filter_map(cell);
        let timestamp = timestamps.find_map(|cell| match cell {
            // SQLite compares times after rounding them to milliseconds.
            Cell::Timestamp(us) if matches!(settings.access.url, DatabaseUrl::Sqlite(_)) && *us != i64::MIN => {
                Some(us.saturating_add(500).div_euclid(1_000).saturating_mul(1_000))
            }
            Cell::Timestamp(us) => Some(*us),
            Cell::Date(days) => Some(settings.access.credentials.clock.moment(i64::from(*days).saturating_mul(DAY_US))),
            _ => None,
        });
        if settings.mode.has_timestamp && timestamp.is_none() {
            let names = self.timestamps.join(", ");
            return Err(DataError::new(format!("none of the columns {names} contains a timestamp")));
        }
        Ok(Position { number, timestamp })
    }
}

fn nullable(table: &TableName, name: &str) -> DataError {
    DataError::new(format!(
        "column {name} of table {table} may be null, and rows with null are never read: declare it NOT NULL, or set validate.non.null=false and lose those rows"
    ))
}

/// The time of a row's last change. SQLite has it as milliseconds or as text.
fn changed(sql: Sql, columns: &[String]) -> String {
    let names: Vec<String> = columns.iter().map(|name| sql.name(name)).collect();
    let first = if names.len() == 1 { names.concat() } else { format!("COALESCE({})", names.join(",")) };
    match sql.dialect {
        Dialect::Postgres | Dialect::Mysql => first,
        Dialect::Sqlite => format!(
            "(CASE typeof({first}) WHEN 'text' THEN CAST(round((julianday({first}) - 2440587.5) * 86400000.0) AS INTEGER) ELSE {first} END)"
        ),
    }
}

/// Whether the first column with the time of a row's last change has the time of the server's clock.
fn is_local(timestamps: &[String], columns: &[Column]) -> bool {
    timestamps
        .first()
        .is_some_and(|name| columns.iter().any(|column| column.is_local && column.name.eq_ignore_ascii_case(name)))
}

/// The first value that a query with one parameter finds.
async fn first(database: &mut Database, sql: &str, parameter: Cell) -> Result<Option<Cell>, DataError> {
    let mut rows = database.select(sql, vec![parameter]).await?.rows;
    let mut found = None;
    while let Some(row) = rows.next().await {
        found = found.or(row?.into_iter().next());
    }
    Ok(found)
}

/// The present by the clock of the database, in microseconds since 1970: in UTC, or in the time zone of the server.
async fn now(database: &mut Database, settings: &Settings, is_local: bool) -> Result<i64, DataError> {
    if database.dialect() == Dialect::Mysql && !settings.access.credentials.clock.is_utc() {
        // The clock of the columns, which the connection reads in their time zone.
        if let Some(Cell::Timestamp(now)) =
            first(database, "SELECT SYSDATE(6) FROM DUAL WHERE ?1 = 1", Cell::Whole(1)).await?
        {
            return Ok(now);
        }
    }
    let sql = match database.dialect() {
        Dialect::Sqlite => return Ok(time::wall_clock_ms() * 1_000),
        Dialect::Postgres => "SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint",
        // The session is in UTC, and CURRENT_TIMESTAMP of others in the time zone of the server.
        Dialect::Mysql if is_local => {
            "SELECT CAST(UNIX_TIMESTAMP(COALESCE(CONVERT_TZ(SYSDATE(6), '+00:00', @@global.time_zone), SYSDATE(6))) * 1000000 AS SIGNED)"
        }
        Dialect::Mysql => "SELECT CAST(UNIX_TIMESTAMP(SYSDATE(6)) * 1000000 AS SIGNED)",
    };
    let rows = database.texts(sql, Vec::new()).await?;
    let now = rows.into_iter().flatten().next().and_then(|now| now.parse().ok());
    now.ok_or_else(|| DataError::new("the database did not return its current time"))
}

//! [`States`]: the last insert of each connector, partition and table, stored in ClickHouse Keeper.
//!
//! The table has the columns that ClickHouse's Java connector uses, and three kinds of rows:
//!
//! | row | `key` | `state` |
//! |---|---|---|
//! | own | `TOPIC-PARTITION/DATABASE.TABLE/CONNECTOR` | phase, committed offset and token prefix |
//! | rejections | `rejected/` and the key of the own row | token prefix and ranges of offsets |
//! | legacy: from the Java connector or an earlier release; only read | `TOPIC-PARTITION` | phase |

use ottla_connect_api::DataError;
use ottla_env::random;
use serde_json::Value as Json;
use uuid::Uuid;

use super::client::{Client, literal, quoted};
use super::rejections::Rejections;
use super::settings::{StateTable, TableName};

const BEFORE: &str = "BEFORE_PROCESSING";
const AFTER: &str = "AFTER_PROCESSING";

/// A topic and the number of a partition.
pub(super) type Place = (String, i32);

/// The offsets of an insert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Range {
    pub(super) first: i64,
    pub(super) last: i64,
}

/// The last insert of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct State {
    pub(super) range: Range,
    /// Whether the server has acknowledged it.
    pub(super) is_done: bool,
    /// An offset that the group has committed. No crash causes records below it to be read again.
    pub(super) committed: i64,
    /// Distinguishes the tokens of this state from those of other connectors, and of a state that was deleted.
    token_prefix: String,
}

/// A deduplication token that no other insert has.
pub(super) fn unique_token() -> String {
    Uuid::from_bytes(random::uuid_v4()).to_string()
}

impl State {
    /// The state before the first insert.
    fn initial() -> Self {
        Self { range: Range { first: -1, last: -1 }, is_done: true, committed: 0, token_prefix: unique_token() }
    }

    fn parse(key: &str, row: &[Json]) -> Option<Self> {
        let [Json::String(first), Json::String(last), Json::String(state)] = row else { return None };
        let range = Range { first: first.parse().ok()?, last: last.parse().ok()? };
        let (phase, committed, prefix) = match state.split(' ').collect::<Vec<_>>()[..] {
            [phase] => (phase, 0, key),
            [phase, committed, prefix] => (phase, committed.parse().ok()?, prefix),
            _ => return None,
        };
        Some(Self { range, is_done: phase == AFTER, committed, token_prefix: prefix.to_owned() })
    }

    /// The deduplication token of the insert.
    pub(super) fn token(&self) -> String {
        format!("{}-{}-{}", self.token_prefix, self.range.first, self.range.last)
    }
}

fn legacy_key((topic, partition): &Place) -> String {
    format!("{topic}-{partition}")
}

/// Reads and writes the states of one connector.
#[derive(Debug)]
pub(super) struct States {
    table: StateTable,
    /// Whether the table is there.
    exists: bool,
}

impl States {
    pub(super) fn new(table: StateTable) -> Self {
        Self { table, exists: false }
    }

    fn key(&self, place: &Place, target: &TableName) -> String {
        format!("{}/{}.{}/{}", legacy_key(place), target.database, target.table, self.table.connector)
    }

    /// Creates the table if it is missing.
    pub(super) async fn prepare(&mut self, client: &mut Client) -> Result<(), DataError> {
        if self.exists {
            return Ok(());
        }
        client.insert_settings().await?;
        let StateTable { name, path, cluster, .. } = &self.table;
        // CREATE TABLE IF NOT EXISTS needs its privilege even if the table exists.
        if client.rows(&format!("EXISTS TABLE {}", name.quoted())).await?.concat() != [Json::from(1)] {
            let cluster = cluster.as_ref().map(|cluster| format!(" ON CLUSTER {}", quoted(cluster)));
            let statement = format!(
                "CREATE TABLE IF NOT EXISTS {}{} (`key` String, minOffset BIGINT, maxOffset BIGINT, state String) ENGINE=KeeperMap({}) PRIMARY KEY `key`",
                name.quoted(),
                cluster.unwrap_or_default(),
                literal(path)
            );
            client.run(&statement).await?;
        }
        self.exists = true;
        Ok(())
    }

    async fn row(&self, client: &Client, key: &str) -> Result<Option<State>, DataError> {
        let name = self.table.name.quoted();
        // Numbers are texts, as some servers write them.
        let columns = "toString(minOffset), toString(maxOffset), state";
        let rows = client.rows(&format!("SELECT {columns} FROM {name} WHERE `key` = {}", literal(key))).await?;
        let invalid = || DataError::new(format!("the row {key} of {name} is not a valid state"));
        rows.first().map(|row| State::parse(key, row).ok_or_else(invalid)).transpose()
    }

    /// Reads the state of a partition whose next record has this offset. `has_committed` says whether the group has
    /// committed any record of the partition.
    pub(super) async fn read(
        &self,
        client: &Client,
        (place, target): (&Place, &TableName),
        offset: i64,
        has_committed: bool,
    ) -> Result<State, DataError> {
        if let Some(own) = self.row(client, &self.key(place, target)).await? {
            return Ok(own);
        }
        let key = legacy_key(place);
        let Some(legacy) = self.row(client, &key).await?.filter(|legacy| offset <= legacy.range.last) else {
            return Ok(State::initial());
        };
        let last = legacy.range.last;
        if !has_committed && !self.table.tolerates_mismatch {
            return Err(DataError::new(format!(
                "{} has a state for {key} up to offset {last} that may belong to another connector. To insert all \
                 records, give this connector its own zkDatabase and zkPath. {}",
                self.table.name.quoted(),
                skipping(last)
            )));
        }
        tracing::warn!(key, offset, last, "continuing from a state without a connector name; its records are skipped");
        Ok(legacy)
    }

    /// Fails if a record is read again for another reason than a crash: the table may not contain it.
    pub(super) fn check(
        &self,
        (place, target): (&Place, &TableName),
        state: &State,
        offset: i64,
    ) -> Result<(), DataError> {
        if offset >= state.committed || self.table.tolerates_mismatch {
            return Ok(());
        }
        let legacy = legacy_key(place);
        Err(DataError::new(format!(
            "{legacy} is read from offset {offset} although offset {} was committed: the offsets were reset or the \
             topic was recreated. To insert these records, even if that duplicates rows, run \"DELETE FROM {} WHERE \
             `key` IN ({}, {})\" and restart the task. {}",
            state.committed,
            self.table.name.quoted(),
            literal(&self.key(place, target)),
            literal(&legacy),
            skipping(state.range.last)
        )))
    }

    /// Reads the rejections that belong to a state, and not to one that was deleted.
    pub(super) async fn rejections(
        &self,
        client: &Client,
        (place, target): (&Place, &TableName),
        state: &State,
    ) -> Result<Rejections, DataError> {
        let (name, key) = (self.table.name.quoted(), self.rejections_key(place, target));
        let row = client.rows(&format!("SELECT state FROM {name} WHERE `key` = {key}")).await?.concat();
        let text = row.first().and_then(|text| text.as_str()?.strip_prefix(state.token_prefix.as_str()));
        Rejections::parse(text.unwrap_or_default())
            .ok_or_else(|| DataError::new(format!("the row {key} of {name} is not valid")))
    }

    /// Rejections have their own row, because earlier releases cannot parse a state with more fields.
    pub(super) async fn write_rejections(
        &self,
        client: &Client,
        (place, target): (&Place, &TableName),
        state: &State,
        rejections: &Rejections,
    ) -> Result<(), DataError> {
        let key = self.rejections_key(place, target);
        let text = literal(&format!("{}{}", state.token_prefix, rejections.text()));
        client.insert_values(&self.table.name, format!("({key}, -1, -1, {text})")).await
    }

    fn rejections_key(&self, place: &Place, target: &TableName) -> String {
        literal(&format!("rejected/{}", self.key(place, target)))
    }

    /// Writes the state of a partition.
    pub(super) async fn write(
        &self,
        client: &Client,
        (place, target): (&Place, &TableName),
        state: &State,
    ) -> Result<(), DataError> {
        let State { range: Range { first, last }, is_done, committed, token_prefix } = state;
        let phase = if *is_done { AFTER } else { BEFORE };
        let statement = format!(
            "INSERT INTO {} VALUES ({}, {first}, {last}, {})",
            self.table.name.quoted(),
            literal(&self.key(place, target)),
            literal(&format!("{phase} {committed} {token_prefix}"))
        );
        client.run(&statement).await
    }
}

fn skipping(last: i64) -> String {
    format!(
        "tolerateStateMismatch=true skips the records up to offset {last}: those that are not in the table are lost"
    )
}

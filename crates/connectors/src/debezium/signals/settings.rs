//! [`SignalSettings`]: where signals come from, and how incremental snapshots read tables.

use std::path::PathBuf;
use std::time::Duration;

use ottla_connect_api::config::{Config, InvalidConfig};

use super::super::names::TableId;
use super::super::settings::{duration, text};
use super::progress::table_id;
use super::properties as p;
use super::topic::SignalTopic;

/// Where signals come from, and how incremental snapshots read tables.
#[derive(Debug, Clone)]
pub(crate) struct SignalSettings {
    /// The table with signals and watermarks.
    pub(crate) table: Option<TableId>,
    /// Whether rows of the table are signals.
    pub(super) reads_table: bool,
    pub(super) file: Option<PathBuf>,
    pub(super) topic: Option<SignalTopic>,
    pub(super) poll_interval: Duration,
    /// The rows of a chunk.
    pub(super) chunk_size: usize,
    /// Whether the end of a chunk deletes the watermark before it.
    pub(super) deletes: bool,
    /// Whether the signal table gets no watermarks.
    pub(crate) is_read_only: bool,
}

impl SignalSettings {
    pub(crate) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let channels = config.list(&p::CHANNELS)?;
        let has = |name: &str| channels.iter().any(|channel| channel.trim() == name);
        let table = text(config, &p::TABLE)?.map(|name| {
            let cause = "must specify exactly one table, qualified with its schema or database";
            let id = table_id(name.trim()).filter(|id| !id.table.contains(','));
            id.ok_or_else(|| config.invalid(&p::TABLE, cause))
        });
        Ok(Self {
            table: table.transpose()?,
            reads_table: has("source"),
            file: has("file").then(|| config.string(&p::FILE).map(PathBuf::from)).transpose()?,
            topic: has("kafka").then(|| SignalTopic::new(config)).transpose()?,
            poll_interval: duration(config, &p::POLL_INTERVAL)?,
            chunk_size: usize::try_from(config.int(&p::CHUNK_SIZE)?).unwrap_or(1),
            deletes: config.string(&p::WATERMARKS)?.eq_ignore_ascii_case("insert_delete"),
            is_read_only: config.boolean(&p::READ_ONLY)?,
        })
    }

    /// Whether a table has the signals of the connector.
    pub(crate) fn is_table(&self, id: &TableId) -> bool {
        self.table.as_ref() == Some(id)
    }
}

/// The files that a configuration names.
pub(crate) fn files(config: &Config) -> Vec<String> {
    SignalSettings::new(config)
        .ok()
        .and_then(|settings| settings.file)
        .map(|file| file.display().to_string())
        .into_iter()
        .collect()
}

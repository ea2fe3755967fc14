//! [`Settings`]: what the properties of a task ask for.

use std::time::Duration;

use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_object_store::ObjectStoreConfig;

use super::super::format::Format;
use super::super::properties as sink;
use super::super::store::s3;
use super::properties::{BATCH_SIZE, OFFSETS_RETENTION, POLL_INTERVAL, SKIP_UNEXPECTED};

/// The properties that the connector gives its tasks: the number of a task, and how many there are.
pub(super) const INDEX: &str = "task.index";
pub(super) const COUNT: &str = "task.count";

/// What the properties ask for.
#[derive(Debug, Clone)]
pub(in super::super) struct Settings {
    pub(super) store: ObjectStoreConfig,
    pub(super) format: Format,
    pub(super) topics_dir: String,
    /// The bucket and `topics.dir`, as offsets name them.
    pub(super) location: String,
    pub(super) file_delim: String,
    pub(super) batch_size: usize,
    pub(super) poll_interval: Duration,
    pub(super) offsets_retention: Option<Duration>,
    pub(super) skips_unexpected: bool,
    index: u64,
    count: u64,
}

impl Settings {
    pub(in super::super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let number = |name: &str, default| config.0.get(name).and_then(|text| text.parse().ok()).unwrap_or(default);
        let topics_dir = config.string(&sink::TOPICS_DIR)?.trim_matches('/').to_owned();
        Ok(Self {
            store: s3(config)?,
            format: Format::new(config, &sink::FORMAT, &sink::S3_COMPRESSION, &sink::S3_COMPRESSION_LEVEL)?,
            location: format!("{}/{topics_dir}", config.string(&sink::S3_BUCKET)?),
            topics_dir,
            file_delim: config.string(&sink::FILE_DELIM)?,
            batch_size: usize::try_from(config.int(&BATCH_SIZE)?).unwrap_or(1),
            poll_interval: Duration::from_millis(config.long(&POLL_INTERVAL)?.unsigned_abs()),
            offsets_retention: u64::try_from(config.long(&OFFSETS_RETENTION)?).ok().map(Duration::from_millis),
            skips_unexpected: config.boolean(&SKIP_UNEXPECTED)?,
            index: number(INDEX, 0),
            count: number(COUNT, 1),
        })
    }

    /// Whether the task reads a partition.
    pub(super) fn has(&self, partition: i32) -> bool {
        u64::from(partition.unsigned_abs()) % self.count.max(1) == self.index
    }
}

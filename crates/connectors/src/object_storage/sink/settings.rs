//! [`Settings`]: what the properties of either connector ask for.

use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_object_store::ObjectStoreConfig;
use ottla_object_store::path::Path;

use super::super::ObjectSink;
use super::super::format::Format;
use super::super::properties as keys;
use super::super::store::{gcs, s3};
use super::super::view::View;
use super::partitioner::Partitioner;
use super::rotation::Rotation;

/// The property of all connectors that says whether records may fail.
const TOLERANCE: &str = "errors.tolerance";

/// What the properties of either connector ask for.
#[derive(Debug, Clone)]
pub(in super::super) struct Settings {
    pub(in super::super) store: ObjectStoreConfig,
    pub(super) connector: String,
    pub(super) names: Names,
    pub(super) partitioner: Partitioner,
    pub(super) rotation: Rotation,
    pub(super) on_null: OnNull,
    /// Whether a file may be overwritten without knowing its origin.
    pub(super) overwrites_unknown: bool,
    /// The files for each part of a record.
    pub(super) views: Vec<(View, Format)>,
    pub(super) retry_backoff: Duration,
}

/// How files are named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Names {
    pub(super) topics_dir: String,
    pub(super) directory_delim: String,
    pub(super) file_delim: String,
    pub(super) offset_width: usize,
}

/// What happens to records without a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum OnNull {
    Ignore {
        /// Whether the worker hears of them.
        reports: bool,
    },
    Fail,
    /// Their keys go to files in this directory.
    Write(String),
}

impl Names {
    /// The path of a file without its ending: `topics/orders/partition=0/orders+0+0000000012`.
    pub(super) fn file(&self, topic: &str, partition: i32, directory: &str, first_offset: i64) -> String {
        let Self { topics_dir, directory_delim, file_delim, offset_width } = self;
        let root = if topics_dir.trim().is_empty() { String::new() } else { format!("{topics_dir}{directory_delim}") };
        format!(
            "{root}{topic}{directory_delim}{directory}{directory_delim}{topic}{file_delim}{partition}{file_delim}{first_offset:0offset_width$}"
        )
    }
}

fn on_null(config: &Config) -> Result<OnNull, InvalidConfig> {
    let is_tolerant = config.0.get(TOLERANCE).is_some_and(|all| all.trim().eq_ignore_ascii_case("all"));
    Ok(match config.string(&keys::NULL_VALUES)?.to_ascii_lowercase().as_str() {
        "ignore" => OnNull::Ignore { reports: is_tolerant && config.boolean(&keys::REPORT_NULL)? },
        "write" if !config.boolean(&keys::STORE_KEYS)? => {
            return Err(config.invalid(&keys::NULL_VALUES, "without store.kafka.keys=true there is nothing to write"));
        }
        "write" => OnNull::Write(config.string(&keys::TOMBSTONES)?),
        _ => OnNull::Fail,
    })
}

impl Settings {
    pub(in super::super) fn new(sink: ObjectSink, config: &Config) -> Result<Self, InvalidConfig> {
        let (store, compression, level) = match sink {
            ObjectSink::S3 => (s3(config)?, keys::S3_COMPRESSION, keys::S3_COMPRESSION_LEVEL),
            ObjectSink::Gcs => (gcs(config)?, keys::GCS_COMPRESSION, keys::GCS_COMPRESSION_LEVEL),
        };
        let format = |key: &ConfigKey| Format::new(config, key, &compression, &level);
        let mut views = vec![(View::Value, format(&keys::FORMAT)?)];
        if config.boolean(&keys::STORE_KEYS)? {
            views.push((View::Key, format(&keys::KEYS_FORMAT)?));
        }
        if config.boolean(&keys::STORE_HEADERS)? {
            views.push((View::Headers, format(&keys::HEADERS_FORMAT)?));
        }
        let names = Names {
            topics_dir: config.string(&keys::TOPICS_DIR)?,
            directory_delim: config.string(&keys::DIRECTORY_DELIM)?,
            file_delim: config.string(&keys::FILE_DELIM)?,
            offset_width: usize::try_from(config.int(&keys::OFFSET_WIDTH)?).unwrap_or_default(),
        };
        Path::parse(names.file("topic", 0, "partition", 0))
            .map_err(|error| config.invalid(&keys::TOPICS_DIR, error.to_string()))?;
        let partitioner = Partitioner::new(config, sink == ObjectSink::S3)?;
        Ok(Self {
            store,
            connector: config.0.get("name").cloned().unwrap_or_default(),
            names,
            rotation: Rotation::new(config, partitioner.goes_by_time())?,
            partitioner,
            on_null: on_null(config)?,
            overwrites_unknown: config.boolean(&keys::OVERWRITE_UNKNOWN)?,
            views,
            retry_backoff: Duration::from_millis(config.long(&keys::RETRY_BACKOFF)?.unsigned_abs()),
        })
    }
}

//! `FileStreamSourceConnector` and `FileStreamSinkConnector`: the lines of a file as the values of a topic, and back.
//!
//! Without the property `file` they read standard input and write standard output of the worker.

mod input;
mod lines;
mod properties;
mod sink;
mod source;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey};
use ottla_connect_api::connector::{Connector, Direction, OffsetReader, Plugin, SameTasks, SourceTask};
use ottla_connect_api::sink::Sink;

use crate::renamed::Stored;
use properties::{BATCH_SIZE, SINK_FILE, SOURCE_FILE, TOPIC};

/// The path in the property `file`, if there is one.
fn path(config: &Config, key: &ConfigKey) -> Option<String> {
    config.get(key).filter(|path| !path.is_empty()).map(str::to_owned)
}

/// `org.apache.kafka.connect.file.FileStreamSourceConnector`.
#[derive(Debug)]
pub struct FileStreamSource;

impl Plugin for FileStreamSource {
    fn class(&self) -> &'static str {
        "org.apache.kafka.connect.file.FileStreamSourceConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &[SOURCE_FILE, TOPIC, BATCH_SIZE]
    }

    fn files(&self, config: &Config) -> Vec<String> {
        path(config, &SOURCE_FILE).into_iter().collect()
    }

    /// Standard input has no positions.
    fn exactly_once(&self, config: &Config) -> Option<bool> {
        Some(path(config, &SOURCE_FILE).is_some())
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(SameTasks::one(config)))
    }

    fn check_offsets(&self, task: &Config, stored: &Stored) -> Result<(), DataError> {
        source::check_offsets(task, stored)
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        source::task(&config, offsets)
    }
}

/// `org.apache.kafka.connect.file.FileStreamSinkConnector`.
#[derive(Debug)]
pub struct FileStreamSink;

impl Plugin for FileStreamSink {
    fn class(&self) -> &'static str {
        "org.apache.kafka.connect.file.FileStreamSinkConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &[SINK_FILE]
    }

    fn files(&self, config: &Config) -> Vec<String> {
        path(config, &SINK_FILE).into_iter().collect()
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(sink::FileSink::new(path(&config, &SINK_FILE))))
    }
}

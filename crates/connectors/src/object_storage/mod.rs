//! Records of topics into files of an object store, with the properties, names and formats of Confluent's connectors
//! for S3 and Google Cloud Storage, and back.
//!
//! `sink` writes files, and `source` reads them. Both know their `format`.

mod format;
mod properties;
mod sink;
mod source;
mod store;
mod view;

use std::sync::Arc;

use futures_util::StreamExt as _;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Connector, Direction, OffsetReader, Plugin, SameTasks, SourceTask};
use ottla_connect_api::sink::Sink;
use ottla_connect_api::{DataError, Work};
use ottla_env::time;
use ottla_object_store::open;
use ottla_object_store::path::Path;

use crate::login;
use crate::renamed::Stored;
use sink::{ObjectTask, Settings};
use source::ObjectSourceTask;
use source::connector::Divided;

/// A directory without files.
const NOWHERE: &str = "ottla-login";
/// What S3 answers to a login that it does not know. Users who may write files may not be allowed to list them, which
/// is another answer.
const UNKNOWN: [&str; 2] = ["InvalidAccessKeyId", "SignatureDoesNotMatch"];

/// A connector that writes files into an object store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectSink {
    /// `io.confluent.connect.s3.S3SinkConnector`.
    S3,
    /// `io.confluent.connect.gcs.GcsSinkConnector`.
    Gcs,
}

impl Plugin for ObjectSink {
    fn class(&self) -> &'static str {
        match self {
            Self::S3 => "io.confluent.connect.s3.S3SinkConnector",
            Self::Gcs => "io.confluent.connect.gcs.GcsSinkConnector",
        }
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        match self {
            Self::S3 => properties::S3,
            Self::Gcs => properties::GCS,
        }
    }

    fn unserved(&self) -> &'static [Unserved] {
        properties::UNSERVED
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        config.check_together(self.properties(), |config| Settings::new(*self, config))
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(async move {
            let (Self::S3, Ok(settings)) = (self, Settings::new(*self, config)) else { return Vec::new() };
            let Ok(store) = open(&settings.store) else { return Vec::new() };
            let mut listed = store.list(Some(&Path::from(NOWHERE)));
            let Ok(Some(Err(error))) = time::timeout(login::PATIENCE, listed.next()).await else { return Vec::new() };
            let error = format!("{error:?}");
            let refused = UNKNOWN.iter().find(|code| error.contains(**code));
            let refused = refused.map(|code| format!("the object store rejected the credentials: {code}"));
            refused.map(|cause| config.invalid(&properties::S3_BUCKET, cause)).into_iter().collect()
        })
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Settings::new(*self, &config)?;
        let compatibility = config.string(&properties::SCHEMA_COMPATIBILITY)?;
        if !compatibility.eq_ignore_ascii_case("NONE") {
            tracing::warn!(
                "schema.compatibility={compatibility} has no effect: each file contains records of a single schema"
            );
        }
        Ok(Box::new(SameTasks::many(config)))
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(ObjectTask::new(Settings::new(*self, &config)?)?))
    }

    fn files(&self, config: &Config) -> Vec<String> {
        crate::local_files::named(config, &[&properties::GCS_CREDENTIALS_PATH])
    }
}

/// `io.confluent.connect.s3.source.S3SourceConnector`.
#[derive(Debug)]
pub struct ObjectSource;

impl Plugin for ObjectSource {
    fn class(&self) -> &'static str {
        "io.confluent.connect.s3.source.S3SourceConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        source::properties::ALL
    }

    fn unserved(&self) -> &'static [Unserved] {
        properties::UNSERVED_BY_SOURCE
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        config.check_together(source::properties::ALL, source::Settings::new)
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        source::Settings::new(&config)?;
        Ok(Box::new(Divided(config)))
    }

    fn check_offsets(&self, task: &Config, stored: &Stored) -> Result<(), DataError> {
        source::check_offsets(task, stored)
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        Ok(Box::new(ObjectSourceTask::new(source::Settings::new(&config)?, offsets)?))
    }
}

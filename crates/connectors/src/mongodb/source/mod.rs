//! `MongoSourceConnector`: the events of change streams as records.

mod avro;
mod capture;
mod copy;
mod events;
mod format;
mod fragments;
mod infer;
pub(super) mod properties;
mod settings;
mod stream;
#[cfg(test)]
mod tests;
mod topic;
mod value;

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_connect_api::connector::{OffsetReader, SourceTask};

use crate::capture_task::CaptureTask;
use crate::renamed::{self, Renamed, Stored};
use capture::capture;
use settings::Settings;

/// What is wrong with the properties together.
pub(super) fn check(config: &Config) -> Vec<InvalidConfig> {
    config.check_together(&properties::ALL, Settings::new)
}

/// Fails if the hosts, the database, the collection or `offset.partition.name` have changed.
pub(super) fn check_offsets(config: &Config, stored: &Stored) -> Result<(), DataError> {
    let advice = Renamed {
        resume: "set offset.partition.name to the stored name if the replica set is the same",
        reset: "changes since the stored offset are lost; startup.mode=copy_existing copies only the current documents",
    };
    let partition = Settings::new(config)?.partition;
    advice.check(partition.get("ns").and_then(|name| name.as_str()).unwrap_or_default(), renamed::names(stored, "ns"))
}

/// Makes the only task of a connector.
pub(super) fn task(config: &Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
    let settings = Settings::new(config)?;
    let (partition, max_batch) = (settings.partition.clone(), settings.max_batch);
    Ok(Box::new(CaptureTask::new(partition, max_batch, |output| Box::pin(capture(settings, offsets, output)))))
}

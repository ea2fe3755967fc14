//! `DatagenConnector`: records with example data. It takes the configurations of Confluent's connector of this name.
//!
//! `quickstart` names a schema in the box. `schema.string` and `schema.filename` have any Avro schema, as `plan`
//! describes.

mod pattern;
mod plan;
mod properties;
mod random;
mod settings;
mod source;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_connect_api::connector::{Connector, Direction, NumberedTasks, OffsetReader, Plugin, SourceTask};

use properties::{QUICKSTART, SCHEMA, SCHEMA_FILE};
pub(crate) use settings::is_record_schema;
use settings::{Settings, TASK_ID, plan};
use source::Generator;

/// `io.confluent.kafka.connect.datagen.DatagenConnector`.
#[derive(Debug)]
pub struct Datagen;

impl Plugin for Datagen {
    fn class(&self) -> &'static str {
        "io.confluent.kafka.connect.datagen.DatagenConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        properties::ALL
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        let is_given = |key: &&ConfigKey| config.get(key).is_some_and(|value| !value.trim().is_empty());
        let given: Vec<_> = [&QUICKSTART, &SCHEMA, &SCHEMA_FILE].into_iter().filter(is_given).collect();
        match given.as_slice() {
            [key] if key.name == SCHEMA_FILE.name => Vec::new(),
            [key] => plan(config).err().map(|e| config.invalid(key, e.message)).into_iter().collect(),
            _ => vec![config.invalid(&QUICKSTART, "one of quickstart, schema.string and schema.filename is required")],
        }
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(NumberedTasks::new(config, TASK_ID)))
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        Ok(Box::new(Generator::new(Settings::new(&config)?, offsets)))
    }

    fn files(&self, config: &Config) -> Vec<String> {
        crate::local_files::named(config, &[&SCHEMA_FILE])
    }
}

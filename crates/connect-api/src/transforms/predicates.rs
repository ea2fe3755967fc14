//! The predicates, which say to which records a transformation applies.

use ottla_pattern::java::Pattern;

use super::fields::is_null;
use super::regex_router::whole;
use crate::config::{Config, ConfigKey, ConfigType, Importance, InvalidConfig, Valid};
use crate::data::Record;
use crate::{DataError, Predicate};

const NAME: ConfigKey = ConfigKey {
    name: "name",
    kind: ConfigType::String,
    default: None,
    valid: Valid::NotEmpty,
    importance: Importance::Medium,
    doc: "The name of the header.",
};

const PATTERN: ConfigKey = ConfigKey {
    name: "pattern",
    valid: Valid::Regex,
    doc: "The regular expression to match against the entire topic name.",
    ..NAME
};

pub(super) const HEADER_PROPERTIES: &[ConfigKey] = &[NAME];

pub(super) const TOPIC_PROPERTIES: &[ConfigKey] = &[PATTERN];

/// Whether a record has a header of a name.
#[derive(Debug)]
pub(super) struct HasHeaderKey {
    name: String,
}

impl HasHeaderKey {
    /// Reads the properties.
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        Ok(Self { name: config.string(&NAME)? })
    }
}

impl Predicate for HasHeaderKey {
    fn test(&self, record: &Record) -> bool {
        record.headers.iter().any(|(name, _)| *name == self.name)
    }
}

/// Whether the value of a record is null.
#[derive(Debug)]
pub(super) struct RecordIsTombstone;

impl Predicate for RecordIsTombstone {
    fn test(&self, record: &Record) -> bool {
        is_null(&record.value.value)
    }
}

/// Whether the name of a record's topic matches a regular expression.
#[derive(Debug)]
pub(super) struct TopicNameMatches {
    pattern: Pattern,
}

impl TopicNameMatches {
    /// Reads the properties.
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        if config.string(&PATTERN)?.is_empty() {
            return Err(config.invalid(&PATTERN, "the value is empty"));
        }
        Ok(Self { pattern: whole(config, &PATTERN)? })
    }
}

impl Predicate for TopicNameMatches {
    fn test(&self, record: &Record) -> bool {
        self.try_test(record).unwrap_or(false)
    }

    fn try_test(&self, record: &Record) -> Result<bool, DataError> {
        self.pattern.is_match(&record.topic).map_err(DataError::new)
    }
}

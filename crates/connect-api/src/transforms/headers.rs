//! [`DropHeaders`] and [`InsertHeader`].

use std::task::{Context, Poll, Waker};

use crate::config::{Config, ConfigKey, ConfigType, Importance, InvalidConfig, Valid};
use crate::converters::{self, Role};
use crate::data::{Data, Record};
use crate::{DataError, Transformation};

const HEADERS: ConfigKey = ConfigKey {
    name: "headers",
    kind: ConfigType::List,
    default: None,
    valid: Valid::NotEmpty,
    importance: Importance::High,
    doc: "The names of the headers to remove.",
};

const HEADER: ConfigKey = ConfigKey {
    name: "header",
    kind: ConfigType::String,
    valid: Valid::Any,
    doc: "The name of the header.",
    ..HEADERS
};

const LITERAL: ConfigKey = ConfigKey {
    name: "value.literal",
    doc: "The value of the header. Its type is inferred: 12 is a number, true is a boolean.",
    ..HEADER
};

pub(super) const DROP_PROPERTIES: &[ConfigKey] = &[HEADERS];

pub(super) const INSERT_PROPERTIES: &[ConfigKey] = &[HEADER, LITERAL];

/// Removes all headers that have one of some names.
#[derive(Debug)]
pub(super) struct DropHeaders {
    names: Vec<String>,
}

impl DropHeaders {
    /// Reads the properties.
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        Ok(Self { names: config.list(&HEADERS)? })
    }
}

impl Transformation for DropHeaders {
    fn apply(&mut self, mut record: Record, _: Option<i64>) -> Result<Option<Record>, DataError> {
        record.headers.retain(|(name, _)| !self.names.contains(name));
        Ok(Some(record))
    }
}

/// Adds a header with a fixed value.
#[derive(Debug)]
pub(super) struct InsertHeader {
    name: String,
    value: Data,
}

impl InsertHeader {
    /// Reads the properties.
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        Ok(Self { name: config.string(&HEADER)?, value: literal(config)? })
    }
}

/// The value that Kafka's own converter of headers finds in the literal. It does not wait for anything.
fn literal(config: &Config) -> Result<Data, InvalidConfig> {
    let text = config.string(&LITERAL)?;
    let invalid = |cause: &str| config.invalid(&LITERAL, cause);
    let class =
        converters::find("SimpleHeaderConverter").ok_or_else(|| invalid("no converter is available for the value"))?;
    let converter = class.make(&Config::default(), Role::Header, None).map_err(|error| invalid(&error.message))?;
    let mut conversion = converter.to_data("", Some(text.as_bytes()));
    match conversion.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(data) => data.map_err(|error| invalid(&error.message)),
        Poll::Pending => Err(invalid("the header converter did not complete synchronously")),
    }
}

impl Transformation for InsertHeader {
    fn apply(&mut self, mut record: Record, _: Option<i64>) -> Result<Option<Record>, DataError> {
        record.headers.push((self.name.clone(), self.value.clone()));
        Ok(Some(record))
    }
}

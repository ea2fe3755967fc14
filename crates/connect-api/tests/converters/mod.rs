//! Converters. The expected bytes and values are those of Apache Kafka 4.4.0, unless a test says otherwise.

#![allow(clippy::unwrap_used)]

mod avro;
mod defaults;
mod headers;
mod json;
mod json_schema;
mod plain;
mod protobuf;

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use ottla_connect_api::config::Config;
use ottla_connect_api::converters::{Role, find};
use ottla_connect_api::data::{Data, Schema, Type, Value, java_text};
use ottla_connect_api::{Converter, DataError, Work};

/// The result of a future that does not wait.
fn now<T>(mut work: Work<'_, T>) -> T {
    match work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("the converter waits"),
    }
}

fn config(properties: &[(&str, &str)]) -> Config {
    Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
}

fn converter(class: &str, properties: &[(&str, &str)]) -> Arc<dyn Converter> {
    find(class).unwrap().make(&config(properties), Role::Value, None).unwrap()
}

fn data(schema: Schema, value: Value) -> Data {
    Data { schema: Some(Arc::new(schema)), value }
}

/// The bytes as text, or `-` for a null.
fn written(converter: &dyn Converter, data: &Data) -> Result<String, DataError> {
    let bytes = now(converter.to_bytes("t", data))?;
    Ok(bytes.map_or("-".to_owned(), |bytes| String::from_utf8(bytes).unwrap()))
}

/// Schema and value in a short form: `int32? 5`.
fn read(converter: &dyn Converter, text: &str) -> Result<String, DataError> {
    now(converter.to_data("t", Some(text.as_bytes()))).map(|data| show(&data))
}

fn show(data: &Data) -> String {
    match &data.schema {
        Some(schema) => format!("{} {}", show_schema(schema), java_text(Some(schema), &data.value)),
        None => show_value(&data.value),
    }
}

fn show_schema(schema: &Schema) -> String {
    let kind = match &schema.kind {
        Type::Array(items) => format!("[{}]", show_schema(items)),
        Type::Map(keys, values) => format!("{{{}: {}}}", show_schema(keys), show_schema(values)),
        kind => kind.name().to_owned(),
    };
    let name = schema.name.as_ref().map(|name| format!(":{}", name.rsplit('.').next().unwrap()));
    format!("{kind}{}{}", if schema.is_optional { "?" } else { "" }, name.unwrap_or_default())
}

/// A value without a schema, with its type.
fn show_value(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Array(elements) => format!("[{}]", elements.iter().map(show_value).collect::<Vec<_>>().join(", ")),
        Value::Map(entries) => {
            let entries: Vec<_> =
                entries.iter().map(|(key, value)| format!("{}: {}", show_value(key), show_value(value))).collect();
            format!("{{{}}}", entries.join(", "))
        }
        value => format!("{} {}", value.type_name(), java_text(None, value)),
    }
}

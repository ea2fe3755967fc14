//! `SimpleHeaderConverter`: values of headers as text, whose types it guesses.

mod merge;
mod parse;
mod print;

use std::sync::Arc;

use super::class::ConverterClass;
use crate::data::{Data, Schema, Type, Value};
use crate::{Converter, DataError, Work};

pub(super) static CLASS: ConverterClass = ConverterClass {
    name: "org.apache.kafka.connect.storage.SimpleHeaderConverter",
    properties: &[],
    uses_registry: false,
    make: |_, _, _| Ok(Arc::new(SimpleHeaderConverter)),
};

#[derive(Debug)]
struct SimpleHeaderConverter;

/// A header value that is not text. It does not make its record invalid, because most sinks ignore headers.
pub(super) fn binary(bytes: &[u8]) -> Data {
    Data { schema: Some(Arc::new(Schema::new(Type::Bytes))), value: Value::Bytes(bytes.to_vec().into()) }
}

pub(super) fn bytes(data: &Data) -> Result<Option<Vec<u8>>, DataError> {
    match &data.value {
        Value::Null => Ok(None),
        value => Ok(Some(print::text(data.schema.as_deref(), value)?.into_bytes())),
    }
}

impl Converter for SimpleHeaderConverter {
    fn to_bytes<'a>(&'a self, _: &'a str, data: &'a Data) -> Work<'a, Result<Option<Vec<u8>>, DataError>> {
        Box::pin(std::future::ready(bytes(data)))
    }

    fn bytes_now(&self, data: &Data) -> Option<Result<Option<Vec<u8>>, DataError>> {
        Some(bytes(data))
    }

    fn to_data<'a>(&'a self, _: &'a str, bytes: Option<&'a [u8]>) -> Work<'a, Result<Data, DataError>> {
        let data = bytes.map_or(Data::NULL, |bytes| str::from_utf8(bytes).map_or_else(|_| binary(bytes), parse::data));
        Box::pin(std::future::ready(Ok(data)))
    }
}

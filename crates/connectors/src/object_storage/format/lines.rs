//! The formats with one record after the other: [`JsonEncoder`] and [`BytesEncoder`].

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::converters::JsonConverter;
use ottla_connect_api::data::{Data, Value};

use super::Encoder;
use super::output::Output;

/// Writes each record as a line of JSON.
#[derive(Debug)]
pub(super) struct JsonEncoder {
    converter: Arc<JsonConverter>,
    staged: Vec<u8>,
    output: Output,
}

impl JsonEncoder {
    pub(super) fn new(converter: Arc<JsonConverter>, output: Output) -> Self {
        Self { converter, staged: Vec::new(), output }
    }
}

impl Encoder for JsonEncoder {
    fn stage(&mut self, data: &Data) -> Result<(), DataError> {
        self.staged = self.converter.write(data)?.unwrap_or_else(|| b"null".to_vec());
        self.staged.push(b'\n');
        Ok(())
    }

    fn keep(&mut self) -> Result<(), DataError> {
        self.output.write(&self.staged)
    }

    fn take(&mut self) -> Result<Vec<u8>, DataError> {
        Ok(self.output.take())
    }

    fn finish(self: Box<Self>) -> Result<Vec<u8>, DataError> {
        self.output.finish()
    }
}

/// Writes the bytes of each record, and a separator after them.
#[derive(Debug)]
pub(super) struct BytesEncoder {
    separator: Arc<str>,
    /// Whether each file has one record, whose value may therefore contain the separator.
    has_one_record: bool,
    staged: bytes::Bytes,
    output: Output,
}

impl BytesEncoder {
    pub(super) fn new(separator: Arc<str>, has_one_record: bool, output: Output) -> Self {
        Self { separator, has_one_record, staged: bytes::Bytes::new(), output }
    }
}

fn contains(bytes: &[u8], separator: &[u8]) -> bool {
    separator.first().is_some_and(|first| bytes.contains(first))
        && bytes.windows(separator.len()).any(|window| window == separator)
}

impl Encoder for BytesEncoder {
    fn stage(&mut self, data: &Data) -> Result<(), DataError> {
        match &data.value {
            Value::Bytes(bytes) if !self.has_one_record && contains(bytes, self.separator.as_bytes()) => {
                return Err(DataError::new(
                    "the value contains format.bytearray.separator, so it would be read as several records; choose \
                     another separator, or use AvroFormat",
                ));
            }
            Value::Bytes(bytes) => self.staged = bytes.clone(),
            value => {
                let cause = "ByteArrayFormat requires bytes, as produced by ByteArrayConverter, but the record has a value of type";
                return Err(DataError::new(format!("{cause} {}", value.type_name())));
            }
        }
        Ok(())
    }

    fn keep(&mut self) -> Result<(), DataError> {
        self.output.write(&self.staged)?;
        self.output.write(self.separator.as_bytes())
    }

    fn take(&mut self) -> Result<Vec<u8>, DataError> {
        Ok(self.output.take())
    }

    fn finish(self: Box<Self>) -> Result<Vec<u8>, DataError> {
        self.output.finish()
    }
}

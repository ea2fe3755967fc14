//! [`ParquetEncoder`]: a file of Parquet. Records are divided among columns, and written as a row group when there are
//! many.

mod schema;

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Data, Schema};
use ottla_env::task;
use parquet::basic::{Compression, ZstdLevel};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;

use super::{Encoder, failed};
use crate::columns::Columns;

/// The compression with a name.
pub(super) fn codec(name: &str) -> Compression {
    match name.to_ascii_lowercase().as_str() {
        "snappy" => Compression::SNAPPY,
        "zstd" => Compression::ZSTD(ZstdLevel::default()),
        _ => Compression::UNCOMPRESSED,
    }
}

/// What comes before `.parquet` in the name of a file.
pub(super) fn codec_extension(codec: Compression) -> &'static str {
    match codec {
        Compression::SNAPPY => ".snappy",
        Compression::ZSTD(_) => ".zstd",
        _ => "",
    }
}

/// A file of Parquet.
#[derive(Debug)]
pub(super) struct ParquetEncoder {
    schema: Arc<Schema>,
    columns: Columns,
    file: SerializedFileWriter<Vec<u8>>,
    /// The bytes of records after which a row group ends.
    row_group: usize,
}

impl ParquetEncoder {
    pub(super) fn new(codec: Compression, schema: Arc<Schema>, row_group: usize) -> Result<Self, DataError> {
        let root = Arc::new(schema::root(&schema)?);
        let created_by = concat!("ottla version ", env!("CARGO_PKG_VERSION")).to_owned();
        let properties = WriterProperties::builder().set_compression(codec).set_created_by(created_by).build();
        let file = SerializedFileWriter::new(Vec::new(), root, Arc::new(properties)).map_err(failed)?;
        let columns = Columns::new(file.schema_descr().columns())?;
        Ok(Self { schema, columns, file, row_group })
    }

    fn end_row_group(&mut self) -> Result<(), DataError> {
        if self.columns.is_empty() {
            return Ok(());
        }
        // This takes a while.
        task::blocking_here(|| {
            let mut group = self.file.next_row_group()?;
            self.columns.write(&mut group)?;
            group.close()
        })
        .map_err(failed)?;
        Ok(())
    }
}

impl Encoder for ParquetEncoder {
    fn stage(&mut self, data: &Data) -> Result<(), DataError> {
        self.columns.stage(&self.schema, &data.value).map_err(|mismatch| DataError::new(mismatch.cause))
    }

    fn keep(&mut self) -> Result<(), DataError> {
        self.columns.keep();
        if self.columns.bytes() >= self.row_group { self.end_row_group() } else { Ok(()) }
    }

    fn take(&mut self) -> Result<Vec<u8>, DataError> {
        if self.file.inner().is_empty() {
            return Ok(Vec::new());
        }
        self.file.flush().map_err(failed)?;
        Ok(std::mem::take(self.file.inner_mut()))
    }

    fn finish(mut self: Box<Self>) -> Result<Vec<u8>, DataError> {
        self.end_row_group()?;
        self.file.into_inner().map_err(failed)
    }
}

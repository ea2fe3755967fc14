//! [`FileReader`]: the records of a file, piece by piece.

use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::DataError;
use ottla_connect_api::data::Data;
use ottla_object_store::{ObjectStore, ObjectStoreExt as _};

use super::decode::{Decoder, Next, decoder};
use super::settings::Settings;
use super::stored::StoredFile;

/// The bytes of a piece.
const PIECE: u64 = if cfg!(test) { 50 } else { 4 << 20 };
/// The most bytes that the decoder gets at once. Compressed ones can become a thousand times as many.
const MAX_PUSHED: usize = if cfg!(test) { 3 } else { 64 << 10 };

/// The records of a file, piece by piece.
#[derive(Debug)]
pub(super) struct FileReader {
    store: Arc<dyn ObjectStore>,
    pub(super) file: StoredFile,
    /// The next byte to ask for.
    at: u64,
    /// Bytes that the decoder does not have yet.
    piece: Bytes,
    decoder: Box<dyn Decoder>,
    /// Records that are not returned yet.
    ready: Vec<Data>,
    /// Records until now.
    pub(super) records: u64,
}

impl FileReader {
    /// Opens a file, and leaves out its first records.
    pub(super) async fn open(
        store: Arc<dyn ObjectStore>,
        settings: &Settings,
        file: StoredFile,
        skip: u64,
    ) -> Result<Self, DataError> {
        let decoder = decoder(&settings.format, &store, &file).map_err(|error| error.context(&file.path))?;
        let mut reader = Self { store, file, at: 0, piece: Bytes::new(), decoder, ready: Vec::new(), records: 0 };
        while reader.records < skip {
            let left = usize::try_from(skip - reader.records).unwrap_or(usize::MAX);
            if reader.next(left.min(settings.batch_size)).await?.is_empty() {
                break;
            }
        }
        Ok(reader)
    }

    /// The next records, or none at the end. The future may be dropped without losing records.
    pub(super) async fn next(&mut self, most: usize) -> Result<Vec<Data>, DataError> {
        while self.ready.len() < most {
            match self.decoder.next().map_err(|error| self.named(error))? {
                Next::Record(data) => self.ready.push(data),
                Next::End => break,
                Next::Bytes if !self.piece.is_empty() => {
                    let some = self.piece.split_to(self.piece.len().min(MAX_PUSHED));
                    self.decoder.push(&some).map_err(|error| self.named(error))?;
                }
                Next::Bytes if self.at >= self.file.size => self.decoder.end().map_err(|error| self.named(error))?,
                Next::Bytes => {
                    let end = self.file.size.min(self.at + PIECE);
                    let piece = self.store.get_range(&self.file.path, self.at..end).await;
                    self.piece = piece.map_err(|error| self.named(DataError::new(error.to_string())))?;
                    self.at = end;
                }
            }
        }
        self.records += self.ready.len() as u64;
        Ok(std::mem::take(&mut self.ready))
    }

    fn named(&self, error: DataError) -> DataError {
        error.context(&self.file.path)
    }
}

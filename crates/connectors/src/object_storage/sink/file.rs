//! [`OpenFile`]: a file that grows, with those for keys and headers beside it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::SinkRecord;
use ottla_connect_api::data::{Schema, Value};
use ottla_object_store::path::Path;
use ottla_object_store::{Error, ObjectStore, ObjectWriter};

use super::super::format::Encoder;
use super::super::view::View;
use super::overlaps::{Budget, Extent};
use super::overwrite::{ORIGIN, Overwrites, origin};
use super::settings::Settings;

/// Why a file cannot be written.
#[derive(Debug)]
pub(super) enum UploadError {
    /// Its records cannot be encoded, or its name belongs to a file with other records.
    Content(DataError),
    /// The store has refused the file, or cannot be reached.
    Store(DataError),
}

impl From<DataError> for UploadError {
    fn from(error: DataError) -> Self {
        Self::Content(error)
    }
}

impl From<Error> for UploadError {
    fn from(error: Error) -> Self {
        // A bucket or a permission can be restored, so the task restarts.
        let fails_task =
            matches!(error, Error::NotFound { .. } | Error::PermissionDenied { .. } | Error::Unauthenticated { .. });
        Self::Store(if fails_task { DataError::new(error.to_string()) } else { DataError::retriable(error) })
    }
}

/// Where files go.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) settings: Arc<Settings>,
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) overwrites: Arc<Overwrites>,
    pub(super) listings: Arc<Budget>,
    /// The IDs of the topics whose records are being written.
    pub(super) topic_ids: Arc<BTreeMap<Arc<str>, String>>,
}

/// A file that grows, with those for keys and headers beside it.
#[derive(Debug)]
pub(super) struct OpenFile {
    /// Of the values.
    schema: Option<Arc<Schema>>,
    /// Of the keys, if they are written.
    key_schema: Option<Option<Arc<Schema>>>,
    parts: Vec<Part>,
    target: Target,
    origin: String,
    pub(super) extent: Extent,
}

#[derive(Debug)]
struct Part {
    view: View,
    /// Whether the format wants keys and headers in a struct.
    needs_struct: bool,
    encoder: Box<dyn Encoder>,
    writer: ObjectWriter,
    path: Path,
}

impl OpenFile {
    /// Begins a file with its first record, which [`Self::keep`] adds. `name` has no ending.
    pub(super) fn new(target: &Target, name: &str, record: &SinkRecord) -> Result<Self, DataError> {
        let Target { settings, store, .. } = target;
        let topic_id = target.topic_ids.get(record.record.topic.as_str()).map(String::as_str);
        let origin = origin(&settings.connector, topic_id, record);
        let mut parts = Vec::new();
        for (view, format) in &settings.views {
            // A record without a value has only a key and headers.
            if *view == View::Value && record.record.value.value == Value::Null {
                continue;
            }
            let needs_struct = format.needs_struct(*view);
            let data = view.data(record, needs_struct)?;
            let mut encoder = format.encoder(data.schema.as_ref(), settings.store.part_size())?;
            encoder.stage(&data)?;
            let path = Path::parse(format!("{name}{}{}", view.infix(), format.extension()))
                .map_err(|error| DataError::new(error.to_string()))?;
            let writer =
                ObjectWriter::new(Arc::clone(store), &settings.store, path.clone()).with_attribute(ORIGIN, &origin);
            parts.push(Part { view: *view, needs_struct, encoder, writer, path });
        }
        let has_keys = parts.iter().any(|part| part.view == View::Key);
        let key_schema = has_keys.then(|| record.record.key.schema.clone());
        let ending = parts.first().and_then(|part| part.path.filename()?.strip_prefix(name.rsplit('/').next()?));
        let extent = Extent {
            name: name.trim_start_matches('/').to_owned(),
            ending: ending.unwrap_or_default().to_owned(),
            first_offset: record.offset,
            last_offset: record.offset,
        };
        Ok(Self {
            schema: record.record.value.schema.clone(),
            key_schema,
            parts,
            target: target.clone(),
            origin,
            extent,
        })
    }

    /// Whether a record has the schemas of the file.
    pub(super) fn fits(&self, record: &SinkRecord) -> bool {
        let is_same = |own: &Option<Arc<Schema>>, other: &Option<Arc<Schema>>| match (own, other) {
            (Some(own), Some(other)) => Arc::ptr_eq(own, other) || own == other,
            (own, other) => own.is_none() && other.is_none(),
        };
        let fits_keys = self.key_schema.as_ref().is_none_or(|own| is_same(own, &record.record.key.schema));
        fits_keys && is_same(&self.schema, &record.record.value.schema)
    }

    /// Takes a record, which [`Self::keep`] adds.
    pub(super) fn stage(&mut self, record: &SinkRecord) -> Result<(), DataError> {
        for part in &mut self.parts {
            let data = part.view.data(record, part.needs_struct)?;
            part.encoder.stage(&data)?;
        }
        self.extent.last_offset = record.offset;
        Ok(())
    }

    /// Adds the record to the file. The store gets full parts.
    pub(super) async fn keep(&mut self) -> Result<(), UploadError> {
        for part in &mut self.parts {
            part.encoder.keep()?;
            let bytes = part.encoder.take()?;
            if !bytes.is_empty() {
                part.writer.write(bytes.into()).await?;
            }
        }
        Ok(())
    }

    /// Ends the file. It exists afterwards.
    pub(super) async fn finish(self) -> Result<(), UploadError> {
        let mut parts = self.parts.into_iter();
        while let Some(part) = parts.next() {
            if let Err(failure) = part.finish(&self.target, &self.origin, self.extent.first_offset).await {
                for part in parts {
                    part.writer.abort().await;
                }
                return Err(failure);
            }
        }
        Ok(())
    }

    /// Gives the file up.
    pub(super) async fn abort(self) {
        for part in self.parts {
            part.writer.abort().await;
        }
    }
}

impl Part {
    async fn finish(self, target: &Target, origin: &str, first_offset: i64) -> Result<(), UploadError> {
        let Self { encoder, mut writer, path, .. } = self;
        let written = match encoder.finish() {
            Ok(last) => writer.write(last.into()).await.map_err(UploadError::from),
            Err(error) => Err(error.into()),
        };
        if let Err(failure) = written {
            writer.abort().await;
            return Err(failure);
        }
        Box::pin(target.overwrites.finish(target, &path, origin, first_offset, writer)).await
    }
}

//! [`Converter`]: data to bytes and back.

use std::fmt::Debug;

use ottla_schemas::{Import, SchemaType};

use crate::data::Data;
use crate::framing::{Headers, SchemaId, SchemaKey};
use crate::{DataError, ErrorClass, Work};

/// Makes bytes of data, and data of bytes. One instance converts keys, another values.
///
/// An [unclassified](ErrorClass::Unclassified) error means that the record is invalid. A converter that depends on a
/// server must give the errors of that server another class.
pub trait Converter: Debug + Send + Sync {
    /// The bytes of a record's key or value; `None` is a null.
    fn to_bytes<'a>(&'a self, topic: &'a str, data: &'a Data) -> Work<'a, Result<Option<Vec<u8>>, DataError>>;

    /// The same bytes, if the converter need not wait for them.
    fn bytes_now(&self, data: &Data) -> Option<Result<Option<Vec<u8>>, DataError>> {
        let _ = data;
        None
    }

    /// The text of [`SCHEMA_HEADER`](crate::capture::SCHEMA_HEADER), if a record with this value has one.
    #[doc(hidden)]
    fn schema_header(&self, _value: &Data) -> Result<Option<String>, DataError> {
        Ok(None)
    }

    /// The data of a record's key or value.
    fn to_data<'a>(&'a self, topic: &'a str, bytes: Option<&'a [u8]>) -> Work<'a, Result<Data, DataError>>;

    /// The same data, if the converter need not wait for it, and needs neither the topic nor the headers.
    #[doc(hidden)]
    fn data_now(&self, bytes: Option<&[u8]>) -> Option<Result<Data, DataError>> {
        let _ = bytes;
        None
    }

    /// As [`Self::to_data`], with the record's headers, which can identify the schema.
    #[doc(hidden)]
    fn to_data_with_headers<'a>(
        &'a self,
        topic: &'a str,
        _: &'a Headers,
        bytes: Option<&'a [u8]>,
    ) -> Work<'a, Result<Data, DataError>> {
        self.to_data(topic, bytes)
    }
}

/// A registered schema: its language, its text, and the texts that it refers to.
pub type StoredSchema = (SchemaType, String, Vec<Import>);

/// Versions of a subject.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Versions {
    /// The schemas with their IDs.
    pub schemas: Vec<(i32, StoredSchema)>,
    /// Why the list is incomplete, if it is.
    pub omission: Option<String>,
}

/// Why a request to a schema registry failed.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreErrorKind {
    /// The schema violates the compatibility level of the subject.
    Incompatible,
    /// The client is not authenticated or not authorized.
    Denied,
    /// The registry cannot be reached, so the same request may succeed later.
    Unavailable,
    /// Any other cause.
    Other,
}

/// A failed request to a schema registry.
#[doc(hidden)]
#[derive(Debug)]
pub struct StoreError {
    /// The cause, for callers that act on it.
    pub kind: StoreErrorKind,
    /// The message.
    pub error: DataError,
}

impl From<DataError> for StoreError {
    fn from(error: DataError) -> Self {
        Self { kind: StoreErrorKind::Other, error }
    }
}

/// A failed request is no evidence about a record.
impl From<StoreError> for DataError {
    fn from(failure: StoreError) -> Self {
        let class = match failure.kind {
            StoreErrorKind::Unavailable | StoreErrorKind::Denied => ErrorClass::Retriable,
            StoreErrorKind::Incompatible | StoreErrorKind::Other => ErrorClass::NeedsOperator,
        };
        Self::with_class(class, failure.error)
    }
}

/// A schema registry, as converters need it. The worker has a client of one.
pub trait SchemaStore: Debug + Send + Sync {
    /// Finds or registers a schema of a subject, and returns its id.
    fn id_of<'a>(
        &'a self,
        subject: &'a str,
        schema_type: SchemaType,
        text: &'a str,
        may_register: bool,
    ) -> Work<'a, Result<i32, DataError>>;

    /// As [`Self::id_of`], with the kind of a failure.
    #[doc(hidden)]
    fn resolve_id<'a>(
        &'a self,
        subject: &'a str,
        schema_type: SchemaType,
        text: &'a str,
        may_register: bool,
    ) -> Work<'a, Result<i32, StoreError>> {
        Box::pin(async move { self.id_of(subject, schema_type, text, may_register).await.map_err(StoreError::from) })
    }

    /// The schema with an id, if there is one.
    fn schema(&self, id: i32) -> Work<'_, Result<Option<StoredSchema>, DataError>>;

    /// The schema with an ID or a GUID, if there is one.
    #[doc(hidden)]
    fn schema_of_record(&self, key: SchemaKey) -> Work<'_, Result<Option<StoredSchema>, StoreError>> {
        Box::pin(async move {
            let SchemaId::Id(id) = key.id else { return Ok(None) };
            Ok(self.schema(id).await?)
        })
    }

    /// Fails if the rules of a schema forbid Ottla to write records with it.
    #[doc(hidden)]
    fn check_rules(&self, _key: SchemaKey) -> Work<'_, Result<(), StoreError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// The recent versions of a subject, the latest first.
    #[doc(hidden)]
    fn recent_versions<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Versions, StoreError>> {
        Box::pin(async move { Ok(Versions { schemas: Vec::from_iter(self.latest(subject).await?), omission: None }) })
    }

    /// The latest schema of a subject with its id, if there is one.
    fn latest<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Option<(i32, StoredSchema)>, DataError>>;

    /// As [`Self::latest`], with the kind of a failure.
    #[doc(hidden)]
    fn resolve_latest<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Option<(i32, StoredSchema)>, StoreError>> {
        Box::pin(async move { Ok(self.latest(subject).await?) })
    }

    /// Registers the schema with an id for another subject, with the schemas that it refers to. Returns its id there.
    fn register_again<'a>(&'a self, subject: &'a str, id: i32) -> Work<'a, Result<i32, DataError>>;

    /// Deletes a subject, if there is one, so that its next schema may differ. Its schemas keep their ids, by which
    /// readers find them. A store without this method refuses.
    fn delete<'a>(&'a self, subject: &'a str) -> Work<'a, Result<(), DataError>> {
        let refusal = DataError::new(format!("the subject {subject} cannot be deleted here"));
        Box::pin(std::future::ready(Err(refusal)))
    }
}

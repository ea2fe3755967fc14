//! [`Serde`]: data to bytes and back, in the formats of Kafka's serializers.
//!
//! Types that Kafka has a serde for need none in the DSL: strings, bytes, numbers, booleans and UUIDs. Others are given
//! one in [`Consumed`](crate::Consumed), [`Produced`](crate::Produced), [`Grouped`](crate::Grouped) and
//! [`Materialized`](crate::Materialized). The crate `ottla-serde` has serdes for a schema registry.

mod failure;
mod json;
mod list;
mod plain;
mod windowed;

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;

#[doc(hidden)]
pub use failure::SerdeFailure;
pub use json::JsonSerde;
pub use list::ListSerde;
pub use plain::{
    BooleanSerde, BytesSerde, DoubleSerde, FloatSerde, IntegerSerde, LongSerde, ShortSerde, StringSerde, UuidSerde,
};
pub use windowed::{SessionWindowedSerde, TimeWindowedSerde};

pub(crate) use windowed::{session_key, split_session_key, split_window_key, window_key};

#[doc(hidden)]
pub use crate::runtime::caller::Caller;
use crate::{BoxError, Header};

/// Serializes and deserializes keys or values. It may block, for instance while it asks a schema registry.
///
/// Null bytes are a null key or value, without a question to the serde.
pub trait Serde<T>: Send + Sync {
    /// The bytes of `data`, or null. Headers that the serde adds go into the record.
    ///
    /// # Errors
    /// When `data` has no bytes in this format.
    fn serialize(&self, topic: &str, headers: &mut Vec<Header>, data: &T) -> Result<Option<Bytes>, BoxError>;

    /// The data of `bytes`, or null.
    ///
    /// # Errors
    /// When the bytes are not of this format.
    fn deserialize(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<T>, BoxError>;

    /// As [`deserialize`](Self::deserialize), for a source record, which has had no effect yet and can be read again.
    #[doc(hidden)]
    fn deserialize_source(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<T>, BoxError> {
        self.deserialize(topic, headers, bytes)
    }

    /// The bytes that choose the partition of a key, when they are not those of the key itself.
    ///
    /// # Errors
    /// When `data` has no bytes in this format.
    fn partition_key(&self, _topic: &str, _data: &T) -> Result<Option<Bytes>, BoxError> {
        Ok(None)
    }
}

impl<T, S: Serde<T> + ?Sized> Serde<T> for Arc<S> {
    fn serialize(&self, topic: &str, headers: &mut Vec<Header>, data: &T) -> Result<Option<Bytes>, BoxError> {
        (**self).serialize(topic, headers, data)
    }

    fn deserialize(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<T>, BoxError> {
        (**self).deserialize(topic, headers, bytes)
    }

    fn deserialize_source(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<T>, BoxError> {
        (**self).deserialize_source(topic, headers, bytes)
    }

    fn partition_key(&self, topic: &str, data: &T) -> Result<Option<Bytes>, BoxError> {
        (**self).partition_key(topic, data)
    }
}

/// A serde that many nodes and tasks share.
pub type SharedSerde<T> = Arc<dyn Serde<T>>;

/// The serde of a type that Kafka has one for.
#[must_use]
pub fn default_serde<T: 'static>() -> Option<SharedSerde<T>> {
    fn same<S: 'static, T: 'static>(serde: impl Serde<S> + 'static) -> Option<SharedSerde<T>> {
        let shared: SharedSerde<S> = Arc::new(serde);
        (&shared as &dyn Any).downcast_ref::<SharedSerde<T>>().cloned()
    }
    same::<String, T>(StringSerde)
        .or_else(|| same::<Bytes, T>(BytesSerde))
        .or_else(|| same::<Vec<u8>, T>(BytesSerde))
        .or_else(|| same::<i16, T>(ShortSerde))
        .or_else(|| same::<i32, T>(IntegerSerde))
        .or_else(|| same::<i64, T>(LongSerde))
        .or_else(|| same::<f32, T>(FloatSerde))
        .or_else(|| same::<f64, T>(DoubleSerde))
        .or_else(|| same::<bool, T>(BooleanSerde))
        .or_else(|| same::<uuid::Uuid, T>(UuidSerde))
}

/// The next `N` bytes of `rest`.
pub(crate) fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], BoxError> {
    let (head, tail) =
        rest.split_first_chunk::<N>().ok_or_else(|| format!("{} bytes remain, but {N} are required", rest.len()))?;
    *rest = tail;
    Ok(*head)
}

/// The next `length` bytes of `rest`.
pub(crate) fn take_slice<'a>(rest: &mut &'a [u8], length: usize) -> Result<&'a [u8], BoxError> {
    let (head, tail) = rest
        .split_at_checked(length)
        .ok_or_else(|| format!("{} bytes remain, but {length} are required", rest.len()))?;
    *rest = tail;
    Ok(head)
}

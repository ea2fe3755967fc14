//! The response to a request: awaited as [`Pending`], then owned as [`Response`], from which the caller decodes without
//! a copy.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::memory::Permit;
use ottla_env::time;
use ottla_protocol::message::Message;
use ottla_protocol::reader::{DecodeError, Reader};
use tokio::sync::oneshot;

use super::Connection;
use crate::error::ConnectionError;
use crate::requests::Request;

/// Receives the frame of a response, or the error of its request.
pub(super) type ResponseFrame = oneshot::Receiver<Result<Vec<u8>, ConnectionError>>;

/// A request that is queued or sent. Dropping it loses only the response.
pub struct Pending<R> {
    receiver: ResponseFrame,
    version: i16,
    connection: Connection,
    _request: PhantomData<fn() -> R>,
}

impl<R> fmt::Debug for Pending<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").field("version", &self.version).field("connection", &self.connection).finish()
    }
}

impl<R: Request> Pending<R> {
    pub(super) fn new(receiver: ResponseFrame, version: i16, connection: Connection) -> Self {
        Self { receiver, version, connection, _request: PhantomData }
    }

    /// Waits for the response. Closes the connection when `timeout` is over.
    ///
    /// # Errors
    /// When the connection is lost or the time is over.
    pub async fn wait(self, timeout: Duration) -> Result<Response<R>, ConnectionError> {
        let frame = received(self.receiver, &self.connection, R::NAME, timeout).await?;
        Response::new(frame, self.version, Arc::clone(&self.connection.inner.shared.address))
    }
}

/// Waits for the frame of a response to `api`. Closes the connection when the time is over.
async fn received(
    receiver: ResponseFrame,
    connection: &Connection,
    api: &'static str,
    timeout: Duration,
) -> Result<Vec<u8>, ConnectionError> {
    let address = || connection.address().to_owned();
    match time::timeout(timeout, receiver).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err(ConnectionError::Lost { address: address(), cause: "closed by this client".into() }),
        Err(_) => {
            connection.close_late(&format!("no response to {api} within {timeout:?}"));
            Err(ConnectionError::Timeout { address: address(), api, after: timeout })
        }
    }
}

/// A response frame, owned.
pub struct Response<R> {
    pub(super) frame: Bytes,
    body_at: usize,
    version: i16,
    address: Arc<str>,
    _request: PhantomData<fn() -> R>,
}

impl<R> fmt::Debug for Response<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Response").field("bytes", &self.frame.len()).field("version", &self.version).finish()
    }
}

impl<R: Request> Response<R> {
    pub(super) fn new(frame: Vec<u8>, version: i16, address: Arc<str>) -> Result<Self, ConnectionError> {
        let frame = Bytes::from(frame);
        match body_start(&frame, has_tags(R::KEY, R::FIRST_FLEXIBLE, version)) {
            Ok(body_at) => Ok(Self { frame, body_at, version, address, _request: PhantomData }),
            Err(source) => Err(ConnectionError::Decode { address, api: R::NAME, source }),
        }
    }

    /// Makes a permit count the frame until its last slice is dropped.
    pub(crate) fn count_in(&mut self, permit: Permit) {
        struct Counted {
            frame: Bytes,
            _permit: Permit,
        }
        impl AsRef<[u8]> for Counted {
            fn as_ref(&self) -> &[u8] {
                &self.frame
            }
        }
        permit.shrink_to(self.frame.len());
        permit.add(self.frame.len() - permit.bytes());
        self.frame = Bytes::from_owner(Counted { frame: std::mem::take(&mut self.frame), _permit: permit });
    }

    /// The version of request and response.
    #[must_use]
    pub fn version(&self) -> i16 {
        self.version
    }

    /// The bytes after the header.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        self.frame.get(self.body_at..).unwrap_or_default()
    }

    /// Reads the body; the result borrows from this response.
    ///
    /// # Errors
    /// When the bytes are not a response of this type and version.
    pub fn decode(&self) -> Result<R::Response<'_>, ConnectionError> {
        self.decode_at(self.version)
    }

    /// As [`Self::decode`], at another version than that of the request.
    pub(super) fn decode_at(&self, version: i16) -> Result<R::Response<'_>, ConnectionError> {
        R::Response::decode(&mut Reader::new(self.body()), version).map_err(|source| ConnectionError::Decode {
            address: Arc::clone(&self.address),
            api: R::NAME,
            source,
        })
    }

    /// Returns a part of this response, such as the record batches of a Fetch response that [`Self::decode`] borrowed,
    /// as `Bytes` that own the response's memory. Copies nothing.
    ///
    /// # Panics
    /// When `part` does not borrow from this response. An empty part may come from anywhere.
    #[must_use]
    pub fn share(&self, part: &[u8]) -> Bytes {
        self.frame.slice_ref(part)
    }
}

/// Whether the response header ends in tagged fields. The header of ApiVersions has none (KIP-511).
fn has_tags(api_key: i16, first_flexible: Option<i16>, version: i16) -> bool {
    const API_VERSIONS: i16 = 18;
    api_key != API_VERSIONS && first_flexible.is_some_and(|first| version >= first)
}

/// Returns the position of the body: after length, correlation id and any tagged fields.
fn body_start(frame: &[u8], tags: bool) -> Result<usize, DecodeError> {
    let mut r = Reader::new(frame);
    r.take(8)?;
    if tags {
        for _ in 0..r.tag_count()? {
            let (_, after) = r.begin_tag()?;
            r.take_rest_of_tag()?;
            r.end_tag(after)?;
        }
    }
    Ok(frame.len() - r.remaining())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_body_begins_after_the_header_and_its_tags() {
        assert_eq!(body_start(&[0, 0, 0, 5, 0, 0, 0, 1, 9], false), Ok(8));
        // One unknown tag, number 5, of two bytes.
        assert_eq!(body_start(&[0, 0, 0, 5, 0, 0, 0, 1, 1, 5, 2, 0, 0, 9], true), Ok(13));
        assert!(body_start(&[0, 0, 0, 5, 0, 0, 0, 1, 200], true).is_err());
        assert!(!has_tags(18, Some(3), 4));
        assert!(has_tags(1, Some(12), 12) && !has_tags(1, Some(12), 11) && !has_tags(47, None, 0));
    }
}

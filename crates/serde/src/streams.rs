//! The serdes in Streams, which calls them synchronously.
//!
//! A source record whose schema is not available stays queued, while its thread commits and processes other tasks.
//! Any other request occurs in the middle of a record, where an error would make the task repeat that record. Such a
//! call therefore waits until the registry is back or the application stops.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use ottla_connect_api::Work;
use ottla_connect_api::framing::{self, SchemaKey};
use ottla_env::cache::Cache;
use ottla_env::task;
use ottla_env::time::Instant;
use ottla_streams::serde::{Caller, SerdeFailure};
use ottla_streams::{BoxError, Header, Serde};
use parking_lot::{Condvar, Mutex};
use tokio::runtime::{Builder, Runtime};

use crate::schema::Parsed;
use crate::typed::{Schemas, Writer, describes, require_id};
use crate::{Decode, Encode, Error, ErrorKind, RegistrySerde};

/// How long a thread waits before it queues a source record again, or checks whether the application stops.
const WAIT: Duration = Duration::from_millis(500);
/// How long an application that is stopping waits for a response.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the result of a request for a source record is kept. A task tries again within half of this time.
const RESULT_AGE: Duration = Duration::from_secs(1);
/// The maximum number of such requests per serde.
const MAX_REQUESTS: usize = 100;

/// A request in the background.
struct Request<T> {
    result: Mutex<Option<(Instant, Result<T, Error>)>>,
    finished: Condvar,
}

impl<T: Clone + Send + 'static> Request<T> {
    /// Requests have their own thread, because the caller may have no runtime, or block the only thread of one.
    fn start(work: Work<'static, Result<T, Error>>) -> Result<Arc<Self>, Error> {
        static RUNTIME: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
        let build = || Builder::new_multi_thread().worker_threads(1).thread_name("ottla-serde").enable_all().build();
        let runtime = RUNTIME.get_or_init(build).as_ref();
        let runtime =
            runtime.map_err(|cause| Error::new(ErrorKind::Registry, format!("cannot start a thread: {cause}")))?;
        let request = Arc::new(Self { result: Mutex::new(None), finished: Condvar::new() });
        let shared = Arc::clone(&request);
        runtime.spawn(async move {
            let result = work.await;
            *shared.result.lock() = Some((Instant::now(), result));
            shared.finished.notify_all();
        });
        Ok(request)
    }

    fn wait(&self, limit: Duration) -> Option<Result<T, Error>> {
        task::blocking_here(|| {
            let mut result = self.result.lock();
            self.finished.wait_while_for(&mut result, |result| result.is_none(), limit);
            result.as_ref().map(|(_, result)| result.clone())
        })
    }

    fn has_expired(&self) -> bool {
        self.result.lock().as_ref().is_some_and(|(at, _)| at.elapsed() > RESULT_AGE)
    }
}

/// The requests for the schemas of queued source records.
pub(crate) struct Requests(Cache<SchemaKey, Arc<Request<Arc<Parsed>>>>);

impl Requests {
    pub(crate) fn new() -> Self {
        Self(Cache::new(MAX_REQUESTS, MAX_REQUESTS))
    }
}

fn no_response() -> Error {
    Error::new(ErrorKind::Unavailable, "the schema registry has not responded yet")
}

/// Repeats a request during an outage, while the application runs. Outside an application, it is sent once.
fn until_available<T: Clone + Send + 'static>(work: impl Fn() -> Work<'static, Result<T, Error>>) -> Result<T, Error> {
    let mut has_warned = false;
    loop {
        let (request, began) = (Request::start(work())?, Instant::now());
        let result = loop {
            match request.wait(WAIT) {
                Some(result) => break result,
                None if began.elapsed() > STOP_TIMEOUT && Caller::current() == Caller::Stopping => {
                    return Err(no_response());
                }
                None => {}
            }
        };
        match result {
            Err(error) if error.is_retriable() && matches!(Caller::current(), Caller::Tasks | Caller::GlobalTask) => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "the thread is waiting for the schema registry");
                }
                task::blocking_here(|| ottla_env::time::sleep_thread(WAIT));
            }
            result => return result,
        }
    }
}

impl Schemas {
    fn schema_blocking(&self, key: SchemaKey, is_source: bool) -> Result<Arc<Parsed>, Error> {
        if let Some(schema) = self.registry.cached(&key) {
            return Ok(schema);
        }
        let load = || -> Work<'static, Result<Arc<Parsed>, Error>> {
            let (registry, key) = (self.registry.clone(), key.clone());
            Box::pin(async move { registry.schema(key).await })
        };
        if !is_source || Caller::current() != Caller::Tasks {
            return until_available(load);
        }
        let result = match self.requests.0.get(&key).filter(|request| !request.has_expired()) {
            Some(request) => request.wait(Duration::ZERO),
            None => {
                let request = Request::start(load())?;
                self.requests.0.put(key, Arc::clone(&request), 1);
                request.wait(WAIT)
            }
        };
        result.unwrap_or_else(|| Err(no_response()))
    }

    fn writer_blocking(self: &Arc<Self>, topic: &str) -> Result<Writer, Error> {
        if let Some(writer) = self.writers.get(topic) {
            return Ok(writer);
        }
        until_available(|| -> Work<'static, Result<Writer, Error>> {
            let (schemas, topic) = (Arc::clone(self), topic.to_owned());
            Box::pin(async move { schemas.load_writer(&topic).await })
        })
    }
}

/// Only the faults of a record reach the exception handlers, which may skip it.
fn classified(error: Error) -> BoxError {
    match error.kind() {
        ErrorKind::InvalidRecord | ErrorKind::InvalidValue => Box::new(error),
        ErrorKind::Unavailable => Box::new(SerdeFailure::transient(Box::new(error))),
        ErrorKind::Registry | ErrorKind::Config => Box::new(SerdeFailure::permanent(Box::new(error))),
    }
}

impl<T, F: Decode<T>> RegistrySerde<T, F> {
    fn decode_blocking(&self, topic: &str, headers: &[Header], bytes: &[u8], is_source: bool) -> Result<T, Error> {
        let schemas = &self.schemas;
        let headers = headers.iter().map(|(name, value)| (&**name, value.as_deref()));
        let key = |id| SchemaKey::new(id, topic, schemas.side);
        let check = |id| describes(schemas.schema_blocking(key(id), is_source), bytes);
        let (id, data) = require_id(framing::verified_schema_of(schemas.side, bytes, headers, check)?)?;
        let writer = schemas.schema_blocking(key(id), is_source)?;
        self.decode_with(&writer, &data)
    }
}

impl<T, F: Encode<T> + Decode<T>> Serde<T> for RegistrySerde<T, F> {
    fn serialize(&self, topic: &str, headers: &mut Vec<Header>, data: &T) -> Result<Option<Bytes>, BoxError> {
        // Readers would prefer the header of the input record to the ID before the data.
        headers.retain(|(name, _)| &name[..] != self.schemas.side.header().as_bytes());
        let bytes = self.schemas.writer_blocking(topic).and_then(|writer| self.encode_with(&writer, data));
        bytes.map(|bytes| Some(Bytes::from(bytes))).map_err(|error| classified(error.in_topic(topic)))
    }

    fn deserialize(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<T>, BoxError> {
        self.decode_blocking(topic, headers, bytes, false).map(Some).map_err(classified)
    }

    fn deserialize_source(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<T>, BoxError> {
        self.decode_blocking(topic, headers, bytes, true).map(Some).map_err(classified)
    }
}

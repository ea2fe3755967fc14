//! [`QueryRegistry`]: lets a persistent query wait for the schema registry without blocking its thread.
//!
//! A source record whose schema is not available stays queued, while the thread commits the records before it and
//! answers lookups. Other requests occur in the middle of a record, so they block, and their failure ends the thread.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use ottla_connect_api::framing::{SchemaId, SchemaKey};
use ottla_connect_api::{DataError, SchemaStore, StoreError, StoreErrorKind, StoredSchema, Versions, Work};
use ottla_env::share::work_memory::independent_io;
use ottla_env::task::{self, JoinHandle};
use ottla_env::time::{self, Instant};
use ottla_registry_client::Registry;
use ottla_schemas::SchemaType;
use parking_lot::Mutex;

/// How long a thread waits for the schema of a source record before the request continues in the background.
const WAIT: Duration = Duration::from_millis(500);
/// How long a request can block a thread before its query counts as waiting.
const OVERDUE: Duration = Duration::from_secs(3);
const REGISTRATION_INTERVAL: Duration = Duration::from_secs(2);
/// The background requests of one kind whose results are kept.
const MAX_PENDING: usize = 100;

type Request<'a, T, E = DataError> = Work<'a, Result<T, E>>;

tokio::task_local! {
    static IN_SOURCE: ();
}

/// Deserializes a source record, which can be read again after a failure.
pub(crate) fn reading_source<T>(read: impl FnOnce() -> T) -> T {
    IN_SOURCE.sync_scope((), read)
}

/// Background requests by what they ask for.
#[derive(Debug)]
struct Pending<T>(Mutex<BTreeMap<String, JoinHandle<Result<T, StoreError>>>>);

impl<T: Send + 'static> Pending<T> {
    async fn run(&self, key: String, mut request: Request<'static, T, StoreError>) -> Result<T, StoreError> {
        if IN_SOURCE.try_with(|()| ()).is_err() {
            return request.await;
        }
        let earlier = self.0.lock().remove(&key);
        let (mut running, wait) = match earlier {
            Some(running) => (running, Duration::ZERO),
            None => match std::future::poll_fn(|context| Poll::Ready(request.as_mut().poll(context))).await {
                Poll::Ready(cached) => return cached,
                Poll::Pending => (task::spawn("schemas", request), WAIT),
            },
        };
        if let Ok(joined) = independent_io(async { time::timeout(wait, &mut running).await }).await {
            return joined.map_err(|error| DataError::new(error.to_string()))?;
        }
        let mut pending = self.0.lock();
        if pending.len() >= MAX_PENDING {
            pending.pop_first();
        }
        pending.insert(key, running);
        Err(StoreError {
            kind: StoreErrorKind::Unavailable,
            error: DataError::new("the schema registry is not available"),
        })
    }
}

/// The arguments of [`SchemaStore::id_of`].
#[derive(Debug, Clone)]
struct Registration {
    subject: String,
    kind: SchemaType,
    text: String,
    may_register: bool,
}

/// The schema registry of one persistent query.
#[derive(Debug)]
pub(crate) struct QueryRegistry {
    client: Arc<Registry>,
    schemas: Pending<Option<StoredSchema>>,
    versions: Pending<Versions>,
    /// The last ID that the registry did not have. A record that fails is read a second time, with fewer columns, and
    /// with a slow registry both attempts would never complete together.
    missing: Mutex<Option<(SchemaKey, Instant)>>,
    /// When each request in progress began.
    requests: Mutex<Vec<Weak<Instant>>>,
    had_outage: AtomicBool,
    failed_write: Mutex<Option<Registration>>,
}

impl QueryRegistry {
    pub(crate) fn new(client: Arc<Registry>) -> Arc<Self> {
        let (schemas, versions) = (Pending(Mutex::default()), Pending(Mutex::default()));
        Arc::new(Self {
            client,
            schemas,
            versions,
            missing: Mutex::default(),
            requests: Mutex::default(),
            had_outage: false.into(),
            failed_write: Mutex::default(),
        })
    }

    /// Delays the restart of a failed thread during an outage. Without exactly-once processing, each restart would
    /// repeat the uncommitted records.
    pub(crate) async fn await_recovery(self: Arc<Self>) {
        // A registry can answer reads while it fails or refuses writes.
        let failed = self.failed_write.lock().clone();
        if let Some(Registration { subject, kind, text, may_register }) = failed {
            while self.id_of(&subject, kind, &text, may_register).await.is_err() {
                time::sleep(REGISTRATION_INTERVAL).await;
            }
            self.failed_write.lock().take_if(|failed| failed.subject == subject);
        }
        while self.client.is_down() {
            // Any response ends the outage, including that there is no such schema.
            let _ = self.client.schema(i32::MAX).await;
            time::sleep(WAIT).await;
        }
    }

    /// Whether a request has been blocking a thread for longer than [`OVERDUE`].
    pub(crate) fn is_overdue(&self) -> bool {
        self.requests.lock().iter().filter_map(Weak::upgrade).any(|began| began.elapsed() > OVERDUE)
    }

    /// Whether the last failed request of the query found the registry unavailable, as opposed to being refused.
    pub(crate) fn had_outage(&self) -> bool {
        self.had_outage.load(Ordering::Relaxed)
    }

    fn track<'a, T: 'a, E: 'a>(
        &'a self,
        request: impl Future<Output = Result<T, E>> + Send + 'a,
    ) -> Work<'a, Result<T, E>> {
        Box::pin(async move {
            let began = Arc::new(Instant::now());
            self.requests.lock().retain(|request| request.strong_count() > 0);
            self.requests.lock().push(Arc::downgrade(&began));
            request.await.inspect_err(|_| self.had_outage.store(self.client.is_down(), Ordering::Relaxed))
        })
    }
}

impl SchemaStore for QueryRegistry {
    fn schema(&self, id: i32) -> Request<'_, Option<StoredSchema>> {
        Box::pin(async move { Ok(self.schema_of_record(SchemaId::Id(id).into()).await?) })
    }

    fn schema_of_record(&self, key: SchemaKey) -> Request<'_, Option<StoredSchema>, StoreError> {
        let client = Arc::clone(&self.client);
        self.track(async move {
            if self.missing.lock().as_ref().is_some_and(|(missing, at)| *missing == key && at.elapsed() < WAIT) {
                return Ok(None);
            }
            let wanted = key.clone();
            let request = Box::pin(async move { client.schema_of_record(wanted).await });
            let found = self.schemas.run(format!("{key:?}"), request).await?;
            if found.is_none() {
                *self.missing.lock() = Some((key, Instant::now()));
            }
            Ok(found)
        })
    }

    fn recent_versions<'a>(&'a self, subject: &'a str) -> Request<'a, Versions, StoreError> {
        let (client, subject) = (Arc::clone(&self.client), subject.to_owned());
        self.track(self.versions.run(subject.clone(), Box::pin(async move { client.recent_versions(&subject).await })))
    }

    fn id_of<'a>(&'a self, subject: &'a str, kind: SchemaType, text: &'a str, may_register: bool) -> Request<'a, i32> {
        Box::pin(async move { self.resolve_id(subject, kind, text, may_register).await.map_err(DataError::from) })
    }

    fn resolve_id<'a>(
        &'a self,
        subject: &'a str,
        kind: SchemaType,
        text: &'a str,
        may_register: bool,
    ) -> Work<'a, Result<i32, StoreError>> {
        self.track(async move {
            self.client.resolve_id(subject, kind, text, may_register).await.inspect_err(|_| {
                let (subject, text) = (subject.to_owned(), text.to_owned());
                *self.failed_write.lock() = Some(Registration { subject, kind, text, may_register });
            })
        })
    }

    fn latest<'a>(&'a self, subject: &'a str) -> Request<'a, Option<(i32, StoredSchema)>> {
        self.track(self.client.latest(subject))
    }

    fn resolve_latest<'a>(&'a self, subject: &'a str) -> Request<'a, Option<(i32, StoredSchema)>, StoreError> {
        self.track(self.client.resolve_latest(subject))
    }

    fn register_again<'a>(&'a self, subject: &'a str, id: i32) -> Request<'a, i32> {
        self.track(self.client.register_again(subject, id))
    }

    fn check_rules(&self, key: SchemaKey) -> Request<'_, (), StoreError> {
        self.track(self.client.check_rules(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_was_dropped_at_the_limit_is_sent_again() {
        task::Runtime::new(1).unwrap().block_on(IN_SOURCE.scope((), async {
            let hanging = (0..MAX_PENDING).map(|id| (id.to_string(), task::spawn("test", std::future::pending())));
            let pending = Pending::<i32>(Mutex::new(hanging.collect()));
            assert!(pending.run("new".to_owned(), Box::pin(std::future::pending())).await.is_err());
            assert_eq!(pending.0.lock().len(), MAX_PENDING);
            for (key, expected) in [("0", Some(7)), ("1", None), ("new", None)] {
                assert_eq!(pending.run(key.to_owned(), Box::pin(async { Ok(7) })).await.ok(), expected, "{key}");
            }
        }));
    }
}

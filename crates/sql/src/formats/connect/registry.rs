//! [`WatchedRegistry`]: tells a failure of the schema registry from an invalid record. Converters return the same
//! error type for both, but a query may skip only invalid records.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_connect_api::framing::SchemaId;
use ottla_connect_api::{DataError, SchemaStore, StoredSchema, Versions, Work};
use ottla_schemas::SchemaType;

type Request<'a, T> = Work<'a, Result<T, DataError>>;

/// The schema registry of one converter.
#[derive(Debug)]
pub(super) struct WatchedRegistry {
    store: Arc<dyn SchemaStore>,
    failures: AtomicU64,
}

impl WatchedRegistry {
    pub(super) fn new(store: Arc<dyn SchemaStore>) -> Arc<Self> {
        Arc::new(Self { store, failures: AtomicU64::new(0) })
    }

    /// The number of failed reads. An unknown schema ID is not a failure.
    pub(super) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    fn watch<'a, T: 'a>(&'a self, request: Request<'a, T>) -> Request<'a, T> {
        Box::pin(async move {
            request.await.inspect_err(|_| {
                self.failures.fetch_add(1, Ordering::Relaxed);
            })
        })
    }
}

impl SchemaStore for WatchedRegistry {
    fn schema(&self, id: i32) -> Request<'_, Option<StoredSchema>> {
        self.watch(self.store.schema(id))
    }

    fn schema_of_record(&self, id: SchemaId) -> Request<'_, Option<StoredSchema>> {
        self.watch(self.store.schema_of_record(id))
    }

    fn recent_versions<'a>(&'a self, subject: &'a str) -> Request<'a, Versions> {
        self.watch(self.store.recent_versions(subject))
    }

    fn latest<'a>(&'a self, subject: &'a str) -> Request<'a, Option<(i32, StoredSchema)>> {
        self.watch(self.store.latest(subject))
    }

    fn id_of<'a>(&'a self, subject: &'a str, kind: SchemaType, text: &'a str, may_register: bool) -> Request<'a, i32> {
        self.store.id_of(subject, kind, text, may_register)
    }

    fn check_rules(&self, id: i32) -> Request<'_, ()> {
        self.store.check_rules(id)
    }

    fn register_again<'a>(&'a self, subject: &'a str, id: i32) -> Request<'a, i32> {
        self.store.register_again(subject, id)
    }
}

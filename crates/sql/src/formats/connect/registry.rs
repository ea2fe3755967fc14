//! [`WatchedRegistry`]: a schema registry for conversions that hold a memory reservation.

use std::sync::Arc;

use ottla_connect_api::framing::SchemaKey;
use ottla_connect_api::{DataError, SchemaStore, StoreError, StoredSchema, Versions, Work};
use ottla_schemas::SchemaType;
use ottla_streams::runtime::work_memory;

type Request<'a, T, E = DataError> = Work<'a, Result<T, E>>;

fn watch<'a, T: Send + 'a, E: Send + 'a>(request: Request<'a, T, E>) -> Request<'a, T, E> {
    Box::pin(work_memory::request(request))
}

/// A schema registry whose requests do not delay the large rows of other queries.
#[derive(Debug)]
pub(super) struct WatchedRegistry {
    store: Arc<dyn SchemaStore>,
}

impl WatchedRegistry {
    pub(super) fn new(store: Arc<dyn SchemaStore>) -> Arc<Self> {
        Arc::new(Self { store })
    }
}

impl SchemaStore for WatchedRegistry {
    fn schema(&self, id: i32) -> Request<'_, Option<StoredSchema>> {
        watch(self.store.schema(id))
    }

    fn schema_of_record(&self, key: SchemaKey) -> Request<'_, Option<StoredSchema>, StoreError> {
        watch(self.store.schema_of_record(key))
    }

    fn recent_versions<'a>(&'a self, subject: &'a str) -> Request<'a, Versions, StoreError> {
        watch(self.store.recent_versions(subject))
    }

    fn latest<'a>(&'a self, subject: &'a str) -> Request<'a, Option<(i32, StoredSchema)>> {
        watch(self.store.latest(subject))
    }

    fn resolve_latest<'a>(&'a self, subject: &'a str) -> Request<'a, Option<(i32, StoredSchema)>, StoreError> {
        watch(self.store.resolve_latest(subject))
    }

    fn id_of<'a>(&'a self, subject: &'a str, kind: SchemaType, text: &'a str, may_register: bool) -> Request<'a, i32> {
        watch(self.store.id_of(subject, kind, text, may_register))
    }

    fn resolve_id<'a>(
        &'a self,
        subject: &'a str,
        kind: SchemaType,
        text: &'a str,
        may_register: bool,
    ) -> Work<'a, Result<i32, StoreError>> {
        watch(self.store.resolve_id(subject, kind, text, may_register))
    }

    fn check_rules(&self, key: SchemaKey) -> Request<'_, (), StoreError> {
        watch(self.store.check_rules(key))
    }

    fn register_again<'a>(&'a self, subject: &'a str, id: i32) -> Request<'a, i32> {
        watch(self.store.register_again(subject, id))
    }
}

//! Deserialization while the schema registry is unavailable.

use std::sync::atomic::{AtomicBool, Ordering};

use ottla_connect_api::{DataError, SchemaStore, StoredSchema, Work};

use super::*;

type Request<'a, T> = Work<'a, Result<T, DataError>>;

#[derive(Debug, Default)]
struct Unreliable {
    store: MemorySchemaStore,
    is_down: AtomicBool,
}

impl SchemaStore for Unreliable {
    fn schema(&self, id: i32) -> Request<'_, Option<StoredSchema>> {
        if self.is_down.load(Ordering::Relaxed) {
            return Box::pin(std::future::ready(Err(DataError::new("unavailable"))));
        }
        self.store.schema(id)
    }

    fn latest<'a>(&'a self, subject: &'a str) -> Request<'a, Option<(i32, StoredSchema)>> {
        self.store.latest(subject)
    }

    fn id_of<'a>(&'a self, subject: &'a str, kind: SchemaType, text: &'a str, may_register: bool) -> Request<'a, i32> {
        self.store.id_of(subject, kind, text, may_register)
    }

    fn register_again<'a>(&'a self, subject: &'a str, id: i32) -> Request<'a, i32> {
        self.store.register_again(subject, id)
    }
}

#[test]
fn a_registry_failure_is_distinguished_from_an_unknown_schema_id() {
    let registry = Arc::new(Unreliable::default());
    registry.store.add("t-key", SchemaType::Avro, r#""int""#).unwrap();
    let layout = Layout::of_key(FormatName::Avro.into(), columns(&[("K", SqlType::Integer)]));
    let serde = layout.serde(Some(registry.clone())).unwrap();
    let read = |id: u8| serde.deserialize("t", Some(&[0, 0, 0, 0, id, 14]));
    registry.is_down.store(true, Ordering::Relaxed);
    assert!(read(1).unwrap_err().is_registry_failure());
    registry.is_down.store(false, Ordering::Relaxed);
    assert!(!read(9).unwrap_err().is_registry_failure());
    assert_eq!(read(1), Ok(Some(vec![Value::Integer(7)])));
}

//! The schemas of the server's topics in the schema registry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::rights::{Actor, Operation};
use ottla_connect_api::framing::SchemaKey;
use ottla_connect_api::{DataError, SchemaStore};
use ottla_env::{task, time};
use ottla_http::url_for_member;
use ottla_streams::runtime::work_memory;
use tokio::sync::{Mutex, OwnedSemaphorePermit};

use super::access;
use super::engine::Engine;
use super::fault::Fault;
use super::metastore::Metastore;
use crate::ast::Parsed;
use crate::catalog::Catalog;
use crate::formats::Part;
use crate::planner::{NewSchema, Planner, Settings};
use crate::registry::schema_registry;

/// The property with the address of the schema registry.
const REGISTRY: &str = "ksql.schema.registry.url";
/// Time for the schema registry to delete the schemas of a query's internal topics.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time for which the start of a query may delay other queries while it waits for its schemas.
const PREFETCH_TIMEOUT: Duration = Duration::from_secs(2);

/// Fetches the schemas of a query into the cache of the client, so that building its topology does not block.
#[derive(Debug, Default)]
pub(super) struct Prefetch(Arc<Mutex<()>>);

impl Prefetch {
    /// After a timeout, the fetch continues in the background. Further calls fail at once until it ends.
    pub(super) async fn run(&self, registry: Option<&Arc<dyn SchemaStore>>, ids: BTreeSet<i32>) -> Result<(), String> {
        const WAITING: &str = "The query is waiting for the schema registry";
        let Some(registry) = registry.filter(|_| !ids.is_empty()).cloned() else { return Ok(()) };
        let in_progress = Arc::clone(&self.0).try_lock_owned().map_err(|_| WAITING)?;
        let fetch = task::spawn("schemas", async move {
            let _in_progress = in_progress;
            for id in ids {
                registry.schema(id).await.map_err(|error| error.message)?;
            }
            Ok::<_, String>(())
        });
        time::timeout(PREFETCH_TIMEOUT, fetch).await.map_err(|_| WAITING)?.map_err(|error| error.to_string())?
    }
}

impl Engine {
    /// Waits for a permit if a statement needs the schema registry. It is taken before any other resource, so that an
    /// unresponsive registry cannot exhaust the threads and connections that other statements need.
    pub(super) async fn registry_permit(&self, is_needed: bool) -> Result<Option<OwnedSemaphorePermit>, Fault> {
        if !is_needed {
            return Ok(None);
        }
        Arc::clone(&self.registry_permits).acquire_owned().await.map(Some).map_err(Fault::server)
    }

    /// The schema registry, with the permissions that a user has in that of the same node. A new client has no cached
    /// subjects, which another server may have deleted.
    pub(super) fn schemas_of(&self, actor: &Actor) -> Result<Option<Arc<dyn SchemaStore>>, Fault> {
        let mut properties = self.config.properties.clone();
        if let Some((user, url)) = actor.name().zip(properties.get_mut(REGISTRY)) {
            *url = url_for_member(url, user, actor.groups());
        }
        schema_registry(&properties).map_err(|error| Fault::server(error.message))
    }

    /// Adds the columns that the schema registry has for a new source.
    pub(super) async fn complete(
        &self,
        state: Arc<Metastore>,
        parsed: &Parsed,
        settings: &Settings,
        actor: &Actor,
    ) -> Result<Parsed, Fault> {
        let Some(schemas) = self.schemas_of(actor)? else { return Ok(parsed.clone()) };
        let (parsed, settings) = (parsed.clone(), settings.clone());
        let complete = move || {
            let planner =
                Planner { catalog: &state.catalog, functions: &state.functions, settings: &settings, topics: None };
            work_memory::scope(|| planner.complete(parsed, &*schemas))
        };
        Ok(task::blocking("schemas", complete).await?)
    }

    /// Refuses a query into an existing stream whose schemas have a rule that forbids writing.
    pub(super) async fn check_rules(&self, sink: &crate::catalog::Source) -> Result<(), Fault> {
        let Some(schemas) = self.schemas.as_ref().filter(|_| sink.topic.uses_registry()) else { return Ok(()) };
        for (side, coding) in [("key", &sink.topic.key), ("value", &sink.topic.value)] {
            let id = match coding.format.schema_id() {
                None if coding.format.name().infers_schema() => {
                    schemas.latest(&format!("{}-{side}", sink.topic.name)).await.ok().flatten().map(|(id, _)| id)
                }
                id => id,
            };
            if let Some(id) = id {
                schemas
                    .check_rules(SchemaKey::in_subject(id, &format!("{}-{side}", sink.topic.name)))
                    .await
                    .map_err(|error| Fault::statement(error.error.message))?;
            }
        }
        Ok(())
    }

    /// Registers the schemas of a new stream or table.
    pub(super) async fn register(&self, new: Vec<NewSchema>, actor: Actor) -> Result<(), Fault> {
        if new.is_empty() {
            return Ok(());
        }
        let Some(schemas) = self.schemas_of(&actor)? else {
            let cause = "The format requires a schema registry: set ksql.schema.registry.url";
            return Err(Fault::new(42801, cause));
        };
        let register = move |new: &NewSchema| {
            // A stream over a topic needs no permission to write, unless its schema is new.
            if actor.sees(Operation::Write, &new.topic) || !new.is_registered(&*schemas)? {
                access::check(&actor, Operation::Write, [new.topic.as_str()])?;
                if let Some(id) = new.register(&*schemas)?.filter(|_| !new.keeps_existing) {
                    let key = SchemaKey::in_subject(id, &new.layout.part.subject(&new.topic));
                    task::wait(schemas.check_rules(key)).map_err(|error| Fault::statement(error.error.message))?;
                }
            }
            Ok::<_, Fault>(())
        };
        task::blocking("schemas", move || new.iter().try_for_each(register)).await
    }
}

/// The subjects that streams and tables have registered for topics. Users without Write on a topic have not registered
/// subjects for it.
pub(super) fn subjects(catalog: &Catalog, topics: &[String], actor: &Actor) -> Vec<String> {
    let is_registered = |topic: &str, part: Part| {
        catalog.sources().filter(|source| source.topic.name == *topic).any(|source| {
            let coding = if part == Part::Key { &source.topic.key } else { &source.topic.value };
            coding.format.name().infers_schema()
        })
    };
    let of_topic = |topic: &String| {
        let parts = [Part::Key, Part::Value].into_iter().filter(|part| is_registered(topic, *part));
        parts.map(|part| part.subject(topic)).collect::<Vec<_>>()
    };
    topics.iter().filter(|topic| actor.may(Operation::Write, topic)).flat_map(of_topic).collect()
}

/// Deletes the subjects of topics that are deleted.
pub(super) async fn delete(registry: Option<Arc<dyn SchemaStore>>, subjects: &[String]) -> Result<(), Fault> {
    let Some(registry) = registry else { return Ok(()) };
    for subject in subjects {
        let refused =
            |error| Fault::server(format!("The topic was deleted, but its schema {subject} was not: {error}"));
        registry.delete(subject).await.map_err(refused)?;
    }
    Ok(())
}

/// Deletes the schemas of a query's internal topics.
pub(super) async fn delete_internal(schemas: &dyn SchemaStore, topics: &[String]) -> Result<(), DataError> {
    let all = async {
        for topic in topics {
            for part in [Part::Key, Part::Value] {
                schemas.delete(&part.subject(topic)).await?;
            }
        }
        Ok::<_, DataError>(())
    };
    let in_time = time::timeout(PATIENCE, all).await;
    in_time.unwrap_or_else(|_| Err(DataError::new("the schema registry request timed out")))
}

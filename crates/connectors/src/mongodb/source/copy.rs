//! [`Copier`]: the documents that exist before the first change, as events of insertions.

use std::collections::VecDeque;

use ottla_connect_api::DataError;

use super::capture::CaptureError;
use crate::mongodb::bson::{Bson, Document};
use crate::mongodb::client::{Client, Cursor, MongoError};
use crate::selection::try_filter;

use super::settings::{Existing, Settings};

/// The databases of the servers themselves.
const INTERNAL: [&str; 3] = ["admin", "config", "local"];

/// The names of an answer.
const NAMES: i32 = if cfg!(test) { 2 } else { 10_000 };

/// The documents that exist before the first change, as events of insertions.
pub(super) struct Copier {
    /// Databases and collections that are not copied yet.
    left: VecDeque<(String, String)>,
    current: Option<(Cursor, (String, String))>,
}

/// The names in an answer, page by page.
async fn names(client: &mut Client, database: &str, list: Document) -> Result<Vec<String>, MongoError> {
    let list = list.with("cursor", Document::default().with("batchSize", NAMES));
    let mut cursor = client.open(database, &list, NAMES, None).await?;
    let mut names = Vec::new();
    while let Some(page) = cursor.next().await? {
        names.extend(page.documents.iter().filter_map(|entry| entry.get("name")?.as_str().map(str::to_owned)));
    }
    Ok(names)
}

impl Copier {
    /// Finds the collections to copy. Views have no changes, and are left out.
    pub(super) async fn new(
        client: &mut Client,
        settings: &Settings,
        existing: &Existing,
    ) -> Result<Self, CaptureError> {
        let databases = match &settings.database {
            Some(database) => vec![database.clone()],
            None => {
                let list = Document::default().with("listDatabases", 1).with("nameOnly", true);
                let answer = client.read("admin", &list).await?;
                let all = answer.get("databases").and_then(Bson::as_array).unwrap_or_default();
                let names = all.iter().filter_map(|database| database.as_document()?.get("name")?.as_str());
                names.filter(|name| !INTERNAL.contains(name)).map(str::to_owned).collect()
            }
        };
        let mut left = VecDeque::new();
        for database in databases {
            let collections = match &settings.collection {
                Some(collection) => vec![collection.clone()],
                None => {
                    let no_view = Document::default().with("type", Document::default().with("$ne", "view"));
                    let list = Document::default().with("listCollections", 1).with("filter", no_view);
                    names(client, &database, list.with("nameOnly", true)).await?
                }
            };
            let is_wanted = |name: &String| {
                let is_internal = name.starts_with("system.") && settings.collection.is_none();
                let full = format!("{database}.{name}");
                Ok::<_, DataError>(
                    !is_internal
                        && existing
                            .names
                            .as_ref()
                            .map_or(Ok(true), |regex| regex.is_match(&full))
                            .map_err(DataError::new)?,
                )
            };
            left.extend(try_filter(collections, is_wanted)?.into_iter().map(|name| (database.clone(), name)));
        }
        tracing::info!(collections = left.len(), "copying existing documents");
        Ok(Self { left, current: None })
    }

    /// The next events; `None` after the last. After a lost connection, the current collection is copied again.
    pub(super) async fn next(
        &mut self,
        client: &mut Client,
        settings: &Settings,
        existing: &Existing,
    ) -> Result<Option<Vec<Document>>, MongoError> {
        let (mut cursor, name) = match self.current.take() {
            Some(current) => current,
            None => {
                let Some(name) = self.left.pop_front() else { return Ok(None) };
                let command = select(settings, existing, &name.0, &name.1);
                (client.open(&name.0, &command, settings.batch, None).await?, name)
            }
        };
        match cursor.next().await {
            Ok(Some(batch)) => {
                self.current = Some((cursor, name));
                return Ok(Some(batch.documents.into_iter().map(in_order).collect()));
            }
            Ok(None) => {}
            Err(failure) if failure.is_retriable() => {
                tracing::warn!(%failure, database = name.0, collection = name.1, "restarting the copy of a collection");
                self.left.push_front(name);
            }
            Err(failure) => return Err(failure),
        }
        Ok(Some(Vec::new()))
    }
}

/// Makes events of the documents of a collection.
fn select(settings: &Settings, existing: &Existing, database: &str, collection: &str) -> Document {
    let literal = |name: &str| Document::default().with("$literal", name);
    let id = || Document::default().with("_id", "$_id");
    let event = Document::default()
        .with("_id", id().with("copyingData", true))
        .with("operationType", "insert")
        .with("ns", Document::default().with("db", literal(database)).with("coll", literal(collection)))
        .with("documentKey", id())
        .with("fullDocument", "$$ROOT");
    let make = Document::default().with("$replaceRoot", Document::default().with("newRoot", event));
    let mut stages = existing.stages.clone();
    stages.push(make.into());
    stages.extend(settings.stages.iter().cloned());
    let mut command = Document::default().with("aggregate", collection).with("pipeline", stages);
    command.set("cursor", Document::default().with("batchSize", settings.batch));
    command.set("allowDiskUse", existing.uses_disk);
    if let Some(collation) = &settings.collation {
        command.set("collation", collation.clone());
    }
    command
}

/// The name of the collection comes last, as in the events of the Java connector.
fn in_order(mut event: Document) -> Document {
    if let Some(namespace) = event.remove("ns") {
        event.set("ns", namespace);
    }
    event
}

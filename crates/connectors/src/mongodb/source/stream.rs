//! [`open`]: a change stream, as a cursor of the server.

use crate::mongodb::bson::{Bson, Document};
use crate::mongodb::client::{Client, Cursor, MongoError};

use super::settings::Settings;

/// The place after which a stream begins.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Position {
    /// The next change.
    Now,
    /// Changes from this time on.
    At(Bson),
    /// What follows the event with this resume token.
    After(Document),
}

/// Opens the stream that the properties ask for. The first answer has no events.
pub(super) async fn open(client: &mut Client, settings: &Settings, position: &Position) -> Result<Cursor, MongoError> {
    let mut stage = settings.stream.clone();
    match position {
        Position::Now => {}
        Position::At(time) => stage.set("startAtOperationTime", time.clone()),
        Position::After(token) => stage.set("startAfter", token.clone()),
    }
    if settings.database.is_none() {
        stage.set("allChangesForCluster", true);
    }
    let mut stages = vec![Bson::Document(Document::default().with("$changeStream", stage))];
    stages.extend(settings.stages.iter().cloned());
    let command = match &settings.collection {
        Some(collection) => Document::default().with("aggregate", collection.as_str()),
        None => Document::default().with("aggregate", 1),
    };
    let mut command = command.with("pipeline", stages).with("cursor", Document::default().with("batchSize", 0));
    if let Some(collation) = &settings.collation {
        command.set("collation", collation.clone());
    }
    if let Some(level) = &settings.access.address.read_concern {
        command.set("readConcern", Document::default().with("level", level.as_str()));
    }
    client.open(settings.database.as_deref().unwrap_or("admin"), &command, settings.batch, Some(settings.wait)).await
}

//! [`Model`]: what happens to a document of the server, and [`Strategy`], which says so for records.
//!
//! Values of records never count as operators of MongoDB: a filter compares with them, and a document whose fields have
//! the names of operators is refused.

use ottla_connect_api::DataError;
use ottla_env::time;

use super::document::{SinkDocument, is_unavailable};
use super::id::{ID, Id, Place};
use crate::mongodb::bson::{Bson, Document};

/// What happens to a document of the server, and [`Strategy`], which says so for records.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Model {
    Insert(Document),
    Replace {
        filter: Document,
        document: Document,
        /// Whether the server inserts the document if the filter matches no document.
        upserts: bool,
    },
    Update {
        filter: Document,
        /// Operators such as `$set` with their fields.
        update: Document,
        upserts: bool,
    },
    Delete(Document),
}

/// What a record does with its document. The names are those of the Java classes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Strategy {
    InsertOneDefault,
    ReplaceOneDefault,
    ReplaceOneBusinessKey,
    UpdateOneDefault,
    UpdateOneTimestamps,
    UpdateOneBusinessKeyTimestamp,
    DeleteOneDefault,
    DeleteOneBusinessKey,
    DeleteOneTombstoneBusinessKey,
}

/// Compares fields with values.
pub(super) fn filter(fields: impl IntoIterator<Item = (String, Bson)>) -> Result<Document, DataError> {
    let mut filter = Document::default();
    for (name, value) in fields {
        if name.starts_with('$') {
            return Err(DataError::new(format!("the field {name} has the name of a MongoDB operator")));
        }
        // Otherwise a document could have operators, and a regular expression would match others.
        let needs_operator = matches!(value, Bson::Document(_) | Bson::Regex { .. });
        filter.0.push((name, if needs_operator { Document::default().with("$eq", value).into() } else { value }));
    }
    if filter.is_empty() {
        Err(DataError::new("the record has no field that identifies its document"))
    } else {
        Ok(filter)
    }
}

/// Finds a document by its id.
pub(super) fn by_id(id: Bson) -> Result<Document, DataError> {
    filter([(ID.to_owned(), id)])
}

impl Model {
    /// Replaces a document, or inserts it.
    pub(super) fn put(filter: Document, document: Document) -> Self {
        Self::Replace { filter, document, upserts: true }
    }

    /// Refuses documents that the server would read as operators, or operators that it would read as a document.
    pub(super) fn checked(self) -> Result<Self, DataError> {
        let is_operator = |name: &String| name.starts_with('$');
        match &self {
            Self::Insert(document) | Self::Replace { document, .. } => {
                match document.0.iter().map(|(name, _)| name).find(|name| is_operator(name)) {
                    Some(name) => Err(DataError::new(format!("the field {name} has the name of a MongoDB operator"))),
                    None => Ok(self),
                }
            }
            Self::Update { update, .. }
                if update.is_empty() || !update.0.iter().map(|(name, _)| name).all(is_operator) =>
            {
                Err(DataError::new("a document update must contain only operators such as $set"))
            }
            _ => Ok(self),
        }
    }
}

impl Strategy {
    /// Whether fields that a record lacks remain unchanged.
    pub(super) fn updates(self) -> bool {
        matches!(self, Self::UpdateOneDefault | Self::UpdateOneTimestamps | Self::UpdateOneBusinessKeyTimestamp)
    }

    /// What a record does.
    pub(super) fn model(self, id: &Id, document: &mut SinkDocument, place: &Place) -> Result<Model, DataError> {
        if self.updates() {
            document.needed_value()?.0.retain(|(_, value)| !is_unavailable(value));
        }
        Ok(match self {
            Self::InsertOneDefault => Model::Insert(document.needed_value()?.clone()),
            Self::ReplaceOneDefault => {
                let value = document.needed_value()?;
                Model::put(by_id(id_of(value)?)?, value.clone())
            }
            Self::ReplaceOneBusinessKey => {
                let value = document.needed_value()?;
                Model::put(business_key(id, value)?, value.clone())
            }
            Self::UpdateOneDefault => {
                let value = document.needed_value()?;
                let filter = by_id(id_of(value)?)?;
                value.remove(ID);
                update(filter, Document::default().with("$set", value.clone()))
            }
            Self::UpdateOneTimestamps => {
                let value = document.needed_value()?;
                timed(by_id(id_of(value)?)?, value)
            }
            Self::UpdateOneBusinessKeyTimestamp => {
                let value = document.needed_value()?;
                timed(business_key(id, value)?, value)
            }
            Self::DeleteOneDefault => {
                let key = document.needed_key()?;
                let id = key.get(ID).cloned().unwrap_or_else(|| key.clone().into());
                Model::Delete(by_id(id)?)
            }
            Self::DeleteOneBusinessKey => Model::Delete(business_key(id, document.needed_value()?)?),
            Self::DeleteOneTombstoneBusinessKey => {
                document.needed_key()?;
                match id.of(document, place)? {
                    Bson::Document(key) => Model::Delete(filter(flat("", key))?),
                    _ => return Err(DataError::new("the key has no fields that identify its document")),
                }
            }
        })
    }
}

fn id_of(value: &Document) -> Result<Bson, DataError> {
    value.get(ID).cloned().ok_or_else(|| DataError::new("the document has no _id"))
}

/// Takes the fields that find a document off its `_id`.
fn business_key(id: &Id, value: &mut Document) -> Result<Document, DataError> {
    let Some(Bson::Document(key)) = value.get(ID).cloned() else {
        let cause = "the document has no _id with the fields that identify it: set document.id.strategy to \
                     PartialValueStrategy or PartialKeyStrategy, and document.id.strategy.overwrite.existing=true \
                     if the record has an _id";
        return Err(DataError::new(cause));
    };
    value.remove(ID);
    if id.is_partial() { filter(flat("", key)) } else { filter(key.0) }
}

/// Fields within documents by their paths.
fn flat(path: &str, document: Document) -> Vec<(String, Bson)> {
    let fields = document.0.into_iter().flat_map(|(name, value)| match value {
        Bson::Document(inner) => flat(&format!("{path}{name}."), inner),
        value => vec![(format!("{path}{name}"), value)],
    });
    fields.collect()
}

fn update(filter: Document, update: Document) -> Model {
    Model::Update { filter, update, upserts: true }
}

/// Sets the fields of a document, and the times of its first and its last change.
fn timed(filter: Document, value: &Document) -> Model {
    let now = Bson::DateTime(time::wall_clock_ms());
    let inserted = Document::default().with("_insertedTS", now.clone());
    let fields = value.clone().with("_modifiedTS", now);
    update(filter, Document::default().with("$set", fields).with("$setOnInsert", inserted))
}

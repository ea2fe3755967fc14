//! [`write()`]: documents of one collection, in commands that servers take.

use ottla_connect_api::DataError;

use super::model::Model;
use super::namespace::Namespace;
use crate::mongodb::bson::{Bson, BsonError, Document};
use crate::mongodb::client::{Client, Failure, Limits, Sequence};

/// What surrounds the documents of a command.
const SPARE: usize = 16 << 10;

/// The record of a statement, the name of the command that has it, and that of the field with the statements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Head {
    record: u64,
    command: &'static str,
    field: &'static str,
}

/// Makes the part of a command that writes a document.
fn statement(record: u64, model: Model, limits: Limits) -> Result<(Head, Vec<u8>), DataError> {
    let checked = |document: Document| {
        let length = document.to_bytes()?.len();
        let cause = || DataError(format!("the document has {length} bytes, and MongoDB takes {}", limits.document));
        if length > limits.document { Err(cause()) } else { Ok(document) }
    };
    let update = |filter: Document, update: Document, upserts: bool| -> Result<Vec<u8>, BsonError> {
        Document::default().with("q", filter).with("u", update).with("upsert", upserts).to_bytes()
    };
    let (command, field, bytes) = match model.checked()? {
        Model::Insert(document) => ("insert", "documents", checked(document)?.to_bytes()?),
        Model::Replace { filter, document, upserts } => {
            ("update", "updates", update(filter, checked(document)?, upserts)?)
        }
        Model::Update { filter, update: operators, upserts } => {
            ("update", "updates", update(filter, checked(operators)?, upserts)?)
        }
        Model::Delete(filter) => {
            ("delete", "deletes", Document::default().with("q", filter).with("limit", 1).to_bytes()?)
        }
    };
    Ok((Head { record, command, field }, bytes))
}

/// Writes documents, each with the number of its record. Returns the records that are refused, with the causes. All
/// others are written.
///
/// # Errors
/// When no server writes them in time.
pub(super) async fn write(
    client: &mut Client,
    namespace: &Namespace,
    is_ordered: bool,
    models: Vec<(u64, Model)>,
) -> Result<Vec<(u64, DataError)>, DataError> {
    let limits = client.limits().await?;
    let (mut refused, mut heads, mut bodies) = (Vec::new(), Vec::new(), Vec::new());
    for (record, model) in models {
        match statement(record, model, limits) {
            Ok((head, body)) => {
                heads.push(head);
                bodies.push(body);
            }
            Err(cause) => refused.push((record, cause)),
        }
    }
    let (mut heads, mut bodies) = (heads.as_slice(), bodies.as_slice());
    while let Some(first) = heads.first() {
        let count = fitting(heads, bodies, limits);
        let mut command = Document::default().with(first.command, namespace.collection.as_str());
        command.set("ordered", is_ordered);
        let concern = client.write_concern();
        if !concern.is_empty() {
            command.set("writeConcern", concern);
        }
        let documents = bodies.get(..count).unwrap_or_default();
        let answer = client.write(&namespace.database, &command, Sequence { name: first.field, documents }).await?;
        let last = note(&answer, heads, &mut refused)?;
        // An ordered command ends with the first document that is refused.
        let done = last.filter(|_| is_ordered).map_or(count, |place| place + 1);
        (heads, bodies) = (heads.get(done..).unwrap_or_default(), bodies.get(done..).unwrap_or_default());
    }
    Ok(refused)
}

/// How many statements go into one command.
fn fitting(heads: &[Head], bodies: &[Vec<u8>], limits: Limits) -> usize {
    let command = heads.first().map(|first| first.command);
    let mut bytes = SPARE;
    let statements = heads.iter().zip(bodies).take(limits.batch).take_while(|(head, body)| {
        bytes += body.len();
        Some(head.command) == command && bytes <= limits.message
    });
    statements.count().max(1)
}

/// Notes the statements that an answer refuses. Returns the place of the last one.
fn note(answer: &Document, heads: &[Head], refused: &mut Vec<(u64, DataError)>) -> Result<Option<usize>, DataError> {
    let mut last = None;
    for error in answer.get("writeErrors").and_then(Bson::as_array).unwrap_or_default() {
        let error = error.as_document().cloned().unwrap_or_default();
        let failure = Failure::told(&error);
        last = error.get("index").and_then(Bson::as_i64).and_then(|place| usize::try_from(place).ok());
        let head = last.and_then(|place| heads.get(place)).filter(|_| !failure.is_passing);
        match head {
            Some(head) => refused.push((head.record, failure.into())),
            None => return Err(failure.into()),
        }
    }
    Ok(last)
}

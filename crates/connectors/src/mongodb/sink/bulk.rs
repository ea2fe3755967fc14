//! [`write()`]: documents of one collection, in commands that servers take.

use std::collections::BTreeMap;

use mongodb::bson::raw::CStr;
use mongodb::bson::{RawArrayBuf, RawDocumentBuf, cstr};
use ottla_connect_api::DataError;

use super::blame::Blame;
use super::model::Model;
use super::namespace::Namespace;
use crate::mongodb::bson::{Bson, BsonError, Document};
use crate::mongodb::client::{Client, Limits, MongoError};
use crate::warnings;

/// The type and the index of a statement in its array, in bytes.
const ELEMENT_HEADER: usize = 8;
/// The nesting that a server counts around a statement. Exceeding its limit fails the whole command.
const DEPTH: usize = 4;

/// The record of a statement, the name of the command that has it, and that of the field with the statements.
#[derive(Debug, Clone, Copy)]
struct Head {
    record: u64,
    command: &'static str,
    field: &'static CStr,
}

/// A statement that the server has refused.
#[derive(Debug)]
struct Refusal {
    head: Head,
    /// How many documents the same command must write to show that the record is at fault.
    accepted: usize,
    cause: MongoError,
}

/// Makes the part of a command that writes a document.
fn statement(record: u64, model: Model, limits: Limits) -> Result<(Head, RawDocumentBuf), DataError> {
    let checked = |document: Document| {
        let length = document.to_bytes()?.len();
        let cause =
            || DataError::new(format!("the document is {length} bytes, but the MongoDB limit is {}", limits.document));
        if length > limits.document { Err(cause()) } else { Ok(document) }
    };
    let update = |filter: Document, update: Document, upserts: bool| -> Result<RawDocumentBuf, BsonError> {
        Document::default().with("q", filter).with("u", update).with("upsert", upserts).to_raw(DEPTH)
    };
    let (command, field, bytes) = match model.checked()? {
        Model::Insert(document) => ("insert", cstr!("documents"), checked(document)?.to_raw(DEPTH)?),
        Model::Replace { filter, document, upserts } => {
            ("update", cstr!("updates"), update(filter, checked(document)?, upserts)?)
        }
        Model::Update { filter, update: operators, upserts } => {
            ("update", cstr!("updates"), update(filter, checked(operators)?, upserts)?)
        }
        Model::Delete(filter) => {
            ("delete", cstr!("deletes"), Document::default().with("q", filter).with("limit", 1).to_raw(DEPTH)?)
        }
    };
    Ok((Head { record, command, field }, bytes))
}

/// Writes documents, each with the number of its record. Returns the records that are refused, with the causes. All
/// others are written.
///
/// # Errors
/// When no server writes them in time, or the collection may be the cause of a refusal.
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
    let (mut refusals, mut accepted) = (Vec::new(), BTreeMap::<&str, usize>::new());
    while let Some(first) = heads.first() {
        let count = fitting(heads, bodies, limits);
        let command = Document::default().with(first.command, namespace.collection.as_str());
        let mut command = command.with("ordered", is_ordered).to_raw(0)?;
        command.append(first.field, bodies.iter().take(count).collect::<RawArrayBuf>());
        let answer = client.write(&namespace.database, command).await?;
        let earlier = refusals.len();
        let last = note(&answer, heads, &mut refusals)?;
        // An ordered command ends with the first document that is refused.
        let done = last.filter(|_| is_ordered).map_or(count, |place| place + 1);
        // `n` counts the matched and upserted documents.
        let matched = answer.get("n").and_then(Bson::as_i64).and_then(|count| usize::try_from(count).ok());
        *accepted.entry(first.command).or_default() += matched.unwrap_or_default();
        let unmatched = matched.map_or(0, |matched| done.saturating_sub(refusals.len() - earlier + matched));
        if first.command == "update" && unmatched > 0 && client.is_acknowledged() {
            warnings::UPDATE_UNMATCHED.report_many(&namespace.to_string(), unmatched as u64);
        }
        (heads, bodies) = (heads.get(done..).unwrap_or_default(), bodies.get(done..).unwrap_or_default());
    }
    for Refusal { head, accepted: needed, cause } in refusals {
        if accepted.get(head.command).is_none_or(|count| *count < needed) {
            let context = format!("collection {namespace} may reject all records, so none is skipped");
            return Err(DataError::from(cause).context(context));
        }
        refused.push((head.record, cause.into()));
    }
    Ok(refused)
}

/// How many statements go into one command.
fn fitting(heads: &[Head], bodies: &[RawDocumentBuf], limits: Limits) -> usize {
    let command = heads.first().map(|first| first.command);
    let mut bytes = 0;
    let statements = heads.iter().zip(bodies).take(limits.batch).take_while(|(head, body)| {
        bytes += ELEMENT_HEADER + body.as_bytes().len();
        Some(head.command) == command && bytes <= limits.document
    });
    statements.count().max(1)
}

/// Notes the statements that an answer refuses. Returns the place of the last one.
fn note(answer: &Document, heads: &[Head], refusals: &mut Vec<Refusal>) -> Result<Option<usize>, DataError> {
    let mut last = None;
    for error in answer.get("writeErrors").and_then(Bson::as_array).unwrap_or_default() {
        let error = error.as_document().cloned().unwrap_or_default();
        let cause = MongoError::told(&error);
        last = error.get("index").and_then(Bson::as_i64).and_then(|place| usize::try_from(place).ok());
        match (last.and_then(|place| heads.get(place)), Blame::of(&error)) {
            (Some(&head), Blame::Record { accepted }) if !cause.is_retriable() => {
                refusals.push(Refusal { head, accepted, cause });
            }
            _ => return Err(cause.into()),
        }
    }
    Ok(last)
}

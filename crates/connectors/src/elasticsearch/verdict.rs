//! [`Verdict`]: what the nodes answer to one operation of a bulk request.

use std::collections::BTreeSet;

use ottla_connect_api::DataError;
use serde_json::Value as Json;

use super::operation::Operation;

/// What the nodes answer to one operation of a bulk request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    Written,
    /// The index, which can be one of a data stream, has another version of the document.
    Conflict {
        cause: String,
        index: String,
    },
    /// The error can concern the document or the whole index. See [`attribute`].
    Ambiguous(String),
    Failed(DataError),
}

/// The types of errors that a document causes.
const INVALID_DOCUMENT: [&str; 6] = [
    "strict_dynamic_mapping_exception",
    "mapper_parsing_exception",
    "document_parsing_exception",
    "action_request_validation_exception",
    // From the processors `fail` and `dissect` of an ingest pipeline.
    "fail_processor_exception",
    "find_match",
];
/// Begins the reason of a `mapper_parsing_exception` that concerns an index template instead of the document.
const INVALID_MAPPING: &str = "Failed to parse mapping";
/// The beginning and a part of each reason of an `illegal_argument_exception` that a document causes. The nodes also
/// use that type for an alias without a write index, a missing pipeline and their limit of shards.
const INVALID_ARGUMENT: [(&str, &str); 15] = [
    ("Document contains at least one immense term", ""),
    ("DocValuesField ", "is too large"),
    ("Limit of total fields", ""),
    ("Limit of mapping depth", ""),
    ("Limit of nested fields", ""),
    ("mapper [", "cannot be changed from type"),
    ("mapper [", "of different type"),
    ("can't merge a non object mapping", ""),
    ("data stream timestamp field", ""),
    ("failed to parse ", "field ["),
    // From the processors of an ingest pipeline.
    ("Provided Grok expressions do not match", ""),
    ("field [", "not present as part of path"),
    ("field [", "cannot be cast to"),
    ("unable to convert [", ""),
    ("unable to parse date", ""),
];
const FAILURE_STORE: &str =
    "the server rejected the document and wrote it to the failure store of its data stream, which shows the cause";
/// The types of errors that a document, an index or an ingest pipeline can cause.
const AMBIGUOUS: [&str; 2] = ["illegal_argument_exception", "script_exception"];
const CONFLICT: &str = "version_conflict_engine_exception";

/// Reads the answer to a request with so many operations.
///
/// # Errors
/// When it is no answer to such a request.
pub(super) fn verdicts(answer: &[u8], operations: usize) -> Result<Vec<Verdict>, DataError> {
    let answer: Json = serde_json::from_slice(answer)
        .map_err(|error| DataError::new(format!("the bulk response is not valid JSON: {error}")))?;
    let items = answer.get("items").and_then(Json::as_array).map(Vec::as_slice).unwrap_or_default();
    // An answer without errors may leave out the items.
    if items.is_empty() && answer.get("errors") == Some(&Json::Bool(false)) {
        return Ok(vec![Verdict::Written; operations]);
    }
    if items.len() != operations {
        let cause = format!("the bulk response has {} items for {operations} operations", items.len());
        return Err(DataError::new(cause));
    }
    // Each item is an object whose only member has the name of the action.
    let only = |item: &Json| item.as_object().and_then(|item| item.iter().next()).map(verdict);
    items.iter().map(only).collect::<Option<_>>().ok_or_else(|| DataError::new("an item in the bulk response is empty"))
}

fn verdict((action, item): (&String, &Json)) -> Verdict {
    let status = item.get("status").and_then(Json::as_u64).unwrap_or_default();
    let Some(error) = item.get("error") else {
        return match status {
            200..300 if item["failure_store"] == "used" => Verdict::Failed(DataError::invalid_record(FAILURE_STORE)),
            200..300 => Verdict::Written,
            // A document that is missing needs no deletion.
            404 if action == "delete" => Verdict::Written,
            _ => Verdict::Failed(DataError::new(format!("status {status}"))),
        };
    };
    let (mut types, mut reasons, mut cause) = (Vec::new(), Vec::new(), Some(error));
    while let Some(error) = cause {
        types.extend(error.get("type").and_then(Json::as_str));
        reasons.extend(error.get("reason").and_then(Json::as_str));
        cause = error.get("caused_by");
    }
    let text = format!("{}: {}", types.first().unwrap_or(&"error"), reasons.join(": "));
    let is_argument =
        |reason: &&str| INVALID_ARGUMENT.iter().any(|(begin, part)| reason.starts_with(begin) && reason.contains(part));
    let is_of_mapping = reasons.first().is_some_and(|reason| reason.starts_with(INVALID_MAPPING));
    let is_invalid = types.iter().any(|name| INVALID_DOCUMENT.contains(name))
    || types.contains(&"illegal_argument_exception") && reasons.iter().any(is_argument)
    // Before Elasticsearch 7.5, a header shows that a processor of an ingest pipeline has failed on the document.
    || status == 400 && error.pointer("/header/processor_type").is_some();
    match status {
        429 | 502..=504 => Verdict::Failed(DataError::retriable(text)),
        _ if types.contains(&CONFLICT) => {
            Verdict::Conflict { cause: text, index: error["index"].as_str().unwrap_or_default().to_owned() }
        }
        _ if is_invalid && !is_of_mapping => Verdict::Failed(DataError::invalid_record(text)),
        400 if types.iter().any(|name| AMBIGUOUS.contains(name)) => Verdict::Ambiguous(text),
        _ => Verdict::Failed(DataError::new(text)),
    }
}

/// Attributes an ambiguous error to its document if the same action has succeeded for the same index in this request.
pub(super) fn attribute<'o>(verdicts: &mut [Verdict], operations: impl Iterator<Item = &'o Operation> + Clone) {
    if !verdicts.iter().any(|verdict| matches!(verdict, Verdict::Ambiguous(_))) {
        return;
    }
    let written = verdicts.iter().zip(operations.clone()).filter(|(verdict, _)| **verdict == Verdict::Written);
    let written: BTreeSet<_> = written.filter_map(|(_, operation)| operation.action_and_index()).collect();
    for (verdict, operation) in verdicts.iter_mut().zip(operations) {
        if let Verdict::Ambiguous(cause) = verdict
            && operation.action_and_index().is_some_and(|target| written.contains(&target))
        {
            *verdict = Verdict::Failed(DataError::invalid_record(cause));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_has_a_verdict() {
        let answer = br#"{"took": 3, "errors": true, "items": [
            {"index": {"_index": "a", "_id": "1", "status": 201, "result": "created"}},
            {"delete": {"_index": "a", "_id": "2", "status": 404, "result": "not_found"}},
            {"index": {"status": 409, "error": {"type": "version_conflict_engine_exception", "reason": "[3]: newer",
                "index": "a"}}},
            {"index": {"status": 400, "error": {"type": "mapper_parsing_exception", "reason": "failed to parse field [n]",
                "caused_by": {"type": "number_format_exception", "reason": "For input string: \"x\""}}}},
            {"index": {"status": 429, "error": {"type": "es_rejected_execution_exception", "reason": "queue is full"}}},
            {"index": {"status": 404, "error": {"type": "index_not_found_exception", "reason": "no such index [a]"}}}
        ]}"#;
        let malformed = "mapper_parsing_exception: failed to parse field [n]: For input string: \"x\"";
        let expected = [
            Verdict::Written,
            Verdict::Written,
            Verdict::Conflict {
                cause: "version_conflict_engine_exception: [3]: newer".to_owned(),
                index: "a".to_owned(),
            },
            Verdict::Failed(DataError::invalid_record(malformed)),
            Verdict::Failed(DataError::retriable("es_rejected_execution_exception: queue is full")),
            Verdict::Failed(DataError::new("index_not_found_exception: no such index [a]")),
        ];
        assert_eq!(verdicts(answer, 6).unwrap(), expected);
        assert_eq!(verdicts(br#"{"errors": false}"#, 2).unwrap(), [Verdict::Written, Verdict::Written]);
    }

    #[test]
    fn other_answers_are_errors() {
        for answer in ["", "[]", "{}", "<html>", r#"{"errors":false,"items":[{}]}"#, r#"{"errors":true,"items":[]}"#] {
            assert!(verdicts(answer.as_bytes(), 1).is_err(), "{answer}");
        }
    }

    #[test]
    fn only_an_error_about_the_document_rejects_it() {
        use ottla_connect_api::ErrorClass::{InvalidRecord, Retriable, Unclassified};
        use serde_json::json;
        let of = |item: Json| verdict((&"index".to_owned(), &item));
        let argument = "illegal_argument_exception";
        for (status, kind, reason, class) in [
            (400, "document_parsing_exception", "", InvalidRecord),
            (400, "mapper_parsing_exception", "Failed to parse mapping: analyzer [x] not found", Unclassified),
            (400, argument, "Document contains at least one immense term in field", InvalidRecord),
            (400, argument, "Limit of total fields [1000] has been exceeded", InvalidRecord),
            (400, argument, "Provided Grok expressions do not match field value: [x]", InvalidRecord),
            (400, argument, "field [a] not present as part of path [a]", InvalidRecord),
            (403, "security_exception", "", Unclassified),
            (400, "unknown_exception", "", Unclassified),
            (429, "cluster_block_exception", "", Retriable),
            (503, "unavailable_shards_exception", "", Retriable),
        ] {
            let found = of(json!({ "status": status, "error": { "type": kind, "reason": reason } }));
            assert!(matches!(&found, Verdict::Failed(error) if error.class == class), "{found:?}");
        }
        for reason in [
            "no write index is defined for alias [a]",
            "pipeline with id [unable to parse date] does not exist",
            "only write ops with an op_type of create are allowed in data streams",
        ] {
            let found = of(json!({ "status": 400, "error": { "type": argument, "reason": reason } }));
            assert!(matches!(found, Verdict::Ambiguous(_)), "{found:?}");
        }
        let ingest =
            of(json!({ "status": 400, "error": { "type": argument, "header": { "processor_type": "grok" } } }));
        assert!(matches!(ingest, Verdict::Failed(error) if error.is_invalid_record()));
        assert!(matches!(of(json!({ "status": 404 })), Verdict::Failed(error) if error.class == Unclassified));
        let diverted = of(json!({ "status": 201, "failure_store": "used" }));
        assert_eq!(diverted, Verdict::Failed(DataError::invalid_record(FAILURE_STORE)));
    }
}

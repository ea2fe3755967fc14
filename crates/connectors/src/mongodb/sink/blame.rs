//! [`Blame`]: whether an element of `writeErrors` is evidence about a record.

use crate::mongodb::bson::{Bson, Document};

/// Errors about a value of the document.
const OF_VALUE: [i64; 32] = [
    // Nesting, paths, names and `_id`.
    15, 28, 40, 52, 53, 54, 55, 56, 57, // Excessive size.
    116, 10_334, 17_419, 17_420,
    // Ordinary indexes: parallel arrays, an ambiguous path, a long key, and a value that has no collation key.
    171, 16_746, 17_280, 201, // `2d` and `2dsphere` indexes.
    13_026, 13_027, 13_067, 13_068, 16_433, 16_804, 16_754, 16_755, 16_756, 183_934, 183_493,
    // Hashed and text indexes.
    16_766, 16_675, 17_261, 17_262,
];
/// Errors that a collection can also cause for every document: a bad value, a parse error, a wrong type, invalid BSON,
/// a missing shard key, and a changed immutable field.
const GENERIC: [i64; 6] = [2, 9, 14, 22, 61, 66];
const VALIDATION_FAILED: i64 = 121;
const DUPLICATE_KEY: i64 = 11_000;
/// The fields in which the details of a failed validation show what the document has.
const SHOWN: [&str; 3] = ["consideredValue", "consideredValues", "additionalProperties"];

/// Whether an element of `writeErrors` is evidence about a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Blame {
    /// The server or the collection is at fault.
    Server,
    /// The record is at fault if the collection accepts this many other documents of its batch. An error about a field
    /// that the record lacks needs such evidence, because the collection may require a field that no record has.
    Record { accepted: usize },
}

impl Blame {
    pub(super) fn of(error: &Document) -> Self {
        let accepted = match error.get("code").and_then(Bson::as_i64).unwrap_or_default() {
            code if OF_VALUE.contains(&code) => 0,
            code if GENERIC.contains(&code) => 1,
            VALIDATION_FAILED => usize::from(!error.get("errInfo").is_some_and(shows_value)),
            DUPLICATE_KEY => match error.get("keyValue").and_then(Bson::as_document) {
                // A unique index accepts one document without its fields.
                Some(key) if key.0.iter().all(|(_, value)| *value == Bson::Null) => 2,
                _ => 0,
            },
            _ => return Self::Server,
        };
        Self::Record { accepted }
    }
}

fn shows_value(details: &Bson) -> bool {
    match details {
        // The validator's own text can have any name.
        Bson::Document(fields) => fields.0.iter().any(|(name, value)| {
            SHOWN.contains(&name.as_str())
                || !["specifiedAs", "failingDocumentId"].contains(&name.as_str()) && shows_value(value)
        }),
        Bson::Array(elements) => elements.iter().any(shows_value),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_about_a_supplied_value_blames_a_record_by_itself() {
        for (error, accepted) in [
            ("{code: 13027}", Some(0)),
            ("{code: 11000, keyValue: {a: 1, b: null}}", Some(0)),
            ("{code: 11000, keyValue: {a: null}}", Some(2)),
            ("{code: 121, errInfo: {details: {rules: [{consideredValue: 1}]}}}", Some(0)),
            ("{code: 121, errInfo: {details: {specifiedAs: {additionalProperties: false}}}}", Some(1)),
            ("{code: 61, errmsg: 'Shard key cannot contain array values'}", Some(1)),
            ("{code: 13}", None),
            ("{code: 10107}", None),
            ("{}", None),
        ] {
            let expected = accepted.map_or(Blame::Server, |accepted| Blame::Record { accepted });
            assert_eq!(Blame::of(&Document::from_json(error).unwrap()), expected, "{error}");
        }
    }
}

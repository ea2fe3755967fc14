//! The JSON of diagnostics in responses, which other servers also read. ksqlDB's clients ignore unknown members.

use ottla_env::diagnostic::Diagnostic;
use ottla_streams::RecordCounts;
use serde_json::{Value as Json, json};

use crate::causes::{PROCESSING_ERROR, RECORDS_SKIPPED};

/// Says which query or server a warning comes from.
pub(super) fn prefixed(origin: &str, warning: Diagnostic) -> Diagnostic {
    Diagnostic { message: format!("{origin}: {}", warning.message), ..warning }
}

/// The warnings for the counts of a query.
pub(super) fn count_warnings(
    id: &str,
    RecordCounts { late, future, skipped, failed, .. }: RecordCounts,
) -> Vec<Diagnostic> {
    let late_message = format!("{id}: late records that are missing from closed windows: {late}");
    let future_message = format!("{id}: records with timestamps far in the future: {future}");
    let warnings = [
        Diagnostic::warning(RECORDS_SKIPPED, id, format!("{id}: skipped records since its creation: {skipped}"))
            .with_count(skipped)
            .with_remedy("The server log has the causes"),
        Diagnostic::warning(PROCESSING_ERROR, id, format!("{id}: null values or missing rows due to errors: {failed}"))
            .with_count(failed)
            .with_remedy("The server log has the causes"),
        Diagnostic::warning("late_records", id, late_message)
            .with_count(late)
            .with_remedy("A longer GRACE PERIOD accepts such records"),
        Diagnostic::warning("future_records", id, future_message).with_count(future).with_remedy(
            "They hide earlier windows from scans, and close them unless ksql.streams.watermark.future.ignore is true",
        ),
    ];
    warnings.into_iter().filter(|warning| warning.count > 0).collect()
}

fn details(warning: &Diagnostic) -> Json {
    json!({ "code": warning.code, "subject": warning.subject, "count": warning.count })
}

/// The message, code, subject and count of a warning.
pub(super) fn object(warning: &Diagnostic) -> Json {
    let mut object = details(warning);
    object["message"] = warning.to_string().into();
    object
}

/// The `warnings` of a statement's result.
pub(super) fn objects(warnings: impl IntoIterator<Item = Diagnostic>) -> Vec<Json> {
    warnings.into_iter().map(|warning| object(&warning)).collect()
}

/// An object with the texts in `warnings`, and the code, subject and count of each in `diagnostics`.
pub(super) fn lists(warnings: &[Diagnostic]) -> Json {
    let texts = Vec::from_iter(warnings.iter().map(Diagnostic::to_string));
    json!({ "warnings": texts, "diagnostics": Vec::from_iter(warnings.iter().map(details)) })
}

/// The members of [`lists`] for an object in a query's result, without braces.
pub(super) fn members(warnings: &[Diagnostic]) -> String {
    let lists = lists(warnings);
    format!("\"warnings\":{},\"diagnostics\":{}", lists["warnings"], lists["diagnostics"])
}

/// The text of an object, with the [`members`] of any warnings.
pub(super) fn added_to(object: &Json, warnings: &[Diagnostic]) -> String {
    let mut text = object.to_string();
    if warnings.is_empty() {
        return text;
    }
    text.pop();
    format!("{text}{}{}}}", if text == "{" { "" } else { "," }, members(warnings))
}

/// Reads the [`members`] of an object. Servers of earlier releases send no codes, or only the array of texts.
pub(super) fn read(response: &Json) -> Vec<Diagnostic> {
    let texts = response.get("warnings").unwrap_or(response).as_array().into_iter().flatten();
    let warning = |(index, text): (usize, &Json)| {
        let details = &response["diagnostics"][index];
        let code = details["code"].as_str().unwrap_or("older_server").to_owned();
        Diagnostic::warning(code, details["subject"].as_str().unwrap_or_default(), text.as_str().unwrap_or_default())
            .with_count(details["count"].as_u64().unwrap_or(1))
    };
    texts.enumerate().map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_of_all_releases_are_understood() {
        let sent = [Diagnostic::warning("rounded", "price", "A \"text\"").with_count(7)];
        for (object, warnings) in [(json!({}), &sent[..]), (json!({ "queryId": 1 }), &sent), (json!({}), &[])] {
            assert_eq!(read(&serde_json::from_str(&added_to(&object, warnings)).unwrap()), warnings);
        }
        for older in [json!(["text"]), json!({ "warnings": ["text"] })] {
            assert_eq!(read(&older), [Diagnostic::warning("older_server", "", "text")]);
        }
    }
}

//! Copies the diagnostics of a task to its status, with limits on their size and on the rate of writes.

use std::convert::Infallible;
use std::time::Duration;

use ottla_config::secrets::Secrets;
use ottla_connect_api::warnings::{Warning, diagnostics};
use ottla_env::backoff::Backoff;
use ottla_env::diagnostic::Diagnostics;
use ottla_env::time;

use super::stall::Stalls;
use crate::runtime::context::Context;
use crate::runtime::state::{Reported, Unit};

/// The time between checks. It grows with each change, because every worker reads all records of the status topic.
const INTERVAL: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
/// The subjects that a status names for each code.
const MAX_SUBJECTS: usize = 10;
const MAX_TEXT_BYTES: usize = 500;
/// Codes whose subjects can come from the content of records, which a reader of the status may not be allowed to see.
const WITH_RECORD_DATA: [&str; 2] = ["json_property_dropped", "table_missing"];
const TOPIC_DENIED: Warning = Warning {
    code: "topic_denied",
    message: "the task is not authorized to read this topic",
    remedy: "grant Read on the topic to the consumer's user, or remove it from topics",
};

/// Keeps the status of the current task up to date.
pub(super) async fn watch(context: &Context, unit: &Unit, secrets: &Secrets, stalls: Option<&Stalls>) -> Infallible {
    let mut interval = INTERVAL;
    loop {
        time::sleep(interval.delay()).await;
        if publish(context, unit, secrets, stalls) {
            interval.advance();
        }
    }
}

/// Updates the status of the current task, and returns whether it has changed.
pub(super) fn publish(context: &Context, unit: &Unit, secrets: &Secrets, stalls: Option<&Stalls>) -> bool {
    // Unlike the counts, these entries disappear when the condition ends.
    let (current, denied) = (Diagnostics::default(), stalls.map(|stalls| stalls.denied.lock().clone()));
    for topic in denied.iter().flatten() {
        current.sync_scope(|| TOPIC_DENIED.report(topic));
    }
    context.journal.set_own_diagnostics(unit, [diagnostics(), current].map(|all| summarize(&all, secrets)).concat())
}

/// The first subjects of each code, and one entry with the total of its others.
fn summarize(all: &Diagnostics, secrets: &Secrets) -> Vec<Reported> {
    let shown = |text: &str| {
        let mut text = secrets.redact(text);
        text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
        text
    };
    let folded = all.folded(
        |code| if WITH_RECORD_DATA.contains(&code) { 0 } else { MAX_SUBJECTS },
        |others| others.with_message("the worker's log names the affected fields, tables or topics"),
    );
    Vec::from_iter(folded.iter().map(|diagnostic| Reported {
        code: diagnostic.code.to_string(),
        severity: diagnostic.severity.name().to_owned(),
        subject: shown(&diagnostic.subject),
        count: diagnostic.count,
        message: shown(&diagnostic.message),
        remedy: diagnostic.remedy.as_deref().map(shown),
    }))
}

#[cfg(test)]
mod tests {
    use ottla_env::diagnostic::OTHER_SUBJECTS;

    use super::*;

    #[test]
    fn a_status_is_bounded_has_no_secrets_and_keeps_the_totals() {
        let mut secrets = Secrets::default();
        secrets.add("password", "swordfish");
        let long = "swordfish é".repeat(MAX_TEXT_BYTES);
        let all = Diagnostics::default();
        for number in 0..50 {
            all.report_many("frequent", &format!("{number} {long}"), 2, |first| first.with_message(&long));
        }
        for (code, subject) in [("rare", "a"), ("json_property_dropped", "alice"), ("json_property_dropped", "bob")] {
            all.report(code, subject, |first| first.with_message(subject));
        }
        let summary = summarize(&all, &secrets);
        let last = Vec::from_iter(summary[MAX_SUBJECTS..].iter().map(|entry| (&*entry.subject, entry.count)));
        assert_eq!(last, [(OTHER_SUBJECTS, 80), ("a", 1), (OTHER_SUBJECTS, 2)]);
        assert!(!format!("{summary:?}").contains("alice"));
        let mut texts = summary.iter().flat_map(|entry| [&entry.subject, &entry.message]);
        assert!(texts.all(|text| text.len() <= MAX_TEXT_BYTES && !text.contains("swordfish")));
    }
}

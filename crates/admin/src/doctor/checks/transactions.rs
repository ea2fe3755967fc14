//! Hanging transactions.

use super::super::facts::Facts;
use super::super::finding::Finding;

/// Only a warning: a running transaction looks the same if its records have old timestamps and the user may not
/// describe its ID.
pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let findings = facts.hanging_transactions.iter().map(|(tp, offset)| {
        let seen = format!("a transaction is open at offset {offset}, but no coordinator reports it");
        Finding::warning("hanging-transaction", [tp.to_string()], seen)
            .because("It blocks read_committed consumers until `ottla txn finish` or `ottla txn abort` ends it.")
            .remedy("run as a user who may describe all transactional IDs", format!("ottla txn explain {}", tp.topic))
    });
    findings.collect()
}

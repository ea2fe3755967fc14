//! [`ServerLog`]: the processing log of a server. It counts the errors of each query, and writes some of them to the
//! log of the process.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_env::diagnostic::{Diagnostic, Diagnostics};
use ottla_env::log_limit::LogLimit;
use parking_lot::Mutex;

use super::warnings::prefixed;
use crate::causes::Causes;
use crate::expression::ValueChecks;
use crate::functions::{COLLECTION_FULL, INACCURATE_AGGREGATE, LIKELY_MISTAKE};
use crate::topology::{Outcome, ProcessingError, ProcessingErrorKind, ProcessingLog};

/// Queries whose errors are counted. A new one replaces the query whose last error is the oldest.
const MAX_QUERIES: usize = if cfg!(test) { 2 } else { 10_000 };
/// The subjects of one code that results name. The others are counted together.
const MAX_NAMED: usize = 5;

/// The processing log of a server.
#[derive(Debug, Default)]
pub(crate) struct ServerLog {
    queries: Mutex<Queries>,
    /// What the aggregates and converters of each persistent or push query have reported, until it is terminated.
    diagnostics: Mutex<BTreeMap<String, Diagnostics>>,
    limit: LogLimit,
}

#[derive(Debug, Default)]
struct Queries {
    by_id: BTreeMap<String, Entry>,
    updates: u64,
}

#[derive(Debug, Default)]
struct Entry {
    errors: u64,
    /// The errors that skipped an input record, and the others.
    skipped: Causes,
    failed: Causes,
    last_update: u64,
}

impl Entry {
    fn count(&mut self, ProcessingError { message, cause, .. }: &ProcessingError, outcome: Outcome) {
        self.errors += 1;
        let causes = match outcome {
            Outcome::Skipped => &mut self.skipped,
            Outcome::Failed => &mut self.failed,
            Outcome::Reported => return,
        };
        match cause {
            Some(cause) => causes.add(&format!("{message:.120}: {cause:.120}"), None),
            None => causes.add(message, None),
        }
    }
}

impl Queries {
    fn update(&mut self, query: &str) -> &mut Entry {
        if self.by_id.len() >= MAX_QUERIES && !self.by_id.contains_key(query) {
            let oldest = self.by_id.values().map(|entry| entry.last_update).min();
            self.by_id.retain(|_, entry| Some(entry.last_update) != oldest);
        }
        self.updates += 1;
        let entry = self.by_id.entry(query.to_owned()).or_default();
        entry.last_update = self.updates;
        entry
    }
}

impl ServerLog {
    /// The number of errors of a query since the server started.
    pub(crate) fn errors_of(&self, query: &str) -> u64 {
        self.queries.lock().by_id.get(query).map_or(0, |entry| entry.errors)
    }

    /// The collection in whose scope a query runs. It is kept until [`Self::forget`].
    pub(crate) fn diagnostics(&self, query: &str) -> Diagnostics {
        let id = query.to_owned();
        let log = move |first: &Diagnostic| ottla_env::log_diagnostic!(first, query = id.as_str());
        self.diagnostics.lock().entry(query.to_owned()).or_insert_with(|| Diagnostics::on_first(log)).clone()
    }

    /// Why results of a query since the server started are incomplete or inaccurate. Converters name the fields of
    /// records, so a user who may not read the query's sources gets only their codes.
    pub(crate) fn warnings_of(&self, query: &str, may_read: bool) -> Vec<Diagnostic> {
        let Some(all) = self.diagnostics.lock().get(query).cloned() else { return Vec::new() };
        let limit = |code: &str| {
            if may_read || matches!(code, COLLECTION_FULL | INACCURATE_AGGREGATE | LIKELY_MISTAKE) {
                MAX_NAMED
            } else {
                0
            }
        };
        let describe = |others: Diagnostic| {
            let message = format!("a converter has reported {} for fields that are not shown", others.code);
            Diagnostic { message, remedy: None, ..others }
        };
        all.folded(limit, describe).into_iter().map(|warning| prefixed(query, warning)).collect()
    }

    /// The skipped input records of a query, and its other errors.
    pub(crate) fn causes_of(&self, query: &str) -> (Causes, Causes) {
        self.queries
            .lock()
            .by_id
            .get(query)
            .map(|entry| (entry.skipped.clone(), entry.failed.clone()))
            .unwrap_or_default()
    }

    /// Whether a query has skipped a record or has another warning.
    pub(crate) fn has_warnings(&self, query: &str) -> bool {
        let has_skipped = self.queries.lock().by_id.get(query).is_some_and(|entry| entry.skipped.total() > 0);
        has_skipped || self.diagnostics.lock().get(query).is_some_and(|all| !all.is_empty())
    }

    /// Removes a query that has ended, so that it does not displace a running query.
    pub(crate) fn forget(&self, query: &str) {
        self.queries.lock().by_id.remove(query);
        self.diagnostics.lock().remove(query);
    }
}

impl ProcessingLog for ServerLog {
    fn needs_records(&self) -> bool {
        false
    }

    fn error(&self, error: ProcessingError) {
        self.error_with(error, Outcome::Failed);
    }

    fn error_with(&self, error: ProcessingError, outcome: Outcome) {
        self.queries.lock().update(&error.query).count(&error, outcome);
        let kind = match &error.kind {
            ProcessingErrorKind::Deserialization { .. } => "deserialization",
            ProcessingErrorKind::Serialization { .. } => "serialization",
            ProcessingErrorKind::Record { .. } => "record",
        };
        if let Some(suppressed) = self.limit.allow(kind) {
            let ProcessingError { query, step, message, cause, .. } = &error;
            let cause = cause.as_deref().unwrap_or_default();
            tracing::warn!(%query, %step, cause, suppressed, "processing error ({kind}): {message}");
        }
    }
}

/// Collects the warnings of one push query for its result, and passes errors to the log of the server.
#[derive(Debug)]
pub(crate) struct ResultLog {
    server: Arc<ServerLog>,
    pub(crate) checks: Arc<ValueChecks>,
}

impl ResultLog {
    pub(crate) fn new(server: &Arc<ServerLog>) -> Self {
        Self { server: Arc::clone(server), checks: Arc::default() }
    }
}

impl ProcessingLog for ResultLog {
    fn needs_records(&self) -> bool {
        false
    }

    fn error(&self, error: ProcessingError) {
        self.error_with(error, Outcome::Failed);
    }

    fn error_with(&self, error: ProcessingError, outcome: Outcome) {
        self.server.error_with(error, outcome);
    }

    fn value_checks(&self) -> Option<Arc<ValueChecks>> {
        Some(Arc::clone(&self.checks))
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::diagnostic::OTHER_SUBJECTS;

    use super::*;

    #[test]
    fn field_names_are_shown_only_to_readers_of_the_sources() {
        let log = ServerLog::default();
        for field in ["secret", "b", "c", "d", "e", "f", "g"] {
            log.diagnostics("Q").report("dropped", field, |first| first.with_message(field));
        }
        assert_eq!(log.warnings_of("Q", true)[0], Diagnostic::warning("dropped", "secret", "Q: secret"));
        let message = "Q: a converter has reported dropped for fields that are not shown";
        let others = |count| [Diagnostic::warning("dropped", OTHER_SUBJECTS, message).with_count(count)];
        assert_eq!(log.warnings_of("Q", true)[MAX_NAMED..], others(2));
        assert_eq!(log.warnings_of("Q", false), others(7));
        log.forget("Q");
        assert!(!log.has_warnings("Q"));
    }

    #[test]
    fn a_full_log_counts_the_errors_of_a_new_query() {
        let log = ServerLog::default();
        ["a", "b", "a", "c"].into_iter().for_each(|query| log.queries.lock().update(query).errors += 1);
        assert_eq!(["a", "b", "c"].map(|query| log.errors_of(query)), [2, 0, 1]);
    }
}

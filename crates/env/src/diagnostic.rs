//! [`Diagnostic`]: a condition that does not fail a task or request, but that its user should know.
//!
//! Code reports diagnostics to the [`Diagnostics`] of its task or request, which counts them by code and subject.
//! Each front end renders that list: as a status, a metric, a response field or lines on a terminal.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

/// The maximum number of subjects that a collection distinguishes for one code.
pub const MAX_SUBJECTS: usize = 100;
/// The subject under which all further subjects are counted.
pub const OTHER_SUBJECTS: &str = "(others)";
const MAX_SUBJECT_BYTES: usize = 300;
const MAX_TEXT_BYTES: usize = 4_000;

/// How much a diagnostic matters, in descending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Data or service is lost, or will be after the next ordinary failure.
    Serious,
    /// Data was changed, or a result may be incomplete.
    Warning,
    /// Nothing is wrong yet.
    Advice,
}

impl Severity {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Serious => "serious",
            Self::Warning => "warning",
            Self::Advice => "advice",
        }
    }
}

/// A condition with its remedy. Programs decide by `code`, never by the text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    /// A stable name in snake case. It is owned only if it comes from another process.
    pub code: Cow<'static, str>,
    pub severity: Severity,
    /// The field, topic or property concerned; empty for the whole task or request.
    pub subject: String,
    /// The number of occurrences.
    pub count: u64,
    /// Describes the first occurrence, and is understandable without `subject`.
    pub message: String,
    pub remedy: Option<String>,
}

impl Diagnostic {
    /// One occurrence with [`Severity::Warning`].
    pub fn warning(code: impl Into<Cow<'static, str>>, subject: impl Into<String>, message: impl Into<String>) -> Self {
        let (code, subject, message) = (code.into(), subject.into(), message.into());
        Self { code, severity: Severity::Warning, subject, count: 1, message, remedy: None }
    }

    #[must_use]
    pub fn with_message(self, message: impl Into<String>) -> Self {
        Self { message: message.into(), ..self }
    }

    #[must_use]
    pub fn with_remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: Some(remedy.into()), ..self }
    }

    #[must_use]
    pub fn with_severity(self, severity: Severity) -> Self {
        Self { severity, ..self }
    }

    #[must_use]
    pub fn with_count(self, count: u64) -> Self {
        Self { count, ..self }
    }
}

/// Logs a [`Diagnostic`] under the caller's logger, with its code as the `event`, and with further `tracing` fields.
#[doc(hidden)]
#[macro_export]
macro_rules! log_diagnostic {
    ($diagnostic:expr $(, $($fields:tt)+)?) => {{
        let diagnostic: &$crate::diagnostic::Diagnostic = $diagnostic;
        tracing::warn!(
            event = &*diagnostic.code,
            $($($fields)+,)?
            subject = Some(&*diagnostic.subject).filter(|subject| !subject.is_empty()),
            remedy = diagnostic.remedy.as_deref(),
            "{}",
            // The message can quote a client's text, which must not start another log line.
            diagnostic.message.replace(char::is_control, " ")
        );
    }};
}

/// The message and the remedy: as two sentences if the remedy is capitalized, otherwise as one.
impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.remedy {
            Some(remedy) if remedy.starts_with(char::is_uppercase) => write!(f, "{}. {remedy}", self.message),
            Some(remedy) => write!(f, "{}; {remedy}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

/// The diagnostics of a task or request, in bounded memory. Clones share them.
#[derive(Clone, Default)]
pub struct Diagnostics(Arc<Shared>);

impl fmt::Debug for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.list()).finish()
    }
}

type Listener = Box<dyn Fn(&Diagnostic) + Send + Sync>;

#[derive(Default)]
struct Shared {
    on_first: Option<Listener>,
    entries: Mutex<Entries>,
}

#[derive(Debug, Default)]
struct Entries {
    list: Vec<Diagnostic>,
    /// Positions in `list` by code and subject.
    positions: BTreeMap<&'static str, BTreeMap<String, usize>>,
}

tokio::task_local! {
    static CURRENT: Diagnostics;
}

impl Diagnostics {
    /// A collection that passes the first occurrence of each code and subject to a function, usually to log it.
    pub fn on_first(listener: impl Fn(&Diagnostic) + Send + Sync + 'static) -> Self {
        Self(Arc::new(Shared { on_first: Some(Box::new(listener)), entries: Mutex::default() }))
    }

    /// The collection of the enclosing [`Self::scope`].
    /// It serves code behind a public trait that cannot pass a collection, such as converters.
    #[must_use]
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// Makes this the current collection of a future. Tasks that it spawns do not inherit it.
    pub fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), future)
    }

    /// Makes this the current collection during a call.
    pub fn sync_scope<T>(&self, call: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self.clone(), call)
    }

    /// Counts one occurrence; see [`Self::report_many`].
    pub fn report(&self, code: &'static str, subject: &str, describe: impl FnOnce(Diagnostic) -> Diagnostic) -> bool {
        self.report_many(code, subject, 1, describe)
    }

    /// Counts occurrences, and returns whether they are the first. Only then does it allocate, and call `describe` to
    /// add the message and the remedy. `describe` must not use this collection.
    pub fn report_many(
        &self,
        code: &'static str,
        subject: &str,
        count: u64,
        describe: impl FnOnce(Diagnostic) -> Diagnostic,
    ) -> bool {
        let mut entries = self.0.entries.lock();
        let Entries { list, positions } = &mut *entries;
        let (known, mut subject) = (positions.entry(code).or_default(), prefix(subject, MAX_SUBJECT_BYTES));
        if known.len() >= MAX_SUBJECTS && !known.contains_key(subject) {
            subject = OTHER_SUBJECTS;
        }
        if let Some(earlier) = known.get(subject).and_then(|position| list.get_mut(*position)) {
            earlier.count = earlier.count.saturating_add(count);
            return false;
        }
        let mut first = describe(Diagnostic::warning(code, subject, "").with_count(count));
        for text in std::iter::once(&mut first.message).chain(&mut first.remedy) {
            *text = prefix(text, MAX_TEXT_BYTES).to_owned();
        }
        known.insert(subject.to_owned(), list.len());
        list.push(first.clone());
        drop(entries);
        if let Some(listener) = &self.0.on_first {
            listener(&first);
        }
        true
    }

    /// All diagnostics, in the order of their first occurrence.
    #[must_use]
    pub fn list(&self) -> Vec<Diagnostic> {
        self.0.entries.lock().list.clone()
    }

    /// Whether nothing has been reported.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.entries.lock().list.is_empty()
    }

    /// Like [`Self::list`], but with the first `limit(code)` subjects of each code, and one entry with the total of
    /// its others. `describe` adds the message to that entry, which has the remedy of the first omitted subject.
    pub fn folded(
        &self,
        limit: impl Fn(&str) -> usize,
        describe: impl Fn(Diagnostic) -> Diagnostic,
    ) -> Vec<Diagnostic> {
        let mut folded = Vec::<Diagnostic>::new();
        for next in self.list() {
            let limit = limit(&next.code);
            let mut same = Vec::from_iter(folded.iter_mut().filter(|earlier| earlier.code == next.code));
            if same.len() < limit {
                folded.push(next);
            } else if let Some(others) = same.get_mut(limit) {
                others.count = others.count.saturating_add(next.count);
            } else {
                folded.push(describe(Diagnostic {
                    subject: OTHER_SUBJECTS.to_owned(),
                    message: String::new(),
                    ..next
                }));
            }
        }
        folded
    }

    /// The number of occurrences of a code, over all subjects.
    #[must_use]
    pub fn count(&self, code: &str) -> u64 {
        self.0.entries.lock().list.iter().filter(|entry| entry.code == code).map(|entry| entry.count).sum()
    }
}

fn prefix(text: &str, max_bytes: usize) -> &str {
    text.get(..text.floor_char_boundary(max_bytes)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn occurrences_beyond_the_limits_are_still_counted() {
        let (diagnostics, long) = (Diagnostics::default(), "é".repeat(MAX_TEXT_BYTES));
        for number in (0..3 * MAX_SUBJECTS).chain([0]) {
            diagnostics.report("rounded", &format!("{number}{long}"), |first| first.with_message(&long));
        }
        let list = diagnostics.list();
        assert_eq!((list.len(), list[0].count, diagnostics.count("rounded")), (MAX_SUBJECTS + 1, 2, 301));
        assert_eq!((&*list[MAX_SUBJECTS].subject, list[MAX_SUBJECTS].count), (OTHER_SUBJECTS, 200));
        assert!(list.iter().all(|d| d.subject.len() <= MAX_SUBJECT_BYTES && d.message.len() <= MAX_TEXT_BYTES));
    }

    #[test]
    fn each_scope_has_its_own_counts() {
        let (first, second) = (Diagnostics::default(), Diagnostics::default());
        let report = || Diagnostics::current().expect("a scope").report("rounded", "price", |first| first);
        assert_eq!([&first, &first, &second].map(|task| task.sync_scope(report)), [true, false, true]);
        assert_eq!([first.count("rounded"), second.count("rounded")], [2, 1]);
    }
}

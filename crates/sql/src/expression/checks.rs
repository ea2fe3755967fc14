//! [`ValueChecks`]: warns when a query orders numbers or times as text.
//!
//! The warning depends on the values, so a query whose result is not affected has none. Persistent queries other than
//! materialized views are compiled without the check.

use std::cmp::Ordering;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use ottla_env::diagnostic::{Diagnostic, Severity};
use parking_lot::Mutex;

use super::text_order::{KINDS, kind, typed_order};
use crate::ast::Operator;
use crate::value::Value;

/// The code of the warning.
pub(crate) const COMPARED_AS_TEXT: &str = "compared_as_text";

/// The check of one query. It warns once, about the first occurrence.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct ValueChecks {
    has_misordered: AtomicBool,
    new: Mutex<Vec<Diagnostic>>,
    /// Whether `new` has a warning. The tasks of a view ask for each record, and must not contend for the lock.
    has_new: AtomicBool,
}

impl ValueChecks {
    pub(crate) fn of_text_order() -> Self {
        Self::default()
    }

    /// The warnings since the last call.
    pub(crate) fn take(&self) -> Vec<Diagnostic> {
        if !self.has_new.load(Relaxed) {
            return Vec::new();
        }
        let mut new = self.new.lock();
        self.has_new.store(false, Relaxed);
        std::mem::take(&mut *new)
    }

    /// Whether the warning about the order of text has been given.
    pub(crate) fn has_misordered(&self) -> bool {
        self.has_misordered.load(Relaxed)
    }

    fn report(&self, describe: impl FnOnce() -> Diagnostic) {
        if !self.has_misordered.swap(true, Relaxed) {
            // The result is what the statement specifies, so a response that cannot carry the warning does not fail.
            let (warning, mut new) = (describe().with_severity(Severity::Advice), self.new.lock());
            new.push(warning);
            self.has_new.store(true, Relaxed);
        }
    }

    /// Checks whether two strings would compare differently as the numbers, times or dates that they contain.
    pub(super) fn compared(&self, operator: Operator, left: &Value, right: &Value) {
        if let (Value::String(left), Value::String(right)) = (left, right)
            && !self.has_misordered.load(Relaxed)
            && let Some((order, content)) = typed_order(left, right)
            && holds(operator, order) != holds(operator, left.cmp(right))
        {
            self.report(|| {
                let (noun, conversion) = content.describe(left, right);
                let message = format!("'{left:.50}' and '{right:.50}' were compared as text, not as {noun}");
                Diagnostic::warning(COMPARED_AS_TEXT, "", message)
                    .with_remedy(format!("Convert the text, as in {conversion}"))
            });
        }
    }

    /// Checks two values that `ORDER BY`, `MIN` or `MAX` has compared.
    pub(crate) fn ordered(&self, left: &Value, right: &Value) {
        self.compared(Operator::Less, left, right);
    }

    /// Checks sorted values. Each is compared with the previous one of its kind, because other text can lie between.
    pub(crate) fn sorted<'v>(&self, values: impl Iterator<Item = &'v Value>) {
        let mut previous = [None; KINDS];
        for value in values.take_while(|_| !self.has_misordered.load(Relaxed)) {
            if let Some(before) = kind(value).and_then(|kind| previous[kind].replace(value)) {
                self.ordered(before, value);
            }
        }
    }

    /// Checks the arguments of a function that orders them, or the elements of its array.
    pub(super) fn ordered_arguments(&self, arguments: &[Value]) {
        let values = if let [Value::Array(elements), ..] = arguments { &elements[..] } else { arguments };
        let mut texts = Vec::from_iter(values.iter().filter(|value| Self::applies_to(value)));
        texts.sort_unstable();
        self.sorted(texts.into_iter());
    }

    /// Whether a value is a string that contains a number, a time or a date.
    pub(crate) fn applies_to(value: &Value) -> bool {
        kind(value).is_some()
    }
}

/// The result of a comparison, or of its negation: only a difference between two results matters.
fn holds(operator: Operator, order: Ordering) -> bool {
    match operator {
        Operator::Less | Operator::GreaterOrEqual => order.is_lt(),
        Operator::Greater | Operator::LessOrEqual => order.is_gt(),
        _ => order.is_eq(),
    }
}

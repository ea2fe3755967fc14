//! [`Reloading`]: a part of the node's security that is built again when its properties or files change.

use std::sync::Arc;

/// What happens to a part that cannot be built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// The part is unavailable. Its earlier value is from the file or from outdated metadata.
    Startup,
    /// The part keeps its value, as in Kafka.
    Running,
}

/// A value, with the error of a keystore that the one of the properties file has replaced.
pub(super) type Built<T> = (T, Option<String>);

/// A value that is built from inputs of type `I`.
#[derive(Debug)]
pub(super) struct Reloading<I, T> {
    /// The inputs of the last attempt, or why they were unavailable.
    inputs: Result<I, String>,
    pub(super) value: Option<Arc<T>>,
    /// Why `value` is missing, or does not match the inputs.
    pub(super) failure: Option<String>,
    /// Whether `value` is from an earlier attempt.
    is_outdated: bool,
}

impl<I, T> Default for Reloading<I, T> {
    fn default() -> Self {
        Self { inputs: Err(String::new()), value: None, failure: None, is_outdated: false }
    }
}

impl<I: PartialEq, T> Reloading<I, T> {
    /// The state for these inputs. `build` gets the value in use, except during startup. A failure is retried.
    pub(super) fn next(
        &self,
        inputs: Result<I, String>,
        phase: Phase,
        build: impl FnOnce(&I, Option<&T>) -> Result<Built<T>, String>,
    ) -> Self {
        if self.failure.is_none() && inputs == self.inputs {
            return Self { inputs, value: self.value.clone(), failure: None, is_outdated: false };
        }
        let in_use = self.value.clone().filter(|_| phase == Phase::Running);
        match inputs.as_ref().map_err(String::clone).and_then(|inputs| build(inputs, in_use.as_deref())) {
            Ok((value, failure)) => Self { inputs, value: Some(Arc::new(value)), failure, is_outdated: false },
            Err(cause) => Self { inputs, is_outdated: in_use.is_some(), value: in_use, failure: Some(cause) },
        }
    }

    /// Why a change from `before` to this state must be refused. An old failure does not block unrelated changes.
    pub(super) fn refusal(&self, before: &Self) -> Option<&str> {
        let is_applied = self.value.is_some() && !self.is_outdated && self.failure == before.failure;
        self.failure.as_deref().filter(|_| self.inputs != before.inputs && !is_applied)
    }

    /// The value, if it has been built since `before` from other inputs or with another outcome.
    pub(super) fn replacement(&self, before: &Self) -> Option<&T> {
        let is_new = !self.is_outdated && (self.inputs != before.inputs || self.failure != before.failure);
        self.value.as_deref().filter(|_| is_new)
    }

    /// The failure, unless `before` had the same with the same consequence.
    pub(super) fn new_failure(&self, before: &Self) -> Option<&str> {
        let is_new = self.failure != before.failure || self.value.is_some() != before.value.is_some();
        self.failure.as_deref().filter(|_| is_new)
    }

    pub(super) fn is_outdated(&self) -> bool {
        self.is_outdated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Part = Reloading<&'static str, u8>;

    fn next(part: &Part, input: &'static str, phase: Phase) -> Part {
        part.next(Ok(input), phase, |input, _| {
            input.parse().map(|value| (value, None)).map_err(|_| (*input).to_owned())
        })
    }

    fn value(part: &Part) -> Option<u8> {
        part.value.as_deref().copied()
    }

    #[test]
    fn only_a_running_node_keeps_its_value_after_a_failure() {
        let of_file = next(&Part::default(), "1", Phase::Startup);
        assert_eq!(value(&next(&of_file, "x", Phase::Running)), Some(1));
        let closed = next(&of_file, "x", Phase::Startup);
        assert_eq!((value(&closed), closed.new_failure(&of_file)), (None, Some("x")));
        let retried = next(&closed, "x", Phase::Running);
        assert_eq!((value(&retried), retried.new_failure(&closed)), (None, None));
        let repaired = retried.next(Ok("x"), Phase::Running, |_, _| Ok((2, None)));
        assert_eq!((repaired.replacement(&retried), &repaired.failure), (Some(&2), &None));
    }

    #[test]
    fn a_change_is_refused_unless_it_takes_effect() {
        let working = next(&Part::default(), "1", Phase::Startup);
        let failing = next(&working, "x", Phase::Running);
        assert_eq!(failing.refusal(&working), Some("x"));
        assert_eq!(next(&failing, "x", Phase::Running).refusal(&failing), None);
        let same_failure = failing.next(Ok("y"), Phase::Running, |_, _| Err("x".to_owned()));
        assert_eq!(same_failure.refusal(&failing), Some("x"));
        assert_eq!(next(&failing, "2", Phase::Running).refusal(&failing), None);
    }
}

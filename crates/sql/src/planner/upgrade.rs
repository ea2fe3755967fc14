//! `CREATE OR REPLACE … AS SELECT`: which queries can take the place of another one with its state.

mod old_rows;

pub(super) use old_rows::{check_subtraction, inherit_filters};

use super::step::{Operation, Step};
use crate::catalog::StatementError;

fn refuse(cause: impl Into<String>) -> Result<(), StatementError> {
    Err(StatementError::new(format!(
        "The new query cannot reuse the state of the old one. {} DROP the old one first.",
        cause.into()
    )))
}

/// The kind of a step in ksqlDB's plans, and whether it may come and go.
fn kind(operation: &Operation) -> (&'static str, bool) {
    match operation {
        Operation::Source(_) => ("Source", false),
        Operation::Filter { .. } => ("Filter", true),
        Operation::Select { .. } => ("Select", true),
        Operation::SelectKey { .. } => ("SelectKey", false),
        Operation::FlatMap { .. } => ("FlatMap", false),
        Operation::GroupBy { .. } => ("GroupBy", false),
        Operation::Aggregate { .. } => ("Aggregate", false),
        Operation::Join { .. } => ("Join", false),
        Operation::ForeignKeyJoin { .. } => ("ForeignKeyJoin", false),
        Operation::Sink { .. } => ("Sink", false),
    }
}

/// The next step that must stay.
fn fixed(mut step: &Step) -> &Step {
    while let (true, Operation::Filter { input, .. } | Operation::Select { input, .. }) =
        (kind(&step.operation).1, &step.operation)
    {
        step = input;
    }
    step
}

/// Refuses a new query whose state differs from that of the old one. Filters and columns may change.
pub(super) fn check(old: &Step, new: &Step) -> Result<(), StatementError> {
    let (old, new) = (fixed(old), fixed(new));
    let (name, new_name) = (kind(&old.operation).0, kind(&new.operation).0);
    if name != new_name {
        return refuse(format!("Its step {name} would become {new_name}."));
    }
    let matches = match (&old.operation, &new.operation) {
        (Operation::Source(old), Operation::Source(new)) => old.name == new.name && old.topic == new.topic,
        (Operation::SelectKey { key: old, .. }, Operation::SelectKey { key: new, .. }) => old == new,
        (Operation::GroupBy { by: old_by, values: old, .. }, Operation::GroupBy { by: new_by, values: new, .. }) => {
            old_by == new_by && old == new
        }
        (
            Operation::Aggregate { copied, functions, window: None, values, .. },
            Operation::Aggregate {
                copied: new_copied, functions: new_functions, window: None, values: new_values, ..
            },
        ) => copied == new_copied && functions == new_functions && values == new_values,
        (
            Operation::Sink { topic: old, timestamp, .. },
            Operation::Sink { topic: new, timestamp: new_timestamp, .. },
        ) => old == new && timestamp == new_timestamp,
        _ => {
            return Err(StatementError::new(format!(
                "The new query cannot reuse the state of the old one, whose step {name} must remain unchanged. DROP the old one first."
            )));
        }
    };
    if !matches {
        return refuse(format!("Its step {name} has changed."));
    }
    old.inputs().into_iter().zip(new.inputs()).try_for_each(|(old, new)| check(old, new))
}

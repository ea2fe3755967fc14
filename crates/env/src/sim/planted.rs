//! Planted bugs for tests of the simulation: a checker must detect them. A scenario selects a bug by name
//! ([`Sim::with_planted`](crate::sim::Sim::with_planted)).

use super::context::Context;

/// Whether the planted bug with this name is active. A run can have several, separated by `|`.
#[must_use]
pub fn is(bug: &str) -> bool {
    Context::has_planted(bug)
}

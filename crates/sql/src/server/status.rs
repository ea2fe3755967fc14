//! [`SqlStatus`]: what the process knows of its SQL server, and the server of the process.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use super::engine::Engine;

/// The words of `SHOW QUERIES` for a query.
const STATES: [&str; 5] = ["RUNNING", "WAITING", "PAUSED", "STOPPED", "ERROR"];

/// What the process knows of its SQL server, and the server of the process.
#[derive(Debug, Default)]
pub struct SqlStatus {
    /// Set when the server starts.
    engine: OnceLock<Weak<Engine>>,
}

/// The persistent queries of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqlFigures {
    /// Number of queries in each state of `SHOW QUERIES`.
    pub queries: BTreeMap<&'static str, usize>,
    /// Bytes of their state on disk, and the limit.
    pub disk: (u64, u64),
    /// Bytes of their state in memory, and the limit.
    pub memory: (u64, u64),
}

impl SqlStatus {
    /// The figures of the server; `None` while it does not run.
    #[must_use]
    pub fn figures(&self) -> Option<SqlFigures> {
        let engine = self.engine.get()?.upgrade()?;
        Some(SqlFigures::of(&engine))
    }

    pub(super) fn is_of(&self, engine: &Arc<Engine>) {
        // A process has one server.
        let _ = self.engine.set(Arc::downgrade(engine));
    }
}

impl SqlFigures {
    pub(super) fn of(engine: &Engine) -> Self {
        let mut queries: BTreeMap<_, _> = STATES.map(|state| (state, 0)).into();
        for state in engine.queries.states() {
            *queries.entry(state).or_default() += 1;
        }
        let budget = &engine.queries.state.budget;
        Self { queries, disk: budget.disk(), memory: budget.memory() }
    }
}

//! The indexes of materialized views.
//!
//! Each server builds its own from the committed records of a view's topic, so it needs no other server, and a
//! rebalance does not affect it. An index is not kept across restarts. While it is missing or behind, queries scan the
//! view.

mod choice;
mod entries;
mod follow;
mod lookup;
mod prepared;
mod registry;

use std::sync::Arc;
use std::time::Duration;

use ottla_env::diagnostic::Diagnostic;
use ottla_env::task;
use ottla_env::time::{self, Instant};

use crate::server::engine::Engine;
use crate::server::reports::VIEW_CATCHING_UP;
pub(super) use lookup::Lookup;
pub(in crate::server) use prepared::PreparedLookup;
pub(in crate::server) use registry::Indexes;
use registry::{Index, MIN_IDLE};

/// How long `CREATE INDEX` waits for the entries.
const BUILD_TIMEOUT: Duration = Duration::from_secs(20);

impl Engine {
    /// Runs a task for each index. Returns when the journal has stopped.
    pub(in crate::server) async fn maintain_indexes(self: &Arc<Self>) {
        let (mut journal, mut tasks) = (self.journal.clone(), Vec::<(Arc<Index>, _)>::new());
        loop {
            if journal.is_read() {
                self.indexes.follow(&journal.state());
            }
            let wanted = Vec::from_iter(self.indexes.all.lock().values().map(|(index, _)| Arc::clone(index)));
            tasks.retain(|(running, _)| wanted.iter().any(|index| Arc::ptr_eq(index, running)));
            for index in wanted {
                if !tasks.iter().any(|(running, _)| Arc::ptr_eq(&index, running)) {
                    let task = task::spawn("index", Arc::clone(self).follow_view(Arc::clone(&index)));
                    tasks.push((index, task.abort_on_drop()));
                }
            }
            let pause = if journal.is_read() { MIN_IDLE } else { Duration::from_secs(1) };
            tokio::select! {
                biased;
                changed = journal.changed() => if changed.is_none() { return },
                _ = time::timeout(pause, self.indexes.changed.notified()) => {}
            }
        }
    }

    /// Waits until this server has built a new index.
    pub(in crate::server) async fn await_index(&self, name: &str) -> Option<Diagnostic> {
        let (state, began) = (self.journal.state(), Instant::now());
        let declared = state.catalog.indexes().get(name)?;
        let (view, query) = (state.catalog.source(&declared.view)?, state.view_query(&declared.view)?);
        let built = async {
            let index = self.indexes.open(&(query.plan.id.clone(), declared.columns.clone()), view, true);
            let index = index.ok_or_else(|| format!("the server has its maximum of {} indexes", self.indexes.limit))?;
            let topic = if query.is_staged() { query.staging_topic() } else { view.topic.name.clone() };
            let snapshot = self.snapshot_of(&topic).await;
            index.reach(&snapshot.map_err(|fault| fault.message)?, BUILD_TIMEOUT.saturating_sub(began.elapsed())).await
        };
        let message = format!("Queries do not use the index yet, because {}", built.await.err()?);
        Some(Diagnostic::warning(VIEW_CATCHING_UP, name, message))
    }
}

//! Takes the snapshot of a materialized view. It has the old or the new result of a replacement, never a mixture.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use ottla_env::diagnostic::{Diagnostic, Severity};
use ottla_env::time::{self, Instant};
use ottla_streams::runtime::State;

use super::Asked;
use super::lag::Consistency;
use super::snapshot::Snapshot;
use crate::catalog::Source;
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::reports::VIEW_CATCHING_UP;
use crate::server::running::{MAX_UNCONFIRMED, Running};

/// The code of a query whose view has changed since the query was planned.
pub(super) const REPLACED: u32 = 50_301;
/// A view commits many times within this time.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(2);
const TRANSACTION_PAUSE: Duration = Duration::from_millis(25);

/// Delays the replacement of a view while its topic is read.
pub(super) struct ViewGuard {
    view: Arc<Source>,
    running: Weak<Running>,
    _scans: Option<Arc<OnceLock<Instant>>>,
}

impl ViewGuard {
    /// Fails if the topic may have received rows of a replacement, which waits only while the old query runs here.
    pub(super) fn check(&self, engine: &Engine) -> Result<(), Fault> {
        let is_in_group = |running: Arc<Running>| {
            running.status() != "ERROR"
                && running.streams.as_ref().is_ok_and(|streams| {
                    matches!(streams.state(), State::Running | State::Rebalancing)
                        && streams.unconfirmed_for() <= MAX_UNCONFIRMED
                })
        };
        if self.running.upgrade().is_some_and(is_in_group) { Ok(()) } else { engine.check_unchanged(&self.view) }
    }
}

fn replaced() -> Fault {
    Fault::new(REPLACED, "A view was replaced during the query. Run the query again")
}

impl Engine {
    /// Fails unless the catalog still has this definition of a view.
    pub(super) fn check_unchanged(&self, view: &Arc<Source>) -> Result<(), Fault> {
        let is_same = self.journal.state().catalog.source(&view.name).is_some_and(|now| Arc::ptr_eq(now, view));
        if is_same { Ok(()) } else { Err(replaced()) }
    }

    /// Waits for a view of the catalog to catch up, and takes a snapshot of its rows.
    pub(super) async fn view_snapshot(
        self: &Arc<Self>,
        asked: Asked<'_>,
        view: &Arc<Source>,
        warnings: &mut Vec<Diagnostic>,
    ) -> Result<(Snapshot, ViewGuard), Fault> {
        let query = self.journal.state().view_query(&view.name).cloned();
        let running = query.as_ref().and_then(|query| self.queries.get(&query.plan.id));
        let (running, _scans) = running.map(|running| (Arc::downgrade(&running), Arc::clone(&running.scans))).unzip();
        let guard = ViewGuard { view: Arc::clone(view), running: running.unwrap_or_default(), _scans };
        let take = async {
            let snapshot = match query.filter(|query| query.is_switching()) {
                None => self.current_snapshot(asked, (&view.topic.name, None), Consistency::Complete, warnings).await?,
                Some(query) => {
                    let message = format!("{} is not updated until its replacement has finished", view.name);
                    warnings.push(
                        Diagnostic::warning(VIEW_CATCHING_UP, &view.name, message).with_severity(Severity::Advice),
                    );
                    Snapshot::take_with(self.admin.cluster(), &query.staging_topic(), self.budget.memory(), false)
                        .await?
                }
            };
            self.after_transactions(snapshot).await
        };
        let changed = async {
            let mut journal = self.journal.clone();
            while self.check_unchanged(view).is_ok() && journal.changed().await.is_some() {}
        };
        let snapshot = tokio::select! {
            biased;
            () = changed => Err(replaced()),
            snapshot = Box::pin(take) => snapshot,
        };
        self.check_unchanged(view).and(snapshot).map(|snapshot| (snapshot, guard))
    }

    /// A later snapshot that has all committed records of this one, also those behind an open transaction.
    async fn after_transactions(&self, first: Snapshot) -> Result<Snapshot, Fault> {
        let began = Instant::now();
        while !first.open.is_empty() && began.elapsed() < TRANSACTION_TIMEOUT {
            time::sleep(TRANSACTION_PAUSE).await;
            let mut later =
                Snapshot::take_with(self.admin.cluster(), &first.topic.name, self.budget.memory(), false).await?;
            later.open.retain(|(partition, now)| {
                first.open.iter().any(|(own, then)| own == partition && now.start < then.end)
            });
            if later.open.is_empty() {
                return Ok(later);
            }
        }
        Ok(first)
    }
}

//! Reads the rows of a query from an index.
//!
//! A lookup waits for its view and reports its warnings as a scan does. That takes several requests to the brokers, so
//! the lookups of PostgreSQL's clients share a recent *check*, which is renewed in the background while they continue.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::rights::Operation;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::task;
use ottla_env::time::Instant;
use ottla_http::Counted;

use super::entries::prefix;
use super::registry::{Check, Index, RENEWAL_AGE};
use crate::catalog::Source;
use crate::relational::Reading;
use crate::scan::{RowFilter, weight};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::pull::Asked;
use crate::server::pull::plan::Planned;
use crate::server::pull::snapshot::Snapshot;
use crate::server::pull::view::ViewGuard;
use crate::server::session::LAG_WAIT;
use crate::topology::Row;

/// How long a lookup waits for an index that is behind before it scans the view, and how long if it may not scan.
const INDEX_TIMEOUT: Duration = Duration::from_secs(1);
const INDEX_TIMEOUT_WITHOUT_SCAN: Duration = Duration::from_secs(30);
/// A scan streams a larger result.
const MAX_BYTES: usize = 32 << 20;

pub(in crate::server::pull) enum Lookup<T> {
    Found(T),
    /// The view must be scanned. It has a snapshot if it has been waited for.
    Scan(Option<Box<(Snapshot, ViewGuard)>>),
}

impl Engine {
    /// Waits for a view and its index. A check takes the warnings about the view; otherwise they are added to `others`.
    async fn check_index(
        self: &Arc<Self>,
        asked: Asked<'_>,
        (view, index): (&Arc<Source>, &Index),
        others: &mut Vec<Diagnostic>,
    ) -> Result<Lookup<Check>, Fault> {
        let check = async {
            let mut warnings = Vec::new();
            let (snapshot, guard) = Box::pin(self.view_snapshot(asked, view, &mut warnings)).await?;
            let timeout = if self.check_table_scan(asked).is_ok() { INDEX_TIMEOUT } else { INDEX_TIMEOUT_WITHOUT_SCAN };
            let Ok(build) = index.reach(&snapshot, timeout).await else {
                others.append(&mut warnings);
                return Ok(Lookup::Scan(Some(Box::new((snapshot, guard)))));
            };
            Box::pin(self.add_topic_warnings(asked, &view.topic.name, &snapshot, &mut warnings)).await;
            Ok(Lookup::Found(Check { build, warnings, made: Instant::now(), renewed: None }))
        };
        let outcome: Result<_, Fault> = check.await;
        let (user, now, mut usage) = (asked.actor.name().unwrap_or_default(), Instant::now(), index.usage.lock());
        usage.checks.retain(|own, check| own != user && check.is_valid(now));
        if let Ok(Lookup::Found(check)) = &outcome
            && asked.is_postgres
        {
            usage.checks.insert(user.to_owned(), check.clone());
        }
        outcome
    }

    /// A recent check, if the query may use one.
    pub(super) fn recent_check(
        self: &Arc<Self>,
        asked: Asked<'_>,
        view: &Arc<Source>,
        index: &Arc<Index>,
    ) -> Option<Check> {
        let (now, mut usage) = (Instant::now(), index.usage.lock());
        usage.last = now;
        let may_share =
            asked.is_postgres && !asked.session.contains_key(LAG_WAIT) && !index.is_partial.load(Ordering::Relaxed);
        let check = usage
            .checks
            .get_mut(asked.actor.name().unwrap_or_default())
            .filter(|own| may_share && own.is_valid(now))?;
        if check.renewed.is_none() && now >= check.made + RENEWAL_AGE {
            check.renewed = Some(now);
            let (engine, view, index) = (Arc::clone(self), Arc::clone(view), Arc::clone(index));
            let (query, actor, login) = (asked.query.clone(), asked.actor.clone(), asked.login.map(str::to_owned));
            task::spawn("index check", async move {
                let session = Default::default();
                let asked = Asked {
                    login: login.as_deref(),
                    is_postgres: true,
                    ..Asked::without_client(&query, &session, &actor)
                };
                // After a failure, the next lookup makes a check of its own, and reports its error.
                match engine.validate_access(Operation::Read, BTreeSet::from([view.topic.name.clone()])).await {
                    Ok(()) => _ = Box::pin(engine.check_index(asked, (&view, &index), &mut Vec::new())).await,
                    Err(_) => index.usage.lock().checks.clear(),
                }
            });
        }
        Some(check.clone())
    }

    /// The rows of a view that meet the condition of a query.
    pub(in crate::server::pull) async fn look_up_in_index(
        self: &Arc<Self>,
        asked: Asked<'_>,
        view: &Arc<Source>,
        reading: &Reading,
        planned: &mut Planned,
    ) -> Result<Lookup<(Vec<Row>, Counted)>, Fault> {
        let (engine, own, checks) =
            (Arc::clone(self), (Arc::clone(view), reading.clone()), Arc::clone(&planned.program.checks));
        let plan = move || {
            let choice = engine.choose_index(&own.0.in_standard_sql(), &own.1)?;
            // The choice is for the current query of the view.
            engine.check_unchanged(&own.0).ok()?;
            let index = engine.indexes.open(&choice.key, &own.0, false)?;
            let filter = RowFilter::new(&own.1, &index.fields, &engine.functions, &checks).ok()?;
            let prefixes = choice.values.iter().map(|values| (prefix(values), values.len() == index.indexed.len()));
            Some((BTreeSet::from_iter(prefixes), filter, index))
        };
        let planning = reading.filter.is_some().then(|| task::blocking("lookup planning", plan));
        let Some((prefixes, filter, index)) = futures_util::future::OptionFuture::from(planning).await.flatten() else {
            return Ok(Lookup::Scan(None));
        };
        let check = match self.recent_check(asked, view, &index) {
            Some(recent) => recent,
            None => match Box::pin(self.check_index(asked, (view, &index), &mut planned.warnings)).await? {
                Lookup::Found(check) => check,
                Lookup::Scan(taken) => return Ok(Lookup::Scan(taken)),
            },
        };
        let memory = self.budget.memory().clone();
        let read = move || {
            let (locked, mut rows, mut counted, mut bytes) = (index.entries.read(), Vec::new(), Counted::default(), 0);
            let mut take = |row: Row| {
                // A scan reports the error of a condition with the position of its record.
                let Ok(row) = filter.apply(row) else { return ControlFlow::Break(()) };
                let size = row.as_ref().map_or(0, |row| weight(row));
                bytes += size.max(size_of::<Row>());
                rows.extend(row);
                if bytes <= MAX_BYTES && memory.add(&mut counted, size) {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            };
            let entries = check.usable(&index, &locked)?;
            for (prefix, is_whole) in &prefixes {
                entries.visit((prefix, *is_whole), index.fields.len(), &mut take).ok()?.continue_value()?;
            }
            Some((rows, counted, check.warnings))
        };
        let Some((rows, counted, warnings)) = task::blocking("lookup", read).await else {
            return Ok(Lookup::Scan(None));
        };
        self.check_unchanged(view)?;
        planned.warnings.extend(warnings);
        Ok(Lookup::Found((rows, counted)))
    }
}

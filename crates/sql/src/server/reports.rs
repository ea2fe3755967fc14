//! [`Reports`]: the state of the persistent queries on each server of the service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::rights::Actor;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::task;
use ottla_env::time::{self, Instant};
use parking_lot::Mutex;
use serde::Deserialize as _;
use serde_json::Value as Json;

use super::discovery;
use super::engine::Engine;
use super::fault::Fault;
use super::others::Forwarded;
use super::query_report::{QueryReport, TaskState, restored_percent};
use super::report_cache::{Entry, Servers};
use super::warnings;

/// The member of `/clusterStatus?own` that has a server's [`QueryReport`]s.
pub(super) const QUERIES: &str = "queryReports";
pub(super) const QUERY_FAILED: &str = "query_failed";
pub(super) const VIEW_CATCHING_UP: &str = "view_catching_up";
/// The time for another server to describe itself.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a report waits for new queries to start.
const START_TIMEOUT: Duration = Duration::from_secs(1);
/// How much longer a statement waits for them, so that `SHOW QUERIES` after `CREATE` shows `RUNNING` on a busy server.
const STATEMENT_START_TIMEOUT: Duration = Duration::from_secs(4);
const START_PAUSE: Duration = Duration::from_millis(10);
/// The first of these states that a query has on any server is its overall state.
const STATES: [&str; 7] = ["ERROR", "STOPPED", "PAUSED", "WAITING", "RUNNING", "STARTING", "UNRESPONSIVE"];

/// The state of the persistent queries on each server of the service.
#[derive(Debug, Default)]
pub(super) struct Reports {
    /// The queries of each `HOST:PORT` by ID, or `None` if the server has not reported them.
    servers: BTreeMap<String, Option<BTreeMap<String, QueryReport>>>,
    /// The percentage of their history that new materialized views have processed, by query ID.
    pub(super) history: BTreeMap<String, i64>,
    /// Why the reports may be incomplete.
    pub(super) warnings: Vec<Diagnostic>,
}

impl Reports {
    /// The servers that have started a query.
    pub(super) fn of(&self, id: &str) -> impl Iterator<Item = (&str, &QueryReport)> {
        self.servers.iter().filter_map(move |(host, queries)| Some((host.as_str(), queries.as_ref()?.get(id)?)))
    }

    /// The state of a query on every server.
    pub(super) fn states(&self, id: &str) -> impl Iterator<Item = (&str, &str)> {
        self.servers.iter().map(move |(host, queries)| match queries {
            Some(queries) => (host.as_str(), queries.get(id).map_or("STARTING", |query| query.status())),
            None => (host.as_str(), "UNRESPONSIVE"),
        })
    }

    /// The number of servers in each state. The overall state is first.
    pub(super) fn counts(&self, id: &str) -> Vec<(&'static str, usize)> {
        let counts = STATES.map(|state| (state, self.states(id).filter(|(_, found)| *found == state).count()));
        counts.into_iter().filter(|(_, count)| *count > 0).collect()
    }

    /// The progress of a query's restoration on all servers.
    pub(super) fn restored_percent(&self, id: &str) -> Option<i64> {
        restored_percent(self.of(id).flat_map(|(_, query)| &query.tasks))
    }

    /// Adds the server to a message, unless it is the only one.
    pub(super) fn located(&self, host: &str, message: &str) -> String {
        if self.servers.len() > 1 { format!("On {host}: {message}") } else { message.to_owned() }
    }

    /// Warnings about the servers on which a query has failed, waits, restores its state, may lose it or omits values.
    pub(super) fn warnings_of(&self, id: &str) -> impl Iterator<Item = Diagnostic> {
        let changelogs = BTreeSet::from_iter(self.of(id).flat_map(|(_, query)| &query.changelog_warnings));
        let retention = move |cause| Diagnostic::warning("changelog_retention", id, format!("{id}: {cause}"));
        let states = self.of(id).filter_map(move |(host, query)| {
            let restoring = query.tasks.iter().filter(|task| task.state == TaskState::Restoring);
            let restoring = Vec::from_iter(restoring.map(|task| task.id.as_str())).join(", ");
            let done = restored_percent(&query.tasks).map(|percent| format!(" ({percent}% done)"));
            let (code, message) = match &query.error {
                Some(error) if query.status() == "ERROR" => (QUERY_FAILED, format!("{id} cannot continue: {error}")),
                Some(error) if query.status() == "WAITING" => ("query_waiting", format!("{id} is waiting: {error}")),
                _ if restoring.is_empty() => {
                    ("standby_not_configured", format!("{id}: {}", query.standby_error.as_ref()?))
                }
                _ => (
                    "query_restoring",
                    format!("{id} is restoring the state of the tasks {restoring}{}", done.unwrap_or_default()),
                ),
            };
            Some(Diagnostic::warning(code, id, self.located(host, &message)))
        });
        let reported = self.of(id).flat_map(move |(host, query)| {
            let locate =
                move |warning: Diagnostic| Diagnostic { message: self.located(host, &warning.message), ..warning };
            warnings::read(&query.warnings).into_iter().map(locate)
        });
        let history = self.history.get(id).map(|percent| {
            Diagnostic::warning(VIEW_CATCHING_UP, id, format!("{id} has processed {percent}% of the existing records"))
        });
        states.chain(history).chain(changelogs.into_iter().map(retention)).chain(reported)
    }
}

impl Engine {
    async fn await_starts(&self, timeout: Duration) {
        let began = Instant::now();
        let is_starting = || self.journal.state().queries.keys().any(|id| self.queries.get(id).is_none());
        while is_starting() && began.elapsed() < timeout {
            time::sleep(START_PAUSE).await;
        }
    }

    /// The queries on this server that a user may see.
    pub(super) async fn query_reports(&self, actor: &Actor) -> BTreeMap<String, QueryReport> {
        self.await_starts(START_TIMEOUT).await;
        let state = self.journal.state();
        let seen = state.queries.keys().filter(|id| state.sees_query(actor, id));
        let report = |id: &String| {
            let (mut report, found) = (
                QueryReport::of(&*self.queries.get(id)?, self.may_read_sources(id, actor)),
                self.warnings_of(id, actor),
            );
            if !found.is_empty() {
                report.warnings = warnings::lists(&found);
            }
            Some((id.clone(), report))
        };
        seen.filter_map(report).collect()
    }

    /// The report of this server alone.
    pub(super) async fn local_reports(&self, actor: &Actor) -> Reports {
        self.await_starts(STATEMENT_START_TIMEOUT).await;
        Reports { servers: [(self.config.host(), Some(self.query_reports(actor).await))].into(), ..Reports::default() }
    }

    /// The reports of all servers.
    pub(super) async fn reports(&self, actor: &Actor, login: Option<&str>) -> Reports {
        let mut reports = self.local_reports(actor).await;
        let (others, warning) = Box::pin(self.statuses_of_others(login)).await;
        reports.warnings.extend(warning);
        let state = self.journal.state();
        let seen = Vec::from_iter(state.queries.iter().filter(|(id, _)| state.sees_query(actor, id)));
        let mut requests = Vec::new();
        for (_, query) in &seen {
            requests.push(self.history_percent(query));
        }
        let progress = seen.iter().zip(join_all(requests).await);
        reports.history = progress.filter_map(|((id, _), percent)| Some(((*id).clone(), percent?))).collect();
        for (host, status) in others {
            let queries = status.and_then(|status| {
                BTreeMap::deserialize(&status[QUERIES]).map_err(|_| {
                    Fault::server(format!("The version of server {host} does not report the state of its queries"))
                })
            });
            if let Err(fault) = &queries {
                reports.warnings.push(Diagnostic::warning("server_unavailable", &host, fault.to_string()));
            }
            reports.servers.insert(host, queries.ok());
        }
        reports
    }

    /// Asks each other server for its entry of `/clusterStatus`. Also returns a warning if servers may be missing.
    pub(super) async fn statuses_of_others(
        &self,
        login: Option<&str>,
    ) -> (Vec<(String, Result<Json, Fault>)>, Option<Diagnostic>) {
        let (hosts, warning) = self.other_servers().await;
        let mut requests = Vec::new();
        for host in &hosts {
            requests.push(self.status_of(host, login));
        }
        let statuses = join_all(requests).await;
        (hosts.into_iter().zip(statuses).collect(), warning)
    }

    /// The `HOST:PORT` of each other server, and a warning if some may be missing.
    async fn other_servers(&self) -> (BTreeSet<String>, Option<Diagnostic>) {
        let state = self.journal.state();
        if state.queries.is_empty() {
            return (BTreeSet::new(), None);
        }
        let (mut hosts, warning) = match discovery::servers(&self.config.service_id, &self.admin).await {
            Ok(hosts) => (hosts, None),
            Err(cause) => {
                let message = format!("The list of servers may be incomplete: {cause}");
                (BTreeSet::new(), Some(Diagnostic::warning("list_incomplete", "", message)))
            }
        };
        // Servers of earlier versions are members only of the groups of queries.
        for running in state.queries.keys().filter_map(|id| self.queries.get(id)) {
            let Ok(streams) = &running.streams else { continue };
            hosts.extend(streams.endpoints().iter().map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port)));
        }
        hosts.remove(&self.config.host());
        (hosts, warning)
    }

    async fn status_of(&self, host: &str, login: Option<&str>) -> Result<Json, Fault> {
        let forwarded =
            Forwarded { path: "/clusterStatus?own", media: "application/json", body: None, login, patience: TIMEOUT };
        let status: Json = serde_json::from_str(&self.ask(host, forwarded).await?).unwrap_or_default();
        let own = status["clusterStatus"].get(host).filter(|own| own.is_object()).cloned();
        own.ok_or_else(|| Fault::server(format!("The server at {host} does not advertise that address")))
    }

    /// The reports that have arrived so far. Requests new ones when they are due.
    pub(super) fn recent_reports(self: &Arc<Self>, login: Option<&str>) -> Servers {
        let login = login.map(str::to_owned);
        let (entry, is_due) = self.report_cache.entry(login.clone(), Instant::now());
        let servers = entry.lock().servers.clone();
        if is_due {
            task::spawn("query reports", Arc::clone(self).refresh_reports(entry, login));
        }
        servers
    }

    async fn refresh_reports(self: Arc<Self>, entry: Arc<Mutex<Entry>>, login: Option<String>) {
        let (hosts, _) = Box::pin(self.other_servers()).await;
        entry.lock().servers.retain(|host, _| hosts.contains(host));
        let mut requests = Vec::new();
        for host in hosts {
            requests.push(self.refresh_report(&entry, host, login.as_deref()));
        }
        join_all(requests).await;
        entry.lock().refreshed_at = Some(Instant::now());
    }

    async fn refresh_report(&self, entry: &Mutex<Entry>, host: String, login: Option<&str>) {
        let status = self.status_of(&host, login).await.unwrap_or_default();
        match BTreeMap::deserialize(&status[QUERIES]) {
            Ok(queries) => entry.lock().servers.insert(host, Arc::new(queries)),
            Err(_) => entry.lock().servers.remove(&host),
        };
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_server_counts_and_failures_and_restorations_are_named() {
        let servers = json!({
            "a:1": { "Q": { "state": "RUNNING", "tasks": [{ "id": "0_1", "state": "RESTORING", "restoration": [1, 3] }] } },
            "b:1": { "Q": { "state": "ERROR", "error": "no space", "tasks": [] } },
            "c:1": {},
            "d:1": null,
        });
        let reports = Reports { servers: serde_json::from_value(servers).unwrap(), ..Reports::default() };
        assert_eq!(reports.counts("Q"), [("ERROR", 1), ("RUNNING", 1), ("STARTING", 1), ("UNRESPONSIVE", 1)]);
        assert_eq!(
            Vec::from_iter(reports.warnings_of("Q").map(|warning| warning.message)),
            ["On a:1: Q is restoring the state of the tasks 0_1 (33% done)", "On b:1: Q cannot continue: no space"]
        );
    }
}

//! `/ksql/terminate`: ends a service with all its queries, and deletes its topics.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_audit::Action;
use ottla_client::rights::Actor;
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_http::Auditor;
use ottla_pattern::Budget;

use super::clean_up::clean_up;
use super::engine::{Engine, Session};
use super::fault::Fault;
use super::metastore::Metastore;
use super::schemas;
use crate::parser::{Types, Variables, parse};
use crate::pattern::{self, Pattern};

/// Time for all servers to end their queries.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(100);
/// Most bytes of all expressions of a request: enough for about 3,000 names.
const MAX_PATTERNS: usize = 64 << 20;
/// The state of a group without members.
const EMPTY: &str = "Empty";

impl Engine {
    /// Terminates all queries, and deletes the command topic and those topics of `CREATE … AS SELECT` whose names match
    /// one of the expressions. Returns the offset of the last command. The servers go on without streams and tables.
    pub(crate) async fn terminate_cluster(self: &Arc<Self>, topics: &[String], auditor: Auditor) -> Result<i64, Fault> {
        let mut budget = Budget::new(pattern::MAX_BYTES, MAX_PATTERNS);
        let expression = |topic: &String| pattern::compile(topic, true, &mut budget).map_err(Fault::request);
        let expressions = topics.iter().map(expression).collect::<Result<Vec<_>, _>>()?;
        let engine = Arc::clone(self);
        // As for a statement: the server goes on when the client leaves.
        let ended = task::spawn("terminate", async move { engine.end_service(&expressions, &auditor).await });
        ended.await.map_err(Fault::server)?
    }

    async fn end_service(self: &Arc<Self>, expressions: &[Pattern], auditor: &Auditor) -> Result<i64, Fault> {
        self.journal.refresh().await?;
        let state = self.journal.state();
        let mut topics = results(&state, expressions)?;
        self.policy.internal.refresh(&self.admin, Duration::ZERO).await;
        self.policy.check_deletable(topics.iter().map(String::as_str))?;
        let statement = parse("TERMINATE ALL;", &Types::new(), &Variables::new());
        let mut sequence = -1;
        for parsed in statement.map_err(Fault::server)? {
            sequence = self.execute(&parsed, &Session::new(), &Actor::server()).await?.1.sequence;
        }
        self.await_end(&state).await?;
        topics.insert(self.config.command_topic());
        let topics: Vec<String> = topics.into_iter().collect();
        let pending = auditor.begin(topics.iter().map(|topic| Action::new("DeleteTopics", "Topic", topic))).await;
        let deleted = self.delete_topics(&topics).await;
        auditor.finish(pending, &deleted).await;
        deleted?;
        schemas::delete(self.schemas.clone(), &schemas::subjects(&state.catalog, &topics, &Actor::server())).await?;
        self.journal.refresh().await?;
        Ok(sequence)
    }

    /// Waits until the groups of the queries are gone: then every server has read the command. Deletes those that a
    /// server left behind.
    async fn await_end(&self, state: &Metastore) -> Result<(), Fault> {
        let ended: BTreeSet<String> = state.queries.values().map(|query| query.application()).collect();
        let began = Instant::now();
        loop {
            let listing = self.admin.group_listing().await?;
            let (complete, mut groups) = (listing.outage().cloned().map_or(Ok(()), Err), listing.items);
            groups.retain(|group| ended.contains(&group.id));
            if ended.is_empty() || (groups.is_empty() && complete.is_ok()) {
                return Ok(());
            }
            for group in groups.iter().filter(|group| group.state == EMPTY) {
                if let Err(error) = clean_up(&self.admin, self.schemas.as_deref(), &group.id).await {
                    tracing::debug!(%error, group = group.id, "cannot delete the group of a terminated query yet");
                }
            }
            if began.elapsed() > PATIENCE {
                complete?;
                return Err(Fault::server("Some queries did not stop in time. Retry the request"));
            }
            time::sleep(PAUSE).await;
        }
    }
}

/// The topics of `CREATE … AS SELECT` with a name that matches.
fn results(state: &Metastore, expressions: &[Pattern]) -> Result<BTreeSet<String>, Fault> {
    let names = state.catalog.sources().filter(|source| source.is_query_result).map(|source| &source.topic.name);
    let mut matching = BTreeSet::new();
    for name in names {
        for expression in expressions {
            if expression.is_match(name).map_err(|error| Fault::request(String::from(error)))? {
                matching.insert(name.clone());
            }
        }
    }
    Ok(matching)
}

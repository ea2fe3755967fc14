//! The group through which the servers of a service find each other.
//!
//! A server leaves the group of a query that fails on it, so those groups cannot list all servers. While the service
//! has persistent queries, every server is also a member of this streams group, with its address as the process ID. The
//! members read no records and commit no offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::streams_group::{Member, MemberOptions, Subtopology, TaskOffsets, Topology};
use ottla_client::{Admin, Cluster, ErrorCode};
use ottla_env::time;
use ottla_journal::Journal;

use super::metastore::Metastore;
use crate::relational::PLAN_VERSION;

/// The time for the coordinator to list the members, or to remove one.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after the coordinator has rejected a member.
const RETRY_PAUSE: Duration = Duration::from_secs(30);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(300);
/// The client tag with the latest plan version of materialized views that a server can run.
const VIEW_VERSION: &str = "ottla.sql.view.version";

fn group(service: &str) -> String {
    format!("_confluent-ksql-{service}servers")
}

/// The `HOST:PORT` of each member.
pub(super) async fn servers(service: &str, admin: &Admin) -> Result<BTreeSet<String>, String> {
    Ok(view_versions(service, admin).await?.into_keys().collect())
}

/// The `HOST:PORT` of each member, with the latest plan version of materialized views that it can run, or 0.
pub(super) async fn view_versions(service: &str, admin: &Admin) -> Result<BTreeMap<String, u32>, String> {
    let members = match time::timeout(TIMEOUT, Box::pin(admin.describe_streams_group(&group(service)))).await {
        Ok(Ok(group)) => group.members,
        Ok(Err(error)) if error.code() == Some(ErrorCode::GroupIdNotFound) => Vec::new(),
        Ok(Err(error)) => return Err(error.to_string()),
        Err(_) => return Err("the group coordinator did not respond in time".to_owned()),
    };
    let version = |tags: &[(String, String)]| tags.iter().find(|(name, _)| name == VIEW_VERSION)?.1.parse().ok();
    Ok(members.into_iter().map(|member| (member.process_id, version(&member.client_tags).unwrap_or(0))).collect())
}

/// This server's membership of the group.
pub(super) struct Membership {
    options: MemberOptions,
    member: Option<Member>,
}

impl Membership {
    pub(super) fn new(service: &str, host: String, command_topic: String) -> Self {
        Self { options: options(service, host, command_topic), member: None }
    }

    /// Keeps the server in the group while there are persistent queries. Returns when the journal has stopped.
    pub(super) async fn maintain(&mut self, cluster: &Cluster, mut journal: Journal<Metastore>) {
        loop {
            if journal.state().queries.is_empty() {
                self.leave().await;
                match journal.changed().await {
                    Some(_) => continue,
                    None => return,
                }
            }
            let member =
                self.member.get_or_insert_with(|| Member::join(&cluster.with_own_connections(), self.options.clone()));
            member.touch();
            if member.take_lost() {
                if let Some(error) = member.take_failure() {
                    tracing::warn!(%error, group = self.options.group_id, "cannot join the group of SQL servers; other servers may omit this one from the status of queries");
                    time::sleep(RETRY_PAUSE).await;
                }
                member.rejoin();
            }
            if let Some(assignment) = member.take_assignment() {
                member.acknowledge(assignment);
            }
            tokio::select! {
                biased;
                changed = journal.changed() => if changed.is_none() { return },
                _ = time::timeout(MAX_POLL_INTERVAL / 4, member.changed()) => {}
            }
        }
    }

    pub(super) async fn leave(&mut self) {
        if let Some(member) = self.member.take() {
            // If this fails, the session timeout removes the member.
            let _ = time::timeout(TIMEOUT, Box::pin(member.leave())).await;
        }
    }
}

fn options(service: &str, host: String, command_topic: String) -> MemberOptions {
    // A streams group needs a topology, and all servers may describe the command topic.
    let commands = Subtopology { id: "0".to_owned(), source_topics: vec![command_topic], ..Subtopology::default() };
    MemberOptions {
        group_id: group(service),
        instance_id: None,
        process_id: host,
        topology: Arc::new(Topology { epoch: 0, subtopologies: vec![commands] }),
        endpoint: None,
        // As in the groups of queries, a crashed server is removed within seconds.
        client_tags: BTreeMap::from([
            ("ottla.group.reconnect.ms".to_owned(), "2000".to_owned()),
            (VIEW_VERSION.to_owned(), PLAN_VERSION.to_string()),
        ]),
        max_poll_interval: MAX_POLL_INTERVAL,
        offsets: TaskOffsets::default(),
    }
}

//! [`Requests`]: the requests of a member to the coordinator of its group.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::Lane;
use ottla_client::connection::Connection;
use ottla_client::{Admin, Cluster, Error, TopicPartition, state_topic};
use ottla_env::time::{self, Instant};
use ottla_protocol::messages::join_group_request::{JoinGroupRequest, JoinGroupRequestProtocol};
use ottla_protocol::messages::leave_group_request::{LeaveGroupRequest, MemberIdentity};
use ottla_protocol::messages::sync_group_request::{SyncGroupRequest, SyncGroupRequestAssignment};

use super::divide::{Share, divide};
use super::eager;
use super::protocol::{self, NAME, Storage, TYPE};
use crate::runtime::config::WorkerConfig;
use crate::runtime::journal::{Journal, Scope};
use crate::runtime::plan;
use crate::runtime::state::Unit;

/// Time for the answer to a join beyond the rebalance timeout.
const GRACE: Duration = Duration::from_secs(5);
/// Interval between checks of the config topic's end offset while a read of the internal topics is pending.
const END_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The first version of LeaveGroup with several members.
const FIRST_LEAVE_WITH_MEMBERS: i16 = 3;

/// A generation of the group, as this member knows it.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) generation: i32,
    /// The units to run.
    pub(super) units: BTreeSet<Unit>,
    /// Whether the member joins again as soon as only these run here, so that the others can be assigned.
    pub(super) gives_up: bool,
    /// The units that this member has divided as the leader.
    pub(super) divided: Option<BTreeSet<Unit>>,
    /// The REST interface of the leader, if workers of Apache Kafka are in the group.
    pub(super) leader_url: Option<String>,
    /// Whether the leader could not divide the units.
    pub(super) has_failed: bool,
    /// Why the group does not accept this member.
    pub(super) refusal: Option<String>,
    /// When the request for this assignment was sent.
    pub(super) synced_at: Instant,
}

/// The answer to a join.
#[derive(Debug)]
pub(super) struct Joined {
    pub(super) coordinator: i32,
    pub(super) id: String,
    pub(super) generation: i32,
    /// The protocol that all members know.
    protocol: String,
    /// What the members have told, if this one is the leader.
    members: Option<Vec<(String, Vec<u8>)>>,
}

impl Joined {
    /// Whether the members use the protocol of Apache Kafka's workers.
    pub(super) fn is_shared(&self) -> bool {
        self.protocol == eager::NAME
    }

    pub(super) fn is_leader(&self) -> bool {
        self.members.is_some()
    }
}

/// The requests of a member to the coordinator of its group.
#[derive(Debug)]
pub(super) struct Requests {
    admin: Admin,
    group: String,
    session_timeout: Duration,
    rebalance_timeout: Duration,
    request_timeout: Duration,
    /// The REST interface of this worker.
    url: String,
    /// Whether workers of Apache Kafka may be in the group.
    may_share: bool,
    /// Whether this member led the previous generation, and could not read the config topic.
    was_provisional: bool,
    pub(super) storage: Storage,
}

fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

impl Requests {
    pub(super) fn new(cluster: &Cluster, config: &WorkerConfig, url: String) -> Self {
        Self {
            // A join waits for the other members, and must not hold up other requests.
            admin: Admin::with_cluster(cluster.with_own_connections()),
            group: config.group_id.clone(),
            session_timeout: config.session_timeout,
            rebalance_timeout: config.rebalance_timeout,
            request_timeout: config.client.request_timeout,
            url,
            may_share: config.shares_group,
            was_provisional: false,
            storage: Storage {
                topics: [&config.config_topic, &config.offset_topic, &config.status_topic]
                    .map(|topic| topic.name.clone()),
                is_accepted: false,
            },
        }
    }

    async fn connection(&self) -> Result<(i32, Connection), Error> {
        let coordinator = self.admin.group_coordinator(&self.group).await?;
        Ok((coordinator.id, self.admin.cluster().broker(Lane::Group, coordinator.id).await?))
    }

    fn check(&self, code: i16) -> Result<(), Error> {
        if code == 0 { Ok(()) } else { Err(Error::broker(format!("group {}", self.group), code, None)) }
    }

    /// Joins the group with the units that run here.
    pub(super) async fn join(
        &self,
        member_id: &mut String,
        owned: &BTreeSet<Unit>,
        journal: &Journal,
    ) -> Result<Joined, Error> {
        let is_current = self.storage.is_accepted
            && time::timeout(END_CHECK_INTERVAL.min(self.rebalance_timeout / 8), self.is_current(journal))
                .await
                .unwrap_or(false);
        let (coordinator, connection) = self.connection().await?;
        let own = protocol::encode_member(owned, is_current, &self.storage);
        let shared = eager::encode_member(&self.url, journal.offset());
        let mut protocols = vec![JoinGroupRequestProtocol { name: NAME, metadata: &own, ..Default::default() }];
        if self.may_share {
            protocols.push(JoinGroupRequestProtocol { name: eager::NAME, metadata: &shared, ..Default::default() });
        }
        let request = JoinGroupRequest {
            group_id: &self.group,
            session_timeout_ms: millis(self.session_timeout),
            rebalance_timeout_ms: millis(self.rebalance_timeout),
            member_id,
            protocol_type: TYPE,
            protocols,
            ..Default::default()
        };
        let timeout = (self.rebalance_timeout + GRACE).max(self.request_timeout);
        let version = connection.version::<JoinGroupRequest<'_>>()?;
        let response = connection.send_at(version, &request, timeout).await?;
        let joined = response.decode()?;
        if !joined.member_id.is_empty() {
            joined.member_id.clone_into(member_id);
        }
        self.check(joined.error_code)?;
        let members = joined.members.iter().map(|member| (member.member_id.to_owned(), member.metadata.to_vec()));
        Ok(Joined {
            coordinator,
            id: joined.member_id.to_owned(),
            generation: joined.generation_id,
            protocol: joined.protocol_name.unwrap_or_default().to_owned(),
            members: (joined.leader == joined.member_id).then(|| members.collect()),
        })
    }

    /// Waits until the config topic is read to its end. An assignment does not depend on the status topic, which can
    /// block a refresh.
    async fn read_configs(&self, journal: &Journal) -> Result<(), Error> {
        let reached_end = Box::pin(async {
            loop {
                time::sleep(END_CHECK_INTERVAL).await;
                if self.is_current(journal).await {
                    return;
                }
            }
        });
        tokio::select! {
            biased;
            outcome = journal.refresh(Scope::Connectors) => outcome.map_err(|fault| Error::IllegalState(fault.message)),
            () = reached_end => Ok(()),
        }
    }

    /// Whether this worker has read the config topic to its end.
    async fn is_current(&self, journal: &Journal) -> bool {
        let [config_topic, ..] = &self.storage.topics;
        let partition = TopicPartition::new(config_topic.as_str(), 0);
        let end = Box::pin(state_topic::offset(&self.admin, &partition, OffsetSpec::Latest)).await;
        end.is_ok_and(|end| end == journal.config_position())
    }

    fn read_timeout(&self) -> Duration {
        self.session_timeout.min(self.rebalance_timeout / 4).max(END_CHECK_INTERVAL * 2)
    }

    /// Returns when the config topic has no leader.
    async fn configs_offline(&self) {
        loop {
            time::sleep(self.read_timeout()).await;
            let topics = self.admin.describe_topics(&self.storage.topics[..1]).await.unwrap_or_default();
            if topics.iter().any(|topic| topic.partitions.iter().any(|partition| partition.leader < 0)) {
                tracing::warn!("the config topic is offline; all workers keep their connectors and tasks");
                return;
            }
        }
    }

    /// Like [`Self::read_configs`], but returns `false` early enough for all members to renew their leases.
    async fn try_read_configs(&self, journal: &Journal) -> bool {
        let timeout = self.read_timeout();
        let read = Box::pin(async {
            while let Err(error) = self.read_configs(journal).await {
                tracing::debug!(%error, "failed to read the config topic; will retry");
                time::sleep(END_CHECK_INTERVAL).await;
            }
        });
        let is_read = time::timeout(timeout, read).await.is_ok();
        if !is_read {
            tracing::warn!(?timeout, "cannot read the config topic; all workers keep their connectors and tasks");
        }
        is_read
    }

    /// Gets the units of this member. As the leader, divides all units of the cluster first.
    pub(super) async fn sync(&mut self, joined: &Joined, journal: &Journal) -> Result<Member, Error> {
        let (mut shares, mut divided, mut is_provisional) = (Vec::new(), None, false);
        if let Some(members) = &joined.members {
            // The leader must not divide less than the members know. If no worker can read the topic, a change of the
            // leader would not help, and waiting would let the leases expire. In a shared group, nothing runs now.
            let has_successor = protocol::has_successor(members, &joined.id);
            if joined.is_shared() || (self.was_provisional && has_successor == Some(true)) {
                self.read_configs(journal).await?;
            } else if self.was_provisional && has_successor.is_none() {
                // Assume that a worker of an earlier release can read the topic unless it is offline.
                tokio::select! {
                    biased;
                    read = self.read_configs(journal) => read?,
                    () = Box::pin(self.configs_offline()) => is_provisional = true,
                }
            } else {
                is_provisional = !self.try_read_configs(journal).await;
            }
            let units: BTreeSet<Unit> = plan::units(&journal.state()).into_keys().collect();
            shares = if joined.is_shared() {
                self.share(joined, members, &units, journal.offset())
            } else {
                protocol::assign(members, (!is_provisional).then_some(&units), &self.storage)
            };
            divided = Some(units);
        }
        self.was_provisional = is_provisional;
        let synced_at = Instant::now();
        let assignment = self.send_sync(joined, &shares).await?;
        let mut member = Member {
            generation: joined.generation,
            units: BTreeSet::new(),
            gives_up: false,
            divided,
            leader_url: None,
            has_failed: false,
            refusal: None,
            synced_at,
        };
        if joined.is_shared() {
            let assigned = eager::Assigned::decode(&assignment).unwrap_or_default();
            (member.units, member.has_failed) = (assigned.units, assigned.has_failed);
            member.leader_url = Some(assigned.leader_url);
            // The leader may know more than this worker has read.
            self.read_configs(journal).await?;
        } else {
            (member.units, member.gives_up) = protocol::decode(&assignment);
            member.gives_up |= is_provisional;
            let other = protocol::storage(&assignment).filter(|group| group.topics != self.storage.topics);
            member.refusal = other.map(|other| {
                format!(
                    "The group {} uses the config, offset and status topics {}, but this worker has {}. \
                     Correct its group.id or storage topics, and restart it",
                    self.group,
                    other.topics.join(", "),
                    self.storage.topics.join(", ")
                )
            });
        }
        Ok(member)
    }

    /// Divides the units among Ottla's workers and Apache Kafka's. None of them runs anything at this moment.
    fn share(
        &self,
        joined: &Joined,
        members: &[(String, Vec<u8>)],
        units: &BTreeSet<Unit>,
        read: i64,
    ) -> Vec<(String, Vec<u8>)> {
        // Members that have read less read on before they start anything.
        let offset = members.iter().filter_map(|(_, metadata)| eager::offset_of_member(metadata)).fold(read, i64::max);
        let idle = members.iter().map(|(id, _)| (id.clone(), BTreeSet::new())).collect();
        let encode = |(id, share): (String, Share)| {
            let assigned = eager::Assigned {
                has_failed: false,
                leader: joined.id.clone(),
                leader_url: self.url.clone(),
                offset,
                units: share.units,
            };
            (id, assigned.encode())
        };
        divide(units, &idle).into_iter().map(encode).collect()
    }

    async fn send_sync(&self, joined: &Joined, shares: &[(String, Vec<u8>)]) -> Result<Vec<u8>, Error> {
        let connection = self.admin.cluster().broker(Lane::Group, joined.coordinator).await?;
        let mut assignments = Vec::with_capacity(shares.len());
        for (member_id, assignment) in shares {
            assignments.push(SyncGroupRequestAssignment { member_id, assignment, ..Default::default() });
        }
        let request = SyncGroupRequest {
            group_id: &self.group,
            generation_id: joined.generation,
            member_id: &joined.id,
            protocol_type: Some(TYPE),
            protocol_name: Some(&joined.protocol).filter(|name| !name.is_empty()).map(String::as_str),
            assignments,
            ..Default::default()
        };
        let timeout = (self.rebalance_timeout + GRACE).max(self.request_timeout);
        let version = connection.version::<SyncGroupRequest<'_>>()?;
        let response = connection.send_at(version, &request, timeout).await?;
        let synced = response.decode()?;
        self.check(synced.error_code)?;
        Ok(synced.assignment.to_vec())
    }

    pub(super) async fn leave(&self, member_id: &str) -> Result<(), Error> {
        if member_id.is_empty() {
            return Ok(());
        }
        let (_, connection) = self.connection().await?;
        let version = connection.version::<LeaveGroupRequest<'_>>()?;
        let group_id = self.group.as_str();
        let request = if version >= FIRST_LEAVE_WITH_MEMBERS {
            let member = MemberIdentity { member_id, ..Default::default() };
            LeaveGroupRequest { group_id, members: vec![member], ..Default::default() }
        } else {
            LeaveGroupRequest { group_id, member_id, ..Default::default() }
        };
        let response = connection.send_at(version, &request, self.request_timeout).await?;
        self.check(response.decode()?.error_code)
    }
}

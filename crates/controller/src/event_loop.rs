//! The controller's event loop: decides requests, appends their records, and replies when the records are committed.
//!
//! ```text
//!   channel ──request──> decide(view of the decided state) ──records──> replay on that state
//!                                                              └──────> RaftDriver: append, sync, commit
//!   channel <──response── committed <──high watermark────────────────────────────┘
//!      ^                   └──> loading task ──> MetadataLoader ──> image ──> publishers (the broker, if there is one)
//!      └──response with records─── loaded <─────────────────────────────────────┘
//! ```
//!
//! A response with records is sent once the records are published on this node: a client that created a topic finds its
//! partitions on this node's broker. Kafka replies at the commit. A response without records is sent at the commit, so
//! a publisher that creates ten thousand directories does not delay it. So are most responses while the loader is
//! stalled, because its publishers may be waiting for a hung data disk. Only changes of ACLs, credentials and
//! broker properties always wait for their publication.
//!
//! There are two states. The *decided* state holds every appended record, committed or not. Deciders read it, so two
//! requests in a row cannot both create one topic. The *committed* state is the loader's image. A controller that loses
//! leadership drops the decided state, because its uncommitted records may be truncated. The next activation starts
//! from the committed state (Kafka: `QuorumController` and its timeline).
//!
//! Kafka's active controller appends a NoOpRecord every `metadata.max.idle.interval.ms`, which carries the high
//! watermark to waiting followers. This controller appends none: a leader answers waiting fetches as soon as the high
//! watermark advances (KIP-1166), and an idle single node does not write to its disk.

mod deadlines;
mod descriptions;
mod failures;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{random, time, watch};
use ottla_metadata::controller_channel::ChannelError;
use ottla_metadata::{MetadataLoader, MetadataRecord};
use ottla_protocol::api::ApiKey;
use ottla_protocol::ids::Uuid;
use tokio::sync::mpsc;

use crate::activation;
use crate::batches::BatchPlace;
use crate::brokers::SessionUpdate;
use crate::commands::{Command, Request};
use crate::decided_state::{DecidedState, PrepareError, Prepared};
use crate::decision::View;
use crate::error::ControllerError;
use crate::failover::{Failover, KeepaliveSender};
use crate::load_task::{LoadProgress, Loaded};
use crate::membership::{self, Step};
use crate::mutation_quota::MutationQuotas;
use crate::operations::{Decided, decide, malformed};
use crate::options::ControllerOptions;
use crate::pending::{Pending, Reply, Until};
use crate::periodic_elections::ElectionSchedule;
use crate::quorum_status::QuorumStatus;
use crate::quorum_wire::QuorumApi;
use crate::raft::{Endpoint, Event};
use crate::raft_driver::{Outcome, RaftDriver, Report};
use crate::sessions::Sessions;
use crate::snapshot_schedule::SnapshotSchedule;
use crate::stall::{Expected, LoaderLag};
use crate::timeline::{Cause, Change, Known};

/// Longest sleep of an idle controller. The node detects a blocked event loop by its missing steps.
const IDLE_MS: i64 = 2_000;

/// Delay before the recovery point is checkpointed, so that several syncs share one write. Recovery truncates damage
/// after the recovery point as a torn append.
const CHECKPOINT_DELAY_MS: i64 = 1_000;

/// A wait that ends so much too late means that this process stood still. It has not read the heartbeats of that time.
const STALL_MS: i64 = 1_000;

/// How long shutdown waits until the loader has all committed records, for a last snapshot.
const SHUTDOWN_LOAD_TIMEOUT_MS: i64 = 5_000;

/// How long shutdown waits until the other voters have acknowledged that this leader resigned.
const SHUTDOWN_RESIGN_TIMEOUT_MS: i64 = 5_000;

/// Whether this controller is active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// Another controller is active, or none is.
    Inactive,
    /// This controller is the quorum's leader, and still loads the committed records of earlier epochs. `load_to` is
    /// their end offset; `None` until the first commit of this epoch.
    Claiming { epoch: i32, load_to: Option<i64> },
    /// This controller decides requests.
    Active { epoch: i32 },
}

/// The active controller, as far as this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ActiveController {
    /// None is known.
    Unknown,
    /// This node's controller.
    Local,
    /// The controller of another node.
    Remote {
        /// Node id.
        id: i32,
        /// Its controller listener.
        endpoint: Endpoint,
        /// Whether neither it nor a majority of the voters responds. Changes still go to it, since it may only be slow.
        is_lost: bool,
    },
}

/// Input of the event loop.
pub(crate) struct Inputs {
    pub(crate) commands: mpsc::Receiver<Command>,
    /// Results of the driver's background work.
    pub(crate) reports: mpsc::Receiver<Report>,
    /// Progress of the loading task.
    pub(crate) loaded: watch::Receiver<Loaded>,
}

/// What the event loop tells the node.
pub(crate) struct Outputs {
    /// Becomes true when the loader has reached the first known high watermark.
    pub(crate) caught_up: watch::Sender<bool>,
    pub(crate) active: watch::Sender<ActiveController>,
    /// The next request of this controller for its own membership.
    pub(crate) membership: watch::Sender<Option<Step>>,
    /// Whether nodes of an earlier cluster expect their controller here.
    pub(crate) earlier_cluster: watch::Sender<bool>,
    /// For metrics.
    pub(crate) status: watch::Sender<QuorumStatus>,
    /// For health checks.
    pub(crate) expected: watch::Sender<Expected>,
    /// Keeps the causes of events for the timeline.
    pub(crate) known: Arc<Known>,
    /// Follows the voters.
    pub(crate) keepalives: Arc<KeepaliveSender>,
}

/// The controller's event loop: decides requests, appends their records, and replies when they are committed.
pub(crate) struct EventLoop {
    options: ControllerOptions,
    driver: RaftDriver,
    loader: Arc<MetadataLoader>,
    sessions: Sessions,
    failover: Arc<Failover>,
    /// When to ask the failure detector again.
    check_failures_at_ms: Option<i64>,
    incarnation_id: Uuid,
    role: Role,
    /// The state after every appended record, committed or not. Valid while this controller is active.
    decided: DecidedState,
    /// Outcomes of the driver that are not handled yet.
    outcomes: VecDeque<Outcome>,
    pending: Pending,
    loaded: LoadProgress,
    lag: LoaderLag,
    /// When this node last became the leader of the quorum.
    elected_ms: i64,
    /// The quorum's high watermark when this node first learned it. The controller has caught up once the loader
    /// reaches it.
    catch_up_to: Option<i64>,
    snapshots: SnapshotSchedule,
    mutation_quotas: MutationQuotas,
    /// When to remove expired delegation tokens, while this controller is active.
    expire_tokens_at_ms: Option<i64>,
    elections: ElectionSchedule,
    /// When to checkpoint the recovery point.
    checkpoint_at_ms: Option<i64>,
    is_stopping: bool,
    outputs: Outputs,
}

impl EventLoop {
    /// An event loop over a driver whose core has not been started.
    pub(crate) fn new(
        options: ControllerOptions,
        driver: RaftDriver,
        loader: Arc<MetadataLoader>,
        failover: Arc<Failover>,
        outputs: Outputs,
    ) -> Self {
        let mut sessions = Sessions::new(options.session_timeout_ms);
        sessions.expect_restart(options.node_id);
        let end_offset = driver.core().log().latest_snapshot().map_or(0, |snapshot| snapshot.end_offset);
        let (interval_ms, after_bytes) = (options.snapshot_interval_ms, options.snapshot_after_bytes);
        Self {
            sessions,
            failover,
            check_failures_at_ms: None,
            incarnation_id: Uuid::custom_from_random_bytes(random::bytes16()),
            decided: DecidedState::of(Arc::default(), None),
            snapshots: SnapshotSchedule::new(interval_ms, after_bytes, end_offset, time::monotonic_ms()),
            expire_tokens_at_ms: None,
            elections: ElectionSchedule::default(),
            checkpoint_at_ms: None,
            mutation_quotas: MutationQuotas::new(options.mutation_window_ms),
            options,
            driver,
            loader,
            role: Role::Inactive,
            outcomes: VecDeque::new(),
            pending: Pending::default(),
            loaded: LoadProgress { offset: end_offset, bytes: 0 },
            lag: LoaderLag::default(),
            elected_ms: 0,
            catch_up_to: None,
            is_stopping: false,
            outputs,
        }
    }

    /// Runs until [`Command::Stop`] or a fatal error.
    pub(crate) async fn run(mut self, mut inputs: Inputs) -> Result<(), ControllerError> {
        self.drive(Event::Start).await?;
        while !self.is_stopping {
            self.step(&mut inputs, IDLE_MS).await?;
        }
        self.stop(inputs).await
    }

    /// Writes a last snapshot if it saves the next start enough replay, resigns, and closes the log after the last
    /// sync. Requests of other replicas are answered meanwhile: they elect the next leader.
    async fn stop(mut self, mut inputs: Inputs) -> Result<(), ControllerError> {
        let high_watermark = self.driver.core().high_watermark().unwrap_or(0);
        if self.snapshots.is_due_at_shutdown(high_watermark) {
            self.step_until(&mut inputs, SHUTDOWN_LOAD_TIMEOUT_MS, |this| this.loaded.offset >= high_watermark).await?;
            if self.loaded.offset >= high_watermark {
                self.driver.start_snapshot();
            }
        }
        self.drive(Event::Resign).await?;
        let has_resigned = |this: &Self| {
            this.driver.core().unaware_of_resignation().all(|id| this.outputs.keepalives.is_unreachable(id))
        };
        self.step_until(&mut inputs, SHUTDOWN_RESIGN_TIMEOUT_MS, has_resigned).await?;
        while self.driver.is_writing() {
            let Some(report) = inputs.reports.recv().await else { break };
            self.on_report(report).await?;
        }
        self.driver.close().await
    }

    /// Handles input until `is_done`, at most for `timeout_ms`.
    async fn step_until(
        &mut self,
        inputs: &mut Inputs,
        timeout_ms: i64,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), ControllerError> {
        let until_ms = time::monotonic_ms() + timeout_ms;
        loop {
            self.handle_outcomes().await?;
            let left_ms = until_ms - time::monotonic_ms();
            if is_done(self) || left_ms <= 0 {
                return Ok(());
            }
            self.step(inputs, left_ms).await?;
        }
    }

    /// Waits for the next input or deadline, at most for `max_ms`, and handles it.
    async fn step(&mut self, inputs: &mut Inputs, max_ms: i64) -> Result<(), ControllerError> {
        self.handle_outcomes().await?;
        self.publish_active();
        self.publish_membership();
        self.outputs.status.send_replace(QuorumStatus::of(self.driver.core()));
        if self.driver.core().has_earlier_cluster {
            self.outputs.earlier_cluster.send_replace(true);
        }
        let Inputs { commands, reports, loaded } = inputs;
        let wait_ms = self.until_next_deadline_ms().min(max_ms);
        // Without a sender the controller stops, and there are no more commands.
        let has_commands = !self.is_stopping || !commands.is_closed();
        if wait_ms == 0 {
            // Requests that are always ready must not delay elections and sessions.
            self.on_tick().await?;
        }
        let planned_ms = time::monotonic_ms() + wait_ms;
        self.publish_expected(planned_ms);
        tokio::select! {
            biased;
            Some(report) = reports.recv() => self.on_report(report).await?,
            changed = loaded.changed() => {
                changed.map_err(|_| ControllerError::Broken("the metadata loader has terminated".to_owned()))?;
                self.loaded = loaded.borrow_and_update().clone()?;
                self.on_loaded().await?;
            }
            command = commands.recv(), if has_commands => match command {
                Some(Command::Request(request, queued)) => {
                    let (began, is_of_replica) = (time::Instant::now(), QuorumApi::of(request.api_key).is_some());
                    self.on_request(request).await?;
                    if !is_of_replica {
                        self.driver.meter.on_handled(queued, began);
                    }
                }
                Some(Command::CheckFailures) => self.check_failures_at_ms = Some(0),
                Some(Command::Stop) | None => self.is_stopping = true,
            },
            () = time::sleep(Duration::from_millis(wait_ms.unsigned_abs())) => {}
        }
        let late_ms = time::monotonic_ms() - planned_ms;
        if late_ms > STALL_MS {
            self.sessions.extend(late_ms);
            self.lag.extend(late_ms, time::monotonic_ms());
        }
        Ok(())
    }

    async fn drive(&mut self, event: Event) -> Result<(), ControllerError> {
        let outcomes = self.driver.drive(event).await?;
        self.outcomes.extend(outcomes);
        Ok(())
    }

    async fn on_report(&mut self, report: Report) -> Result<(), ControllerError> {
        let Some(event) = self.driver.on_report(report)? else { return self.check_cluster() };
        if matches!(event, Event::Refused { by } if self.keeps_following(by)) {
            return Ok(());
        }
        if let Event::Synced { .. } = event {
            self.checkpoint_at_ms.get_or_insert_with(|| time::monotonic_ms() + CHECKPOINT_DELAY_MS);
        }
        self.drive(event).await?;
        self.maybe_snapshot();
        Ok(())
    }

    /// Ends a start that cannot find a majority of its own cluster. A replica that has followed a leader is in the
    /// right one.
    fn check_cluster(&self) -> Result<(), ControllerError> {
        if *self.outputs.caught_up.borrow() {
            return Ok(());
        }
        self.driver.check_cluster(&self.options.cluster_id)
    }

    /// Publishes the active controller, to which the node forwards requests.
    fn publish_active(&self) {
        let core = self.driver.core();
        let active = match self.role {
            Role::Active { .. } => ActiveController::Local,
            Role::Claiming { .. } => ActiveController::Unknown,
            Role::Inactive => {
                let is_lost = self.driver.contacts().live_leader(core).is_none();
                let leader = core.leader_id().filter(|id| *id != self.options.node_id);
                leader.and_then(|id| Some((id, core.endpoint(id)?.clone()))).map_or(
                    ActiveController::Unknown,
                    |(id, endpoint)| ActiveController::Remote { id, endpoint, is_lost },
                )
            }
        };
        self.outputs.active.send_if_modified(|current| {
            let is_new = *current != active;
            *current = active;
            is_new
        });
    }

    /// Publishes what this controller must ask the active one for. Before it has caught up, its image is outdated.
    fn publish_membership(&self) {
        let has_caught_up = *self.outputs.caught_up.borrow() && !self.is_stopping;
        let image = self.loader.current();
        let next = has_caught_up
            .then(|| membership::next_step(self.driver.core(), &image, &self.options, self.incarnation_id))
            .flatten();
        self.outputs.membership.send_if_modified(|current| {
            let is_new = *current != next;
            *current = next;
            is_new
        });
    }

    /// Handles the driver's outcomes until there are no more.
    async fn handle_outcomes(&mut self) -> Result<(), ControllerError> {
        while let Some(outcome) = self.outcomes.pop_front() {
            match outcome {
                Outcome::LeaderChanged { leader_id, epoch } if leader_id == Some(self.options.node_id) => {
                    self.role = Role::Claiming { epoch, load_to: None };
                    self.elected_ms = time::monotonic_ms();
                }
                Outcome::LeaderChanged { .. } => self.deactivate(),
                Outcome::Committed(high_watermark) => self.on_committed(high_watermark).await?,
            }
        }
        Ok(())
    }

    fn deactivate(&mut self) {
        self.role = Role::Inactive;
        self.expire_tokens_at_ms = None;
        self.elections = ElectionSchedule::default();
        self.pending.fail_all();
    }

    async fn on_committed(&mut self, high_watermark: i64) -> Result<(), ControllerError> {
        self.catch_up_to = self.catch_up_to.or(self.driver.core().quorum_high_watermark());
        // A leader's high watermark advances only past a record of its own epoch, so all earlier records are below it.
        if let Role::Claiming { load_to, .. } = &mut self.role {
            load_to.get_or_insert(high_watermark);
        }
        self.pending.on_committed(high_watermark);
        self.on_loaded().await
    }

    /// Lets the loader continue, and activates, replies and writes snapshots as far as it is.
    async fn on_loaded(&mut self) -> Result<(), ControllerError> {
        let high_watermark = self.driver.core().high_watermark().unwrap_or(0);
        self.lag.update(self.loaded.offset, high_watermark, time::monotonic_ms());
        self.driver.load_committed(high_watermark);
        self.outputs.keepalives.update(self.driver.core(), &self.loader.current());
        if self.catch_up_to.is_some_and(|offset| offset <= self.loaded.offset) {
            self.outputs.caught_up.send_replace(true);
        }
        if let Role::Claiming { epoch, load_to: Some(load_to) } = self.role
            && load_to <= self.loaded.offset
        {
            self.activate(epoch).await?;
        }
        self.pending.on_loaded(self.loaded.offset);
        self.maybe_snapshot();
        Ok(())
    }

    async fn activate(&mut self, epoch: i32) -> Result<(), ControllerError> {
        let token_key = self.options.delegation_tokens.key.clone();
        self.decided = DecidedState::of(self.loader.current(), token_key);
        self.role = Role::Active { epoch };
        let now_ms = time::monotonic_ms();
        self.expire_tokens_at_ms = self.next_token_check_ms(now_ms);
        self.elections = ElectionSchedule::new(&self.options, now_ms);
        self.start_sessions(now_ms);
        let lost_leader = self.driver.core().lost_leader();
        let text = lost_leader.map_or_else(|| "it had no leader".to_owned(), |lost| lost.to_string());
        tracing::info!(
            event = "controller_active",
            epoch,
            offset = self.decided.image.offset,
            cause = text,
            "this controller is active"
        );
        let (change, node) = (Change::ControllerElected, self.options.node_id);
        self.outputs.known.because(Cause { change, node, epoch, offsets: 0..i64::MAX, text });
        if self.loader.in_transaction() {
            self.append(epoch, vec![activation::abort()]).await?;
        }
        if self.decided.image.features.iter().next().is_none() {
            let formatted = self.driver.bootstrap_records().await?;
            self.append(epoch, activation::bootstrap(formatted, &self.options)).await?;
        }
        let registration = activation::registration(&self.decided.image, &self.options, self.incarnation_id);
        self.append(epoch, registration.into_iter().collect()).await
    }

    fn view(&self, now_ms: i64) -> View<'_> {
        View {
            image: &self.decided.image,
            names: &self.decided.names,
            broker_partitions: &self.decided.broker_partitions,
            unreplicated: &self.decided.unreplicated,
            token_hmacs: &self.decided.token_hmacs,
            sessions: &self.sessions,
            options: &self.options,
            quorum: self.driver.core(),
            next_offset: self.driver.core().log().end_offset(),
            requester: "",
            now_ms,
            wall_ms: time::wall_clock_ms(),
            mutations: self.mutation_quotas.of_request(None, now_ms),
            random: &random::bytes16,
        }
    }

    async fn on_request(&mut self, request: Request) -> Result<(), ControllerError> {
        let Request { listener, principal, client, api_key, version, body, reply, permit: _permit } = request;
        if let Some(api) = QuorumApi::of(api_key) {
            let outcomes = self.driver.request(api, version, listener, &body, reply).await?;
            self.outcomes.extend(outcomes);
            return Ok(());
        }
        // Every controller answers these APIs, active or not.
        let described = match ApiKey::from_code(api_key) {
            Some(ApiKey::DescribeQuorum) => Some(self.describe_quorum(version, &body)),
            Some(ApiKey::DescribeCluster) => Some(self.describe_cluster(&listener, version, &body)),
            _ => None,
        };
        if let Some(answer) = described {
            let _ = reply.send(answer);
            return Ok(());
        }
        let Role::Active { epoch } = self.role else {
            let _ = reply.send(Err(ChannelError::NotController));
            return Ok(());
        };
        let now_ms = time::monotonic_ms();
        self.mutation_quotas.update(&self.decided.image.client_quotas);
        let mutations = self.mutation_quotas.of_request(client.as_ref(), now_ms);
        let requester = principal.as_str();
        let decided = match decide(&View { mutations, requester, ..self.view(now_ms) }, api_key, version, &body) {
            Ok(decided) => decided,
            Err(error) => {
                let _ = reply.send(Err(error));
                return Ok(());
            }
        };
        // Other brokers must not wait for the publishers of this node, which wait for its partitions.
        let of_brokers = [ApiKey::BrokerRegistration, ApiKey::BrokerHeartbeat, ApiKey::AlterPartition];
        let is_of_other_broker = client.is_some() && of_brokers.iter().any(|api| api.code() == api_key);
        let has_records = !decided.decision.records.is_empty() || !decided.control.is_empty();
        let is_local = client.is_none() || self.options.listeners.iter().all(|own| own.endpoint.listener != listener);
        let until = if self.pending.changes_access(api_key, &decided.decision.records) {
            Until::Enforced
        } else if has_records && !is_of_other_broker {
            Until::Loaded { is_local }
        } else {
            Until::Committed
        };
        self.append_and_reply(epoch, decided, until, reply, now_ms).await
    }

    async fn append_and_reply(
        &mut self,
        epoch: i32,
        decided: Decided,
        until: Until,
        reply: Reply,
        now_ms: i64,
    ) -> Result<(), ControllerError> {
        let (records, control) = (decided.decision.records, decided.control);
        let mut prepared = match self.prepare(epoch, &records) {
            Ok(prepared) => prepared,
            Err(error) => {
                tracing::warn!(event = "request_refused", "refusing a request: {error}");
                let _ = reply.send(Err(malformed(&error)));
                return Ok(());
            }
        };
        if !control.is_empty() {
            self.drive(Event::AppendControl { epoch, records: control }).await?;
            // The control records took the offsets of the first preparation.
            prepared = self.prepare(epoch, &records).map_err(|e| ControllerError::Broken(e.to_string()))?;
        }
        self.append_prepared(epoch, prepared, &records).await?;
        match decided.session_update {
            Some(SessionUpdate::Registration(registration)) => self.sessions.on_registration(registration, now_ms),
            Some(SessionUpdate::Heartbeat(heartbeat)) => self.sessions.on_heartbeat(heartbeat, now_ms),
            None => {}
        }
        self.pending.add(until, self.driver.core().log().end_offset(), reply, decided.decision.body);
        self.pending.on_loaded(self.loaded.offset);
        self.pending.on_committed(self.driver.core().high_watermark().unwrap_or(0));
        Ok(())
    }

    /// Appends records of the controller itself.
    async fn append(&mut self, epoch: i32, records: Vec<MetadataRecord>) -> Result<(), ControllerError> {
        let prepared = self.prepare(epoch, &records).map_err(|e| ControllerError::Broken(e.to_string()))?;
        self.append_prepared(epoch, prepared, &records).await
    }

    fn prepare(&self, epoch: i32, records: &[MetadataRecord]) -> Result<Prepared, PrepareError> {
        let base_offset = self.driver.core().log().end_offset();
        let place = BatchPlace { base_offset, epoch, timestamp_ms: time::wall_clock_ms() };
        self.decided.prepare(place, records).inspect_err(|error| {
            // The size depends on the request. All other errors are defects.
            self.driver.meter.errors.add(u64::from(!matches!(error, PrepareError::TooLarge(_))));
        })
    }

    async fn append_prepared(
        &mut self,
        epoch: i32,
        prepared: Prepared,
        records: &[MetadataRecord],
    ) -> Result<(), ControllerError> {
        for batch in self.decided.adopt(prepared, records) {
            let (record_count, bytes) = (batch.record_count, batch.bytes);
            self.drive(Event::Append { epoch, record_count, bytes }).await?;
        }
        Ok(())
    }

    /// Starts a snapshot if it is due and none is being written.
    fn maybe_snapshot(&mut self) {
        let (image_offset, now_ms) = (self.loader.current().offset, time::monotonic_ms());
        let is_due = self.snapshots.is_due(image_offset, self.loaded.bytes, now_ms);
        if is_due && !self.driver.is_writing_snapshot() {
            self.snapshots.on_snapshot(image_offset, self.loaded.bytes, now_ms);
            self.driver.start_snapshot();
        }
    }
}

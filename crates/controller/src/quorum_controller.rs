//! The handle of the controller: starts and stops its event loop, and sends it requests ([`ControllerChannel`]).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::backoff::Backoff;
use ottla_env::task::{self, Workers};
use ottla_env::{supervisor, time, watch};
use ottla_metadata::controller_channel::{ChannelError, ChannelResponse, ControllerChannel, RequestOrigin, Timeline};
use ottla_metadata::{MetadataLoader, MetadataView};
use ottla_metrics::{Exposition, Histogram};
use ottla_protocol::api::ApiKey;
use tokio::sync::{Mutex, MutexGuard, Semaphore, mpsc, oneshot};

use crate::commands::{Command, Request};
use crate::error::ControllerError;
use crate::event_loop::{ActiveController, EventLoop, Inputs, Outputs};
use crate::failover::{Failover, KeepaliveSender};
use crate::forwarder::Forwarder;
use crate::load_task::{Loaded, load_task};
use crate::membership::Membership;
use crate::meter::QuorumMeter;
use crate::mutation_quota::Client;
use crate::options::{ControllerOptions, QuorumOptions};
use crate::quorum_status::QuorumStatus;
use crate::quorum_store::{self, Opened};
use crate::quorum_wire::QuorumApi;
use crate::raft::ReplicaKey;
use crate::raft_driver::RaftDriver;
use crate::stall::{Expected, Stall};
use crate::timeline::History;

/// Requests in the queue of the event loop. Further callers wait for a place, and each still holds the memory of its
/// frame.
const REQUESTS_MAX: usize = 1024;

/// Total size of the large requests that the controller handles at a time, in KiB. Further ones wait.
const LARGE_REQUESTS_KIB: u32 = 64 << 10;

/// Smaller requests never wait for large ones: heartbeats are among them.
const LARGE_REQUEST_BYTES: usize = 16 << 10;

/// After this time the caller gets REQUEST_TIMED_OUT. The request may still take effect.
const ANSWER_TIMEOUT_MS: i64 = 60_000;

/// How long a request waits until a controller is active.
const LEADER_WAIT_MS: u64 = 10_000;

/// First and longest pause before a request is sent again, unless another controller becomes active before. A new
/// leader takes some milliseconds until it is active.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(100));

/// The handle of a running controller, and the [`ControllerChannel`] of its node.
#[derive(Debug)]
pub struct QuorumController {
    commands: mpsc::Sender<Command>,
    /// Result of the event loop, once it has ended.
    ended: watch::Receiver<Option<Result<(), Arc<ControllerError>>>>,
    caught_up: watch::Receiver<bool>,
    active: watch::Receiver<ActiveController>,
    status: watch::Receiver<QuorumStatus>,
    expected: watch::Receiver<Expected>,
    earlier_cluster: watch::Receiver<bool>,
    loaded: watch::Receiver<Loaded>,
    /// How long this node's event loop took to answer, in microseconds.
    answer_times: Histogram,
    meter: Arc<QuorumMeter>,
    forwarder: Forwarder,
    /// Half of the session, so that a heartbeat can be repeated on a new connection in time.
    heartbeat_timeout_ms: i64,
    failover: Arc<Failover>,
    keepalives: Arc<KeepaliveSender>,
    metadata: MetadataView,
    /// Names of this node's controller listeners. Other nodes send requests there that must not be forwarded again.
    controller_listeners: Vec<String>,
    large_requests: Arc<Semaphore>,
    publishing: Arc<Mutex<()>>,
    history: Arc<History>,
    may_replace_kafka: watch::Sender<bool>,
}

impl QuorumController {
    /// Opens the metadata log, loads the newest snapshot into `loader`, and starts the event loop. It reads and
    /// recovers files, so call it on a thread that may block, within the runtime.
    ///
    /// # Errors
    /// [`ControllerError`], with a message for the operator.
    pub fn start(
        options: ControllerOptions,
        quorum: QuorumOptions,
        loader: Arc<MetadataLoader>,
    ) -> Result<Self, ControllerError> {
        Self::start_on(&Workers::current(), options, quorum, loader).inspect(Self::allow_replacing_kafka)
    }

    /// As [`Self::start`], with the event loop and its connections on `control`. The publishers of metadata, which wait
    /// for partitions, run on the current runtime. The caller must call [`Self::allow_replacing_kafka`].
    #[doc(hidden)]
    pub fn start_on(
        control: &Workers,
        options: ControllerOptions,
        mut quorum: QuorumOptions,
        loader: Arc<MetadataLoader>,
    ) -> Result<Self, ControllerError> {
        let local = ReplicaKey::new(options.node_id, quorum.dir.directory_id());
        let request_timeout = quorum.request_timeout;
        quorum.raft.local_endpoints = options.listeners.iter().map(|l| l.endpoint.clone()).collect();
        let opened = quorum_store::open(quorum, local, options.is_controller, &loader)?;
        let publishers = Workers::current();
        Ok(control.enter(|| Self::run(options, opened, loader, request_timeout, &publishers)))
    }

    fn run(
        options: ControllerOptions,
        opened: Opened,
        loader: Arc<MetadataLoader>,
        request_timeout: Duration,
        publishers: &Workers,
    ) -> Self {
        let (commands, received) = mpsc::channel(REQUESTS_MAX);
        let (ending, ended) = watch::channel(None);
        let meter = Arc::<QuorumMeter>::default();
        let (target, load_task, loaded) =
            load_task(Arc::clone(&loader), Arc::clone(&opened.log), opened.loaded, Arc::clone(&meter));
        let publishing = Arc::clone(&load_task.publishing);
        let known = Arc::clone(&load_task.known);
        let history = Arc::new(History::new(opened.log.path(), Arc::clone(&loader), Arc::clone(&known)));
        let (driver, reports) = RaftDriver::new(
            opened,
            Arc::clone(&loader),
            target,
            options.security.clone(),
            request_timeout,
            Arc::clone(&meter),
        );
        let (caught_up_sender, caught_up) = watch::channel(false);
        let (active_sender, active) = watch::channel(ActiveController::Unknown);
        let (status_sender, status) = watch::channel(QuorumStatus::default());
        let forwarder = Forwarder::new(options.node_id, options.security.clone(), Workers::current());
        let controller_listeners = options.listeners.iter().map(|l| l.endpoint.listener.clone()).collect();
        let (failover, keepalives) = (Failover::new(&options, commands.downgrade()), KeepaliveSender::new(&options));
        let (metadata, heartbeat_timeout_ms) = (loader.view(), options.session_timeout_ms / 2);
        let (membership_sender, next) = watch::channel(None);
        let (earlier_cluster_sender, earlier_cluster) = watch::channel(false);
        let (expected_sender, expected) =
            watch::channel(Expected { step_ms: Some(time::monotonic_ms()), ..Expected::default() });
        let outputs = Outputs {
            expected: expected_sender,
            earlier_cluster: earlier_cluster_sender,
            caught_up: caught_up_sender,
            active: active_sender,
            membership: membership_sender,
            status: status_sender,
            known,
            keepalives: Arc::clone(&keepalives),
        };
        let may_replace_kafka = watch::Sender::new(false);
        let membership = Membership {
            metadata: loader.view(),
            may_replace_kafka: may_replace_kafka.subscribe(),
            options: options.clone(),
            next,
            active: active.clone(),
            commands: commands.downgrade(),
            forwarder: Forwarder::new(options.node_id, options.security.clone(), Workers::current()),
        };
        supervisor::spawn("controller-membership", membership.run());
        let event_loop = EventLoop::new(options, driver, loader, Arc::clone(&failover), outputs);
        let loading = publishers.enter(|| ottla_env::task::spawn("metadata-loader", load_task.run()));
        let sender = Arc::clone(&keepalives);
        let inputs = Inputs { commands: received, reports, loaded: loaded.clone() };
        supervisor::spawn("controller", async move {
            let result = event_loop.run(inputs).await;
            // After a failure, keepalives continue until the node closes its listeners. The voters take it for an exit
            // only if both end together.
            if result.is_ok() {
                sender.stop();
            }
            // Wait for the loader: nothing is published after the controller has ended. The event loop already reported
            // a panic of the loader.
            let _ = loading.await;
            if let Err(error) = &result {
                tracing::error!(event = "controller_failed", "the controller failed: {error}");
            }
            ending.send_replace(Some(result.map_err(Arc::new)));
        });
        let large_requests = Arc::new(Semaphore::new(LARGE_REQUESTS_KIB as usize));
        let answer_times = Histogram::default();
        Self {
            commands,
            ended,
            caught_up,
            active,
            status,
            expected,
            earlier_cluster,
            loaded,
            answer_times,
            meter,
            forwarder,
            heartbeat_timeout_ms,
            failover,
            keepalives,
            metadata,
            controller_listeners,
            large_requests,
            publishing,
            history,
            may_replace_kafka,
        }
    }

    /// Lets this controller register if its last registration is from Apache Kafka.
    #[doc(hidden)]
    pub fn allow_replacing_kafka(&self) {
        self.may_replace_kafka.send_replace(true);
    }

    /// Waits until the loader has reached the first high watermark that this node learned after its start. Returns
    /// false if the event loop ended before; [`Self::ended`] returns the cause.
    pub async fn caught_up(&self) -> bool {
        self.caught_up.clone().wait_for(|caught_up| *caught_up).await.is_ok()
    }

    /// Waits until no metadata is being published, and lets none be published until the result is dropped. A task that
    /// adds publishers without it blocks its thread until those before are done.
    pub async fn pause_publishing(&self) -> MutexGuard<'_, ()> {
        self.publishing.lock().await
    }

    /// This node's replica of the metadata log. While the event loop is blocked, no leader is known.
    #[must_use]
    pub fn status(&self) -> QuorumStatus {
        let status = *self.status.borrow();
        if self.is_blocked() { QuorumStatus { is_leader: false, leader_id: None, ..status } } else { status }
    }

    /// What keeps this node from writing or applying metadata, if anything does.
    #[doc(hidden)]
    #[must_use]
    pub fn stall(&self) -> Option<Stall> {
        self.expected.borrow().stall(time::monotonic_ms()).filter(|_| self.is_running())
    }

    /// Whether the event loop has taken no step for so long that it may have missed an election.
    fn is_blocked(&self) -> bool {
        self.expected.borrow().stall(time::monotonic_ms()) == Some(Stall::EventLoop)
    }

    /// Offset of the last metadata record that all publishers of this node have applied; -1 if there is none, or if the
    /// loader has failed.
    #[doc(hidden)]
    #[must_use]
    pub fn last_applied_offset(&self) -> i64 {
        self.loaded.borrow().as_ref().map_or(-1, |progress| progress.offset - 1)
    }

    /// How long this node's event loop took to answer requests, in microseconds.
    #[must_use]
    pub fn answer_times(&self) -> &Histogram {
        &self.answer_times
    }

    /// Writes the metrics of this node's replica, and those of its controller if the node has that role.
    #[doc(hidden)]
    pub fn metrics(&self, is_controller: bool, out: &mut Exposition) {
        self.meter.write_replica(self.status().is_leader, out);
        if is_controller {
            self.meter.write_controller(out);
        }
    }

    /// Becomes true when this node is the only voter, and a node of an earlier cluster expects its controller here.
    #[doc(hidden)]
    #[must_use]
    pub fn earlier_cluster(&self) -> watch::Receiver<bool> {
        self.earlier_cluster.clone()
    }

    /// Whether the event loop runs.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.ended.borrow().is_none()
    }

    /// Whether this node knows the active controller.
    #[must_use]
    pub fn knows_active(&self) -> bool {
        !self.is_blocked() && *self.active.borrow() != ActiveController::Unknown
    }

    /// Waits until the event loop has ended: after [`Self::stop`], or with a fatal error.
    ///
    /// # Errors
    /// The fatal error.
    pub async fn ended(&self) -> Result<(), Arc<ControllerError>> {
        let mut ended = self.ended.clone();
        // Only the end of the runtime drops the sender without a result.
        let _ = ended.wait_for(Option::is_some).await;
        let result = ended.borrow().clone();
        result.unwrap_or(Ok(()))
    }

    /// Stops the controller: it resigns, syncs its log, and ends.
    ///
    /// # Errors
    /// The fatal error that had already ended the controller.
    pub async fn stop(&self) -> Result<(), Arc<ControllerError>> {
        // An event loop that has ended needs no command.
        let _ = self.commands.send(Command::Stop).await;
        let ended = self.ended().await;
        self.keepalives.stop();
        ended
    }
}

impl Drop for QuorumController {
    fn drop(&mut self) {
        self.keepalives.stop();
    }
}

impl QuorumController {
    /// Sends a request to the event loop of this node.
    async fn ask_local(
        &self,
        origin: RequestOrigin,
        api_key: i16,
        version: i16,
        body: Vec<u8>,
    ) -> Result<Vec<u8>, ChannelError> {
        let size_kib = u32::try_from(body.len() >> 10).unwrap_or(u32::MAX).min(LARGE_REQUESTS_KIB);
        let permit = match body.len() {
            0..=LARGE_REQUEST_BYTES => None,
            _ => {
                let large_requests = Arc::clone(&self.large_requests);
                let permit = large_requests.acquire_many_owned(size_kib).await.map_err(|_| ChannelError::Stopping)?;
                Some(Arc::new(permit))
            }
        };
        let (reply, answer) = oneshot::channel();
        // Both hold the permit: this caller until it has the response, the event loop until it has handled the request.
        let client = client(&origin);
        let RequestOrigin { listener, principal, .. } = origin;
        let request = Request { listener, principal, client, api_key, version, body, reply, permit: permit.clone() };
        let began = time::Instant::now();
        self.commands.send(Command::Request(request, began)).await.map_err(|_| ChannelError::Stopping)?;
        let answer = async {
            let answer = answer.await;
            self.answer_times.record(u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX));
            answer
        };
        match time::timeout(Duration::from_millis(ANSWER_TIMEOUT_MS.unsigned_abs()), answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(ChannelError::Stopping),
            Err(_) => Err(ChannelError::TimedOut { after_ms: ANSWER_TIMEOUT_MS }),
        }
    }

    /// Waits for an active controller, and sends it a request. Sends it again if another controller becomes active
    /// before it answers.
    async fn ask_active(
        &self,
        origin: &RequestOrigin,
        groups: &[u8],
        api_key: i16,
        version: i16,
        body: Vec<u8>,
    ) -> Result<Vec<u8>, ChannelError> {
        let until_ms = time::monotonic_ms() + ANSWER_TIMEOUT_MS;
        let (mut active, mut backoff) = (self.active.clone(), RETRY_BACKOFF);
        loop {
            // The majority may have been lost since the last attempt.
            if self.is_local(origin, api_key) {
                return self.ask_local(origin.clone(), api_key, version, body).await;
            }
            let wait = Duration::from_millis(LEADER_WAIT_MS);
            let known = async {
                let known = active.wait_for(|active| *active != ActiveController::Unknown).await;
                known.map(|active| active.clone())
            };
            let controller = match time::timeout(wait, known).await {
                Ok(Ok(controller)) => controller,
                Ok(Err(_)) => return Err(ChannelError::Stopping),
                Err(_) => return Err(ChannelError::NotController),
            };
            let ActiveController::Remote { id, endpoint, .. } = controller else {
                return self.ask_local(origin.clone(), api_key, version, body).await;
            };
            let left_ms = until_ms - time::monotonic_ms();
            if left_ms <= 0 {
                return Err(ChannelError::TimedOut { after_ms: ANSWER_TIMEOUT_MS });
            }
            let is_heartbeat = api_key == ApiKey::BrokerHeartbeat.code();
            let left_ms = if is_heartbeat { left_ms.min(self.heartbeat_timeout_ms) } else { left_ms };
            let left = Duration::from_millis(left_ms.unsigned_abs());
            // A controller that hangs or is cut off never answers.
            let has_successor = |now: &ActiveController| {
                !matches!(now, ActiveController::Unknown)
                    && !matches!(now, ActiveController::Remote { endpoint: other, .. } if *other == endpoint)
            };
            let answer = tokio::select! {
                biased;
                answer = self.forwarder.forward((id, &endpoint), (origin, groups), api_key, version, &body, left) => {
                    answer
                }
                successor = active.wait_for(has_successor) => match successor {
                    Ok(_) => continue,
                    Err(_) => return Err(ChannelError::Stopping),
                },
            };
            match answer {
                Err(ChannelError::NotController) => {
                    // The next leader is published as soon as this node knows it.
                    let _ = time::timeout(backoff.advance(), active.changed()).await;
                }
                answer => return answer,
            }
        }
    }

    /// Whether this node's event loop answers a request itself, active or not.
    fn is_local(&self, origin: &RequestOrigin, api_key: i16) -> bool {
        let is_from_node = origin.client_address.is_some() && self.controller_listeners.contains(&origin.listener);
        let is_unknown =
            matches!(*self.active.borrow(), ActiveController::Unknown | ActiveController::Remote { is_lost: true, .. });
        match ApiKey::from_code(api_key) {
            Some(ApiKey::DescribeCluster) => true,
            Some(ApiKey::DescribeQuorum) => is_from_node || is_unknown,
            _ => is_from_node || QuorumApi::of(api_key).is_some_and(|api| !api.is_for_clients()),
        }
    }
}

/// The client that sent a request; `None` for a request of the node itself.
fn client(origin: &RequestOrigin) -> Option<Client> {
    origin.client_address?;
    let (_, user) = origin.principal.split_once(':').unwrap_or(("", &origin.principal));
    Some(Client { user: user.to_owned(), client_id: origin.client_id.clone().unwrap_or_default() })
}

impl ControllerChannel for QuorumController {
    fn request<'a>(&'a self, context: RequestOrigin, api_key: i16, version: i16, body: Vec<u8>) -> ChannelResponse<'a> {
        self.request_with_groups(context, &[], api_key, version, body)
    }

    fn request_with_groups<'a>(
        &'a self,
        context: RequestOrigin,
        groups: &'a [u8],
        api_key: i16,
        version: i16,
        body: Vec<u8>,
    ) -> ChannelResponse<'a> {
        Box::pin(async move {
            if self.is_local(&context, api_key) {
                return self.ask_local(context, api_key, version, body).await;
            }
            if api_key == ApiKey::BrokerHeartbeat.code() {
                self.keepalives.on_own_heartbeat(version, &body, &self.metadata.current());
            }
            self.ask_active(&context, groups, api_key, version, body).await
        })
    }

    fn is_active(&self) -> bool {
        !self.is_blocked() && *self.active.borrow() == ActiveController::Local
    }

    fn on_keepalive(&self, peer: SocketAddr, version: i16, body: &[u8]) -> bool {
        self.failover.on_keepalive(peer, version, body)
    }

    fn on_disconnect(&self, peer: SocketAddr) {
        self.failover.on_disconnect(peer);
    }

    fn has_lost_quorum(&self) -> bool {
        // Without its event loop, this node can reach no active controller.
        self.commands.is_closed() || self.keepalives.has_lost_quorum()
    }

    fn timeline(&self) -> Timeline<'_> {
        let history = Arc::clone(&self.history);
        Box::pin(async move {
            match task::blocking("cluster-timeline", move || history.to_json()).await {
                Ok(events) => Some(events),
                Err(error) => {
                    tracing::warn!(event = "timeline_unreadable", "the timeline cannot be read: {error}");
                    None
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load_task::LoadProgress;

    #[test]
    fn a_large_request_counts_until_it_is_handled_even_if_its_caller_has_gone() {
        task::Runtime::new(1).expect("a runtime").block_on(async {
            let (commands, mut received) = mpsc::channel(REQUESTS_MAX);
            let options = ControllerOptions::new(1, "cluster");
            let controller = QuorumController {
                earlier_cluster: watch::channel(false).1,
                heartbeat_timeout_ms: ANSWER_TIMEOUT_MS,
                failover: Failover::new(&options, commands.downgrade()),
                keepalives: KeepaliveSender::new(&options),
                metadata: MetadataLoader::new().view(),
                commands,
                ended: watch::channel(None).1,
                caught_up: watch::channel(false).1,
                active: watch::channel(ActiveController::Local).1,
                status: watch::channel(QuorumStatus::default()).1,
                expected: watch::channel(Expected::default()).1,
                loaded: watch::channel(Ok(LoadProgress { offset: 0, bytes: 0 })).1,
                answer_times: Histogram::default(),
                meter: Arc::default(),
                forwarder: Forwarder::new(1, None, Workers::current()),
                controller_listeners: Vec::new(),
                large_requests: Arc::new(Semaphore::new(LARGE_REQUESTS_KIB as usize)),
                publishing: Arc::default(),
                history: Arc::new(History::new(Default::default(), Arc::default(), Arc::default())),
                may_replace_kafka: watch::Sender::new(true),
            };
            let free_kib = || controller.large_requests.available_permits();
            let request = controller.ask_local(RequestOrigin::of_this_node("PLAINTEXT"), 19, 7, vec![0; 1 << 20]);
            let queued = tokio::select! {
                biased;
                _ = request => None,
                queued = received.recv() => queued,
            };
            assert_eq!(free_kib(), LARGE_REQUESTS_KIB as usize - 1024, "the request still has its memory");
            drop(queued.expect("a request"));
            assert_eq!(free_kib(), LARGE_REQUESTS_KIB as usize);
        });
    }
}

//! The broker's lifecycle: register with the controller, heartbeat until unfenced, open the listeners, serve, shut
//! down. Kafka class: `BrokerLifecycleManager`.
//!
//! ```text
//!   register ─> catch up ─> add publishers ─> heartbeat until unfenced ─> accept ─> …
//!   … ─> controlled shutdown, which hands leaderships over ─> stop accepting ─> close ─> flush
//! ```

mod duplicate_id;
mod registration;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::backoff::Backoff;
use ottla_env::time::{self, Instant};
use ottla_env::{random, supervisor, task, watch};
use ottla_metadata::config::listeners::Listener;
use ottla_metadata::controller_channel::ChannelError;
use ottla_metadata::features::{DIRECTORY_ASSIGNMENT_SINCE, OTTLA_SUPPORTED};
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::broker_heartbeat_request::BrokerHeartbeatRequest;
use ottla_protocol::messages::broker_heartbeat_response::BrokerHeartbeatResponse;
use ottla_protocol::messages::broker_registration_request::{
    BrokerRegistrationRequest, Feature, Listener as Registered,
};
use ottla_protocol::messages::broker_registration_response::BrokerRegistrationResponse;
use ottla_protocol::reader::DecodeError;
use ottla_protocol::{ErrorCode, Uuid};
use ottla_storage::LogManager;

use crate::broker::Broker;
use crate::clocks;
use crate::forward::{self, ForwardError};
use crate::log_dirs;
pub use crate::network::listeners::BoundListener;
use crate::remote_log::tasks as remote_log;
use crate::replica::repair::Repairs;
use crate::share;
use crate::transactions::markers::{self, MarkerChannels};
pub(crate) use registration::OwnRegistration;
pub use registration::Registration;

const REGISTRATION_VERSION: i16 = 4;
const HEARTBEAT_VERSION: i16 = 2;
/// First pause between heartbeats of a fenced broker. A single node is unfenced by the second heartbeat.
const UNFENCE_POLL: Duration = Duration::from_millis(1);
/// How long an unfenced broker waits for its metadata before it sends another heartbeat.
const LISTED_TIMEOUT: Duration = Duration::from_millis(100);
/// How long clients may wait for responses before the broker closes their connections.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(250);
/// How long connections may take to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// First pause before a failed registration is repeated. A controller in this process is elected within milliseconds.
const REGISTER_RETRY: Duration = Duration::from_millis(2);
/// Longest pause between registrations and between heartbeats of a fenced broker. Another node may be the controller.
const MOST_RETRY: Duration = Duration::from_millis(100);
/// Pause before a failed heartbeat is repeated.
const RETRY: Duration = Duration::from_millis(50);

/// Why a broker cannot start.
#[derive(Debug, thiserror::Error)]
pub enum LifecycleError {
    /// The controller rejected the registration.
    #[error("the controller rejected the registration of this broker: {0}")]
    Refused(ErrorCode),
    /// Another node runs with this broker's id.
    #[error(
        "another broker is running with node.id={id} at {address}: give this node a unique ID, and log directories that are formatted for that ID"
    )]
    IdInUse {
        /// `node.id` of both.
        id: i32,
        /// Host and port of the other one.
        address: String,
    },
    /// The request did not reach the controller.
    #[error(transparent)]
    Forward(#[from] ForwardError),
    /// Invalid response.
    #[error("cannot decode the controller's response: {0}")]
    Decode(#[from] DecodeError),
    /// No registration within `initial.broker.registration.timeout.ms`.
    #[error("not registered within initial.broker.registration.timeout.ms ({0} ms); last cause: {1}")]
    TimedOut(i64, String),
}

/// Registers the broker and waits until the metadata image contains the registration. Publishers may be added then.
/// Returns the deadline for [`unfence`], by the monotonic clock.
///
/// # Errors
/// When the controller rejects the registration or does not respond in time.
pub async fn register(broker: &Arc<Broker>, registration: &Registration) -> Result<i64, LifecycleError> {
    let timeout_ms = broker.config.initial_broker_registration_timeout_ms;
    let due = time::monotonic_ms() + timeout_ms;
    let mut lacking = "no response from the controller".to_owned();
    let registering = keep_registering(broker, registration, &mut lacking);
    match time::timeout(Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)), registering).await {
        Ok(Ok(())) if time::monotonic_ms() >= due => {
            Err(LifecycleError::TimedOut(timeout_ms, "the registration completed too late".to_owned()))
        }
        Ok(registered) => registered.map(|()| due),
        Err(_) => Err(LifecycleError::TimedOut(timeout_ms, lacking)),
    }
}

/// Repeats the registration until the controller accepts or rejects it. `lacking` names the missing step.
async fn keep_registering(
    broker: &Broker,
    registration: &Registration,
    lacking: &mut String,
) -> Result<(), LifecycleError> {
    // Controllers of Ottla recognize a broker of Ottla by this kind of id.
    let incarnation_id = Uuid::custom_from_random_bytes(random::bytes16());
    let own =
        broker.registration.get_or_init(|| OwnRegistration { registration: registration.clone(), incarnation_id });
    let mut backoff = Backoff::new(REGISTER_RETRY, MOST_RETRY);
    let mut has_asked = false;
    loop {
        match try_register(broker, own).await {
            Ok(epoch) => {
                broker.context.set_epoch(epoch);
                break;
            }
            Err(LifecycleError::Refused(ErrorCode::DuplicateBrokerRegistration)) => {
                if !std::mem::replace(&mut has_asked, true) {
                    *lacking = duplicate_id::holder(broker, registration).await?;
                }
            }
            Err(LifecycleError::Refused(code)) if !code.is_retriable() => return Err(LifecycleError::Refused(code)),
            Err(cause) => {
                has_asked = false;
                *lacking = cause.to_string();
            }
        }
        time::sleep(backoff.next(random::next_u64())).await;
    }
    "the metadata log was not read up to the registration".clone_into(lacking);
    // A broker's epoch is the offset of its registration record.
    while broker.image().offset < broker.epoch() {
        time::sleep(UNFENCE_POLL).await;
    }
    clocks::suspend_expiration(&broker.context, broker.replicas.logs());
    Ok(())
}

/// Sends heartbeats until the controller unfences the broker, at most until `due_ms`.
///
/// # Errors
/// When the broker is still fenced then.
pub async fn unfence(broker: &Arc<Broker>, due_ms: i64) -> Result<(), LifecycleError> {
    let mut backoff = Backoff::new(UNFENCE_POLL, MOST_RETRY);
    loop {
        let cause = match heartbeat(broker, false).await {
            Ok(beat) if !beat.fenced => match time::timeout(LISTED_TIMEOUT, listed(broker)).await {
                Ok(()) => return Ok(()),
                Err(_) => "the metadata log was not read up to the unfencing of this broker".to_owned(),
            },
            Ok(_) => "the controller has not unfenced this broker".to_owned(),
            Err(cause) => cause.to_string(),
        };
        if time::monotonic_ms() >= due_ms {
            return Err(LifecycleError::TimedOut(broker.config.initial_broker_registration_timeout_ms, cause));
        }
        time::sleep(backoff.next(random::next_u64())).await;
    }
}

/// Waits until the broker's own metadata shows it as unfenced. Before that, its Metadata responses would omit it.
async fn listed(broker: &Broker) {
    while broker.image().cluster.broker(broker.config.node_id).is_none_or(|own| own.fenced) {
        time::sleep(UNFENCE_POLL).await;
    }
}

async fn try_register(broker: &Broker, own: &OwnRegistration) -> Result<i64, LifecycleError> {
    let OwnRegistration { registration, incarnation_id } = own;
    let offline = log_dirs::offline(broker.replicas.logs());
    let listeners = registration.endpoints.iter().map(|(name, host, port, security_protocol)| Registered {
        name,
        host,
        port: *port,
        security_protocol: *security_protocol,
        ..Registered::default()
    });
    let features = broker.server.features.iter().map(|f| (f.name, f.min, f.max)).chain([OTTLA_SUPPORTED]);
    let features = features.chain(broker.server.security.reads_groups().then_some(crate::security::groups::FEATURE));
    let ignores_case = broker.replicas.logs().ignores_case();
    let features = features.chain(ignores_case.then_some((LogManager::IGNORES_CASE_FEATURE, 0, 1)));
    let features = features.map(|(name, min_supported_version, max_supported_version)| Feature {
        name,
        min_supported_version,
        max_supported_version,
        ..Feature::default()
    });
    let request = BrokerRegistrationRequest {
        broker_id: broker.config.node_id,
        cluster_id: &broker.server.cluster_id,
        incarnation_id: *incarnation_id,
        listeners: listeners.collect(),
        features: features.collect(),
        rack: broker.config.broker_rack.as_deref(),
        log_dirs: registration.log_dirs.iter().copied().filter(|dir| !offline.contains(dir)).collect(),
        previous_broker_epoch: registration.previous_epoch,
        ..BrokerRegistrationRequest::default()
    };
    let (context, api) = (&broker.context, ApiKey::BrokerRegistration);
    let body = context.ask_controller(context.request_origin(), api, REGISTRATION_VERSION, &request).await?;
    let response: BrokerRegistrationResponse<'_> = forward::decode(&body, REGISTRATION_VERSION)?;
    match code(response.error_code) {
        ErrorCode::None => Ok(response.broker_epoch),
        code => Err(LifecycleError::Refused(code)),
    }
}

struct Beat {
    fenced: bool,
    should_shut_down: bool,
}

async fn heartbeat(broker: &Broker, want_shut_down: bool) -> Result<Beat, LifecycleError> {
    let offline_log_dirs = log_dirs::offline(broker.replicas.logs());
    let request = BrokerHeartbeatRequest {
        broker_id: broker.config.node_id,
        broker_epoch: broker.epoch(),
        current_metadata_offset: broker.image().offset,
        want_fence: broker.server.hung_disks.is_out_of_service(),
        want_shut_down,
        offline_log_dirs: offline_log_dirs.clone(),
        cordoned_log_dirs: log_dirs::cordoned(broker.replicas.logs(), &broker.image()),
        ..BrokerHeartbeatRequest::default()
    };
    let (context, api) = (&broker.context, ApiKey::BrokerHeartbeat);
    let body = context.ask_controller(context.request_origin(), api, HEARTBEAT_VERSION, &request).await?;
    let response: BrokerHeartbeatResponse<'_> = forward::decode(&body, HEARTBEAT_VERSION)?;
    match code(response.error_code) {
        ErrorCode::None => {
            broker.log_dirs.reported(&offline_log_dirs);
            Ok(Beat { fenced: response.is_fenced, should_shut_down: response.should_shut_down })
        }
        code => Err(LifecycleError::Refused(code)),
    }
}

fn code(number: i16) -> ErrorCode {
    ErrorCode::from_code(number).unwrap_or(ErrorCode::UnknownServerError)
}

/// Registers the log directories if the metadata log could not store them before an upgrade of `metadata.version`. The
/// registration keeps its epoch. Kafka class: `BrokerRegistrationTracker`.
async fn register_log_dirs(broker: &Broker) {
    let image = broker.image();
    let has_none = image.cluster.broker(broker.config.node_id).is_some_and(|b| b.log_dirs.is_empty());
    if !has_none || image.features.metadata_version() < DIRECTORY_ASSIGNMENT_SINCE {
        return;
    }
    let Some(own) = broker.registration.get().filter(|own| !own.registration.log_dirs.is_empty()) else { return };
    match try_register(broker, own).await {
        Ok(_) => tracing::info!(event = "log_dirs_registered", "registered the log directories after the upgrade"),
        Err(cause) => tracing::warn!(%cause, "cannot register the log directories; retrying at the next heartbeat"),
    }
}

/// The tasks of a running broker.
#[derive(Debug)]
pub struct Running {
    broker: Arc<Broker>,
    /// Ends the heartbeats of a broker that wants to run.
    leaving: watch::Sender<bool>,
    stopping: watch::Sender<bool>,
    heartbeats: task::JoinHandle<()>,
    log_dirs: task::JoinHandle<Option<String>>,
    moves: Vec<task::JoinHandle<()>>,
}

/// Opens the listeners and starts the background tasks.
#[must_use]
pub fn start(broker: &Arc<Broker>, listeners: Vec<BoundListener>) -> Running {
    start_on(&task::Workers::current(), broker, listeners)
}

/// As [`start`], with the heartbeats on `control`.
#[doc(hidden)]
#[must_use]
pub fn start_on(control: &task::Workers, broker: &Arc<Broker>, listeners: Vec<BoundListener>) -> Running {
    let (stopping, stopped) = watch::channel(false);
    let (leaving, left) = watch::channel(false);
    broker.server.listen(listeners, Some(broker), &stopped);
    let (context, replicas) = (&broker.context, &broker.replicas);
    supervisor::spawn("groups", Arc::clone(&broker.groups).run(stopped.clone()));
    supervisor::spawn("transactions", Arc::clone(&broker.transactions).run(stopped.clone()));
    let channels = MarkerChannels::new(context, replicas, &broker.groups, &broker.transactions);
    supervisor::spawn("transaction markers", markers::run(channels, stopped.clone()));
    supervisor::spawn("share states", Arc::clone(&broker.share_states).run(stopped.clone()));
    supervisor::spawn("share state log", share::states::prune(Arc::clone(&broker.share_states), stopped.clone()));
    let (groups, persister) = (Arc::clone(&broker.groups), Arc::clone(&broker.share_persister));
    supervisor::spawn("share groups", share::groups::run(groups, persister, stopped.clone()));
    supervisor::spawn("share partitions", share::leaders::run(Arc::clone(&broker.share_leaders), stopped.clone()));
    supervisor::spawn("ISR", Arc::clone(replicas).maintain_isr(Arc::clone(context), stopped.clone()));
    let (fetchers, throttles) = (Arc::clone(replicas.fetchers()), Arc::clone(&broker.replication_throttles));
    let repairs = Repairs::new(Arc::clone(context), Arc::clone(replicas), Arc::clone(&throttles));
    supervisor::spawn("replica repairs", repairs.run(stopped.clone()));
    let logs = Arc::clone(replicas.logs());
    let fetching =
        fetchers.run(Arc::clone(context), logs, throttles, broker.remote_log.get().cloned(), stopped.clone());
    supervisor::spawn("replica fetchers", fetching);
    if let Some(manager) = broker.remote_log.get() {
        let (context, replicas, manager) = (Arc::clone(context), Arc::clone(replicas), Arc::clone(manager));
        supervisor::spawn("remote log", remote_log::run(context, replicas, manager, stopped.clone()));
    }
    let assignments = Arc::clone(replicas.assignments());
    supervisor::spawn("directory assignments", assignments.run(Arc::clone(context), stopped.clone()));
    let (logs, security) = (Arc::clone(replicas.logs()), broker.server.security.controller.clone());
    supervisor::spawn("clocks", clocks::run(Arc::clone(context), logs, security, stopped.clone()));
    let moves = replicas.moves();
    tracing::info!(workers = moves.workers(), "copying future logs on request");
    let worker = |n| {
        let moving = Arc::clone(moves).run(n, Arc::clone(context), Arc::clone(replicas), stopped.clone());
        supervisor::spawn("replica moves", moving)
    };
    let moves = (0..moves.workers()).map(worker).collect();
    let log_dirs = task::spawn("log directories", watch_log_dirs(Arc::clone(broker), stopped.clone()));
    let heartbeats = control.enter(|| supervisor::spawn("heartbeat", send_heartbeats(Arc::clone(broker), left)));
    Running { broker: Arc::clone(broker), leaving, stopping, heartbeats, log_dirs, moves }
}

/// Watches the log directories. Coordinators load the partitions that come online late.
async fn watch_log_dirs(broker: Arc<Broker>, stopping: watch::Receiver<bool>) -> Option<String> {
    let came_online = || {
        let image = broker.image();
        broker.groups.update_all(&image);
        broker.transactions.update_all(&image);
        broker.share_states.update_all(&image);
    };
    log_dirs::run(&broker.context, &broker.replicas, &broker.log_dirs, came_online, stopping).await
}

async fn send_heartbeats(broker: Arc<Broker>, mut stopping: watch::Receiver<bool>) {
    let interval = Duration::from_millis(u64::try_from(broker.config.broker_heartbeat_interval_ms).unwrap_or(2000));
    loop {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            () = broker.log_dirs.heartbeat_due() => {}
            () = time::sleep(interval) => {}
        }
        let mut result = heartbeat(&broker, false).await;
        while let Err(cause) = result {
            tracing::warn!(%cause, "heartbeat failed");
            if log_dirs::offline(broker.replicas.logs()).is_empty() {
                break;
            }
            // Report a failed log directory without waiting for the next interval.
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => return,
                () = time::sleep(RETRY) => {}
            }
            result = heartbeat(&broker, false).await;
        }
        register_log_dirs(&broker).await;
    }
}

impl Running {
    /// Resolves with a reason when the broker must shut down.
    pub async fn gave_up(&mut self) -> String {
        match (&mut self.log_dirs).await {
            Ok(Some(cause)) => cause,
            Ok(None) => std::future::pending().await,
            Err(cause) => cause.to_string(),
        }
    }

    /// Lets the controller move leaderships to other brokers within `patience`, stops accepting, and closes the
    /// connections. Without `controlled.shutdown.enable` the controller moves leaderships when it notices the end of
    /// this broker.
    pub async fn stop(mut self, patience: Duration) {
        // Ignore errors: the tasks may have ended already.
        let _ = self.leaving.send(true);
        // A heartbeat that reaches the controller after the shutdown would unfence the broker again.
        if time::timeout(self.broker.failover.timing.interval(), &mut self.heartbeats).await.is_err() {
            self.heartbeats.abort();
        }
        if self.broker.config.controlled_shutdown_enable {
            tokio::select! {
                biased;
                () = self.controlled_shutdown() => {}
                () = self.quorum_lost() => tracing::info!("the quorum is unreachable; stopping without a controlled shutdown"),
                () = time::sleep(patience) => tracing::warn!(?patience, "controlled shutdown timed out; stopping anyway"),
            }
        }
        let _ = self.stopping.send(true);
        self.broker.failover.disconnects.stop();
        self.broker.groups.stop();
        self.broker.transactions.stop();
        self.broker.share_states.stop();
        let answered = async {
            while self.broker.server.connections.close_idle_clients() {
                time::sleep(Duration::from_millis(1)).await;
            }
        };
        // Ignore the timeout: a client may wait for another member of its group.
        let _ = time::timeout(RESPONSE_TIMEOUT, answered).await;
        self.broker.server.connections.close_those_of_broker();
        for partition in self.broker.replicas.online() {
            partition.wake_all();
        }
        for moving in self.moves {
            if time::timeout(CLOSE_TIMEOUT, moving).await.is_err() {
                tracing::warn!("a worker that copies a future log did not stop in time");
            }
        }
        // After the last connection nothing is appended, so the flush that follows covers everything.
        let closed = async {
            while self.broker.server.connections.close_those_of_broker() > 0 {
                time::sleep(Duration::from_millis(1)).await;
            }
        };
        if time::timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            tracing::warn!(left = self.broker.server.connections.len(), "connections did not close in time");
        }
    }
}

impl Running {
    /// Returns when no controller can be active, as in the shutdown of a whole cluster.
    async fn quorum_lost(&self) {
        while !self.broker.server.controller.has_lost_quorum() {
            time::sleep(RETRY).await;
        }
    }

    /// Hands the leaderships over, and returns when the broker may stop.
    async fn controlled_shutdown(&self) {
        let (hand_over, replicas) = (&self.broker.failover.hand_over, &self.broker.replicas);
        let interval = self.broker.failover.timing.interval();
        let (mut failing_since, mut is_handed_over) = (None, false);
        loop {
            if !is_handed_over {
                hand_over.begin(replicas).await;
            }
            let mut beat = pin!(heartbeat(&self.broker, true));
            // Producers must not wait for a slow controller.
            let result = match time::timeout(interval, &mut beat).await {
                Ok(result) => result,
                Err(_) => {
                    if !is_handed_over {
                        hand_over.cancel(replicas);
                    }
                    beat.await
                }
            };
            match result {
                Ok(beat) => {
                    if !std::mem::replace(&mut is_handed_over, true) {
                        hand_over.complete();
                    }
                    if beat.should_shut_down {
                        return;
                    }
                    failing_since = None;
                }
                // Another controller is elected, unless the whole cluster stops.
                Err(cause) => {
                    if !is_handed_over {
                        hand_over.cancel(replicas);
                    }
                    if matches!(cause, LifecycleError::Forward(ForwardError::Channel(ChannelError::TimedOut { .. }))) {
                        // The controller is slow, but still leads the quorum.
                        failing_since = None;
                    } else if failing_since.get_or_insert_with(Instant::now).elapsed() >= interval * 8 {
                        tracing::warn!(%cause, "controlled shutdown failed; stopping anyway");
                        return;
                    }
                }
            }
            time::sleep(RETRY).await;
        }
    }
}

/// The endpoints to register, from the bound listeners.
#[must_use]
pub fn endpoints(bound: &[BoundListener]) -> Vec<(String, String, u16, i16)> {
    let clients = bound.iter().filter(|b| !b.listener.is_controller);
    clients
        .map(|b| {
            let Listener { name, protocol, advertised, .. } = &*b.listener;
            let port = if advertised.port == 0 { b.port } else { advertised.port };
            (name.clone(), advertised.host.clone(), port, *protocol as i16)
        })
        .collect()
}

/// Advertised addresses of the broker, as `NAME://host:port`.
#[must_use]
pub fn addresses(broker: &Broker) -> Vec<String> {
    let image = broker.image();
    let registered = image.cluster.broker(broker.config.node_id);
    let listeners = registered.into_iter().flat_map(|r| &r.listeners);
    listeners.map(|l| format!("{}://{}:{}", l.name, l.host, l.port)).collect()
}

//! What a controller does for its place in the cluster: it registers (KIP-919), announces a changed address to the
//! voters (KIP-853), and joins them if `controller.quorum.auto.join.enable` is set (KIP-1186).
//!
//! ```text
//!   event loop: next_step(state) ──watch──> Membership task ──request──> active controller
//!        ▲                                                                      │
//!        └───────────── records of the metadata log ────────────────────────────┘
//! ```
//!
//! The task sends the same request again until the log shows its effect, so a lost response or a new leader needs no
//! further care.

use std::time::Duration;

use ottla_env::{time, watch};
use ottla_metadata::controller_channel::{ChannelError, RequestOrigin};
use ottla_metadata::{MetadataImage, MetadataView};
use ottla_protocol::api::ApiKey;
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::ids::Uuid;
use ottla_protocol::message::Message;
use ottla_protocol::messages::{
    add_raft_voter_request as add, add_raft_voter_response::AddRaftVoterResponse,
    controller_registration_request as registration, controller_registration_response::ControllerRegistrationResponse,
    remove_raft_voter_request::RemoveRaftVoterRequest, remove_raft_voter_response::RemoveRaftVoterResponse,
    update_raft_voter_request as update, update_raft_voter_response::UpdateRaftVoterResponse,
};
use ottla_protocol::reader::{DecodeError, Reader};
use ottla_protocol::writer::EncodeError;
use tokio::sync::{mpsc, oneshot};

use crate::commands::{Command, Request};
use crate::controllers::replaces_kafka;
use crate::decision::encode;
use crate::event_loop::ActiveController;
use crate::features::{self, CONTROLLER_REGISTRATION_SINCE};
use crate::format::KRAFT_VERSIONS;
use crate::forwarder::Forwarder;
use crate::options::ControllerOptions;
use crate::raft::{Endpoint, RaftCore, ReplicaKey, Voter};

/// Pause before a request whose effect is not in the log is sent again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The next request of a controller for its own membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// Register this start of the process.
    Register { incarnation_id: Uuid },
    /// Announce the endpoints and versions of this voter to the leader of an epoch.
    Update {
        /// This voter.
        voter: Voter,
        /// Epoch of the leader.
        epoch: i32,
        /// An upgrade stores the endpoints of `controller.quorum.voters`, which may differ.
        kraft_version: i16,
    },
    /// Remove the voter that has this node's id and the directory id of an earlier disk.
    Remove(ReplicaKey),
    /// Join the voters.
    Add(Voter),
}

/// Compares the log with this controller. `None` if there is nothing to do.
pub(crate) fn next_step(
    core: &RaftCore,
    image: &MetadataImage,
    options: &ControllerOptions,
    incarnation_id: Uuid,
) -> Option<Step> {
    if !options.is_controller || options.listeners.is_empty() {
        return None;
    }
    let registered = image.cluster.controllers.get(&options.node_id);
    let can_register = image.features.metadata_version() >= CONTROLLER_REGISTRATION_SINCE;
    if can_register && registered.is_none_or(|controller| controller.incarnation_id != incarnation_id) {
        return Some(Step::Register { incarnation_id });
    }
    let known = core.voters().latest().get(options.node_id);
    let own = || Voter {
        key: core.local(),
        endpoints: options.listeners.iter().map(|listener| listener.endpoint.clone()).collect(),
        min_kraft_version: KRAFT_VERSIONS.0,
        max_kraft_version: KRAFT_VERSIONS.1,
    };
    let kraft_version = core.voters().kraft_version();
    let update = || Step::Update { voter: own(), epoch: core.election().epoch, kraft_version };
    if kraft_version == 0 {
        // Apache Kafka's leader allows kraft.version 1 only if each voter has said that it supports it.
        let has_other_leader = core.leader_id().is_some_and(|leader| leader != options.node_id);
        return (known.is_some() && has_other_leader).then(update);
    }
    match known {
        Some(voter) if voter.key == core.local() => (!voter.is_same_as(&own())).then(update),
        Some(voter) => options.auto_join.then_some(Step::Remove(voter.key)),
        None => options.auto_join.then(|| Step::Add(own())),
    }
}

/// The task that sends the steps.
pub(crate) struct Membership {
    pub(crate) options: ControllerOptions,
    /// Published by the event loop. The task ends with it.
    pub(crate) next: watch::Receiver<Option<Step>>,
    pub(crate) active: watch::Receiver<ActiveController>,
    /// The event loop of this node, for a controller that is active itself.
    pub(crate) commands: mpsc::WeakSender<Command>,
    pub(crate) forwarder: Forwarder,
    pub(crate) metadata: MetadataView,
    /// Whether the node has passed the checks of its first startup, which it skips once it has registered.
    pub(crate) may_replace_kafka: watch::Receiver<bool>,
}

impl Membership {
    pub(crate) async fn run(mut self) {
        let mut last_failure = None;
        while let Ok(step) = self.next.wait_for(Option::is_some).await.map(|step| step.clone()) {
            let Some(step) = step else { continue };
            let must_wait = replaces_kafka(&self.metadata.current(), self.options.node_id);
            if must_wait && self.may_replace_kafka.wait_for(|may| *may).await.is_err() {
                return;
            }
            let failure = self.send(&step).await.err();
            match &failure {
                None if matches!(step, Step::Update { .. }) => {
                    tracing::debug!(event = "membership", "the quorum leader has recorded {}", told(&step));
                    // The step of the next leader has another epoch.
                    if self.next.wait_for(|next| next.as_ref() != Some(&step)).await.is_err() {
                        return;
                    }
                    last_failure = None;
                    continue;
                }
                None => tracing::info!(event = "membership", "the active controller accepted {}", told(&step)),
                Some(cause) if failure != last_failure => {
                    let step = told(&step);
                    tracing::warn!(event = "membership_refused", "{step} has not taken effect yet; retrying: {cause}");
                }
                Some(_) => {}
            }
            last_failure = failure;
            if let Ok(Err(_)) = time::timeout(RETRY_PAUSE, self.next.changed()).await {
                // The event loop has ended.
                return;
            }
        }
    }

    /// Sends a request. Returns why it has no effect.
    async fn send(&mut self, step: &Step) -> Result<(), String> {
        let (api, version, body) = request(step, &self.options).map_err(|e| e.to_string())?;
        let answer = self.ask(api, version, body).await.map_err(|e| e.to_string())?;
        let (code, message) = outcome(api, version, &answer).map_err(|e| e.to_string())?;
        match ErrorCode::from_code(code) {
            Some(ErrorCode::None) => Ok(()),
            // The leader of a static quorum, if it is one of Ottla, needs no announcement.
            Some(ErrorCode::UnsupportedVersion) if matches!(step, Step::Update { .. }) => Ok(()),
            error => Err(message.unwrap_or_else(|| error.map_or(code.to_string(), |error| error.name().to_owned()))),
        }
    }

    async fn ask(&mut self, api: ApiKey, version: i16, body: Vec<u8>) -> Result<Vec<u8>, ChannelError> {
        let listener = self.options.listeners.first().map_or("", |l| &l.endpoint.listener).to_owned();
        let origin = RequestOrigin::of_this_node(&listener);
        let active = self.active.borrow_and_update().clone();
        match active {
            ActiveController::Unknown => Err(ChannelError::NotController),
            ActiveController::Remote { id, endpoint, .. } => {
                let controller = (id, &endpoint);
                self.forwarder.forward(controller, (&origin, &[]), api.code(), version, &body, REQUEST_TIMEOUT).await
            }
            ActiveController::Local => {
                let (reply, answer) = oneshot::channel();
                let (principal, api_key) = (origin.principal, api.code());
                let request =
                    Request { listener, principal, client: None, api_key, version, body, reply, permit: None };
                let commands = self.commands.upgrade().ok_or(ChannelError::Stopping)?;
                commands
                    .send(Command::Request(request, time::Instant::now()))
                    .await
                    .map_err(|_| ChannelError::Stopping)?;
                drop(commands);
                answer.await.map_err(|_| ChannelError::Stopping)?
            }
        }
    }
}

fn told(step: &Step) -> String {
    match step {
        Step::Register { .. } => "the registration of this controller".to_owned(),
        Step::Update { .. } => "the update of this voter's endpoints".to_owned(),
        Step::Remove(key) => {
            let directory = key.directory();
            format!("the removal of voter {}, whose metadata directory {directory} this node no longer has", key.id)
        }
        Step::Add(_) => "the addition of this controller as a voter".to_owned(),
    }
}

/// API, version and body of a step's request.
fn request(step: &Step, options: &ControllerOptions) -> Result<(ApiKey, i16, Vec<u8>), EncodeError> {
    let cluster_id = Some(options.cluster_id.as_str());
    let timeout_ms = i32::try_from(REQUEST_TIMEOUT.as_millis()).unwrap_or(i32::MAX);
    Ok(match step {
        Step::Register { incarnation_id } => {
            let request = register(options, *incarnation_id);
            (ApiKey::ControllerRegistration, 0, encode(&request, 0)?)
        }
        Step::Update { voter, epoch, .. } => {
            let request = update::UpdateRaftVoterRequest {
                cluster_id,
                current_leader_epoch: *epoch,
                voter_id: voter.key.id,
                voter_directory_id: voter.key.directory(),
                listeners: voter.endpoints.iter().map(updated_listener).collect(),
                k_raft_version_feature: update::KRaftVersionFeature {
                    min_supported_version: voter.min_kraft_version,
                    max_supported_version: voter.max_kraft_version,
                    ..Default::default()
                },
                ..Default::default()
            };
            (ApiKey::UpdateRaftVoter, 0, encode(&request, 0)?)
        }
        Step::Remove(key) => {
            let (voter_id, voter_directory_id) = (key.id, key.directory());
            let request = RemoveRaftVoterRequest { cluster_id, voter_id, voter_directory_id, ..Default::default() };
            (ApiKey::RemoveRaftVoter, 0, encode(&request, 0)?)
        }
        Step::Add(voter) => {
            let request = add::AddRaftVoterRequest {
                cluster_id,
                timeout_ms,
                voter_id: voter.key.id,
                voter_directory_id: voter.key.directory(),
                listeners: voter.endpoints.iter().map(added_listener).collect(),
                // The new voter itself is needed for the commit. It must go on fetching meanwhile.
                ack_when_committed: false,
                ..Default::default()
            };
            (ApiKey::AddRaftVoter, 1, encode(&request, 1)?)
        }
    })
}

fn updated_listener(endpoint: &Endpoint) -> update::Listener<'_> {
    let Endpoint { listener, host, port } = endpoint;
    update::Listener { name: listener, host, port: *port, ..Default::default() }
}

fn added_listener(endpoint: &Endpoint) -> add::Listener<'_> {
    let Endpoint { listener, host, port } = endpoint;
    add::Listener { name: listener, host, port: *port, ..Default::default() }
}

fn register(options: &ControllerOptions, incarnation_id: Uuid) -> registration::ControllerRegistrationRequest<'_> {
    registration::ControllerRegistrationRequest {
        controller_id: options.node_id,
        incarnation_id,
        listeners: options
            .listeners
            .iter()
            .map(|l| registration::Listener {
                name: &l.endpoint.listener,
                host: &l.endpoint.host,
                port: l.endpoint.port,
                security_protocol: l.security_protocol,
                ..Default::default()
            })
            .collect(),
        features: features::registered()
            .map(|(name, min_supported_version, max_supported_version)| registration::Feature {
                name,
                min_supported_version,
                max_supported_version,
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    }
}

/// Error code and message of a response.
fn outcome(api: ApiKey, version: i16, body: &[u8]) -> Result<(i16, Option<String>), DecodeError> {
    let r = &mut Reader::new(body);
    Ok(match api {
        ApiKey::ControllerRegistration => {
            let response = ControllerRegistrationResponse::decode(r, version)?;
            (response.error_code, response.error_message.map(str::to_owned))
        }
        ApiKey::AddRaftVoter => {
            let response = AddRaftVoterResponse::decode(r, version)?;
            (response.error_code, response.error_message.map(str::to_owned))
        }
        ApiKey::RemoveRaftVoter => {
            let response = RemoveRaftVoterResponse::decode(r, version)?;
            (response.error_code, response.error_message.map(str::to_owned))
        }
        _ => (UpdateRaftVoterResponse::decode(r, version)?.error_code, None),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::own_registration;
    use crate::options::ControllerListener;
    use crate::raft::{
        self, BeginQuorumEpochRequest, ElectionState, Event, LogView, RaftOptions, ReplyId, VoterHistory, VoterSet,
    };
    use crate::testing::Cluster;

    fn endpoint() -> Endpoint {
        Endpoint { listener: "CONTROLLER".to_owned(), host: "h".to_owned(), port: 1 }
    }

    /// Voter 1 of a static quorum, which knows the leader of an epoch.
    fn follower(epoch: i32, leader_id: i32) -> RaftCore {
        let voter = |id| Voter {
            key: ReplicaKey::of_id(id),
            endpoints: vec![endpoint()],
            min_kraft_version: 0,
            max_kraft_version: 1,
        };
        let history = VoterHistory::new(VoterSet::new([1, 2, 3].map(voter)));
        let (election, log) = (ElectionState::default(), LogView::new(0, 0, vec![], None));
        let mut core = RaftCore::new(RaftOptions::new("cluster", 7), ReplicaKey::of_id(1), election, log, history);
        core.step(Event::Start, 0);
        let endpoints = vec![endpoint()];
        let begin = BeginQuorumEpochRequest { cluster_id: None, voter: None, leader_id, epoch, endpoints };
        core.step(Event::Request { reply: ReplyId(1), request: raft::Request::BeginQuorumEpoch(begin) }, 1);
        core
    }

    /// Apache Kafka's leader refused kraft.version 1, since a voter had not said that it supports it.
    #[test]
    fn a_static_voter_announces_itself_to_each_leader() {
        let mut options = ControllerOptions::new(1, "cluster");
        options.listeners = vec![ControllerListener { endpoint: endpoint(), security_protocol: 0 }];
        let mut cluster = Cluster::new(0);
        cluster.apply(&[own_registration(&options, Uuid::ZERO).into()]);
        for (epoch, leader_id) in [(5, 2), (6, 3)] {
            let core = follower(epoch, leader_id);
            let step = next_step(&core, &cluster.image, &options, Uuid::ZERO);
            assert!(matches!(step, Some(Step::Update { epoch: told, .. }) if told == epoch), "{step:?}");
        }
    }
}

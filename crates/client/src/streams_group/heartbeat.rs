//! StreamsGroupHeartbeat: joins, keeps the session alive, reports tasks and changelog offsets, and leaves.
//!
//! A heartbeat has only what changed since the last one that the coordinator answered. After a failure the next one has
//! all tasks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::random;
use ottla_env::time::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::streams_group_heartbeat_request::{Endpoint, StreamsGroupHeartbeatRequest};
use ottla_protocol::messages::streams_group_heartbeat_response as r;

use super::topology::{pairs, task_ids, task_offsets};
use super::{
    Assignment, EndpointPartitions, POLICY_VIOLATION_TAG, Phase, Shared, Status, StatusCode, Task, TaskOffsets,
};
use crate::TopicPartition;
use crate::backoff::Backoff;
use crate::error::Error;

/// Member epoch that joins the group.
const JOIN: i32 = 0;
/// Member epoch that leaves the group.
const LEAVE: i32 = -1;
/// Member epoch of a static member that leaves, and keeps its tasks until its session is over.
const LEAVE_STATIC: i32 = -2;
/// Number of early heartbeats of a member without tasks: the coordinator assigns them soon after a join.
const EARLY_HEARTBEATS: u32 = 12;
/// The longest time between two heartbeats, also if the coordinator wants fewer. A member learns with a heartbeat that
/// it has tasks of another one, and the coordinator misses a member after its usual interval.
const LONGEST_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest heartbeat interval that a coordinator can ask for.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(10);
/// A lease must last until the response to the next heartbeat, however short the interval is.
const SHORTEST_LEASE: Duration = Duration::from_secs(2);

/// What a heartbeat reports.
#[derive(Debug, Clone)]
struct Report {
    epoch: i32,
    owned: Arc<Assignment>,
    acknowledgements: u64,
    /// `None` between two reports of offsets.
    offsets: Option<Arc<TaskOffsets>>,
    endpoints_epoch: i32,
    shuts_down: bool,
}

/// A response without an error.
#[derive(Debug)]
struct Answer {
    epoch: i32,
    interval: Duration,
    offsets_interval: Duration,
    /// `None` if it did not change.
    assigned: Option<Assignment>,
    status: Vec<Status>,
    endpoints_epoch: i32,
    /// `None` if they did not change.
    endpoints: Option<Vec<EndpointPartitions>>,
}

/// What an error means for the membership.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// Send the heartbeat again.
    Retry,
    /// The tasks belong to others.
    Lost,
    /// As [`Self::Lost`], with an error that another join does not mend.
    Failed,
    /// Another member has taken over the `group.instance.id`.
    Fenced,
}

/// What the coordinator knows, and when it wants to hear more.
struct Pace {
    /// Acknowledgements in the last answered heartbeat; `None` after a failure.
    known: Option<u64>,
    offsets: Arc<TaskOffsets>,
    offsets_interval: Duration,
    offsets_at: Instant,
    retries: Backoff,
    early: Backoff,
}

/// Sends heartbeats for ever.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut pace = Pace {
        known: None,
        offsets: Arc::default(),
        offsets_interval: Duration::ZERO,
        offsets_at: Instant::now(),
        retries: shared.coordinator.backoff(),
        early: shared.coordinator.backoff(),
    };
    loop {
        let wait = shared.beat(&mut pace).await;
        let next = async {
            match wait {
                Some(wait) => time::sleep(wait).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = shared.due.notified() => {}
            () = next => {}
        }
    }
}

impl Shared {
    /// Sends one heartbeat. Returns the time until the next one; `None` if the next one waits for a change.
    async fn beat(&self, pace: &mut Pace) -> Option<Duration> {
        let (report, idle) = {
            let state = self.state.lock();
            if !matches!(state.phase, Phase::Joining | Phase::Member) {
                return None;
            }
            if state.epoch == JOIN {
                // The coordinator has forgotten what an earlier membership has reported.
                (pace.offsets, pace.offsets_interval) = (Arc::default(), Duration::ZERO);
            }
            let is_due = pace.offsets_at.elapsed() >= pace.offsets_interval && *pace.offsets != *state.offsets;
            let report = Report {
                epoch: state.epoch,
                owned: Arc::clone(&state.owned),
                acknowledgements: state.acknowledgements,
                offsets: is_due.then(|| Arc::clone(&state.offsets)),
                endpoints_epoch: state.endpoints_epoch,
                shuts_down: state.shuts_down,
            };
            (report, state.touched_at.elapsed())
        };
        let Some(patience) = self.options.max_poll_interval.checked_sub(idle) else {
            self.leave_idle().await;
            return None;
        };
        if report.epoch == JOIN {
            (pace.known, pace.early) = (None, self.coordinator.backoff());
        }
        let (sent_at, sent_ms) = (Instant::now(), time::wall_clock_ms());
        let wait = match self.send(&report, pace.known).await {
            Ok(answer) => {
                // The protocol does not report the session timeout, and `ottla.group.reconnect.ms` can shorten it.
                let lease = answer.interval.max(SHORTEST_LEASE);
                let mut state = self.state.lock();
                (state.confirmed_ms, state.lease_expiry) = (sent_ms, sent_at + lease);
                drop(state);
                pace.known = Some(report.acknowledgements);
                pace.offsets_interval = answer.offsets_interval;
                if let Some(offsets) = report.offsets {
                    (pace.offsets, pace.offsets_at) = (offsets, Instant::now());
                }
                pace.retries.reset();
                let interval = answer.interval.min(LONGEST_INTERVAL);
                match self.apply(answer, report.shuts_down) || pace.early.attempts() >= EARLY_HEARTBEATS {
                    true => interval,
                    false => interval.min(pace.early.next(random::next_u64())),
                }
            }
            Err(e) => {
                pace.known = None;
                if !self.fail(e) {
                    return None;
                }
                pace.retries.next(random::next_u64())
            }
        };
        Some(wait.min(patience + SHORTEST_INTERVAL))
    }

    async fn send(&self, report: &Report, known: Option<u64>) -> Result<Answer, Error> {
        let (options, is_joining) = (&self.options, report.epoch == JOIN);
        let owned = (known != Some(report.acknowledgements)).then_some(&report.owned);
        let rack = self.coordinator.cluster().config().client_rack.as_str();
        let request = StreamsGroupHeartbeatRequest {
            group_id: &options.group_id,
            member_id: &self.member_id,
            member_epoch: report.epoch,
            endpoint_information_epoch: report.endpoints_epoch,
            instance_id: options.instance_id.as_deref(),
            rack_id: Some(rack).filter(|rack| is_joining && !rack.is_empty()),
            rebalance_timeout_ms: if is_joining { millis(options.max_poll_interval) } else { -1 },
            topology: is_joining.then(|| options.topology.to_request()),
            active_tasks: owned.map(|owned| task_ids(&owned.active)),
            standby_tasks: owned.map(|owned| task_ids(&owned.standby)),
            warmup_tasks: owned.map(|owned| task_ids(&owned.warmup)),
            process_id: is_joining.then_some(options.process_id.as_str()),
            user_endpoint: options.endpoint.as_ref().filter(|_| is_joining).map(|(host, port)| Endpoint {
                host,
                port: *port,
                ..Default::default()
            }),
            client_tags: is_joining.then(|| pairs(&options.client_tags)),
            task_offsets: report.offsets.as_ref().map(|offsets| task_offsets(&offsets.positions)),
            task_end_offsets: report.offsets.as_ref().map(|offsets| task_offsets(&offsets.ends)),
            shutdown_application: report.shuts_down,
            ..Default::default()
        };
        let answer = self.request(&request).await;
        // Apache Kafka compares the topology with that of the members before, which may have been Java's.
        if is_joining && answer.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::InvalidRequest)) {
            let topology = Some(options.topology.to_request_of_java());
            return self.request(&StreamsGroupHeartbeatRequest { topology, ..request }).await;
        }
        answer
    }

    async fn request(&self, request: &StreamsGroupHeartbeatRequest<'_>) -> Result<Answer, Error> {
        let connection = self.coordinator.connection().await?;
        let response = connection.send(request).await.map_err(|e| self.coordinator.lost(e))?;
        let decoded = response.decode()?;
        self.coordinator.check_with(decoded.error_code, decoded.error_message)?;
        self.coordinator.note_accepted(&connection);
        Ok(answer(&decoded))
    }

    /// Applies a response. Returns whether the member has tasks.
    fn apply(&self, answer: Answer, shut_down: bool) -> bool {
        let mut state = self.state.lock();
        if !matches!(state.phase, Phase::Joining | Phase::Member) {
            return true;
        }
        let mut has_news = state.phase == Phase::Joining || shut_down;
        (state.phase, state.epoch) = (Phase::Member, answer.epoch);
        state.shuts_down &= !shut_down;
        state.endpoints_epoch = answer.endpoints_epoch;
        if let Some(endpoints) = answer.endpoints {
            state.endpoints = Arc::new(endpoints);
        }
        if *state.status != answer.status {
            (state.status, has_news) = (Arc::new(answer.status), true);
        }
        if let Some(assigned) = answer.assigned {
            (state.assigned, has_news) = (Some(assigned), true);
        }
        if has_news {
            self.news.notify_one();
        }
        let has_tasks = |tasks: &Assignment| *tasks != Assignment::default();
        has_tasks(&state.owned) || state.assigned.as_ref().is_some_and(has_tasks)
    }

    /// Applies an error. Returns whether to send the heartbeat again.
    fn fail(&self, e: Error) -> bool {
        let verdict = judge(&e);
        tracing::debug!(group = self.options.group_id, error = %e, ?verdict, "heartbeat failed");
        let mut state = self.state.lock();
        match verdict {
            Verdict::Retry => return true,
            Verdict::Lost => (state.phase, state.lost) = (Phase::Out, true),
            Verdict::Failed => (state.phase, state.lost, state.failure) = (Phase::Out, true, Some(e)),
            Verdict::Fenced => (state.phase, state.lost, state.failure) = (Phase::Fenced, true, Some(e)),
        }
        self.news.notify_one();
        false
    }

    /// Leaves the group because the application does not process records.
    async fn leave_idle(&self) {
        tracing::warn!(
            group = self.options.group_id,
            interval_ms = self.options.max_poll_interval.as_millis() as i64,
            "leaving the group: the time between polls exceeded max.poll.interval.ms; raise it, or lower max.poll.records"
        );
        self.state.lock().lost = true;
        if let Err(e) = self.leave().await {
            tracing::debug!(error = %e, "leaving the group failed");
        }
        self.news.notify_one();
    }

    pub(super) async fn leave(&self) -> Result<(), Error> {
        let before = std::mem::replace(&mut self.state.lock().phase, Phase::Out);
        if !matches!(before, Phase::Joining | Phase::Member) {
            return Ok(());
        }
        let request = StreamsGroupHeartbeatRequest {
            group_id: &self.options.group_id,
            member_id: &self.member_id,
            member_epoch: if self.options.instance_id.is_some() { LEAVE_STATIC } else { LEAVE },
            instance_id: self.options.instance_id.as_deref(),
            ..Default::default()
        };
        let leave = || async { self.request(&request).await.map(drop) };
        if before == Phase::Joining {
            // No coordinator has answered the join, so there may be none yet. The session timeout removes a member
            // whose response was lost.
            if let Err(e) = leave().await {
                tracing::debug!(error = %e, "leaving the group failed");
            }
            return Ok(());
        }
        self.coordinator.leaving(leave).await
    }
}

fn answer(response: &r::StreamsGroupHeartbeatResponse<'_>) -> Answer {
    let is_changed = response.active_tasks.is_some() || response.standby_tasks.is_some();
    let interval = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let status = response.status.iter().flatten().flat_map(|status| {
        let cause = violates_policy(status).then_some(StatusCode::PolicyViolation);
        let codes = std::iter::once(StatusCode::from_code(status.status_code)).chain(cause);
        codes.map(move |code| Status { code, detail: status.status_detail.to_owned() })
    });
    let endpoints = response.partitions_by_user_endpoint.as_ref();
    Answer {
        epoch: response.member_epoch,
        interval: interval(response.heartbeat_interval_ms).max(SHORTEST_INTERVAL),
        offsets_interval: interval(response.task_offset_interval_ms),
        assigned: is_changed.then(|| Assignment {
            active: tasks(response.active_tasks.as_deref()),
            standby: tasks(response.standby_tasks.as_deref()),
            warmup: tasks(response.warmup_tasks.as_deref()),
        }),
        status: status.collect(),
        endpoints_epoch: response.endpoint_information_epoch,
        endpoints: endpoints.map(|endpoints| endpoints.iter().map(endpoint).collect()),
    }
}

/// Brokers of version 0.3.0 send no tag, and name the error only in the text.
fn violates_policy(status: &r::Status<'_>) -> bool {
    status.unknown_tagged_fields.get(POLICY_VIOLATION_TAG).is_some()
        || (StatusCode::from_code(status.status_code) == StatusCode::MissingInternalTopics
            && status.status_detail.contains("(POLICY_VIOLATION: "))
}

fn tasks(ids: Option<&[r::TaskIds<'_>]>) -> BTreeSet<Task> {
    let mut tasks = BTreeSet::new();
    for ids in ids.unwrap_or_default() {
        let subtopology: Arc<str> = ids.subtopology_id.into();
        tasks.extend(ids.partitions.iter().map(|p| Task { subtopology: Arc::clone(&subtopology), partition: *p }));
    }
    tasks
}

fn endpoint(of: &r::EndpointToPartitions<'_>) -> EndpointPartitions {
    let partitions = |topics: &[r::TopicPartition<'_>]| {
        let of_topic = |t: &r::TopicPartition<'_>| {
            let topic: Arc<str> = t.topic.into();
            t.partitions.iter().map(|p| TopicPartition::new(Arc::clone(&topic), *p)).collect::<Vec<_>>()
        };
        topics.iter().flat_map(of_topic).collect()
    };
    EndpointPartitions {
        host: of.user_endpoint.host.to_owned(),
        port: of.user_endpoint.port,
        active: partitions(&of.active_partitions),
        standby: partitions(&of.standby_partitions),
    }
}

fn judge(e: &Error) -> Verdict {
    match e.code() {
        Some(ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId) => Verdict::Lost,
        Some(ErrorCode::FencedInstanceId) => Verdict::Fenced,
        // The member before this one was killed, and its session is not over.
        Some(ErrorCode::UnreleasedInstanceId) => Verdict::Retry,
        _ if e.is_retriable() => Verdict::Retry,
        _ => Verdict::Failed,
    }
}

/// A duration as requests have it.
fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_coordinator_that_refuses_the_member_takes_tasks_away() {
        let verdict = |code: ErrorCode| judge(&Error::broker("group g", code.code(), None));
        assert_eq!(verdict(ErrorCode::NotCoordinator), Verdict::Retry);
        assert_eq!(verdict(ErrorCode::CoordinatorLoadInProgress), Verdict::Retry);
        assert_eq!(verdict(ErrorCode::FencedMemberEpoch), Verdict::Lost);
        assert_eq!(verdict(ErrorCode::UnknownMemberId), Verdict::Lost);
        assert_eq!(verdict(ErrorCode::FencedInstanceId), Verdict::Fenced, "a new join would fence the other member");
        assert_eq!(verdict(ErrorCode::UnreleasedInstanceId), Verdict::Retry);
        assert_eq!(verdict(ErrorCode::StreamsInvalidTopology), Verdict::Failed);
        assert_eq!(verdict(ErrorCode::GroupMaxSizeReached), Verdict::Failed);
    }

    #[test]
    fn a_policy_violation_is_recognized_by_its_tag_or_the_released_text() {
        let codes = |status: r::Status<'_>| {
            let response = r::StreamsGroupHeartbeatResponse { status: Some(vec![status]), ..Default::default() };
            Vec::from_iter(answer(&response).status.into_iter().map(|status| status.code))
        };
        let mut status = r::Status { status_code: 3, status_detail: "t (POLICY_VIOLATION: no)", ..Default::default() };
        assert_eq!(codes(status.clone()), [StatusCode::MissingInternalTopics, StatusCode::PolicyViolation]);
        assert_eq!(codes(r::Status { status_code: 1, ..status.clone() }), [StatusCode::MissingSourceTopics]);
        status.status_detail = "POLICY_VIOLATION (no brokers)";
        assert_eq!(codes(status.clone()), [StatusCode::MissingInternalTopics]);
        assert!(status.unknown_tagged_fields.push(POLICY_VIOLATION_TAG, &[]));
        assert_eq!(codes(status), [StatusCode::MissingInternalTopics, StatusCode::PolicyViolation]);
    }

    #[test]
    fn a_response_without_tasks_leaves_the_assignment() {
        let ids = |subtopology_id, partitions| r::TaskIds { subtopology_id, partitions, ..Default::default() };
        let mut response = r::StreamsGroupHeartbeatResponse { member_epoch: 3, ..Default::default() };
        assert_eq!(answer(&response).assigned, None);
        response.active_tasks = Some(vec![ids("0", vec![1, 0])]);
        response.standby_tasks = Some(vec![]);
        response.status = Some(vec![r::Status { status_code: 1, status_detail: "gone", ..Default::default() }]);
        let answer = answer(&response);
        let assigned = answer.assigned.expect("new tasks");
        assert_eq!(assigned.active, BTreeSet::from([Task::new("0", 0), Task::new("0", 1)]));
        assert_eq!(answer.status[0].code, StatusCode::MissingSourceTopics);
    }
}

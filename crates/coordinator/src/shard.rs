//! [`CoordinatorShard`]: the state machine of one kind of coordinator, for one partition of its topic.
//!
//! ```text
//!   decide(request) ──> Context::append(records) ──> the driver appends them ──> commit: the high watermark passed them
//!                  └──> Context::reply(response)                            └──> undo: the append failed
//!   replay(record): while the log is loaded
//! ```
//!
//! [`Coordinator`](crate::runtime::Coordinator) drives a shard and does what all coordinators need: it orders writes,
//! holds responses back until earlier writes are committed, and runs the timers.

use std::fmt::Debug;

use ottla_protocol::{ErrorCode, Uuid};

use crate::record::{CoordinatorRecord, RecordError};
use crate::runtime::{Effect, Effects, Now, Token, WriteId};
use crate::timer::Timers;
use crate::transaction::Producer;
use crate::write_queue::WriteQueue;

/// The state of a coordinator for one partition of its topic, and its decisions.
pub trait CoordinatorShard: Debug + Default + Send + Sized + 'static {
    /// Settings.
    type Config: Clone + Debug + Send + 'static;
    /// A request that can change the state.
    type Request: Send;
    /// The response to a request.
    type Response: Debug + Send + 'static;
    /// An effect that only this kind of coordinator has; `Infallible` for none.
    type Action: Debug + Send + 'static;
    /// Identifies a timer.
    type Timer: Debug + Ord + Clone + Send;
    /// Data that [`Self::commit`] and [`Self::undo`] need.
    type Write: Debug + Send;

    /// The topic with the coordinator's records.
    const TOPIC: &'static str;

    /// Maximum time until the records of a response are committed.
    fn commit_timeout_ms(config: &Self::Config) -> i64;

    /// Whether expired timers run before a request instead of after it. They must run after a member's heartbeat: after
    /// a pause of the process, all pending heartbeats are late.
    fn is_after_timers(_request: &Self::Request) -> bool {
        false
    }

    /// Replays a record of the log. `producer_id` is set for a record of a transactional batch.
    ///
    /// # Errors
    /// [`RecordError`] if the record cannot be decoded. Loading should then fail, as in Kafka.
    fn replay(&mut self, producer_id: Option<i64>, key: Option<&[u8]>, value: Option<&[u8]>)
    -> Result<(), RecordError>;

    /// Notes the timestamp of the record that is replayed next; -1 if it has none.
    fn replay_timestamp(&mut self, _timestamp_ms: i64) {}

    /// Replays a transaction marker.
    fn replay_marker(&mut self, _producer_id: i64, _commit: bool) {}

    /// Starts the timers after the log is loaded.
    fn loaded(&mut self, cx: &mut Context<'_, Self>);

    /// Handles a request: changes the state, appends records, and replies now or later.
    fn decide(&mut self, request: Self::Request, token: Token, cx: &mut Context<'_, Self>);

    /// Handles an expired timer.
    fn time_out(&mut self, timer: Self::Timer, cx: &mut Context<'_, Self>);

    /// Handles the deletion of topics, given by name and id (zero if not known).
    fn delete_topics(&mut self, _topics: &[(&str, Uuid)], _cx: &mut Context<'_, Self>) {}

    /// Handles a committed write. `last_offset` is that of its last record.
    fn commit(&mut self, id: WriteId, write: Self::Write, last_offset: i64, cx: &mut Context<'_, Self>);

    /// Undoes a write that was not appended.
    fn undo(&mut self, id: WriteId, write: Self::Write, error: ErrorCode, cx: &mut Context<'_, Self>);

    /// Handles a write that is not committed in time. Its records are in the log and may be committed later, so the
    /// state stays. [`Context::write_mut`] returns its data.
    fn late(&mut self, _id: WriteId, _cx: &mut Context<'_, Self>) {}

    /// Answers all requests that the shard itself has parked.
    fn resign(&mut self, _error: ErrorCode, _cx: &mut Context<'_, Self>) {}

    /// Turns a response into an error because its records are not committed. `error` is that of the append.
    fn failed(response: Self::Response, error: ErrorCode) -> Self::Response;
}

/// Context of a decision: the time, the settings, the timers, and a way to append records and to respond.
#[derive(Debug)]
pub struct Context<'a, S: CoordinatorShard> {
    /// The current time.
    pub now: Now,
    /// The wall-clock time by which stored state expires. It is never stored itself.
    pub(crate) expiration_ms: i64,
    /// The settings.
    pub config: &'a S::Config,
    pub(crate) timers: &'a mut Timers<S::Timer>,
    pub(crate) writes: &'a mut WriteQueue<S::Write, S::Response>,
    pub(crate) out: &'a mut Effects<S>,
}

impl<S: CoordinatorShard> Context<'_, S> {
    /// Responds once all earlier writes are committed.
    pub fn reply(&mut self, token: Token, response: S::Response) {
        let deadline_ms = self.commit_deadline_ms();
        if let Some(response) = self.writes.park(token, response, deadline_ms) {
            self.reply_now(token, response);
        }
    }

    /// Responds at once.
    pub fn reply_now(&mut self, token: Token, response: S::Response) {
        self.out.push(Effect::Reply { token, response });
    }

    /// Asks the driver for an action.
    pub fn act(&mut self, action: S::Action) {
        self.out.push(Effect::Act(action));
    }

    /// Appends records in one batch. `producer` is set for records of its transaction.
    pub fn append(&mut self, producer: Option<Producer>, records: Vec<CoordinatorRecord>, write: S::Write) -> WriteId {
        let id = self.writes.push(write, self.commit_deadline_ms());
        self.out.push(Effect::Write { write: id, producer, records });
        id
    }

    /// Returns the data of an uncommitted write.
    pub fn write_mut(&mut self, id: WriteId) -> Option<&mut S::Write> {
        self.writes.get_mut(id)
    }

    fn commit_deadline_ms(&self) -> i64 {
        self.now.monotonic_ms.saturating_add(S::commit_timeout_ms(self.config))
    }

    /// Sets a timer to fire in `after_ms`.
    pub fn schedule(&mut self, timer: S::Timer, after_ms: i64) {
        self.timers.schedule(timer, self.now.monotonic_ms.saturating_add(after_ms));
    }

    /// Sets a timer to fire in `after_ms`, unless it is set already.
    pub fn schedule_if_absent(&mut self, timer: S::Timer, after_ms: i64) {
        self.timers.schedule_if_absent(timer, self.now.monotonic_ms.saturating_add(after_ms));
    }

    /// Makes a timer fire in `after_ms` if it is set to a later time.
    pub fn bring_forward(&mut self, timer: &S::Timer, after_ms: i64) {
        self.timers.bring_forward(timer, self.now.monotonic_ms.saturating_add(after_ms));
    }

    /// Cancels a timer.
    pub fn cancel(&mut self, timer: &S::Timer) {
        self.timers.cancel(timer);
    }
}

/// Maps an append error to the code that clients get (`GroupMetadataManager.appendGroupMetadataErrorToResponseError`).
pub(crate) fn write_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::NotEnoughReplicas | ErrorCode::RequestTimedOut => {
            ErrorCode::CoordinatorNotAvailable
        }
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize => {
            ErrorCode::UnknownServerError
        }
        other => other,
    }
}

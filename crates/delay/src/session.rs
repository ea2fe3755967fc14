//! [`Session`]: delivers the records of one partition, from taking it over until the first error.
//!
//! ```text
//!   read the clock ─> read the log to its end ─> deliver what was due at that time ─> pause ─┐
//!         ^──────────────────────────────────────────────────────────────────────────────────┘
//! ```
//! Because of this order, a cancellation that was acknowledged before the due time always takes effect.

use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Consumer, ConsumerConfig, ErrorCode, TopicPartition};
use ottla_env::log_limit::LogLimit;
use ottla_env::time::{self, Instant};
use ottla_env::watch;
use parking_lot::Mutex;

use crate::checkpoint::{Checkpoint, Counts, Differences, HEARTBEAT, LATE_DELIVERY_MS, Latest, Rules};
use crate::error::Error;
use crate::headers::{Interpretation, Request};
use crate::memory::Part;
use crate::output::Output;
use crate::schedule::{Arrival, Schedule};
use crate::target::Limits;
use crate::topics::{self, Names};
use crate::waiting_log::{Due, Identity, Route, WaitingLog};

/// Time between two rounds while records arrive or become due. It limits the rate of transactions.
const BUSY_INTERVAL_MS: i64 = 50;
/// Time between two checks for new records otherwise.
const IDLE_INTERVAL_MS: i64 = 200;
/// A checkpoint reports new records after at most this time.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const TRIM_INTERVAL: Duration = Duration::from_secs(300);
/// Limits of the records in one transaction. Between them, it is an eighth of the partition's memory.
const TRANSACTION_BYTES: (usize, usize) = (64 << 10, 4 << 20);
/// Limit of an error message in a checkpoint or a dead letter. Offset metadata has 4096 bytes by default.
const MAX_MESSAGE_CHARS: usize = 500;
const MISSING_KEY: &str = "The target is compacted, and rejects a record without a key (INVALID_RECORD).";

static LOSSES: LogLimit = LogLimit::new();

/// A partition that this process is assigned, shared by its worker and the service.
#[derive(Debug)]
pub(crate) struct Assignment {
    pub(crate) admin: Admin,
    pub(crate) names: Names,
    pub(crate) partition: TopicPartition,
    /// The name of this process in checkpoints.
    pub(crate) owner: String,
    pub(crate) memory: Part,
    pub(crate) stopping: watch::Sender<bool>,
    /// The state for metrics; `None` while another process owns the partition.
    pub(crate) report: Mutex<Option<Checkpoint>>,
}

/// What a session leaves to the next one, so that a temporary error does not require reading the log again.
#[derive(Debug, Default)]
pub(crate) struct Retained {
    pub(crate) schedule: Schedule,
    /// The log that the schedule was read from.
    identity: Option<Identity>,
    /// Whether the schedule has read a record that an earlier version interprets differently.
    differences: Differences,
    /// Whether a record has been too large without compression.
    pub(crate) compresses: bool,
    /// The last error, until a round has succeeded.
    pub(crate) failure: Option<String>,
    /// Whether several sessions have failed since the last successful round.
    pub(crate) is_failing: bool,
}

/// A round that could not read to the end of the log because of an open transaction.
#[derive(Debug, Clone, Copy)]
struct Blocked {
    end: i64,
    began_ms: i64,
}

pub(crate) struct Session<'a> {
    assignment: &'a Assignment,
    retained: &'a mut Retained,
    log: WaitingLog,
    output: Output,
    /// The last committed checkpoint, with what has been read since.
    checkpoint: Checkpoint,
    /// The counts of the last committed checkpoint.
    committed: Counts,
    interpretation: Interpretation,
    /// The oldest round whose end has not been reached. Records that were due since then may be unread.
    blocked: Option<Blocked>,
    limits: Limits,
    /// When to read the target's properties again; `None` without the permission.
    next_limits: Option<Instant>,
    warning: Option<String>,
    next_report: Option<Instant>,
    next_heartbeat: Instant,
    next_trim: Instant,
}

impl<'a> Session<'a> {
    /// Takes the partition over, and loads its checkpoint.
    pub(crate) async fn open(assignment: &'a Assignment, retained: &'a mut Retained) -> Result<Self, Error> {
        let Assignment { admin, names, partition, .. } = assignment;
        let warning = inspect(admin, names).await?;
        let log = WaitingLog::new(admin, partition.clone())?;
        let mut output = Output::take_over(admin.cluster(), names, partition.clone(), retained.compresses).await?;
        let mut checkpoint = load_checkpoint(assignment, &mut output).await?;
        tracing::debug!(%partition, owner = checkpoint.owner, read = checkpoint.read, "loaded the checkpoint");
        let committed = checkpoint.counts;
        let (log_start, end) = (log.offset(OffsetSpec::Earliest).await?, log.offset(OffsetSpec::Latest).await?);
        let (first_needed, lost) = (checkpoint.start, log_start.max(checkpoint.start).abs_diff(checkpoint.start));
        checkpoint.counts = checkpoint.counts.plus(Counts { lost, ..Counts::default() });
        if retained.identity == Some(log.identity) && retained.schedule.start() >= log_start {
            retained.schedule.remove_finished(&checkpoint.finished);
        } else {
            // If the log has lost its tail since the checkpoint, newer records can have offsets below `start`.
            let start = log.offset_at(checkpoint.complete_ms, checkpoint.start.min(end)).await?;
            (retained.schedule, retained.identity) = (Schedule::starting_at(start.max(log_start)), Some(log.identity));
            let Rules { default_delay_ms, max_delay_ms, .. } = checkpoint.rules;
            tracing::info!(event = "delay_started", %partition, start, end, default_delay_ms, max_delay_ms,
                "reading the waiting records");
        }
        (checkpoint.start, checkpoint.read) = (retained.schedule.start(), checkpoint.read.min(end));
        checkpoint.upgrade();
        let Checkpoint { rules, version_1_end, version_2_end, .. } = checkpoint;
        let interpretation = Interpretation { rules, version_1_end, version_2_end };
        checkpoint.owner.clone_from(&assignment.owner);
        let (next_heartbeat, next_trim, next_report) = (Instant::now() + HEARTBEAT, Instant::now(), None);
        let mut session = Self {
            assignment,
            retained,
            log,
            output,
            checkpoint,
            committed,
            interpretation,
            blocked: None,
            limits: Limits::default(),
            next_limits: Some(Instant::now()),
            warning,
            next_report,
            next_heartbeat,
            next_trim,
        };
        session.commit(&[]).await?;
        // Only the commit confirms that the checkpoint was the current one.
        if lost > 0 {
            log_loss(partition, first_needed, lost, "Retention or DeleteRecords removed offsets that were needed.");
        }
        Ok(session)
    }

    /// Delivers records until the assignment ends.
    pub(crate) async fn run(mut self) -> Result<(), Error> {
        while !self.is_stopping() {
            let (began, now_ms) = (Instant::now(), time::wall_clock_ms());
            let end = self.log.offset(OffsetSpec::Latest).await?;
            let has_read = self.catch_up(end).await?;
            let complete_ms = self.read_through_ms(Blocked { end, began_ms: now_ms });
            self.deliver_due(now_ms).await?;
            if self.is_stopping() || self.retained.schedule.rewind_if_exhausted(now_ms, &mut self.checkpoint.finished) {
                continue;
            }
            (self.checkpoint.complete_ms, self.retained.is_failing) = (complete_ms, false);
            if self.retained.failure.take().is_some() || has_read {
                self.next_report.get_or_insert(began + REPORT_INTERVAL);
            }
            *self.assignment.report.lock() = Some(self.checkpoint_after(&[]));
            self.maintain().await?;
            let limit = if has_read { BUSY_INTERVAL_MS } else { IDLE_INTERVAL_MS };
            let until_due = self.retained.schedule.next_due_ms(0).map_or(limit, |due_ms| due_ms.saturating_sub(now_ms));
            time::sleep_until(began + Duration::from_millis(until_due.clamp(BUSY_INTERVAL_MS, limit) as u64)).await;
        }
        Ok(())
    }

    /// Returns a time before which all appended records have been read.
    fn read_through_ms(&mut self, round: Blocked) -> i64 {
        let position = self.retained.schedule.position;
        let reached = self.blocked.take_if(|blocked| position >= blocked.end);
        if position >= round.end {
            return round.began_ms;
        }
        self.blocked.get_or_insert(round);
        reached.map_or(self.checkpoint.complete_ms, |reached| reached.began_ms)
    }

    fn open_transaction(&self) -> String {
        let (partition, offset) = (&self.assignment.partition, self.retained.schedule.position);
        format!("waiting for an open transaction in {partition} at offset {offset}")
    }

    fn is_stopping(&self) -> bool {
        *self.assignment.stopping.borrow()
    }

    /// Reads up to the high watermark, or up to an open transaction if no cancellation can be hidden behind it.
    /// Returns whether there was anything to read.
    async fn catch_up(&mut self, end: i64) -> Result<bool, Error> {
        let first = self.retained.schedule.position;
        if end < first {
            return Err(Error::LogChanged);
        }
        let mut advanced = Instant::now();
        loop {
            let max_bytes = self.assignment.memory.update(self.retained.schedule.bytes());
            self.retained.schedule.shrink_to(max_bytes);
            let position = self.retained.schedule.position;
            if position >= end || self.is_stopping() {
                return Ok(position > first);
            }
            self.read(end, max_bytes).await?;
            if self.retained.schedule.position > position {
                advanced = Instant::now();
            } else if !self.retained.schedule.is_cancelable() {
                return Ok(position > first);
            } else if advanced.elapsed() > HEARTBEAT {
                self.retained.failure = Some(self.open_transaction());
            }
            self.maintain().await?;
        }
    }

    /// Adds the records of one fetch to the schedule.
    async fn read(&mut self, end: i64, max_bytes: usize) -> Result<(), Error> {
        let Checkpoint { read, finished, counts, .. } = &mut self.checkpoint;
        let (position, schedule) = (self.retained.schedule.position, &mut self.retained.schedule);
        let apply = |arrival: Arrival, differences: Differences| {
            self.retained.differences.include(differences);
            if arrival.offset < schedule.position {
                return;
            }
            let is_new = u64::from(arrival.offset >= *read);
            if schedule.apply(&arrival, finished, max_bytes) {
                counts.canceled = counts.canceled.saturating_add(is_new);
            } else if matches!(arrival.request, Request::Cancel(_)) && schedule.overflow() == 0 {
                counts.unmatched_cancellations = counts.unmatched_cancellations.saturating_add(is_new);
            }
        };
        let next = self.log.scan(position..end, &self.interpretation, apply).await?;
        schedule.position = schedule.position.max(next);
        *read = schedule.position.max(*read);
        Ok(())
    }

    async fn deliver_due(&mut self, now_ms: i64) -> Result<(), Error> {
        let (min_bytes, max_bytes) = TRANSACTION_BYTES;
        let max_bytes = (self.assignment.memory.entitlement() / 8).clamp(min_bytes, max_bytes);
        while !self.is_stopping() {
            // The clock may have been set back since the round began.
            let clock_ms = time::wall_clock_ms();
            let slots = self.retained.schedule.due(now_ms.min(clock_ms), max_bytes);
            if slots.is_empty() {
                break;
            }
            let mut records = self.log.load(&slots, &self.interpretation, clock_ms).await?;
            self.check_limits(&mut records).await?;
            self.deliver(&mut records).await?;
        }
        Ok(())
    }

    /// Updates the target's limits, and diverts the records that it is certain to reject.
    async fn check_limits(&mut self, records: &mut [Due]) -> Result<(), Error> {
        let lacks_key = |due: &Due| matches!(due.route, Route::Target) && due.record.key.is_none();
        // An outdated cleanup policy must not cause a dead letter.
        let would_divert = self.limits.requires_key && records.iter().any(lacks_key);
        if self.next_limits.is_some_and(|at| would_divert || Instant::now() >= at) {
            let Assignment { admin, names, .. } = self.assignment;
            (self.limits, self.next_limits) = match topics::properties(admin, &names.target).await {
                Ok(properties) => (Limits::of(&properties), Some(Instant::now() + HEARTBEAT)),
                Err(Error::Client(error)) if error.is_unsupported_or_denied() => (Limits::default(), None),
                Err(error) => return Err(error),
            };
        }
        for due in records.iter_mut().filter(|due| self.limits.requires_key && lacks_key(due)) {
            due.route = Route::DeadLetter(MISSING_KEY.to_owned());
        }
        Ok(())
    }

    /// A broker rejects whole batches, so a rejected transaction is halved until it contains only the cause.
    async fn deliver(&mut self, mut records: &mut [Due]) -> Result<(), Error> {
        let mut count = records.len();
        while !records.is_empty() && !self.is_stopping() {
            let size = |due: &Due| if matches!(due.route, Route::Target) { due.size } else { 0 };
            let len = self.limits.transaction_len(records.iter().take(count).map(size));
            let attempt = records.split_at_mut(len).0;
            match (self.commit(attempt).await?, attempt) {
                (None, _) => (records, count) = (records.split_at_mut(len).1, count.saturating_mul(2)),
                (Some(rejection), _)
                    if rejection.code() == Some(ErrorCode::MessageTooLarge) && !self.retained.compresses =>
                {
                    return Err(Error::CompressionRequired);
                }
                (Some(rejection), [only]) => only.route = after_rejection(&only.route, &rejection),
                (Some(_), _) => count = len / 2,
            }
            self.maintain().await?;
        }
        Ok(())
    }

    /// Commits the first records of the schedule, or only a checkpoint. Returns a rejection as [`Output::commit`] does.
    async fn commit(&mut self, records: &[Due]) -> Result<Option<ottla_client::Error>, Error> {
        self.log.check_identity()?;
        if records.iter().any(|due| matches!(due.route, Route::DeadLetter(_) | Route::Reference(_))) {
            ensure_dead_letter_topic(&self.assignment.admin, &self.assignment.names).await?;
        }
        let checkpoint = self.checkpoint_after(records);
        if let Some(rejection) = self.output.commit(records, &checkpoint).await? {
            return Ok(Some(rejection));
        }
        for Due { slot, route, .. } in records {
            self.retained.schedule.remove_through(*slot);
            if let Route::Lost(reason) = route {
                log_loss(&self.assignment.partition, slot.offset, 1, reason);
            }
        }
        *self.assignment.report.lock() = Some(checkpoint.clone());
        self.committed = checkpoint.counts;
        (self.checkpoint, self.next_report) = (checkpoint, None);
        Ok(None)
    }

    /// The state after the first records of the schedule have been written.
    fn checkpoint_after(&self, records: &[Due]) -> Checkpoint {
        let (mut next, schedule) = (self.checkpoint.clone(), &self.retained.schedule);
        next.raise_version(self.retained.differences);
        let (mut added, now_ms) = (Counts::default(), time::wall_clock_ms());
        for due in records {
            match due.route {
                Route::Target => {
                    added.delivered += 1;
                    added.late_deliveries += u64::from(now_ms.saturating_sub(due.slot.due_ms) > LATE_DELIVERY_MS);
                }
                Route::DeadLetter(_) | Route::Reference(_) => added.dead_letters += 1,
                Route::Lost(_) => added.lost += 1,
            }
        }
        if let Some(last) = records.last() {
            next.finished.add(schedule.position, last.slot);
            if self.blocked.is_none() {
                next.complete_ms = next.complete_ms.max(last.slot.due_ms);
            }
        }
        // While the schedule is being rebuilt, the previous numbers are more accurate.
        if schedule.position >= next.read {
            (next.waiting, next.overflow) = (schedule.waiting() - records.len() as u64, schedule.overflow());
            (next.read, next.next_due_ms) = (schedule.position, schedule.next_due_ms(records.len()));
        }
        let blocked = self.blocked.filter(|blocked| now_ms - blocked.began_ms > HEARTBEAT.as_millis() as i64);
        let transaction = blocked.map(|_| self.open_transaction());
        next.problem =
            self.retained.failure.as_deref().or(transaction.as_deref()).or(self.warning.as_deref()).map(shorten);
        next.is_failing = self.retained.is_failing && records.is_empty();
        (next.counts, next.updated_ms) = (next.counts.plus(added), now_ms);
        next.latest = next.latest.merge(Latest::of_change(self.committed, next.counts, now_ms));
        next
    }

    /// Performs the periodic work that is due.
    async fn maintain(&mut self) -> Result<(), Error> {
        let now = Instant::now();
        if now >= self.next_heartbeat {
            let Assignment { admin, names, partition, .. } = self.assignment;
            self.warning = inspect(admin, names).await?;
            if partition.partition == 0 {
                let offsets = admin.group_offsets(&names.group).await?;
                let has_checkpoint =
                    |number: &i32| offsets.contains_key(&TopicPartition::new(&*partition.topic, *number));
                self.checkpoint.partitions = self.checkpoint.partitions.max((0..).take_while(has_checkpoint).count());
            }
            self.checkpoint.start = self.retained.schedule.start();
            self.commit(&[]).await?;
            self.next_heartbeat = Instant::now() + HEARTBEAT;
            if now >= self.next_trim
                && let Err(error) = self.trim().await
            {
                tracing::warn!(partition = %self.assignment.partition, %error, "cannot delete delivered records");
            }
        } else if self.next_report.is_some_and(|at| now >= at) {
            self.commit(&[]).await?;
        }
        Ok(())
    }

    /// Deletes old records that the committed checkpoint does not need. Newer ones remain for links and backups.
    async fn trim(&mut self) -> Result<(), Error> {
        let retention_ms = self.checkpoint.rules.retention_ms;
        self.next_trim = Instant::now() + TRIM_INTERVAL.min(Duration::from_millis(retention_ms.unsigned_abs()));
        let cutoff_ms = time::wall_clock_ms().saturating_sub(retention_ms);
        self.log.delete_before(self.log.offset_at(cutoff_ms, self.checkpoint.start).await?).await
    }
}

/// Refreshes the metadata. Returns a warning about the properties of the waiting topic.
async fn inspect(admin: &Admin, names: &Names) -> Result<Option<String>, Error> {
    topics::require(admin, &names.waiting).await?;
    admin.cluster().use_topic(&names.waiting);
    admin.cluster().refresh(Topics::Used, false).await?;
    let properties = topics::properties(admin, &names.waiting).await?;
    if properties.get(ottla_protocol::mirror::OWNER).is_some_and(|owner| !owner.is_empty()) {
        return Err(Error::Invalid(format!("{} is a mirror topic: its source delivers the records", names.waiting)));
    }
    Ok(topics::misconfiguration(names, &properties))
}

async fn load_checkpoint(assignment: &Assignment, output: &mut Output) -> Result<Checkpoint, Error> {
    let Assignment { admin, names, partition, .. } = assignment;
    let (client, group_id) = (admin.cluster().config().clone(), Some(names.group.clone()));
    let config = ConsumerConfig { client, group_id, enable_auto_commit: false, ..ConsumerConfig::default() };
    // Unlike the admin client, a consumer waits until the coordinator has applied the previous owner's transaction.
    let mut consumer = Consumer::with_cluster(config, admin.cluster().clone());
    let mut committed = consumer.committed(std::slice::from_ref(partition)).await?;
    if committed.is_empty() {
        committed = admin.group_offsets(&names.group).await?;
    }
    Checkpoint::find(output.unconfirmed.insert(committed), names, partition.partition)
}

/// A deleted dead-letter topic must not let one invalid record block its partition.
async fn ensure_dead_letter_topic(admin: &Admin, names: &Names) -> Result<(), Error> {
    if topics::find(admin, &names.dead_letters).await?.is_none() {
        let waiting = topics::require(admin, &names.waiting).await?;
        topics::create_dead_letters(admin, names, &waiting).await?;
    }
    Ok(())
}

fn after_rejection(route: &Route, rejection: &ottla_client::Error) -> Route {
    match route {
        Route::Target => Route::DeadLetter(shorten(&format!("The target rejected the record: {rejection}"))),
        Route::DeadLetter(reason) => Route::Reference(reason.clone()),
        Route::Reference(_) | Route::Lost(_) => Route::Lost(format!("Its dead letter was rejected: {rejection}")),
    }
}

fn shorten(message: &str) -> String {
    message.chars().take(MAX_MESSAGE_CHARS).collect()
}

fn log_loss(partition: &TopicPartition, offset: i64, at_most: u64, reason: &str) {
    if let Some(suppressed) = LOSSES.allow("lost") {
        tracing::error!(event = "delayed_records_lost", %partition, offset, at_most, reason, suppressed,
            "delayed records will not be delivered");
    }
}

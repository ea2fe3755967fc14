//! The task of an assigned partition: opens a session, and retries or stands by after an error.
//!
//! Several processes may be assigned the same partition. The one that started last fences the others, which stand by
//! until its checkpoints stop or report repeated failures. Only the fencing matters for correctness.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ErrorCode;
use ottla_client::backoff::Backoff;
use ottla_env::time::{self, Instant};
use ottla_env::{random, task};

use crate::checkpoint::{Checkpoint, HEARTBEAT, OWNER_TIMEOUT, Rules};
use crate::error::Error;
use crate::session::{Assignment, Retained, Session};

/// The first pause after an error. A new owner needs it to commit its first checkpoint.
const MIN_BACKOFF: Duration = Duration::from_millis(250);
/// After this many failed attempts, a process stops fencing an owner that still works, and lets others take over.
const TAKEOVER_ATTEMPTS: u32 = 4;
/// Time to finish the current transaction. An abandoned one blocks the target's `read_committed` consumers.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until the assignment ends.
pub(crate) async fn run(assignment: Arc<Assignment>) {
    supervise(&assignment, |failure| work_until_stopped(Arc::clone(&assignment), failure)).await;
}

/// Restarts the work after a panic, and passes it the message. It recovers from the checkpoint, as after a crash.
async fn supervise<F>(assignment: &Assignment, mut start: impl FnMut(Option<String>) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let (mut failure, mut backoff) = (None, Backoff::new(MIN_BACKOFF, OWNER_TIMEOUT));
    while let Err(error @ task::JoinError::Panicked(..)) = task::spawn("delay worker", start(failure)).await {
        tracing::error!(event = "delay_failed", partition = %assignment.partition, %error,
            "restarting delayed delivery after a panic");
        failure = Some(error.to_string());
        let unknown = || Checkpoint::new(Rules::default(), time::wall_clock_ms());
        assignment.report.lock().get_or_insert_with(unknown).problem.clone_from(&failure);
        if time::timeout(backoff.next(random::next_u64()), stopping(assignment)).await.is_ok() {
            return;
        }
    }
}

async fn work_until_stopped(assignment: Arc<Assignment>, failure: Option<String>) {
    let mut work = pin!(work(&assignment, failure));
    tokio::select! {
        biased;
        () = &mut work => {}
        () = stopping(&assignment) => time::timeout(STOP_TIMEOUT, work).await.unwrap_or(()),
    }
}

async fn stopping(assignment: &Assignment) {
    // The assignment holds the sender, so this cannot fail.
    let _ = assignment.stopping.subscribe().wait_for(|is_stopping| *is_stopping).await;
}

async fn work(assignment: &Assignment, failure: Option<String>) {
    let (mut retained, mut backoff) = (Retained::default(), Backoff::new(MIN_BACKOFF, HEARTBEAT));
    retained.failure = failure;
    let (partition, mut has_owned) = (&assignment.partition, false);
    loop {
        // The lag grows from here if no session opens.
        assignment.report.lock().get_or_insert_with(|| Checkpoint::new(Rules::default(), time::wall_clock_ms()));
        let outcome = match Session::open(assignment, &mut retained).await {
            Ok(session) => {
                has_owned = true;
                session.run().await
            }
            Err(error) => Err(error),
        };
        let error = match outcome {
            Ok(()) => return,
            Err(Error::CompressionRequired) => {
                retained.compresses = true;
                continue;
            }
            Err(error) => error,
        };
        let failure = describe(&error, &assignment.owner);
        if retained.failure.is_none() {
            backoff.reset();
        }
        let standing_by = async {
            time::sleep(backoff.next(random::next_u64())).await;
            (has_owned || backoff.attempts() > TAKEOVER_ATTEMPTS)
                && stand_by(assignment, &mut retained, has_owned).await
        };
        let was_replaced = tokio::select! {
            biased;
            () = stopping(assignment) => return,
            was_replaced = standing_by => was_replaced,
        };
        if was_replaced {
            has_owned = false;
            continue;
        }
        if retained.failure.as_ref() != Some(&failure) {
            tracing::warn!(event = "delay_failed", %partition, %error, "cannot deliver delayed records; retrying");
        }
        if matches!(error, Error::LogChanged | Error::NoCheckpoint(_)) {
            retained = Retained::default();
        }
        if let Some(report) = assignment.report.lock().as_mut() {
            report.problem = Some(failure.clone());
        }
        (retained.failure, retained.is_failing) = (Some(failure), backoff.attempts() > TAKEOVER_ATTEMPTS);
    }
}

/// The problem that checkpoints report for an error.
fn describe(error: &Error, owner: &str) -> String {
    match error {
        Error::Client(error) if error.code() == Some(ErrorCode::InvalidTimestamp) => format!(
            "the time of delivery was rejected (INVALID_TIMESTAMP), so records wait: compare the clock of {owner} with \
             those of the brokers, and check the target's message.timestamp.* properties"
        ),
        error => error.to_string(),
    }
}

/// Waits while another process commits checkpoints. Returns false at once if none has taken over.
async fn stand_by(assignment: &Assignment, retained: &mut Retained, was_fenced: bool) -> bool {
    let Some(mut last) = foreign_checkpoint(assignment).await else { return false };
    *retained = Retained::default();
    assignment.memory.update(0);
    // Without being fenced, this process cannot tell whether the owner is alive, and keeps reporting its own failure.
    if was_fenced {
        stop_reporting(assignment, &last.owner);
    }
    let mut changed = Instant::now();
    while changed.elapsed() < OWNER_TIMEOUT {
        time::sleep(HEARTBEAT / 2).await;
        let shows_work = |checkpoint: &Checkpoint| *checkpoint != last && !checkpoint.is_failing;
        if let Some(newer) = foreign_checkpoint(assignment).await.filter(shows_work) {
            stop_reporting(assignment, &newer.owner);
            (last, changed) = (newer, Instant::now());
        }
    }
    true
}

fn stop_reporting(assignment: &Assignment, owner: &str) {
    if assignment.report.lock().take().is_some() {
        tracing::info!(partition = %assignment.partition, owner, "another process delivers; standing by");
    }
}

async fn foreign_checkpoint(assignment: &Assignment) -> Option<Checkpoint> {
    let offsets = assignment.admin.group_offsets(&assignment.names.group).await.ok()?;
    let checkpoint = Checkpoint::decode(offsets.get(&assignment.partition), &assignment.names).ok()?;
    (!checkpoint.owner.is_empty() && checkpoint.owner != assignment.owner).then_some(checkpoint)
}

#[cfg(test)]
mod tests {
    use ottla_client::{Admin, ClientConfig, Cluster, TopicPartition};

    use super::*;
    use crate::memory::Memory;
    use crate::topics::Names;

    #[test]
    fn a_panic_is_reported_and_the_work_restarts() {
        let assignment = Assignment {
            admin: Admin::with_cluster(Cluster::lazy(&ClientConfig::default()).unwrap()),
            names: Names::of("orders").unwrap(),
            partition: TopicPartition::new("orders.later", 0),
            owner: String::new(),
            memory: Memory::new(1024).part(),
            stopping: ottla_env::watch::Sender::new(false),
            report: parking_lot::Mutex::default(),
        };
        let mut starts = 0;
        task::Runtime::new(1).unwrap().block_on(supervise(&assignment, |failure| {
            starts += 1;
            async move { assert!(failure.is_some(), "a bug") }
        }));
        assert_eq!(starts, 2);
        assert!(assignment.report.into_inner().unwrap().problem.unwrap().contains("a bug"));
    }
}

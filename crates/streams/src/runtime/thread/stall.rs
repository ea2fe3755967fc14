//! [`Waiter`]: keeps a thread responsive while it waits for a write or a commit.

use std::pin::Pin;
use std::time::Duration;

use ottla_client::streams_group::Member;
use ottla_client::{Error, Producer};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use tokio::sync::mpsc;

use super::{Query, REPORT_INTERVAL, StreamThread};
use crate::runtime::application::Application;
use crate::runtime::collector::Collector;
use crate::runtime::tasks::Tasks;

/// A thread reports a wait after this time if it knows the cause.
const REPORT_FAILING: Duration = Duration::from_secs(3);
/// A thread reports any wait after this time.
const REPORT_SILENT: Duration = Duration::from_secs(10);
/// A stopping thread abandons a wait of this length if the producer has seen an error, or has no lease.
const STOP_FAILING: Duration = Duration::from_secs(10);
/// A stopping thread abandons any wait of this length.
const STOP_SILENT: Duration = Duration::from_secs(25);

/// The effect of long waits on a thread.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Stall {
    #[default]
    None,
    /// The thread has reported a wait since its last regular report.
    Reported,
    /// The thread stops without a commit, and discards its unwritten records.
    Abandoned,
}

/// The parts of a thread that stay in use during a wait.
pub(super) struct Waiter<'a> {
    application: &'a Application,
    number: usize,
    member: &'a Member,
    producer: Producer,
    queries: &'a mut mpsc::Receiver<Query>,
    tasks: &'a mut Tasks,
    stall: &'a mut Stall,
    /// What the thread waits for, if not for its producer.
    cause: Option<&'static str>,
}

impl StreamThread {
    pub(super) fn waiter(&mut self) -> (Waiter<'_>, &mut Collector) {
        let Self { application, number, member, collector, queries, tasks, stall, .. } = self;
        let producer = collector.producer().clone();
        (Waiter { application, number: *number, member, producer, queries, tasks, stall, cause: None }, collector)
    }
}

impl Waiter<'_> {
    pub(super) fn with_cause(self, cause: &'static str) -> Self {
        Self { cause: Some(cause), ..self }
    }

    /// Awaits `work`. If that takes long, answers queries and reports the cause.
    ///
    /// # Errors
    /// Those of `work`, and a timeout when the application stops during a long wait.
    pub(super) async fn wait<T>(
        &mut self,
        mut work: Pin<&mut impl Future<Output = Result<T, Error>>>,
    ) -> Result<T, Error> {
        let began = Instant::now();
        if let Ok(outcome) = time::timeout(REPORT_INTERVAL, work.as_mut()).await {
            return outcome;
        }
        loop {
            self.check(began.elapsed())?;
            // Without its membership, the thread may have stores that another one has advanced.
            let is_member = self.member.group_metadata().is_ok();
            tokio::select! {
                biased;
                outcome = work.as_mut() => return outcome,
                Some(query) = self.queries.recv(), if is_member => {
                    let tasks = &*self.tasks;
                    task::blocking_here(|| query(tasks));
                }
                () = time::sleep(REPORT_INTERVAL) => {}
            }
        }
    }

    fn check(&mut self, waited: Duration) -> Result<(), Error> {
        let failure = self.producer.last_failure();
        let limit = if failure.is_some() || self.producer.lacks_lease() { STOP_FAILING } else { STOP_SILENT };
        if *self.stall == Stall::Abandoned || waited >= limit && self.application.orders().stops {
            *self.stall = Stall::Abandoned;
            let what = "writing before the shutdown".to_owned();
            return Err(Error::Timeout { what, after: waited, last: failure.map(Box::new) });
        }
        let cause = match (failure, self.cause) {
            (_, Some(cause)) if waited >= REPORT_FAILING => cause.to_owned(),
            (Some(failure), _) if waited >= REPORT_FAILING => format!("records cannot be written: {failure}"),
            (None, _) if waited >= REPORT_SILENT => "the brokers have not completed a write or a commit".to_owned(),
            _ => return Ok(()),
        };
        if std::mem::replace(self.stall, Stall::Reported) == Stall::None {
            let application = &self.application.config.application_id;
            tracing::warn!(application, thread = self.number, cause, "the thread is waiting for the brokers");
        }
        self.application.threads.lock().entry(self.number).or_default().blocked = Some(cause);
        Ok(())
    }
}

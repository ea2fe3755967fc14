//! [`TaskAdapter`]: a built-in [`Sink`] as a [`SinkTask`], for programs that call `Plugin::sink_task`.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::connector::{Errant, Guard, Offsets, Origin, SinkRecord, SinkTask};
use ottla_connect_api::sink::{Sink, SinkBatch, SinkContext, SinkError, SinkResult};
use ottla_connect_api::{DataError, Health, Work};

pub(crate) fn adapt(sink: Box<dyn Sink>) -> Box<dyn SinkTask> {
    Box::new(TaskAdapter {
        sink,
        context: SinkContext::default(),
        is_open: false,
        origins: Vec::new(),
        rejected: Vec::new(),
        pending: 0,
        rewind: Offsets::new(),
        is_permanent: false,
    })
}

/// Collects the arguments of a call before it, and keeps its outcome until the caller asks for the parts.
#[derive(Debug)]
struct TaskAdapter {
    sink: Box<dyn Sink>,
    context: SinkContext,
    is_open: bool,
    origins: Vec<Origin>,
    rejected: Vec<Errant>,
    pending: usize,
    rewind: Offsets,
    is_permanent: bool,
}

impl TaskAdapter {
    /// The context is complete only when the first work begins.
    fn opened(&mut self) -> &mut dyn Sink {
        if !std::mem::replace(&mut self.is_open, true) {
            self.sink.open(&mut self.context);
        }
        &mut *self.sink
    }

    fn keep(&mut self, outcome: SinkResult) -> Result<(), DataError> {
        self.is_permanent = outcome.as_ref().is_err_and(|error| !error.is_retriable());
        let progress = outcome.map_err(cause)?;
        self.rejected.extend(progress.rejected);
        self.pending = progress.pending;
        self.rewind.extend(progress.rewind);
        Ok(())
    }
}

fn cause(error: SinkError) -> DataError {
    error.cause().clone()
}

impl SinkTask for TaskAdapter {
    fn guard(&mut self, guard: Arc<dyn Guard>) {
        self.context.guard = Some(guard);
    }

    fn health(&self) -> Health {
        self.context.health.clone()
    }

    fn max_poll_interval(&mut self, interval: Duration) {
        self.context.max_poll_interval = interval;
    }

    fn origins(&mut self, origins: Vec<Origin>) {
        self.origins = origins;
    }

    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Result<(), DataError>> {
        let mut batch = SinkBatch::new(records);
        batch.origins = std::mem::take(&mut self.origins);
        // Their places refer to an earlier batch.
        self.rejected.clear();
        Box::pin(async move {
            let outcome = self.opened().put(batch).await;
            self.keep(outcome)
        })
    }

    fn errant(&mut self) -> Vec<Errant> {
        std::mem::take(&mut self.rejected)
    }

    fn unjudged(&self) -> usize {
        self.pending
    }

    fn rewound(&mut self) -> Offsets {
        std::mem::take(&mut self.rewind)
    }

    fn patience(&self) -> Option<Duration> {
        self.sink.idle_timeout()
    }

    fn flush(&mut self) -> Work<'_, Result<(), DataError>> {
        Box::pin(async move {
            let outcome = self.opened().flush().await;
            self.keep(outcome)
        })
    }

    fn offsets(&self) -> Option<Offsets> {
        self.sink.offsets()
    }

    fn needs_group_offset(&self, topic: &str, partition: i32) -> bool {
        self.sink.needs_group_offset(topic, partition)
    }

    /// The built-in sinks treat the offsets that they request like those that they commit.
    fn group_offsets(&mut self, offsets: Offsets) -> Work<'_, Result<(), DataError>> {
        Box::pin(async move { self.opened().committed(offsets).await.map_err(cause) })
    }

    fn wants_commit(&self) -> bool {
        self.sink.wants_commit()
    }

    fn committed(&mut self) -> Work<'_, Result<(), DataError>> {
        Box::pin(async move {
            let outcome = self.opened().finish_commit().await;
            self.keep(outcome)
        })
    }

    fn needs_user(&self) -> bool {
        self.is_permanent
    }

    fn finish_topic<'a>(&'a mut self, topic: &'a str) -> Work<'a, Result<(), DataError>> {
        Box::pin(async move { self.opened().finish_topic(topic).await.map_err(cause) })
    }

    fn close<'a>(&'a mut self, partitions: &'a [(String, i32)]) -> Work<'a, ()> {
        self.opened().close(partitions)
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Config;
    use ottla_connect_api::connector::Direction;
    use ottla_connect_api::sink::Progress;
    use ottla_env::task::Runtime;

    use super::*;
    use crate::login::NamedOnly;

    /// Fails permanently for a batch without origins, and temporarily in each flush.
    #[derive(Debug)]
    struct Stub;

    fn progress() -> Progress {
        let rejected = vec![Errant { place: 1, cause: DataError::new("invalid") }];
        Progress::default().with_rejected(rejected).with_pending(2).with_rewind([(("t".to_owned(), 0), 3)].into())
    }

    impl Sink for Stub {
        fn open(&mut self, context: &mut SinkContext) {
            assert!(context.guard.is_some() && context.max_poll_interval == Duration::from_secs(1));
            context.health.blocked("opened");
        }

        fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
            let error = SinkError::Permanent(DataError::new("no origins"));
            Box::pin(std::future::ready(if batch.origins.is_empty() { Err(error) } else { Ok(progress()) }))
        }

        fn flush(&mut self) -> Work<'_, SinkResult> {
            Box::pin(async { Err(SinkError::Retriable(DataError::new("busy"))) })
        }
    }

    #[test]
    fn arguments_reach_the_sink_and_its_outcome_is_returned_in_parts() {
        Runtime::new(1).unwrap().block_on(async {
            let mut task = adapt(Box::new(Stub));
            task.guard(Arc::new(NamedOnly));
            task.max_poll_interval(Duration::from_secs(1));
            let health = task.health();
            task.origins(vec![Origin { topic: "t".into(), topic_id: None, records: 0 }]);
            task.put(Vec::new()).await.unwrap();
            assert!(health.outage().is_some());
            assert_eq!((task.errant(), task.unjudged(), task.rewound()), (progress().rejected, 2, progress().rewind));
            assert!(task.errant().is_empty() && task.rewound().is_empty(), "each is returned once");
            assert_eq!((task.put(Vec::new()).await, task.needs_user()), (Err(DataError::new("no origins")), true));
            assert_eq!((task.flush().await, task.needs_user()), (Err(DataError::new("busy")), false));
        });
    }

    #[test]
    fn every_built_in_sink_defines_sink_task() {
        Runtime::new(1).unwrap().block_on(async {
            for plugin in crate::ALL.iter().filter(|plugin| plugin.direction() == Direction::Sink) {
                // The default of `sink_task` has an error of its own.
                assert_eq!(
                    plugin.sink_task(Config::default()).err(),
                    plugin.sink(Config::default()).err(),
                    "{plugin:?}"
                );
            }
        });
    }
}

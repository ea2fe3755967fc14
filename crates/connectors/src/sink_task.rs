//! [`TaskAdapter`]: a built-in [`Sink`] as a [`SinkTask`], for programs that call `Plugin::sink_task`.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::connector::{Errant, Guard, Offsets, Origin, SinkRecord, SinkTask};
use ottla_connect_api::sink::{Sink, SinkBatch, SinkContext, SinkError, SinkResult};
use ottla_connect_api::{DataError, Health, Work};

pub(crate) fn adapt(sink: Box<dyn Sink>) -> Box<dyn SinkTask> {
    Box::new(TaskAdapter::new(sink))
}

/// Collects the arguments of a call before it, and keeps its outcome until the caller asks for the parts.
#[derive(Debug)]
pub(crate) struct TaskAdapter<S: ?Sized> {
    sink: Box<S>,
    context: SinkContext,
    is_open: bool,
    origins: Vec<Origin>,
    rejected: Vec<Errant>,
    pending: usize,
    rewind: Offsets,
    is_permanent: bool,
}

impl<S: Sink + ?Sized> TaskAdapter<S> {
    pub(crate) fn new(sink: Box<S>) -> Self {
        Self {
            sink,
            context: SinkContext::default(),
            is_open: false,
            origins: Vec::new(),
            rejected: Vec::new(),
            pending: 0,
            rewind: Offsets::new(),
            is_permanent: false,
        }
    }

    /// The context is complete only when the first work begins.
    fn opened(&mut self) -> &mut S {
        if !std::mem::replace(&mut self.is_open, true) {
            self.sink.open(&mut self.context);
        }
        &mut self.sink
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

impl<S: Sink + ?Sized> SinkTask for TaskAdapter<S> {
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

/// Lets tests inspect the sink.
#[cfg(test)]
impl<S> std::ops::Deref for TaskAdapter<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.sink
    }
}

#[cfg(test)]
impl<S> std::ops::DerefMut for TaskAdapter<S> {
    fn deref_mut(&mut self) -> &mut S {
        &mut self.sink
    }
}

//! [`Adapter`]: runs a [`SinkTask`] as a [`Sink`].

use std::time::Duration;

use super::{Progress, Sink, SinkBatch, SinkContext, SinkError, SinkResult};
use crate::Work;
use crate::connector::{Offsets, SinkTask};

/// Calls the methods of a [`SinkTask`] in the order that its documentation specifies.
#[derive(Debug)]
pub(crate) struct Adapter(pub(crate) Box<dyn SinkTask>);

impl Adapter {
    fn progress(&mut self) -> Progress {
        // `errant` can change the result of `unjudged`.
        let rejected = self.0.errant();
        let pending = self.0.unjudged();
        Progress { rejected, pending, rewind: self.0.rewound() }
    }
}

impl Sink for Adapter {
    fn open(&mut self, context: &mut SinkContext) {
        if let Some(guard) = context.guard.clone() {
            self.0.guard(guard);
        }
        self.0.max_poll_interval(context.max_poll_interval);
        context.health = self.0.health();
    }

    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        let SinkBatch { records, origins, group_offsets } = batch;
        Box::pin(async move {
            if !group_offsets.is_empty() {
                self.0.group_offsets(group_offsets).await?;
            }
            self.0.origins(origins);
            let outcome = self.0.put(records).await;
            match outcome {
                Ok(()) => Ok(self.progress()),
                Err(cause) if self.0.needs_user() => Err(SinkError::Permanent(cause)),
                Err(cause) => Err(SinkError::Retriable(cause)),
            }
        })
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async move {
            self.0.flush().await?;
            Ok(self.progress())
        })
    }

    fn idle_timeout(&self) -> Option<Duration> {
        self.0.patience()
    }

    fn offsets(&self) -> Option<Offsets> {
        self.0.offsets()
    }

    fn needs_group_offset(&self, topic: &str, partition: i32) -> bool {
        self.0.needs_group_offset(topic, partition)
    }

    fn committed(&mut self, offsets: Offsets) -> Work<'_, Result<(), SinkError>> {
        Box::pin(async move { self.0.group_offsets(offsets).await.map_err(SinkError::Retriable) })
    }

    fn wants_commit(&self) -> bool {
        self.0.wants_commit()
    }

    fn finish_commit(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async move {
            self.0.committed().await?;
            Ok(self.progress())
        })
    }

    fn finish_topic<'a>(&'a mut self, topic: &'a str) -> Work<'a, Result<(), SinkError>> {
        Box::pin(async move { self.0.finish_topic(topic).await.map_err(SinkError::Retriable) })
    }

    fn close<'a>(&'a mut self, partitions: &'a [(String, i32)]) -> Work<'a, ()> {
        self.0.close(partitions)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_env::task::Runtime;
    use parking_lot::Mutex;

    use super::*;
    use crate::connector::{Errant, Origin, SinkRecord};
    use crate::{DataError, Health};

    /// Records its calls. With `needs_user`, each put fails.
    #[derive(Debug, Default)]
    struct Recorder {
        calls: Arc<Mutex<Vec<&'static str>>>,
        health: Health,
        needs_user: Option<bool>,
    }

    impl Recorder {
        fn call(&self, name: &'static str) -> Work<'static, Result<(), DataError>> {
            self.calls.lock().push(name);
            let fails = name == "put" && self.needs_user.is_some();
            Box::pin(async move { if fails { Err(DataError::new("down")) } else { Ok(()) } })
        }
    }

    impl SinkTask for Recorder {
        fn health(&self) -> Health {
            self.health.clone()
        }

        fn max_poll_interval(&mut self, _: Duration) {
            self.calls.lock().push("max_poll_interval");
        }

        fn origins(&mut self, _: Vec<Origin>) {
            self.calls.lock().push("origins");
        }

        fn put(&mut self, _: Vec<SinkRecord>) -> Work<'_, Result<(), DataError>> {
            self.call("put")
        }

        fn errant(&mut self) -> Vec<Errant> {
            self.calls.lock().push("errant");
            Vec::new()
        }

        fn unjudged(&self) -> usize {
            self.calls.lock().push("unjudged");
            3
        }

        fn flush(&mut self) -> Work<'_, Result<(), DataError>> {
            self.call("flush")
        }

        fn group_offsets(&mut self, _: Offsets) -> Work<'_, Result<(), DataError>> {
            self.call("group_offsets")
        }

        fn needs_user(&self) -> bool {
            self.needs_user == Some(true)
        }
    }

    #[test]
    fn a_sink_task_gets_its_calls_in_the_documented_order() {
        let (task, mut context) = (Recorder::default(), SinkContext::default());
        let (calls, health) = (Arc::clone(&task.calls), task.health.clone());
        let mut sink = Adapter(Box::new(task));
        sink.open(&mut context);
        let batch = SinkBatch { group_offsets: [(("t".to_owned(), 0), 7)].into(), ..SinkBatch::default() };
        let outcome = Runtime::new(1).unwrap().block_on(sink.put(batch));
        assert_eq!(outcome, Ok(Progress::default().with_pending(3)));
        assert_eq!(*calls.lock(), ["max_poll_interval", "group_offsets", "origins", "put", "errant", "unjudged"]);
        health.blocked("offline");
        assert!(context.health.outage().is_some(), "the worker watches the task's own handle");
    }

    #[test]
    fn the_error_of_a_sink_task_is_permanent_only_if_it_needs_a_user() {
        for needs_user in [false, true] {
            let mut sink = Adapter(Box::new(Recorder { needs_user: Some(needs_user), ..Recorder::default() }));
            let error = Runtime::new(1).unwrap().block_on(sink.put(SinkBatch::default())).unwrap_err();
            assert_eq!(error.is_retriable(), !needs_user);
        }
    }
}

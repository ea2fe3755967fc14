//! Crosses every reader with every change of its input, while it runs and while it is stopped.
//!
//! Each committed record must be processed, still be waiting, or be counted in a diagnostic that names the cause.
//! An aborted record must never look valid.
//!
//! `OTTLA_READER=NAME` runs only that reader, and `OTTLA_READER_SECONDS` limits each wait.
#![cfg(all(feature = "connect", feature = "rest-proxy", feature = "sql"))]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "readers/changes.rs"]
mod changes;
#[path = "readers/copies.rs"]
mod copies;
#[path = "readers/input.rs"]
mod input;
#[path = "readers/processors.rs"]
mod processors;
#[path = "readers/viewers.rs"]
mod viewers;

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time::{self, Instant};

use crate::support::with_node;
use changes::Change;
use input::{Cluster, Input};

const POLL_INTERVAL: Duration = Duration::from_millis(300);

macro_rules! matrix {
    (readers: $readers:tt changes: [$($test:ident: $change:ty,)+]) => {
        $(matrix!(@test $test, $change, $readers);)+
    };
    (@test $test:ident, $change:ty, [$($reader:ty,)+]) => {
        #[test]
        fn $test() {
            with_node(input::PROPERTIES, |node| async move {
                let (cluster, mut failures) = (Cluster::new(node).await, Vec::new());
                for is_stopped in [false, true] {
                    let cases = [$(run::<$reader, $change>(&cluster, is_stopped).boxed_local()),+];
                    failures.extend(join_all(cases).await.into_iter().filter_map(Result::err));
                }
                assert!(failures.is_empty(), "{}", failures.join("\n"));
            });
        }
    };
}

matrix! {
    readers: [
        processors::RustConsumer,
        processors::Streams,
        processors::PersistentQuery,
        processors::HttpSink,
        viewers::PushQuery,
        viewers::PullQuery,
        viewers::RestProxy,
        viewers::Console,
        viewers::Consume<false>,
        viewers::Consume<true>,
        copies::MirrorMaker,
        copies::Link,
        copies::Backup,
        copies::DelayedDelivery,
    ]
    changes: [
        an_added_partition: changes::AddedPartition,
        deleted_records: changes::DeletedRecords,
        a_recreated_topic: changes::RecreatedTopic,
        compaction_gaps: changes::CompactionGaps,
        open_and_aborted_transactions: changes::Transactions,
        a_withdrawn_permission: changes::WithdrawnPermission,
        a_withdrawn_password: changes::HttpFailure<401>,
        an_unavailable_registry: changes::HttpFailure<503>,
        a_schema_in_another_context: changes::OtherContext,
        a_soft_deleted_schema: changes::SoftDeletedSchema,
    ]
}

/// How long a reader remembers what it has read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Stored,
    WhileRunning,
    None,
}

/// What a user can see of a reader.
#[derive(Debug, Default)]
struct Report {
    /// The IDs of the records that it has processed.
    ids: BTreeSet<i32>,
    /// Its warnings and errors.
    diagnostics: String,
    /// Whether it waits for an operator.
    has_stopped: bool,
}

/// A reader with its default settings. Where it can tolerate invalid records, it is configured to skip them.
trait Reader: Default {
    const NAME: &str;
    const POSITION: Position = Position::Stored;
    /// Whether it requests the schemas of records, as opposed to copying bytes.
    const USES_SCHEMAS: bool = true;
    /// Whether it is a consumer group with `auto.offset.reset=latest`.
    const STARTS_AT_END: bool = false;
    /// Whether it copies records behind an open transaction, and deletes its copies when the source does.
    const COPIES_DELETIONS: bool = false;

    /// The suffix of the input topic's name, and the command that creates that topic.
    const INPUT: (&str, &str) = ("", "topic create");

    async fn start(&mut self, input: &Input<'_>);
    async fn stop(&mut self);
    /// The report may omit what earlier ones contained.
    async fn report(&mut self, input: &Input<'_>) -> Report;
}

/// A reader, and all that it has reported.
struct Observer<'a, R> {
    reader: R,
    input: &'a Input<'a>,
    total: Report,
    /// The length of the diagnostics before the change.
    unrelated: usize,
}

impl<R: Reader> Observer<'_, R> {
    async fn observe(&mut self) {
        let Report { ids, diagnostics, has_stopped } = self.reader.report(self.input).await;
        let valid = self.input.history.borrow().committed.clone();
        let invalid = Vec::from_iter(ids.difference(&valid));
        assert!(invalid.is_empty(), "processed aborted or misread records: {invalid:?}");
        self.total.ids.extend(ids);
        self.total.has_stopped = has_stopped;
        for line in diagnostics.to_lowercase().lines() {
            if !self.total.diagnostics.contains(line) {
                self.total.diagnostics += &format!("{line}\n");
            }
        }
    }

    async fn until(&mut self, what: &str, mut holds: impl AsyncFnMut(&mut Self) -> bool) {
        let timeout =
            std::env::var("OTTLA_READER_SECONDS").map_or(TEST_TIMEOUT, |s| Duration::from_secs(s.parse().unwrap()));
        let deadline = Instant::now() + timeout;
        loop {
            self.observe().await;
            if holds(self).await {
                return;
            }
            assert!(Instant::now() < deadline, "{what}: missing {:?}; {:.900}", self.missing(), self.total.diagnostics);
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// The committed records that it has not processed, and that no later record has replaced.
    fn missing(&self) -> BTreeSet<i32> {
        let history = self.input.history.borrow();
        &(&history.committed - &history.optional) - &self.total.ids
    }

    fn names(&self, causes: &[&str]) -> bool {
        causes.iter().any(|cause| self.total.diagnostics[self.unrelated..].contains(cause))
    }
}

async fn run<R: Reader, C: Change>(cluster: &Cluster, is_stopped: bool) -> Result<(), String> {
    if std::env::var("OTTLA_READER").is_ok_and(|only| only != R::NAME) {
        return Ok(());
    }
    let name = format!("{}-{}", R::NAME, if is_stopped { "stopped" } else { "running" });
    let outcome = AssertUnwindSafe(check::<R, C>(cluster, &name, is_stopped)).catch_unwind().await;
    outcome.map_err(|panic| format!("{name}: {}", ottla_env::task::panic_message(&*panic)))
}

async fn check<R: Reader, C: Change>(cluster: &Cluster, name: &str, is_stopped: bool) {
    let input = &Input::new(cluster, name, R::INPUT).await;
    let mut observer = Observer { reader: R::default(), input, total: Report::default(), unrelated: 0 };
    observer.reader.start(input).await;
    // A reader that starts at the end of the topic only needs the records after its first one.
    let has_started = async |observer: &mut Observer<'_, R>| {
        input.write(1).await;
        !observer.total.ids.is_empty()
    };
    observer.until("the start", has_started).await;
    input.history.borrow_mut().optional.extend(0..*observer.total.ids.first().unwrap());
    observer.until("the first records", async |observer| observer.missing().is_empty()).await;

    if is_stopped {
        observer.reader.stop().await;
    }
    observer.unrelated = observer.total.diagnostics.len();
    C::apply(input).await;
    if is_stopped {
        observer.reader.start(input).await;
    }
    observer.until("the effect of the change", async |observer| C::is_noticed(observer)).await;
    C::revert(input).await;
    input.write(2).await;

    let can_detect_loss = match is_stopped {
        true => R::POSITION == Position::Stored,
        false => R::POSITION != Position::None && !R::COPIES_DELETIONS,
    };
    let is_accounted_for = async |observer: &mut Observer<'_, R>| {
        if observer.total.has_stopped && C::IS_TEMPORARY {
            observer.reader.stop().await;
            observer.reader.start(input).await;
        }
        let (missing, is_named) = (observer.missing(), observer.names(C::CAUSES));
        let is_counted = missing.is_subset(&input.history.borrow().deleted) && (is_named || !can_detect_loss);
        // A group whose `auto.offset.reset` is `latest` skips records by design, and must say so.
        let is_reset = R::STARTS_AT_END && observer.names(&["auto.offset.reset is latest"]);
        missing.is_empty() || is_counted || is_reset || observer.total.has_stopped && is_named && !C::IS_TEMPORARY
    };
    observer.until("the last records", is_accounted_for).await;
}

use std::path::PathBuf;

use ottla_client::{ClientConfig, ConsumerConfig, TimestampType};
use ottla_config::secrets::Secrets;
use ottla_connect_api::Work;
use ottla_connect_api::sink::{SinkError, SinkPlugin, SinkResult};
use ottla_env::polling::eventually;
use ottla_env::task::Runtime;

use super::*;
use crate::runtime::config::WorkerConfig;
use crate::runtime::counters::Counters;
use crate::runtime::failures::Failures;
use crate::runtime::group::Role;
use crate::runtime::journal::Journal;
use crate::runtime::offsets;
use crate::runtime::plugins::Plugins;
use crate::runtime::providers::Providers;

/// The task of a target system that is down.
#[derive(Debug)]
struct Down {
    closed: Arc<Mutex<Vec<(String, i32)>>>,
}

impl Task for Down {
    fn close<'a>(&'a mut self, partitions: &'a [(String, i32)]) -> Work<'a, ()> {
        Box::pin(async { self.closed.lock().extend_from_slice(partitions) })
    }

    fn put(&mut self, _: SinkBatch) -> Work<'_, SinkResult> {
        Box::pin(async { Err(SinkError::Retriable(DataError::new("down"))) })
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async { Ok(Progress::default()) })
    }
}

async fn context(journal: Journal) -> Context {
    Context {
        config: Arc::new(WorkerConfig::default()),
        plugins: Plugins::default(),
        providers: Providers::default(),
        own_connectors: Vec::new(),
        worker_id: String::new(),
        journal,
        offsets: Arc::new(offsets::Offsets::in_file(PathBuf::from("/nowhere/offsets")).await.unwrap()),
        counters: Counters::default(),
        failures: Failures::default(),
        role: watch::channel(Role::default()).1,
        lease: crate::runtime::lease::WorkerLease::default(),
    }
}

#[test]
fn records_that_the_task_cannot_put_are_never_skipped() {
    let properties = [
        ("errors.tolerance", "all"),
        ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
        ("value.converter.schemas.enable", "false"),
    ];
    let connector = Config(properties.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    let record = |value: &'static str| ConsumerRecord {
        topic: "t".into(),
        partition: 0,
        offset: 0,
        leader_epoch: -1,
        timestamp_ms: -1,
        timestamp_type: TimestampType::CreateTime,
        key: None,
        value: Some(value.into()),
        headers: Vec::new(),
    };
    Runtime::new(1).unwrap().block_on(async {
        let (journal, _commands) = Journal::new();
        let context = context(journal).await;
        let unit = Unit::task("a", 0);
        let (closed, stalls) = (Arc::default(), Stalls::default());
        let mut sink = Sink {
            context: &context,
            unit: &unit,
            writes: Writes {
                stalls: &stalls,
                expiry: Box::new(|| Some(Instant::now() + POLL * 3600)),
                has_records: false,
            },
            batches: Batches::new(POLL, false),
            recovery: Recovery::new(&context, &unit, &stalls),
            topic_ids: TopicIds::default(),
            pipeline: Pipeline::new(&context, &SinkPlugin::new("Down", &[], |_| unreachable!()), &connector).unwrap(),
            errors: Errors::new(&unit, &connector).unwrap(),
            consumer: Consumer::with_cluster(
                ConsumerConfig::default(),
                Cluster::lazy(&ClientConfig::default()).unwrap(),
            ),
            metadata: Cluster::lazy(&ClientConfig::default()).unwrap(),
            task: Box::new(Down { closed: Arc::clone(&closed) }),
            class: "Down",
            failure: None,
            is_dirty: false,
            idle_at: None,
            keeps_offsets: false,
            topics: BTreeSet::new(),
            unjudged: VecDeque::new(),
            committed: Offsets::new(),
            gone: Arc::default(),
        };
        assert!(sink.put(vec![record("no JSON")]).await.is_ok(), "the converter's errors are tolerated");
        assert_eq!(sink.put(vec![record("1")]).await, Err(DataError::retriable("down").into()));
        sink.writes.expiry = Box::new(|| None);
        assert_eq!(sink.put(vec![record("1")]).await, Err(Expired.into()), "a removed member does not write");
        sink.gone.lock().lost.insert(TopicPartition::new("t", 0));
        assert_eq!(sink.flush().await, Err(Expired.into()));
        sink.close_all().await;
        assert_eq!(*closed.lock(), [("t".to_owned(), 0)], "the task can abort its uploads");
    });
}

#[test]
fn an_outage_and_a_canceled_write_do_not_hide_each_other() {
    Runtime::new(1).unwrap().block_on(async {
        let (journal, _commands) = Journal::new();
        let (context, unit, stalls) = (context(journal).await, Unit::task("a", 0), Stalls::default());
        let ((_wish, wishes), secrets) = (watch::channel(Wish::Be(Target::Started)), Secrets::default());
        let trace = || context.journal.state().status(&unit).unwrap().trace.clone().unwrap_or_default();
        let scenario = async {
            let mut recovery = Recovery::new(&context, &unit, &stalls);
            for (is_still_canceled, expected) in [(true, "no write has completed"), (false, "offline")] {
                context.failures.set_write_canceled(&unit, true);
                recovery.start().await;
                stalls.pending.blocked("offline");
                eventually("the outage is reported", async || trace().contains("offline")).await;
                if is_still_canceled {
                    stalls.pending.working();
                }
                context.failures.set_write_canceled(&unit, is_still_canceled);
                recovery.update(true).await;
                eventually(expected, async || trace().contains(expected)).await;
            }
            stalls.pending.working();
            eventually("the task runs", async || trace().is_empty()).await;
        };
        tokio::select! {
            biased;
            () = scenario => {}
            never = stalls.watch(&context, &unit, &secrets, wishes) => match never {},
        }
    });
}

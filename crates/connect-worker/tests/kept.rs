//! A sink that keeps records beyond a commit.

use ottla_connect_api::config::{Config, ConfigKey};
use ottla_connect_api::connector::{Connector, Direction, Errant, Offsets, Plugin, SameTasks, SinkRecord};
use ottla_connect_api::data::Value;
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkResult};
use ottla_connect_api::{DataError, Work};
use ottla_connect_worker::runtime::{Mode, Plugins};
use parking_lot::Mutex;
use serde_json::json;

use crate::support::{config, eventually, get, with_node};

/// The pairs that are written, as offset and value.
static PAIRS: Mutex<Vec<[(i64, String); 2]>> = Mutex::new(Vec::new());
/// Whether the target system has failed once.
static HAS_FAILED: Mutex<bool> = Mutex::new(false);

/// Writes records two by two. It refuses the value `bad`, and forgets the first pair once.
#[derive(Debug)]
struct Pairs;

impl Plugin for Pairs {
    fn class(&self) -> &'static str {
        "Pairs"
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &[]
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(SameTasks::one(config)))
    }

    fn sink(&self, _: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(PairsTask::default()))
    }
}

#[derive(Debug, Default)]
struct PairsTask {
    waiting: Vec<(i64, String)>,
    offsets: Offsets,
    rewound: Offsets,
    refused: Vec<i64>,
    /// The offset of the first record that the worker remembers.
    remembered: i64,
    next: i64,
}

impl PairsTask {
    fn progress(&mut self) -> Progress {
        let errant = |offset| Errant { place: (offset - self.remembered) as usize, cause: DataError::new("it is bad") };
        let rejected = std::mem::take(&mut self.refused).into_iter().map(errant).collect();
        self.remembered = self.waiting.first().map_or(self.next, |(offset, _)| *offset);
        let rewind = std::mem::take(&mut self.rewound);
        if !rewind.is_empty() {
            self.next = 0;
        }
        Progress::default().with_rejected(rejected).with_pending(self.waiting.len()).with_rewind(rewind)
    }
}

impl Sink for PairsTask {
    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        let partition = ("numbers".to_owned(), 0);
        for SinkRecord { record, offset, .. } in batch.records {
            if self.next == 0 {
                self.remembered = offset;
            }
            self.next = offset + 1;
            let Value::String(value) = record.value.value else { panic!("{record:?}") };
            self.waiting.push((offset, value));
            let Some(pair) = self.waiting.first_chunk::<2>().cloned() else { continue };
            self.waiting.clear();
            if !std::mem::replace(&mut *HAS_FAILED.lock(), true) {
                self.rewound.insert(partition.clone(), pair[0].0);
                break;
            }
            self.refused.extend(pair.iter().filter(|(_, value)| value == "bad").map(|(offset, _)| *offset));
            self.offsets.insert(partition.clone(), offset + 1);
            PAIRS.lock().push(pair);
        }
        self.flush()
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(std::future::ready(Ok(self.progress())))
    }

    fn offsets(&self) -> Option<Offsets> {
        Some(self.offsets.clone())
    }
}

#[test]
fn a_sink_can_keep_records_beyond_a_commit() {
    with_node(|node| async move {
        let offsets = node.path("connect.offsets");
        let connector = config(&[
            ("name", "sink"),
            ("connector.class", "Pairs"),
            ("topics", "numbers"),
            ("errors.tolerance", "all"),
            ("errors.deadletterqueue.topic.name", "letters"),
        ]);
        let worker = async || {
            let mode = Mode::Standalone(vec![Config(connector.clone())]);
            node.worker_with(Plugins(&[&Pairs]), mode, &[("offset.storage.file.filename", &offsets)]).await
        };
        let written = || PAIRS.lock().iter().flatten().map(|(offset, _)| *offset).collect::<Vec<_>>();
        node.produce("numbers", &["0", "1", "bad", "3", "4"]).await;
        let first = worker().await;
        eventually("two pairs are written", async || written() == [0, 1, 2, 3]).await;
        eventually("the offset after them is committed", async || {
            let offsets = get(first.address(), "/connectors/sink/offsets").await.body;
            offsets["offsets"][0]["offset"] == json!({ "kafka_offset": 4 })
        })
        .await;
        eventually("the refused record is a dead letter", async || node.values("letters").await == ["bad"]).await;
        first.stop().await;

        node.produce("numbers", &["5"]).await;
        let second = worker().await;
        eventually("the record that was kept is read again", async || written() == [0, 1, 2, 3, 4, 5]).await;
        second.stop().await;
    });
}

//! Tests of the order in which a task processes records and punctuations.

use std::sync::Arc;

use super::*;
use crate::runtime::config::TaskIdle;
use crate::{BoxError, Context, GlobalStores, Processor, Punctuation, Record, StreamsBuilder, TaskConfig};

/// Writes a record with each punctuation.
struct Ticker;

impl Processor<String, String, String, String> for Ticker {
    fn init(&mut self, context: &mut Context<'_, String, String>) -> Result<(), BoxError> {
        context.schedule(Duration::from_secs(1), PunctuationType::StreamTime);
        Ok(())
    }

    fn process(&mut self, _: &mut Context<'_, String, String>, _: Record<'_, String, String>) -> Result<(), BoxError> {
        Ok(())
    }

    fn punctuate(&mut self, context: &mut Context<'_, String, String>, due: Punctuation) -> Result<(), BoxError> {
        context.forward(Record::new(None, Some(&"tick".to_owned()), due.timestamp_ms))
    }
}

/// Starts a task at a committed stream time, with records of these timestamps. Returns the times of its ticks.
fn ticks(stream_time_ms: i64, timestamps: &[i64]) -> Vec<i64> {
    let builder = StreamsBuilder::new();
    builder.stream::<String, String>("in").process(|| Ticker, &[]).to("out");
    let id = TaskId { subtopology: 0, partition: 0 };
    let (config, globals) = (Arc::new(TaskConfig::new("app")), Arc::new(GlobalStores::default()));
    let mut task = Task::new(&builder.build().unwrap(), id, config, globals, 0).unwrap();
    let tp = TopicPartition::new("in", 0);
    task.resume(&tp.topic, 0, stream_time_ms, BTreeMap::new());
    let mut sources = Sources::new([tp.clone()], TaskIdle::Disabled);
    for (offset, timestamp_ms) in timestamps.iter().copied().enumerate() {
        task.enqueue(InputRecord {
            topic: tp.topic.clone(),
            partition: 0,
            offset: offset as i64,
            timestamp_ms,
            key: None,
            value: None,
            headers: Vec::new(),
        });
        sources.queued(&tp, 1);
    }
    let mut tasks = Tasks::new(0, &StateBudget::default());
    tasks.live.insert(id, LiveTask { task, phase: TaskPhase::Restoring, sources, restored: BTreeMap::new() });
    tasks.start(id).unwrap();
    let mut work = Work::default();
    tasks.work(&mut work, |_| Some(0)).unwrap();
    assert_eq!(work.processed, timestamps.len() as u64);
    work.output.iter().filter_map(|record| record.timestamp_ms).collect()
}

#[test]
fn a_punctuation_on_stream_time_follows_each_record_that_makes_it_due() {
    assert_eq!(ticks(-1, &[0, 100, 1_000, 1_500, 5_000]), [0, 1_000, 5_000]);
}

#[test]
fn what_a_task_writes_at_its_start_precedes_the_output_of_its_records() {
    assert_eq!(ticks(3_100, &[3_200, 4_500]), [3_100, 4_500]);
}

//! Runs the tasks of a view in memory, with transactions, in an order that a seed determines.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ottla_streams::BoxError;
use ottla_streams::store::ByteEntries;
use twox_hash::XxHash3_64;

use super::{FUNCTIONS, PULL, Planned};
use crate::expression::{Scope, compile};
use crate::relational::Batch;
use crate::relational::run::{Dataflow, Effect, Host, Program, Store, TaskPlace};
use crate::topology::Row;
use crate::types::{Field, SqlType};
use crate::value::Value;

const PARTITIONS: i32 = 2;

pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0 = XxHash3_64::oneshot(&self.0.to_le_bytes());
        (self.0 % bound as u64) as usize
    }
}

/// A record of one of the sources. `id` is the key of the table, and determines the partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Event {
    pub(super) source: &'static str,
    pub(super) id: i32,
    pub(super) k: Option<i32>,
    pub(super) v: Option<i32>,
    pub(super) ts: i64,
    pub(super) is_deleted: bool,
}

impl Event {
    fn row(&self, fields: &[String]) -> Row {
        let field = |name: &String| match name.as_str() {
            "ID" => Value::Integer(self.id),
            "K" => self.k.map_or(Value::Null, Value::Integer),
            "V" => self.v.map_or(Value::Null, Value::Integer),
            "(deleted)" => Value::Boolean(self.is_deleted),
            "(partition)" => Value::Integer(self.id % PARTITIONS),
            _ => Value::Bigint(self.ts),
        };
        fields.iter().map(field).collect()
    }
}

struct Fields(Vec<Field>);

impl Scope for Fields {
    fn column(&self, _: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        self.0.iter().position(|field| field.name == name).map(|at| (at, self.0[at].sql_type.clone()))
    }
}

impl Planned {
    /// Whether a row meets the condition that a pull query leaves to its scan.
    fn passes(&self, input: usize, row: &[Value]) -> bool {
        let (fields, functions) = (Fields(self.plan.fields_of(input)), FUNCTIONS.with_rules(self.plan.rules()));
        let holds =
            |filter| compile(&filter, &fields, functions).unwrap().evaluate(row).unwrap() == Value::Boolean(true);
        self.plan.reading(input).filter.is_none_or(holds)
    }

    /// The input that reads an event, and its row.
    fn read(&self, event: &Event) -> Option<(usize, Row)> {
        let input = self.inputs.iter().position(|name| name == event.source)?;
        Some((input, event.row(&Vec::from_iter(self.plan.fields_of(input).into_iter().map(|field| field.name)))))
    }
}

/// The rows, or the error, of a pull query over the streams and the final rows of the table.
pub(super) fn pull(query: &str, events: &[Event]) -> Vec<String> {
    let planned = Planned::new(query, PULL).unwrap();
    let (table, streams): (Vec<_>, Vec<_>) = events.iter().partition(|event| event.source == "T");
    let latest = BTreeMap::from_iter(table.into_iter().map(|event| (event.id, event)));
    let all = streams.into_iter().chain(latest.into_values().filter(|event| !event.is_deleted));
    let rows = all.filter_map(|event| planned.read(event)).filter(|(input, row)| planned.passes(*input, row));
    let (rows, mut batch) = (Vec::from_iter(rows), Batch::new(&planned.plan, planned.program()));
    let settle = |batch: &mut Batch| {
        while batch.work()? {}
        Ok::<_, String>(())
    };
    let mut run = || {
        for input in 0..planned.inputs.len() {
            for (_, row) in rows.iter().filter(|(own, _)| *own == input) {
                settle(&mut batch).and_then(|()| batch.add(input, &mut row.clone()))?;
            }
            settle(&mut batch).map(|()| batch.end_input(input))?;
        }
        settle(&mut batch).and_then(|()| batch.finish()).and_then(|()| settle(&mut batch))
    };
    if let Err(error) = run() {
        return vec![error];
    }
    let mut result = Vec::from_iter(batch.take_rows().iter().map(|row| format!("{row:?}")));
    result.sort();
    result
}

#[derive(Clone)]
enum Record {
    Source(usize, Row),
    Changes(Vec<u8>),
}

/// The store of a task, with its open transaction.
#[derive(Default)]
struct Storage {
    entries: BTreeMap<Bytes, Bytes>,
    /// The earlier values of the entries that the transaction has written.
    undo: Vec<(Bytes, Option<Bytes>)>,
    output: Vec<Effect>,
    late: u64,
    /// The largest number of effects of one call.
    most_effects: usize,
}

impl Storage {
    fn set(&mut self, key: Bytes, value: Option<Bytes>) -> Option<Bytes> {
        match value {
            Some(value) => self.entries.insert(key, value),
            None => self.entries.remove(&key),
        }
    }
}

impl Store for Storage {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        Ok(self.entries.get(key).cloned())
    }

    fn range(&self, from: &[u8], to: &[u8]) -> ByteEntries<'_> {
        let found = self.entries.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        Box::new(found.map(|(key, value)| Ok((key.clone(), value.clone()))))
    }
}

impl Host for Storage {
    fn carry_out(&mut self, dataflow: &mut Dataflow) -> Result<(), BoxError> {
        self.late += dataflow.take_late();
        let effects = dataflow.effects();
        self.most_effects = self.most_effects.max(effects.len());
        for effect in effects {
            match effect {
                Effect::Write { key, value } => {
                    let old = self.set(key.clone(), value);
                    self.undo.push((key, old));
                }
                other => self.output.push(other),
            }
        }
        Ok(())
    }
}

struct Task {
    place: TaskPlace,
    dataflow: Dataflow,
    storage: Storage,
    input: Vec<Record>,
    position: usize,
    committed: usize,
}

impl Task {
    /// Aborts the transaction, and continues from the last commit.
    fn restart(&mut self, program: &Arc<Program>) {
        while let Some((key, value)) = self.storage.undo.pop() {
            self.storage.set(key, value);
        }
        self.storage.output.clear();
        (self.position, self.dataflow) = (self.committed, Dataflow::new(Arc::clone(program), Some(self.place.clone())));
        self.dataflow.restore(&self.storage).unwrap();
        self.storage.carry_out(&mut self.dataflow).unwrap();
    }

    fn step(&mut self) {
        if let Some(record) = self.input.get(self.position).filter(|_| !self.dataflow.is_busy()) {
            match record.clone() {
                Record::Changes(value) => self.dataflow.receive(&value).unwrap(),
                Record::Source(input, mut row) => {
                    self.dataflow.set_origin(format_args!("{}-{}", self.place.partition, self.position));
                    self.dataflow.add(input, &mut row);
                }
            }
            self.position += 1;
        }
        self.dataflow.run(&self.storage).unwrap();
        self.storage.carry_out(&mut self.dataflow).unwrap();
    }

    /// Whether it has no lag, which is all that a reader of the view can see.
    fn is_done(&self) -> bool {
        self.committed == self.input.len() && self.storage.output.is_empty()
    }
}

pub(super) struct Simulation {
    planned: Planned,
    program: Arc<Program>,
    tasks: Vec<Task>,
    topic: BTreeMap<String, String>,
    pub(super) random: Random,
}

impl Simulation {
    pub(super) fn new(planned: Planned, seed: u64) -> Self {
        let count = |is_single: &bool| if *is_single { 1 } else { PARTITIONS };
        let (partitions, program) = (Vec::from_iter(planned.plan.single_stages.iter().map(count)), planned.program());
        let (mut tasks, stages) =
            (Vec::new(), partitions.iter().enumerate().map(|(stage, count)| (Some(stage), *count)));
        for (stage, count) in [(None, PARTITIONS)].into_iter().chain(stages) {
            for partition in 0..count {
                let place = TaskPlace { stage, partition, partitions: partitions.clone() };
                let (dataflow, storage) = (Dataflow::new(Arc::clone(&program), None), Storage::default());
                let mut task = Task { place, dataflow, storage, input: Vec::new(), position: 0, committed: 0 };
                task.restart(&program);
                tasks.push(task);
            }
        }
        Self { planned, program, tasks, topic: BTreeMap::new(), random: Random(seed) }
    }

    fn append(&mut self, stage: Option<usize>, partition: i32, record: Record) {
        let task = self.tasks.iter_mut().find(|task| (task.place.stage, task.place.partition) == (stage, partition));
        task.unwrap().input.push(record);
    }

    pub(super) fn write(&mut self, events: &[Event]) {
        for event in events {
            if let Some((input, row)) = self.planned.read(event) {
                self.append(None, event.id % PARTITIONS, Record::Source(input, row));
            }
        }
    }

    fn commit(&mut self, index: usize) {
        let task = &mut self.tasks[index];
        task.dataflow.flush(&mut task.storage).unwrap();
        task.storage.undo.clear();
        task.committed = task.position;
        for effect in std::mem::take(&mut task.storage.output) {
            match effect {
                Effect::Send { stage, partition, value } => self.append(Some(stage), partition, Record::Changes(value)),
                Effect::Record { key, row: Some(row) } => _ = self.topic.insert(key, format!("{row:?}")),
                Effect::Record { key, row: None } => _ = self.topic.remove(&key),
                _ => {}
            }
        }
    }

    /// Runs, commits and restarts tasks until none has a lag. No input is earlier than the clock.
    pub(super) fn catch_up(&mut self, clock_ms: i64) {
        for _ in 0..1_000_000 {
            if self.tasks.iter().all(Task::is_done) {
                return;
            }
            let index = self.random.below(self.tasks.len());
            let task = &mut self.tasks[index];
            match self.random.below(20) {
                0 => task.restart(&self.program),
                1 => task.dataflow.raise_clock(clock_ms),
                2..=5 => self.commit(index),
                _ => (0..=self.random.below(8)).for_each(|_| task.step()),
            }
        }
        panic!("the view does not catch up");
    }

    /// Lets every task release the state before a time.
    pub(super) fn expire(&mut self, clock_ms: i64) {
        for index in 0..self.tasks.len() {
            let task = &mut self.tasks[index];
            task.dataflow.raise_clock(clock_ms);
            while task.dataflow.is_busy() {
                task.step();
            }
            self.commit(index);
        }
    }

    pub(super) fn rows(&self) -> Vec<String> {
        let mut all = Vec::from_iter(self.topic.values().cloned());
        all.sort();
        all
    }

    pub(super) fn late(&self) -> u64 {
        self.tasks.iter().map(|task| task.storage.late).sum()
    }

    pub(super) fn most_effects(&self) -> usize {
        self.tasks.iter().map(|task| task.storage.most_effects).max().unwrap_or(0)
    }

    /// The entries of the stores, without the one that each task has for its clock.
    pub(super) fn entries(&self) -> usize {
        self.tasks.iter().map(|task| task.storage.entries.len().saturating_sub(1)).sum()
    }

    /// Continues with the topics of an earlier run. Each line has a kind, a task or a key, and data.
    pub(super) fn load(&mut self, text: &str) {
        let bytes = |text: &str| STANDARD.decode(text).unwrap();
        for line in text.lines() {
            match Vec::from_iter(line.split('\t'))[..] {
                ["row", key, row] => _ = self.topic.insert(key.to_owned(), row.to_owned()),
                ["changes", task, value] => {
                    self.tasks[task.parse::<usize>().unwrap()].input.push(Record::Changes(bytes(value)))
                }
                ["entry", task, key, value] => {
                    self.tasks[task.parse::<usize>().unwrap()]
                        .storage
                        .set(bytes(key).into(), Some(bytes(value).into()));
                }
                _ => panic!("{line}"),
            }
        }
        self.tasks.iter_mut().for_each(|task| task.restart(&self.program));
    }
}

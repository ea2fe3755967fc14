//! The stores of a `SOURCE TABLE`, which have the rows that a scan of its topic would find.
//!
//! A key can be in several partitions, so the records are repartitioned. Offsets cannot order the records of two
//! partitions: the last record of each is a *version* of the key, and the one with the latest timestamp is its row.

use std::sync::Arc;
use std::time::Duration;

use ottla_streams::{
    AutoOffsetReset, BoxError, Consumed, FixedKeyContext, FixedKeyProcessor, FixedKeyRecord, Punctuation,
    PunctuationType, Repartitioned, SharedSerde, StoreBuilder, Windowed,
};

use super::Build;
use super::row::{Key, QueryKey, Row};
use super::source::{Additions, Timestamps, value_serde};
use super::view::View;
use crate::catalog::{Schema, Source, StatementError};
use crate::formats::{Format, FormatName};
use crate::planner::{Operation, QueryPlan, Step};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The store with the version that is the row of each key, unless that is a tombstone.
const ROWS: &str = "Rows";
/// The store with the remaining versions of each key, as one array.
const OTHER_VERSIONS: &str = "OtherVersions";
/// The fields of a version after the columns.
const ORIGIN: [(&str, SqlType); 4] = [
    ("ROWTIME", SqlType::Bigint),
    ("is deleted", SqlType::Boolean),
    ("record time", SqlType::Bigint),
    ("ROWPARTITION", SqlType::Integer),
];
/// How long a tombstone hides the older records that arrive from other partitions: the default `delete.retention.ms`.
const TOMBSTONE_RETENTION_MS: i64 = 24 * 60 * 60 * 1_000;
/// How often expired tombstones are looked for, and after how many expired or other keys that ends.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);
const MAX_EXPIRED: usize = 50_000;
const MAX_KEPT: usize = 1_000;

/// The timestamp and the partition of a version's record.
fn origin(version: &[Value]) -> (i64, i32) {
    if let [.., Value::Bigint(time), Value::Integer(partition)] = version { (*time, *partition) } else { (-1, -1) }
}

fn is_deleted(version: &[Value]) -> bool {
    matches!(version, [.., Value::Boolean(true), _, _])
}

/// The versions in a value of [`OTHER_VERSIONS`].
fn versions_in(others: &[Value]) -> impl Iterator<Item = &[Value]> {
    let all = if let [Value::Array(all)] = others { &all[..] } else { &[] };
    all.iter().filter_map(|version| if let Value::Struct(fields) = version { Some(&fields[..]) } else { None })
}

/// Turns records into versions.
#[derive(Clone)]
struct Versions {
    additions: Additions,
    timestamps: Option<Arc<Timestamps>>,
    /// The number of value and header columns.
    width: usize,
}

impl<K: QueryKey> FixedKeyProcessor<K, Row, Row> for Versions {
    fn process(
        &mut self,
        context: &mut FixedKeyContext<'_, K, Row>,
        record: FixedKeyRecord<'_, K, Row>,
    ) -> Result<(), BoxError> {
        let (Some(key), Some(metadata)) = (record.key(), context.context().metadata()) else { return Ok(()) };
        let (mut version, time) = (Row::with_capacity(self.width + ORIGIN.len()), Value::Bigint(record.timestamp_ms()));
        if let Some(row) = record.value() {
            version.extend_from_slice(row);
            self.additions.headers(&mut version, record.headers());
            version.push(match &self.timestamps {
                Some(timestamps) => timestamps.nullable(key.values(), row)?,
                None => time.clone(),
            });
        }
        version.resize(self.width + 1, Value::Null);
        version.extend([Value::Boolean(record.value().is_none()), time, Value::Integer(metadata.partition)]);
        context.forward(record.with_value(Some(&version)).with_headers(&[]))
    }
}

/// Stores the versions. The entries of [`OTHER_VERSIONS`] have the time at which they were written.
struct Latest<K> {
    /// The key at which the search for expired tombstones continues.
    next: Option<K>,
}

impl<K: QueryKey> FixedKeyProcessor<K, Row, Row> for Latest<K> {
    fn init(&mut self, context: &mut FixedKeyContext<'_, K, Row>) -> Result<(), BoxError> {
        context.context().schedule(EXPIRY_INTERVAL, PunctuationType::WallClockTime);
        Ok(())
    }

    fn process(
        &mut self,
        context: &mut FixedKeyContext<'_, K, Row>,
        record: FixedKeyRecord<'_, K, Row>,
    ) -> Result<(), BoxError> {
        let (Some(key), Some(new), context) = (record.key(), record.value(), context.context()) else { return Ok(()) };
        let (others, now_ms) = (context.key_value_store::<K, Row>(OTHER_VERSIONS)?.get(key)?, context.wall_clock_ms());
        let mut rows = context.key_value_store::<K, Row>(ROWS)?;
        let mut versions = Vec::from_iter(rows.get(key)?);
        versions.extend(others.iter().flat_map(|others| versions_in(others)).map(<[Value]>::to_vec));
        versions.retain(|version| origin(version).1 != origin(new).1);
        versions.push(new.clone());
        versions.sort_by_key(|version| origin(version));
        rows.put(key, versions.pop_if(|latest| !is_deleted(latest)).as_ref())?;
        if others.is_some() || !versions.is_empty() {
            let array =
                |all: Vec<Row>| vec![Value::Array(all.into_iter().map(|row| Value::Struct(row.into())).collect())];
            let remaining = Some(versions).filter(|all| !all.is_empty()).map(array);
            context.key_value_store::<K, Row>(OTHER_VERSIONS)?.put_with_timestamp(key, remaining.as_ref(), now_ms)?;
        }
        Ok(())
    }

    fn punctuate(&mut self, context: &mut FixedKeyContext<'_, K, Row>, _: Punctuation) -> Result<(), BoxError> {
        let now_ms = context.context().wall_clock_ms();
        let mut store = context.context().key_value_store::<K, Row>(OTHER_VERSIONS)?;
        let (mut expired, mut kept) = (Vec::new(), 0);
        for entry in store.read().range(self.next.take().as_ref(), None)? {
            let (key, others) = entry?;
            if expired.len() >= MAX_EXPIRED || kept >= MAX_KEPT {
                self.next = Some(key);
                break;
            }
            match now_ms - others.timestamp_ms > TOMBSTONE_RETENTION_MS && versions_in(&others.value).all(is_deleted) {
                true => expired.push(key),
                false => kept += 1,
            }
        }
        expired.iter().try_for_each(|key| store.put(key, None))
    }
}

impl Build<'_> {
    /// Builds the query of a `SOURCE TABLE`. `None` for another query, and for one whose stores ksqlDB or a release up
    /// to 0.5 has written, which have each partition separately.
    pub(super) fn source_table(&self, query: &QueryPlan) -> Result<Option<View>, StatementError> {
        let (true, Operation::Select { input: step, .. }) =
            (query.is_source_table() && self.settings.has_exact_defaults(), &query.steps.operation)
        else {
            return Ok(None);
        };
        let Operation::Source(source) = &step.operation else { return Ok(None) };
        let view = match source.is_windowed() {
            true => self.versions::<Windowed<Key>>(step, source)?,
            false => self.versions::<Key>(step, source)?,
        };
        Ok(Some(view))
    }

    fn versions<K: QueryKey>(&self, step: &Step, source: &Source) -> Result<View, StatementError> {
        let (schema, window) = (&source.schema, source.topic.window.as_ref());
        let source_key = K::serde(self.key_serde(step, &source.topic.key, schema)?, window);
        let key = K::serde(self.internal_key_serde(step, &source.topic.key, schema)?, window);
        let mut fields = Vec::from_iter(schema.value().chain(schema.headers().map(|column| &column.field)).cloned());
        let width = fields.len();
        let versions = Versions {
            additions: Additions::new(source),
            timestamps: Timestamps::new(self, source.timestamp.as_ref(), schema, self.logger(step))?.map(Arc::new),
            width,
        };
        fields.extend(ORIGIN.map(|(name, sql_type)| Field { name: name.to_owned(), sql_type }));
        let array =
            Field { name: "VERSIONS".to_owned(), sql_type: SqlType::array(SqlType::Struct(fields.clone().into())) };
        let serde = |fields| {
            let serde = self.internal_serde(step, &Format::from(FormatName::Json), &Schema::of(Vec::new(), fields))?;
            Ok::<SharedSerde<Row>, StatementError>(Arc::new(serde))
        };
        let (version, others) = (serde(fields)?, serde(vec![array])?);
        let rows = StoreBuilder::<K, Row>::key_value(ROWS).with_serdes(Arc::clone(&key), Arc::clone(&version));
        let others =
            StoreBuilder::<K, Row>::timestamped_key_value(OTHER_VERSIONS).with_serdes(Arc::clone(&key), others);
        let consumed = Consumed::with(source_key, value_serde(self, step, source)?)
            .with_timestamp_extractor(|record, _, _| Ok(record.timestamp_ms.max(0)))
            .with_offset_reset_policy(self.offset_reset().unwrap_or(AutoOffsetReset::Earliest));
        self.streams
            .add_state_store(rows)
            .add_state_store(others)
            .stream_with(source.topic.name.as_str(), consumed)
            .process_values(move || versions.clone(), &[])
            .named(ROWS)
            .repartition_with(Repartitioned::with(key, version))
            .process_values(|| Latest { next: None }, &[ROWS, OTHER_VERSIONS]);
        Ok(View::new(ROWS, K::FORM).with_row_time_at(width))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ottla_streams::TopologyTestDriver;

    use super::*;
    use crate::catalog::Catalog;
    use crate::functions::Registry;
    use crate::planner::{LATEST_DEFAULTS, Planner, Settings, TopicDescription, Topics};
    use crate::topology::{Environment, ProcessingError, ProcessingLog, build};

    #[derive(Debug)]
    struct NoErrors;

    impl ProcessingLog for NoErrors {
        fn error(&self, error: ProcessingError) {
            panic!("{error:?}");
        }
    }

    #[test]
    fn tombstones_expire() {
        let text = "CREATE SOURCE TABLE t (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";
        let settings = &Settings::from_iter([LATEST_DEFAULTS]);
        let (catalog, functions) = (&Catalog::default(), &Registry::standard().unwrap());
        let topics = Topics::from([("t".into(), TopicDescription { partitions: 1, replicas: 1 })]);
        let parsed = crate::parser::parse(text, &BTreeMap::new(), &BTreeMap::new()).unwrap();
        let plan = Planner { catalog, functions, settings, topics: Some(&topics) }.plan(&parsed[0], 0).unwrap();
        let environment = Environment { functions, settings, schemas: None, log: Arc::new(NoErrors) };
        let driver = TopologyTestDriver::new(&build(&plan.query.unwrap(), &environment).unwrap(), "t").unwrap();
        let delete = |keys: std::ops::Range<usize>| {
            keys.for_each(|key| driver.pipe("t", Some(key.to_string().into()), None, 0, Vec::new()).unwrap());
        };
        let count_after = |ms: i64| {
            driver.advance_wall_clock_time(Duration::from_millis(ms as u64)).unwrap();
            driver.store(OTHER_VERSIONS).unwrap().key_value::<Key, Row>().unwrap().all().unwrap().count()
        };
        delete(0..2 * MAX_KEPT);
        assert_eq!(count_after(TOMBSTONE_RETENTION_MS), 2 * MAX_KEPT);
        delete(0..3 * MAX_KEPT / 2);
        assert_eq!([(); 3].map(|()| count_after(20_000))[2], 3 * MAX_KEPT / 2);
    }
}

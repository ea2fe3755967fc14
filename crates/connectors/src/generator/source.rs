//! [`Generator`]: the task that makes records.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::connector::{OffsetReader, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Record, Value};
use ottla_connect_api::{DataError, Work};
use ottla_env::time::{self, Instant};
use ottla_schemas::json::Json;

use super::random::Random;
use super::settings::{Settings, TASK_ID};

/// Records of one poll without a wait between them.
const BATCH: i64 = 500;
/// The number of records until now, in the stored offset.
pub(super) const ITERATION: &str = "current.iteration";

/// Makes records, one after the other.
#[derive(Debug)]
pub(super) struct Generator {
    settings: Settings,
    offsets: Arc<dyn OffsetReader>,
    /// The number of the next record, once it is known.
    number: Option<i64>,
    due: Instant,
    random: Random,
}

impl Generator {
    pub(super) fn new(settings: Settings, offsets: Arc<dyn OffsetReader>) -> Self {
        Self { random: Random(settings.seed), settings, offsets, number: None, due: Instant::now() }
    }

    fn partition(&self) -> SourceKey {
        SourceKey::from([(TASK_ID.to_owned(), Json::Number(self.settings.id.into()))])
    }

    fn record(&mut self, number: i64) -> SourceRecord {
        let value = self.settings.plan.value(number, &mut self.random);
        let key = match (&value, self.settings.key) {
            (Value::Struct(values), Some(at)) => {
                values.get(at).cloned().zip(self.settings.plan.schema.fields().get(at))
            }
            _ => None,
        };
        let key = key.map(|(value, field)| Data { schema: Some(Arc::clone(&field.schema)), value });
        SourceRecord {
            source_partition: self.partition(),
            source_offset: SourceKey::from([(ITERATION.to_owned(), Json::Number((number + 1).into()))]),
            record: Record {
                topic: self.settings.topic.clone(),
                partition: None,
                key: key.unwrap_or(Data::NULL),
                value: Data { schema: Some(Arc::clone(&self.settings.plan.schema)), value },
                timestamp_ms: Some(time::wall_clock_ms()),
                headers: Vec::new(),
            },
        }
    }
}

impl SourceTask for Generator {
    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        Box::pin(async {
            let number = match self.number {
                Some(number) => number,
                None => {
                    let stored = self.offsets.offset(&self.partition()).await?;
                    let count = stored.as_ref().and_then(|stored| stored.get(ITERATION));
                    let count = count.and_then(|count| if let Json::Number(n) = count { n.as_i64() } else { None });
                    *self.number.insert(count.unwrap_or_default().max(0))
                }
            };
            time::sleep_until(self.due).await;
            let wanted = if self.settings.max_interval > 0 { 1 } else { BATCH };
            let end = self.settings.iterations.unwrap_or(i64::MAX).min(number.saturating_add(wanted));
            if number >= end {
                // The worker would start a task that ends.
                return std::future::pending().await;
            }
            let records = (number..end).map(|number| self.record(number)).collect();
            self.number = Some(end);
            let wait = u64::try_from(self.random.between(0, self.settings.max_interval.max(0))).unwrap_or_default();
            self.due = Instant::now() + Duration::from_millis(wait);
            Ok(records)
        })
    }
}

//! Explains a look-up without a result: recent keys of the topic show whether they have a schema.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_env::time::{self, Instant};
use ottla_protocol::key_search::write_searches;
use ottla_protocol::schema_id::{SchemaId, Side};

use super::question::Asking;
use super::{KeyQuery, KeyReader};
use crate::range::RecordView;
use crate::{Error, TopicPartition};

/// Number of partitions whose last record is read.
const PARTITIONS: usize = 3;
/// Number of bytes that are kept of a key.
const KEY_BYTES: usize = 32;
/// Maximum number of topics with a cached sample.
pub(super) const MAX_TOPICS: usize = 256;
/// How long a sample is cached.
const MAX_AGE: Duration = Duration::from_secs(10);
/// How long a lookup that has found its keys waits for a sample.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Largest plausible schema id. A key that seems to have a larger one is treated as binary data.
const MAX_ID: i32 = 1 << 24;

/// The first bytes of some keys, and whether a header has their schema id.
type Keys = Vec<(Vec<u8>, bool)>;
/// `None` if the keys could not be read in time.
pub(super) type Sample = Option<Keys>;

impl KeyReader {
    /// A message if recent keys have a schema that a look-up did not use. `is_searched` gets a key's first bytes.
    /// Fails if the brokers do not respond within the client's timeouts.
    #[doc(hidden)]
    pub fn unsearched_schema<'a>(
        &'a self,
        topic: &'a str,
        is_searched: &'a (dyn Fn(&[u8]) -> bool + Sync),
    ) -> BoxFuture<'a, Result<Option<String>, Error>> {
        Box::pin(async move {
            let sample = match self.cached_sample(topic).flatten() {
                Some(sample) => sample,
                None => {
                    let sample = match self.sample(topic).await {
                        Err(error) if error.is_retriable() => return Err(error),
                        sample => sample.unwrap_or_default(),
                    };
                    if !sample.is_empty() {
                        self.samples.put(topic.to_owned(), (Instant::now(), Some(sample.clone())), 1);
                    }
                    sample
                }
            };
            Ok(sample.iter().find_map(|(key, has_header)| match SchemaId::split(key) {
                _ if *has_header => Some(format!("keys of {topic} with a schema ID in a header were not searched")),
                Some((SchemaId::Id(id @ 1..MAX_ID), _)) if !is_searched(key) => {
                    Some(format!("keys of {topic} that appear to have the schema ID {id} were not searched"))
                }
                _ => None,
            }))
        })
    }

    /// As [`Self::unsearched_schema`], for a lookup that has found its keys and must not wait for other partitions.
    /// Also returns `true` if the recent keys cannot be read in time.
    #[doc(hidden)]
    pub async fn may_have_unsearched_schema(&self, topic: &str, is_searched: &(dyn Fn(&[u8]) -> bool + Sync)) -> bool {
        if self.cached_sample(topic) == Some(None) {
            return true;
        }
        let Ok(Ok(cause)) = time::timeout(TIMEOUT, self.unsearched_schema(topic, is_searched)).await else {
            self.samples.put(topic.to_owned(), (Instant::now(), None), 1);
            return true;
        };
        cause.is_some()
    }

    fn cached_sample(&self, topic: &str) -> Option<Sample> {
        self.samples.get(topic).filter(|(at, _)| at.elapsed() < MAX_AGE).map(|(_, sample)| sample)
    }

    async fn sample(&self, topic: &str) -> Result<Keys, Error> {
        let (view, no_keys, mut sample) = (self.topic(topic).await?, write_searches(&[]), Vec::new());
        let asked = view.partitions.iter().map(|partition| (partition.partition, no_keys.as_slice())).collect();
        let answers = self.ask_all(&view.name, asked, Asking::Keys, &KeyQuery::default()).await?;
        let mut ends: Vec<_> =
            answers.answered.into_iter().map(|(partition, answer)| (answer.end, partition)).collect();
        ends.sort_unstable();
        for (end, partition) in ends.into_iter().rev().take(PARTITIONS) {
            let partition = TopicPartition { topic: Arc::clone(&view.name), partition };
            // The last offset may be a transaction marker.
            for offset in (0..end).rev().take(2) {
                let keep = |record: &RecordView<'_>| {
                    let key = record.key.unwrap_or_default().iter().take(KEY_BYTES).copied().collect();
                    let mut headers = record.headers;
                    let has_header = headers.any(|(name, _)| name == Side::Key.header().as_bytes());
                    sample.push((key, has_header));
                    false
                };
                match self.uncommitted.read(&partition, offset..offset + 1, 1, keep).await {
                    Ok(piece) if piece.count > 0 => break,
                    Err(error) if error.is_retriable() => return Err(error),
                    _ => {}
                }
            }
        }
        match answers.failed.into_values().find(Error::is_retriable) {
            Some(error) if sample.is_empty() => Err(error),
            _ => Ok(sample),
        }
    }
}

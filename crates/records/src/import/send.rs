//! Writes the records of a validated file to a topic.

use std::time::Duration;

use ottla_client::{ErrorCode, Producer, ProducerRecord};
use ottla_env::time;

use super::Import;
use crate::Records;
use crate::error::Error;

/// Records and bytes that are sent before their acknowledgments are awaited.
const WINDOW: (usize, usize) = (500, 1 << 20);
const ACKNOWLEDGMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// A message, and the broker's error code if there is one.
type Failure = (String, Option<ErrorCode>);

impl Records {
    /// Writes the records in order. Returns how many were confirmed before the first failure, and that failure.
    #[doc(hidden)]
    pub async fn write_import(&self, topic: &str, import: &Import) -> Result<(u64, Option<Failure>), Error> {
        let (producer, mut written) = (self.producer(topic).await?, 0);
        let failure = send(&producer, topic, import, &mut written).await.err();
        let _ = producer.close(Duration::ZERO).await;
        Ok((
            written,
            failure.map(|(cause, code)| (format!("{cause}; unconfirmed records may also have been written"), code)),
        ))
    }
}

async fn send(producer: &Producer, topic: &str, import: &Import, written: &mut u64) -> Result<(), Failure> {
    let (mut pending, mut bytes) = (Vec::new(), 0);
    for record in import.records() {
        let record = record.map_err(|error| (error.to_string(), None))?;
        let sent = ProducerRecord { key: record.key.as_deref(), ..ProducerRecord::new(topic, &record.value) };
        let delivery =
            producer.send(sent).await.map_err(|error| (format!("line {}: {error}", record.line), error.code()))?;
        pending.push((record.line, delivery));
        bytes += record.value.len();
        if pending.len() >= WINDOW.0 || bytes >= WINDOW.1 || *written + pending.len() as u64 == import.summary.rows {
            for (line, delivery) in std::mem::take(&mut pending) {
                let outcome = time::timeout(ACKNOWLEDGMENT_TIMEOUT, delivery.wait()).await;
                let outcome =
                    outcome.map_err(|_| (format!("line {line}: the record was not acknowledged in time"), None))?;
                outcome.map_err(|error| (format!("line {line}: {error}"), error.code()))?;
                *written += 1;
            }
            bytes = 0;
        }
    }
    Ok(())
}

//! [`Offsets`]: the positions of source connectors. A standalone worker keeps them in a file, a distributed one in a
//! topic; both have the format of Kafka's worker.

mod java_map;
mod key;
mod source;

use std::collections::BTreeMap;
use std::path::PathBuf;

use ottla_client::{Error, Producer, ProducerRecord};
use ottla_connect_api::DataError;
use ottla_connect_api::connector::SourceKey;
use ottla_env::{fs, task};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub(crate) use source::SourceOffsets;

/// Positions by partition of the source; `None` forgets one.
pub(crate) type Positions = Vec<(SourceKey, Option<SourceKey>)>;

/// An entry: connector and partition.
type Place = (String, String);

/// A record of a topic with offsets: key and value.
pub(crate) type Entry = (Vec<u8>, Option<Vec<u8>>);

/// Where positions outlast the worker.
#[derive(Debug)]
enum Keeper {
    File(PathBuf),
    Topic { producer: Producer, topic: String },
}

/// The positions of source connectors.
#[derive(Debug)]
pub(crate) struct Offsets {
    known: Mutex<Known>,
    keeper: Keeper,
    /// One permit: its holder writes the file.
    turn: Semaphore,
}

/// Positions as they are written. Keys keep the bytes with which they were written first, so that a compacted topic has
/// each once.
#[derive(Debug, Default)]
struct Known {
    keys: BTreeMap<Place, Vec<u8>>,
    values: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Known {
    fn put(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        if let Some((connector, partition)) = key::decode(&key) {
            let place = (connector, key::name(&partition));
            if value.is_some() {
                self.keys.insert(place, key.clone());
            } else {
                self.keys.remove(&place);
            }
        }
        match value {
            Some(value) => drop(self.values.insert(key, value)),
            None => drop(self.values.remove(&key)),
        }
    }

    fn key_of(&self, connector: &str, partition: &SourceKey) -> Vec<u8> {
        let known = self.keys.get(&(connector.to_owned(), key::name(partition)));
        known.cloned().unwrap_or_else(|| key::encode(connector, partition))
    }
}

impl Offsets {
    /// Reads the file, if there is one.
    ///
    /// # Errors
    /// When it cannot be read, or is no file of Kafka's worker.
    pub(crate) async fn in_file(path: PathBuf) -> std::io::Result<Self> {
        let file = path.clone();
        let read = move || if fs::try_exists(&file)? { fs::read(&file).map(Some) } else { Ok(None) };
        let mut known = Known::default();
        if let Some(bytes) = task::blocking("connect-offsets", read).await?.filter(|bytes| !bytes.is_empty()) {
            let entries = java_map::decode(&bytes).map_err(|cause| {
                std::io::Error::new(std::io::ErrorKind::InvalidData, format!("{}: {cause}", path.display()))
            })?;
            entries
                .into_iter()
                .filter_map(|(key, value)| Some((key?, value)))
                .for_each(|(key, value)| known.put(key, value));
        }
        Ok(Self { known: Mutex::new(known), keeper: Keeper::File(path), turn: Semaphore::new(1) })
    }

    /// Offsets that [`Self::replay`] gets from a topic.
    pub(crate) fn in_topic(producer: Producer, topic: String) -> Self {
        Self { known: Mutex::default(), keeper: Keeper::Topic { producer, topic }, turn: Semaphore::new(1) }
    }

    /// Applies a record of the topic.
    pub(crate) fn replay(&self, key: &[u8], value: Option<&[u8]>) {
        self.known.lock().put(key.to_vec(), value.map(<[u8]>::to_vec));
    }

    /// Applies a record of a topic that other connectors may share.
    fn replay_of(&self, connector: &str, key: &[u8], value: Option<&[u8]>) {
        if key::decode(key).is_some_and(|(owner, _)| owner == connector) {
            self.replay(key, value);
        }
    }

    /// The position of a partition; `None` before the first record.
    fn position(&self, connector: &str, partition: &SourceKey) -> Option<SourceKey> {
        let known = self.known.lock();
        let key = known.keys.get(&(connector.to_owned(), key::name(partition)))?;
        serde_json::from_slice(known.values.get(key)?).ok()
    }

    /// All positions of a connector.
    pub(crate) fn of(&self, connector: &str) -> Vec<(SourceKey, SourceKey)> {
        let known = self.known.lock();
        let first = (connector.to_owned(), String::new());
        let keys = known.keys.range(first..).take_while(|((owner, _), _)| owner == connector);
        let entry = |key: &Vec<u8>| {
            let value = serde_json::from_slice(known.values.get(key)?).ok()?;
            Some((key::decode(key)?.1, value))
        };
        keys.filter_map(|(_, key)| entry(key)).collect()
    }

    /// The records that store positions of a connector.
    pub(crate) fn entries(&self, connector: &str, positions: &Positions) -> Vec<Entry> {
        let known = self.known.lock();
        let value = |position: &SourceKey| serde_json::to_vec(position).unwrap_or_default();
        positions.iter().map(|(p, position)| (known.key_of(connector, p), position.as_ref().map(value))).collect()
    }

    /// Notes records that are in the topic.
    fn put(&self, entries: Vec<Entry>) {
        let mut known = self.known.lock();
        entries.into_iter().for_each(|(key, value)| known.put(key, value));
    }

    /// Stores positions of a connector. They are durable when it returns.
    ///
    /// # Errors
    /// When they cannot be written.
    pub(crate) async fn store(&self, connector: &str, positions: &Positions) -> Result<(), DataError> {
        let entries = self.entries(connector, positions);
        match &self.keeper {
            Keeper::Topic { producer, topic } => {
                write(producer, topic, &entries).await.map_err(|error| DataError::new(error.to_string()))?;
                self.put(entries);
                Ok(())
            }
            Keeper::File(path) => {
                let _turn = self.turn.acquire().await.ok();
                self.put(entries);
                let bytes = java_map::encode(&self.known.lock().values);
                let path = path.clone();
                let written = task::blocking("connect-offsets", move || fs::write_atomically(path, bytes)).await;
                written.map_err(|error| DataError::new(format!("cannot store offsets: {error}")))
            }
        }
    }
}

async fn write(producer: &Producer, topic: &str, entries: &[Entry]) -> Result<(), Error> {
    let mut deliveries = Vec::with_capacity(entries.len());
    for (key, value) in entries {
        let record = ProducerRecord { topic, key: Some(key), value: value.as_deref(), ..ProducerRecord::default() };
        deliveries.push(producer.send(record).await?);
    }
    for delivery in deliveries {
        delivery.wait().await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;

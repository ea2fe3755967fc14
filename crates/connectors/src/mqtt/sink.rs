//! [`MqttSinkTask`]: publishes records in order, with a number of messages under way.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_connect_api::connector::Errant;
use ottla_connect_api::data::{Record, Value};
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkContext, SinkError, SinkResult};
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::backoff::Backoff;
use ottla_env::time::{self, Instant};

use super::connection::Connection;
use super::packet::{self, MAX_BODY, MAX_TEXT, Message, Packet, Version};
use super::settings::SinkSettings;
use super::v5;

/// Messages that a broker has not acknowledged. Some take no more of a client.
const WINDOW: usize = 100;
/// The same with QoS 2, whose messages a broker remembers.
const WINDOW_QOS_2: usize = 10;
/// Bytes that are sent at a time. A message alone may be longer.
const PIECE: usize = 1 << 20;
/// How long a broker may take to acknowledge a message.
const PATIENCE: Duration = Duration::from_secs(30);
/// The waits before records are published again.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// Publishes records in order, with a number of messages under way.
#[derive(Debug)]
pub(super) struct MqttSinkTask {
    settings: SinkSettings,
    connection: Option<Connection>,
    errant: Vec<Errant>,
    /// How many of the first records of the current batch are written or rejected.
    written: usize,
    health: Health,
}

/// Messages on their way.
#[derive(Debug, Default)]
struct Flight {
    /// The place of the next message to send.
    next: usize,
    /// Places of messages by their ids.
    waiting: BTreeMap<u16, usize>,
    is_rejected: bool,
    is_tolerant: bool,
    /// The invalid messages that a tolerant task has skipped, by their places.
    skipped: BTreeMap<usize, DataError>,
}

impl Flight {
    /// The place of the first message that is not done.
    fn first(&self) -> usize {
        self.waiting.values().min().copied().unwrap_or(self.next)
    }

    /// Skips a message if it is invalid and the task tolerates errors. Otherwise returns the error.
    fn reject(&mut self, place: usize, error: DataError) -> Result<(), DataError> {
        if !(self.is_tolerant && error.is_invalid_record()) {
            self.is_rejected = true;
            return Err(error);
        }
        self.skipped.insert(place, error);
        Ok(())
    }

    /// Appends the packet of a message. Returns false if the message is skipped because of its size.
    fn encode(
        &mut self,
        out: &mut Vec<u8>,
        place: usize,
        message: &Message,
        connection: &Connection,
    ) -> Result<bool, DataError> {
        let start = out.len();
        packet::publish(out, message, connection.version);
        let size = out.len() - start;
        let Some(limit) = connection.limits.maximum_packet_size.filter(|limit| size > *limit as usize) else {
            return Ok(true);
        };
        out.truncate(start);
        let cause = format!("the message needs a packet of {size} bytes, but the broker's limit is {limit}");
        self.reject(place, DataError::invalid_record(cause)).map(|()| false)
    }
}

fn late(_: time::Elapsed) -> DataError {
    DataError::retriable("the broker is not acknowledging messages")
}

impl MqttSinkTask {
    pub(super) fn new(settings: SinkSettings) -> Self {
        Self { settings, connection: None, errant: Vec::new(), written: 0, health: Health::default() }
    }

    /// Makes the message of a record.
    fn message(&self, record: Record) -> Result<Message, DataError> {
        let payload = match record.value.value {
            Value::String(text) => Bytes::from(text),
            Value::Bytes(bytes) => bytes,
            // Without bytes, a retained message deletes the one before.
            Value::Null => Bytes::new(),
            other => {
                let kind = other.type_name();
                let advice = "use StringConverter or ByteArrayConverter to pass it through unchanged";
                return Err(DataError::new(format!(
                    "a message must be a string or bytes, but the record value is of type {kind}: {advice}"
                )));
            }
        };
        let topic = record.topic;
        if topic.is_empty() || topic.len() > MAX_TEXT || topic.contains(['+', '#', '\0']) {
            return Err(DataError::new(format!("{topic} is not a valid MQTT topic name")));
        }
        if payload.len() > MAX_BODY - MAX_TEXT - 5 {
            return Err(DataError::new(format!("a message of {} bytes is too long for MQTT", payload.len())));
        }
        let (qos, is_retained) = (self.settings.qos, self.settings.is_retained);
        Ok(Message { topic, payload, qos, is_retained, is_duplicate: false, id: 0 })
    }

    /// Publishes all messages, again while no broker is there. `places` has the place of each one's record.
    async fn publish(&mut self, messages: &mut [Message], places: &[usize]) -> Result<(), SinkError> {
        let (mut done, mut began, mut pause) = (0, Instant::now(), BACKOFF);
        while let Some(rest) = messages.get_mut(done..).filter(|rest| !rest.is_empty()) {
            let mut flight = Flight { is_tolerant: self.settings.is_tolerant, ..Flight::default() };
            let outcome = self.attempt(rest, &mut flight).await;
            let published = flight.first();
            // Later messages are sent again.
            for (index, error) in flight.skipped.into_iter().filter(|(index, _)| *index < published) {
                self.errant.extend(places.get(done + index).map(|place| Errant { place: *place, cause: error }));
            }
            done += published;
            self.written = places.get(done).copied().unwrap_or_default();
            if published > 0 {
                self.health.working();
            }
            let Err(error) = outcome else { continue };
            self.connection = None;
            if published > 0 {
                (began, pause) = (Instant::now(), BACKOFF);
            }
            if !error.is_retriable() || began.elapsed() > self.settings.access.retry_time {
                // After a rejection, each automatic restart would repeat the messages before it.
                let is_permanent = flight.is_rejected && !error.is_retriable();
                return Err(if is_permanent { SinkError::Permanent(error) } else { SinkError::Retriable(error) });
            }
            self.health.blocked(&error);
            tracing::warn!(%error, "retrying the publish in {} ms", pause.delay().as_millis());
            time::sleep(pause.advance()).await;
        }
        Ok(())
    }

    async fn attempt(&mut self, messages: &mut [Message], flight: &mut Flight) -> Result<(), DataError> {
        let settings = &self.settings;
        let connection = match &mut self.connection {
            Some(connection) => connection,
            None => self.connection.insert(connect(settings).await?),
        };
        if settings.qos > 0 {
            return acknowledged(connection, messages, flight).await;
        }
        for (messages, first) in messages.chunks(WINDOW).zip((0..).step_by(WINDOW)) {
            let mut out = Vec::new();
            for (message, place) in messages.iter().zip(first..) {
                flight.encode(&mut out, place, message, connection)?;
            }
            connection.send(&out).await?;
        }
        // The broker acknowledges no message of QoS 0. It has read them when it answers.
        time::timeout(PATIENCE, connection.settle()).await.map_err(late)??;
        flight.next = messages.len();
        Ok(())
    }
}

async fn connect(settings: &SinkSettings) -> Result<Connection, DataError> {
    let connection = Connection::for_publishing(&settings.access, &settings.client_id).await?;
    if settings.qos == 0 || connection.version != Version::V5 {
        tracing::warn!(
            client_id = settings.client_id,
            qos = settings.qos,
            mqtt5 = connection.version == Version::V5,
            "messages that the broker's ACL denies are lost without an error; detecting that requires mqtt.qos=1 or 2, \
             and a broker with MQTT 5"
        );
    }
    Ok(connection)
}

/// Publishes messages that the broker acknowledges.
async fn acknowledged(
    connection: &mut Connection,
    messages: &mut [Message],
    flight: &mut Flight,
) -> Result<(), DataError> {
    let window = if messages.first().is_some_and(|message| message.qos == 2) { WINDOW_QOS_2 } else { WINDOW };
    let window = window.min(connection.limits.receive_maximum.unwrap_or(u16::MAX).into());
    loop {
        let mut out = Vec::new();
        while flight.waiting.len() < window
            && out.len() < PIECE
            && let Some(message) = messages.get_mut(flight.next)
        {
            // Ids come again after more messages than are under way.
            message.id = (flight.next % usize::from(u16::MAX)) as u16 + 1;
            if flight.encode(&mut out, flight.next, message, connection)? {
                flight.waiting.insert(message.id, flight.next);
            }
            flight.next += 1;
        }
        connection.send(&out).await?;
        if flight.waiting.is_empty() {
            return Ok(());
        }
        match time::timeout(PATIENCE, connection.next()).await.map_err(late)?? {
            Packet::Acknowledged(id) | Packet::Completed(id) => _ = flight.waiting.remove(&id),
            Packet::Rejected { id, code } => {
                let Some(&place) = flight.waiting.get(&id) else { continue };
                let topic = messages.get(place).map_or("", |message| &message.topic);
                flight.reject(place, v5::rejection(topic, code))?;
                flight.waiting.remove(&id);
            }
            Packet::Disconnected(code) => return Err(v5::error("closed the connection", code)),
            Packet::Received(id) => {
                let mut out = Vec::new();
                packet::release(&mut out, id);
                connection.send(&out).await?;
            }
            _ => {}
        }
    }
}

impl Sink for MqttSinkTask {
    fn open(&mut self, context: &mut SinkContext) {
        self.health = context.health.clone();
    }

    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        let records = batch.records;
        Box::pin(async move {
            self.errant.clear();
            self.written = 0;
            if records.is_empty() {
                // A broker drops clients that are quiet.
                if let Some(connection) = &mut self.connection
                    && connection.needs_ping()
                    && !matches!(time::timeout(PATIENCE, connection.settle()).await, Ok(Ok(())))
                {
                    self.connection = None;
                }
                return Ok(Progress::default());
            }
            let (mut messages, mut places) = (Vec::with_capacity(records.len()), Vec::with_capacity(records.len()));
            for (place, record) in records.into_iter().enumerate() {
                match self.message(record.record) {
                    Ok(message) => {
                        messages.push(message);
                        places.push(place);
                    }
                    Err(cause) => {
                        self.errant.push(Errant { place, cause });
                        // The task fails, and reads this record again.
                        if !self.settings.is_tolerant {
                            break;
                        }
                    }
                }
            }
            self.publish(&mut messages, &places).await?;
            self.errant.sort_by_key(|errant| errant.place);
            Ok(Progress::default().with_rejected(std::mem::take(&mut self.errant)))
        })
    }

    fn idle_timeout(&self) -> Option<Duration> {
        self.connection.as_ref().map(|connection| connection.keepalive / 2)
    }

    fn written_before_error(&self) -> Option<usize> {
        // The worker has not yet received the rejections.
        Some(self.errant.iter().map(|errant| errant.place).fold(self.written, usize::min))
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async { Ok(Progress::default()) })
    }
}

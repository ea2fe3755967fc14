//! Messages of a broker as records. The broker hears that the connector has a message when it is in its topic.
//!
//! ```text
//!   PUBLISH ──> record ──> topic ──settled──> PUBACK (QoS 1), PUBREC (QoS 2)
//! ```

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::{OffsetReader, SourceKey};
use ottla_connect_api::data::{Data, Record, Schema, Type, Value};
use ottla_env::backoff::Backoff;
use ottla_env::time::{self, Instant};
use ottla_schemas::json::Json;

use super::connection::Connection;
use super::packet::{self, Message, PINGREQ, Packet};
use super::settings::SourceSettings;
use crate::capture_task::{Closed, Output};
use crate::warnings;

/// The member of positions with the number of a message. The next run does not need it: the broker knows what is not
/// acknowledged.
const MESSAGE: &str = "message";
/// The waits after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), LONGEST_PAUSE);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// Begin filters whose messages a broker shares out, or treats in another way. What follows is the filter itself.
const PREFIXES: [&str; 2] = ["$queue/", "$exclusive/"];
const SHARED: &str = "$share/";
/// The answer to a subscription that the broker refuses.
const REFUSED: u8 = 0x80;
const NO_SUBACK: &str = "the broker did not acknowledge the subscription. Some brokers ignore subscriptions with \
                         mqtt.qos=2; mqtt.qos=1 also delivers each message at least once";

/// A message that the broker delivers again until it is acknowledged.
#[derive(Debug, Clone, Copy)]
struct UnderWay {
    number: u64,
    qos: u8,
    id: u16,
}

/// The schemas of keys, values and headers.
struct Schemas {
    text: Arc<Schema>,
    bytes: Arc<Schema>,
    number: Arc<Schema>,
    boolean: Arc<Schema>,
}

/// Reads a broker for the worker.
struct Reader {
    settings: SourceSettings,
    output: Output,
    schemas: Schemas,
    /// The number of the last message.
    number: u64,
    under_way: VecDeque<UnderWay>,
    /// Messages of QoS 2 that are in their topic, and whose ids the broker has not released.
    received: BTreeSet<u16>,
    /// Whether the broker may have subscriptions of an earlier configuration.
    has_session: bool,
    /// Whether the connector has been connected before, in this run or an earlier one.
    expects_session: bool,
    /// Whether the broker has confirmed the subscriptions of this configuration for the current session.
    is_subscribed: bool,
    /// When the connector was last connected.
    connected: Instant,
}

/// Why a session has ended.
enum End {
    Closed,
    Failed(DataError),
}

impl From<DataError> for End {
    fn from(error: DataError) -> Self {
        Self::Failed(error)
    }
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        Self::Failed(error.into())
    }
}

impl From<Closed> for End {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

/// Reads messages until the worker wants no more.
pub(super) async fn run(
    settings: SourceSettings,
    offsets: Arc<dyn OffsetReader>,
    output: Output,
) -> Result<(), DataError> {
    let schema = |kind| Arc::new(Schema::new(kind));
    let schemas = Schemas {
        text: schema(Type::String),
        bytes: schema(Type::Bytes),
        number: schema(Type::Int32),
        boolean: schema(Type::Boolean),
    };
    let mut reader = Reader {
        settings,
        output,
        schemas,
        number: 0,
        under_way: VecDeque::new(),
        received: BTreeSet::new(),
        has_session: false,
        expects_session: offsets.offset(&SourceKey::new()).await?.is_some(),
        is_subscribed: false,
        connected: Instant::now(),
    };
    let mut pause = BACKOFF;
    loop {
        let began = Instant::now();
        let error = match reader.session().await {
            End::Closed => return Ok(()),
            End::Failed(error) => error,
        };
        // Two connectors of one name would end each other's connections without a pause.
        if reader.connected.saturating_duration_since(began) > LONGEST_PAUSE {
            pause = BACKOFF;
        }
        if !error.is_retriable() || reader.connected.elapsed() > reader.settings.access.retry_time {
            return Err(error);
        }
        tracing::warn!(%error, "reconnecting to the MQTT broker in {} ms", pause.delay().as_millis());
        tokio::select! {
            () = reader.output.closed() => return Ok(()),
            () = time::sleep(pause.advance()) => {}
        }
    }
}

impl Reader {
    /// Reads on a new connection until it fails, or the worker wants no more.
    async fn session(&mut self) -> End {
        let SourceSettings { access, client_id, is_clean, .. } = &self.settings;
        let (mut connection, has_session) = match Connection::open(access, client_id, *is_clean).await {
            Ok(opened) => opened,
            Err(error) => return error.cause.into(),
        };
        // The broker delivers again what it has no acknowledgment for.
        self.under_way.clear();
        if !has_session {
            self.received.clear();
            if self.expects_session && !is_clean {
                tracing::error!(
                    client_id,
                    "the MQTT broker has no session for the connector; queued messages are lost"
                );
                warnings::MQTT_SESSION.report("");
            }
        }
        if self.expects_session && (*is_clean || self.settings.qos == 0) {
            warnings::MQTT_OFFLINE.report("");
        }
        // Another server of the list may have a session of an earlier configuration.
        self.is_subscribed &= has_session && access.servers.len() == 1;
        (self.has_session, self.expects_session) = (has_session, true);
        let Err(end) = self.read(&mut connection).await;
        self.connected = Instant::now();
        if matches!(end, End::Closed) {
            // What has reached its topic in the meantime is acknowledged, too.
            let _ = self.acknowledge(&mut connection).await;
            connection.close().await;
        }
        end
    }

    async fn read(&mut self, connection: &mut Connection) -> Result<std::convert::Infallible, End> {
        // Each SUBSCRIBE makes the broker send all retained messages again.
        if !self.is_subscribed {
            let mut out = Vec::new();
            packet::subscribe(&mut out, 1, &self.settings.filters, self.settings.qos);
            connection.send(&out).await?;
        }
        let mut settled = self.output.settled();
        loop {
            tokio::select! {
                biased;
                () = self.output.closed() => return Err(End::Closed),
                Ok(()) = settled.changed() => self.acknowledge(connection).await?,
                packet = connection.next() => {
                    let mut next = Some(packet?);
                    while let Some(packet) = next {
                        self.handle(connection, packet).await?;
                        next = connection.buffered()?;
                    }
                    alive(connection, self.output.send()).await?;
                    self.acknowledge(connection).await?;
                }
                // The backlog of a session may precede SUBACK, so each message restarts the timeout.
                () = time::sleep(self.settings.access.connect_timeout), if !self.is_subscribed => {
                    return Err(DataError::needs_operator(NO_SUBACK).into());
                }
            }
        }
    }

    async fn handle(&mut self, connection: &mut Connection, packet: Packet) -> Result<(), End> {
        let mut out = Vec::new();
        match packet {
            Packet::Publish(message) if message.qos == 2 && self.received.contains(&message.id) => {
                packet::acknowledge(&mut out, 2, message.id);
            }
            Packet::Publish(message) => return self.pass_on(connection, message).await,
            Packet::Released(id) => {
                self.received.remove(&id);
                packet::complete(&mut out, id);
            }
            Packet::Subscribed(answers) => {
                self.check(&answers)?;
                self.is_subscribed = true;
            }
            _ => {}
        }
        Ok(connection.send(&out).await?)
    }

    /// Checks the answers to the subscriptions.
    fn check(&self, answers: &[u8]) -> Result<(), DataError> {
        for (filter, answer) in self.settings.filters.iter().zip(answers) {
            if *answer == REFUSED {
                return Err(DataError::needs_operator(format!("the broker rejected the subscription to {filter}")));
            }
            if *answer < self.settings.qos {
                tracing::warn!(topic = filter, qos = answer, "the broker granted a lower QoS than mqtt.qos");
                if *answer == 0 {
                    warnings::MQTT_QOS.report(filter);
                }
            }
        }
        Ok(())
    }

    async fn pass_on(&mut self, connection: &mut Connection, message: Message) -> Result<(), End> {
        let is_wanted = !self.has_session || self.settings.filters.iter().any(|filter| covers(filter, &message.topic));
        self.number += u64::from(is_wanted);
        if message.qos > 0 {
            self.under_way.push_back(UnderWay { number: self.number, qos: message.qos, id: message.id });
        }
        if !is_wanted {
            tracing::debug!(topic = message.topic, "dropped a message from an earlier subscription");
            warnings::MQTT_UNSUBSCRIBED.report("");
            return Ok(());
        }
        let bytes = message.payload.len();
        let position: SourceKey = [(MESSAGE.to_owned(), Json::Number(self.number.into()))].into();
        let record = record(&self.schemas, &self.settings.topic, message);
        Ok(alive(connection, self.output.push_with(record, position, bytes)).await?)
    }

    /// Tells the broker which messages are in their topic, or were skipped.
    async fn acknowledge(&mut self, connection: &mut Connection) -> io::Result<()> {
        let settled = match self.output.settled().borrow().as_ref().and_then(|position| position.get(MESSAGE)) {
            Some(Json::Number(number)) => number.as_u64().unwrap_or_default(),
            _ => 0,
        };
        let mut out = Vec::new();
        while let Some(message) = self.under_way.pop_front_if(|message| message.number <= settled) {
            if message.qos == 2 {
                self.received.insert(message.id);
            }
            packet::acknowledge(&mut out, message.qos, message.id);
        }
        connection.send(&out).await
    }
}

/// Waits for the worker, and keeps the connection alive meanwhile. Nobody reads the broker's answers.
async fn alive(connection: &mut Connection, work: impl Future<Output = Result<(), Closed>>) -> Result<(), Closed> {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            // The worker gets the records in any case. A lost connection fails with the next packet.
            () = connection.quiet() => drop(connection.send(PINGREQ).await),
        }
    }
}

fn record(schemas: &Schemas, topic: &str, message: Message) -> Record {
    let data = |schema: &Arc<Schema>, value| Data { schema: Some(Arc::clone(schema)), value };
    let headers = [
        ("mqtt.message.id", data(&schemas.number, Value::Int32(message.id.into()))),
        ("mqtt.qos", data(&schemas.number, Value::Int32(message.qos.into()))),
        ("mqtt.retained", data(&schemas.boolean, Value::Boolean(message.is_retained))),
        ("mqtt.duplicate", data(&schemas.boolean, Value::Boolean(message.is_duplicate))),
    ];
    Record {
        topic: topic.to_owned(),
        partition: None,
        key: data(&schemas.text, Value::String(message.topic)),
        value: data(&schemas.bytes, Value::Bytes(message.payload)),
        timestamp_ms: Some(time::wall_clock_ms()),
        headers: headers.map(|(name, data)| (name.to_owned(), data)).into(),
    }
}

/// Whether a filter covers a topic.
fn covers(filter: &str, topic: &str) -> bool {
    let shared = filter.strip_prefix(SHARED).and_then(|rest| rest.split_once('/')).map(|(_, filter)| filter);
    let filter = shared.or_else(|| PREFIXES.iter().find_map(|prefix| filter.strip_prefix(prefix))).unwrap_or(filter);
    let mut levels = topic.split('/');
    for wanted in filter.split('/') {
        match (wanted, levels.next()) {
            ("#", _) => return true,
            ("+", Some(_)) => {}
            (wanted, Some(level)) if wanted == level => {}
            _ => return false,
        }
    }
    levels.next().is_none()
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use ottla_env::task::Runtime;

    use super::*;
    use crate::mqtt::connection::tests::connected;

    #[test]
    fn a_connection_stays_while_the_worker_takes_nothing() {
        Runtime::new(2).unwrap().block_on(async {
            let (mut connection, broker) = connected(Duration::from_millis(10)).await;
            let mut pings = [0; 8];
            let work = async {
                broker.read_exact(&mut pings).await.unwrap();
                drop(broker);
                Ok(())
            };
            assert_eq!(alive(&mut connection, work).await, Ok(()));
            assert_eq!(pings, [0xC0, 0, 0xC0, 0, 0xC0, 0, 0xC0, 0]);
            // Each ping looks at the work twice, and the broker is gone.
            let mut looks = 0;
            let work = std::future::poll_fn(|_| {
                looks += 1;
                if looks < 10 { Poll::Pending } else { Poll::Ready(Ok(())) }
            });
            assert_eq!(alive(&mut connection, work).await, Ok(()), "the worker gets its records");
            assert!(connection.next().await.is_err());
        });
    }

    #[test]
    fn filters_cover_topics_by_levels() {
        for (filter, topic) in [
            ("a/+/c", "a/b/c"),
            ("a/#", "a"),
            ("a/#", "a/b/c"),
            ("#", "a"),
            ("$share/g/a/+", "a/b"),
            ("$queue/a", "a"),
            ("/a", "/a"),
        ] {
            assert!(covers(filter, topic), "{filter} {topic}");
        }
        for (filter, topic) in [("a/+", "a"), ("a/+", "a/b/c"), ("a", "a/b"), ("a/b", "a"), ("b/#", "a/b")] {
            assert!(!covers(filter, topic), "{filter} {topic}");
        }
    }
}

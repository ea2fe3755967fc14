//! A topic with signals. The key of a record names the connector by its `topic.prefix`, and the value is a signal in
//! JSON.

use std::time::Duration;

use ottla_client::config::ConfigError;
use ottla_client::{Consumer, ConsumerConfig, Error, OffsetAndMetadata, TopicPartition};
use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_env::time;
use tokio::sync::mpsc;

use super::super::properties::TOPIC_PREFIX;
use super::channels::{Pending, Sent};
use super::properties as p;
use super::settings::SignalSettings;
use super::signal::Signal;
use crate::warnings;

/// The longest wait for records, after which the reader sees that nobody takes them.
const STEP: Duration = Duration::from_secs(1);

/// Where signals come from, and which are for this connector.
#[derive(Debug, Clone)]
pub(super) struct SignalTopic {
    partition: TopicPartition,
    key: String,
    consumer: ConsumerConfig,
}

impl SignalTopic {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let key = config.string(&TOPIC_PREFIX)?;
        let named = config.string(&p::TOPIC)?;
        let servers = config.string(&p::SERVERS)?;
        if servers.is_empty() {
            return Err(config.invalid(&p::SERVERS, "it has no default and is required by the kafka channel"));
        }
        let mut consumer = ConsumerConfig::default();
        let own = [
            ("bootstrap.servers", servers),
            ("group.id", config.string(&p::GROUP)?),
            ("auto.offset.reset", "earliest".to_owned()),
        ];
        let given = config.below(p::CONSUMER);
        for (name, value) in
            own.iter().map(|(name, value)| (*name, value)).chain(given.0.iter().map(|(n, v)| (n.as_str(), v)))
        {
            let full = format!("{}{name}", p::CONSUMER);
            match consumer.set(name, value) {
                Ok(()) => {}
                // Java's clients have more properties, and ignore those that they do not know.
                Err(ConfigError::Unknown { .. }) => tracing::warn!("the property {full} has no effect"),
                // The value may be a secret.
                Err(error) => {
                    let (value, cause) = (Some("[hidden]".to_owned()), error.to_string());
                    return Err(InvalidConfig { name: full, value, cause });
                }
            }
        }
        // Offsets are committed when the connector has the signals.
        consumer.enable_auto_commit = false;
        let topic = if named.is_empty() { format!("{key}-signal") } else { named };
        Ok(Self { partition: TopicPartition::new(topic, 0), key, consumer })
    }

    /// Reads records from the last committed one on. `place` outlasts a lost connection.
    async fn read(&self, signals: &mpsc::Sender<Sent>, place: &mut Place) -> Result<(), Error> {
        let mut consumer = Consumer::connect(self.consumer.clone()).await?;
        consumer.assign([self.partition.clone()]);
        // Signals that wait to be kept come again.
        let mut again = place.sent;
        while !signals.is_closed() {
            let records = consumer.poll(STEP).await?;
            for record in &records {
                if record.offset < again {
                    continue;
                }
                (again, place.sent) = (0, record.offset + 1);
                if record.key.as_deref() != Some(self.key.as_bytes()) {
                    if self.consumer.group_id.as_deref() == Some(p::DEFAULT_GROUP) {
                        tracing::warn!(
                            topic = &*self.partition.topic,
                            offset = record.offset,
                            "skipped a signal for another connector, which can miss it unless each connector has its \
                             own signal.kafka.groupId"
                        );
                        warnings::SIGNAL_IGNORED.report("");
                    }
                    continue;
                }
                let line = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
                match Signal::of_line(&line) {
                    Some(signal) => place.pending.send(signals, signal, place.sent).await,
                    None => {
                        tracing::warn!(offset = record.offset, "ignoring a record that is not a signal");
                        warnings::SIGNAL_IGNORED.report("");
                    }
                }
            }
            let kept = place.pending.kept();
            let next = if place.pending.0.is_empty() { Some(place.sent) } else { kept };
            if let Some(next) = next.filter(|next| *next != place.committed) {
                let offsets = [(self.partition.clone(), OffsetAndMetadata::new(next))];
                consumer.commit_offsets(offsets.into()).await?;
                place.committed = next;
            }
        }
        Ok(())
    }
}

/// How far the signals of the topic are.
#[derive(Debug, Default)]
struct Place {
    /// The offset behind the last record that was sent.
    sent: i64,
    pending: Pending<i64>,
    /// What is committed: all signals before it are kept.
    committed: i64,
}

/// Passes on the signals of a topic until nobody takes them.
pub(super) async fn follow(settings: SignalSettings, signals: mpsc::Sender<Sent>) {
    let Some(topic) = &settings.topic else { return };
    let mut place = Place::default();
    while !signals.is_closed() {
        if let Err(error) = topic.read(&signals, &mut place).await {
            tracing::warn!(topic = &*topic.partition.topic, %error, "cannot read signals");
        }
        time::sleep(settings.poll_interval).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_of_java_are_passed_over() {
        let read = |name: &str, value: &str| {
            let own = [("topic.prefix", "shop"), ("signal.kafka.bootstrap.servers", "kafka:9092"), (name, value)];
            SignalTopic::new(&Config::from(own))
        };
        let topic = read("signal.consumer.interceptor.of.java", "x").unwrap();
        assert_eq!((&*topic.partition.topic, topic.key.as_str()), ("shop-signal", "shop"));
        let invalid = read("signal.consumer.fetch.max.bytes", "many").unwrap_err();
        let expected = ("signal.consumer.fetch.max.bytes", Some("[hidden]"));
        assert_eq!((invalid.name.as_str(), invalid.value.as_deref()), expected);
    }
}

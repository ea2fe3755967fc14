//! Translates librdkafka's names and values of properties into Kafka's.
//!
//! `set` does not do this, because connectors and client files may contain such names, which have never had an effect.

use super::{ConfigError, ConsumerConfig, ProducerConfig};

pub(super) const MESSAGE_TIMEOUT: &str = "message.timeout.ms";

/// librdkafka's name, and Kafka's.
const ALIASES: [(&str, &str); 13] = [
    ("compression.codec", "compression.type"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    (MESSAGE_TIMEOUT, "delivery.timeout.ms"),
    ("metadata.broker.list", "bootstrap.servers"),
    ("queue.buffering.max.kbytes", "buffer.memory"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("socket.timeout.ms", "request.timeout.ms"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

impl ProducerConfig {
    /// Sets a property by librdkafka's name and value, including `partitioner`. It also takes those of [`Self::set`].
    ///
    /// # Errors
    /// When the property is unknown or unsupported, or the value is invalid.
    pub fn set_librdkafka(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        if name == "partitioner" {
            let expected = "random, consistent, consistent_random, murmur2, murmur2_random, fnv1a or fnv1a_random";
            self.partitioner = value.trim().parse().map_err(|_| invalid(name, value, expected))?;
            return Ok(());
        }
        set(name, value, &Self::names(), |name, value| self.set(name, value))?;
        self.explicit.extend(matches!(name, MESSAGE_TIMEOUT | "delivery.timeout.ms").then_some(MESSAGE_TIMEOUT));
        Ok(())
    }
}

impl ConsumerConfig {
    /// Sets a property by librdkafka's name and value. It also takes those of [`Self::set`].
    ///
    /// # Errors
    /// When the property is unknown or unsupported, or the value is invalid.
    pub fn set_librdkafka(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        set(name, value, &Self::names(), |name, value| self.set(name, value))
    }
}

fn invalid(name: &str, value: &str, expected: &'static str) -> ConfigError {
    ConfigError::Value { name: name.to_owned(), value: value.to_owned(), expected }
}

/// Passes a property to `set_kafka` under the name among `names` that it stands for.
fn set(
    name: &str,
    value: &str,
    names: &[&str],
    set_kafka: impl FnOnce(&str, &str) -> Result<(), ConfigError>,
) -> Result<(), ConfigError> {
    let unsupported = |advice| Err(ConfigError::Conflict(format!("{name}={value} is not supported: {advice}")));
    let not_a_number = || invalid(name, value, "a number that is not negative");
    let is_switch = name.starts_with("enable.") || name.starts_with("allow.") || name == "check.crcs";
    let value = match value.trim() {
        "0" | "f" if is_switch => "false",
        "1" | "t" if is_switch => "true",
        _ => value,
    };
    let converted = match (name, value.trim()) {
        ("enable.auto.offset.store", "true") | ("enable.partition.eof", "false") => return Ok(()),
        ("enable.auto.offset.store", _) => return unsupported("use Consumer::commit_handle"),
        ("enable.partition.eof", _) => return unsupported("compare Consumer::position with Consumer::high_watermark"),
        ("queue.buffering.max.messages", _) => return unsupported("set queue.buffering.max.kbytes"),
        ("batch.num.messages", _) => return unsupported("set batch.size"),
        ("queued.min.messages" | "queued.max.messages.kbytes", _) => return unsupported("set fetch.max.bytes"),
        ("statistics.interval.ms", ms) if ms != "0" => return unsupported("call `metrics` of the client"),
        ("statistics.interval.ms", _) | ("socket.nagle.disable", "true") => return Ok(()),
        ("debug", _) => return unsupported("install a `tracing` subscriber"),
        // librdkafka then makes no periodic commits, whereas Kafka's clients commit constantly.
        ("auto.commit.interval.ms", "0") => {
            return unsupported("remove it, set enable.auto.commit=false, and commit before closing");
        }
        ("bootstrap.servers" | "metadata.broker.list", servers) if servers.contains("://") => {
            return unsupported("list only HOST:PORT, and set security.protocol");
        }
        ("compression.codec" | "compression.type", codec) => codec.to_ascii_lowercase(),
        ("auto.offset.reset", "smallest" | "beginning") => "earliest".to_owned(),
        ("auto.offset.reset", "largest" | "end") => "latest".to_owned(),
        ("auto.offset.reset", "error") => "none".to_owned(),
        // These values mean that there is no limit.
        (MESSAGE_TIMEOUT | "delivery.timeout.ms", "0") | ("topic.metadata.refresh.interval.ms", "-1") => {
            i32::MAX.to_string()
        }
        ("queue.buffering.max.kbytes", size) => {
            (u64::from(size.parse::<u32>().map_err(|_| not_a_number())?) * 1024).to_string()
        }
        ("queue.buffering.max.ms" | "linger.ms", ms) => {
            ms.parse::<f64>().ok().filter(|ms| *ms >= 0.0).ok_or_else(not_a_number)?.ceil().to_string()
        }
        _ => value.to_owned(),
    };
    let alias = ALIASES.iter().find(|(alias, kafka)| *alias == name && names.contains(kafka));
    set_kafka(alias.map_or(name, |(_, kafka)| kafka), &converted)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::config::{OffsetReset, Partitioner};
    use crate::{ConsumerConfig, ProducerConfig};

    #[test]
    fn every_alias_sets_a_property_of_its_own_kind_of_client() {
        for (alias, name) in super::ALIASES {
            let value = if alias == "compression.codec" { "lz4" } else { "1" };
            assert_eq!(
                ProducerConfig::default().set_librdkafka(alias, value).is_ok(),
                ProducerConfig::names().contains(&name)
            );
            assert_eq!(
                ConsumerConfig::default().set_librdkafka(alias, value).is_ok(),
                ConsumerConfig::names().contains(&name)
            );
            assert!(ProducerConfig::names().contains(&name) || ConsumerConfig::names().contains(&name), "{name}");
        }
    }

    #[test]
    fn no_value_gets_another_meaning() {
        let (mut producer, mut consumer) = (ProducerConfig::default(), ConsumerConfig::default());
        for (name, value) in [("auto.commit.interval.ms", "0"), ("bootstrap.servers", "SSL://a:1")] {
            assert!(
                consumer.set_librdkafka(name, value).is_err_and(|error| error.to_string().contains("not supported"))
            );
        }
        consumer.set_librdkafka("enable.auto.commit", "0").expect("a boolean");
        assert!(!consumer.enable_auto_commit);
        producer.set_librdkafka("compression.type", "ZSTD").expect("a codec");
        producer.set_librdkafka("delivery.timeout.ms", "5000").expect("a timeout");
        assert_eq!(producer.resolved().expect("a shorter request timeout").delivery_timeout, Duration::from_secs(5));
    }

    #[test]
    fn values_are_converted() {
        let mut producer = ProducerConfig::default();
        for (name, value) in
            [("message.timeout.ms", "5000"), ("queue.buffering.max.ms", "0.5"), ("queue.buffering.max.kbytes", "2")]
        {
            producer.set_librdkafka(name, value).expect("an alias");
        }
        assert!(producer.set("request.required.acks", "1").is_err() && producer.set("partitioner", "random").is_err());
        producer.set_librdkafka("partitioner", "consistent_random").expect("a partitioner");
        assert_eq!(producer.partitioner, Partitioner::ConsistentRandom);
        let producer = producer.resolved().expect("a shorter request timeout");
        let times = [producer.linger, producer.delivery_timeout, producer.client.request_timeout];
        assert_eq!((times, producer.buffer_memory), ([1, 5000, 4999].map(Duration::from_millis), 2048));
        let mut consumer = ConsumerConfig::default();
        consumer.set_librdkafka("auto.offset.reset", "smallest").expect("an alias");
        consumer.set_librdkafka("enable.partition.eof", "false").expect("what the consumer does");
        assert_eq!(consumer.auto_offset_reset, OffsetReset::Earliest);
        assert!(
            consumer
                .set_librdkafka("enable.partition.eof", "true")
                .expect_err("unsupported")
                .to_string()
                .contains("high_watermark")
        );
    }
}

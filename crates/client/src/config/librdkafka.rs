//! Translates librdkafka's names and values of properties into Kafka's.

use super::ConfigError;

pub(super) const MESSAGE_TIMEOUT: &str = "message.timeout.ms";

/// librdkafka's name, and Kafka's.
const ALIASES: [(&str, &str); 12] = [
    ("compression.codec", "compression.type"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    (MESSAGE_TIMEOUT, "delivery.timeout.ms"),
    ("queue.buffering.max.kbytes", "buffer.memory"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("socket.timeout.ms", "request.timeout.ms"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

/// A property under its alias, under Kafka's name, and with Kafka's value.
pub(super) struct Translated {
    pub(super) alias: &'static str,
    pub(super) name: &'static str,
    pub(super) value: String,
}

/// `None` if the property needs no translation.
pub(super) fn translate(name: &str, value: &str) -> Result<Option<Translated>, ConfigError> {
    let value = value.trim();
    if name == "auto.offset.reset" {
        let value = match value {
            "smallest" | "beginning" => "earliest",
            "largest" | "end" => "latest",
            "error" => "none",
            _ => return Ok(None),
        };
        return Ok(Some(Translated { alias: "auto.offset.reset", name: "auto.offset.reset", value: value.to_owned() }));
    }
    let Some(&(alias, name)) = ALIASES.iter().find(|(alias, _)| *alias == name) else { return Ok(None) };
    let invalid = || ConfigError::Value {
        name: alias.to_owned(),
        value: value.to_owned(),
        expected: "a number that is not negative",
    };
    let value = match alias {
        // Zero means no limit.
        MESSAGE_TIMEOUT if value == "0" => i32::MAX.to_string(),
        "queue.buffering.max.kbytes" => (u64::from(value.parse::<u32>().map_err(|_| invalid())?) * 1024).to_string(),
        "queue.buffering.max.ms" => {
            value.parse::<f64>().ok().filter(|ms| *ms >= 0.0).ok_or_else(invalid)?.ceil().to_string()
        }
        _ => value.to_owned(),
    };
    Ok(Some(Translated { alias, name, value }))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::config::OffsetReset;
    use crate::{ConsumerConfig, ProducerConfig};

    #[test]
    fn every_alias_sets_a_property_of_its_own_kind_of_client() {
        for (alias, name) in super::ALIASES {
            let value = if alias == "compression.codec" { "lz4" } else { "1" };
            assert_eq!(ProducerConfig::default().set(alias, value).is_ok(), ProducerConfig::names().contains(&name));
            assert_eq!(ConsumerConfig::default().set(alias, value).is_ok(), ConsumerConfig::names().contains(&name));
            assert!(ProducerConfig::names().contains(&name) || ConsumerConfig::names().contains(&name), "{name}");
        }
    }

    #[test]
    fn values_are_converted() {
        let mut producer = ProducerConfig::default();
        for (name, value) in
            [("message.timeout.ms", "5000"), ("queue.buffering.max.ms", "0.5"), ("queue.buffering.max.kbytes", "2")]
        {
            producer.set(name, value).expect("an alias");
        }
        let producer = producer.resolved().expect("a shorter request timeout");
        let times = [producer.linger, producer.delivery_timeout, producer.client.request_timeout];
        assert_eq!((times, producer.buffer_memory), ([1, 5000, 4999].map(Duration::from_millis), 2048));
        let mut consumer = ConsumerConfig::default();
        consumer.set("auto.offset.reset", "smallest").expect("an alias");
        consumer.set("enable.partition.eof", "false").expect("what the consumer does");
        assert_eq!(consumer.auto_offset_reset, OffsetReset::Earliest);
        assert!(
            consumer
                .set("enable.partition.eof", "true")
                .expect_err("unsupported")
                .to_string()
                .contains("high_watermark")
        );
    }
}

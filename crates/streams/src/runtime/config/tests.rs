use super::*;

fn config(properties: &[(&str, &str)]) -> StreamsConfig {
    let mut config = StreamsConfig::new("app");
    for (name, value) in properties {
        config.set(name, value).unwrap();
    }
    config
}

fn refusal(name: &str, value: &str) -> String {
    StreamsConfig::new("app").set(name, value).unwrap_err().to_string()
}

#[test]
fn the_guarantee_decides_the_commit_interval_and_the_isolation_of_consumers() {
    let config = config(&[]);
    assert_eq!(config.commit_interval(), COMMIT_INTERVAL);
    assert_eq!(config.main_consumer().unwrap().isolation_level, IsolationLevel::ReadCommitted);
    let uncommitted = ("isolation.level", "read_uncommitted");
    assert_eq!(self::config(&[uncommitted]).main_consumer().unwrap().isolation_level, IsolationLevel::ReadUncommitted);
    assert!(self::config(&[uncommitted, ("processing.guarantee", "exactly_once_v2")]).main_consumer().is_err());
    let config = self::config(&[("processing.guarantee", "exactly_once_v2")]);
    assert_eq!(config.commit_interval(), Duration::from_millis(100));
    assert_eq!(config.restore_consumer().unwrap().isolation_level, IsolationLevel::ReadCommitted);
    let config = self::config(&[("processing.guarantee", "exactly_once_v2"), ("commit.interval.ms", "7")]);
    assert_eq!(config.commit_interval(), Duration::from_millis(7));
}

#[test]
fn properties_of_one_client_go_before_those_of_all_consumers() {
    let config = config(&[
        ("main.consumer.max.poll.records", "7"),
        ("max.poll.records", "9"),
        ("consumer.max.poll.records", "5"),
        ("producer.linger.ms", "3"),
        ("bootstrap.servers", "b:1"),
    ]);
    assert_eq!(config.main_consumer().unwrap().max_poll_records, 7);
    assert_eq!(config.restore_consumer().unwrap().max_poll_records, 5);
    let all = self::config(&[("max.poll.records", "9"), ("compression.type", "gzip")]);
    assert_eq!(all.restore_consumer().unwrap().max_poll_records, 9);
    assert_eq!(all.producer(None).unwrap().compression.name(), "gzip");
    let latest = self::config(&[("auto.offset.reset", "latest")]);
    assert_eq!(latest.main_consumer().unwrap().auto_offset_reset, OffsetReset::Latest);
    assert_eq!(latest.restore_consumer().unwrap().auto_offset_reset, OffsetReset::Earliest);
    assert!(
        self::config(&[("deserialization.exception.handler", "o.a.k.LogAndContinueExceptionHandler")])
            .skips_unreadable_records
    );
    let producer = config.producer(Some("t")).unwrap();
    assert_eq!((producer.linger, producer.transactional_id), (Duration::from_millis(3), Some("t".to_owned())));
    assert_eq!(producer.client.bootstrap_servers, ["b:1"]);
}

#[test]
fn the_producer_can_have_its_own_request_timeout() {
    let config = config(&[("producer.request.timeout.ms", "2000"), ("producer.delivery.timeout.ms", "4000")]);
    config.validate().unwrap();
    assert_eq!(config.producer(None).unwrap().client.request_timeout, Duration::from_secs(2));
    assert_eq!(config.main_consumer().unwrap().client.request_timeout, Duration::from_secs(30));
}

#[test]
fn a_wrong_property_is_refused_with_a_sentence() {
    assert_eq!(
        refusal("processing.guarantee", "exactly_once"),
        "Invalid value exactly_once for configuration processing.guarantee: String must be one of: at_least_once, \
         exactly_once_v2"
    );
    assert!(refusal("num.standby.replicas", "1").contains("set streams.num.standby.replicas on the group"));
    assert!(refusal("consumer.enable.auto.commit", "true").contains("commit.interval.ms"));
    assert!(refusal("restore.consumer.group.instance.id", "i").contains("only the main consumer"));
    let named = config(&[("consumer.group.instance.id", "i")]);
    assert_eq!((named.group_instance_id, named.overrides.len()), (Some("i".to_owned()), 0));
    assert!(refusal("enable.auto.commit", "true").contains("commit.interval.ms"));
    assert!(refusal("producer.client.id", "me").contains("share client.id"));
    assert!(refusal("group.protocol", "classic").contains("must be streams"));
    assert!(refusal("num.stream.threads", "0").contains("at least 1"));
    assert!(refusal("application.server", "here").contains("host:port"));
    assert!(refusal("processing.exception.handler", "org.example.Mine").contains("LogAndContinue"));
    assert_eq!(refusal("poll.mss", "1"), "unknown property `poll.mss`; did you mean `poll.ms`?");
    assert!(StreamsConfig::default().validate().unwrap_err().to_string().contains("application.id is missing"));
    let slow = config(&[("processing.guarantee", "exactly_once_v2"), ("commit.interval.ms", "30000")]);
    assert!(slow.validate().unwrap_err().to_string().contains("every transaction would time out"));
    assert!(StreamsConfig::new("a b").validate().unwrap_err().to_string().contains("contains ` `"));
}

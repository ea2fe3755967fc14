use ottla_client::config::Acks;

use super::*;

fn config(properties: &[(&str, &str)]) -> WorkerConfig {
    let mut config = WorkerConfig::default();
    for (name, value) in properties {
        config.set(name, value).unwrap();
    }
    config
}

#[test]
fn kafkas_properties_files_are_read() {
    let config = config(&[
        ("bootstrap.servers", "a:9092,b:9092"),
        ("key.converter", "org.apache.kafka.connect.json.JsonConverter"),
        ("key.converter.schemas.enable", "true"),
        ("offset.storage.file.filename", "/tmp/connect.offsets"),
        ("offset.flush.interval.ms", "10000"),
        ("plugin.path", "/usr/share/java"),
        ("group.id", "connect-cluster"),
        ("offset.storage.topic", "connect-offsets"),
        ("offset.storage.replication.factor", "1"),
        ("offset.storage.partitions", "5"),
        ("status.storage.partitions", "-1"),
        ("listeners", "HTTP://:8084,https://:8443"),
    ]);
    assert_eq!(config.client.bootstrap_servers, ["a:9092", "b:9092"]);
    assert_eq!(config.converters.0["key.converter.schemas.enable"], "true");
    assert_eq!(config.offset_flush_interval, Duration::from_secs(10));
    assert_eq!(config.http.listeners().map(|listener| listener.port).collect::<Vec<_>>(), [8084, 8443]);
    let topic = StorageTopic { name: "connect-offsets".to_owned(), partitions: 5, replication_factor: 1 };
    assert_eq!((config.offset_topic, config.status_topic.partitions), (topic, -1));
}

#[test]
fn wrong_names_and_values_are_told_apart() {
    let mut config = WorkerConfig::default();
    assert!(matches!(config.set("offset.flush.interval", "1"), Err(ConfigError::Unknown { .. })));
    assert!(config.set("ottla.task.stall.timeout.ms", "1").is_ok(), "a connector property is not unknown");
    for (name, value) in [
        ("offset.flush.interval.ms", "soon"),
        ("producer.linger.ms", "-1"),
        ("listeners", "ftp://:8443"),
        ("ssl.client.auth", "maybe"),
        ("rest.extension.classes", "com.example.Extension"),
        ("listeners", "http://host"),
        ("connector.client.config.override.policy", "Some"),
    ] {
        assert!(!matches!(config.set(name, value), Ok(()) | Err(ConfigError::Unknown { .. })), "{name}={value}");
    }
}

#[test]
fn stores_are_for_clients_and_for_the_rest_interface() {
    let shared = [("ssl.truststore.location", "kafka.jks"), ("ssl.keystore.location", "worker.jks")];
    let own = [("listeners.https.ssl.keystore.location", "rest.jks"), ("listeners.https.ssl.client.auth", "required")];
    assert_eq!(config(&shared).client.security, config(&[shared, own].concat()).client.security);
    assert_ne!(config(&shared).client.security, ClientConfig::default().security);
    assert_ne!(config(&shared).http, config(&own).http);
    let extension = "org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension";
    let http = config(&[("rest.extension.classes", extension)]).http;
    assert!(http.authentication.is_basic && http.authentication.realm == "KafkaConnect");
}

#[test]
fn a_connectors_own_client_properties_are_the_strongest() {
    let config = config(&[
        ("client.id", "worker"),
        ("producer.linger.ms", "1"),
        ("producer.batch.size", "10"),
        ("consumer.max.poll.records", "7"),
        ("consumer.enable.auto.commit", "true"),
    ]);
    let own = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let overrides = [("linger.ms", "2"), ("max.block.ms", "9"), ("unknown", "x")];
    let connector = Config(overrides.map(|(name, value)| own(&format!("producer.override.{name}"), value)).into());
    let producer = config.producer(&connector, "p").unwrap();
    assert_eq!((producer.linger, producer.batch_size, producer.acks), (Duration::from_millis(2), 10, Acks::All));
    assert_eq!(producer.max_block, Duration::from_millis(9));
    assert_eq!(producer.delivery_timeout.as_millis(), 2_147_483_647, "a task waits for brokers");
    let buffer = |name: &str, bytes: usize| {
        let connector = Config([own(&format!("producer.override.{name}"), &bytes.to_string())].into());
        config.producer(&connector, "p").unwrap().buffer_memory
    };
    assert_eq!(producer.buffer_memory, 8 << 20);
    assert_eq!((buffer("max.request.size", 20 << 20), buffer("buffer.memory", 64 << 20)), (32 << 20, 64 << 20));
    let consumer = config.consumer("files", &connector, "c").unwrap();
    assert_eq!((consumer.group_id.as_deref(), consumer.max_poll_records), (Some("connect-files"), 7));
    assert!(!consumer.enable_auto_commit);
    let connector = Config([own("consumer.override.group.id", "g")].into());
    assert_eq!(config.consumer("files", &connector, "c").unwrap().group_id.as_deref(), Some("g"));
}

#[test]
fn embedded_sinks_have_the_session_timeout_of_the_worker() {
    for (is_embedded, seconds) in [(false, 45), (true, 10)] {
        let worker = WorkerConfig { is_embedded, ..WorkerConfig::default() };
        assert_eq!(worker.consumer("s", &Config::default(), "c").unwrap().session_timeout.as_secs(), seconds);
    }
}

use super::*;
use crate::config::{BrokerConfig, Settings};
use crate::image::ConfigsImage;

fn broker(flags: &[&str]) -> BrokerConfig {
    let mut settings = Settings::first_run();
    for flag in flags {
        settings.add_flag(flag).unwrap();
    }
    BrokerConfig::from_settings(&settings).unwrap().0
}

fn named<'c>(configs: &'c [DescribedConfig], name: &str) -> &'c DescribedConfig {
    configs.iter().find(|config| config.row.name == name).unwrap()
}

#[test]
fn dynamic_properties_are_not_read_only() {
    let (broker, configs) = (broker(&[]), ConfigsImage::default());
    let described = describe_broker(&Layers::of_broker(&broker, &configs));
    assert!(named(&described, "num.partitions").read_only);
    assert!(!named(&described, "log.retention.ms").read_only);
    assert!(described.iter().all(|config| !config.row.internal));
}

#[test]
fn only_stored_values_are_described_for_all_brokers() {
    let values = BTreeMap::from([("log.retention.ms".to_owned(), "5".to_owned())]);
    let described = describe_all_brokers(&values);
    assert_eq!(described.len(), 1);
    let config = named(&described, "log.retention.ms");
    assert_eq!((config.value.as_deref(), config.source), (Some("5"), ConfigSource::DynamicDefaultBroker));
}

#[test]
fn a_groups_own_value_overrides_the_brokers() {
    let broker = broker(&["group.consumer.session.timeout.ms=50000"]);
    let configs = ConfigsImage::default();
    let layers = Layers::of_broker(&broker, &configs);
    let name = "consumer.session.timeout.ms";
    let inherited = describe_group(&layers, None);
    assert_eq!(named(&inherited, name).value.as_deref(), Some("50000"));
    // Apache Kafka 4.4.0 describes 21 properties of a group without configuration.
    assert_eq!(inherited.len(), 21);
    assert_eq!(named(&inherited, "streams.assignor.name").value.as_deref(), Some("sticky"));
    let own = BTreeMap::from([(name.to_owned(), "46000".to_owned())]);
    let described = describe_group(&layers, Some(&own));
    assert_eq!(named(&described, name).value.as_deref(), Some("46000"));
    assert_eq!(named(&described, name).source, ConfigSource::Group);
    assert_eq!(named(&described, "share.auto.offset.reset").value.as_deref(), Some("latest"));
    let expected = [
        "Group:consumer.session.timeout.ms=46000",
        "StaticBroker:group.consumer.session.timeout.ms=50000",
        "Default:group.consumer.session.timeout.ms=45000",
    ];
    assert_eq!(synonyms(&described, name), expected);
    assert_eq!(named(&inherited, name).source, ConfigSource::StaticBroker);
    assert_eq!(synonyms(&described, "share.auto.offset.reset"), ["Default:share.auto.offset.reset=latest"]);
}

fn synonyms(configs: &[DescribedConfig], name: &str) -> Vec<String> {
    let text = |s: &DescribedSynonym| format!("{:?}:{}={}", s.source, s.name, s.value.as_deref().unwrap());
    named(configs, name).synonyms.iter().map(text).collect()
}

fn values(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn only_set_properties_of_client_metrics_have_a_synonym() {
    let described = describe_client_metrics(Some(&values(&[("metrics", "a")])));
    assert_eq!(synonyms(&described, "metrics"), ["ClientMetrics:metrics=a"]);
    assert!(synonyms(&described, "interval.ms").is_empty());
}

#[test]
fn internal_properties_are_described_where_they_are_set() {
    let (broker, configs) = (broker(&[]), ConfigsImage::default());
    let internal = |all: Vec<DescribedConfig>| -> Vec<&str> {
        all.iter().filter(|config| config.row.internal).map(|config| config.row.name).collect()
    };
    let (of_topic, of_group) = ("internal.segment.bytes", "streams.num.warmup.replicas");
    let own = values(&[(of_topic, "2000")]);
    assert_eq!(internal(describe_topic(&Layers::of_new_topic(&broker, &configs, &own))), [of_topic]);
    let layers = Layers::of_broker(&broker, &configs);
    assert!(internal(describe_topic(&layers)).is_empty());
    assert_eq!(internal(describe_group(&layers, Some(&values(&[(of_group, "3")])))), [of_group]);
}

#[test]
fn dynamic_settings_of_a_listener_are_shown_unless_they_may_be_secret() {
    let (kind, password) = ("listener.name.x.ssl.truststore.type", "listener.name.x.ssl.truststore.password");
    let (limit, unknown) = ("listener.name.x.max.connections", "listener.name.x.token");
    let (broker, configs) = (broker(&[&format!("{kind}=JKS")]), ConfigsImage::default());
    let (own, of_all) = (values(&[(kind, "PKCS12"), (password, "a"), (unknown, "b")]), values(&[(limit, "7")]));
    let layers = Layers::of_broker(&broker, &configs).with_dynamic(true, &own).with_dynamic(false, &of_all);
    let described = |per_broker| -> BTreeMap<_, _> {
        describe_other_settings(&layers, per_broker).into_iter().map(|other| (other.name, other.values)).collect()
    };
    let (dynamic, text) = (ConfigSource::DynamicBroker, |text: &str| Some(text.to_owned()));
    assert_eq!(described(true)[kind], [(dynamic, text("PKCS12")), (ConfigSource::StaticBroker, text("JKS"))]);
    assert_eq!(described(true)[password], [(dynamic, None)]);
    assert_eq!(described(true)[unknown], [(dynamic, None)]);
    assert_eq!(Vec::from_iter(described(false).into_values()), [[(ConfigSource::DynamicDefaultBroker, text("7"))]]);
}

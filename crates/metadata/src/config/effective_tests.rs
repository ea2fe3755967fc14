use super::*;
use crate::config::dynamic::OVERRIDES;
use crate::delta::MetadataDelta;
use crate::image::MetadataImage;
use crate::records::{ConfigRecord, MetadataRecord};

pub(in crate::config) const FILE: &str = "process.roles=broker,controller\nnode.id=1\n\
    listeners=A://:1,B://:2,C://:3\ninter.broker.listener.name=A\ncontroller.listener.names=C\n\
    controller.quorum.bootstrap.servers=h:3\nlistener.security.protocol.map=A:PLAINTEXT,B:SASL_SSL,C:SSL\n\
    config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
    sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256";

pub(in crate::config) fn config(file: &str) -> BrokerConfig {
    let mut settings = Settings::empty();
    settings.add_file("server.properties", file.as_bytes()).unwrap();
    BrokerConfig::from_settings(&settings).unwrap().0
}

/// An image with a stored property of `broker`, and with further records.
pub(in crate::config) fn image(broker: &str, name: &str, value: &str, more: Option<MetadataRecord>) -> MetadataImage {
    let mut delta = MetadataDelta::new(Arc::new(MetadataImage::default()));
    let (resource_name, name, value) = (broker.into(), name.into(), Some(value.into()));
    delta.replay(&ConfigRecord { resource_type: 4, resource_name, name, value }.into()).unwrap();
    more.iter().for_each(|record| delta.replay(record).unwrap());
    delta.apply(0, 0)
}

fn effective(file: &str, broker: &str, name: &str, value: &str) -> EffectiveConfig {
    let config = config(file);
    EffectiveConfig::new(&config, &Layers::of_broker(&config, &image(broker, name, value, None).configs))
}

fn closed(effective: &EffectiveConfig) -> String {
    ["A", "B", "C"].into_iter().filter(|name| effective.of_listener(name).is_err()).collect()
}

#[test]
fn a_value_that_cannot_be_applied_closes_the_listeners_that_would_read_it() {
    for (name, value, expected) in [
        ("principal.builder.class", "com.example.Builder", "ABC"),
        ("listener.name.a.principal.builder.class", "com.example.Builder", "A"),
        ("listener.name.unused.principal.builder.class", "com.example.Builder", ""),
        ("listener.name.b.plain.sasl.server.callback.handler.class", "com.example.Handler", "B"),
        ("listener.name.c.ssl.truststore.location", "${env:TRUSTED}", "C"),
        ("listener.name.c.ssl.truststore.location", "/etc/trusted.pem", ""),
        ("listener.name.c.ssl.keystore.password", "${env:PASSWORD}", ""),
        ("listener.name.a.ssl.truststore.location", "${env:TRUSTED}", ""),
        ("ssl.client.auth", "${env:AUTH}", "BC"),
        ("listener.name.c.ssl.client.auth", "always", "C"),
        ("listener.name.c.ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/,DEFAULT", "C"),
        ("listener.name.c.ssl.principal.mapping.rules", "DEFAULT", ""),
        ("listener.name.b.plain.connections.max.reauth.ms", "60000", "B"),
        ("listeners", "A://:1,C://:3", "B"),
        ("listeners", "A://127.0.0.1:1,B://:9,D://:4", "A"),
        ("listener.security.protocol.map", "A:SSL,B:SASL_SSL,C:SSL", "A"),
        (OVERRIDES, "${env:BLOCKED}", "ABC"),
        (OVERRIDES, "10.0.0.5:-1", ""),
        ("ottla.sql.listener.ssl.client.auth", "required", ""),
        ("num.network.threads", "7", ""),
    ] {
        assert_eq!(closed(&effective(FILE, "1", name, value)), expected, "{name}={value}");
        assert_eq!(closed(&effective(FILE, "2", name, value)), "", "{name}={value}");
        let cluster_wide = if name == OVERRIDES { expected } else { "" };
        assert_eq!(closed(&effective(FILE, "", name, value)), cluster_wide, "{name}={value}");
        let ignoring = format!("{FILE}\n{IGNORING}=b,C");
        assert_eq!(closed(&effective(&ignoring, "1", name, value)), expected.replace(['B', 'C'], ""));
    }
}

#[test]
fn only_an_unknown_truststore_stops_the_connections_to_other_nodes() {
    let broker = format!("{FILE}\nprocess.roles=broker\nlisteners=A://:1");
    for file in [FILE, &broker] {
        let connects = |name, value| effective(file, "1", name, value).of_connections("C").is_ok();
        assert!(connects("principal.builder.class", "com.example.Builder"));
        assert!(!connects("listener.name.c.ssl.truststore.location", "${env:TRUSTED}"));
    }
}

#[test]
fn every_role_applies_its_own_security_properties_but_no_cluster_wide_ones() {
    let controller = format!("{FILE}\nprocess.roles=controller\nlisteners=C://:3");
    let ignoring = format!("{FILE}\n{IGNORING}=C");
    for name in ["ssl.client.auth", "listener.name.c.ssl.client.auth"] {
        for (file, broker, applies) in
            [(FILE, "1", true), (&controller, "1", true), (FILE, "", false), (&ignoring, "1", false)]
        {
            let effective = effective(file, broker, name, "required");
            let value = effective.of_listener("C").unwrap().of_listener("C").get("ssl.client.auth");
            assert_eq!(value, applies.then_some("required"), "{name} of broker {broker:?}");
        }
    }
}

#[test]
fn a_java_class_is_refused_in_the_file_only_for_a_listener_that_the_node_uses() {
    for (listener, is_refused) in [("a", true), ("c", true), ("unused", false)] {
        let line = format!("listener.name.{listener}.principal.builder.class=com.example.Builder");
        let mut settings = Settings::empty();
        let file = format!("{FILE}\nprocess.roles=broker\nlisteners=A://:1\n{line}");
        settings.add_file("f", file.as_bytes()).unwrap();
        match BrokerConfig::from_settings(&settings) {
            Ok((_, warnings)) => assert!(!is_refused && warnings.iter().any(|text| text.contains("no such listener"))),
            Err(error) => assert!(is_refused && error.to_string().contains("Java class"), "{error}"),
        }
    }
}

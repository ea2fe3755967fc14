//! Which settings a new node copies, replaces, names and refuses.

use super::*;
use crate::cli::configs::{Place, Property};

/// A template from `key=value` pairs. A key without a value is hidden.
fn template(pairs: &[&str]) -> Template {
    let base = [
        "node.id=1",
        "broker.id=1",
        "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
        "controller.listener.names=CONTROLLER",
        "controller.quorum.bootstrap.servers=127.0.0.1:9093",
    ];
    let pair = |text: &&str| key_value(text).map_or(((*text).to_owned(), None), |(key, value)| (key, Some(value)));
    Template { values: base.iter().chain(pairs).map(pair).collect(), ..Template::default() }
}

fn join(template: &Template, set: &[&str]) -> Result<(BrokerConfig, String), String> {
    let overrides = &Overrides { set: set.iter().map(|s| key_value(s).unwrap()).collect(), ..Overrides::default() };
    let (host, dir) = ("localhost", Path::new("/node"));
    let node = NewNode { id: 2, host, port: 9192, is_controller: false, auto_join: true, dir, files: &[], overrides };
    let (text, notes) = node.properties(template).map_err(|error| format!("{error:#}"))?;
    Ok((config(&text).unwrap(), notes.join("\n")))
}

fn value(template: &Template, set: &[&str], name: &str) -> Option<String> {
    join(template, set).unwrap().0.settings.get(name).map(|setting| setting.value.clone())
}

#[test]
fn values_are_copied_exactly() {
    for pair in ["log.retention.hours=-1", "ottla.auto.balance=true", "super.users=User:CN=a\\,é", "a b:c= x\ny😀"] {
        let (name, expected) = key_value(pair).unwrap();
        assert_eq!(value(&template(&[pair]), &[], &name), Some(expected));
    }
}

#[test]
fn settings_that_cannot_be_copied_are_refused_by_name() {
    for pair in [
        "super.users",
        "rsm.config.secret",
        "broker.rack=a",
        "ssl.keystore.key=k",
        "listeners=A://:1,B://:2",
        "authorizer.class.name=com.example.Authorizer",
    ] {
        let error = join(&template(&[pair]), &[]).unwrap_err();
        assert!(error.contains(pair.split('=').next().unwrap()), "{error}");
    }
    assert!(join(&template(&["super.users", "broker.rack=a"]), &["super.users=User:a", "broker.rack=b"]).is_ok());
    assert!(join(&template(&[]), &["num.partition=3"]).unwrap_err().contains("did you mean"));
}

#[test]
fn one_attempt_reports_all_obstacles() {
    let mut existing = template(&["listeners=A://:1,B://:2", "broker.rack=a", "super.users", "ssl.key.password"]);
    (existing.dynamic, existing.has_file) = (["ssl.key.password".to_owned()].into(), true);
    let error = join(&existing, &["num.partition=3"]).unwrap_err();
    let expected = [
        "5 reasons",
        "--set listeners=",
        "did you mean",
        "--rack",
        "super.users: set each with --set KEY=VALUE, because the file",
        "ssl.key.password: set each with --set KEY=VALUE, or use --from-broker",
    ];
    assert_eq!(error.lines().count(), expected.len(), "{error}");
    assert!(error.lines().zip(expected).all(|(line, text)| line.contains(text)), "{error}");
}

#[test]
fn a_different_retention_causes_a_warning() {
    let notes = |set| join(&template(&["log.retention.hours=9000"]), &[set]).unwrap().1;
    assert!(notes("log.retention.hours=1").contains("log.retention.hours must be the same on all brokers"));
    assert_eq!(notes("log.retention.hours=9000"), "");
}

#[test]
fn omitted_settings_are_named() {
    let limit = "ottla.rest.listener.memory.max.bytes";
    let existing = template(&["plugin.option", "ottla.rest.listener=10.0.0.1:8082", &format!("{limit}=100000000")]);
    let (config, notes) = join(&existing, &[]).unwrap();
    for name in ["plugin.option", "ottla.rest.listener", limit] {
        assert!(config.settings.get(name).is_none() && notes.contains(name), "{name}: {notes}");
    }
    assert!(value(&existing, &["ottla.rest.listener=localhost:8182"], limit).is_some());
}

#[test]
fn the_node_binds_all_interfaces_only_if_the_existing_node_does() {
    assert_eq!(value(&template(&[]), &[], "listeners").unwrap(), "PLAINTEXT://localhost:9192");
    assert_eq!(value(&template(&["listeners=PLAINTEXT://[::]:1"]), &[], "listeners").unwrap(), "PLAINTEXT://:9192");
}

#[test]
fn the_running_broker_takes_precedence_over_its_file() {
    let property = |name: &str, places: &[(i8, Option<&str>)]| {
        let place =
            |&(source, value): &(i8, Option<&str>)| Place { name: name.into(), value: value.map(Into::into), source };
        Property { name: name.into(), places: places.iter().map(place).collect(), ..Property::default() }
    };
    let mut existing = template(&[]);
    existing.add_described(vec![
        property("log.retention.ms", &[(2, Some("-1")), (4, Some("5"))]),
        property("log.retention.bytes", &[(3, Some("7")), (5, Some("-1"))]),
        property("super.users", &[(4, None)]),
    ]);
    let file = [("log.retention.ms", "5"), ("log.retention.bytes", "9"), ("super.users", "User:a")];
    for (name, value) in file {
        existing.add_from_file(name, value);
    }
    assert_eq!(file.map(|(name, _)| existing.get(name)), [Some("-1"), None, Some("User:a")]);
    assert_eq!(existing.notes.len(), 2);
}

#[test]
fn references_are_copied_instead_of_their_values() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("server.properties");
    let lines = "config.providers=env\nconfig.providers.env.class=EnvVarConfigProvider\nsuper.users=${env:PATH}\n\
                 num.partitions=${env:UNSET_NUMBER}\nssl.key.password=${env:UNSET_PASSWORD}\n";
    fs::write_atomically(&file, lines).unwrap();
    let mut running = template(&[
        "config.providers=env",
        "config.providers.env.class",
        "super.users=User:a",
        "num.partitions=3",
        "ssl.key.password",
    ]);
    assert!(join(&running, &[]).unwrap_err().contains("--from-file"));
    running.add_file(&file).unwrap();
    assert_eq!(running.get("num.partitions"), Some("${env:UNSET_NUMBER}"));
    let (config, notes) = join(&running, &["broker.rack=${env:PATH}"]).unwrap();
    for name in ["super.users", "broker.rack"] {
        assert_eq!(config.settings.get(name).unwrap().value, "${env:PATH}");
    }
    assert!(notes.contains("on the new machine: num.partitions, ssl.key.password, super.users"), "{notes}");
    assert!(join(&running, &["log.dirs=${env:HOME}"]).unwrap_err().contains("formats the directory"));
}

#[test]
fn services_are_copied_with_their_authentication_or_not_at_all() {
    let (key, method) = ("ottla.rest.listener", "ottla.rest.listener.authentication.method");
    let secured = template(&[
        "listeners=SASL_PLAINTEXT://127.0.0.1:9092",
        "security.inter.broker.protocol=SASL_PLAINTEXT",
        "listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms=SCRAM-SHA-512",
        "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
        "ottla.rest.listener=0.0.0.0:8082",
        &format!("{method}=BASIC"),
    ]);
    assert_eq!([key, method].map(|name| value(&secured, &[], name).unwrap()), ["0.0.0.0:8182", "BASIC"]);
    assert_eq!(value(&template(&["ottla.rest.listener=127.0.0.1:0"]), &[], key).unwrap(), "localhost:0");
    for obstacle in [method, "ottla.sql.listener=:8182", "ottla.rest.listener=:65500", "ottla.rest.listener=:8993"] {
        let (config, notes) = join(&template(&["ottla.rest.listener=:8082", obstacle]), &[]).unwrap();
        assert!(config.settings.get(key).is_none() && notes.contains("warning: ottla.rest.listener"), "{obstacle}");
    }
}

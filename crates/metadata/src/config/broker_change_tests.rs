use super::*;
use crate::config::value::VALUE_BYTES_MAX;

fn broker(flags: &[&str]) -> BrokerConfig {
    let mut settings = Settings::first_run();
    flags.iter().for_each(|flag| settings.add_flag(flag).unwrap());
    BrokerConfig::from_settings(&settings).unwrap().0
}

fn values(pairs: &[(&str, &str)]) -> Values {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Sets values for broker 1, which has none.
fn set(pairs: &[(&str, &str)]) -> Result<(), String> {
    let new = values(pairs);
    check_rows(true, &Values::new(), &new).map_err(|e| e.to_string())?;
    let broker = broker(&["log.dirs=/a,/b", "num.recovery.threads.per.data.dir=8"]);
    check_in_effect(&broker, &ConfigsImage::default(), true, &new).map_err(|e| e.to_string())
}

fn set_for_all(pairs: &[(&str, &str)]) -> Result<(), String> {
    check_rows(false, &Values::new(), &values(pairs)).map_err(|e| e.to_string())
}

/// Messages of Apache Kafka 4.4.0.
#[test]
fn read_only_properties_are_refused_in_kafkas_words() {
    let read_only = "Cannot update these configs dynamically: [log.retention.hours, num.partitions]";
    let pairs = [("num.partitions", "3"), ("max.connections", "x"), ("log.retention.hours", "1")];
    assert_eq!(set(&pairs), Err(read_only.into()));
    assert_eq!(set_for_all(&pairs), Err(read_only.into()));
    let per_broker =
        "Cannot update these configs at default cluster level, broker id must be specified: [cordoned.log.dirs]";
    assert_eq!(set_for_all(&[("cordoned.log.dirs", "/a")]), Err(per_broker.into()));
    let threads = |n, limit| {
        let why = format!(
            "Dynamic thread count update validation failed for num.recovery.threads.per.data.dir={n}, value should {limit} the \
             current value 8"
        );
        Err(why)
    };
    let key = "num.recovery.threads.per.data.dir";
    assert_eq!(set(&[(key, "17")]), threads(17, "not be greater than double"));
    assert_eq!(set(&[(key, "3")]), threads(3, "be at least half"));
    assert_eq!((set(&[(key, "16")]), set(&[(key, "4")])), (Ok(()), Ok(())));
}

#[test]
fn a_value_is_checked_by_its_row() {
    for (name, value) in [
        ("max.connections", "many"),
        ("max.connections", "-1"),
        ("log.segment.bytes", "1"),
        ("log.cleanup.policy", "compact,foo"),
        ("compression.type", "nope"),
        ("log.preallocate", "yes"),
        ("producer.id.expiration.ms", "0"),
    ] {
        let refused = set(&[(name, value)]).unwrap_err();
        let shown = value.rsplit(',').next().unwrap_or(value);
        assert!(refused.starts_with(&format!("Invalid value {shown} for configuration {name}: ")), "{refused}");
    }
    let long = "x".repeat(VALUE_BYTES_MAX + 1);
    assert!(set(&[("errors.deadletterqueue.topic.name.prefix", &long)]).unwrap_err().contains("32768 bytes"));
}

#[test]
fn properties_without_effect_are_refused_with_a_reason() {
    for (name, value, why) in [
        ("listeners", "PLAINTEXT://127.0.0.1:1", "sockets are opened only at startup"),
        ("num.network.threads", "4", "threads are created only at startup"),
        ("sasl.kerberos.kinit.cmd", "/tmp/x", "it can be set only in the properties file"),
        ("listener.name.clients.gssapi.sasl.kerberos.kinit.cmd", "/tmp/x", "it can be set only in the properties file"),
        ("ssl.keystore.location", "/k", "only per-listener using the listener prefix"),
        ("config.providers", "x", "it can be set only in the properties file"),
        ("listener.name.plaintext.max.connections", "9", "not supported yet"),
        ("compression.lz4.level", "3", "it is not supported yet"),
        ("max.connection", "3", "did you mean `max.connections`?"),
    ] {
        let refused = set(&[(name, value)]).unwrap_err();
        assert!(refused.contains(why), "{name}: {refused}");
    }
    assert_eq!(set(&[("compression.lz4.level", "9")]), Ok(()), "its default");
    // librdkafka's tests change it.
    assert_eq!(set(&[("sasl.kerberos.min.time.before.relogin", "58000")]), Ok(()));
    assert_eq!(set(&[("listener.name.clients.ssl.keystore.location", "/k")]), Ok(()));
}

#[test]
fn properties_that_are_not_needed_are_accepted_with_a_reason() {
    let (old, new) = (Values::new(), values(&[("num.io.threads", "9"), ("max.connections", "7")]));
    assert_eq!(check_rows(false, &old, &new), Ok(()));
    assert_eq!(
        without_effect(&old, &new).collect::<Vec<_>>(),
        [("num.io.threads", "only the value at startup applies")]
    );
    assert_eq!(without_effect(&new, &new).count(), 0, "nothing changes");
}

/// Apache Kafka 4.4.0 refuses each of these, too.
#[test]
fn the_resulting_configuration_must_be_consistent() {
    for (name, value, why) in [
        ("log.retention.ms", "0", "it must be -1 (unlimited) or at least 1"),
        ("log.roll.ms", "0", "it must be at least 1"),
        ("log.cleaner.dedupe.buffer.size", "100", "must be more than 1048576 per thread"),
        ("log.cleaner.threads", "0", "cannot be 0"),
        ("log.cleaner.threads", "100", "should not be greater than double the current value 1"),
        ("max.connections.per.ip", "0", "can be 0 only if"),
        ("max.connections.per.ip.overrides", "nonsense", "is not host:limit"),
        ("cordoned.log.dirs", "/nope", "`/nope` is not in `log.dirs`: /a, /b"),
        ("cordoned.log.dirs", "*,/a", "must be the only entry"),
    ] {
        let refused = set(&[(name, value)]).unwrap_err();
        assert!(refused.contains(why), "{name}: {refused}");
    }
    assert_eq!(set(&[("max.connections.per.ip", "0"), ("max.connections.per.ip.overrides", "127.0.0.1:5")]), Ok(()));
    for cordoned in ["*", "", "/a", "/a,/b"] {
        assert_eq!(set(&[("cordoned.log.dirs", cordoned)]), Ok(()), "{cordoned}");
    }
}

#[test]
fn stored_values_that_do_not_change_are_not_checked() {
    let old =
        values(&[("config.providers", "x"), ("foo.bar", "1"), ("num.partitions", "3"), ("log.retention.ms", "0")]);
    let mut new = old.clone();
    new.insert("max.connections".into(), "7".into());
    assert_eq!(check_rows(true, &old, &new), Ok(()));
    new.remove("foo.bar");
    new.remove("num.partitions");
    assert_eq!(check_rows(true, &old, &new), Ok(()), "and can be removed");
}

//! Transformations and predicates take Java's regular expressions.

use ottla_connect_api::config::Config;
use ottla_connect_api::data::{Data, Record, Value};
use ottla_connect_api::transforms::Chain;

/// The topic after a `RegexRouter` with a `TopicNameMatches`.
fn routed(predicate: &str, regex: &str, topic: &str) -> Result<Option<String>, String> {
    let config = [
        ("transforms", "r"),
        ("transforms.r.type", "org.apache.kafka.connect.transforms.RegexRouter"),
        ("transforms.r.regex", regex),
        ("transforms.r.replacement", "$1"),
        ("transforms.r.predicate", "p"),
        ("predicates", "p"),
        ("predicates.p.type", "org.apache.kafka.connect.transforms.predicates.TopicNameMatches"),
        ("predicates.p.pattern", predicate),
    ];
    let config = Config(config.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    let mut chain = Chain::new(&config).map_err(|errors| errors[0].to_string())?;
    let null = || Data { schema: None, value: Value::Null };
    let record = Record {
        topic: topic.to_owned(),
        partition: None,
        key: null(),
        value: null(),
        timestamp_ms: None,
        headers: Vec::new(),
    };
    Ok(chain.apply(record, None).map_err(|error| error.message)?.map(|record| record.topic))
}

#[test]
fn java_expressions_route_records_and_errors_name_the_cause() {
    for (topic, expected) in [("web.a.a", "a"), ("web.a.b", "web.a.b"), ("web.svc.svc", "web.svc.svc")] {
        assert_eq!(routed(r"[\w-.]+(?<!svc)", r"\Qweb.\E(\p{Alnum}++)\.\1", topic), Ok(Some(expected.to_owned())));
    }
    let costly = r"(a|aa)+\1(?<!a)";
    for (predicate, regex, cause) in
        [(costly, "(.*)", "backtracking"), (".*", costly, "backtracking"), (".*", "(a", "a closing ) is missing")]
    {
        let error = routed(predicate, regex, &"a".repeat(60)).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

//! Reading of resource files.

use super::strimzi::Resources;

const TOPIC: &str = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\nmetadata: {name: a}\nspec:\n";
const USER: &str = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaUser\nmetadata: {name: a}\nspec:\n";

fn read(text: &str) -> Resources {
    let mut resources = Resources::default();
    resources.add_file("f", text);
    resources
}

#[test]
fn values_are_read_as_kubernetes_reads_them() {
    let config = "{a: 6.048e+08, b: [compact, delete], c: '1e3', d: 9223372036854775807, <<: {a: 1, e: 1_000}}";
    let unmanaged = TOPIC.replace("name: a", "name: a, annotations: {strimzi.io/managed: 'false'}");
    let resources = read(&format!("---\n{TOPIC}  topicName: A_b\n  config: {config}\n---\n{unmanaged}---\n# end\n"));
    assert_eq!((resources.errors, resources.declared.topics.len()), (Vec::new(), 1));
    let values = Vec::from_iter(resources.declared.topics["A_b"].0.configs.values());
    assert_eq!(values, ["604800000", "compact,delete", "1e3", "9223372036854775807", "1000"]);
}

#[test]
fn earlier_api_versions_change_nothing() {
    let expected = read(&format!("{TOPIC}  config: {{a: 1}}")).declared;
    for version in ["v1alpha1", "v1beta1"] {
        let resources = read(&format!("{}  config:\n    a: 1", TOPIC.replace("v1beta2", version)));
        assert_eq!(resources.declared, expected);
    }
}

/// These texts are not valid YAML 1.2, but release 0.4 accepts them.
#[test]
fn lenient_syntax_is_accepted() {
    for text in ["a:\n  - \"x\n  y\"", "a: {b: >5}", "a: [|x]", "a: b # \u{1b}"] {
        assert!(super::yaml::documents(text).is_ok_and(|documents| documents.len() == 1), "{text:?}");
    }
}

#[test]
fn bad_input_is_refused_by_line() {
    let aliases = |count, uses: &str| {
        let line = |n: usize| format!("k{n}: &a{n} [{}]\n", uses.replace('*', &format!("*a{} ", n - 1)));
        format!("k0: &a0 x\n{}", String::from_iter((1..count).map(line)))
    };
    let labeled = |name| TOPIC.replace("name: a", &format!("name: {name}, labels: {{strimzi.io/cluster: {name}}}"));
    let secret = "{type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: .., key: k}}}}";
    for (text, expected) in [
        (format!("{TOPIC}  partition: 3"), "f:5: unknown field `partition`"),
        (format!("{TOPIC}  replicas: 1\n  replicas: 2"), "f:6: `replicas` is already set in line 5"),
        (format!("{TOPIC}  replicas: 40000"), "f:5: `40000` is not"),
        (format!("{TOPIC}  partitions: 010"), "f:5: remove the leading zero"),
        (format!("{TOPIC}  config:\n    retention.ms:"), "f:6: expected a single value"),
        (format!("{TOPIC}\0  replicas: 3"), "f:5: the text contains a NUL"),
        (format!("{TOPIC}---\n{TOPIC}"), "f:8: this topic or user is also declared at f:1"),
        (format!("{}---\n{}", labeled("x"), labeled("y")), "select one with --cluster"),
        (TOPIC.replace("KafkaTopic", "KafkaTopics"), "f:2: unknown kind"),
        (format!("{USER}  authentication: {secret}"), "f:5: this cannot be the name"),
        (format!("{USER}  quotas: {{producerByteRate: 0}}"), "f:5: `0` is not"),
        (format!("{USER}  authorization: {{type: simple, acls: [resource: {{type: topic}}]}}"), "`name` is missing"),
        ("a: &a [*a]".to_owned(), "refers to itself"),
        ("- ".repeat(100_000), "nested too deeply"),
        (aliases(30, "*,*,*"), "too large"),
        (aliases(100, "*"), "nested too deeply"),
    ] {
        let errors = read(&text).errors.join("\n");
        assert!(errors.contains(expected), "{expected}: {errors}");
    }
}

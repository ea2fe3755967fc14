//! A command acts on one cluster.
//!
//! The commands run in a private network with two clusters: one on the default ports, and one whose broker and schema
//! registry listen on 9192 and 8181.
#![cfg(all(feature = "connect", feature = "rest-proxy", feature = "sql"))]

use crate::examples::run_page;

const PREPARATION: &str = r#"
<!-- test server `ottla server`: 9192 -->
```sh
ottla server --port 9192 --set log.dirs=other --set ottla.schema.registry.listener=127.0.0.1:8181 \
    --set=ottla.{http,rest,sql,connect}.listener=
ottla topic create pay && ottla topic create pay -b localhost:9192
ottla schema register pay-value --schema '"long"'
ottla schema register pay-value --schema '"string"' --schema-registry http://localhost:8181
ottla sql -e "CREATE STREAM pay (v STRING) WITH (KAFKA_TOPIC='pay', VALUE_FORMAT='KAFKA');"
echo '{"value": 1, "value_schema_id": 1}' > saved.json
echo schema.registry.url=http://localhost:8181 > registry.properties
echo bootstrap.servers=localhost:9192 > brokers.properties
```
"#;

/// Ways to name the other cluster's brokers, around a command.
const OTHER_BROKERS: [(&str, &str); 4] = [
    ("", "-b localhost:9192"),
    ("", "-X bootstrap.servers=localhost:9192"),
    ("", "--command-config brokers.properties"),
    ("OTTLA_BOOTSTRAP_SERVER=localhost:9192", ""),
];

/// Commands that need a service, with the flag that their error must name.
const NEED_A_SERVICE: [(&str, &str); 5] = [
    ("produce pay --schema 1", "--schema-registry"),
    ("produce pay --json < saved.json", "--schema-registry"),
    ("schema delete pay-value --yes", "--schema-registry"),
    ("connector list", "--connect"),
    ("query list", "--sql-server"),
];

const OTHER_REGISTRY: [&str; 3] = [
    "--schema-registry http://localhost:8181",
    "-X schema.registry.url=http://localhost:8181",
    "--command-config registry.properties",
];

/// Commands that use the brokers and the registry together.
const NEED_BROKERS: [&str; 7] = [
    r#"produce pay --schema '"a"'"#,
    "produce pay --json < saved.json",
    "consume pay --from-beginning --exit",
    "get pay k",
    "topic uses pay",
    "mcp < /dev/null",
    "console --port 0",
];

/// A block with a command that exits with this status, and prints the text.
fn expect(command: &str, status: u8, text: &str) -> String {
    format!("<!-- test status: {status} -->\n<!-- test prints: {text} -->\n```sh\n{command}\n```\n")
}

#[test]
fn no_command_combines_a_named_address_with_the_defaults_of_another_cluster() {
    let mut page = PREPARATION.to_owned();
    for (before, after) in OTHER_BROKERS {
        for (command, flag) in NEED_A_SERVICE {
            page += &expect(&format!("{before} ottla {command} {after}"), 1, flag);
        }
        page += &expect(&format!("{before} ottla topic uses pay -o json {after}"), 0, "sql.url is not set");
    }
    let drop = "ottla sql -e 'DROP STREAM pay DELETE TOPIC;'";
    page += &expect(&format!("OTTLA_BOOTSTRAP_SERVER=localhost:9192 {drop}"), 1, "ottla sql URL");
    for registry in OTHER_REGISTRY {
        for command in NEED_BROKERS {
            page += &expect(&format!("ottla {command} {registry}"), 1, "add --bootstrap-server");
        }
        page += &expect(&format!("ottla query list {registry}"), 1, "--sql-server");
        page += &expect(&format!("ottla schema list {registry}"), 0, "pay-value");
    }
    let record =
        r#"-H 'Content-Type: application/vnd.kafka.avro.v2+json' -d '{"value_schema_id":1,"records":[{"value":7}]}'"#;
    for (server, port, request, property) in [
        ("rest-proxy", 8182, format!("! curl -s localhost:8182/topics/pay {record}"), "schema.registry.url"),
        ("sql-server", 8188, "! ottla sql http://localhost:8188 -e 'SHOW CONNECTORS;'".to_owned(), "ksql.connect.url"),
    ] {
        page += &format!("<!-- test server: {port} -->\n```sh\nottla {server} -b localhost:9192 --port {port}\n```\n");
        page += &expect(&request, 0, &format!("Set {property}"));
    }
    // Nothing was written or deleted, and each cluster works if its addresses are complete.
    let other = "-b localhost:9192 --schema-registry http://localhost:8181";
    for (writer, reader, value) in [("", "--schema-registry http://localhost:8081", "42"), (other, other, r#""a""#)] {
        let write = format!("ottla produce pay --schema '{value}' {writer}");
        let read = format!("ottla consume pay --from-beginning --exit {reader}");
        page += &expect(&format!(r#"{write} && echo "<$({read})>""#), 0, &format!("<{value}>"));
    }
    run_page("one cluster", &page);
}

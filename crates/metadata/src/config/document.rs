//! Generates `docs/reference/configuration.md` from the rows.

use std::fmt::Write as _;

use crate::config::dynamic::only_at_the_start;
use crate::config::row::{Row, Scope, Served};
use crate::config::{broker, client_metrics, group, topic};

const HEAD: &str = "\
# Configuration

Generated from the tables in `crates/metadata/src/config`; a test fails if this page is out of date.

`ottla server --config FILE` reads a `server.properties` file, as Apache Kafka does.
Environment variables override the file (`OTTLA_NUM_PARTITIONS=3` or `KAFKA_NUM_PARTITIONS=3`; `_` stands for `.`, `__` for `_`, `___` for `-`), and `--set num.partitions=3` overrides both.
Without a file, Ottla starts a single local node that listens on 127.0.0.1:9092 and 127.0.0.1:9093, stores data in `./ottla-data`, and creates internal topics with one replica.

The environment variable `OTTLA_DEFAULTS` specifies a file of defaults, as in the [container image](../start/containers.md).
These defaults apply only if FILE contains no properties, and an environment variable or flag for the same setting overrides them.

Properties marked *for all brokers* or *per broker* can be updated on a running broker (KIP-226): use `kafka-configs --entity-type brokers` with `--entity-default` or `--entity-name ID`.
A dynamic update takes effect immediately and persists across restarts.
It overrides the file, the environment and `--set`; a per-broker value overrides the cluster-wide value.
On a controller-only node, only listener updates (`listener.name.…`) and connection limits take effect; `--bootstrap-controller` with its ID describes them.

Setting a property to its default changes nothing, unless that overrides an inherited value or another name of the property.
As in Kafka, setting `listener.security.protocol.map` also removes the implicit PLAINTEXT entries of controller listeners.
Where the default is *none (Kafka: …)*, setting Kafka's default differs from not setting the property, although DescribeConfigs can report it.

The last column shows the support status of each property:

* **supported**: the property works as described.
* **not yet supported**: the property is ignored with a warning at startup, and dynamic updates are rejected.
* **rejected**: non-default values are rejected, because ignoring them would weaken security, durability or replica placement.
* **no effect**: the property belongs to a feature that cannot be enabled, so any value is accepted.
* **not needed**: Ottla does not need the property, for the reason given in its description.
  Any valid value is accepted with a warning.

Unknown properties are rejected in topic configurations and in `--set`.
In a file, they cause a warning that suggests the closest known name.

For other properties, see [clients](clients.md), [HTTP servers](http-servers.md), [schema registry](schema-registry.md), [REST proxy](rest-proxy.md), [SQL server](sql.md), [streams applications](streams.md), [Connect worker](connect-worker.md), [connectors](connectors/all.md) and [remote log metadata](remote-log-metadata.md).

## Unsupported properties

The same rules apply to all servers, applications and connectors, and to properties files written for other products:

| kind of property | result |
|---|---|
| enables a safeguard or selects a behavior | an error that explains what to do; values that leave the feature disabled are accepted |
| only tunes a mechanism that Ottla implements differently | a warning that gives the reason |
| unknown | a warning that suggests the closest known name; an error on the command line |
";

const HTTP_LISTENERS: &str = "
Prefix these properties with the listener name: `ottla.http.listener.ssl.keystore.location`, `ottla.schema.registry.listener.authentication.method`, `ottla.sql.listener.ssl.client.auth`.
A listener inherits any `ssl.…` property that it does not set from the node, except `ssl.client.auth`.
If a listener sets any keystore or truststore property, it inherits none of the node's properties for that store.
";

/// Generates the whole document.
#[must_use]
pub fn configuration_md() -> String {
    let mut text = HEAD.to_owned();
    text.push_str("\n## Broker\n");
    for subject in broker::SUBJECTS {
        section(&mut text, "###", subject.title, subject.rows.iter());
    }
    section(&mut text, "###", "HTTPS and authentication for the node's HTTP servers", broker::HTTP_LISTENERS.iter());
    text.push_str(HTTP_LISTENERS);
    section(&mut text, "###", "Authorizer", broker::AUTHORIZER.iter());
    section(
        &mut text,
        "###",
        "Dynamic-only properties",
        broker::DYNAMIC_ONLY.iter().chain(super::link::ROWS).chain(super::policy::ROWS),
    );
    section(&mut text, "##", "Topic", topic::rows());
    text.push_str("\nA topic property that is not set defaults to the corresponding broker property:\n\n");
    text.push_str("| topic | broker, in order of precedence |\n|---|---|\n");
    for row in topic::rows().filter(|row| !row.synonyms.is_empty()) {
        let names: Vec<String> = row.synonyms.iter().map(|synonym| format!("`{}`", synonym.name)).collect();
        line(&mut text, format_args!("| `{}` | {} |", row.name, names.join(", ")));
    }
    section(&mut text, "##", "Group", group::rows());
    section(&mut text, "##", "Client metrics", client_metrics::rows());
    text
}

fn line(text: &mut String, what: std::fmt::Arguments<'_>) {
    writeln!(text, "{what}").expect("writing to a string cannot fail");
}

fn section<'r>(text: &mut String, level: &str, title: &str, rows: impl Iterator<Item = &'r Row>) {
    line(text, format_args!("\n{level} {title}\n"));
    text.push_str("| property | type | default | valid | importance | changeable | description | |\n");
    text.push_str("|---|---|---|---|---|---|---|---|\n");
    for row in rows.filter(|row| !row.internal) {
        let default = match (row.documented_default(), row.default) {
            (None, Some(_)) => format!("none (Kafka: {})", row.default_in_words()),
            _ => row.default_in_words(),
        };
        line(
            text,
            format_args!(
                "| `{}` | {} | {default} | {} | {} | {} | {} | {} |",
                row.name,
                row.kind.name(),
                row.valid_in_words(),
                row.importance.name(),
                changeable(row),
                description(row),
                served(row.served)
            ),
        );
    }
}

fn description(row: &Row) -> String {
    match row.served {
        Served::Unneeded(reason) => format!("{} Not needed: {reason}.", row.doc),
        _ => row.doc.to_owned(),
    }
}

fn changeable(row: &Row) -> &'static str {
    match row.scope {
        Scope::ReadOnly => "at startup",
        _ if only_at_the_start(row.name).is_some() => "at startup",
        Scope::PerBroker => "per broker",
        Scope::ClusterWide => "for all brokers",
        Scope::PerResource => "any time",
    }
}

fn served(served: Served) -> &'static str {
    match served {
        Served::Yes { .. } => "supported",
        Served::Warn => "not yet supported",
        Served::Refuse(_) => "rejected",
        Served::Moot => "no effect",
        Served::Unneeded(_) => "not needed",
    }
}

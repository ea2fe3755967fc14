//! The pages in `docs/reference` with the properties of the servers beside a node, of clients and of connectors.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use ottla_client::config::SecurityConfig;
use ottla_client::{ClientConfig, ConsumerConfig, ProducerConfig};
use ottla_config::effect::Effect;
use ottla_config::{Row, Unserved};
use ottla_connect::connectors;
use ottla_connect::runtime::{WorkerConfig, properties_of_all, unserved_of_all};
use ottla_connect_api::connector::{Direction, Plugin};
use ottla_connect_api::converters;
use ottla_connect_api::transforms::{PREDICATES, TRANSFORMATIONS};
use ottla_console::ConsoleConfig;
use ottla_http::HttpConfig;
use ottla_remote_log::{RemoteLogMetadataConfig, storage_properties};
use ottla_rest_proxy::RestConfig;
use ottla_schema_registry::{Policy, RegistryConfig};
use ottla_sql::server::SqlConfig;
use ottla_streams::runtime::StreamsConfig;

use super::{cell, page};

/// The link from a page in `docs/reference` to the rule for what is not served.
const RULE: &str = "configuration.md#properties-that-are-not-served";

#[test]
#[allow(clippy::disallowed_methods, reason = "a test reads and writes the tree")]
fn the_pages_of_properties_are_the_tables() {
    let writes = std::env::var_os("OTTLA_WRITE_DOCS").is_some();
    let mut differing = Vec::new();
    for (name, document) in pages() {
        let path = page(&name);
        if writes {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, &document).unwrap();
        }
        if std::fs::read_to_string(&path).unwrap_or_default() != document {
            differing.push(name);
        }
    }
    assert_eq!(differing, Vec::<String>::new(), "differ from the tables of the program: run `cargo xtask docs`");
}

/// All pages, by their path below `docs/reference`.
fn pages() -> BTreeMap<String, String> {
    let mut pages = BTreeMap::new();
    let of_servers = [console(), http(), registry(), rest(), sql(), worker()];
    for page in of_servers.into_iter().chain([clients(), streams(), remote_log(), remote_storage(), parts()]) {
        pages.insert(page.name, page.text);
    }
    for plugin in plugins() {
        let page = connector(plugin);
        pages.insert(page.name, page.text);
    }
    pages
}

/// The connectors with a page. Two names of one class differ in a letter's case, which not every file system tells
/// apart.
fn plugins() -> Vec<&'static dyn Plugin> {
    let mut all: Vec<&'static dyn Plugin> = Vec::new();
    for plugin in connectors::ALL {
        if !all.iter().any(|other| simple_name(*other).eq_ignore_ascii_case(simple_name(*plugin))) {
            all.push(*plugin);
        }
    }
    all
}

/// The last part of a connector's class.
fn simple_name(plugin: &dyn Plugin) -> &'static str {
    plugin.class().rsplit('.').next().unwrap_or_default()
}

struct Page {
    name: String,
    text: String,
}

impl Page {
    fn new(name: &str, title: &str, sentences: &[&str]) -> Self {
        let mut text = format!(
            "# {title}\n\nGenerated from the program by `cargo xtask docs`; a test fails when this page and the program differ.\n"
        );
        if !sentences.is_empty() {
            writeln!(text, "\n{}", sentences.join("\n")).unwrap();
        }
        Self { name: name.to_owned(), text }
    }

    fn table(mut self, title: &str, rows: &[Row]) -> Self {
        if rows.is_empty() {
            return self;
        }
        if !title.is_empty() {
            writeln!(self.text, "\n## {title}").unwrap();
        }
        self.text.push_str(
            "\n| property | type | default | valid | importance | description |\n|---|---|---|---|---|---|\n",
        );
        for row in rows {
            let (kind, default, valid) = (row.kind.name(), cell(&row.default_in_words()), cell(&row.valid_in_words()));
            let (importance, doc) = (row.importance.name(), cell(row.doc));
            writeln!(self.text, "| `{}` | {kind} | {default} | {valid} | {importance} | {doc} |", row.name).unwrap();
        }
        self
    }

    fn unserved(mut self, lists: &[&[Unserved]]) -> Self {
        if lists.iter().all(|list| list.is_empty()) {
            return self;
        }
        let above = "../".repeat(self.name.matches('/').count());
        writeln!(self.text, "\n## Not served\n\n[The same rule]({above}{RULE}) holds for all programs.\n").unwrap();
        self.text.push_str("| property | becomes | |\n|---|---|---|\n");
        for unserved in lists.iter().flat_map(|list| list.iter()) {
            let name = match unserved.name.strip_suffix('.') {
                Some(prefix) => format!("{prefix}.*"),
                None => unserved.name.to_owned(),
            };
            let (becomes, why) = match unserved.effect {
                Effect::NoEffect(reason) => ("a warning", reason.to_owned()),
                Effect::Renamed(to) => ("served", format!("another name of `{to}`")),
                Effect::Refused { harmless: [], advice } => ("an error", advice.to_owned()),
                Effect::Refused { harmless, advice } => {
                    let harmless: Vec<String> = harmless.iter().map(|value| format!("`{value}`")).collect();
                    ("an error", format!("{advice} (passes: {})", harmless.join(", ")))
                }
            };
            writeln!(self.text, "| `{name}` | {becomes} | {} |", cell(&why)).unwrap();
        }
        self
    }
}

const HTTP: &str = "It has the properties of an [HTTP server](http-servers.md), too.";

fn clients() -> Page {
    let sentences = [
        "The commands of `ottla` take these with `-X NAME=VALUE` or from the file in `--command-config`, and the client crate with `set`.",
        "The servers that connect to a cluster have them, too, some behind a prefix.",
    ];
    Page::new("clients.md", "Properties of clients", &sentences)
        .table("All clients", ClientConfig::ROWS)
        .table("Security", SecurityConfig::ROWS)
        .table("Producers", ProducerConfig::ROWS)
        .table("Consumers", ConsumerConfig::ROWS)
        .unserved(&[ClientConfig::UNSERVED])
}

fn console() -> Page {
    let sentences = [
        "`ottla console FILE` reads them for [several clusters](../operate/console-clusters.md).",
        "It has the certificates of an [HTTP server](http-servers.md), too.",
        "`cluster.NAME.` also stands before the properties of a cluster's [client](clients.md).",
    ];
    Page::new("console.md", "Properties of the console", &sentences)
        .table("Console", ConsoleConfig::ROWS)
        .table("Behind `cluster.NAME.`", ConsoleConfig::CLUSTER_ROWS)
        .table("Behind `role.NAME.`", ConsoleConfig::ROLE_ROWS)
        .unserved(&[ConsoleConfig::UNSERVED])
}

fn http() -> Page {
    let sentences = [
        "The schema registry, the REST proxy, the SQL server and the Connect worker have these when they run by themselves.",
        "In a node they stand [behind the names of their listeners](configuration.md#https-and-users-of-the-nodes-http-servers).",
        "In a Connect worker, `ssl.*` holds for the REST interface and for the clients; `listeners.https.ssl.*` is for the former alone.",
    ];
    Page::new("http-servers.md", "Properties of HTTP servers", &sentences)
        .table("", HttpConfig::ROWS)
        .unserved(&[HttpConfig::UNSERVED])
}

fn registry() -> Page {
    let sentences = [
        "`ottla schema-registry --config FILE` reads Confluent's `schema-registry.properties`, and the variables of its image: `SCHEMA_REGISTRY_KAFKASTORE_TOPIC`.",
        HTTP,
        "`kafkastore.NAME` is the property NAME of its [client](clients.md).",
    ];
    Page::new("schema-registry.md", "Properties of the schema registry", &sentences)
        .table("", &[RegistryConfig::ROWS, Policy::ROWS].concat())
        .unserved(&[RegistryConfig::UNSERVED])
}

fn rest() -> Page {
    let sentences = [
        "`ottla rest-proxy FILE` reads Confluent's `kafka-rest.properties`, and the variables of its image: `KAFKA_REST_BOOTSTRAP_SERVERS`.",
        HTTP,
        "`client.NAME` is the property NAME of all its [clients](clients.md), `producer.NAME` and `consumer.NAME` of some.",
    ];
    Page::new("rest-proxy.md", "Properties of the REST proxy", &sentences)
        .table("", RestConfig::ROWS)
        .table("Schema registry", RestConfig::REGISTRY_ROWS)
        .unserved(&[RestConfig::UNSERVED])
}

fn sql() -> Page {
    let sentences = [
        "`ottla sql-server --config FILE` reads ksqlDB's `ksql-server.properties`, and the variables of its image: `KSQL_BOOTSTRAP_SERVERS`, `KSQL_KSQL_SERVICE_ID`.",
        HTTP,
        "Properties of [clients](clients.md) need no prefix.",
        "`ksql.streams.NAME` is the property NAME of the [streams applications](streams.md) behind its queries.",
    ];
    Page::new("sql.md", "Properties of the SQL server", &sentences)
        .table("Server", &[SqlConfig::ROWS, SqlConfig::PARTS].concat())
        .table("Statements", SqlConfig::STATEMENTS)
        .unserved(&[SqlConfig::UNSERVED])
}

fn streams() -> Page {
    let sentences = [
        "An application sets them with `StreamsConfig::set`.",
        "It has the properties of all [clients](clients.md), too.",
        "`producer.NAME`, `consumer.NAME`, `main.consumer.NAME`, `restore.consumer.NAME` and `global.consumer.NAME` are for some of its clients, `topic.NAME` for its internal topics, and `client.tag.NAME` tells the coordinator where it runs.",
    ];
    Page::new("streams.md", "Properties of streams applications", &sentences)
        .table("", StreamsConfig::ROWS)
        .unserved(&[StreamsConfig::UNSERVED])
}

fn worker() -> Page {
    let sentences = [
        "`ottla connect standalone` and `ottla connect distributed` read the properties files of Kafka's workers, and the variables of Confluent's image: `CONNECT_GROUP_ID`.",
        HTTP,
        "Properties of [clients](clients.md) need no prefix; `producer.NAME`, `consumer.NAME` and `admin.NAME` are for some.",
        "`key.converter`, `value.converter` and `header.converter` with their properties hold for [connectors](connectors/all.md) that name none.",
    ];
    Page::new("connect-worker.md", "Properties of the Connect worker", &sentences)
        .table("", &[WorkerConfig::ROWS, WorkerConfig::PARTS].concat())
        .unserved(&[WorkerConfig::UNSERVED])
}

fn remote_log() -> Page {
    let sentences = [
        "The metadata of [tiered storage](../operate/tiered-storage.md) are in the topic `__remote_log_metadata`.",
        "In `server.properties` these stand behind `rlmm.config.`.",
        "`remote.log.metadata.common.client.NAME` is the property NAME of all [clients](clients.md) of the topic, `remote.log.metadata.producer.NAME`, `….consumer.NAME` and `….admin.NAME` of some.",
    ];
    Page::new("remote-log-metadata.md", "Properties of the remote log metadata", &sentences)
        .table("", RemoteLogMetadataConfig::ROWS)
        .unserved(&[RemoteLogMetadataConfig::UNSERVED])
}

fn remote_storage() -> Page {
    let sentences = [
        "[Tiered storage](../operate/tiered-storage.md) has one of two classes in `remote.log.storage.manager.class.name`.",
        "In `server.properties` these stand behind `rsm.config.`.",
        "`LocalTieredStorage` has only those in the last table.",
    ];
    let tables = storage_properties::TIERED.iter().chain(storage_properties::LOCAL);
    let page = Page::new("remote-storage.md", "Properties of remote storage", &sentences);
    tables.fold(page, |page, (title, rows)| page.table(title, rows)).unserved(&[storage_properties::UNSERVED])
}

/// What all connectors have, and the parts that their configurations name.
fn parts() -> Page {
    let links = plugins().into_iter().map(|plugin| format!("[{0}]({0}.md)", simple_name(plugin)));
    let own = format!("These have more of their own: {}.", links.collect::<Vec<_>>().join(", "));
    let sentences = [
        own.as_str(),
        "`GET /connector-plugins/CLASS/config` of a worker has the same.",
        "The properties of a transformation stand behind `transforms.ALIAS.`, those of a predicate behind `predicates.ALIAS.`, and those of a converter behind `key.converter.`, `value.converter.` or `header.converter.`.",
    ];
    let (source, sink) = (properties_of_all(Direction::Source), properties_of_all(Direction::Sink));
    let (both, of_sources): (Vec<Row>, Vec<Row>) = source.into_iter().partition(|row| sink.contains(row));
    let of_sinks: Vec<Row> = sink.into_iter().filter(|row| !both.contains(row)).collect();
    let mut page = Page::new("connectors/all.md", "Properties of all connectors", &sentences)
        .table("All connectors", &both)
        .table("Source connectors", &of_sources)
        .table("Sink connectors", &of_sinks)
        .unserved(&[unserved_of_all()]);
    let transformations = TRANSFORMATIONS.iter().map(|class| (class.name, class.properties));
    let predicates = PREDICATES.iter().map(|class| (class.name, class.properties));
    let converters = converters::ALL.iter().map(|class| (class.name, class.properties));
    for (name, properties) in transformations.chain(predicates).chain(converters) {
        page = page.table(&format!("`{name}`"), properties);
    }
    page
}

/// The page of a connector has the last part of its class as its name.
fn connector(plugin: &dyn Plugin) -> Page {
    let simple = simple_name(plugin);
    let first = format!("Its class is `{}`.", plugin.class());
    let sentences = [first.as_str(), "It has the properties of [all connectors](all.md), too."];
    Page::new(&format!("connectors/{simple}.md"), simple, &sentences)
        .table("", plugin.properties())
        .unserved(&[plugin.unserved()])
}

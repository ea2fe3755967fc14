//! Setting a property to its documented default changes nothing.
//!
//! The test compares the configuration of each program, transformation and predicate with and without the property.
//! For connectors and converters, it compares the results of the accessors of [`Config`]. Code can also read their
//! properties and those of SQL statements as text, so it searches the source code for tests of whether one is set.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_client::config::SecurityConfig;
use ottla_client::{ClientConfig, ConsumerConfig, ProducerConfig};
use ottla_config::Row;
use ottla_connect_api::config::Config;
use ottla_connect_api::converters;
use ottla_connect_api::transforms::{Class, PREDICATES, TRANSFORMATIONS};
use ottla_connect_worker::connectors;
use ottla_connect_worker::runtime::WorkerConfig;
use ottla_console::ConsoleConfig;
use ottla_delay::server::Config as DelayConfig;
use ottla_http::HttpConfig;
use ottla_metadata::config::failover::FailoverTiming;
use ottla_metadata::config::settings::Origin;
use ottla_metadata::config::{BrokerConfig, DynamicBrokerConfig, Settings, TopicConfig, broker};
use ottla_metadata::image::ConfigsImage;
use ottla_remote_log::RemoteLogMetadataConfig;
use ottla_rest_proxy::RestConfig;
use ottla_schema_registry::{Policy, RegistryConfig};
use ottla_sql::server::SqlConfig;
use ottla_streams::runtime::StreamsConfig;

use super::{memory, workers};

const EXCEPTIONS: &[&str] = &[
    // As in Kafka, only the unset map includes the controller listeners.
    "listener.security.protocol.map",
    // As in Kafka, only a value that is not set adapts to conflicting properties.
    "delivery.timeout.ms",
    "enable.idempotence",
    // Connect has its own defaults for these properties of its clients.
    "buffer.memory",
    "transaction.timeout.ms",
    // The clients of remote log metadata inherit it from a listener.
    "security.protocol",
    // A cluster link must not name any program.
    "sasl.kerberos.kinit.cmd",
];

/// Fields that record what was set, as text.
const RECORDS: [&str; 9] =
    ["explicit", "is_listed", "properties", "provider", "registry", "roles", "shared_ssl", "ssl", "values"];

const NODE: &str = "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
    controller.quorum.bootstrap.servers=localhost:9093\nottla.sql.listener=127.0.0.1:8088";

/// Values for the required properties of all transformations and predicates.
const REQUIRED: &str = "spec=int8 field=f fields=f header=h headers=h operation=copy value.literal=v regex=r \
    replacement=r target.type=unix name=n pattern=p topic.field=t schema.name=s";

type Property<'a> = Option<(&'a str, &'a str)>;

#[test]
fn setting_a_documented_default_changes_nothing() {
    let wrong = Row { default: Some("3000"), ..broker::row("ottla.failover.timeout.ms").unwrap().declared };
    assert_eq!(differing(&[wrong], |property| node("", property)).len(), 1, "the comparison detects a wrong default");

    let mut changing = tested_for_presence();
    let tables = [
        ("", Vec::from_iter(broker::rows().chain(broker::AUTHORIZER))),
        ("ottla.sql.listener.", Vec::from_iter(broker::HTTP_LISTENERS)),
    ];
    for (prefix, rows) in tables {
        let rows = Vec::from_iter(rows.iter().map(|row| Row { default: row.documented_default(), ..row.declared }));
        changing.extend(differing(&rows, |property| node(prefix, property)));
    }
    macro_rules! compare {
        ($($Config:ident $(+ $more:expr)?),*) => {$(
            changing.extend(differing(&[$Config::ROWS $(, $more)?].concat(), |property| {
                let mut config = $Config::default();
                without_records(&property.map_or(Ok(()), |(name, value)| config.set(name, value)).map(|()| config))
            }));
        )*};
    }
    compare!(ClientConfig, ConsumerConfig, ProducerConfig, StreamsConfig, ConsoleConfig, DelayConfig);
    compare!(RegistryConfig + Policy::ROWS, RegistryConfig + HttpConfig::ROWS, RestConfig + RestConfig::REGISTRY_ROWS);
    compare!(SqlConfig + SqlConfig::PARTS, SqlConfig + SqlConfig::STATEMENTS, WorkerConfig + WorkerConfig::PARTS);
    changing.extend(differing(RemoteLogMetadataConfig::ROWS, |property| {
        let properties = property.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        without_records(&RemoteLogMetadataConfig::from_properties(&properties.collect()))
    }));
    changing.extend(differing(SecurityConfig::ROWS, |property| {
        let mut config = SecurityConfig::default();
        for (name, value) in property.into_iter().chain([("security.protocol", "SASL_PLAINTEXT")]) {
            config.set(name, value).unwrap();
        }
        format!("{:?}", config.resolve())
    }));
    changing.extend(TRANSFORMATIONS.iter().flat_map(differing_instances));
    changing.extend(PREDICATES.iter().flat_map(differing_instances));
    let of_converters = converters::ALL.iter().flat_map(|class| class.properties);
    for row in connectors::ALL.iter().flat_map(|plugin| plugin.properties()).chain(of_converters) {
        changing.extend(differing(&[*row], |property| {
            let config = plugin_config(property);
            format!("{:?}", (config.get(row), config.is_set(row), config.value(row), config.check(&[*row])))
        }));
    }
    changing.retain(|(name, _)| !EXCEPTIONS.contains(&name.as_str()));
    assert!(changing.is_empty(), "declare no default for these, or treat it as not set: {changing:#?}");
}

/// The properties of a plugin as the manual shows them. A plugin requires every property that declares no default, so
/// an optional one declares a default even if no value is equivalent to omitting it.
pub(crate) fn documented(class: &str, rows: &[Row]) -> Vec<Row> {
    // As in Kafka, the default is null, and an empty string is a value.
    let has_nulls = ["InsertField", "MaskField", "SetSchemaMetadata"].iter().any(|name| class.contains(name));
    let default = |row: &Row| match row.default? {
        "" => (!has_nulls).then_some(""),
        // Any value overrides the default that the catalog supplies.
        value => (!row.name.starts_with("iceberg.catalog.s3.")).then_some(value),
    };
    rows.iter().map(|row| Row { default: default(row), ..*row }).collect()
}

fn plugin_config<'a>(properties: impl IntoIterator<Item = (&'a str, &'a str)>) -> Config {
    Config(properties.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

fn differing_instances<P: Debug + ?Sized + 'static>(class: &Class<P>) -> Vec<(String, String)> {
    let rows = documented(class.name, class.properties);
    differing(&rows, |property| {
        let required = REQUIRED.split(' ').filter_map(|pair| pair.split_once('='));
        let required = required.filter(|(name, _)| rows.iter().any(|row| row.name == *name && row.default.is_none()));
        let instance = class.make(&plugin_config(required.chain(property)));
        assert!(instance.is_ok(), "{} with {property:?}: {instance:?}", class.name);
        format!("{instance:#?}")
    })
}

/// The properties whose default changes the description of a configuration, with the first changed line.
fn differing(rows: &[Row], describe: impl Fn(Property<'_>) -> String) -> Vec<(String, String)> {
    let unset = describe(None);
    let difference = |row: &Row| {
        let set = describe(Some((row.name, row.default?)));
        let same = set.lines().zip(unset.lines()).take_while(|(set, unset)| set == unset).count();
        (set != unset).then(|| (row.name.to_owned(), set.lines().skip(same).take(4).map(str::trim).collect()))
    };
    rows.iter().filter_map(difference).collect()
}

/// What a node derives from its properties, on a small and on a large machine.
fn node(prefix: &str, property: Property<'_>) -> String {
    let mut settings = Settings::empty();
    settings.add_file("server.properties", NODE.as_bytes()).unwrap();
    // The file has only properties that a node requires.
    if let Some((name, value)) = property.filter(|(name, _)| settings.get(name).is_none()) {
        settings.insert(&format!("{prefix}{name}"), value, Origin::Flag);
    }
    let (config, warnings) = match BrokerConfig::from_settings(&settings) {
        Err(error) if property.is_some() => return error.to_string(),
        outcome => outcome.unwrap(),
    };
    let (cpus, large, image) = (64, Some(64 << 30), ConfigsImage::default());
    let config = workers::scale_fetchers(config, cpus, large).unwrap();
    let sizes = (memory::plan(&config, 512 << 20), config.worker_threads(cpus, large));
    let dynamic = (DynamicBrokerConfig::resolve(&config, &image), TopicConfig::resolve(&config, &image, "t"));
    let derived = (FailoverTiming::of(&config), config.audit_log(), warnings);
    format!("{:#?}", (sizes, dynamic, derived, BrokerConfig { settings: Arc::default(), ..config }))
}

fn without_records(config: &impl Debug) -> String {
    let (text, mut kept, mut skipped_indent) = (format!("{config:#?}"), Vec::new(), None);
    for line in text.lines() {
        let content = line.trim_start();
        let indent = line.len() - content.len();
        if skipped_indent.is_some_and(|skipped| indent > skipped || indent == skipped && !content.contains(':')) {
            continue;
        }
        skipped_indent = content.split_once(':').filter(|(field, _)| RECORDS.contains(field)).map(|_| indent);
        kept.extend(skipped_indent.is_none().then_some(line));
    }
    kept.join("\n")
}

/// The properties with a default in the reference manual whose presence the code tests, with the file.
fn tested_for_presence() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let pages = files(&root.join("docs/reference"), "md");
    let with_default = BTreeSet::from_iter(pages.values().flat_map(|page| page.lines()).filter_map(|line| {
        let mut cells = line.strip_prefix("| `")?.split(" | ");
        let (name, default) = (cells.next()?.strip_suffix('`')?, cells.nth(1)?);
        (name.contains('.') && (default.starts_with('`') || default == "empty")).then_some(name)
    }));
    assert!(with_default.contains("num.partitions") && with_default.contains("tasks.max"));
    let (sources, mut found) = (files(&root.join("crates"), "rs"), Vec::new());
    for (path, text) in &sources {
        let code = text.split("\nmod tests {").next().unwrap();
        for call in ["is_explicit(", "explicit.contains(", ".0.contains_key(", "properties.contains_key("] {
            let names = code.split(call).skip(1).filter_map(|argument| property_name(argument, path, &sources));
            let names = names.filter(|name| with_default.contains(name));
            found.extend(names.map(|name| (name.to_owned(), path.display().to_string())));
        }
    }
    found
}

/// The first string in an argument, or in the nearest definition of the constant that it names.
fn property_name<'a>(argument: &'a str, file: &Path, sources: &'a BTreeMap<PathBuf, String>) -> Option<&'a str> {
    if argument.starts_with('"') {
        return argument.split('"').nth(1);
    }
    let constant = argument.split(['.', ')']).next()?.rsplit(':').next()?;
    let definition = constant.starts_with(char::is_uppercase).then(|| format!("const {constant}:"))?;
    let mut nearest = file.ancestors().flat_map(|dir| sources.iter().filter(move |(path, _)| path.starts_with(dir)));
    nearest.find_map(|(_, text)| text.split_once(&definition)?.1.split('"').nth(1))
}

/// The texts of the files below a directory, except for tests.
#[allow(clippy::disallowed_methods, reason = "the test reads the source tree")]
fn files(dir: &Path, extension: &str) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    for path in paths.filter(|path| !path.file_stem().unwrap().to_string_lossy().ends_with("tests")) {
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            found.insert(path.clone(), std::fs::read_to_string(path).unwrap());
        }
    }
    found
}

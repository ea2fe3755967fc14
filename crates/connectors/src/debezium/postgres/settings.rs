//! [`Settings`]: the values of the connector's properties.

use std::time::Duration;

use md5::{Digest as _, Md5};
use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, InvalidConfig, JavaPatterns};
use ottla_connect_api::data::Value;

use super::super::binary::BinaryMode;
use super::super::decimal::DecimalMode;
use super::super::filter::{Selection, TableFilter};
use super::super::names::TableId;
use super::super::properties::{SCHEMA_EXCLUDE, SCHEMA_INCLUDE, SKIPPED_OPERATIONS};
use super::super::settings::{Common, SnapshotMode, duration, text};
use super::super::temporal::TimeMode;
use super::address::Address;
use super::properties as p;

/// The name of the connector in records.
pub(super) const NAME: &str = "postgresql";
/// The longest name of a slot.
const MAX_SLOT: usize = 63;
/// Schemas and a table that belong to the server and to PostGIS.
const SYSTEM_SCHEMAS: [&str; 2] = ["pg_catalog", "information_schema"];
const SYSTEM_TABLE: &str = "spatial_ref_sys";

/// The forms of values.
#[derive(Debug, Clone)]
pub(super) struct Forms {
    pub(super) decimal: DecimalMode,
    pub(super) time: TimeMode,
    pub(super) binary: BinaryMode,
    pub(super) hstore_is_map: bool,
    pub(super) interval_is_text: bool,
    /// Whether an interval in microseconds may count months at their average length.
    pub(super) approximates_intervals: bool,
    pub(super) money_scale: i32,
    /// Whether columns of other types are shown.
    pub(super) has_unknown: bool,
    /// Whether records may omit them otherwise.
    pub(super) omits_unknown: bool,
    pub(super) placeholder: Vec<u8>,
}

impl Forms {
    fn new(config: &Config, common: &Common) -> Result<Self, InvalidConfig> {
        Ok(Self {
            decimal: common.decimal,
            time: common.time,
            binary: common.binary,
            hstore_is_map: config.string(&p::HSTORE_MODE)?.eq_ignore_ascii_case("map"),
            interval_is_text: config.string(&p::INTERVAL_MODE)?.eq_ignore_ascii_case("string"),
            approximates_intervals: config.is_set(&p::INTERVAL_MODE),
            omits_unknown: config.is_set(&p::UNKNOWN_TYPES),
            money_scale: config.int(&p::MONEY_DIGITS)?,
            has_unknown: config.optional_boolean(&p::UNKNOWN_TYPES)? == Some(true),
            placeholder: common.placeholder.clone(),
        })
    }

    pub(super) fn decimal_is_precise(&self) -> bool {
        self.decimal == DecimalMode::Precise
    }

    /// The UUID that Java makes of the placeholder.
    pub(super) fn unchanged_uuid(&self) -> Value {
        let hash = Md5::digest(&self.placeholder);
        Value::String(uuid::Builder::from_md5_bytes(hash.into()).into_uuid().to_string())
    }

    /// The forms of a configuration with these properties.
    #[cfg(test)]
    pub(super) fn of(properties: &[(&str, &str)]) -> Self {
        let all = [("topic.prefix", "shop")].iter().chain(properties);
        let config = Config(all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect());
        Self::new(&config, &Common::new(&config, NAME).unwrap()).unwrap()
    }
}

/// `publication.autocreate.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AutoCreate {
    Disabled,
    AllTables,
    Filtered,
    NoTables,
}

/// `lsn.flush.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flush {
    /// What is stored.
    Stored,
    /// The same, and what concerns no captured table.
    All,
    Never,
}

/// The values of the connector's properties.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) common: Common,
    pub(super) address: Address,
    pub(super) forms: Forms,
    pub(super) tables: TableFilter,
    pub(super) initial_statements: Option<String>,
    pub(super) slot: String,
    pub(super) drops_slot: bool,
    pub(super) has_failover: bool,
    pub(super) parameters: Vec<(String, String)>,
    /// Whether the connector goes on after a gap.
    pub(super) trusts_slot: bool,
    pub(super) publication: String,
    pub(super) autocreate: AutoCreate,
    /// The options of a publication that is made.
    pub(super) publication_options: Vec<String>,
    /// Tables with how much of old rows they log.
    pub(super) identities: Vec<(JavaPatterns, String)>,
    pub(super) snapshot: SnapshotMode,
    pub(super) locks_tables: bool,
    pub(super) messages: Selection,
    pub(super) status_interval: Duration,
    pub(super) flush: Flush,
}

impl Settings {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let common = Common::new(config, NAME)?;
        let word = |key| config.string(key).map(|word| word.to_ascii_lowercase());
        let parameters = config.string(&p::SLOT_PARAMETERS)?;
        let parameters = parameters.split(';').filter_map(|parameter| parameter.split_once('='));
        Ok(Self {
            address: Address::new(config)?,
            forms: Forms::new(config, &common)?,
            tables: TableFilter::new(config, [&SCHEMA_INCLUDE, &SCHEMA_EXCLUDE])?,
            initial_statements: text(config, &p::INITIAL_STATEMENTS)?,
            slot: slot(config)?,
            drops_slot: config.boolean(&p::SLOT_DROP)?,
            has_failover: config.boolean(&p::SLOT_FAILOVER)?,
            parameters: parameters.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect(),
            trusts_slot: matches!(word(&p::MISMATCH)?.as_str(), "trust_slot" | "trust_greater_lsn"),
            publication: config.string(&p::PUBLICATION)?,
            autocreate: match word(&p::AUTOCREATE)?.as_str() {
                "disabled" => AutoCreate::Disabled,
                "filtered" => AutoCreate::Filtered,
                "no_tables" => AutoCreate::NoTables,
                _ => AutoCreate::AllTables,
            },
            publication_options: publication_options(config)?,
            identities: identities(config)?,
            snapshot: SnapshotMode::new(config, &p::SNAPSHOT_MODE)?,
            locks_tables: word(&p::SNAPSHOT_LOCKING)? == "shared",
            messages: Selection::new(config, &p::MESSAGE_INCLUDE, &p::MESSAGE_EXCLUDE)?,
            status_interval: duration(config, &p::STATUS_INTERVAL)?,
            flush: match word(&p::FLUSH_MODE)?.as_str() {
                "connector_and_driver" => Flush::All,
                "manual" => Flush::Never,
                "" if !config.boolean(&p::FLUSH)? => Flush::Never,
                _ => Flush::Stored,
            },
            common,
        })
    }

    /// Whether changes of a table are captured.
    pub(super) fn captures(&self, id: &TableId) -> Result<bool, DataError> {
        let is_systems = SYSTEM_SCHEMAS.iter().any(|schema| id.schema.eq_ignore_ascii_case(schema))
            || id.schema.starts_with("pg_temp")
            || id.table.eq_ignore_ascii_case(SYSTEM_TABLE);
        Ok(!is_systems && (self.tables.has(id)? || self.common.signals.is_table(id)))
    }

    /// The place of a table in a snapshot, before its name.
    pub(super) fn place(&self, id: &TableId) -> Result<usize, DataError> {
        self.tables.place(id)
    }
}

fn slot(config: &Config) -> Result<String, InvalidConfig> {
    let slot = config.string(&p::SLOT)?;
    let is_valid = |letter: u8| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == b'_';
    if slot.len() > MAX_SLOT || !slot.bytes().all(is_valid) {
        let cause = "a slot name must consist of at most 63 lowercase letters, digits and underscores";
        return Err(config.invalid(&p::SLOT, cause));
    }
    Ok(slot)
}

/// What a publication that is made publishes. Operations are left out only if the configuration says so.
fn publication_options(config: &Config) -> Result<Vec<String>, InvalidConfig> {
    let mut options = Vec::new();
    if config.boolean(&p::VIA_ROOT)? {
        options.push("publish_via_partition_root = true".to_owned());
    }
    let skipped = config.list(&SKIPPED_OPERATIONS)?;
    let has = |wanted: &str| skipped.iter().any(|code| code.eq_ignore_ascii_case(wanted));
    // With t alone, truncations stay published, so that the task stops at them again once the property is removed.
    if ["c", "u", "d"].into_iter().any(has) && !has("none") {
        let all = [("c", "insert"), ("u", "update"), ("d", "delete"), ("t", "truncate")];
        let published: Vec<&str> = all.iter().filter(|(code, _)| !has(code)).map(|(_, name)| *name).collect();
        options.push(format!("publish = '{}'", published.join(", ")));
    }
    Ok(options)
}

fn identities(config: &Config) -> Result<Vec<(JavaPatterns, String)>, InvalidConfig> {
    let text = config.string(&p::REPLICA_IDENTITY)?;
    let invalid = |cause: String| config.invalid(&p::REPLICA_IDENTITY, cause);
    let entry = |entry: &str| {
        let (tables, identity) =
            entry.rsplit_once(':').ok_or_else(|| invalid(format!("{entry} is not of the form schema.table:FULL")))?;
        let identity = match identity.trim().split_once(' ') {
            None if ["DEFAULT", "FULL", "NOTHING"].iter().any(|known| identity.trim().eq_ignore_ascii_case(known)) => {
                identity.trim().to_ascii_uppercase()
            }
            Some((index, name)) if index.eq_ignore_ascii_case("index") => {
                format!("USING INDEX {}", postgres_protocol::escape::escape_identifier(name.trim()))
            }
            _ => return Err(invalid(format!("{identity} must be DEFAULT, FULL, NOTHING or INDEX name"))),
        };
        Ok((JavaPatterns::parse(tables).map_err(invalid)?, identity))
    };
    text.split(',').filter(|part| !part.trim().is_empty()).map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::config;

    fn settings(properties: &[(&str, &str)]) -> Result<Settings, InvalidConfig> {
        let required = [
            ("topic.prefix", "shop"),
            ("database.hostname", "db"),
            ("database.user", "cdc"),
            ("database.dbname", "shop"),
        ];
        Settings::new(&config(&[&required, properties].concat()))
    }

    #[test]
    fn a_placeholder_has_the_uuid_of_java() {
        let uuid = |properties: &[(&str, &str)]| Forms::of(properties).unchanged_uuid();
        assert_eq!(uuid(&[]), Value::String("b68a35a7-17ad-35b3-af2a-ae46edb4545a".to_owned()));
        let gone = [("unavailable.value.placeholder", "GONE")];
        assert_eq!(uuid(&gone), Value::String("9c745ef7-d5f5-3761-8ce9-0dbec9a62b74".to_owned()));
    }

    #[test]
    fn tables_of_the_server_are_not_captured() {
        let settings = settings(&[]).unwrap();
        let captures = |schema: &str, table: &str| {
            settings.captures(&TableId { schema: schema.to_owned(), table: table.to_owned() }).unwrap()
        };
        assert!(captures("public", "orders"));
        assert!(
            !captures("pg_catalog", "pg_class")
                && !captures("pg_temp_3", "t")
                && !captures("public", "spatial_ref_sys")
        );
    }

    #[test]
    fn a_publication_leaves_out_what_the_configuration_skips() {
        assert!(settings(&[]).unwrap().publication_options.is_empty());
        let given = settings(&[("skipped.operations", "d,t"), ("publish.via.partition.root", "true")]).unwrap();
        assert_eq!(given.publication_options, ["publish_via_partition_root = true", "publish = 'insert, update'"]);
        for skipped in ["none", "t"] {
            assert!(settings(&[("skipped.operations", skipped)]).unwrap().publication_options.is_empty());
        }
    }

    #[test]
    fn values_that_cannot_be_used_are_named() {
        let cases = [
            ("slot.name", "Shop", "lowercase"),
            ("replica.identity.autoset.values", "public.t:ALL", "must be DEFAULT"),
            ("replica.identity.autoset.values", "public.t", "form"),
            ("table.include.list", "(", "regular expression"),
        ];
        for (name, value, cause) in cases {
            let invalid = settings(&[(name, value)]).unwrap_err();
            assert!(invalid.cause.contains(cause), "{invalid}");
        }
        let identities =
            settings(&[("replica.identity.autoset.values", "public.t:full,a.b:INDEX x")]).unwrap().identities;
        assert_eq!((identities[0].1.as_str(), identities[1].1.as_str()), ("FULL", r#"USING INDEX "x""#));
        assert_eq!(settings(&[("flush.lsn.source", "false")]).unwrap().flush, Flush::Never);
    }
}

//! [`Settings`]: what the properties ask for, for one topic.

use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};

use super::capture::Capture;
use super::id::{Id, Part};
use super::model::Strategy;
use super::namespace::{Mapper, Namespace};
use super::projection::Projection;
use super::properties as keys;
use super::rename::Renames;
use super::series::Series;
use super::steps::Step;
use crate::mongodb::properties::Tolerance;

/// The beginning of the names of all classes.
const PACKAGE: &str = "com.mongodb.kafka.connect.sink.";

/// What the properties ask for, for one topic.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) mapper: Mapper,
    pub(super) id: Id,
    pub(super) steps: Vec<Step>,
    pub(super) strategy: Strategy,
    /// What a record without a value does.
    pub(super) deletion: Option<Deletion>,
    pub(super) capture: Option<Capture>,
    pub(super) captures_without_nulls: bool,
    /// The most records of a command; 0 for all that are there.
    pub(super) batch: usize,
    pub(super) is_ordered: bool,
    /// The wait after so many batches.
    pub(super) pause: Option<(u32, Duration)>,
    pub(super) series: Option<Series>,
    pub(super) tolerance: Tolerance,
}

/// How a record without a value finds its document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Deletion {
    /// By the id that the strategy for ids gives it.
    ById,
    By(Strategy),
}

/// The properties of a topic: those that are given for it count before those for all.
pub(super) fn of_topic(config: &Config, topic: &str) -> Config {
    let own = config.below(&format!("{}{topic}.", keys::OVERRIDE));
    let all = config.0.iter().filter(|(name, _)| !name.starts_with(keys::OVERRIDE));
    let mut all = Config(all.map(|(name, value)| (name.clone(), value.clone())).collect());
    all.0.extend(own.0);
    all
}

/// The name of a class in a package of the connector; empty for none.
fn class(config: &Config, key: &ConfigKey, package: &str) -> Result<String, InvalidConfig> {
    let name = config.string(key)?;
    if name.is_empty() {
        return Ok(name);
    }
    let simple = name.strip_prefix(PACKAGE).and_then(|name| name.strip_prefix(package)).map(str::to_owned);
    simple.ok_or_else(|| unknown(config, key))
}

fn unknown(config: &Config, key: &ConfigKey) -> InvalidConfig {
    config.invalid(key, format!("this class is not built in, and Java classes cannot be loaded. {}", key.doc))
}

fn projection(config: &Config, kind: &ConfigKey, fields: &ConfigKey) -> Result<Option<Projection>, InvalidConfig> {
    Ok(Projection::new(&config.string(kind)?, &config.string(fields)?))
}

/// The fields of `_id`: those that count for ids alone, or those for all.
fn partial(
    config: &Config,
    part: Part,
    own: (&ConfigKey, &ConfigKey),
    all: (&ConfigKey, &ConfigKey),
) -> Result<Id, InvalidConfig> {
    let choose = |own, all| Ok::<_, InvalidConfig>(if config.string(own)?.is_empty() { all } else { own });
    let (kind, fields) = (choose(own.0, all.0)?, choose(own.1, all.1)?);
    let projection = projection(config, kind, fields)?;
    let cause = "a partial ID requires the type AllowList or BlockList";
    projection.map(|projection| Id::Partial(part, projection)).ok_or_else(|| config.invalid(kind, cause))
}

fn id(config: &Config) -> Result<Id, InvalidConfig> {
    Ok(match class(config, &keys::ID_STRATEGY, "processor.id.strategy.")?.as_str() {
        "BsonOidStrategy" | "" => Id::Object,
        "UuidStrategy" => Id::Uuid { is_text: config.string(&keys::UUID_FORMAT)?.eq_ignore_ascii_case("string") },
        "KafkaMetaDataStrategy" => Id::Place,
        "FullKeyStrategy" => Id::FullKey,
        "PartialKeyStrategy" => partial(
            config,
            Part::Key,
            (&keys::ID_KEY_PROJECTION, &keys::ID_KEY_FIELDS),
            (&keys::KEY_PROJECTION, &keys::KEY_FIELDS),
        )?,
        "PartialValueStrategy" => partial(
            config,
            Part::Value,
            (&keys::ID_VALUE_PROJECTION, &keys::ID_VALUE_FIELDS),
            (&keys::VALUE_PROJECTION, &keys::VALUE_FIELDS),
        )?,
        "ProvidedInKeyStrategy" => Id::Provided(Part::Key),
        "ProvidedInValueStrategy" => Id::Provided(Part::Value),
        "UuidProvidedInKeyStrategy" => Id::ProvidedUuid(Part::Key),
        "UuidProvidedInValueStrategy" => Id::ProvidedUuid(Part::Value),
        _ => return Err(unknown(config, &keys::ID_STRATEGY)),
    })
}

fn steps(config: &Config, id: &Id, series: Option<&Series>) -> Result<Vec<Step>, InvalidConfig> {
    let add_id = || {
        let overwrites = config.boolean(&keys::OVERWRITES_ID)?;
        Ok::<_, InvalidConfig>(Step::AddId { id: id.clone(), overwrites })
    };
    let listed = |part, is_allowed, fields: &ConfigKey| {
        let kind = if is_allowed { "allowlist" } else { "blocklist" };
        let projection = Projection::new(kind, &config.string(fields)?);
        Ok::<_, InvalidConfig>(projection.map(|projection| Step::Project(part, projection)))
    };
    let renames = |key: &ConfigKey, read: fn(&str) -> Result<Renames, String>| {
        read(&config.string(key)?).map(Step::Rename).map_err(|cause| config.invalid(key, cause))
    };
    let mut steps = Vec::new();
    for name in config.list(&keys::PROCESSORS)? {
        let simple = name.strip_prefix(PACKAGE).and_then(|name| name.strip_prefix("processor.")).unwrap_or_default();
        steps.extend(match simple {
            "DocumentIdAdder" => Some(add_id()?),
            "KafkaMetaAdder" => Some(Step::AddPlace),
            "NullFieldValueRemover" => Some(Step::RemoveNulls),
            "AllowListKeyProjector" | "WhitelistKeyProjector" => listed(Part::Key, true, &keys::KEY_FIELDS)?,
            "AllowListValueProjector" | "WhitelistValueProjector" => listed(Part::Value, true, &keys::VALUE_FIELDS)?,
            "BlockListKeyProjector" | "BlacklistKeyProjector" => listed(Part::Key, false, &keys::KEY_FIELDS)?,
            "BlockListValueProjector" | "BlacklistValueProjector" => listed(Part::Value, false, &keys::VALUE_FIELDS)?,
            "field.renaming.RenameByMapping" => Some(renames(&keys::RENAMES, Renames::by_path)?),
            "field.renaming.RenameByRegExp" => Some(renames(&keys::RENAMES_BY_REGEX, Renames::by_regex)?),
            _ => return Err(unknown(config, &keys::PROCESSORS)),
        });
    }
    if !steps.iter().any(|step| matches!(step, Step::AddId { .. })) {
        steps.insert(0, add_id()?);
    }
    if let Some(series) = series.filter(|_| config.boolean(&keys::CONVERTS_TIME).unwrap_or_default()) {
        steps.push(Step::ConvertTime(series.time.clone()));
    }
    Ok(steps)
}

fn strategy(config: &Config, key: &ConfigKey, has_series: bool) -> Result<Strategy, InvalidConfig> {
    Ok(match class(config, key, "writemodel.strategy.")?.as_str() {
        // Documents of a time series are never replaced.
        "DefaultWriteModelStrategy" if has_series => Strategy::InsertOneDefault,
        "DefaultWriteModelStrategy" | "ReplaceOneDefaultStrategy" => Strategy::ReplaceOneDefault,
        "InsertOneDefaultStrategy" => Strategy::InsertOneDefault,
        "ReplaceOneBusinessKeyStrategy" => Strategy::ReplaceOneBusinessKey,
        "UpdateOneDefaultStrategy" => Strategy::UpdateOneDefault,
        "UpdateOneTimestampsStrategy" => Strategy::UpdateOneTimestamps,
        "UpdateOneBusinessKeyTimestampStrategy" => Strategy::UpdateOneBusinessKeyTimestamp,
        "DeleteOneDefaultStrategy" => Strategy::DeleteOneDefault,
        "DeleteOneBusinessKeyStrategy" => Strategy::DeleteOneBusinessKey,
        "DeleteOneTombstoneBusinessKeyStrategy" => Strategy::DeleteOneTombstoneBusinessKey,
        _ => return Err(unknown(config, key)),
    })
}

fn deletion(config: &Config, id: &Id, writes: Strategy) -> Result<Option<Deletion>, InvalidConfig> {
    if config.optional_boolean(&keys::DELETES)? == Some(false) {
        return Ok(None);
    }
    let is_implied = !config.is_set(&keys::DELETES);
    // These documents have the fields of the key, and an `_id` from the server.
    let has_business_key = matches!(writes, Strategy::ReplaceOneBusinessKey | Strategy::UpdateOneBusinessKeyTimestamp);
    match strategy(config, &keys::DELETE_STRATEGY, false)? {
        Strategy::DeleteOneDefault if has_business_key && matches!(id, Id::Partial(Part::Key, _)) => {
            Ok(Some(Deletion::By(Strategy::DeleteOneTombstoneBusinessKey)))
        }
        Strategy::DeleteOneDefault if is_implied && (has_business_key || !id.is_of_key()) => Ok(None),
        Strategy::DeleteOneDefault if id.is_of_key() => Ok(Some(Deletion::ById)),
        Strategy::DeleteOneDefault => {
            let cause = "identifying documents by record key requires document.id.strategy FullKeyStrategy, \
                         PartialKeyStrategy or ProvidedInKeyStrategy";
            Err(config.invalid(&keys::DELETES, cause))
        }
        Strategy::DeleteOneTombstoneBusinessKey if !matches!(id, Id::Partial(Part::Key, _)) => {
            let cause = "this class requires document.id.strategy PartialKeyStrategy";
            Err(config.invalid(&keys::DELETE_STRATEGY, cause))
        }
        other => Ok(Some(Deletion::By(other))),
    }
}

fn capture(config: &Config) -> Result<Option<Capture>, InvalidConfig> {
    Ok(Some(match class(config, &keys::CAPTURE, "cdc.")?.as_str() {
        "" => return Ok(None),
        "mongodb.ChangeStreamHandler" => Capture::ChangeStream,
        "debezium.mongodb.ChangeStreamHandler" => Capture::Debezium,
        "debezium.mongodb.MongoDbHandler" => Capture::DebeziumOplog,
        "debezium.rdbms.RdbmsHandler"
        | "debezium.rdbms.mysql.MysqlHandler"
        | "debezium.rdbms.postgres.PostgresHandler" => Capture::DebeziumTables,
        _ => return Err(unknown(config, &keys::CAPTURE)),
    }))
}

fn mapper(config: &Config, topic: &str) -> Result<Mapper, InvalidConfig> {
    let collection = config.string(&keys::COLLECTION)?;
    let collection = if collection.is_empty() { topic.to_owned() } else { collection };
    let default = Namespace { database: config.string(&keys::DATABASE)?, collection };
    let by_fields = match class(config, &keys::MAPPER, "namespace.mapping.")?.as_str() {
        "DefaultNamespaceMapper" | "" => false,
        "FieldPathNamespaceMapper" => true,
        _ => return Err(unknown(config, &keys::MAPPER)),
    };
    let field = |key: &ConfigKey, value: &ConfigKey| {
        let (of_key, of_value) = (config.string(key)?, config.string(value)?);
        match (of_key.is_empty(), of_value.is_empty()) {
            _ if !by_fields => Ok(None),
            (true, true) => Ok(None),
            (false, true) => Ok(Some((Part::Key, of_key))),
            (true, false) => Ok(Some((Part::Value, of_value))),
            (false, false) => Err(config.invalid(key, format!("{} is also set", value.name))),
        }
    };
    let mapper = Mapper {
        default,
        database: field(&keys::KEY_DATABASE, &keys::VALUE_DATABASE)?,
        collection: field(&keys::KEY_COLLECTION, &keys::VALUE_COLLECTION)?,
        is_strict: config.boolean(&keys::MAPPER_FAILS)?,
    };
    if by_fields && mapper.database.is_none() && mapper.collection.is_none() {
        return Err(config.invalid(&keys::MAPPER, "no field is configured for the database or the collection"));
    }
    Ok(mapper)
}

fn series(config: &Config) -> Result<Option<Series>, InvalidConfig> {
    let optional = |key: &ConfigKey| Ok::<_, InvalidConfig>(Some(config.string(key)?).filter(|text| !text.is_empty()));
    let Some(time) = optional(&keys::TIME_FIELD)? else {
        let others = [&keys::META_FIELD, &keys::GRANULARITY, &keys::EXPIRY];
        let given =
            others.into_iter().find(|key| config.get(key).is_some_and(|value| !["", "0"].contains(&value.trim())));
        return given.map_or(Ok(None), |key| Err(config.invalid(key, "it requires timeseries.timefield")));
    };
    let granularity = optional(&keys::GRANULARITY)?.map(|granularity| granularity.to_ascii_lowercase());
    Ok(Some(Series { time, meta: optional(&keys::META_FIELD)?, granularity, expiry: config.long(&keys::EXPIRY)? }))
}

impl Settings {
    /// Reads the properties [of a topic](of_topic).
    pub(super) fn new(config: &Config, topic: &str) -> Result<Self, InvalidConfig> {
        let (id, series) = (id(config)?, series(config)?);
        let number = |key: &ConfigKey| Ok::<_, InvalidConfig>(config.int(key)?.unsigned_abs());
        let (pause, every) = (number(&keys::PAUSE)?, number(&keys::PAUSE_EVERY)?);
        let capture = capture(config)?;
        let strategy = strategy(config, &keys::STRATEGY, series.is_some())?;
        Ok(Self {
            mapper: mapper(config, topic)?,
            steps: steps(config, &id, series.as_ref())?,
            strategy,
            // With changes, the records themselves say what is deleted.
            deletion: if capture.is_none() { deletion(config, &id, strategy)? } else { None },
            capture,
            captures_without_nulls: config.boolean(&keys::CAPTURE_WITHOUT_NULLS)?,
            batch: usize::try_from(number(&keys::BATCH_SIZE)?).unwrap_or(usize::MAX),
            is_ordered: config.boolean(&keys::ORDERED)?,
            pause: (pause > 0 && every > 0).then(|| (every, Duration::from_millis(pause.into()))),
            tolerance: Tolerance::new(config, &keys::TOLERANCE)?,
            id,
            series,
        })
    }
}

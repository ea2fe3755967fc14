//! Records. The console, the command line and the tools for assistants read and write them in ways of their own.

use std::sync::Arc;

use ottla_client::admin::acl::Operation;
use ottla_client::{KeyPartitions, KeyQuery};
use serde_json::{Value, json};

use super::action::{Action, Effect, topic};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;

const TOPIC: Parameter = must("topic", Kind::Text, "Topic name");
/// Records of a key if no number is given.
const HISTORY: usize = 50;
/// Bytes of a key or value that are shown.
const SHOWN: usize = 16 << 10;

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "read_records",
        title: "Read records",
        description: "Reads the latest records of a topic, or records starting at an offset or time, optionally filtered by key, text or fields.",
        parameters: &[TOPIC],
        needs: &[topic(Operation::Read)],
        route: "GET /topics/{topic}/records",
        command: "ottla consume {topic}",
        ..Action::READS
    },
    Action {
        name: "get_record",
        title: "Get the latest record for a key",
        description: "Returns a key's latest record, its history, or its value at a given time, without scanning the topic.",
        parameters: &[
            TOPIC,
            must(
                "key",
                Kind::Text,
                "The key as displayed in records: text, a number, JSON matching its schema, or hex digits prefixed with `0x`",
            ),
            may("all", Kind::Flag, "Return all records with the key, newest first"),
            may("limit", Kind::Number(1, 500), "Maximum number of records with `all`; defaults to 50"),
            may(
                "at",
                Kind::Number(0, i64::MAX),
                "Return the latest record as of this time: a UTC date such as 2026-01-31T12:30, or Unix time",
            ),
            may("partition", Kind::Number(0, 2_147_483_647), "Only this partition"),
        ],
        needs: &[topic(Operation::Read)],
        route: "GET /topics/{topic}/keys/{key}",
        command: "ottla get {topic} {key} --all={all} --max-messages={limit} --at={at} --partition={partition}",
        run: Some(|scope, arguments| Box::pin(get(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "save_records",
        title: "Save records",
        description: "Exports search results as a JSON Lines or CSV file.",
        parameters: &[TOPIC],
        needs: &[topic(Operation::Read)],
        route: "GET /topics/{topic}/records/file",
        command: "ottla consume {topic} -o csv",
        ..Action::READS
    },
    Action {
        name: "describe_record_schemas",
        title: "Show the schemas for new records",
        description: "The latest key and value schemas of a topic, each with its form fields.",
        parameters: &[TOPIC],
        needs: &[topic(Operation::Describe)],
        route: "GET /topics/{topic}/schemas",
        ..Action::READS
    },
    Action {
        name: "produce_records",
        title: "Write records",
        description: "Writes records to an existing topic.",
        effect: Effect::Adds,
        parameters: &[TOPIC],
        needs: &[topic(Operation::Write)],
        route: "POST /topics/{topic}/records",
        command: "ottla produce {topic}",
        ..Action::READS
    },
    Action {
        name: "load_records",
        title: "Write records from a file",
        description: "Writes a CSV, JSON, Parquet, Avro or log file, or saved JSON lines, to a topic.",
        effect: Effect::Adds,
        parameters: &[TOPIC],
        needs: &[topic(Operation::Write)],
        route: "POST /topics/{topic}/records/file",
        command: "ottla produce {topic} --json",
        ..Action::READS
    },
];

/// The records of a key, the newest first. Empty if no record has the key.
async fn get(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (records, topic, key) = (scope.records()?, arguments.required("topic"), arguments.required("key"));
    let query = KeyQuery {
        partitions: arguments.partition().map_or(KeyPartitions::All, KeyPartitions::One),
        at_ms: arguments.number("at"),
        most: if arguments.flag("all") { arguments.count("limit", HISTORY) } else { 1 },
        ..KeyQuery::default()
    };
    let mut result = records.look_up(&topic, &[key.as_str()], &query).await?;
    let found = result.records.pop().unwrap_or_default();
    let mut shown = Vec::with_capacity(found.len());
    for record in &found {
        shown.push(records.show(record, SHOWN).await);
    }
    let is_deleted = found.first().is_some_and(|newest| newest.value.is_none());
    Ok(json!({
        "topic": topic, "key": key, "is_deleted": is_deleted, "records": shown, "scope": result.scope(),
        "incomplete": result.warning(), "is_truncated": result.is_truncated && arguments.flag("all"),
    }))
}

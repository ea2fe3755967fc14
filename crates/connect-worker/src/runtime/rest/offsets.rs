//! `/connectors/NAME/offsets`.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::{Admin, ErrorCode, OffsetAndMetadata, TopicPartition};
use ottla_connect_api::connector::{Direction, SourceKey};
use ottla_http::Answer;
use ottla_schemas::json::Json;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Call, Ready};
use crate::runtime::config::group_of;
use crate::runtime::fault::Fault;
use crate::runtime::offsets::SourceOffsets;
use crate::runtime::state::Target;
use crate::runtime::units::fence;

#[derive(Deserialize)]
struct Posted {
    #[serde(default)]
    offsets: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    partition: Option<SourceKey>,
    /// Null forgets the position.
    offset: Option<SourceKey>,
}

/// Reads the offsets of a connector, and changes those of a stopped one.
pub(super) async fn answer(ready: &Ready, call: &Call<'_>, name: &str) -> Result<Answer, Fault> {
    let context = &ready.context;
    let state = context.journal.state();
    let (connector, config) = state.connector(name).ok_or_else(|| Fault::no_connector(name))?;
    let direction = context.plugins.of(config)?.direction();
    let is_change = matches!(call.method.as_str(), "PATCH" | "DELETE");
    // The worker of a task removes its status when the task has ended.
    let runs = state.task_statuses(name).any(|(_, task)| task.is_active());
    if is_change && (connector.target != Target::Stopped || !connector.tasks.is_empty() || runs) {
        let cause = format!(
            "Connectors must be in the STOPPED state before their offsets can be modified: PUT /connectors/{name}/stop"
        );
        return Err(Fault::new(400, cause));
    }
    match direction {
        Direction::Source => {
            let config = context.providers.resolve(config).await?;
            if is_change && context.config.is_exactly_once {
                fence(context, &name.into(), &config).await?;
            }
            of_source(&SourceOffsets::open(context, name, &config).await?, call).await
        }
        Direction::Sink => of_sink(&ready.admin, &group_of(name, config), call).await,
    }
}

async fn of_source(offsets: &SourceOffsets, call: &Call<'_>) -> Result<Answer, Fault> {
    let known = offsets.all().await?;
    match call.method.as_str() {
        "GET" => {
            let shown = |(partition, offset)| json!({ "partition": partition, "offset": offset });
            Ok(listed(known.into_iter().map(shown)))
        }
        "PATCH" => {
            offsets.store(&entries(call.read()?)?).await?;
            Ok(changed("altered"))
        }
        "DELETE" => {
            offsets.store(&known.into_iter().map(|(partition, _)| (partition, None)).collect()).await?;
            Ok(changed("reset"))
        }
        _ => Err(Fault::no_method()),
    }
}

async fn of_sink(admin: &Admin, group: &str, call: &Call<'_>) -> Result<Answer, Fault> {
    match call.method.as_str() {
        "GET" => {
            let offsets = admin.group_offsets(group).await?;
            Ok(listed(offsets.into_iter().map(|(tp, committed)| {
                let partition = json!({ "kafka_topic": &*tp.topic, "kafka_partition": tp.partition });
                json!({ "partition": partition, "offset": { "kafka_offset": committed.offset } })
            })))
        }
        "PATCH" => {
            alter(admin, group, &entries(call.read()?)?).await?;
            Ok(changed("altered"))
        }
        "DELETE" => {
            match admin.delete_group(group).await {
                Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => {}
                outcome => outcome?,
            }
            Ok(changed("reset"))
        }
        _ => Err(Fault::no_method()),
    }
}

fn listed(offsets: impl Iterator<Item = Value>) -> Answer {
    Answer::ok(json!({ "offsets": offsets.collect::<Vec<_>>() }))
}

fn changed(how: &str) -> Answer {
    Answer::ok(json!({ "message": format!("The offsets for this connector have been {how} successfully") }))
}

fn entries(posted: Posted) -> Result<Vec<(SourceKey, Option<SourceKey>)>, Fault> {
    if posted.offsets.is_empty() {
        return Err(Fault::new(400, "Partitions / offsets need to be provided for an alter offsets request"));
    }
    let entry = |entry: Entry| {
        let partition = entry.partition.ok_or_else(|| Fault::new(400, "An entry has no partition"))?;
        Ok((partition, entry.offset))
    };
    posted.offsets.into_iter().map(entry).collect()
}

/// Changes the committed offsets of a sink connector.
async fn alter(admin: &Admin, group: &str, entries: &[(SourceKey, Option<SourceKey>)]) -> Result<(), Fault> {
    let (mut set, mut deleted) = (BTreeMap::new(), BTreeSet::new());
    for (partition, offset) in entries {
        let tp = topic_partition(partition).ok_or_else(|| {
            let cause =
                "The partition for a sink connector offset must contain the keys 'kafka_topic' and 'kafka_partition'";
            Fault::new(400, cause)
        })?;
        match offset {
            None => drop(deleted.insert(tp)),
            Some(offset) => {
                let offset = offset.get("kafka_offset").and_then(number).filter(|offset| *offset >= 0);
                let missing =
                    || Fault::new(400, "The offset for a sink connector should contain the key 'kafka_offset'");
                set.insert(tp, OffsetAndMetadata::new(offset.ok_or_else(missing)?));
            }
        }
    }
    if !set.is_empty() {
        admin.alter_group_offsets(group, &set).await?;
    }
    if !deleted.is_empty() {
        admin.delete_group_offsets(group, &deleted).await?;
    }
    Ok(())
}

fn topic_partition(partition: &SourceKey) -> Option<TopicPartition> {
    let Some(Json::String(topic)) = partition.get("kafka_topic") else { return None };
    let number = partition.get("kafka_partition").and_then(number)?;
    Some(TopicPartition::new(topic.as_str(), i32::try_from(number).ok().filter(|number| *number >= 0)?))
}

/// A whole number, also one in quotation marks.
fn number(value: &Json) -> Option<i64> {
    match value {
        Json::Number(number) => number.as_i64(),
        Json::String(text) => text.parse().ok(),
        _ => None,
    }
}

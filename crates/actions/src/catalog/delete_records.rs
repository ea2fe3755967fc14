//! Deletes the oldest records of a topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_admin::units::count;
use ottla_admin::{offsets, report};
use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, ErrorCode, TopicPartition};
use ottla_protocol::mirror;
use serde_json::{Value, json};

use super::configs;
use super::preview::{Preview, bounds, outdated, understood_time};
use super::topics::TOPIC;
use crate::fault::Fault;
use crate::parameters::Arguments;
use crate::scope::Scope;

const POLICY: &str =
    "records cannot be deleted from a topic whose cleanup.policy is only compact, or that a link copies";

/// The offsets that are deleted from a partition.
struct Cut {
    partition: TopicPartition,
    from: i64,
    to: i64,
}

async fn cuts(admin: &Admin, topic: &TopicView, arguments: &Arguments) -> Result<Vec<Cut>, Fault> {
    let numbers = topic.partitions.iter().map(|p| p.partition);
    let numbers = numbers.filter(|number| arguments.partition().is_none_or(|only| only == *number));
    let partitions = Vec::from_iter(numbers.map(|number| TopicPartition::new(&*topic.name, number)));
    if partitions.is_empty() {
        return Err(Fault::invalid(format!("topic {} has no such partition", topic.name)));
    }
    let ranges = offsets::log_ranges(admin, &partitions).await?;
    let wanted = match (arguments.number("offset"), arguments.number("time")) {
        (Some(offset), _) => partitions.iter().map(|tp| (tp.clone(), offset)).collect(),
        (None, Some(ms)) => offsets::offsets(admin, &partitions, OffsetSpec::Timestamp(ms)).await?,
        (None, None) => BTreeMap::new(),
    };
    let cut = |(partition, (start, end)): (TopicPartition, (i64, i64))| {
        // -1: no record is that new, so that all are older.
        let to = wanted.get(&partition).copied().filter(|offset| *offset >= 0).unwrap_or(end);
        Cut { partition, from: start, to: to.clamp(start, end) }
    };
    Ok(partitions.into_iter().zip(ranges).map(cut).collect())
}

/// The time that selects the records. An offset takes precedence.
fn time(arguments: &Arguments) -> Option<String> {
    understood_time(arguments).filter(|_| arguments.number("offset").is_none())
}

fn shown(topic: &str, cuts: &[Cut], arguments: &Arguments, is_deleted: bool) -> Value {
    let partitions = cuts.iter().map(|Cut { partition, from, to }| {
        json!({ "partition": partition.partition, "from": from, "to": to, "records": to - from })
    });
    let mut shown = json!({ "topic": topic, "partitions": Vec::from_iter(partitions), "deleted": is_deleted });
    if let Some(time) = time(arguments) {
        shown["time"] = time.into();
    }
    shown
}

/// Fails if the brokers would refuse the deletion, and returns a remark about the topic's cleanup policy.
async fn check_policy(admin: &Admin, topic: &TopicView) -> Result<Option<&'static str>, Fault> {
    if topic.is_internal {
        return Err(Fault::invalid(format!("records cannot be deleted from the internal topic {}", topic.name)));
    }
    let Some(properties) = configs::retention(admin, &[&*topic.name]).await?.remove(&*topic.name) else {
        return Ok(Some("The deletion fails if the topic is only compacted, which you are not authorized to check."));
    };
    let text = |name: &str| properties[name].as_str().unwrap_or_default();
    let has = |wanted: &str| text("cleanup.policy").split(',').any(|policy| policy.trim() == wanted);
    if has("compact") && !has("delete") || !text(mirror::OWNER).is_empty() {
        return Err(Fault::invalid(format!("topic {}: {POLICY}", topic.name)));
    }
    Ok(has("compact").then_some("Compaction may have removed some of them already."))
}

pub(super) async fn preview(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, name) = (scope.admin()?, arguments.required(TOPIC.name()));
    let topic = report::view(&admin, &name).await?;
    let remark = check_policy(&admin, &topic).await?;
    let cuts = cuts(&admin, &topic, &arguments).await?;
    // Transaction markers and compacted records also have offsets.
    let records = count(cuts.iter().map(|cut| (cut.to - cut.from) as usize).sum(), "record");
    let before = time(&arguments).map(|time| format!(" before {time}")).unwrap_or_default();
    Ok(Preview::of((topic.id.to_string(), cuts.len()))
        .saying([format!("Deletes up to {records}{before} from topic {name}.")])
        .saying(remark.map(str::to_owned))
        .showing(shown(&name, &cuts, &arguments, false))
        .within(Vec::from_iter(cuts.iter().map(|cut| cut.to))))
}

pub(super) async fn run(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, name) = (scope.admin()?, arguments.required(TOPIC.name()));
    let topic = report::view(&admin, &name).await?;
    let mut cuts = cuts(&admin, &topic, &arguments).await?;
    if let Some(ends) = bounds::<Vec<i64>>(&arguments)? {
        if ends.len() != cuts.len() || cuts.iter().zip(&ends).any(|(cut, end)| *end > cut.to) {
            return Err(outdated());
        }
        cuts.iter_mut().zip(ends).for_each(|(cut, end)| cut.to = end.max(cut.from));
    }
    let ends =
        BTreeMap::from_iter(cuts.iter().filter(|cut| cut.to > cut.from).map(|cut| (cut.partition.clone(), cut.to)));
    if !ends.is_empty()
        && let Some(error) = admin.delete_records(&ends).await?.into_values().find_map(Result::err)
    {
        let is_policy = error.code() == Some(ErrorCode::PolicyViolation);
        return Err(if is_policy { Fault::from(error).after(POLICY) } else { error.into() });
    }
    Ok(shown(&name, &cuts, &arguments, true))
}

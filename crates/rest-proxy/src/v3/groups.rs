//! Consumer groups and their members.

use futures_util::StreamExt as _;
use futures_util::stream;
use ottla_admin::units::upper_snake;
use ottla_client::admin::{DescribedGroup, DescribedMember, ListedGroup};
use ottla_client::{ErrorCode, TopicPartition};
use ottla_http::{Answer, Method};
use serde_json::{Value, json};

use super::lags;
use super::resources::Resources;
use crate::fault::Fault;
use crate::rest::Call;

/// Groups that are described at the same time.
const AT_ONCE: usize = 16;

/// The addresses below `consumer-groups`.
pub(super) async fn answer(call: &Call<'_>, here: &Resources<'_>, path: &[&str]) -> Result<Answer, Fault> {
    if call.method != Method::GET {
        return Err(Fault::no_method());
    }
    let [id, rest @ ..] = path else {
        let listed = call.proxy.admin.group_listing().await?.reported(call.diagnostics)?;
        let listed = listed.into_iter().filter(|group| ["consumer", ""].contains(&group.protocol_type.as_str()));
        let shown = listed.map(|group| async move { shown(call, here, &group.id, Some(&group)).await });
        let shown: Vec<_> = stream::iter(shown).buffered(AT_ONCE).collect().await;
        // A group can end while the others are described.
        let data = shown.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
        return Answer::json(&here.list("KafkaConsumerGroupList", &["consumer-groups"], data));
    };
    match rest {
        [] => {
            let listed = call.proxy.admin.available_groups().await?;
            let listed = listed.iter().find(|group| group.id == *id);
            Answer::json(&shown(call, here, id, listed).await?.ok_or_else(|| no_group(id))?)
        }
        ["lag-summary"] => lags::summary(call, here, id).await,
        ["lags", rest @ ..] => lags::answer(call, here, id, rest).await,
        ["consumers", rest @ ..] => {
            let group = describe(call, id).await?.ok_or_else(|| no_group(id))?;
            consumers(here, &group, rest)
        }
        _ => Err(Fault::no_address()),
    }
}

pub(super) fn no_group(id: &str) -> Fault {
    Fault::new(404, format!("The cluster has no consumer group {id}."))
}

/// A group; `None` if it does not exist.
pub(super) async fn describe(call: &Call<'_>, id: &str) -> Result<Option<DescribedGroup>, Fault> {
    match call.proxy.admin.describe_group(id).await {
        Ok(group) => Ok(Some(group).filter(|group| group.state != "Dead")),
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn shown(
    call: &Call<'_>,
    here: &Resources<'_>,
    id: &str,
    listed: Option<&ListedGroup>,
) -> Result<Option<Value>, Fault> {
    let Some(group) = describe(call, id).await? else { return Ok(None) };
    let coordinator = call.proxy.admin.group_coordinator(id).await?;
    let kind = listed.map_or("", |group| group.group_type.as_str());
    Ok(Some(here.resource(
        "KafkaConsumerGroup",
        &["consumer-groups", id],
        &["consumer-group", id],
        json!({
            "consumer_group_id": id,
            "is_simple": group.protocol_type.is_empty(),
            "partition_assignor": group.protocol,
            "state": upper_snake(&group.state),
            "type": if kind.is_empty() { "CLASSIC".to_owned() } else { kind.to_ascii_uppercase() },
            "is_mixed_consumer_group": false,
            "coordinator": here.related(&["brokers", &coordinator.id.to_string()]),
            "consumers": here.related(&["consumer-groups", id, "consumers"]),
            "lag_summary": here.related(&["consumer-groups", id, "lag-summary"]),
        }),
    )))
}

/// The addresses below `consumers` of a group.
fn consumers(here: &Resources<'_>, group: &DescribedGroup, path: &[&str]) -> Result<Answer, Fault> {
    let consumer = |member: &DescribedMember| {
        let path = ["consumer-groups", &group.id, "consumers", &member.id];
        here.resource(
            "KafkaConsumer",
            &path,
            &["consumer-group", &group.id, "consumer", &member.id],
            json!({
                "consumer_group_id": group.id,
                "consumer_id": member.id,
                "instance_id": member.instance_id,
                "client_id": member.client_id,
                "assignments": here.related(&[&path[..], &["assignments"]].concat()),
            }),
        )
    };
    let [id, rest @ ..] = path else {
        let data = group.members.iter().map(consumer).collect();
        return Answer::json(&here.list("KafkaConsumerList", &["consumer-groups", &group.id, "consumers"], data));
    };
    let member = group.members.iter().find(|member| member.id == *id).ok_or_else(Fault::no_address)?;
    let assignment = |partition: &TopicPartition| assignment(here, group, member, partition);
    match rest {
        [] => Answer::json(&consumer(member)),
        ["assignments"] => {
            let path = ["consumer-groups", &group.id, "consumers", &member.id, "assignments"];
            let data = member.assigned.iter().map(assignment).collect();
            Answer::json(&here.list("KafkaConsumerAssignmentList", &path, data))
        }
        ["assignments", topic, "partitions", number] => {
            let is_wanted = |tp: &&TopicPartition| &*tp.topic == *topic && tp.partition.to_string() == *number;
            Answer::json(&assignment(member.assigned.iter().find(is_wanted).ok_or_else(Fault::no_address)?))
        }
        _ => Err(Fault::no_address()),
    }
}

fn assignment(here: &Resources<'_>, group: &DescribedGroup, member: &DescribedMember, tp: &TopicPartition) -> Value {
    let (topic, number) = (&*tp.topic, tp.partition.to_string());
    let place = [topic, "partitions", &number];
    let path = [&["consumer-groups", &group.id, "consumers", &member.id, "assignments"], &place[..]].concat();
    let name = ["consumer-group", &group.id, "consumer", &member.id, "assignment", topic, "partition", &number];
    here.resource(
        "KafkaConsumerAssignment",
        &path,
        &name,
        json!({
            "consumer_group_id": group.id,
            "consumer_id": member.id,
            "topic_name": topic,
            "partition_id": tp.partition,
            "partition": here.related(&["topics", topic, "partitions", &number]),
            "lag": here.related(&[&["consumer-groups", &group.id, "lags"], &place[..]].concat()),
        }),
    )
}

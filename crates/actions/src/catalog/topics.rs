//! Topics: list, describe, create, change, delete.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_admin::report::{self, IncompleteReplicas, SilentBrokers, TopicOrder, TopicPage, TopicRow};
use ottla_admin::topics;
use ottla_admin::units::count;
use ottla_client::TopicPartition;
use ottla_client::admin::acl::{Operation, ResourceType};
use ottla_client::admin::{ConfigResource, NewTopic, OffsetSpec};
use serde_json::{Value, json};

use super::action::{Action, Effect, Need, topic};
use super::configs::{self, DRY_RUN, SET, UNSET};
use super::preview::{PLAN, Preview};
use super::{config_previews, delays, delete_records};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;

pub(super) const TOPIC: Parameter = must("topic", Kind::Text, "Topic name");
/// Parameters of a list that comes page by page.
pub(super) const CONTAINS: Parameter = may("contains", Kind::Text, "Only names that contain this text");
pub(super) const SKIP: Parameter = may("skip", Kind::Number(0, i64::MAX), "Number of entries to skip");
pub(super) const LIMIT: Parameter =
    may("limit", Kind::Number(1, 1000), "Maximum number of entries; unlimited if omitted");
pub(super) const DESCENDING: Parameter = may("descending", Kind::Flag, "Sort in descending order");
const ORDERS: &[&str] = &["name", "partitions", "replicas", "records", "size"];

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_topics",
        title: "List topics",
        description: "Topics with their partitions, replicas, record counts and sizes in bytes. The number of records is an upper bound.",
        parameters: &[
            CONTAINS,
            may("internal", Kind::Flag, "Include internal topics"),
            may("hide_underscore", Kind::Flag, "Exclude names that start with an underscore when a limit is set"),
            may("sort", Kind::OneOf(ORDERS), "Sort order"),
            DESCENDING,
            SKIP,
            LIMIT,
            may("counts", Kind::Flag, "Include record counts, sizes, cleanup policy and retention when a limit is set"),
            may("activity", Kind::Flag, "Include the write rate and the slowest group when a limit is set"),
        ],
        needs: &[Need { operation: Operation::Describe, resource: ResourceType::Topic, name: "" }],
        route: "GET /topics",
        command: "ottla topic list --internal={internal}",
        run: Some(|scope, arguments| Box::pin(list(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "describe_topic",
        title: "Describe a topic",
        description: "A topic's partitions with their leader, replicas, start and end offsets and size, and the properties set on the topic.",
        parameters: &[TOPIC],
        needs: &[topic(Operation::Describe)],
        route: "GET /topics/{topic}",
        command: "ottla topic describe {topic}",
        run: Some(|scope, arguments| Box::pin(describe(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "describe_topic_config",
        title: "Describe the configuration of a topic",
        description: "All topic properties with their values and sources.",
        parameters: &[TOPIC],
        needs: &[topic(Operation::DescribeConfigs)],
        route: "GET /topics/{topic}/configs",
        command: "ottla topic describe {topic} --all-configs",
        run: Some(|scope, arguments| Box::pin(config(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "describe_tiers",
        title: "Show the offsets in remote storage",
        description: "For each partition of a topic, the offsets that are only in remote storage, in both places, and only on the brokers.",
        parameters: &[TOPIC],
        needs: &[topic(Operation::Describe)],
        route: "GET /topics/{topic}/tiers",
        command: "ottla topic explain {topic}",
        run: Some(|scope, arguments| Box::pin(tiers(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "create_topic",
        title: "Create a topic",
        description: "Creates a topic.",
        effect: Effect::Adds,
        parameters: &[
            TOPIC,
            may("partitions", Kind::Number(1, 100_000), "Number of partitions; the broker's default if omitted"),
            may("replication_factor", Kind::Number(1, 1000), "Replicas per partition; the broker's default if omitted"),
            may("configs", Kind::Map, "Properties, such as retention.ms=7d"),
            DRY_RUN,
        ],
        needs: &[topic(Operation::Create)],
        route: "POST /topics",
        command: "ottla topic create {topic} --partitions={partitions} --replication-factor={replication_factor} --config={configs} --dry-run={dry_run}",
        run: Some(|scope, arguments| Box::pin(create(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "alter_topic_config",
        title: "Change the configuration of a topic",
        description: "Sets topic properties, or resets them to their defaults. Reducing retention deletes records.",
        effect: Effect::Destroys,
        parameters: &[TOPIC, SET, UNSET, DRY_RUN, PLAN],
        needs: &[topic(Operation::AlterConfigs)],
        route: "POST /topics/{topic}/configs",
        command: "ottla topic alter {topic} --set={set} --unset={unset}",
        preview: Some(|scope, arguments| Box::pin(preview_alter(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(alter(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "add_partitions",
        title: "Add partitions",
        description: "Increases the number of partitions. This changes how keys map to partitions and cannot be undone. \
                      Groups that start at the latest offset can skip the first records of a new partition.",
        effect: Effect::Destroys,
        parameters: &[
            TOPIC,
            must("partitions", Kind::Number(1, 100_000), "New total number of partitions"),
            DRY_RUN,
            PLAN,
        ],
        needs: &[topic(Operation::Alter)],
        route: "POST /topics/{topic}/partitions",
        command: "ottla topic alter {topic} --partitions={partitions}",
        preview: Some(|scope, arguments| Box::pin(preview_add_partitions(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(add_partitions(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "delete_records",
        title: "Delete records",
        description: "Deletes the records before an offset or a time, or all records. They cannot be restored.",
        effect: Effect::Destroys,
        parameters: &[
            TOPIC,
            may("partition", Kind::Number(0, 2_147_483_647), "Only this partition"),
            may("offset", Kind::Number(0, i64::MAX), "Delete the records before this offset"),
            may(
                "time",
                Kind::Number(0, i64::MAX),
                "Delete the records before this time: a UTC date such as 2026-01-31T12:30, or Unix time",
            ),
            DRY_RUN,
            PLAN,
        ],
        needs: &[topic(Operation::Delete)],
        route: "POST /topics/{topic}/delete-records",
        command: "ottla topic delete-records {topic} --partition={partition} --offset={offset} --time={time} --dry-run={dry_run}",
        is_listed_command: true,
        preview: Some(|scope, arguments| Box::pin(delete_records::preview(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(delete_records::run(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "delete_topic",
        title: "Delete a topic",
        description: "Deletes a topic and all its records. They cannot be restored.",
        effect: Effect::Destroys,
        parameters: &[TOPIC, DRY_RUN, PLAN],
        needs: &[topic(Operation::Delete)],
        route: "POST /topics/{topic}/delete",
        command: "ottla topic delete {topic} --yes",
        preview: Some(|scope, arguments| Box::pin(preview_delete(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(delete(scope, arguments))),
        ..Action::READS
    },
];

/// A topic in a list: only its name if no role of the user applies to it.
fn listed(scope: &Scope, row: &TopicRow) -> Value {
    let topic = &row.listed;
    if scope.shows_topic(&topic.name) { json!(row) } else { json!({ "name": topic.name, "internal": topic.internal }) }
}

async fn list(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let admin = scope.admin()?;
    if arguments.number(LIMIT.name()).is_none() {
        return Ok(report::topic_rows(&admin).await?.iter().map(|topic| listed(&scope, topic)).collect());
    }
    let page = TopicPage {
        contains: arguments.text(CONTAINS.name()),
        internal: arguments.flag("internal"),
        hide_underscore: arguments.flag("hide_underscore"),
        order: match arguments.text("sort").as_deref() {
            Some("partitions") => TopicOrder::Partitions,
            Some("replicas") => TopicOrder::Replicas,
            Some("records") => TopicOrder::Records,
            Some("size") => TopicOrder::Size,
            _ => TopicOrder::Name,
        },
        descending: arguments.flag(DESCENDING.name()),
        skip: arguments.count(SKIP.name(), 0),
        limit: arguments.count(LIMIT.name(), 100),
        counts: arguments.flag("counts"),
    };
    let (total, topics, silent) = page.read(&admin, &|topic| scope.shows_topic(topic)).await?;
    let mut configs = BTreeMap::new();
    if page.counts {
        let names: Vec<&str> =
            topics.iter().map(|topic| topic.listed.name.as_str()).filter(|name| scope.shows_topic(name)).collect();
        configs = configs::retention(&admin, &names).await.unwrap_or_default();
    }
    let topics = topics.iter().map(|topic| {
        let mut listed = listed(&scope, topic);
        listed["configs"] = configs.remove(&topic.listed.name).unwrap_or_default();
        listed
    });
    let mut topics: Vec<Value> = topics.collect();
    let mut warnings = Vec::from_iter(silent.warning());
    if arguments.flag("activity") {
        let unknown = Box::pin(super::traffic::add_activity(&scope, &mut topics)).await?;
        warnings.extend(unknown.first().map(|cause| format!("A slower group may exist: {cause}.")));
    }
    Ok(json!({ "total": total, "topics": topics, "warning": (!warnings.is_empty()).then(|| warnings.join(" ")) }))
}

async fn describe(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, name) = (scope.admin()?, arguments.required(TOPIC.name()));
    let mut found = report::view(&admin, &name).await?;
    let (silent, incomplete) = match scope.host() {
        Some(_) => SilentBrokers::remove_from(&admin, std::slice::from_mut(&mut found)).await,
        None => (SilentBrokers::default(), IncompleteReplicas::of_topics(&admin, std::slice::from_ref(&found)).await),
    };
    let (topic, configs_error) = report::visible_topic(&admin, &found, false).await?;
    let mut described = json!(topic);
    if let Some(error) = configs_error {
        described["configs_error"] = json!(error.to_string());
    }
    if let Some(warning) = silent.warning() {
        described["warning"] = json!(warning);
    }
    let sizes = report::sizes_without(&admin, std::slice::from_ref(&found), &silent).await.unwrap_or_default();
    for partition in described["partitions"].as_array_mut().into_iter().flatten() {
        let index = partition["partition"].as_i64().and_then(|index| i32::try_from(index).ok()).unwrap_or(-1);
        partition["size_bytes"] = json!(sizes.get(&TopicPartition::new(name.as_str(), index)));
        let awaiting = found.partition(index).map(|p| incomplete.among(&name, index, &p.isr)).unwrap_or_default();
        if !awaiting.is_empty() {
            partition["awaiting_repair"] = json!(awaiting);
        }
    }
    Ok(described)
}

async fn config(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    configs::of_topic(&scope.admin()?, &arguments.required(TOPIC.name())).await
}

async fn tiers(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let admin = scope.admin()?;
    let topic = report::view(&admin, &arguments.required(TOPIC.name())).await?;
    let mut found = Vec::new();
    for spec in [OffsetSpec::Earliest, OffsetSpec::LatestTiered, OffsetSpec::EarliestLocal, OffsetSpec::Latest] {
        // Older brokers do not have remote storage.
        found.push(report::offsets(&admin, &topic, spec).await.unwrap_or_default());
    }
    let offset = |which: usize, partition: i32| found.get(which).and_then(|offsets| offsets.get(&partition)).copied();
    let partition = |partition: i32| {
        // -1 says that remote storage has nothing.
        let last_remote = offset(1, partition).filter(|offset| *offset >= 0);
        json!({
            "partition": partition,
            "start_offset": offset(0, partition),
            "last_remote_offset": last_remote,
            "local_start_offset": offset(2, partition),
            "end_offset": offset(3, partition),
        })
    };
    Ok(topic.partitions.iter().map(|p| partition(p.partition)).collect())
}

async fn create(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (name, dry_run) = (arguments.required(TOPIC.name()), arguments.flag(DRY_RUN.name()));
    let topic = NewTopic {
        name: name.clone(),
        partitions: arguments.number("partitions").and_then(|number| i32::try_from(number).ok()),
        replication_factor: arguments.number("replication_factor").and_then(|number| i16::try_from(number).ok()),
        configs: arguments.map("configs").into_iter().collect(),
        ..NewTopic::default()
    };
    let created = topics::create(&scope.admin()?, topic, dry_run).await?;
    let mut created = json!(created);
    created["topic"] = name.into();
    Ok(created)
}

async fn preview_alter(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    config_previews::preview(&scope, ConfigResource::Topic(arguments.required(TOPIC.name())), &arguments).await
}

async fn alter(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let resource = ConfigResource::Topic(arguments.required(TOPIC.name()));
    configs::alter(&scope.admin()?, &resource, &arguments).await
}

async fn preview_add_partitions(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (name, total) = (arguments.required(TOPIC.name()), arguments.count("partitions", 0));
    let topic = report::view(&scope.admin()?, &name).await?;
    let current = topic.partitions.len();
    if total <= current {
        return Err(Fault::invalid(format!("topic {name} already has {}", count(current, "partition"))));
    }
    let sentence = format!("Increases the partitions of topic {name} from {current} to {total}.");
    Ok(Preview::of((topic.id.to_string(), current)).saying([sentence]))
}

async fn add_partitions(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (name, total) = (arguments.required(TOPIC.name()), arguments.count("partitions", 0));
    let count = i32::try_from(total).unwrap_or(i32::MAX);
    topics::add_partitions(&scope.admin()?, &name, count).await?;
    Ok(json!({ "topic": name, "partitions": total }))
}

async fn preview_delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, name) = (scope.admin()?, arguments.required(TOPIC.name()));
    let topic = topics::deletable(&admin, &name).await?;
    let pending = delays::Pending::of(&admin, &topic).await?;
    let partitions = count(topic.partitions.len(), "partition");
    Ok(Preview::of((topic.id.to_string(), topic.partitions.len(), &pending.ends))
        .saying([format!(
            "Deletes topic {name} with {partitions} and all records, including any that are still arriving."
        )])
        .saying(name.starts_with('_').then(|| {
            "The name suggests the topic of a service, which would lose its schemas, connectors or queries.".to_owned()
        }))
        .saying(pending.loss))
}

async fn delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, name) = (scope.admin()?, arguments.required(TOPIC.name()));
    topics::delete(&admin, &name).await?;
    Ok(json!({ "topic": name, "deleted": true }))
}

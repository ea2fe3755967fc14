//! Delayed delivery: lists, creates, pauses and deletes waiting topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_admin::report;
use ottla_admin::units::count;
use ottla_client::admin::OffsetSpec;
use ottla_client::admin::acl::{Operation, ResourceType};
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, ConsumerRecord};
use ottla_delay::manage::{self, Options};
use ottla_delay::{Error, Names, status, times};
use serde_json::{Value, json};

use super::action::{Action, Effect, Need, cluster};
use super::configs::DRY_RUN;
use super::preview::{PLAN, Preview};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;

const TARGET: Parameter = must("topic", Kind::Text, "Topic that receives the records when they are due");
const DESCRIBE: &[Need] =
    &[each(Operation::Describe, ResourceType::Topic), each(Operation::Describe, ResourceType::Group)];

const fn each(operation: Operation, resource: ResourceType) -> Need {
    Need { operation, resource, name: "" }
}

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_delays",
        title: "List waiting topics",
        description: "Topics with delayed delivery: how many records wait, and whether delivery is late.",
        needs: DESCRIBE,
        route: "GET /delays",
        command: "ottla delay list",
        run: Some(|scope, _| Box::pin(async move { Ok(json!(status::list(&scope.admin()?).await?)) })),
        ..Action::READS
    },
    Action {
        name: "describe_delay",
        title: "Describe a waiting topic",
        description: "The settings, problems and partitions of a topic's waiting topic.",
        parameters: &[TARGET],
        needs: DESCRIBE,
        route: "GET /delays/{topic}",
        command: "ottla delay describe {topic}",
        run: Some(|scope, arguments| Box::pin(describe(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "create_delay",
        title: "Create a waiting topic",
        description: "Records written to TOPIC.later are delivered to TOPIC when they are due. Invalid records go to TOPIC.later.dlq.",
        effect: Effect::Adds,
        parameters: &[
            TARGET,
            may("default_delay", Kind::Text, "Delay of records without a header: 30m, milliseconds, or none"),
            may("max_delay", Kind::Text, "Longest valid delay; 31d by default"),
            may("retention", Kind::Text, "Age at which delivered records leave the waiting topic; 7d by default"),
            may("due_since", Kind::Text, "If the checkpoint was lost: deliver the records due from this time on"),
            may("standalone", Kind::Flag, "A standalone server delivers the records instead of the brokers"),
        ],
        needs: &[
            cluster(Operation::Alter),
            cluster(Operation::AlterConfigs),
            each(Operation::DescribeConfigs, ResourceType::Topic),
            each(Operation::Create, ResourceType::Topic),
            each(Operation::Read, ResourceType::Topic),
            each(Operation::Delete, ResourceType::Topic),
            each(Operation::Read, ResourceType::Group),
        ],
        route: "POST /delays/{topic}",
        command: "ottla delay create {topic} --default-delay={default_delay} --max-delay={max_delay} --retention={retention} --due-since={due_since} --standalone={standalone}",
        is_listed_command: true,
        run: Some(|scope, arguments| Box::pin(create(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "pause_delay",
        title: "Pause delayed delivery",
        description: "The brokers stop delivering. Records continue to wait.",
        effect: Effect::Destroys,
        parameters: &[TARGET],
        needs: &[cluster(Operation::Alter), cluster(Operation::AlterConfigs)],
        route: "POST /delays/{topic}/pause",
        command: "ottla delay pause {topic}",
        is_listed_command: true,
        run: Some(|scope, arguments| Box::pin(pause(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "resume_delay",
        title: "Resume delayed delivery",
        description: "The brokers deliver again after a pause, a restore or the promotion of a link. Overdue records are delivered immediately.",
        effect: Effect::Adds,
        parameters: &[TARGET],
        needs: &[cluster(Operation::Alter), cluster(Operation::AlterConfigs)],
        route: "POST /delays/{topic}/resume",
        command: "ottla delay resume {topic}",
        is_listed_command: true,
        run: Some(|scope, arguments| Box::pin(resume(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "delete_delay",
        title: "Delete a waiting topic",
        description: "The target and the dead-letter topic remain.",
        effect: Effect::Destroys,
        parameters: &[TARGET, may("force", Kind::Flag, "Discard records that are still waiting"), DRY_RUN, PLAN],
        needs: &[
            cluster(Operation::Alter),
            cluster(Operation::AlterConfigs),
            each(Operation::Delete, ResourceType::Topic),
        ],
        route: "POST /delays/{topic}/delete",
        command: "ottla delay delete {topic} --force={force}",
        is_listed_command: true,
        preview: Some(|scope, arguments| Box::pin(preview_delete(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(delete(scope, arguments))),
        ..Action::READS
    },
];

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => error.into(),
            other => Self::invalid(other.to_string()),
        }
    }
}

async fn describe(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    Ok(json!(status::describe(&scope.admin()?, &arguments.required(TARGET.name())).await?))
}

/// When each record of a waiting topic is due; `None` for a cancellation or an invalid record.
///
/// # Errors
/// When the settings of the waiting topic cannot be read.
pub async fn due_times(admin: &Admin, topic: &str, records: &[ConsumerRecord]) -> Result<Vec<Option<i64>>, Fault> {
    let rules = status::describe(admin, topic).await?.settings;
    let rules =
        rules.ok_or_else(|| Fault::invalid(format!("{topic} has no checkpoint, so its due times are unknown")))?;
    Ok(records.iter().map(|record| ottla_delay::due_ms(record, &rules)).collect())
}

async fn create(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let parse = |name: &str, parser: fn(&[u8]) -> Option<i64>, expected: &str| {
        let invalid = |text| Fault::invalid(format!("`{text}` is not {expected}")).at(name);
        arguments.text(name).map(|text| parser(text.as_bytes()).ok_or_else(|| invalid(text))).transpose()
    };
    let duration = |name| parse(name, times::duration_ms, "a duration such as 30m");
    let options = Options {
        default_delay_ms: match arguments.text("default_delay").as_deref() {
            Some("none") => Some(None),
            _ => duration("default_delay")?.map(Some),
        },
        max_delay_ms: duration("max_delay")?,
        retention_ms: duration("retention")?,
        due_since_ms: parse("due_since", times::time_ms, "a time such as 2026-01-31T12:00:00Z")?,
        standalone: arguments.flag("standalone"),
    };
    let names = Names::of(&arguments.required(TARGET.name()))?;
    let paused = manage::create(&scope.admin()?, &names, &options).await?;
    let Names { target, waiting, dead_letters, .. } = names;
    Ok(json!({ "topic": target, "waiting_topic": waiting, "dead_letter_topic": dead_letters, "paused": paused }))
}

async fn pause(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let names = Names::of(&arguments.required(TARGET.name()))?;
    manage::pause(&scope.admin()?, &names).await?;
    Ok(json!({ "paused": names.waiting }))
}

async fn resume(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let names = Names::of(&arguments.required(TARGET.name()))?;
    manage::resume(&scope.admin()?, &names).await?;
    Ok(json!({ "resumed": names.waiting }))
}

/// The deliveries that are lost with a topic.
#[derive(Default)]
pub(super) struct Pending {
    /// The end offsets of a waiting topic, which change with each new delivery.
    pub(super) ends: BTreeMap<i32, i64>,
    /// A sentence, if records wait.
    pub(super) loss: Option<String>,
}

impl Pending {
    pub(super) async fn of(admin: &Admin, topic: &TopicView) -> Result<Self, Fault> {
        let Some(Names { target, .. }) = Names::of_waiting(&topic.name) else { return Ok(Self::default()) };
        // The ends are read first, so that the count includes all records before them.
        let ends = report::offsets(admin, topic, OffsetSpec::Latest).await?;
        let status = status::describe(admin, &target).await?;
        let is_known = status.settings.is_some() && ends.len() == topic.partitions.len();
        let records = match status.total.waiting.saturating_add(status.total.unread) {
            _ if !is_known => Some("Any records".to_owned()),
            0 => None,
            records => Some(format!("Up to {}", count(records as usize, "record"))),
        };
        Ok(Self {
            ends,
            loss: records.map(|records| format!("{records} waiting for delivery to {target} will be lost.")),
        })
    }
}

async fn preview_delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, names) = (scope.admin()?, Names::of(&arguments.required(TARGET.name()))?);
    let topic = match report::view(&admin, &names.waiting).await.map_err(Fault::from) {
        Err(fault) if fault.is_missing() => {
            let sentence = format!("Ends delayed delivery to {}, whose waiting topic does not exist.", names.target);
            return Ok(Preview::default().saying([sentence]));
        }
        found => found?,
    };
    if !arguments.flag("force") {
        manage::check_empty(&admin, &names).await?;
    }
    let pending = Pending::of(&admin, &topic).await?;
    Ok(Preview::of((topic.id.to_string(), &pending.ends))
        .saying([format!("Deletes the waiting topic {}.", names.waiting)])
        .saying(pending.loss))
}

async fn delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let names = Names::of(&arguments.required(TARGET.name()))?;
    manage::delete(&scope.admin()?, &names, arguments.flag("force")).await?;
    Ok(json!({ "deleted": names.waiting }))
}

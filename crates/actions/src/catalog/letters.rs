//! Dead letters: lists their topics, counts them by cause, and writes them back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::redrive::{Clients, Redrive, Redriven};
use ottla_admin::report;
use ottla_client::admin::acl::{Operation, ResourceType};
use serde_json::{Value, json};

use super::action::{Action, Effect, Need, topic};
use super::configs::DRY_RUN;
use super::connectors;
use super::preview::{PLAN, Preview, bounds};
use super::topics::TOPIC;
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may};
use crate::scope::Scope;

/// The property of a sink connector with the topic of its dead letters.
const TOPIC_OF_CONNECTOR: &str = "errors.deadletterqueue.topic.name";
/// Texts in the usual names of dead-letter topics.
const NAMES: [&str; 4] = ["dlq", "dead-letter", "dead_letter", "deadletter"];
/// Time to count letters, and to write them back.
const COUNTING: Duration = Duration::from_secs(5);
const WRITING: Duration = Duration::from_secs(40);

const FILTERS: [Parameter; 4] = [
    may("to", Kind::Text, "Write all records to this topic instead of their source topics"),
    may(
        "origin",
        Kind::Text,
        "Only records from this source topic; * trusts the source topic in the headers of every record",
    ),
    may("cause", Kind::Text, "Only records whose cause contains this text"),
    may("from_beginning", Kind::Flag, "Start at the earliest record, including records that were already written back"),
];

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_dead_letter_topics",
        title: "List dead-letter topics",
        description: "Dead-letter topics of connectors, and topics whose names contain dlq or dead-letter.",
        needs: &[Need { operation: Operation::Describe, resource: ResourceType::Topic, name: "" }],
        route: "GET /dead-letters",
        command: "ottla topic list",
        run: Some(|scope, _| Box::pin(list(scope))),
        ..Action::READS
    },
    Action {
        name: "count_dead_letters",
        title: "Count dead letters",
        description: "Dead letters that have not been written back yet, by source topic and cause.",
        parameters: &[TOPIC, FILTERS[0], FILTERS[1], FILTERS[2], FILTERS[3]],
        needs: &[topic(Operation::Read)],
        route: "GET /dead-letters/{topic}",
        command: "ottla redrive {topic} --to={to} --origin={origin} --cause={cause} --from-beginning={from_beginning}",
        run: Some(|scope, arguments| Box::pin(count(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "redrive_dead_letters",
        title: "Write dead letters back",
        description: "Writes each record once to its source topic.",
        effect: Effect::Destroys,
        parameters: &[TOPIC, FILTERS[0], FILTERS[1], FILTERS[2], FILTERS[3], DRY_RUN, PLAN],
        needs: &[
            topic(Operation::Read),
            Need { operation: Operation::Write, resource: ResourceType::Topic, name: "" },
            Need { operation: Operation::Write, resource: ResourceType::TransactionalId, name: "" },
        ],
        route: "POST /dead-letters/{topic}",
        command: "ottla redrive {topic} --to={to} --origin={origin} --cause={cause} --from-beginning={from_beginning} --execute",
        preview: Some(|scope, arguments| Box::pin(preview(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(write_back(scope, arguments))),
        ..Action::READS
    },
];

async fn list(scope: Arc<Scope>) -> Result<Value, Fault> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    if scope.servers().connect.is_some()
        && let Ok(worker) = connectors::worker(&scope, Operation::Describe).await
    {
        // A worker that does not answer must not hide the other topics.
        for (name, connector) in connectors::all(&worker).await.unwrap_or_default() {
            if let Some(topic) =
                connector["info"]["config"][TOPIC_OF_CONNECTOR].as_str().filter(|name| !name.is_empty())
            {
                found.entry(topic.to_owned()).or_default().push(name);
            }
        }
    }
    let topics = report::topics(&scope.admin()?).await?;
    let is_named = |name: &str| NAMES.iter().any(|part| name.to_lowercase().contains(part));
    let listed = topics.into_iter().filter(|topic| found.contains_key(&topic.name) || is_named(&topic.name));
    let shown = listed.map(|topic| {
        let connectors = found.get(&topic.name).cloned().unwrap_or_default();
        json!({ "topic": topic.name, "records": topic.records, "size_bytes": topic.size_bytes, "connectors": connectors })
    });
    Ok(shown.collect())
}

fn redrive(arguments: &Arguments, budget: Duration) -> Redrive {
    Redrive {
        topic: arguments.required(TOPIC.name()),
        to: arguments.text("to"),
        origin: arguments.text("origin"),
        cause: arguments.text("cause"),
        group: None,
        from_beginning: arguments.flag("from_beginning"),
        budget: Some(budget),
        extent: None,
    }
}

fn shown(topic: &str, outcome: &Redriven) -> Value {
    json!({
        "topic": topic,
        "letters": outcome.tally.total(),
        "causes": outcome.tally.rows(),
        "left_out": outcome.left_out,
        "without_origin": outcome.without_origin,
        "has_more": outcome.is_cut_short,
    })
}

async fn count(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let redrive = redrive(&arguments, COUNTING);
    Ok(shown(&redrive.topic, &redrive.count(&Clients::of(&scope.admin()?)).await?))
}

async fn preview(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    // The redrive checks the extent itself, and counting again would use up its time.
    if arguments.text(PLAN.name()).is_some() {
        return Ok(Preview::default());
    }
    let (mut redrive, clients) = (redrive(&arguments, COUNTING), Clients::of(&scope.admin()?));
    redrive.extent = Some(redrive.extent(&clients).await?);
    let counted = redrive.count(&clients).await?;
    let shown = shown(&redrive.topic, &counted);
    Ok(Preview::default().saying([redrive.summary(&counted)]).showing(shown).within(&redrive.extent))
}

async fn write_back(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let redrive = Redrive { extent: bounds(&arguments)?, ..redrive(&arguments, WRITING) };
    let mut notes = Vec::new();
    // Each dead letter can cause a note, so their number is limited.
    let mut note = |text: &str| {
        if notes.len() < 20 {
            notes.push(text.to_owned());
        }
    };
    let outcome = redrive.execute(&Clients::of(&scope.admin()?), &mut note).await?;
    let mut shown = shown(&redrive.topic, &outcome);
    shown["unavailable"] = outcome.tally.unavailable.into();
    shown["notes"] = notes.into();
    Ok(shown)
}

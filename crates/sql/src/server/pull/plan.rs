//! Finds the sources of a pull query, checks that the user may read them, and plans the query.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use ottla_client::rights::Operation;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::task;
use tokio::sync::mpsc;

use super::lag::Consistency;
use super::sample::Progress;
use super::snapshot::Snapshot;
use super::{Asked, is_off};
use crate::ast::{Expression, SourceKind};
use crate::catalog::{Column, Place, Source};
use crate::formats::FieldSpellings;
use crate::planner::{GENERATED, visit};
use crate::relational::{self, Input, Plan, Program, Purpose, Reference, references, with_resolved_times};
use crate::scan::{Bounds, Inferred, KEY};
use crate::server::access;
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::policy::PULL_QUERIES;
use crate::server::rest::{Item, Rows};
use crate::server::system::SystemTable;
use crate::types::SqlType;
use crate::value::Value;

/// Whether pull queries may have `LIMIT`.
const LIMIT: &str = "ksql.query.pull.limit.clause.enabled";

const BINARY_KEY: &str = "\nThe key has the type BYTES. INT_FROM_BYTES and BIGINT_FROM_BYTES read the integer keys of Java's serializers, and '\\x6162' is a binary literal. For keys with a schema, declare a stream.";

/// Whether a condition has `KEY = '42'`, which would silently miss a key that is a binary integer or has a schema.
fn compares_key_with_text(filter: &Expression) -> bool {
    let is_key = |part: &Expression| matches!(part, Expression::Column { name, .. } if name == KEY);
    let is_text =
        |part: &Expression| matches!(part, Expression::Literal(Value::String(text)) if !text.starts_with("\\x"));
    let mut found = false;
    visit(filter, &mut |part| {
        found |= match part {
            Expression::Binary { left, right, .. } => is_key(left) && is_text(right) || is_text(left) && is_key(right),
            Expression::In { value, list, .. } => is_key(value) && list.iter().any(is_text),
            _ => false,
        };
        true
    });
    found
}

/// The column names, with each generated one replaced by its expression. Empty if none can be replaced.
fn labels(columns: &[Column], texts: &[String]) -> Vec<String> {
    let mut texts = texts.iter();
    let names = columns.iter().map(|column| &column.field.name);
    // A source can have such names too.
    if texts.len() == 0 || names.clone().filter(|name| name.starts_with(GENERATED)).count() != texts.len() {
        return Vec::new();
    }
    names.filter_map(|name| if name.starts_with(GENERATED) { texts.next() } else { Some(name) }).cloned().collect()
}

/// What a name in a query refers to.
pub(super) enum Named {
    Declared(Arc<Source>),
    Topic(String, Reference),
    System(&'static SystemTable),
}

/// Where the rows of an input come from.
pub(super) enum Origin {
    /// With the types of the catalog.
    Declared(Arc<Source>),
    /// The snapshot from which the columns of a topic were inferred.
    Topic(Box<Snapshot>, Inferred),
    System(&'static SystemTable),
    /// A scan has taken over.
    Read,
}

pub(super) struct Planned {
    pub(super) plan: Plan,
    pub(super) program: Arc<Program>,
    pub(super) inputs: Vec<Input>,
    pub(super) origins: Vec<Origin>,
    pub(super) warnings: Vec<Diagnostic>,
    spellings: FieldSpellings,
    allows_repeated_names: bool,
}

impl Planned {
    /// A repeated name gets its position appended, because ksqlDB's clients would reject it.
    pub(super) fn columns(&self) -> Vec<Column> {
        let mut fields = self.plan.fields();
        let (mut taken, mut seen): (HashSet<_>, _) =
            (fields.iter().map(|field| field.name.clone()).collect(), HashSet::new());
        for (position, field) in
            (1..).zip(&mut fields).filter(|(_, field)| !self.allows_repeated_names && !seen.insert(field.name.clone()))
        {
            while !taken.insert(field.name.clone()) {
                field.name = format!("{}_{position}", field.name);
            }
        }
        fields.into_iter().map(|field| Column { field, place: Place::Value }).collect()
    }

    pub(super) fn rows(&self, columns: Vec<Column>, warnings: Vec<Diagnostic>, items: mpsc::Receiver<Item>) -> Rows {
        let (labels, spellings) = (labels(&columns, &self.plan.labels), self.spellings.clone());
        Rows { labels, spellings, ..Rows::new(columns, warnings, items) }
    }

    /// Whether ksqlDB has this query, so that its clients expect a quick response without warnings.
    pub(super) fn is_ksqldb(&self) -> bool {
        matches!(&self.inputs[..], [Input { source, is_topic: false, .. }] if source.kind == SourceKind::Stream)
            && self.plan.is_row_wise()
    }
}

impl Engine {
    /// Finds what a query reads, and checks that the user may run it. An ambiguous name gives a warning.
    pub(super) async fn sources_of(&self, asked: Asked<'_>) -> Result<(Vec<Named>, Vec<Diagnostic>), Fault> {
        self.check_enabled(PULL_QUERIES)?;
        if asked.query.query.limit.is_some() && is_off(&self.settings(asked.session), LIMIT) {
            return Err(Fault::statement(format!(
                "A pull query cannot have a LIMIT while {LIMIT}=false. With EMIT CHANGES the statement runs as a push \
                 query, which allows this."
            )));
        }
        let mut state = self.journal.state();
        let mut all = references(asked.query, &state.catalog);
        // Another server may just have created a stream with the name of its topic.
        let is_known = |name: &str| state.catalog.source(name).is_some() || SystemTable::named(name).is_some();
        if !all.iter().all(|one| is_known(&one.name)) && self.has_news_since(&state).await {
            state = self.journal.state();
            all = references(asked.query, &state.catalog);
        }
        let (mut sources, mut warnings, mut topics) = (Vec::new(), Vec::new(), BTreeSet::new());
        for reference in all {
            let Reference { name, text, .. } = &reference;
            if let Some(source) = state.catalog.source(name) {
                topics.insert(source.topic.name.clone());
                sources.push(Named::Declared(Arc::clone(source)));
                continue;
            }
            if let Some(table) = SystemTable::named(name).filter(|_| asked.is_postgres) {
                sources.push(Named::System(table));
                continue;
            }
            let Some((topic, warning)) = self.topic_of(name, text, asked.actor).await? else {
                let rights = if asked.actor.name().is_some() {
                    " If it is a topic, check that you may describe it."
                } else {
                    ""
                };
                return Err(Fault::statement(format!(
                    "{name} does not exist.{rights}{}",
                    state.catalog.alternatives(name, None)
                )));
            };
            warnings.extend(warning);
            topics.insert(topic.clone());
            sources.push(Named::Topic(topic, reference));
        }
        access::check(asked.actor, Operation::Read, topics.iter().map(String::as_str))?;
        self.validate_access(Operation::Read, topics.clone()).await?;
        asked.actor.record(Operation::Read, topics.iter().map(String::as_str));
        Ok((sources, warnings))
    }

    /// Plans a query. If it reads a topic, the caller holds a reader's place.
    pub(super) async fn plan_pull(
        self: &Arc<Self>,
        asked: Asked<'_>,
        (sources, mut warnings): (Vec<Named>, Vec<Diagnostic>),
        progress: &Progress,
    ) -> Result<Planned, Fault> {
        let (settings, mut spellings) = (self.settings(asked.session), FieldSpellings::default());
        let (mut inputs, mut origins, mut hints) = (Vec::new(), Vec::new(), String::new());
        for source in sources {
            let (topic, Reference { name, filter, .. }) = match source {
                Named::Topic(topic, reference) => (topic, reference),
                Named::Declared(source) => {
                    inputs.push(Input::declared(&source));
                    origins.push(Origin::Declared(source));
                    continue;
                }
                Named::System(table) => {
                    inputs.push(table.input());
                    origins.push(Origin::System(table));
                    continue;
                }
            };
            let snapshot =
                self.current_snapshot(asked, (&topic, filter.as_ref()), Consistency::Complete, &mut warnings);
            let (snapshot, functions, now_ms) = (Box::pin(snapshot).await?, Arc::clone(&self.functions), asked.now_ms);
            let compares_key_with_text = filter.as_ref().is_some_and(compares_key_with_text);
            // The plan reports an invalid condition.
            let bounds = move || Some(Bounds::new(&with_resolved_times(&filter?, now_ms)?, None, &functions));
            let bounds = task::blocking("sample bounds", bounds).await.unwrap_or(Bounds::Any);
            let found = Box::pin(self.infer_from((&name, &topic), &snapshot, (&bounds, progress), &settings)).await?;
            found.inferred.object.iter().for_each(|object| object.add_spellings(&mut spellings));
            hints.extend(found.inferred.note.map(|note| format!(" {note}.")));
            hints.extend(found.events_hint(&asked.query.text));
            let has_binary_key = found.input.source.schema.key().any(|key| key.sql_type == SqlType::Bytes);
            if has_binary_key && compares_key_with_text {
                return Err(Fault::statement(format!("The key of {topic} cannot be compared with text.{BINARY_KEY}")));
            }
            if has_binary_key && asked.query.text.to_uppercase().contains("KEY") {
                hints += BINARY_KEY;
            }
            inputs.push(found.input);
            origins.push(Origin::Topic(Box::new(snapshot), found.inferred));
        }
        let (state, query, purpose) = (
            self.journal.state(),
            asked.query.clone(),
            Purpose::Pull { now_ms: asked.now_ms, has_json: asked.is_postgres },
        );
        let allows_repeated_names = asked.is_postgres;
        let plan = move || {
            let plan = relational::plan(&query, &inputs, &state.catalog, purpose, &state.functions);
            let plan = plan.map_err(|error| Fault::statement(format!("{error}{hints}")))?;
            warnings.extend(plan.mistakes(&state.functions));
            let program = Arc::new(Program::new(&plan, inputs.len(), &state.functions, settings.properties())?);
            Ok(Planned { plan, program, inputs, origins, warnings, spellings, allows_repeated_names })
        };
        task::blocking("query planning", plan).await
    }
}

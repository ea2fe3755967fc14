//! `CREATE MATERIALIZED VIEW`. To the catalog, a view is a table that a query writes.
//!
//! [`Step`] is a stable interface, so the steps of a view only name its sources and its topic, and carry the text of
//! its [`Definition`].

use std::collections::BTreeMap;
use std::sync::Arc;

use super::step::{Operation, Step, named};
use super::with::{With, duration, text};
use super::{NewSchema, NewTopic, Plan, Planner, QueryPlan, refuse};
use crate::ast::{CreateView, Expression, JoinKind, SourceKind, Statement};
use crate::catalog::schema::{is_system_column, quoted};
use crate::catalog::{Change, Coding, QueryEntry, QueryKind, Schema, Source, StatementError, Topic, kind_name};
use crate::formats::{Format, FormatName, Layout, Part};
use crate::relational::{self, Definition, Input, Purpose, TopicColumns, VIEW_KEY, ViewInput, references};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The property with the [`Definition`] of a view, which is stored with its statement.
pub(crate) const VIEW_DEFINITION: &str = "ksql.ottla.view";
/// The name of the column that carries the definition.
const DEFINITION: &str = "(definition)";
const GRACE_PERIOD: &str = "GRACE_PERIOD";
pub(crate) const ALLOW_INCOMPLETE: &str = "ALLOW_INCOMPLETE_TABLES";
const PROTOBUF_NULLS: &str = "VALUE_PROTOBUF_NULLABLE_REPRESENTATION";
/// The properties of the `WITH` clause. A view chooses its key and its cleanup policy itself.
const PROPERTIES: [&str; 8] = [
    ALLOW_INCOMPLETE,
    GRACE_PERIOD,
    "KAFKA_TOPIC",
    "PARTITIONS",
    "REPLICAS",
    "VALUE_FORMAT",
    PROTOBUF_NULLS,
    "VALUE_SCHEMA_FULL_NAME",
];
/// Compaction skips the active segment, and a pull query reads all of it.
const SEGMENT_BYTES: &str = "52428800";
/// Leaves room for the rest of the query ID and for the name of a stage in the 249 characters of a topic name.
const MAX_APPLICATION_ID: usize = 200;

type Result<T> = std::result::Result<T, StatementError>;

/// The topics without a stream or table that a view reads, by their names in its query.
pub(crate) type InferredTopics = BTreeMap<String, (Input, TopicColumns)>;

/// What the steps of a view say.
pub(crate) struct MaterializedView<'p> {
    pub(crate) definition: Definition,
    /// One for each input of the definition.
    pub(crate) sources: Vec<&'p Source>,
    pub(crate) topic: &'p Topic,
}

impl QueryPlan {
    /// The text of the definition, the step with the sources, and the topic.
    fn view_parts(&self) -> Option<(&str, &Step, &Topic)> {
        let Operation::Sink { input, topic, .. } = &self.steps.operation else { return None };
        let Operation::Select { input, columns, .. } = &input.operation else { return None };
        let [(name, Expression::Literal(Value::String(text)))] = columns.as_slice() else { return None };
        (name == DEFINITION && input.name == [DEFINITION]).then_some((text, input, topic))
    }

    /// Whether the query maintains a materialized view.
    pub(crate) fn is_view(&self) -> bool {
        self.view_parts().is_some()
    }

    /// Whether it is a materialized view whose results can differ from those of its query.
    pub(crate) fn is_outdated_view(&self) -> bool {
        self.view_parts().is_some_and(|(text, ..)| Definition::parse(text).is_ok_and(|parsed| parsed.is_outdated()))
    }

    pub(crate) fn is_source_table(&self) -> bool {
        self.entry.as_ref().is_some_and(|entry| entry.kind == QueryKind::CreateSource)
    }

    /// The topic that has the rows of a materialized view.
    pub(crate) fn view_topic(&self) -> Option<&String> {
        self.view_parts().map(|(.., topic)| &topic.name)
    }

    pub(crate) fn materialized_view(&self) -> Result<Option<MaterializedView<'_>>> {
        let Some((text, _, topic)) = self.view_parts() else { return Ok(None) };
        let (definition, all) = (Definition::parse(text)?, self.read_sources());
        let find = |input: &ViewInput| all.iter().copied().find(|source| source.name == input.name);
        let sources = definition.inputs.iter().filter_map(find).collect();
        Ok(Some(MaterializedView { definition, sources, topic }))
    }
}

impl Input {
    pub(crate) fn declared(source: &Arc<Source>) -> Self {
        Self {
            source: Arc::new(source.in_standard_sql()),
            is_topic: false,
            hidden: Vec::from_iter(source.is_view().then_some(VIEW_KEY)),
        }
    }
}

/// Whether the statement accepts tables that have lost records to retention.
pub(crate) fn accepts_incomplete_tables(create: &CreateView) -> bool {
    create.properties.get(ALLOW_INCOMPLETE) == Some(&Value::Boolean(true))
}

/// The `WITH` clause, and the grace period.
fn with_clause(create: &CreateView) -> Result<(With, Option<i64>)> {
    if let Some(name) = create.properties.keys().find(|name| !PROPERTIES.contains(&name.as_str())) {
        return refuse(format!("A materialized view does not support {name}. It supports {}.", PROPERTIES.join(", ")));
    }
    let mut others = create.properties.clone();
    if others.remove(ALLOW_INCOMPLETE).is_some_and(|value| !matches!(value, Value::Boolean(_))) {
        return refuse(format!("{ALLOW_INCOMPLETE} must be true or false."));
    }
    let grace = match others.remove(GRACE_PERIOD).map(|_| text(&create.properties, GRACE_PERIOD).unwrap_or_default()) {
        None => Some(super::DEFAULT_GRACE),
        Some(text) if text.trim().eq_ignore_ascii_case("UNLIMITED") => None,
        Some(text) => Some(duration(GRACE_PERIOD, &text)?),
    };
    Ok((With::read(&others, false)?, grace.map(|grace| i64::try_from(grace.as_millis()).unwrap_or(i64::MAX))))
}

fn check_columns(fields: &[Field]) -> Result<()> {
    for (index, Field { name, .. }) in fields.iter().enumerate() {
        if is_system_column(name) || name.eq_ignore_ascii_case(VIEW_KEY) {
            return refuse(format!("A column of a view cannot have the reserved name {name}. Give it an alias."));
        }
        if fields[..index].iter().any(|other| other.name.eq_ignore_ascii_case(name)) {
            return refuse(format!("The view would have several columns named {}. Give them aliases.", quoted(name)));
        }
    }
    Ok(())
}

impl Planner<'_> {
    /// The materialized view that a statement replaces.
    fn replaced(&self, create: &CreateView) -> Option<&Source> {
        self.catalog.source(&create.name).map(|source| &**source).filter(|source| create.or_replace && source.is_view())
    }

    /// The name of the topic of a new view.
    pub(crate) fn view_topic(&self, create: &CreateView) -> String {
        text(&create.properties, "KAFKA_TOPIC")
            .or_else(|| Some(self.replaced(create)?.topic.name.clone()))
            .unwrap_or_else(|| format!("{}{}", self.settings.topic_prefix(), create.name))
    }

    /// Plans the query of a new view.
    pub(crate) fn define_view(&self, create: &CreateView, mut topics: InferredTopics) -> Result<Definition> {
        let ((with, grace_ms), output) = (with_clause(create)?, self.view_topic(create));
        if self.settings.application_id(&create.name).len() > MAX_APPLICATION_ID {
            return refuse("The name of the view is too long for the names of its internal topics.");
        }
        let (mut inputs, mut stored) = (Vec::new(), Vec::new());
        for name in references(&create.query, self.catalog).into_iter().map(|reference| reference.name) {
            let (input, topic) = match (self.catalog.source(&name), topics.remove(&name)) {
                (Some(source), _) => (Input::declared(source), None),
                (None, Some((input, columns))) => (input, Some(columns)),
                (None, None) => {
                    return refuse(format!("{name} does not exist.{}", self.catalog.alternatives(&name, None)));
                }
            };
            if input.source.topic.name == output {
                return refuse(format!("The view cannot write the topic {output}, which it reads. Set KAFKA_TOPIC."));
            }
            inputs.push(input);
            stored.push(ViewInput { name, topic });
        }
        if inputs.is_empty() {
            return refuse("A materialized view requires a source.");
        }
        let mut plan = relational::plan(&create.query, &inputs, self.catalog, Purpose::View, self.functions)?;
        if create.columns.len() > plan.names.len() {
            return refuse("The view has fewer columns than its statement lists.");
        }
        plan.names[..create.columns.len()].clone_from_slice(&create.columns);
        check_columns(&plan.fields())?;
        for (index, input) in stored.iter().enumerate() {
            let Some(source) = input.topic.as_ref().map(|topic| topic.source(&input.name)).transpose()? else {
                continue;
            };
            let source = source.in_standard_sql();
            let is_converted = |used: &Field| source.schema.find(&used.name).is_some_and(|own| own.field != *used);
            if let Some(Field { name, .. }) = plan.fields_of(index).into_iter().find(is_converted) {
                return refuse(format!(
                    "A view cannot read the column {name} of the topic {}, whose type only pull queries convert. Declare \
                     the topic as a stream or table, with the column types that DESCRIBE lists.",
                    source.topic.name
                ));
            }
        }
        let count = |topic: &str| Some(self.topics?.get(topic)?.partitions);
        let wanted = with.partitions.or_else(|| self.settings.number("ksql.sink.partitions"));
        let partitions = match (count(&output), with.partitions) {
            (Some(found), Some(wanted)) if found != wanted => {
                return refuse(format!("PARTITIONS={wanted}, but the topic {output} exists with {found} partitions."));
            }
            (found, _) => {
                found.or(wanted).or_else(|| inputs.iter().filter_map(|input| count(&input.source.topic.name)).max())
            }
        };
        match partitions.unwrap_or(1) {
            partitions @ 1.. => Ok(Definition::new(plan, stored, partitions, grace_ms)),
            partitions => refuse(format!("PARTITIONS={partitions}: expected a positive number.")),
        }
    }

    /// Plans the statement. Its definition is in the settings, unless the view reads only what the catalog has.
    pub(super) fn create_view(&self, create: &CreateView, number: u64) -> Result<Plan> {
        let (name, replaces) = (&create.name, self.replaced(create).is_some());
        if let Some(existing) = self.catalog.source(name).filter(|_| !replaces) {
            let found = if existing.is_view() { "view" } else { kind_name(existing.kind) };
            let message = format!("Cannot add view {}: its name is taken by an existing {found}.", quoted(name));
            return if create.if_not_exists { Ok(Plan::message(message)) } else { refuse(message) };
        }
        let text = match self.settings.get(VIEW_DEFINITION) {
            Some(stored) => stored.to_owned(),
            None => self.define_view(create, InferredTopics::new())?.to_text()?,
        };
        let definition = Definition::parse(&text)?;
        let sources = self.view_sources(&definition)?;
        let (source, value) = self.view_source(create, &definition, &sources[0])?;
        let topic = source.topic.clone();
        let is_owner = |other: &&Arc<Source>| other.is_query_result && other.topic.name == topic.name;
        if let Some(other) = self.catalog.sources().find(is_owner).filter(|_| !replaces) {
            return refuse(format!("The topic {} belongs to {}. Set KAFKA_TOPIC.", topic.name, other.name));
        }
        let max_bytes =
            ["topic.max.message.bytes", "ksql.streams.topic.max.message.bytes"].map(|name| self.settings.get(name));
        let max_bytes = max_bytes.into_iter().flatten().next().unwrap_or(relational::MAX_RECORD_BYTES);
        let new_topic = self.topics.filter(|_| !replaces).map(|topics| {
            let configs =
                [("cleanup.policy", "compact"), ("segment.bytes", SEGMENT_BYTES), ("max.message.bytes", max_bytes)];
            let of_source = topics.get(&sources[0].topic.name).map(|topic| topic.replicas);
            Ok::<_, StatementError>(NewTopic {
                name: topic.name.clone(),
                partitions: definition.partitions,
                replicas: with_clause(create)?
                    .0
                    .replicas
                    .or_else(|| self.settings.number("ksql.sink.replicas"))
                    .or(of_source),
                configs: configs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            })
        });
        let steps = Arc::new(view_steps(&source, &sources, &text));
        let declared = definition.inputs.iter().filter(|input| input.topic.is_none()).map(|input| input.name.clone());
        let (kind, change) = match (replaces, Box::new(source)) {
            (true, source) => (QueryKind::Replacement, Change::Replace { source }),
            (false, source) => {
                (QueryKind::CreateAs, Change::Create { source, or_replace: false, if_not_exists: false })
            }
        };
        let entry = QueryEntry::new(kind, declared.collect(), Some(name), &steps);
        let query =
            QueryPlan { id: format!("CTAS_{}_{number}", name.to_uppercase()), entry: Some(entry), steps, limit: None };
        let schema = NewSchema { topic: topic.name, layout: value, keeps_existing: false };
        Ok(Plan {
            topic: new_topic.transpose()?,
            schemas: Vec::from_iter(Some(schema).filter(|schema| schema.layout.format.name().infers_schema())),
            query: Some(query),
            ..Plan::change(change)
        })
    }

    /// The sources of a definition, of which there is at least one.
    fn view_sources(&self, definition: &Definition) -> Result<Vec<Arc<Source>>> {
        let mut sources = Vec::new();
        for (index, ViewInput { name, topic }) in definition.inputs.iter().enumerate() {
            let source = match (topic, self.catalog.source(name)) {
                (Some(topic), _) => topic.source(name)?,
                (None, Some(source)) => Arc::clone(source),
                (None, None) => return refuse(format!("{name} does not exist.")),
            };
            // Another statement can have replaced the source since the view was planned.
            if !definition.plan.fits(index, &source) {
                return refuse(format!("{name} has changed while the view was being created. Try again."));
            }
            sources.push(source);
        }
        if sources.is_empty() { refuse("A materialized view requires a source.") } else { Ok(sources) }
    }

    /// The view as a table, and the layout of its values. They are Avro if those of its first source are, or else JSON.
    fn view_source(&self, create: &CreateView, definition: &Definition, first: &Source) -> Result<(Source, Layout)> {
        let (replaced, inherited) =
            (self.replaced(create).map(|old| &old.topic.value.format), first.topic.value.format.name());
        let default = if inherited == FormatName::Avro { inherited } else { FormatName::Json };
        let default = replaced.map_or(default, Format::name);
        let mut properties = create.properties.clone();
        // Otherwise Protobuf turns a null into 0 or an empty string.
        if text(&properties, "VALUE_FORMAT").is_some_and(|name| name.eq_ignore_ascii_case("PROTOBUF")) {
            properties.entry(PROTOBUF_NULLS.to_owned()).or_insert_with(|| Value::string("OPTIONAL"));
        }
        let format = match replaced.filter(|_| !properties.keys().any(|name| name.starts_with("VALUE_"))) {
            Some(format) => format.clone(),
            None => {
                Format::of(Part::Value, &properties, Some(default), &create.name)?.unwrap_or_else(|| default.into())
            }
        };
        if !matches!(format.name(), FormatName::Json | FormatName::Avro | FormatName::JsonSr | FormatName::Protobuf) {
            return refuse(format!(
                "A view supports the value formats JSON, AVRO, JSON_SR and PROTOBUF, not {}.",
                format.name()
            ));
        }
        let (key, fields) =
            (vec![Field { name: VIEW_KEY.to_owned(), sql_type: SqlType::String }], definition.plan.fields());
        let value = Layout::of_value(format, fields.clone(), None, None)?;
        self.tools().check_layouts([&value])?;
        let key_layout = Layout::of_key(FormatName::Kafka.into(), key.clone());
        let coding = |layout: &Layout| Coding { format: layout.format.clone(), wrapping: layout.wrapping };
        let source = Source {
            name: create.name.clone(),
            kind: SourceKind::Table,
            schema: Schema::of(key, fields),
            topic: Topic {
                name: self.view_topic(create),
                key: coding(&key_layout),
                value: coding(&value),
                window: None,
            },
            timestamp: None,
            is_query_result: true,
            is_read_only: true,
            text: format!("{};", Statement::CreateView(CreateView { or_replace: false, ..create.clone() })),
        };
        Ok((source, value))
    }

    /// Refuses a statement that would change a view as if it were a table.
    pub(super) fn protect_views(&self, statement: &Statement) -> Result<()> {
        let name = match statement {
            Statement::CreateSource(create) if create.or_replace => &create.name,
            Statement::CreateAs(create) if create.or_replace => &create.name,
            Statement::AlterSource { name, .. } | Statement::InsertInto { target: name, .. } => name,
            _ => return Ok(()),
        };
        match self.catalog.source(name).is_some_and(|source| source.is_view()) {
            true => refuse(format!("{name} is a materialized view, which only its query can change.")),
            false => Ok(()),
        }
    }

    /// Refuses a statement that would write or delete the topic of a view.
    pub(super) fn protect_view_topics(&self, plan: Plan) -> Result<Plan> {
        let topic = match plan.query.as_ref().map(|query| &query.steps.operation) {
            Some(Operation::Sink { topic, .. }) => Some(&topic.name),
            _ => plan.deleted_topic.as_ref(),
        };
        match self.catalog.sources().find(|source| Some(&source.topic.name) == topic && source.is_view()) {
            Some(view) => {
                refuse(format!("The topic {} belongs to the materialized view {}.", view.topic.name, view.name))
            }
            None => Ok(plan),
        }
    }

    /// `DROP MATERIALIZED VIEW`, which always deletes the topic.
    pub(super) fn drop_view(&self, name: &str, if_exists: bool) -> Result<Plan> {
        let Some(source) = self.catalog.source(name) else {
            let message = format!("Materialized view {name} does not exist.{}", self.catalog.alternatives(name, None));
            return if if_exists { Ok(Plan::message(message)) } else { refuse(message) };
        };
        if !source.is_view() {
            let found = kind_name(source.kind).to_uppercase();
            return refuse(format!("{name} is a {found}: use DROP {found} instead of DROP MATERIALIZED VIEW."));
        }
        let change = Change::Drop { name: name.to_owned() };
        self.catalog.clone().apply(&change)?;
        Ok(Plan { deleted_topic: Some(source.topic.name.clone()), ..Plan::change(change) })
    }
}

/// A sink, the definition, an aggregation that says that the view has state, and joins that list the sources.
fn view_steps(view: &Source, sources: &[Arc<Source>], definition: &str) -> Step {
    let (key, values) = (&view.topic.key, Format::from(FormatName::Json));
    let step = |name: &str, operation| Step {
        name: named(&[name]),
        kind: SourceKind::Table,
        schema: view.schema.clone(),
        key: key.clone(),
        window: None,
        operation,
    };
    let read = |source: &Arc<Source>| {
        Box::new(Step { key: source.topic.key.clone(), ..step("Source", Operation::Source(Arc::clone(source))) })
    };
    let input = sources[1..].iter().fold(read(&sources[0]), |left, source| {
        let values = (values.clone(), values.clone());
        Box::new(step(
            "Join",
            Operation::Join { kind: JoinKind::Inner, left, right: read(source), within: None, values },
        ))
    });
    let state =
        Operation::Aggregate { input, copied: Vec::new(), functions: Vec::new(), window: None, values: values.clone() };
    let columns = vec![(DEFINITION.to_owned(), Expression::Literal(Value::string(definition)))];
    let select = step("Definition", Operation::Select { input: Box::new(step(DEFINITION, state)), columns, values });
    step(&view.name, Operation::Sink { input: Box::new(select), topic: Box::new(view.topic.clone()), timestamp: None })
}

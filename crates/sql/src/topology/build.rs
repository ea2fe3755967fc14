//! Goes from the sink of a query to its sources, and turns each [`Step`] into operations on streams and tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_connect_api::framing::Side;
use ottla_streams::{KGroupedStream, KGroupedTable, KStream, KTable, Produced, SharedSerde, Windowed};

use super::Build;
use super::aggregate::{self, Aggregator, Function, State};
use super::evaluate::{Evaluator, evaluate_all};
use super::join::{self, Rows, Serdes};
use super::log::Logger;
use super::row::{Key, QueryKey, Row};
use super::serde::{LoggedSerde, PartitionedLike};
use super::source::{self, Timestamps};
use super::stateless::{self, Rekey, Store};
use super::usage::has_source;
use super::view::{Form, View};
use crate::ast::{Expression, SourceKind, WindowKind};
use crate::catalog::{Coding, Schema, Source, StatementError, TimestampColumn, Topic};
use crate::expression::{compile, compile_table_function};
use crate::formats::{Format, Layout, Part, STANDARD_TEXT, Wrapping};
use crate::planner::{Operation, RowScope, Step, accumulator};
use crate::types::Field;
use crate::value::Value;

/// Windows that a row can be in.
const MAX_OVERLAP: u128 = 100_000;

/// A table, and its rows in a store if there is one already.
pub(super) struct Table<K> {
    pub(super) table: KTable<K, Row>,
    pub(super) view: Option<View>,
}

/// The expressions of a group, and the serdes of its keys and rows.
pub(super) type Groups = (Vec<Evaluator>, (LoggedSerde, LoggedSerde));

/// What a step makes.
pub(super) enum Node {
    Stream(KStream<Key, Row>),
    WindowedStream(KStream<Windowed<Key>, Row>),
    Table(Table<Key>),
    WindowedTable(Table<Windowed<Key>>),
    Groups(KGroupedStream<Key, Row>),
    TableGroups(KGroupedTable<Key, Row>),
}

fn unfit<T>(step: &Step) -> Result<T, StatementError> {
    Err(StatementError::new(format!("The step {} is incompatible with the preceding step", step.operation_name())))
}

impl Build<'_> {
    pub(super) fn logger(&self, step: &Step) -> Logger {
        let (log, query) = (Arc::clone(&self.environment.log), Arc::clone(&self.query));
        Logger { log, query, step: super::logger_name(step).into() }
    }

    fn serde(&self, step: &Step, layout: &Layout) -> Result<LoggedSerde, StatementError> {
        let serde = layout.serde(self.environment.schemas.clone())?;
        let serde =
            Arc::new(if self.settings.get(STANDARD_TEXT.0).is_some() { serde.with_standard_text() } else { serde });
        let side = if layout.part == Part::Key { Side::Key } else { Side::Value };
        let has_schema = |source: &Source| {
            let coding = if side == Side::Key { &source.topic.key } else { &source.topic.value };
            coding.format.name().infers_schema()
        };
        let is_stale = layout.format.name().infers_schema() || has_source(self.root, &has_schema);
        Ok(LoggedSerde { serde, logger: self.logger(step), stale_header: is_stale.then_some(side) })
    }

    /// The serde of the keys of a stream's or table's topic.
    pub(super) fn key_serde(&self, step: &Step, key: &Coding, schema: &Schema) -> Result<LoggedSerde, StatementError> {
        self.serde(step, &Layout::of_key(key.format.clone(), schema.key().cloned().collect()))
    }

    /// The serde of keys in internal topics and stores.
    pub(super) fn internal_key_serde(
        &self,
        step: &Step,
        key: &Coding,
        schema: &Schema,
    ) -> Result<LoggedSerde, StatementError> {
        self.serde(step, &Layout::of_key(internal(&key.format), schema.key().cloned().collect()))
    }

    pub(super) fn value_serde(
        &self,
        step: &Step,
        value: &Coding,
        columns: Vec<Field>,
    ) -> Result<LoggedSerde, StatementError> {
        let layout = Layout { part: Part::Value, format: value.format.clone(), wrapping: value.wrapping, columns };
        self.serde(step, &layout)
    }

    /// The serde of the rows of a step in internal topics and stores.
    pub(super) fn internal_serde(
        &self,
        step: &Step,
        format: &Format,
        schema: &Schema,
    ) -> Result<LoggedSerde, StatementError> {
        let value = Coding { format: internal(format), wrapping: Wrapping::Default };
        self.value_serde(step, &value, schema.value().cloned().collect())
    }

    pub(super) fn evaluator(
        &self,
        step: &Step,
        expression: &Expression,
        schema: &Schema,
        message: String,
    ) -> Result<Evaluator, StatementError> {
        let compiled = compile(expression, &self.row_scope(schema), self.environment.functions)?;
        Ok(Evaluator { compiled, logger: self.logger(step), message })
    }

    /// Builds the operations of a step and of those before it.
    pub(super) fn node(&self, step: &Step) -> Result<Node, StatementError> {
        match &step.operation {
            Operation::Source(source) => self.source(step, source),
            Operation::Join { left, right, .. } => self.join(step, left, right),
            Operation::ForeignKeyJoin { left, right, .. } => {
                let (left_node, right_node) = (self.node(left)?, self.node(right)?);
                match (left_node, right_node) {
                    (Node::Table(left_table), Node::Table(right_table)) => {
                        let table = self.foreign_key(step, (left, &left_table.table), (right, &right_table.table))?;
                        Ok(Node::Table(Table { table, view: None }))
                    }
                    _ => unfit(step),
                }
            }
            Operation::GroupBy { input, .. } => match self.node(input)? {
                Node::Stream(rows) => self.group_stream(step, input, &rows).map(Node::Groups),
                Node::WindowedStream(rows) => self.group_stream(step, input, &rows).map(Node::Groups),
                Node::Table(rows) => self.group_table(step, input, &rows.table).map(Node::TableGroups),
                Node::WindowedTable(rows) => self.group_table(step, input, &rows.table).map(Node::TableGroups),
                Node::Groups(_) | Node::TableGroups(_) => unfit(step),
            },
            Operation::Aggregate { input, .. } => {
                let groups = self.node(input)?;
                self.aggregate(step, input, &groups)
            }
            Operation::Filter { input, .. }
            | Operation::Select { input, .. }
            | Operation::SelectKey { input, .. }
            | Operation::FlatMap { input, .. }
            | Operation::Sink { input, .. } => match self.node(input)? {
                Node::Stream(rows) => self.stream(step, input, &rows).map(Node::Stream),
                Node::WindowedStream(rows) => self.stream(step, input, &rows).map(Node::WindowedStream),
                Node::Table(rows) => self.table(step, input, rows).map(Node::Table),
                Node::WindowedTable(rows) => self.table(step, input, rows).map(Node::WindowedTable),
                Node::Groups(_) | Node::TableGroups(_) => unfit(step),
            },
        }
    }

    fn source(&self, step: &Step, source: &Source) -> Result<Node, StatementError> {
        let key = self.key_serde(step, &source.topic.key, &source.schema)?;
        let window = source.topic.window.as_ref();
        Ok(match (source.kind, window) {
            (SourceKind::Stream, None) => Node::Stream(source::stream(self, step, source, key)?),
            (SourceKind::Stream, _) => {
                let key: SharedSerde<Windowed<Key>> = QueryKey::serde(key, window);
                Node::WindowedStream(source::stream(self, step, source, key)?)
            }
            (SourceKind::Table, None) => {
                let table = source::table(self, step, source, key)?;
                Node::Table(Table { table, view: Some(View::new(source::table_store(step), Form::KeyValue)) })
            }
            (SourceKind::Table, _) => {
                let key: SharedSerde<Windowed<Key>> = QueryKey::serde(key, window);
                // Its keys have windows, which only the table itself tells.
                let view = View::new(source::table_store(step), Form::WindowedKeys);
                Node::WindowedTable(Table { table: source::table(self, step, source, key)?, view: Some(view) })
            }
        })
    }

    pub(super) fn columns(
        &self,
        step: &Step,
        input: &Step,
        columns: &[(String, Expression)],
    ) -> Result<Arc<[Evaluator]>, StatementError> {
        let mut named = BTreeSet::new();
        let column = |(index, (name, expression)): (usize, &(String, Expression))| {
            let message = format!("Cannot evaluate {expression} for output column {index} ({name})");
            let mut evaluator = self.evaluator(step, expression, &input.schema, message)?;
            if evaluator.compiled.column().is_some_and(|place| !named.insert(place)) {
                evaluator.compiled.count_as_copy();
            }
            Ok(evaluator)
        };
        columns.iter().enumerate().map(column).collect()
    }

    fn rekey(&self, step: &Step, input: &Step, key: &[Expression]) -> Result<Rekey, StatementError> {
        let no_key = vec![Value::Null; input.schema.key().count()];
        let mut rekey = Rekey { key: Vec::new(), is_new: Vec::new(), is_null: false, sees_key: Vec::new(), no_key };
        for expression in key {
            if matches!(expression, Expression::Literal(Value::Null)) {
                rekey.is_null = true;
                continue;
            }
            let columns = crate::planner::columns(expression);
            let sees_key = columns.iter().all(|(_, name)| input.schema.is_key(name));
            let keys = Schema::of(Vec::new(), input.schema.key().cloned().collect());
            let schema = if sees_key { &keys } else { &input.schema };
            let message = format!("Cannot evaluate the key expression {expression}");
            rekey.key.push(self.evaluator(step, expression, schema, message)?);
            rekey.is_new.push(!matches!(expression, Expression::Column { .. }));
            rekey.sees_key.push(sees_key);
        }
        Ok(rekey)
    }

    fn stream<K: QueryKey>(
        &self,
        step: &Step,
        input: &Step,
        rows: &KStream<K, Row>,
    ) -> Result<KStream<K, Row>, StatementError> {
        let name = step.operation_name();
        Ok(match &step.operation {
            Operation::Filter { condition, .. } => {
                let message = format!("Cannot evaluate the condition {condition}");
                stateless::filter_stream(rows, &name, self.evaluator(step, condition, &input.schema, message)?)
            }
            Operation::Select { columns, .. } => {
                stateless::select_stream(rows, &name, self.columns(step, input, columns)?)
            }
            Operation::SelectKey { key, .. } => {
                stateless::rekey_stream(rows, &step.name.join("/"), self.rekey(step, input, key)?)
            }
            Operation::FlatMap { functions, .. } => self.flat_map(step, input, rows, functions)?,
            Operation::Sink { topic, timestamp, .. } => {
                self.sink(step, rows, topic, timestamp.as_ref())?;
                rows.clone()
            }
            _ => return unfit(step),
        })
    }

    fn flat_map<K: QueryKey>(
        &self,
        step: &Step,
        input: &Step,
        rows: &KStream<K, Row>,
        functions: &[Expression],
    ) -> Result<KStream<K, Row>, StatementError> {
        let function = |function: &Expression| {
            let compiled =
                compile_table_function(function, &self.row_scope(&input.schema), self.environment.functions)?;
            let message = format!("Cannot evaluate the table function {function}");
            Ok::<_, StatementError>(Evaluator { compiled, logger: self.logger(step), message })
        };
        let functions = functions.iter().map(function).collect::<Result<_, _>>()?;
        Ok(stateless::flat_map(rows, &step.operation_name(), functions))
    }

    fn sink<K: QueryKey>(
        &self,
        step: &Step,
        rows: &KStream<K, Row>,
        topic: &Topic,
        timestamp: Option<&TimestampColumn>,
    ) -> Result<(), StatementError> {
        let key = K::serde(self.key_serde(step, &topic.key, &step.schema)?, topic.window.as_ref());
        let value = self.value_serde(step, &topic.value, step.schema.value().cloned().collect())?;
        let rows = match Timestamps::new(self, timestamp, &step.schema, self.logger(step))? {
            Some(timestamps) => {
                let name = format!("ApplyTimestampTransform-{}", step.operation_name());
                source::with_timestamps(rows, &name, timestamps)
            }
            None => rows.clone(),
        };
        rows.to_with(&topic.name, Produced::with(key, value));
        Ok(())
    }

    pub(super) fn store<K: QueryKey>(
        &self,
        step: &Step,
        name: Option<String>,
        values: &Format,
    ) -> Result<Store<K>, StatementError> {
        let internal = self.internal_key_serde(step, &step.key, &step.schema)?;
        // A foreign-key join sends its subscriptions to the partitions that this serde chooses.
        let key = if let Operation::Select { input, .. } = &step.operation
            && let Operation::Source(table) = &input.operation
            && table.topic.key.format.schema_id().is_some()
        {
            let source = self.key_serde(step, &table.topic.key, &table.schema)?;
            K::serde(PartitionedLike { internal, source }, step.window.as_ref())
        } else {
            K::serde(internal, step.window.as_ref())
        };
        let value = Arc::new(self.internal_serde(step, values, &step.schema)?);
        Ok(Store { name, key, value })
    }

    fn table<K: QueryKey>(&self, step: &Step, input: &Step, rows: Table<K>) -> Result<Table<K>, StatementError> {
        let name = step.operation_name();
        let Table { table, view } = &rows;
        match &step.operation {
            // The next filter evaluates its history, so the topology has no nodes for it.
            Operation::Filter { .. } if step.filter_history().is_some() => Ok(rows),
            Operation::Filter { condition, .. } => {
                let message = format!("Cannot evaluate the condition {condition}");
                let condition = Arc::new(self.evaluator(step, condition, &input.schema, message)?);
                let view = view.as_ref().map(|view| {
                    let condition = Arc::clone(&condition);
                    let mut filtered = view.then(move |row, _| condition.is_true(&row).then_some(row));
                    filtered.withholds_rows = true;
                    filtered
                });
                let compiled = |earlier| compile(earlier, &RowScope(&input.schema), self.environment.functions).ok();
                let earlier = step.earlier_conditions();
                let earlier = earlier.iter().map(compiled).collect();
                Ok(Table { table: stateless::filter_table(table, &name, condition, earlier), view })
            }
            Operation::Select { columns, values, .. } => {
                let columns = self.columns(step, input, columns)?;
                let own = view.is_none().then(|| format!("{name}-Last"));
                let selected = match (view, &own) {
                    (Some(view), _) => {
                        let columns = Arc::clone(&columns);
                        Some(view.then(move |row, _| Some(evaluate_all(&columns, &row))))
                    }
                    (None, own) => own.as_ref().map(|store| View::new(store.as_str(), K::FORM)),
                };
                let store = self.store(step, own, values)?;
                Ok(Table { table: stateless::select_table(table, &name, columns, store), view: selected })
            }
            Operation::SelectKey { key, values, .. } => {
                let own = format!("{name}-Materialize");
                let view = Some(View::new(own.as_str(), K::FORM));
                let store = self.store(step, Some(own), values)?;
                let rekey = self.rekey(step, input, key)?;
                Ok(Table { table: stateless::rekey_table(table, &step.name.join("/"), rekey, store), view })
            }
            Operation::Sink { topic, timestamp, .. } => {
                self.sink(step, &table.to_stream(), topic, timestamp.as_ref())?;
                Ok(rows)
            }
            _ => unfit(step),
        }
    }

    fn group_by(&self, step: &Step, input: &Step) -> Result<Option<Groups>, StatementError> {
        let Operation::GroupBy { by, values, .. } = &step.operation else { return unfit(step) };
        let serdes =
            (self.internal_key_serde(step, &step.key, &step.schema)?, self.internal_serde(step, values, &step.schema)?);
        let expression = |(index, by): (usize, &Expression)| {
            let message = format!("Skipped a row because GROUP BY expression {index} failed");
            self.evaluator(step, by, &input.schema, message)
        };
        let by =
            by.as_ref().map(|by| by.iter().enumerate().map(expression).collect::<Result<Vec<_>, _>>()).transpose()?;
        Ok(by.map(|by| (by, serdes)))
    }

    fn group_stream<K: QueryKey>(
        &self,
        step: &Step,
        input: &Step,
        rows: &KStream<K, Row>,
    ) -> Result<KGroupedStream<Key, Row>, StatementError> {
        match self.group_by(step, input)? {
            Some((by, serdes)) => Ok(aggregate::group_stream(rows, &step.operation_name(), by, serdes)),
            None => {
                let Operation::GroupBy { values, .. } = &step.operation else { return unfit(step) };
                let key = self.internal_key_serde(step, &step.key, &step.schema)?;
                let value = self.internal_serde(step, values, &step.schema)?;
                match (rows as &dyn std::any::Any).downcast_ref::<KStream<Key, Row>>() {
                    Some(rows) => Ok(aggregate::group_by_key(rows, &step.operation_name(), (key, value))),
                    None => unfit(step),
                }
            }
        }
    }

    fn group_table<K: QueryKey>(
        &self,
        step: &Step,
        input: &Step,
        rows: &KTable<K, Row>,
    ) -> Result<KGroupedTable<Key, Row>, StatementError> {
        match self.group_by(step, input)? {
            // A query of an earlier release must keep its topology.
            Some(groups)
                if step.has_volatile_groups() && self.settings.rules() != crate::functions::Rules::Version1 =>
            {
                self.group_stored((step, input), rows, groups)
            }
            Some((by, serdes)) => Ok(aggregate::group_table(rows, &step.operation_name(), by, serdes)),
            None => unfit(step),
        }
    }

    fn aggregate(&self, step: &Step, input: &Step, groups: &Node) -> Result<Node, StatementError> {
        let Operation::Aggregate { copied, functions, window, values, .. } = &step.operation else {
            return unfit(step);
        };
        let place = |name: &str| {
            let place = input.schema.value().position(|field| field.name == name);
            place.ok_or_else(|| StatementError::new(format!("The input has no column {name}")))
        };
        let mut aggregator = Aggregator {
            copied: copied.iter().map(|name| place(name)).collect::<Result<_, _>>()?,
            functions: Vec::with_capacity(functions.len()),
            logger: self.logger(step),
            log_limit: Default::default(),
        };
        let mut states: Vec<Field> = step.schema.value().take(copied.len()).cloned().collect();
        for (index, function) in functions.iter().enumerate() {
            let Expression::Call { arguments, .. } = function else { return unfit(step) };
            let accumulator = accumulator(function, &input.schema, self.environment.functions, self.settings)?;
            let columns = arguments.iter().filter_map(|argument| match argument {
                Expression::Column { name, .. } => Some(place(name)),
                _ => None,
            });
            let arguments = columns.collect::<Result<_, _>>()?;
            states.push(Field { name: format!("KSQL_AGG_VARIABLE_{index}"), sql_type: accumulator.state_type() });
            aggregator.functions.push(Function { accumulator, arguments });
        }
        let states = Schema::of(step.schema.key().cloned().collect(), states);
        let state = State {
            name: step.operation_name(),
            key: self.internal_key_serde(step, &step.key, &states)?,
            value: self.internal_serde(step, values, &states).map_err(|error| {
                StatementError::new(format!(
                    "The value format cannot store the state of an aggregate function: choose another VALUE_FORMAT.\n{error}"
                ))
            })?,
        };
        let is_final = step.window.is_some_and(|window| window.is_final);
        let aggregator = Arc::new(aggregator);
        let mut view = Some(aggregate::view(&state, &aggregator, window.as_ref()));
        Ok(match (groups, window) {
            (Node::Groups(groups), None) => {
                Node::Table(Table { table: aggregate::aggregate_stream(groups, aggregator, &state), view })
            }
            (Node::Groups(groups), Some(window)) => {
                check_overlap(&window.kind)?;
                let retention = aggregate::retention(window, self.settings.window_retention());
                if let Some(view) = &mut view {
                    view.retention = Some(retention);
                    (view.is_final, view.withholds_rows) = (is_final, is_final);
                }
                let table = aggregate::aggregate_windows(groups, aggregator, &state, window, retention, is_final);
                Node::WindowedTable(Table { table, view })
            }
            (Node::TableGroups(groups), None) => {
                Node::Table(Table { table: aggregate::aggregate_table(groups, aggregator, &state), view })
            }
            _ => return unfit(step),
        })
    }

    fn join(&self, step: &Step, left: &Step, right: &Step) -> Result<Node, StatementError> {
        // ksqlDB builds the table first, and the numbers in names depend on it.
        let (left_node, right_node) = match (left.kind, right.kind) {
            (SourceKind::Stream, SourceKind::Table) => {
                let right = self.node(right)?;
                (self.node(left)?, right)
            }
            _ => (self.node(left)?, self.node(right)?),
        };
        let steps = (step, left, right);
        Ok(match (left_node, right_node) {
            (Node::Stream(left), Node::Stream(right)) => Node::Stream(self.join_streams(steps, &left, &right)?),
            (Node::WindowedStream(left), Node::WindowedStream(right)) => {
                Node::WindowedStream(self.join_streams(steps, &left, &right)?)
            }
            (Node::Stream(left), Node::Table(right)) => Node::Stream(self.join_table(steps, &left, &right.table)?),
            (Node::WindowedStream(left), Node::WindowedTable(right)) => {
                Node::WindowedStream(self.join_table(steps, &left, &right.table)?)
            }
            (Node::Table(left), Node::Table(right)) => {
                Node::Table(self.join_tables(steps, &left.table, &right.table)?)
            }
            (Node::WindowedTable(left), Node::WindowedTable(right)) => {
                Node::WindowedTable(self.join_tables(steps, &left.table, &right.table)?)
            }
            _ => return unfit(step),
        })
    }

    fn serdes<K: QueryKey>(&self, (step, left, right): (&Step, &Step, &Step)) -> Result<Serdes<K>, StatementError> {
        let Operation::Join { values, .. } = &step.operation else { return unfit(step) };
        Ok(Serdes {
            key: K::serde(self.internal_key_serde(step, &left.key, &left.schema)?, left.window.as_ref()),
            left: Arc::new(self.internal_serde(step, &values.0, &left.schema)?),
            right: Arc::new(self.internal_serde(step, &values.1, &right.schema)?),
        })
    }

    fn join_streams<K: QueryKey>(
        &self,
        steps: (&Step, &Step, &Step),
        left: &KStream<K, Row>,
        right: &KStream<K, Row>,
    ) -> Result<KStream<K, Row>, StatementError> {
        let Operation::Join { kind, within: Some(within), .. } = &steps.0.operation else { return unfit(steps.0) };
        let name = steps.0.operation_name();
        let left = join::Side { rows: left, is_rekeyed: is_rekeyed(steps.1) };
        let right = join::Side { rows: right, is_rekeyed: is_rekeyed(steps.2) };
        Ok(join::streams(&name, *kind, (&left, &right), within, rows(steps), self.serdes(steps)?))
    }

    fn join_table<K: QueryKey>(
        &self,
        steps: (&Step, &Step, &Step),
        left: &KStream<K, Row>,
        right: &KTable<K, Row>,
    ) -> Result<KStream<K, Row>, StatementError> {
        let Operation::Join { kind, .. } = &steps.0.operation else { return unfit(steps.0) };
        Ok(join::stream_table(&steps.0.operation_name(), *kind, left, right, rows(steps), self.serdes(steps)?))
    }

    fn join_tables<K: QueryKey>(
        &self,
        steps: (&Step, &Step, &Step),
        left: &KTable<K, Row>,
        right: &KTable<K, Row>,
    ) -> Result<Table<K>, StatementError> {
        let Operation::Join { kind, .. } = &steps.0.operation else { return unfit(steps.0) };
        Ok(Table { table: join::tables(*kind, left, right, rows(steps)), view: None })
    }

    fn foreign_key(
        &self,
        step: &Step,
        (left_step, left): (&Step, &KTable<Key, Row>),
        (right_step, right): (&Step, &KTable<Key, Row>),
    ) -> Result<KTable<Key, Row>, StatementError> {
        let Operation::ForeignKeyJoin { is_left, key, values, .. } = &step.operation else { return unfit(step) };
        let message = format!("Cannot evaluate the foreign key `{key}`");
        let key = self.evaluator(step, key, &left_step.schema, message)?;
        let serdes =
            (self.internal_key_serde(step, &step.key, &step.schema)?, self.internal_serde(step, values, &step.schema)?);
        let rows = rows((step, left_step, right_step));
        Ok(join::foreign_key(*is_left, left, right, key, rows, (Arc::new(serdes.0), Arc::new(serdes.1))))
    }
}

/// The format of internal topics and stores, whose columns are not those of the schema that a statement names.
fn internal(format: &Format) -> Format {
    let plain = || Format::from(format.name());
    match (format.schema_id(), format.schema_name()) {
        (None, _) => format.clone(),
        (Some(_), Some(name)) => plain().with_schema_name(name),
        (Some(_), None) => plain(),
    }
}

/// Refuses windows that overlap so much that a single row could fill the memory.
fn check_overlap(window: &WindowKind) -> Result<(), StatementError> {
    let WindowKind::Hopping { size, advance } = window else { return Ok(()) };
    if size.as_millis() / advance.as_millis().max(1) <= MAX_OVERLAP {
        return Ok(());
    }
    Err(StatementError::new(format!("A row can belong to at most {MAX_OVERLAP} windows: increase ADVANCE BY")))
}

/// Whether rows have got another key since they were in a topic.
fn is_rekeyed(step: &Step) -> bool {
    match &step.operation {
        Operation::SelectKey { .. } => true,
        Operation::Filter { input, .. } | Operation::Select { input, .. } | Operation::FlatMap { input, .. } => {
            is_rekeyed(input)
        }
        _ => false,
    }
}

fn rows((step, left, right): (&Step, &Step, &Step)) -> Rows {
    let (left, right) = (left.schema.value().count(), right.schema.value().count());
    Rows { left, right, more: step.schema.value().count().saturating_sub(left + right) }
}

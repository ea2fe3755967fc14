//! Finds the queries upstream of a query, whose progress determines its watermark.

use std::collections::{BTreeMap, BTreeSet};

use ottla_streams::Flow;

use super::metastore::{Metastore, PersistentQuery};
use crate::ast::{Expression, SourceKind};
use crate::catalog::schema::ROWTIME;
use crate::catalog::{Source, TimestampColumn};
use crate::planner::{Operation, QueryPlan, Step};

fn streams_read(plan: &QueryPlan) -> impl Iterator<Item = &Source> {
    plan.read_sources().into_iter().filter(|source| source.kind == SourceKind::Stream)
}

fn writes(plan: &QueryPlan, name: &str) -> bool {
    matches!(&plan.steps.operation, Operation::Sink { topic, .. } if topic.name == name)
}

/// The topic that a query writes.
pub(super) fn output_topic(plan: &QueryPlan) -> Option<String> {
    let Operation::Sink { topic, .. } = &plan.steps.operation else { return None };
    Some(topic.name.clone())
}

/// The topics of the streams that a query reads from other queries.
pub(super) fn intermediate_topics(state: &Metastore, plan: &QueryPlan) -> BTreeSet<String> {
    let is_written = |name: &str| state.queries.values().any(|writer| writes(&writer.plan, name));
    let sources = streams_read(plan).filter(|source| source.is_query_result || is_written(&source.topic.name));
    sources.map(|source| source.topic.name.clone()).collect()
}

/// Whether `reader` sees the rows of `writer` with the timestamps that they had in the writer's sources.
fn keeps_time(writer: &QueryPlan, reader: &Source) -> bool {
    let Operation::Sink { input, timestamp, .. } = &writer.steps.operation else { return false };
    let column = reader.timestamp.as_ref().or(timestamp.as_ref());
    writer.steps.kind == SourceKind::Stream && column.is_none_or(|column| is_row_time(input, &column.name, column))
}

/// Whether a column of a step is an unchanged copy of its source's time, in the format of `wanted`.
fn is_row_time(step: &Step, name: &str, wanted: &TimestampColumn) -> bool {
    match &step.operation {
        Operation::Source(source) => {
            name == ROWTIME
                || source.timestamp.as_ref().is_some_and(|own| own.name == name && own.format == wanted.format)
        }
        Operation::Select { input, columns, .. } => match columns.iter().find(|(alias, _)| alias == name) {
            Some((_, Expression::Column { name, .. })) => is_row_time(input, name, wanted),
            _ => false,
        },
        Operation::Filter { input, .. }
        | Operation::SelectKey { input, .. }
        | Operation::FlatMap { input, .. }
        | Operation::Join { left: input, within: None, .. } => is_row_time(input, name, wanted),
        _ => false,
    }
}

/// The flows of the queries upstream of a query. `flows_of` returns `None` for a query without watermarks. A topic that
/// such a query writes counts as a source, like one whose timestamps change.
pub(super) fn upstream_flows(
    state: &Metastore,
    query: &PersistentQuery,
    flows_of: impl Fn(&PersistentQuery, &str) -> Option<Vec<Flow>>,
) -> Vec<Flow> {
    let (mut by_topic, mut visited) = (BTreeMap::<&str, Option<Vec<Flow>>>::new(), BTreeSet::from([&query.plan.id]));
    let mut pending = Vec::from_iter(streams_read(&query.plan));
    while let Some(source) = pending.pop() {
        let name = source.topic.name.as_str();
        let writers = state.queries.values().filter(|writer| writes(&writer.plan, name));
        let flows = writers.clone().map(|writer| flows_of(writer, name).filter(|_| keeps_time(&writer.plan, source)));
        match flows.collect::<Option<Vec<_>>>() {
            Some(flows) => {
                let shared = |flow: Flow| Flow { is_shared: flow.output == name && !source.is_query_result, ..flow };
                by_topic.entry(name).or_insert_with(|| Some(flows.into_iter().flatten().map(shared).collect()));
            }
            None => drop(by_topic.insert(name, None)),
        }
        let new = writers.filter(|writer| visited.insert(&writer.plan.id));
        pending.extend(new.flat_map(|writer| streams_read(&writer.plan)));
    }
    by_topic.into_values().flatten().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::command::Command;

    #[test]
    fn a_timestamp_column_keeps_the_time_only_if_it_is_copied() {
        for (column, expected) in [("ts", true), ("ROWTIME", true), ("ts - 3600000", false), ("g", false)] {
            let mut state = Metastore::new(crate::functions::Registry::standard().unwrap().into());
            for text in [
                "CREATE STREAM s (g BIGINT, h INT, ts BIGINT) WITH (KAFKA_TOPIC='s', FORMAT='JSON', TIMESTAMP='ts');",
                &format!("CREATE STREAM u WITH (TIMESTAMP='ts') AS SELECT h, {column} AS ts FROM s PARTITION BY h;"),
            ] {
                state.execute(&Command::new(text.to_owned(), &BTreeMap::new(), BTreeMap::new())).unwrap();
            }
            let (writer, reader) = (state.queries.values().next().unwrap(), state.catalog.source("U").unwrap());
            assert_eq!(keeps_time(&writer.plan, reader), expected, "{column}");
        }
    }
}

//! Finds the queries upstream of a query, whose progress determines its watermark.

use std::collections::{BTreeMap, BTreeSet};

use ottla_streams::Flow;

use super::metastore::{Metastore, PersistentQuery};
use crate::ast::SourceKind;
use crate::catalog::Source;
use crate::planner::{Operation, QueryPlan};

fn streams_read(plan: &QueryPlan) -> impl Iterator<Item = &Source> {
    plan.read_sources().into_iter().filter(|source| source.kind == SourceKind::Stream)
}

/// Whether `reader` sees the rows of `writer` with the timestamps that they had in the writer's sources. A `TIMESTAMP`
/// column is assumed to be unchanged if the sources use a column of the same name.
fn keeps_time(writer: &QueryPlan, reader: &Source) -> bool {
    let Operation::Sink { timestamp, .. } = &writer.steps.operation else { return false };
    let column = reader.timestamp.as_ref().or(timestamp.as_ref());
    writer.steps.kind == SourceKind::Stream
        && column.is_none_or(|column| streams_read(writer).all(|source| source.timestamp.as_ref() == Some(column)))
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
        let writes =
            |plan: &QueryPlan| matches!(&plan.steps.operation, Operation::Sink { topic, .. } if topic.name == name);
        let writers = state.queries.values().filter(|writer| writes(&writer.plan));
        let flows = writers.clone().map(|writer| flows_of(writer, name).filter(|_| keeps_time(&writer.plan, source)));
        match flows.collect::<Option<Vec<_>>>() {
            Some(flows) => drop(by_topic.entry(name).or_insert(Some(flows.concat()))),
            None => drop(by_topic.insert(name, None)),
        }
        let new = writers.filter(|writer| visited.insert(&writer.plan.id));
        pending.extend(new.flat_map(|writer| streams_read(&writer.plan)));
    }
    by_topic.into_values().flatten().flatten().collect()
}

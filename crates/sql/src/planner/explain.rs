//! The steps of a query as text, for `EXPLAIN`.

use std::collections::BTreeSet;

use super::{Operation, QueryPlan};
use crate::relational::{Described, explain};

impl QueryPlan {
    /// The names of the streams and tables that the query reads.
    #[must_use]
    pub fn sources(&self) -> BTreeSet<String> {
        let (mut sources, mut steps) = (BTreeSet::new(), vec![&*self.steps]);
        while let Some(step) = steps.pop() {
            if let Operation::Source(source) = &step.operation {
                sources.insert(source.name.clone());
            }
            steps.extend(step.inputs());
        }
        sources
    }

    /// The operators of a materialized view. `has_watermark` is false with `watermark.enable=false`.
    pub(crate) fn view_operators(&self, has_watermark: bool) -> Option<Vec<Described>> {
        let definition = self.materialized_view().ok()??.definition;
        let names = Vec::from_iter(definition.inputs.into_iter().map(|input| input.name));
        Some(definition.plan.describe(&names, has_watermark && definition.grace_ms.is_some()))
    }

    /// The steps, from the sink to the sources.
    #[must_use]
    pub fn explain(&self) -> String {
        if let Some(operators) = self.view_operators(true) {
            return explain(&operators, true);
        }
        let (mut text, mut steps) = (String::new(), vec![(0, &*self.steps)]);
        while let Some((depth, step)) = steps.pop() {
            let indent = "\t".repeat(depth);
            text.push_str(&format!(
                "{indent} > [ {} ] | Schema: {} | Logger: {}.{}\n",
                kind(&step.operation),
                step.schema,
                self.id,
                step.name.join(".")
            ));
            steps.extend(step.inputs().into_iter().rev().map(|input| (depth + 1, input)));
        }
        text
    }
}

fn kind(operation: &Operation) -> &'static str {
    match operation {
        Operation::Source(_) => "SOURCE",
        Operation::Filter { .. } => "FILTER",
        Operation::Select { .. } => "PROJECT",
        Operation::SelectKey { .. } => "REKEY",
        Operation::FlatMap { .. } => "FLAT_MAP",
        Operation::GroupBy { .. } => "GROUP_BY",
        Operation::Aggregate { .. } => "AGGREGATE",
        Operation::Join { .. } | Operation::ForeignKeyJoin { .. } => "JOIN",
        Operation::Sink { .. } => "SINK",
    }
}

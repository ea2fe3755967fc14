//! Describes the operators of a plan and their state, for `EXPLAIN`.

use ottla_env::diagnostic::Diagnostic;
use serde::Serialize;

use super::plan::{
    Aggregate, Call, Columns, Function, Join, JoinKind, Kind, OutputKey, Over, Plan, Sql, WindowFunction,
};
use crate::functions::Registry;
use crate::planner::{Mistakes, column};

/// The longest description of an operator.
const MAX_DETAIL: usize = 500;

/// An operator, as clients see it.
#[derive(Debug, Serialize)]
pub(crate) struct Described {
    id: usize,
    inputs: Vec<usize>,
    kind: &'static str,
    detail: String,
    /// What it stores.
    state: Option<String>,
    growth: Growth,
}

/// How the state of an operator grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Growth {
    /// It has no state, or a fixed amount.
    None,
    /// The watermark releases it.
    Watermark,
    /// It shrinks when rows are deleted from tables.
    Tables,
    Unbounded,
}

fn list<T: ToString>(all: impl IntoIterator<Item = T>, separator: &str) -> String {
    Vec::from_iter(all.into_iter().map(|one| one.to_string())).join(separator)
}

fn clause(keyword: &str, list: String) -> Option<String> {
    (!list.is_empty()).then(|| format!("{keyword} {list}"))
}

fn call_text(call: &Call) -> String {
    let name = match &call.function {
        Function::Registered(name) => name.clone(),
        Function::Variance { is_root, .. } => if *is_root { "STDDEV" } else { "VARIANCE" }.to_owned(),
        other => format!("{other:?}").to_uppercase(),
    };
    let distinct = if call.is_distinct { "DISTINCT " } else { "" };
    format!("{name}({distinct}{})", call.argument.as_ref().map_or("*", |argument| &argument.0))
}

fn aggregate_text(aggregate: &Aggregate) -> (String, String) {
    let (calls, keys) = (list(aggregate.calls.iter().map(call_text), ", "), list(&aggregate.keys, ", "));
    let has_values = |call: &&Call| {
        call.is_distinct || call.function.needs_values() || aggregate.has_retractions && call.function.is_extreme()
    };
    let values =
        clause(", and the distinct values for", list(aggregate.calls.iter().filter(has_values).map(call_text), ", "));
    let state =
        if keys.is_empty() { "one row" } else { "a row for each group" }.to_owned() + &values.unwrap_or_default();
    (list(Some(calls).filter(|calls| !calls.is_empty()).into_iter().chain(clause("GROUP BY", keys)), " "), state)
}

fn join_text(join: &Join) -> (&'static str, String, String) {
    let kind = match join.kind {
        JoinKind::Inner => "JOIN",
        JoinKind::Left => "LEFT JOIN",
        JoinKind::Right => "RIGHT JOIN",
        JoinKind::Full => "FULL JOIN",
        JoinKind::Mark => "EXISTS",
    };
    let keys = join.keys.iter().map(|[left, right]| format!("{left} = {right}"));
    let on = list(keys.chain(join.conditions.iter().map(|sql| sql.0.to_string())), " AND ");
    let is_slow = join.keys.is_empty() && join.time.is_none();
    let cost = if is_slow { ", in one task; each change reads the whole other input" } else { "" };
    (kind, on, format!("the rows of both inputs{cost}"))
}

fn over_text(over: &Over) -> String {
    let function = |function: &WindowFunction| match function {
        WindowFunction::RowNumber => "ROW_NUMBER()".to_owned(),
        WindowFunction::Rank => "RANK()".to_owned(),
        WindowFunction::DenseRank => "DENSE_RANK()".to_owned(),
        WindowFunction::Offset { column, offset: offset @ ..0, .. } => format!("LAG({column}, {})", -offset),
        WindowFunction::Offset { column, offset, .. } => format!("LEAD({column}, {offset})"),
        WindowFunction::Aggregate(call, _) => call_text(call),
        WindowFunction::Value { column, position: None, .. } => format!("LAST_VALUE({column})"),
        WindowFunction::Value { column, position: Some(position), .. } => format!("NTH_VALUE({column}, {position})"),
        WindowFunction::Ntile(buckets) => format!("NTILE({buckets})"),
        WindowFunction::PercentRank => "PERCENT_RANK()".to_owned(),
        WindowFunction::CumeDist => "CUME_DIST()".to_owned(),
    };
    let order = over.order.iter().map(|(id, order)| format!("{id}{}", if order.is_descending { " DESC" } else { "" }));
    let window =
        clause("PARTITION BY", list(&over.partition, ", ")).into_iter().chain(clause("ORDER BY", list(order, ", ")));
    let limit = over.limit.map(|(_, limit)| format!(" <= {limit}")).unwrap_or_default();
    format!("{} OVER ({}){limit}", list(over.functions.iter().map(function), ", "), list(window, " "))
}

impl Plan {
    /// The operators, from the sources to the result. `releases_state` tells whether a watermark applies.
    pub(crate) fn describe(&self, input_names: &[String], releases_state: bool) -> Vec<Described> {
        // For each operator: the ID under which it or its input is shown, and how its rows accumulate.
        let (mut described, mut known) = (Vec::new(), Vec::<(usize, Growth)>::new());
        for (id, operator) in self.operators.iter().enumerate() {
            let of_inputs = operator.inputs.iter().map(|input| known[*input].1);
            let mut rows = of_inputs.max_by_key(|growth| *growth as u8).unwrap_or(Growth::None);
            let is_append_only = operator.inputs.iter().all(|input| self.operators[*input].is_append_only);
            let (mut is_fixed, mut has_few_rows, mut state) = (false, false, None);
            let (kind, detail) = match &operator.kind {
                Kind::Combine(_) | Kind::Consolidate | Kind::AtMostOne(_) => {
                    known.push((known[operator.inputs[0]].0, rows));
                    continue;
                }
                Kind::Scan { input, fields } => {
                    rows = Growth::Unbounded;
                    let fields = list(fields.iter().filter(|field| !field.starts_with('(')), ", ");
                    ("SOURCE", format!("{} ({fields})", input_names.get(*input).map_or("", String::as_str)))
                }
                Kind::Empty => ("EMPTY", String::new()),
                Kind::Unnest { .. } => ("UNNEST", list(operator.kind.expressions().iter().map(|sql| &sql.0), ", ")),
                Kind::Number(limit) => ("ROW_NUMBER", limit.map(|limit| format!("<= {limit}")).unwrap_or_default()),
                Kind::Union => ("UNION ALL", String::new()),
                Kind::Filter(condition) => ("FILTER", condition.0.to_string()),
                Kind::Project(computed) => {
                    let text =
                        |(Sql(expression), own): (&Sql, &super::plan::Column)| match *expression == column(&own.0) {
                            true => own.0.clone(),
                            false => format!("{expression} AS {}", own.0),
                        };
                    ("PROJECT", list(computed.iter().zip(&operator.columns).map(text), ", "))
                }
                Kind::Hop { time, size_ms, slide_ms } if size_ms == slide_ms => {
                    ("TUMBLE", format!("{time}, {size_ms} ms"))
                }
                Kind::Hop { time, size_ms, slide_ms } => ("HOP", format!("{time}, {size_ms} ms every {slide_ms} ms")),
                Kind::Exchange { keys, .. } if keys.is_empty() => ("REPARTITION", "to one task".to_owned()),
                Kind::Exchange { keys, .. } => ("REPARTITION", format!("by {}", list(keys, ", "))),
                Kind::Latest { keys } => {
                    (rows, state) = (Growth::Tables, Some("the latest row or tombstone of each key".to_owned()));
                    ("TABLE", format!("by {}", list(keys, ", ")))
                }
                Kind::Session { time, partition, gap_ms, .. } => {
                    state = Some("the rows of each session".to_owned());
                    let by = clause(" PARTITION BY", list(partition, ", ")).unwrap_or_default();
                    ("SESSION", format!("{time}, gap {gap_ms} ms{by}"))
                }
                Kind::Join(join) => {
                    let (kind, detail, stored) = join_text(join);
                    state = Some(stored);
                    (kind, detail)
                }
                Kind::Aggregate(aggregate) | Kind::Group(aggregate) => {
                    let (detail, stored) = aggregate_text(aggregate);
                    (is_fixed, has_few_rows, state) = (stored == "one row", aggregate.keys.is_empty(), Some(stored));
                    (if aggregate.calls.is_empty() { "DISTINCT" } else { "AGGREGATE" }, detail)
                }
                Kind::Over(over) | Kind::First(over) => {
                    let is_trimmed = is_append_only && over.limit.is_some();
                    has_few_rows = over.limit.is_some()
                        && over.partition.is_empty()
                        && over.functions == [WindowFunction::RowNumber];
                    is_fixed = is_trimmed && has_few_rows;
                    state = Some(
                        match (is_trimmed, over.reads_partitions()) {
                            (true, _) => "the top rows of each partition",
                            (_, false) => "all rows of each partition",
                            (_, true) => "all rows of each partition, which each commit with a change in it reads",
                        }
                        .to_owned(),
                    );
                    (if over.limit.is_some() { "TOP N" } else { "WINDOW" }, over_text(over))
                }
                Kind::Output { key, .. } => {
                    state = matches!(key, OutputKey::Unique(_) | OutputKey::Hash)
                        .then(|| "the rows of the result".to_owned());
                    let key = match key {
                        OutputKey::Ordered(key) | OutputKey::Unique(key) => {
                            format!("; the key is [{}]", list(key, ", "))
                        }
                        OutputKey::Sequence => "; the key is a sequence number".to_owned(),
                        OutputKey::Hash => "; the key is a hash of the row".to_owned(),
                        OutputKey::None => String::new(),
                    };
                    ("RESULT", list(&self.names, ", ") + &key)
                }
            };
            let growth = match state {
                Some(_) if operator.kind.closes() && releases_state => Growth::Watermark,
                Some(_) if !is_fixed => rows,
                _ => Growth::None,
            };
            let inputs = operator.inputs.iter().map(|input| known[*input].0).collect();
            known.push((id, if has_few_rows { Growth::None } else { rows }));
            described.push(Described { id, inputs, kind, detail: format!("{detail:.MAX_DETAIL$}"), state, growth });
        }
        described
    }

    /// The warnings about expressions that are probably not meant as they are written.
    pub(crate) fn mistakes(&self, functions: &Registry) -> Vec<Diagnostic> {
        let mut mistakes = Mistakes::without_value_checks();
        for operator in &self.operators {
            let expressions = operator.kind.expressions();
            let columns =
                Vec::from_iter(operator.inputs.iter().flat_map(|input| self.operators[*input].columns.clone()));
            mistakes.check(
                expressions.iter().map(|sql| &sql.0),
                &Columns(&columns),
                functions.with_rules(self.rules()),
            );
        }
        mistakes.warnings
    }
}

/// The operators as a tree, with the result first. `shows_growth` is for a view.
pub(crate) fn explain(all: &[Described], shows_growth: bool) -> String {
    let (mut text, mut pending) = (String::new(), Vec::from_iter(all.last().map(|result| (0, result))));
    while let Some((depth, operator)) = pending.pop() {
        let indent = "  ".repeat(depth);
        text += format!("{indent}{} {}", operator.kind, operator.detail).trim_end();
        if let Some(state) = &operator.state {
            let growth = match operator.growth {
                _ if !shows_growth => "",
                Growth::None => " (bounded)",
                Growth::Watermark => " (released by the watermark)",
                Growth::Tables => " (grows with the keys of the source tables)",
                Growth::Unbounded => " (grows without bound)",
            };
            text += &format!("\n{indent}  | state: {state}{growth}");
        }
        text.push('\n');
        let inputs = operator.inputs.iter().rev().filter_map(|id| all.iter().find(|one| one.id == *id));
        pending.extend(inputs.map(|input| (depth + 1, input)));
    }
    text
}

//! Damaged queries are planned or refused, and never cause a panic.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::histories::QUERIES;
use super::simulation::Random;
use super::{CATALOG, FUNCTIONS, PULL};
use crate::ast::Statement;
use crate::parser::parse;
use crate::relational::{Input, Program, Purpose, plan, references};

const EXTREME: [&str; 8] = ["NULL", "0", "-1", "9223372036854775807", "1e308", "''", "*", "ARRAY[]"];

fn words(query: &str) -> Vec<String> {
    let spaced = query.replace('(', " ( ").replace(')', " ) ").replace(',', " , ");
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Replaces some words of a query with an extreme value, with nothing, or with words of another query.
fn mutated(random: &mut Random) -> String {
    let mut pick = |count: usize| random.below(count);
    let mut own = words(QUERIES[pick(QUERIES.len())]);
    for _ in 0..=pick(2) {
        let (other, at) = (words(QUERIES[pick(QUERIES.len())]), pick(own.len()));
        let from = pick(other.len());
        let new = match pick(4) {
            0 => vec![EXTREME[pick(EXTREME.len())].to_owned()],
            1 => vec![own[pick(own.len())].clone()],
            2 => ["(".to_owned()].into_iter().chain(other).chain([")".to_owned()]).collect(),
            _ => other[from..other.len().min(from + 1 + pick(6))].to_vec(),
        };
        let end = own.len().min(at + pick(3));
        own.splice(at..end, new);
    }
    own.join(" ") + ";"
}

#[test]
fn a_mutated_query_is_planned_or_refused() {
    let (mut random, mut planned) = (Random(1), 0);
    for _ in 0..20_000 {
        let text = mutated(&mut random);
        let Ok(parsed) = parse(&text, CATALOG.types(), &BTreeMap::new()) else { continue };
        let Some(Statement::Select(query)) = parsed.first().map(|parsed| &parsed.statement) else { continue };
        let sources = references(query, &CATALOG).into_iter().map(|one| CATALOG.source(&one.name).map(Input::declared));
        let Some(inputs) = sources.collect::<Option<Vec<_>>>() else { continue };
        for purpose in [PULL, Purpose::View] {
            let outcome = catch_unwind(AssertUnwindSafe(|| {
                let plan = plan(query, &inputs, &CATALOG, purpose, &FUNCTIONS).ok()?;
                Program::new(&plan, inputs.len(), &FUNCTIONS, &BTreeMap::new()).ok()
            }));
            planned += usize::from(outcome.unwrap_or_else(|_| panic!("{text}")).is_some());
        }
    }
    assert!(planned > 500, "only {planned} queries have a plan");
}

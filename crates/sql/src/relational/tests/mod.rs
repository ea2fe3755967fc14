//! Tests of plans and operators without a cluster. `compat/queries/views` compares their results with PostgreSQL's.

mod histories;
mod mutations;
mod plans;
mod simulation;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use super::{Input, Plan, Program, Purpose, references};
use crate::ast::Statement;
use crate::catalog::Catalog;
use crate::functions::Registry;
use crate::parser::parse;
use crate::planner::{Planner, Settings};

const SOURCES: &str = "
    CREATE STREAM s (k INT, v INT, ts BIGINT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', TIMESTAMP='ts');
    CREATE STREAM r (k INT, v INT, ts BIGINT) WITH (KAFKA_TOPIC='r', VALUE_FORMAT='JSON', TIMESTAMP='ts');
    CREATE TABLE t (id INT PRIMARY KEY, k INT, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";
const PULL: Purpose = Purpose::Pull { now_ms: 0, has_json: false };

static FUNCTIONS: LazyLock<Registry> = LazyLock::new(|| Registry::standard().unwrap());
static CATALOG: LazyLock<Catalog> = LazyLock::new(|| {
    let (mut catalog, settings) = (Catalog::default(), Settings::default());
    for parsed in parse(SOURCES, &BTreeMap::new(), &BTreeMap::new()).unwrap() {
        let planner = Planner { catalog: &catalog, functions: &FUNCTIONS, settings: &settings, topics: None };
        planner.plan(&parsed, 0).unwrap().apply(&mut catalog).unwrap();
    }
    catalog
});

/// A plan with the names of its inputs.
struct Planned {
    plan: Plan,
    inputs: Vec<String>,
}

impl Planned {
    fn new(query: &str, purpose: Purpose) -> Result<Self, String> {
        let parsed =
            parse(&format!("{query};"), CATALOG.types(), &BTreeMap::new()).map_err(|error| error.to_string())?;
        let Statement::Select(syntax) = &parsed[0].statement else { panic!("{query} is no standard query") };
        let inputs = Vec::from_iter(references(syntax, &CATALOG).into_iter().map(|reference| reference.name));
        let sources = Vec::from_iter(inputs.iter().map(|name| Input::declared(CATALOG.source(name).unwrap())));
        let plan = super::plan(syntax, &sources, &CATALOG, purpose, &FUNCTIONS).map_err(|error| error.to_string())?;
        Ok(Self { plan, inputs })
    }

    fn view(query: &str) -> Self {
        Self::new(query, Purpose::View).unwrap_or_else(|error| panic!("{query}: {error}"))
    }

    fn program(&self) -> Arc<Program> {
        Arc::new(Program::new(&self.plan, self.inputs.len(), &FUNCTIONS, &BTreeMap::new()).unwrap())
    }
}

//! Makes the topology of a query from its [`Step`]s, for `ottla-streams`.
//!
//! Names of nodes, stores and internal topics are those of ksqlDB, so that a query can go on with what it left in them.

mod aggregate;
mod build;
mod early;
mod evaluate;
mod join;
mod log;
mod output;
mod row;
mod serde;
mod source;
mod source_table;
mod stateless;
mod stored_groups;
mod usage;
mod view;

use std::sync::Arc;

use ottla_connect_api::SchemaStore;
use ottla_streams::{AutoOffsetReset, StreamsBuilder, Topology};

pub(crate) use aggregate::AggregateError;
pub(crate) use log::Logger;
pub use log::{Outcome, ProcessingError, ProcessingErrorKind, ProcessingLog};
pub(crate) use output::build_push_for;
pub use output::{Output, OutputRow, build_push};
pub use row::{Key, Row};
pub(crate) use source::{Additions, NO_ROW_TIME, row_time};
pub(crate) use stored_groups::report_volatile_groups;
pub(crate) use usage::used_fields;
pub use view::{View, ViewRow};

use crate::catalog::StatementError;
use crate::functions::Registry;
use crate::planner::{QueryPlan, Settings, Step};

/// What the topology of a query needs beside its steps.
#[derive(Debug, Clone)]
pub struct Environment<'a> {
    /// Functions.
    pub functions: &'a Registry,
    /// Properties.
    pub settings: &'a Settings,
    /// The schema registry, for formats that need one.
    pub schemas: Option<Arc<dyn SchemaStore>>,
    /// Takes what goes wrong with records.
    pub log: Arc<dyn ProcessingLog>,
}

/// Builds the topology of a persistent query. Its task needs a deserialization handler that resumes: the processing log
/// has the error, and the record is skipped.
///
/// # Errors
/// When a step cannot run.
pub fn build(query: &QueryPlan, environment: &Environment<'_>) -> Result<Topology, StatementError> {
    if let Some(view) = query.materialized_view()? {
        return crate::relational::build(view.definition, &view.sources, view.topic, &query.id, environment);
    }
    let streams = StreamsBuilder::new();
    let build = Build {
        environment,
        settings: environment.settings,
        streams: &streams,
        root: &query.steps,
        query: query.id.as_str().into(),
    };
    if build.source_table(query)?.is_none() {
        build.node(&query.steps)?;
    }
    let topology = streams.build().map_err(|error| StatementError::new(error.to_string()))?;
    Ok(topology.emit_all_closed())
}

/// The rows of a persistent query's table, as its stores have them. None for a stream, a materialized view, and a
/// join whose result is in no store.
///
/// # Errors
/// When a step cannot run.
pub fn view(query: &QueryPlan, environment: &Environment<'_>) -> Result<Option<View>, StatementError> {
    if query.is_view() {
        return Ok(None);
    }
    let streams = StreamsBuilder::new();
    let build = Build {
        environment,
        settings: environment.settings,
        streams: &streams,
        root: &query.steps,
        query: query.id.as_str().into(),
    };
    if let Some(view) = build.source_table(query)? {
        return Ok(Some(view));
    }
    Ok(match build.node(&query.steps)? {
        build::Node::Table(table) => table.view,
        build::Node::WindowedTable(table) => table.view,
        _ => None,
    })
}

/// A topology that is being built.
struct Build<'a> {
    environment: &'a Environment<'a>,
    settings: &'a Settings,
    streams: &'a StreamsBuilder,
    /// The last step of the query.
    root: &'a Step,
    query: Arc<str>,
}

impl Build<'_> {
    /// Where sources start that the query has not read yet, if a property says so.
    fn offset_reset(&self) -> Option<AutoOffsetReset> {
        // Sessions set it without the prefix, and precede the server.
        let property =
            self.settings.get("auto.offset.reset").or_else(|| self.settings.get("ksql.streams.auto.offset.reset"));
        match property?.to_lowercase().as_str() {
            "earliest" => Some(AutoOffsetReset::Earliest),
            "latest" => Some(AutoOffsetReset::Latest),
            _ => None,
        }
    }
}

/// The name of a step in the processing log.
fn logger_name(step: &Step) -> String {
    step.name.join(".")
}

//! The server over HTTP, with nodes. `OTTLA_BIN` names the binary; without it that of the same build runs.

#![allow(clippy::unwrap_used)]

mod captured;
mod case;
mod cases;
mod cluster;
mod compare;
mod event_time;
mod expression_rules;
mod field_paths;
mod limits;
mod nulls;
mod outages;
mod policy;
mod queries;
mod registry;
mod requests;
mod results;
mod run;
mod scan_lag;
mod scan_limits;
mod scan_schemas;
mod scans;
mod secured;
mod source_changes;
mod standard_sql;
mod statements;
mod subqueries;
mod support;
mod threads;
mod value_checks;
mod view_serving;
mod view_sources;
mod views;
mod ways;

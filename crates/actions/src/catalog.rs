//! [`ACTIONS`]: the list of all actions.
//!
//! ```text
//!                  ┌── /api/…              endpoints of the console
//!                  ├── forms of its pages
//!   ACTIONS ───────┼── ottla schema …      commands that have no flags of their own
//!                  └── tools of ottla mcp
//! ```

mod action;
mod audit;
mod brokers;
mod command;
mod config_previews;
mod configs;
mod connectors;
mod console;
mod delays;
mod delete_records;
mod doctor;
mod flow;
mod groups;
mod hidden_topics;
mod letters;
mod moves;
mod nodes;
mod partitions;
mod permissions;
mod preview;
mod reassignments;
mod records;
mod schemas;
mod search;
mod security;
mod sink_topics;
mod sql;
mod storage;
mod topic_services;
mod topics;
mod traffic;
mod transactions;
mod uses;

pub use action::{Action, Effect, Need, Server, Work};
#[doc(hidden)]
pub use action::{CHECK_CLUSTER, CHECK_CONNECTOR};
#[doc(hidden)]
pub use audit::{SEARCH_AUDIT_LOG, search_audit_log};
pub use command::command;
#[doc(hidden)]
pub use connectors::{given_secrets, without_secrets};
#[doc(hidden)]
pub use delays::due_times;
#[doc(hidden)]
pub use preview::{OUTDATED, topic_ids};
#[doc(hidden)]
pub use sql::{DESCRIBE_SOURCES, rows, sql_definitions};

/// All actions, by subject.
pub const ACTIONS: &[&[Action]] = &[
    console::ACTIONS,
    brokers::ACTIONS,
    topics::ACTIONS,
    partitions::ACTIONS,
    reassignments::ACTIONS,
    moves::ACTIONS,
    nodes::ACTIONS,
    uses::ACTIONS,
    flow::ACTIONS,
    traffic::ACTIONS,
    records::ACTIONS,
    groups::ACTIONS,
    schemas::ACTIONS,
    connectors::ACTIONS,
    sql::ACTIONS,
    security::ACTIONS,
    audit::ACTIONS,
    transactions::ACTIONS,
    letters::ACTIONS,
    delays::ACTIONS,
    doctor::ACTIONS,
    search::ACTIONS,
];

/// All actions, in the order of the list.
pub fn all() -> impl Iterator<Item = &'static Action> {
    ACTIONS.iter().copied().flatten()
}

/// The action with a name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Action> {
    all().find(|action| action.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_and_addresses_are_unique_and_name_parameters() {
        let (mut names, mut routes) = (BTreeSet::new(), BTreeSet::new());
        for action in all() {
            assert!(names.insert(action.name), "{} is there twice", action.name);
            assert!(action.title.len() < 60 && action.description.ends_with('.'), "{}", action.name);
            assert!(action.route.is_empty() || routes.insert(action.route), "{} is there twice", action.route);
            let known = |name: &str| action.parameters.iter().any(|parameter| parameter.name() == name);
            for word in [action.route, action.command].iter().flat_map(|text| text.split('{').skip(1)) {
                let name = word.split(['}', ':', ',']).next().unwrap();
                assert!(known(name), "{}: there is no parameter {name}", action.name);
            }
            let needed = action.needs.iter().map(|need| need.name).filter(|name| !name.is_empty());
            needed.for_each(|name| assert!(known(name), "{}: there is no parameter {name}", action.name));
            let has_preview = action.preview.is_some();
            assert_eq!(known("plan"), has_preview, "{}", action.name);
            assert!(if has_preview { known("dry_run") } else { !action.requires_plan }, "{}", action.name);
            let is_read = action.effect == Effect::Reads;
            assert!(is_read || !action.route.starts_with("GET"), "{} changes something by a GET", action.name);
            assert!(action.run.is_none() || !action.route.is_empty(), "{} has no address", action.name);
        }
    }
}

//! The properties that all connectors have beside their own, and how the REST interface shows properties.

mod common;
mod parts;
mod shown;
mod sources;
mod transactions;
mod unserved;
mod validate;

use ottla_connect_api::config::ConfigKey;
use ottla_connect_api::connector::Direction;

pub(crate) use common::*;
pub(crate) use parts::{keys_of, others};
pub(crate) use shown::Shown;
pub(crate) use sources::*;
pub use unserved::unserved_of_all;
pub(crate) use unserved::warn_unserved;
pub(crate) use validate::{add_errors, check, describe};

/// The place of a property in a form.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    pub(crate) group: &'static str,
    pub(crate) order: i32,
    pub(crate) width: &'static str,
    pub(crate) title: &'static str,
}

/// A property of all connectors.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Common {
    pub(crate) key: ConfigKey,
    pub(crate) place: Place,
}

/// The properties that all connectors of a direction have beside their own.
#[must_use]
pub fn properties_of_all(direction: Direction) -> Vec<ConfigKey> {
    common(direction).map(|common| common.key).collect()
}

//! [`Plugins`]: the classes of connectors that configurations may name.

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Direction, Plugin};

use super::definitions::CLASS;
use super::fault::Fault;

/// The ending that configurations may leave out.
const ENDING: &str = "Connector";

/// The classes of connectors that configurations may name.
#[derive(Debug, Clone, Copy)]
pub struct Plugins(pub &'static [&'static dyn Plugin]);

impl Default for Plugins {
    /// The built-in connectors, or none without the feature `connectors`.
    fn default() -> Self {
        #[cfg(feature = "connectors")]
        let all = crate::connectors::ALL;
        #[cfg(not(feature = "connectors"))]
        let all: &[&dyn Plugin] = &[];
        Self(all)
    }
}

impl Plugins {
    /// Finds a class by its full name, or by the last part of it with or without `Connector`.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<&'static dyn Plugin> {
        let is_named = |plugin: &&&dyn Plugin| {
            let class = plugin.class();
            let simple = class.rsplit('.').next().unwrap_or_default();
            name == class || name == simple || Some(name) == simple.strip_suffix(ENDING)
        };
        self.0.iter().find(is_named).copied()
    }

    /// The class of a connector's configuration.
    pub(crate) fn of(&self, config: &Config) -> Result<&'static dyn Plugin, Fault> {
        let Some(name) = config.0.get(CLASS.name).map(|name| name.trim()) else {
            return Err(Fault::new(400, "Connector config contains no connector type"));
        };
        self.find(name).ok_or_else(|| {
            let known: Vec<&str> = self.0.iter().map(|plugin| plugin.class()).collect();
            let cause = format!("Unknown connector class {name}. Available connectors are: {}", known.join(", "));
            Fault::new(400, cause)
        })
    }
}

/// The name of the class of a connector's tasks, which Java workers need in the configuration of a task.
pub(crate) fn task_class(plugin: &dyn Plugin) -> String {
    let class = plugin.class();
    format!("{}Task", class.strip_suffix(ENDING).unwrap_or(class))
}

/// The direction in words of the REST interface.
pub(crate) fn direction_name(direction: Direction) -> &'static str {
    match direction {
        Direction::Source => "source",
        Direction::Sink => "sink",
    }
}

//! Rules for a change of configurations that the row of a single property does not express. They apply to changed
//! values only, so that stored values do not block other changes.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::config::describe::describe_group;
use ottla_metadata::config::dynamic::CORDONED_SINCE;
use ottla_metadata::config::{Layers, check_client_metrics, client_metrics};
use ottla_metadata::image::ConfigResourceType;
use ottla_protocol::error_code::ErrorCode;

use crate::decision::{Refusal, View};
use crate::extensions;

/// The properties of a resource before and after a change.
pub(crate) struct ConfigChange<'a> {
    pub(crate) old: &'a BTreeMap<String, String>,
    pub(crate) new: &'a BTreeMap<String, String>,
}

impl ConfigChange<'_> {
    /// Checks a change of a broker.
    pub(crate) fn check_broker(&self, view: &View<'_>) -> Result<(), Refusal> {
        if self.set("cordoned.log.dirs").is_some() && view.image.features.metadata_version() < CORDONED_SINCE {
            return Err(invalid("cordoned.log.dirs requires metadata.version 4.3-IV0 or later".to_owned()));
        }
        extensions::check_change(view, ConfigResourceType::Broker, self.old, self.new)
    }

    /// Checks a change of a group.
    pub(crate) fn check_group(&self, view: &View<'_>) -> Result<(), Refusal> {
        const TAGS: &str = "streams.rack.aware.assignment.tags";
        const DEAD_LETTERS: &str = "errors.deadletterqueue.topic.name";
        let tags = self.checked_list(TAGS)?;
        if BTreeSet::from_iter(&tags).len() < tags.len() {
            return Err(invalid(format!("{TAGS} must not have duplicate elements")));
        }
        if self.set(DEAD_LETTERS).is_some_and(|topic| topic.starts_with("__")) {
            return Err(invalid(format!("{DEAD_LETTERS} must not start with '__'")));
        }
        ["consumer", "share", "streams"].into_iter().try_for_each(|kind| self.check_session(view, kind))
    }

    /// Checks that a new heartbeat interval is below the session timeout. Unlike in Kafka, the timeout may be lowered
    /// before the interval; the coordinator shortens the interval meanwhile.
    fn check_session(&self, view: &View<'_>, kind: &str) -> Result<(), Refusal> {
        let (session, heartbeat) = (format!("{kind}.session.timeout.ms"), format!("{kind}.heartbeat.interval.ms"));
        let is_changed = self.set(&heartbeat).is_some();
        let Some(broker) = view.options.config.as_deref().filter(|_| is_changed) else { return Ok(()) };
        let configs = describe_group(&Layers::of_broker(broker, &view.image.configs), Some(self.new));
        let ms = |name: &str| configs.iter().find(|c| c.row.name == name)?.value.as_ref()?.parse::<i64>().ok();
        if ms(&session) <= ms(&heartbeat) {
            return Err(invalid(format!("{session} must be greater than {heartbeat}")));
        }
        Ok(())
    }

    /// Checks a change of a subscription of client metrics. As in Kafka, a value of the wrong type is INVALID_CONFIG,
    /// and every other error INVALID_REQUEST.
    pub(crate) fn check_client_metrics(&self) -> Result<(), Refusal> {
        for (row, text) in client_metrics::rows().filter_map(|row| Some((row, self.set(row.name)?))) {
            row.parse_type(text).map_err(|e| invalid(e.to_string()))?;
            self.checked_list(row.name)?;
        }
        check_client_metrics(self.new).map_err(|e| Refusal::new(ErrorCode::InvalidRequest, e.to_string()))
    }

    /// The elements of a list that the change sets. None of them may be empty.
    fn checked_list(&self, name: &str) -> Result<Vec<&str>, Refusal> {
        let text = self.set(name).filter(|text| !text.is_empty());
        let elements: Vec<&str> = text.into_iter().flat_map(|text| text.split(',')).map(str::trim).collect();
        if elements.contains(&"") { Err(invalid(format!("{name} must not have empty elements"))) } else { Ok(elements) }
    }

    /// The value that the change sets.
    fn set(&self, name: &str) -> Option<&str> {
        self.new.get(name).filter(|_| self.is_changed(name)).map(|text| text.trim())
    }

    fn is_changed(&self, name: &str) -> bool {
        self.old.get(name) != self.new.get(name)
    }
}

fn invalid(message: String) -> Refusal {
    Refusal::new(ErrorCode::InvalidConfig, message)
}

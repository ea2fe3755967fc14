//! [`Row`]: a property with what the broker needs to know of it. Parsing, validation, DescribeConfigs,
//! IncrementalAlterConfigs and `docs/reference/configuration.md` use only the rows.

use std::ops::Deref;

pub use ottla_config::{ConfigType, Importance, Valid};

/// Where a property can change while the broker runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Not at all: it is read at startup.
    ReadOnly,
    /// For one broker.
    PerBroker,
    /// For one broker or for all.
    ClusterWide,
    /// For a topic or a group.
    PerResource,
}

/// Whether a property has an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Served {
    /// It has, as this test proves on a running broker.
    Yes {
        /// Crate, file and name of the test.
        test: &'static str,
    },
    /// Not yet. Other values than the default are accepted with a warning.
    Warn,
    /// Not yet, and ignoring the property would weaken security, durability or placement. Other values than the default
    /// are refused with this reason.
    Refuse(&'static str),
    /// It would change a feature that is refused itself, so every value is accepted.
    Moot,
    /// Ottla works without it, for this reason. Every valid value is accepted with a warning.
    Unneeded(&'static str),
}

/// A broker property that a topic property falls back to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Synonym {
    /// Name of the broker property.
    pub name: &'static str,
    /// Factor that converts the value to the unit of the topic property.
    pub factor: i64,
}

/// A property with what the broker needs to know of it. It dereferences to the declaration of the property.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Row {
    /// Name, type, default and valid values.
    pub declared: ottla_config::Row,
    /// Where the property can change while the broker runs.
    pub scope: Scope,
    /// Whether the property has an effect.
    pub served: Served,
    /// Hidden from DescribeConfigs and the documentation, as in Kafka.
    pub internal: bool,
    /// For a topic property: the broker properties with its default. The first one that is set applies.
    pub synonyms: &'static [Synonym],
}

impl Deref for Row {
    type Target = ottla_config::Row;

    fn deref(&self) -> &ottla_config::Row {
        &self.declared
    }
}

/// Kafka's properties whose absence has its own meaning in Ottla. Their rows keep Kafka's default, because tools expect
/// it from DescribeConfigs.
const WITHOUT_DEFAULT: [&str; 10] = [
    "broker.session.timeout.ms",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.fetch.timeout.ms",
    "controller.quorum.voters",
    "log.cleaner.dedupe.buffer.size",
    "log.flush.offset.checkpoint.interval.ms",
    "num.io.threads",
    "num.network.threads",
    "num.replica.fetchers",
    "sasl.server.max.receive.size",
];

impl Row {
    /// The value that has the same effect as not setting the property.
    #[doc(hidden)]
    #[must_use]
    pub fn documented_default(&self) -> Option<&'static str> {
        self.default.filter(|_| !WITHOUT_DEFAULT.contains(&self.name))
    }

    /// Whether a text spells the default. An empty text does so for a property without one.
    pub(crate) fn is_default(&self, text: &str) -> bool {
        match self.default {
            Some(default) => self.parse(text).is_ok_and(|value| self.parse(default).ok() == Some(value)),
            None => text.trim().is_empty(),
        }
    }

    /// Whether the value must not be shown.
    #[must_use]
    pub fn is_sensitive(&self) -> bool {
        self.kind == ConfigType::Password || self.name == "super.users"
    }
}

pub(crate) const fn yes(test: &'static str) -> Served {
    Served::Yes { test }
}

pub(crate) const fn same(name: &'static str) -> Synonym {
    Synonym { name, factor: 1 }
}

pub(crate) const fn minutes(name: &'static str) -> Synonym {
    Synonym { name, factor: 60 * 1000 }
}

pub(crate) const fn hours(name: &'static str) -> Synonym {
    Synonym { name, factor: 60 * 60 * 1000 }
}

/// Declares `ROWS`. A row reads
///
/// ```text
///   [#internal] "name": Type = "default"|none where Valid, Importance, Scope,
///       yes("crate::file::test")|Warn|Refuse(SENTENCE)|Moot|Unneeded("reason")[, [synonyms]],
///       "Description.";
/// ```
macro_rules! rows {
    ($($(#$internal:ident)? $name:literal: $kind:ident = $default:tt where $valid:expr, $importance:ident, $scope:ident,
        $served:expr, $([$($synonym:expr),*],)? $doc:literal;)*) => {
        #[allow(unused_imports, reason = "not every table has rows of all kinds")]
        use crate::config::row::{Importance::*, Scope::*, Served::*, Valid::*, hours, minutes, same, yes};

        /// The rows of this file.
        pub(crate) const ROWS: &[crate::config::row::Row] = &[$(crate::config::row::Row {
            declared: ottla_config::Row {
                name: $name,
                kind: crate::config::row::ConfigType::$kind,
                default: rows!(@default $default),
                valid: $valid,
                importance: $importance,
                doc: $doc,
            },
            scope: $scope,
            served: $served,
            internal: rows!(@internal $($internal)?),
            synonyms: &[$($($synonym),*)?],
        },)*];
    };
    (@default none) => { None };
    (@default $default:literal) => { Some($default) };
    (@internal) => { false };
    (@internal internal) => { true };
}
pub(crate) use rows;

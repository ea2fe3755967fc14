//! The table of the properties that all source connectors have.

use ottla_connect_api::config::{ConfigKey, ConfigType, Importance, Valid, key};

use super::{Common, Place};

/// `topic.creation.groups`.
pub(crate) const CREATION_GROUPS: ConfigKey = key(
    "topic.creation.groups",
    ConfigType::List,
    Some(""),
    Valid::Any,
    Importance::Low,
    "Names of topic groups that the worker creates with group-specific properties.",
);
/// `exactly.once.support`.
pub(crate) const EXACTLY_ONCE: ConfigKey = key(
    "exactly.once.support",
    ConfigType::String,
    Some("requested"),
    Valid::OneOf(&["requested", "required"]),
    Importance::Medium,
    "With `required`, the connector is rejected unless it provides exactly-once delivery: the worker must have `exactly.once.source.support=enabled`, and the connector must support it with this configuration.",
);
/// `transaction.boundary`.
pub(crate) const BOUNDARY: ConfigKey = key(
    "transaction.boundary",
    ConfigType::String,
    Some("poll"),
    Valid::OneOf(&["interval", "poll", "connector"]),
    Importance::Medium,
    "When tasks commit transactions with `exactly.once.source.support=enabled`: after each `poll` of the source, after an `interval`, or at boundaries defined by the `connector`.",
);
/// `transaction.boundary.interval.ms`. Without it, the worker's `offset.flush.interval.ms` counts.
pub(crate) const BOUNDARY_INTERVAL: ConfigKey = key(
    "transaction.boundary.interval.ms",
    ConfigType::Long,
    Some(""),
    Valid::AtLeast(0),
    Importance::Low,
    "The interval between commits with `transaction.boundary=interval`, in milliseconds. Defaults to the worker's `offset.flush.interval.ms`.",
);
/// `offsets.storage.topic`.
pub(crate) const OFFSETS_TOPIC: ConfigKey = key(
    "offsets.storage.topic",
    ConfigType::String,
    Some(""),
    Valid::NotEmpty,
    Importance::Low,
    "A dedicated offsets topic for this connector, in the cluster that receives its records. Offsets not found there are read from the worker's topic. Ignored by standalone workers.",
);
/// Have no default, unlike others whose default is an empty text.
pub(super) const WITHOUT_DEFAULT: [&str; 2] = [BOUNDARY_INTERVAL.name, OFFSETS_TOPIC.name];

/// Those of source connectors.
pub(super) const SOURCE: &[Common] = &[
    Common {
        key: CREATION_GROUPS,
        place: Place { group: "Topic Creation", order: 1, width: "LONG", title: "Topic Creation Groups" },
    },
    Common {
        key: EXACTLY_ONCE,
        place: Place { group: "Exactly Once Support", order: 2, width: "SHORT", title: "Exactly once support" },
    },
    Common {
        key: BOUNDARY,
        place: Place { group: "Exactly Once Support", order: 3, width: "SHORT", title: "Transaction Boundary" },
    },
    Common {
        key: BOUNDARY_INTERVAL,
        place: Place {
            group: "Exactly Once Support",
            order: 4,
            width: "SHORT",
            title: "Transaction boundary interval",
        },
    },
    Common {
        key: OFFSETS_TOPIC,
        place: Place { group: "offsets.topic", order: 1, width: "LONG", title: "Offsets topic" },
    },
];

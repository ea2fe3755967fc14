//! The table of the properties that all connectors have.

use ottla_connect_api::config::{ConfigKey, ConfigType, Importance, Valid, key};
use ottla_connect_api::connector::Direction;

use super::sources::SOURCE;
use super::{Common, Place};

/// `name`.
pub(crate) const NAME: ConfigKey = key(
    "name",
    ConfigType::String,
    None,
    Valid::NotEmpty,
    Importance::High,
    "The name of the connector. It must be unique within the cluster.",
);
/// `connector.class`.
pub(crate) const CLASS: ConfigKey = key(
    "connector.class",
    ConfigType::String,
    None,
    Valid::NotEmpty,
    Importance::High,
    "The connector class: the fully qualified name, or the simple name with or without `Connector`.",
);
/// `tasks.max`.
pub(crate) const TASKS_MAX: ConfigKey = key(
    "tasks.max",
    ConfigType::Int,
    Some("1"),
    Valid::AtLeast(1),
    Importance::High,
    "The maximum number of tasks for the connector.",
);
/// `tasks.max.enforce`.
pub(crate) const TASKS_MAX_ENFORCE: ConfigKey = key(
    "tasks.max.enforce",
    ConfigType::Boolean,
    Some("true"),
    Valid::Any,
    Importance::Low,
    "Whether a connector fails if it generates more tasks than `tasks.max`.",
);
/// `key.converter`.
pub(crate) const KEY_CONVERTER: ConfigKey = key(
    "key.converter",
    ConfigType::Class,
    Some(""),
    Valid::Any,
    Importance::Low,
    "The class that converts keys between Connect data and serialized bytes. Defaults to the worker's converter.",
);
/// `value.converter`.
pub(crate) const VALUE_CONVERTER: ConfigKey = key(
    "value.converter",
    ConfigType::Class,
    Some(""),
    Valid::Any,
    Importance::Low,
    "The class that converts values between Connect data and serialized bytes. Defaults to the worker's converter.",
);
/// `header.converter`.
pub(crate) const HEADER_CONVERTER: ConfigKey = key(
    "header.converter",
    ConfigType::Class,
    Some(""),
    Valid::Any,
    Importance::Low,
    "The class that converts headers between Connect data and serialized bytes. Defaults to the worker's converter.",
);
/// `transforms`.
pub(crate) const TRANSFORMS: ConfigKey = key(
    "transforms",
    ConfigType::List,
    Some(""),
    Valid::Any,
    Importance::Low,
    "Aliases of the transformations, in the order in which they are applied.",
);
/// `predicates`.
pub(crate) const PREDICATES: ConfigKey = key(
    "predicates",
    ConfigType::List,
    Some(""),
    Valid::Any,
    Importance::Low,
    "Aliases of the predicates that transformations use.",
);
/// `config.action.reload`.
pub(crate) const RELOAD: ConfigKey = key(
    "config.action.reload",
    ConfigType::String,
    Some("restart"),
    Valid::OneOf(&["none", "restart"]),
    Importance::Low,
    "The action to take when a config provider value expires. Values from files, directories and environment variables never expire.",
);
/// `errors.retry.timeout`.
pub(crate) const RETRY_TIMEOUT: ConfigKey = key(
    "errors.retry.timeout",
    ConfigType::Long,
    Some("0"),
    Valid::AtLeast(-1),
    Importance::Medium,
    "How long a conversion is retried while the schema registry is unavailable, in milliseconds; -1 for no limit.",
);
/// `errors.retry.delay.max.ms`.
pub(crate) const RETRY_DELAY_MAX: ConfigKey = key(
    "errors.retry.delay.max.ms",
    ConfigType::Long,
    Some("60000"),
    Valid::AtLeast(1),
    Importance::Medium,
    "The maximum delay between retries, in milliseconds.",
);
/// `errors.tolerance`.
pub(crate) const TOLERANCE: ConfigKey = key(
    "errors.tolerance",
    ConfigType::String,
    Some("none"),
    Valid::OneOf(&["none", "all"]),
    Importance::Medium,
    "With `none`, a record that cannot be processed fails the task. With `all`, the task skips it.",
);
/// `errors.log.enable`.
pub(crate) const LOG_ERRORS: ConfigKey = key(
    "errors.log.enable",
    ConfigType::Boolean,
    Some("false"),
    Valid::Any,
    Importance::Medium,
    "Whether skipped records are logged.",
);
/// `errors.log.include.messages`.
pub(crate) const LOG_MESSAGES: ConfigKey = key(
    "errors.log.include.messages",
    ConfigType::Boolean,
    Some("false"),
    Valid::Any,
    Importance::Medium,
    "Whether log messages about skipped records include the origin of the record.",
);
/// `topics`.
pub(crate) const TOPICS: ConfigKey =
    key("topics", ConfigType::List, Some(""), Valid::Any, Importance::High, "The topics to read.");
/// `topics.regex`.
pub(crate) const TOPICS_REGEX: ConfigKey = key(
    "topics.regex",
    ConfigType::String,
    Some(""),
    Valid::Regex,
    Importance::High,
    "A regular expression for the topics to read. It must match the entire topic name.",
);
/// `errors.deadletterqueue.topic.name`.
pub(crate) const DEAD_LETTERS: ConfigKey = key(
    "errors.deadletterqueue.topic.name",
    ConfigType::String,
    Some(""),
    Valid::Any,
    Importance::Medium,
    "The topic to which skipped records are written unchanged.",
);
/// `errors.deadletterqueue.topic.replication.factor`.
pub(crate) const DEAD_LETTERS_REPLICAS: ConfigKey = key(
    "errors.deadletterqueue.topic.replication.factor",
    ConfigType::Short,
    Some("3"),
    Valid::Any,
    Importance::Medium,
    "Replication factor of the dead letter queue when the worker creates it.",
);
/// `errors.deadletterqueue.context.headers.enable`.
pub(crate) const DEAD_LETTERS_HEADERS: ConfigKey = key(
    "errors.deadletterqueue.context.headers.enable",
    ConfigType::Boolean,
    Some("false"),
    Valid::Any,
    Importance::Medium,
    "Whether dead letter queue records include headers that describe the error and the origin of the record.",
);
/// `ottla.task.restart.enable`.
pub(crate) const RESTART: ConfigKey = key(
    "ottla.task.restart.enable",
    ConfigType::Boolean,
    Some("true"),
    Valid::Any,
    Importance::Medium,
    "Whether the worker restarts the connector and its tasks after transient errors, such as lost connections. (Specific to Ottla.)",
);
/// `ottla.task.restart.delay.ms`.
pub(crate) const RESTART_DELAY: ConfigKey = key(
    "ottla.task.restart.delay.ms",
    ConfigType::Long,
    Some("5000"),
    Valid::AtLeast(100),
    Importance::Low,
    "The delay before the first restart, in milliseconds. It doubles with each restart. (Specific to Ottla.)",
);
/// `ottla.task.restart.delay.max.ms`.
pub(crate) const RESTART_DELAY_MAX: ConfigKey = key(
    "ottla.task.restart.delay.max.ms",
    ConfigType::Long,
    Some("300000"),
    Valid::AtLeast(100),
    Importance::Low,
    "The maximum delay before a restart, in milliseconds. A run that lasts longer than this resets the delay. (Specific to Ottla.)",
);
/// `ottla.task.stall.timeout.ms`.
pub(crate) const STALL_TIMEOUT: ConfigKey = key(
    "ottla.task.stall.timeout.ms",
    ConfigType::Long,
    Some("60000"),
    Valid::AtLeast(0),
    Importance::Low,
    "How long a task may retry without progress before its state is FAILED, in milliseconds. A write that has not returned gets five times as long; a query is then reported as slow, and stays RUNNING. The task keeps trying. 0 disables the check. (Specific to Ottla.)",
);
/// Those of every connector.
const ALL: &[Common] = &[
    Common { key: NAME, place: Place { group: "Common", order: 1, width: "MEDIUM", title: "Connector name" } },
    Common { key: CLASS, place: Place { group: "Common", order: 2, width: "LONG", title: "Connector class" } },
    Common { key: TASKS_MAX, place: Place { group: "Common", order: 4, width: "SHORT", title: "Tasks max" } },
    Common {
        key: TASKS_MAX_ENFORCE,
        place: Place { group: "Common", order: 5, width: "SHORT", title: "Enforce tasks max" },
    },
    Common {
        key: KEY_CONVERTER,
        place: Place { group: "Common", order: 6, width: "SHORT", title: "Key converter class" },
    },
    Common {
        key: VALUE_CONVERTER,
        place: Place { group: "Common", order: 8, width: "SHORT", title: "Value converter class" },
    },
    Common {
        key: HEADER_CONVERTER,
        place: Place { group: "Common", order: 10, width: "SHORT", title: "Header converter class" },
    },
    Common { key: TRANSFORMS, place: Place { group: "Transforms", order: 12, width: "LONG", title: "Transforms" } },
    Common { key: PREDICATES, place: Place { group: "Predicates", order: 13, width: "LONG", title: "Predicates" } },
    Common { key: RELOAD, place: Place { group: "Common", order: 14, width: "MEDIUM", title: "Reload Action" } },
    Common {
        key: RETRY_TIMEOUT,
        place: Place { group: "Error Handling", order: 1, width: "MEDIUM", title: "Retry Timeout for Errors" },
    },
    Common {
        key: RETRY_DELAY_MAX,
        place: Place {
            group: "Error Handling",
            order: 2,
            width: "MEDIUM",
            title: "Maximum Delay Between Retries for Errors",
        },
    },
    Common {
        key: TOLERANCE,
        place: Place { group: "Error Handling", order: 3, width: "SHORT", title: "Error Tolerance" },
    },
    Common { key: LOG_ERRORS, place: Place { group: "Error Handling", order: 4, width: "SHORT", title: "Log Errors" } },
    Common {
        key: LOG_MESSAGES,
        place: Place { group: "Error Handling", order: 5, width: "SHORT", title: "Log Error Details" },
    },
    Common {
        key: RESTART,
        place: Place { group: "Restarts", order: 1, width: "SHORT", title: "Restart After Errors" },
    },
    Common { key: RESTART_DELAY, place: Place { group: "Restarts", order: 2, width: "MEDIUM", title: "First Delay" } },
    Common {
        key: RESTART_DELAY_MAX,
        place: Place { group: "Restarts", order: 3, width: "MEDIUM", title: "Maximum Delay" },
    },
    Common {
        key: STALL_TIMEOUT,
        place: Place { group: "Restarts", order: 4, width: "MEDIUM", title: "Stall Timeout" },
    },
];
/// Those of sink connectors.
const SINK: &[Common] = &[
    Common { key: TOPICS, place: Place { group: "Common", order: 4, width: "LONG", title: "Topics" } },
    Common { key: TOPICS_REGEX, place: Place { group: "Common", order: 4, width: "LONG", title: "Topics regex" } },
    Common {
        key: DEAD_LETTERS,
        place: Place { group: "Error Handling", order: 6, width: "MEDIUM", title: "Dead Letter Queue Topic Name" },
    },
    Common {
        key: DEAD_LETTERS_REPLICAS,
        place: Place {
            group: "Error Handling",
            order: 7,
            width: "MEDIUM",
            title: "Dead Letter Queue Topic Replication Factor",
        },
    },
    Common {
        key: DEAD_LETTERS_HEADERS,
        place: Place { group: "Error Handling", order: 8, width: "MEDIUM", title: "Enable Error Context Headers" },
    },
];

/// The properties of all connectors of a direction.
pub(crate) fn common(direction: Direction) -> impl Iterator<Item = &'static Common> {
    let others = match direction {
        Direction::Source => SOURCE,
        Direction::Sink => SINK,
    };
    ALL.iter().chain(others)
}

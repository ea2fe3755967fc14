//! Configuration: one row per property. Parsing, validation and documentation use the rows.
//!
//! ```text
//!   file, environment, --set ──> settings ──> BrokerConfig (checked, typed)           rows: broker/*.rs, topic.rs, group.rs
//!   metadata image ──> overrides of topics and brokers ─┐                                │
//!   settings ───────────────────────────────────────────┴──> TopicConfig, describe  <────┤
//!   IncrementalAlterConfigs ──> alter ──> ConfigRecord                              <────┤
//!   docs/reference/configuration.md                                                 <────┘
//! ```
//!
//! | module | what it is |
//! |---|---|
//! | [`row`] | a property with what the broker needs to know of it |
//! | [`broker`], [`topic`], [`group`], [`client_metrics`] | the rows |
//! | [`value`] | conditions of single properties |
//! | [`properties`], [`settings`] | parses a properties file; collects values from all sources with their origins |
//! | `defaults` | defaults that give way to the operator's settings |
//! | [`listeners`], [`broker_config`] | the typed static configuration; `checks` and `http_checks` have the rules between properties |
//! | `failover` | the time limits that follow from `ottla.failover.timeout.ms` |
//! | [`of_listener`] | properties with the prefix of a listener |
//! | [`document`] | `docs/reference/configuration.md` |
//! | [`dynamic`], [`broker_change`] | the typed dynamic configuration of a broker; the check of its changes |
//! | `effective` | the settings of each listener, from the file and the stored properties |
//! | `migration` | the check of stored properties before a node replaces Apache Kafka |
//! | [`group_change`] | the check of changed group properties |
//! | [`remote_storage`] | rules between the remote storage properties of a topic |
//! | [`schema_validation`] | which records of a topic need a registered schema |
//! | [`layers`] | the sources of a value, strongest first |
//! | [`topic_config`], [`alter`], [`describe`] | the typed properties of a topic; IncrementalAlterConfigs; DescribeConfigs |

pub mod alter;
pub mod broker;
pub mod broker_change;
pub mod broker_config;
mod checks;
pub mod client_metrics;
pub mod day_window;
mod defaults;
pub mod describe;
pub mod document;
pub mod dynamic;
#[doc(hidden)]
pub mod effective;
mod environment;
#[doc(hidden)]
pub mod extensions;
#[doc(hidden)]
pub mod failover;
pub mod group;
pub mod group_change;
mod http_checks;
pub mod layers;
#[doc(hidden)]
pub mod link;
pub mod listeners;
#[doc(hidden)]
pub mod migration;
pub mod of_listener;
#[doc(hidden)]
pub mod policy;
mod quorum;
mod reader;
mod refusals;
pub mod remote_storage;
mod removed;
#[doc(hidden)]
pub mod replication_defaults;
pub mod roles;
pub mod row;
pub mod schema_validation;
pub mod settings;
pub mod share_offset_reset;
#[doc(hidden)]
pub mod stored;
pub mod suggest;
pub mod topic;
pub mod topic_config;
pub mod value;
#[doc(hidden)]
pub mod warning;

pub use broker_config::{BrokerConfig, BrokerConfigError};
pub use client_metrics::{ClientMetricsError, check_client_metrics};
pub use dynamic::DynamicBrokerConfig;
pub use group_change::{GroupConfigError, check_group_configs};
pub use layers::{ConfigSource, Layers};
pub use ottla_config::java_properties as properties;
pub use remote_storage::{RemoteStorageConfigError, check_remote_storage};
pub use roles::Roles;
pub use schema_validation::{SchemaValidation, SchemaValidationError, SubjectNaming, check_schema_validation};
pub use settings::Settings;
pub use share_offset_reset::ShareOffsetReset;
pub use topic_config::{TopicConfig, TopicConfigError, check_topic_configs};

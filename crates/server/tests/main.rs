//! The `ottla` binary as a process. One binary for all of them: each further one costs seconds to link.

#[path = "support/by_hand.rs"]
mod by_hand;
#[path = "support/compacting.rs"]
mod compacting;
#[path = "support/internal_records.rs"]
mod internal_records;
#[path = "support/kafka.rs"]
mod kafka;
#[path = "support/kdc.rs"]
mod kdc;
mod large_changes;
#[path = "support/logs.rs"]
mod logs;
#[path = "support/machines.rs"]
mod machines;
#[path = "support/moves.rs"]
mod moving;
#[path = "support/secured.rs"]
mod secured;
mod support;

mod applications;
mod apply;
mod audit;
mod authorizer_kafka;
mod auto_join;
mod backup;
mod client_crate;
mod client_observability;
mod closed_pipes;
mod cluster;
mod cluster_tools_peer;
mod command_line;
mod compaction_kafka;
mod concurrent_consumers;
mod config_effects;
mod config_providers;
mod console;
mod console_actions;
mod console_clusters;
mod console_guards;
mod console_header;
mod console_pages;
mod console_peers;
mod console_traffic;
mod console_views;
mod consumer_protocol;
mod container;
mod controller_fails_to_stop;
mod csv_files;
mod damaged_records;
mod degraded;
mod delay;
mod delegation_tokens_kafka;
#[cfg(all(feature = "connect", feature = "sql"))]
mod demo;
mod dev;
mod disaster_recovery;
#[cfg(all(feature = "connect", feature = "rest-proxy", feature = "sql"))]
#[cfg(feature = "connect")]
mod embedded_connect;
mod examples;
mod failing_calls;
mod first_start;
mod first_steps;
mod full_device;
mod get;
mod group_explain;
mod group_lag;
mod guides;
mod http_access;
mod import;
mod kafka_exclusion;
mod kafka_groups_peer;
mod kafka_tools;
mod kafka_tools_peer;
mod link;
mod log_directories;
mod log_dump;
mod log_dump_kafka;
mod log_info;
mod log_verify;
mod look_up;
mod lost_nodes;
mod maintenance;
mod many_partitions;
mod mcp;
mod migrate;
mod mirror_topics;
mod missing_data;
mod moves;
mod multiplied;
mod offline_coordinator;
mod one_cluster;
mod operator;
mod overdue_markers;
mod permissions;
#[cfg(feature = "sql")]
mod policies;
mod previews;
mod profiles;
mod quantities;
mod readers;
mod readiness;
mod records;
mod redrive;
mod refusals;
mod repeated_batches;
mod rotation;
mod saved_records;
mod schema_rules;
mod searches;
mod sql_command;
mod start_and_stop;
mod stored_plugins_kafka;
mod successful_responses;
mod transaction_versions;
mod transactions;

//! Tests of a broker in this process, with real sockets and logs and a constructed metadata image. One binary for all
//! modules, because each binary takes seconds to link.

mod support;

mod admin;
mod api_support;
mod authorized_operations;
mod auto_creation;
mod closed_clients;
mod cold_fetch;
mod consumer_groups;
mod controller_listener;
mod controller_only;
mod damaged_records;
mod deleted_topics;
mod disk_full;
mod distant_coordinator;
mod elections;
mod envelope;
mod errors_counted;
mod failed_directories;
mod features_without_support;
mod former_leader;
mod group_commit;
mod groups;
mod half_a_frame;
mod hostile_bytes;
mod idle_partitions;
mod limits;
mod lost_coordinators;
mod metrics;
mod offline_replicas;
mod offsets_after_an_election;
mod pauses;
mod permissions;
mod refused_batches;
mod registered_schemas;
mod remote_log;
mod remote_log_survives;
mod remote_lookups;
mod repeated_batches;
mod replica_fetcher;
mod replication;
mod requests_in_order;
mod second_follower;
mod share_groups;
mod slow_consumer;
#[cfg(debug_assertions)]
mod slow_directories;
mod streams_groups;
mod telemetry;
mod topic_ids_of_a_session;
mod waiting_while_sending;
mod wake_ups;

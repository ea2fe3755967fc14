//! Logs on the real file system. One binary for all of them: each further one costs seconds to link.

mod support;

mod cached_reads;
mod checkpoint_writes;
mod compacted_once;
mod compaction;
mod concurrent_appends;
mod create_logs;
mod damage;
mod directory_lock;
mod flush_behind;
mod found_twice;
mod inspect_verify;
mod inventory;
mod kafka_reads;
mod legacy_sets;
mod local_retention;
mod log_manager;
mod lookup_by_time;
mod mirror;
mod moves;
mod producers;
mod recovery;
mod retention;
mod rolling;
mod segment_border;
mod sim_cached_reads;
mod sim_create;
mod sim_verified_reads;
mod transactions;
mod truncation;

//! Fixed plans for the simulator: whole nodes under one kind of fault each, with expectations that the laws of a
//! generated run do not have, such as a time limit or the result of a repair. Each file describes its faults.
//!
//! `cargo xtask sim cluster SEED` repeats a run.
#![cfg(debug_assertions)]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "sim_cluster"]
mod plans {
    mod apply;
    mod balance;
    mod calm;
    mod clocks;
    mod config;
    mod controllers;
    mod damage;
    mod degraded;
    mod delay;
    mod disk_margin;
    mod disks;
    mod failing_calls;
    mod failover;
    mod former_coordinators;
    mod former_leaders;
    mod full_disks;
    mod late_proposals;
    mod letter_case;
    mod link;
    mod link_source;
    mod lost_ranges;
    mod lost_voters;
    mod mirror_topics;
    mod mismatches;
    mod nodes;
    mod pipelined;
    mod planted;
    mod policies;
    mod power;
    mod repair;
    mod replay;
    mod rolling;
    mod scripted_voter;
    mod scrubbing;
    mod share_retries;
    mod shares;
    mod sql_disks;
    mod sql_replacements;
    mod support;
    mod tiered_deletions;
    mod tiered_elections;
    mod tiered_losses;
    mod timeouts;
    mod traffic;
    mod unreadable;
    mod unreplicated;
    mod zones;

    use std::cell::Cell;
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;
    use std::time::Duration;

    use ottla_admin::doctor::{checks, collect};
    use ottla_client::admin::{ConfigChange, ConfigResource, ElectionType, NewTopic, OffsetSpec};
    use ottla_client::cluster::PartitionView;
    use ottla_client::connection::{Address, Connection, ConnectionOptions};
    use ottla_client::{Admin, Error, ErrorCode, OffsetAndMetadata, TopicPartition, Uuid};
    use ottla_client::{Consumer, Producer, ProducerRecord, ShareConsumer};
    use ottla_env::polling::Polling;
    use ottla_env::sim::{DiskFaults, Host, Link, host, note};
    use ottla_env::time::{self, Instant};
    use ottla_env::{fs, random, task};
    use ottla_metadata::topic_name::REMOTE_LOG_METADATA;
    use ottla_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
    use ottla_protocol::record_batch;
    use ottla_simulator::script::*;
    use parking_lot::Mutex;

    use self::damage::files::{self, Damage};
    use self::damage::history::{EVENTS, TABLE};
    use self::damage::{Stop, Trial};
    use self::nodes::{Leadership, Produced};
    use self::support::{consumer, *};
}

//! The properties of consumer, share and streams groups (KIP-848, KIP-932, KIP-1071).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::config::broker;
use crate::config::row::{Row, rows};
use crate::config::value::SHARE_OFFSET_RESET;

static BY_NAME: LazyLock<BTreeMap<&'static str, &'static Row>> =
    LazyLock::new(|| ROWS.iter().map(|row| (row.name, row)).collect());

/// The row of a group property.
#[must_use]
pub fn row(name: &str) -> Option<&'static Row> {
    BY_NAME.get(name).copied()
}

/// All rows, ascending by name.
pub fn rows() -> impl Iterator<Item = &'static Row> {
    BY_NAME.values().copied()
}

pub(super) const STREAMS_ASSIGNOR: &str = "streams.assignor.name";

/// The broker property that has the default of a group property.
pub(super) fn broker_row(name: &str) -> Option<&'static Row> {
    match name {
        STREAMS_ASSIGNOR => broker::row("group.streams.assignors"),
        name => broker::row(&format!("group.{name}")).or_else(|| broker::row(name)),
    }
}

rows! {
    "consumer.session.timeout.ms": Int = "45000" where AtLeast(1), Medium, PerResource,
        yes("broker::consumer_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Session timeout of members.";
    "consumer.heartbeat.interval.ms": Int = "5000" where AtLeast(1), Medium, PerResource,
        yes("broker::consumer_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Heartbeat interval of members. It must be below the session timeout; if that is later lowered to this value or less, a third of the timeout applies.";
    "consumer.assignment.interval.ms": Int = "1000" where AtLeast(0), Medium, PerResource,
        yes("broker::consumer_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Minimum time between assignments.";
    #internal "consumer.assignor.offload.enable": Boolean = "true" where Any, Medium, PerResource,
        Warn,
        "Whether assignments are computed off the coordinator's thread.";
    "share.session.timeout.ms": Int = "45000" where AtLeast(1), Medium, PerResource,
        yes("broker::share_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Session timeout of members.";
    "share.heartbeat.interval.ms": Int = "5000" where AtLeast(1), Medium, PerResource,
        yes("broker::share_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Heartbeat interval of members. It must be below the session timeout; if that is later lowered to this value or less, a third of the timeout applies.";
    "share.assignment.interval.ms": Int = "1000" where AtLeast(0), Medium, PerResource,
        yes("broker::share_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Minimum time between assignments.";
    #internal "share.assignor.offload.enable": Boolean = "true" where Any, Medium, PerResource,
        Warn,
        "Whether assignments are computed off the coordinator's thread.";
    "share.record.lock.duration.ms": Int = "30000" where AtLeast(1000), Medium, PerResource,
        yes("broker::share_groups::a_group_has_limits_within_the_bounds_of_the_broker"),
        "Time for a member to acknowledge an acquired record.";
    "share.delivery.count.limit": Int = "5" where AtLeast(2), Medium, PerResource,
        yes("broker::share_groups::a_group_has_limits_within_the_bounds_of_the_broker"),
        "Maximum number of deliveries of a record.";
    "share.partition.max.record.locks": Int = "2000" where AtLeast(100), Medium, PerResource,
        yes("broker::share_groups::a_group_has_limits_within_the_bounds_of_the_broker"),
        "Maximum number of acquired records of a partition.";
    "share.auto.offset.reset": String = "latest" where SHARE_OFFSET_RESET, Medium, PerResource,
        yes("broker::share_groups::a_group_starts_where_its_settings_say"),
        "Start offset of a share group on a new partition.";
    "share.isolation.level": String = "read_uncommitted" where ExactlyOneOf(&["read_committed", "read_uncommitted"]), Medium, PerResource,
        yes("broker::share_groups::aborted_records_are_not_delivered_to_a_group_that_reads_committed_ones"),
        "Whether records of open and aborted transactions are delivered.";
    "share.renew.acknowledge.enable": Boolean = "true" where Any, Medium, PerResource,
        yes("broker::share_groups::locks_can_be_renewed_unless_the_group_forbids_it"),
        "Whether a member can extend its lock on a record.";
    "streams.session.timeout.ms": Int = "45000" where AtLeast(1), Medium, PerResource,
        yes("broker::streams_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Session timeout of members.";
    "streams.heartbeat.interval.ms": Int = "5000" where AtLeast(1), Medium, PerResource,
        yes("broker::streams_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Heartbeat interval of members. It must be below the session timeout; if that is later lowered to this value or less, a third of the timeout applies.";
    "streams.initial.rebalance.delay.ms": Int = "3000" where AtLeast(0), Medium, PerResource,
        yes("broker::streams_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Delay before the first rebalance of a new group.";
    "streams.assignment.interval.ms": Int = "1000" where AtLeast(0), Medium, PerResource,
        yes("broker::streams_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Minimum time between assignments.";
    #internal "streams.assignor.offload.enable": Boolean = "true" where Any, Medium, PerResource,
        Warn,
        "Whether tasks are assigned off the coordinator's thread.";
    "streams.assignor.name": String = none where ExactlyOneOf(&["sticky"]), Medium, PerResource,
        yes("broker::streams_groups::members_get_the_settings_of_the_broker"),
        "Task assignor. Defaults to the broker's first assignor.";
    "streams.num.standby.replicas": Int = "0" where AtLeast(0), Medium, PerResource,
        yes("broker::streams_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Number of standby replicas of each stateful task.";
    #internal "streams.num.warmup.replicas": Int = "2" where AtLeast(0), Medium, PerResource,
        Warn,
        "Maximum number of concurrent warm-up replicas.";
    #internal "streams.acceptable.recovery.lag": Long = "10000" where AtLeast(0), Medium, PerResource,
        yes("broker::streams_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Maximum lag, in records, at which a replica is considered caught up.";
    #internal "streams.task.offset.interval.ms": Int = "60000" where AtLeast(1), Medium, PerResource,
        yes("broker::streams_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Interval at which members report the offsets of their tasks.";
    "streams.rack.aware.assignment.tags": List = "" where Any, Low, PerResource,
        yes("broker::streams_groups::a_group_has_settings_within_the_bounds_of_the_broker"),
        "Client tags that standby replicas are distributed over.";
    "ottla.group.reconnect.ms": Int = none where AtLeast(-1), Medium, PerResource,
        yes("server::config_effects::group_reconnect"),
        "Grace period for a member's next heartbeat after its connection closes; -1 for the full session timeout. If it is not set, the broker's property applies.";
    "ottla.retry.backoff.ms": Int = "0" where AtLeast(0), Medium, PerResource,
        yes("server::config_effects::share_retry_backoff"),
        "Time before a share group redelivers a released or timed-out record, doubled after each delivery; 0 for none.";
    "ottla.retry.backoff.max.ms": Int = "900000" where AtLeast(1), Medium, PerResource,
        yes("server::config_effects::share_retry_backoff"),
        "Limit up to which the retry backoff doubles. It does not shorten the first backoff.";
    "ottla.record.max.age.ms": Long = "-1" where AtLeast(-1), Medium, PerResource,
        yes("server::config_effects::share_expiration"),
        "Age, by its timestamp, at which a record expires for a share group; -1 or 0 for no limit.";
    "ottla.record.expiry.header.enable": Boolean = "false" where Any, Medium, PerResource,
        yes("server::config_effects::share_expiration"),
        "Whether a record expires for a share group at the time in its `ottla-expires-at` header.";
    "ottla.deadletterqueue.copy.headers.enable": Boolean = none where Any, Medium, PerResource,
        yes("server::config_effects::dead_letter_headers"),
        "Whether dead letters include the original headers. By default, only copied records of groups with a backoff or expiration do.";
    "errors.deadletterqueue.topic.name": String = "" where Any, Medium, PerResource,
        yes("server::config_effects::dead_letter_topics"),
        "Dead-letter topic of a share group; empty for none.";
    "errors.deadletterqueue.copy.record.enable": Boolean = "false" where Any, Medium, PerResource,
        yes("server::config_effects::dead_letter_topics"),
        "Whether dead-letter records include the original key and value.";
}

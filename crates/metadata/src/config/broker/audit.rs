//! The audit log of a node. Apache Kafka does not have these properties.

use crate::config::row::rows;

rows! {
    "ottla.audit.log.enable": Boolean = "true" where Any, Medium, ReadOnly,
        yes("server::audit::a_node_without_an_audit_log_is_reported"),
        "Whether the node records administrative changes, logins and denials.";
    "ottla.audit.log.dir": String = none where Any, Medium, ReadOnly,
        yes("server::audit::the_log_stays_within_its_size_limit"),
        "Directory for the audit log. Each node needs its own. Default: the metadata log directory.";
    "ottla.audit.log.max.bytes": Long = "268435456" where AtLeast(1_048_576), Medium, ReadOnly,
        yes("server::audit::the_log_stays_within_its_size_limit"),
        "Maximum disk space for the audit log, in bytes. A fifth is reserved for changes that took effect.";
}

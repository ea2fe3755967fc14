//! A command acts on one cluster.

//! The offsets of a commit, and the work that produces them before a rebalance.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;

use super::record::OffsetAndMetadata;
use crate::TopicPartition;

/// Offsets by partition, for a commit.
pub(super) type Offsets = BTreeMap<TopicPartition, OffsetAndMetadata>;
/// The work of the application before revoked partitions move.
pub(super) type Flush = Pin<Box<dyn Future<Output = Offsets> + Send>>;

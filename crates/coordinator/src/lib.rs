//! Coordination of groups and transactions as pure state machines over coordinator records.
//!
//! ```text
//!   request, now ──> Coordinator ──> Effect::Write { records } ──> the driver appends them to the coordinator's topic
//!                     │   ^    └───> Effect::Reply               └──> written(offset | code), committed(high watermark)
//!                     v   └── replay(key, value): a log that is loaded
//!               CoordinatorShard: GroupShard, ShareShard, TransactionShard
//! ```
//!
//! | module | what it is |
//! |---|---|
//! | [`runtime`] | [`Coordinator`]: drives one shard; common to all coordinators, as are the next four |
//! | [`shard`] | [`CoordinatorShard`]: what a kind of coordinator implements |
//! | `write_queue` | uncommitted writes, and the responses that wait for them |
//! | `timeline` | a value with its committed and its latest version |
//! | `timer` | deadlines by key |
//! | [`group`] | consumer groups; [`GroupShard`] has all groups of one partition of `__consumer_offsets` |
//! | [`share`] | share partitions; `ShareShard` has all of one partition of `__share_group_state` |
//! | [`transaction`] | transactional ids; `TransactionShard` has all of one partition of `__transaction_state` |
//!
//! The crate has no clock, random source, file, socket, task or lock. Callers pass the time as [`Now`] and random bytes
//! in a request. The broker's handlers check topics against the metadata image. `docs/develop/design/coordinators.md`
//! describes the design.

pub mod group;
pub mod record;
pub mod runtime;
pub mod shard;
pub mod share;
pub mod transaction;

#[cfg(test)]
#[path = "../../../fuzz/src/edited.rs"]
mod edited;
mod timeline;
mod timer;
mod write_queue;

pub use group::shard::GroupShard;
pub use record::{CoordinatorRecord, RecordError};
pub use runtime::{Coordinator, Now, WriteId};
pub use shard::CoordinatorShard;

/// The coordinator of consumer groups, for one partition of `__consumer_offsets`.
pub type GroupCoordinator = Coordinator<GroupShard>;

/// A task of the group coordinator for the driver.
pub type Effect = runtime::Effect<group::api::GroupResponse, group::api::GroupAction>;

//! Runs the operators of a plan. It performs no I/O: it reads a [`Store`], and returns [`Effect`]s.

mod accumulator;
mod aggregate;
mod batch;
mod blocks;
mod dataflow;
pub(crate) mod encoding;
mod exact;
mod fold;
mod gaps;
mod groups;
mod hop;
mod join;
mod key_set;
mod latest;
mod moments;
mod operator;
mod output;
mod over;
mod packed_key;
mod partition;
mod program;
mod session;
mod sort_sample;
mod state;
mod suspend;
mod unnest;
mod walk;

pub(crate) use batch::Batch;
pub(super) use dataflow::{Dataflow, Effect, TaskPlace};
pub(super) use fold::registered_aggregate;
pub(super) use gaps::Gaps;
pub(crate) use program::Program;
use state::Entry;
pub(crate) use state::{NoStore, Store};
pub(super) use suspend::Host;

use crate::topology::Row;

/// Changes that wait for a flush. Their order depends only on the input, unlike that of a hash map.
type Buffer<K, V> = indexmap::IndexMap<K, V, ottla_env::collections::SeededState>;
type Result<T, E = ottla_streams::BoxError> = std::result::Result<T, E>;

//! Signals to a running connector, and the incremental snapshots that they start.
//!
//! ```text
//!   signal table, file, topic ──signal──> action ──> snapshots ──chunks──> records
//! ```
//! * [`signal`] reads signals: rows of a table that the stream shows, lines of a `file`, or records of a [`topic`].
//!   [`channels`] pass on the last two.
//! * [`incremental`] reads tables in chunks, each between two watermarks, with the queries of [`query`]. [`window`]
//!   drops rows that have changed meanwhile.
//! * [`progress`] is stored in offsets, with a [`key`] in the form of [`java`].
//! * [`settings`] has the values of the [`properties`].

mod channels;
mod described;
mod file;
mod incremental;
mod java;
mod key;
mod progress;
pub(super) mod properties;
mod query;
mod settings;
mod signal;
mod topic;
mod window;

pub(super) use channels::Channels;
pub(super) use described::Described;
pub(super) use incremental::{Snapshots, Step, Tables};
pub(super) use key::Part;
pub(super) use progress::Progress;
pub(super) use query::{Dialect, KeyColumn};
pub(super) use settings::{SignalSettings, files};
pub(super) use signal::{Request, Signal};
pub(super) use window::ChunkRow;

//! Creates a directory with every kind of file from a seed, and damages one file. A process starts on it, reads
//! everything in every way, appends and ends, and a second one reads again.
//!
//! ```text
//!   history ──> fixture: the directory after a clean shutdown, a kill, and a kill during a compaction
//!                  │ one file, one damage                                      (damage)
//!                  ▼
//!   observe ──> append ──> stop or kill ──> observe                            (trial)
//!                  │
//!                  ▼
//!   judge: compare with the undamaged directory ──> outcome ──> rules: may this damage of this file end so?
//! ```

mod damage;
mod files;
mod fixture;
mod history;
mod judge;
mod kind;
pub(crate) mod lines;
mod observe;
mod random;
mod rules;
mod tally;
mod trial;

pub(crate) use random::Random;
pub(crate) use tally::Tally;
pub(crate) use trial::trials;

/// Number of trials for each directory.
pub(crate) const TRIALS: u64 = 10;

//! The reasons for which committed records may be removed, and the evidence that each requires.

pub mod remote;

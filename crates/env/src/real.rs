//! The real platform: the operating system and tokio.
// These modules wrap the disallowed methods.
#![allow(clippy::disallowed_methods)]
#![cfg_attr(debug_assertions, allow(unreachable_pub, reason = "`both` exports these items in debug builds"))]

mod direct;
pub(crate) mod fs;
pub(crate) mod lock;
pub(crate) mod net;
pub(crate) mod ownership;
mod page_cache;
pub(crate) mod port;
pub(crate) mod process;
pub(crate) mod random;
pub(crate) mod refusals;
pub(crate) mod task;
pub(crate) mod time;
mod watchdog;

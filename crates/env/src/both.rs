//! Both platforms in one build: the simulated one inside [`Sim::run`](crate::sim::Sim::run), else the real one.
//!
//! Debug builds use this platform, so that ordinary tests and simulated ones are the same build. A release build has
//! only the real platform. The documentation of types and functions is in `real`.
#![allow(missing_docs, reason = "`real` documents the same items")]

pub(crate) mod fs;
pub(crate) mod net;
pub(crate) mod task;

use crate::sim::is_running as is_simulated;
use crate::{real, sim};

/// Defines functions that call the function of the same name on the current platform.
macro_rules! on_current_platform {
    ($($module:ident: $(#[$attribute:meta])* $visibility:vis fn $name:ident($($argument:ident: $ty:ty),*) $(-> $output:ty)?;)*) => {$(
        $(#[$attribute])*
        $visibility fn $name($($argument: $ty),*) $(-> $output)? {
            if $crate::both::is_simulated() {
                $crate::sim::$module::$name($($argument),*)
            } else {
                $crate::real::$module::$name($($argument),*)
            }
        }
    )*};
}

/// Defines methods of an enum that call the method of the same name of its value.
macro_rules! on_value {
    ($type:ident: $($(#[$attribute:meta])* fn $name:ident(&self $(, $argument:ident: $ty:ty)*) $(-> $output:ty)?;)*) => {
        impl $type {$(
            $(#[$attribute])*
            pub fn $name(&self $(, $argument: $ty)*) $(-> $output)? {
                match self {
                    Self::Real(value) => value.$name($($argument),*),
                    Self::Simulated(value) => value.$name($($argument),*),
                }
            }
        )*}
    };
}

use {on_current_platform, on_value};

pub(crate) mod lock {
    use std::io;
    use std::path::Path;

    use super::{is_simulated, real, sim};

    #[derive(Debug)]
    pub enum FileLock {
        Real(real::lock::FileLock),
        Simulated(sim::lock::FileLock),
    }

    super::on_value! { FileLock:
        #[doc(hidden)]
        fn sync_file_system(&self) -> io::Result<()>;
    }

    pub fn lock(path: impl AsRef<Path>) -> io::Result<Option<FileLock>> {
        if is_simulated() {
            sim::lock::lock(path).map(|lock| lock.map(FileLock::Simulated))
        } else {
            real::lock::lock(path).map(|lock| lock.map(FileLock::Real))
        }
    }

    pub fn lock_holder(path: impl AsRef<Path>) -> io::Result<Option<u32>> {
        if is_simulated() { sim::lock::lock_holder(path) } else { real::lock::lock_holder(path) }
    }
}

pub(crate) mod process {
    super::on_current_platform! {
        process: pub(crate) fn descriptor_limit() -> u64;
        process: pub(crate) fn refuse_huge_pages();
        process: pub(crate) fn usage() -> Option<crate::process::Usage>;
        process: pub(crate) fn boot_id() -> Option<String>;
        process: pub(crate) fn check_threads(count: usize) -> std::io::Result<()>;
    }
}

pub(crate) mod random {
    super::on_current_platform! {
        random: pub(crate) fn fill(bytes: &mut [u8]);
        random: pub(crate) fn hash_seed() -> u64;
    }
}

pub(crate) mod time {
    use std::future::Future;
    use std::time::Duration;

    use super::{is_simulated, real, sim};
    use crate::time::Elapsed;

    super::on_current_platform! {
        time: pub(crate) fn now_ns() -> u64;
        time: pub(crate) fn wall_clock_ms() -> i64;
        time: pub(crate) fn sleep_thread(duration: Duration);
    }

    pub(crate) async fn sleep(duration: Duration) {
        if is_simulated() { sim::time::sleep(duration).await } else { real::time::sleep(duration).await }
    }

    pub(crate) async fn timeout<F: Future>(duration: Duration, future: F) -> Result<F::Output, Elapsed> {
        if is_simulated() {
            sim::time::timeout(duration, future).await
        } else {
            real::time::timeout(duration, future).await
        }
    }
}

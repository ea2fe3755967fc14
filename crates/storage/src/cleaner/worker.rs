//! Cleaner threads. Each compacts one log at a time.

use std::sync::Arc;

use ottla_env::task::{StopSignal, Thread};
use ottla_env::{supervisor, time};

use super::{CleanReport, CleanerConfig};
use crate::error::StorageError;
use crate::log_manager::LogManager;

/// The running cleaner threads, which start and stop together.
#[derive(Debug)]
pub(crate) struct CleanerThreads {
    stop: StopSignal,
    threads: Vec<Thread>,
}

impl CleanerThreads {
    /// Starts as many threads as configured.
    pub(crate) fn start(manager: &Arc<LogManager>) -> Result<Self, StorageError> {
        let config = manager.cleaner().config();
        let count = if config.enable { config.threads } else { 0 };
        let mut started = Self { stop: StopSignal::new(), threads: Vec::with_capacity(count) };
        for _ in 0..count {
            let (manager, stop) = (Arc::clone(manager), started.stop.clone());
            match supervisor::thread("log-cleaner", move || work(&manager, &stop)) {
                Ok(thread) => started.threads.push(thread),
                Err(error) => {
                    started.end();
                    return Err(error.into());
                }
            }
        }
        Ok(started)
    }

    /// No threads: the state after a failed start.
    pub(crate) fn none() -> Self {
        Self { stop: StopSignal::new(), threads: Vec::new() }
    }

    /// Whether all configured threads are running.
    pub(crate) fn is_whole(&self, config: &CleanerConfig) -> bool {
        self.threads.len() == if config.enable { config.threads } else { 0 }
    }

    /// Tells the threads to end. They abandon their compactions, which other threads start again.
    pub(crate) fn ask_to_end(&self) {
        self.stop.stop();
    }

    /// Stops the threads and waits for them.
    pub(crate) fn end(self) {
        self.stop.stop();
        for thread in self.threads {
            if let Err(error) = thread.join() {
                tracing::error!(%error, "a log cleaner thread panicked");
            }
        }
    }
}

fn work(manager: &LogManager, stop: &StopSignal) {
    let backoff_ms = manager.cleaner().config().backoff_ms;
    loop {
        let CleanReport { cleaned } = manager.clean_until(time::wall_clock_ms(), stop);
        // Continue at once after a compaction: it may have covered only part of the log, and other logs may need one.
        let pause_ms = if cleaned.is_some() { 0 } else { backoff_ms };
        if stop.wait_ms(pause_ms) {
            return;
        }
    }
}

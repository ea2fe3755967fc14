//! Deletes the stores of tasks that have moved to other instances (`state.cleanup.delay.ms`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::task;
use ottla_env::time::{self, Instant};

use super::application::Application;
use crate::TaskId;

/// Bounds of the time between two looks at the directory.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(60));

/// Runs until the application stops.
pub(crate) async fn run(application: Arc<Application>) {
    let Some(disk) = &application.disk else { return };
    let delay = application.config.state_cleanup_delay;
    let mut orders = application.orders.subscribe();
    let mut since: BTreeMap<TaskId, Instant> = BTreeMap::new();
    while !application.orders().stops {
        let dormant = disk.dormant();
        since.retain(|task, _| dormant.contains_key(task));
        for task in dormant.into_keys() {
            if since.entry(task).or_insert_with(Instant::now).elapsed() < delay {
                continue;
            }
            match task::blocking_here(|| disk.remove(task)) {
                Ok(true) => tracing::info!(%task, "deleted the stores of a migrated task"),
                Ok(false) => {}
                Err(error) => tracing::warn!(%task, %error, "cannot delete the stores of a migrated task"),
            }
        }
        let pause = time::sleep(delay.clamp(PAUSES.0, PAUSES.1));
        tokio::select! {
            biased;
            _ = orders.wait_for(|orders| orders.stops) => {}
            () = pause => {}
        }
    }
}

//! Keeps the status topic consistent with what runs.
//!
//! Status writes are not fenced, and compaction keeps only the last record of a unit. A worker therefore writes its
//! status again if that record is a different one: a late write of a previous owner, or the predecessor of a failed
//! write.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use ottla_env::time;

use super::context::Context;
use super::journal::Scope;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Repairs the status topic while the worker holds its lease.
pub(super) async fn reconcile(context: &Context) -> Infallible {
    tokio::select! {
        biased;
        never = republish(context) => never,
        never = remove_orphans(context) => never,
    }
}

/// Whether this worker has read the topics to their end, including its own writes, and still holds its lease.
async fn catch_up(context: &Context) -> bool {
    context.lease.hold(context.journal.refresh(Scope::Connectors)).await == Ok(Ok(()))
}

async fn republish(context: &Context) -> Infallible {
    loop {
        time::sleep(CHECK_INTERVAL).await;
        if !context.journal.unstored_statuses().is_empty() && catch_up(context).await {
            context.journal.write(context.journal.unstored_statuses()).await;
        }
    }
}

/// Removes the statuses that crashed workers have left for deleted and stopped connectors.
async fn remove_orphans(context: &Context) -> Infallible {
    // Within this time, the owner of a unit normally stops it or loses its lease.
    let grace = CHECK_INTERVAL + context.config.session_timeout + context.config.shutdown_timeout;
    loop {
        let keys: BTreeSet<_> = context.journal.state().orphans().iter().map(|record| record.encode().0).collect();
        time::sleep(grace).await;
        if !keys.is_empty() && catch_up(context).await {
            let mut tombstones = context.journal.state().orphans();
            tombstones.retain(|record| keys.contains(&record.encode().0));
            context.journal.write(tombstones).await;
        }
    }
}

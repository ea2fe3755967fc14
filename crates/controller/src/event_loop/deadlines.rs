//! What the event loop does at certain times: elections of the quorum, broker sessions, leader elections, delegation
//! tokens, snapshots and the recovery point.

use ottla_env::time;

use super::{CHECKPOINT_DELAY_MS, EventLoop, IDLE_MS, Role};
use crate::delegation_tokens;
use crate::error::ControllerError;
use crate::raft::Event;

impl EventLoop {
    /// Time until the next deadline of the event loop.
    pub(super) fn until_next_deadline_ms(&self) -> i64 {
        let now_ms = time::monotonic_ms();
        let session =
            matches!(self.role, Role::Active { .. }).then(|| self.sessions.next_expiry_ms(&self.decided.image));
        let snapshot =
            self.snapshots.due_ms(self.loader.current().offset).filter(|_| !self.driver.is_writing_snapshot());
        let next = [
            self.driver.core().next_deadline_ms(),
            session.flatten(),
            self.check_failures_at_ms,
            self.resignation_deadline_ms(),
            self.pending.next_deadline_ms(&self.lag),
            snapshot,
            self.expire_tokens_at_ms,
            self.elections.next_ms(),
            self.checkpoint_at_ms,
        ];
        let next_ms = next.into_iter().flatten().min().unwrap_or(now_ms + IDLE_MS);
        (next_ms - now_ms).clamp(0, IDLE_MS)
    }

    pub(super) async fn on_tick(&mut self) -> Result<(), ControllerError> {
        let now_ms = time::monotonic_ms();
        self.pending.on_tick(&self.lag, now_ms);
        self.driver.defer_elections(self.lag.exceeds(self.stall_timeout_ms(), now_ms));
        if self.driver.core().next_deadline_ms().is_some_and(|deadline| deadline <= now_ms) {
            self.drive(Event::Tick).await?;
        }
        if self.resignation_deadline_ms().is_some_and(|at_ms| at_ms <= now_ms) {
            let offset = self.loaded.offset;
            let event = if matches!(self.role, Role::Active { .. }) { "loader_stalled" } else { "activation_stalled" };
            tracing::warn!(event, offset, "resigning: the metadata cannot be applied on this node");
            self.drive(Event::Resign).await?;
            self.handle_outcomes().await?;
        }
        if self.check_failures_at_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            self.check_failures().await?;
        }
        if let Role::Active { epoch } = self.role {
            self.fence_expired(epoch, now_ms).await?;
            if self.expire_tokens_at_ms.take_if(|at_ms| *at_ms <= now_ms).is_some() {
                self.remove_expired_tokens(epoch, now_ms).await?;
            }
            self.elect_leaders(epoch, now_ms).await?;
        }
        if self.checkpoint_at_ms.take_if(|at_ms| *at_ms <= now_ms).is_some() && !self.driver.start_checkpoint() {
            self.checkpoint_at_ms = Some(now_ms + CHECKPOINT_DELAY_MS);
        }
        self.maybe_snapshot();
        Ok(())
    }

    /// Removes expired delegation tokens, and plans the next check.
    async fn remove_expired_tokens(&mut self, epoch: i32, now_ms: i64) -> Result<(), ControllerError> {
        let records = delegation_tokens::remove_expired(&self.view(now_ms));
        if !records.is_empty() {
            tracing::info!(
                event = "delegation_tokens_expired",
                tokens = records.len(),
                "removing expired delegation tokens"
            );
            self.append(epoch, records).await?;
        }
        self.expire_tokens_at_ms = self.next_token_check_ms(now_ms);
        Ok(())
    }

    /// Starts the leader elections that are due.
    async fn elect_leaders(&mut self, epoch: i32, now_ms: i64) -> Result<(), ControllerError> {
        let mut elections = std::mem::take(&mut self.elections);
        let records = elections.elect(&self.view(now_ms));
        self.elections = elections;
        if records.is_empty() { Ok(()) } else { self.append(epoch, records).await }
    }

    /// `None` if delegation tokens are disabled.
    pub(super) fn next_token_check_ms(&self, now_ms: i64) -> Option<i64> {
        let options = &self.options.delegation_tokens;
        options.key.as_ref().map(|_| now_ms.saturating_add(options.expiry_check_interval_ms))
    }
}

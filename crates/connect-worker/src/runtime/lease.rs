//! Leases: the time during which a group coordinator cannot have reassigned a member's work.
//!
//! A lease is measured from when a heartbeat was sent, so a response that was delayed, or that waited in the socket of
//! a suspended process, does not extend it.

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use ottla_env::time::{self, Instant};
use parking_lot::Mutex;

/// Interval between checks for the renewal of an expired lease.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The lease has expired, or the group has removed the member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Expired;

/// Returns when a lease expires, or `None` if the group has removed the member.
pub(crate) type Expiry = dyn Fn() -> Option<Instant> + Send + Sync;

/// Runs `work`, and cancels it when the lease expires. The lease is checked before every poll, so a process that was
/// suspended between two steps of the work does not take the next one.
pub(crate) async fn hold<T>(expiry: &Expiry, work: impl Future<Output = T>) -> Result<T, Expired> {
    let valid_until = || expiry().filter(|until| Instant::now() < *until);
    let mut work = pin!(work);
    let mut expired = pin!(async {
        while let Some(until) = valid_until() {
            time::sleep_until(until).await;
        }
    });
    std::future::poll_fn(|cx| {
        if valid_until().is_none() {
            return Poll::Ready(Err(Expired));
        }
        match work.as_mut().poll(cx) {
            Poll::Ready(outcome) => Poll::Ready(Ok(outcome)),
            Poll::Pending => expired.as_mut().poll(cx).map(|()| Err(Expired)),
        }
    })
    .await
}

/// Waits until the lease is valid, or the group has removed the member.
pub(crate) async fn await_renewal(expiry: &Expiry) {
    while expiry().is_some_and(|until| until <= Instant::now()) {
        time::sleep(RECHECK_INTERVAL).await;
    }
}

/// A worker's lease on its assignment. The default, for a standalone worker, never expires. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct WorkerLease(Arc<Mutex<Option<Instant>>>);

impl WorkerLease {
    pub(crate) fn set_expiry(&self, expiry: Instant) {
        *self.0.lock() = Some(expiry);
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.outlasts(Duration::ZERO)
    }

    fn outlasts(&self, margin: Duration) -> bool {
        self.0.lock().is_none_or(|expiry| Instant::now() + margin < expiry)
    }

    /// Waits until at most `margin` of the lease is left.
    pub(crate) async fn expiring(&self, margin: Duration) {
        while self.outlasts(margin) {
            let Some(expiry) = *self.0.lock() else { return std::future::pending().await };
            time::sleep(expiry.saturating_duration_since(Instant::now() + margin)).await;
        }
    }

    /// Waits until more than `margin` of the lease is left.
    pub(crate) async fn renewed(&self, margin: Duration) {
        while !self.outlasts(margin) {
            time::sleep(RECHECK_INTERVAL).await;
        }
    }

    /// See [`hold`].
    pub(crate) async fn hold<T>(&self, work: impl Future<Output = T>) -> Result<T, Expired> {
        if self.0.lock().is_none() {
            return Ok(work.await);
        }
        let expiry = Arc::clone(&self.0);
        hold(&move || *expiry.lock(), work).await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use ottla_env::task::{self, Runtime};

    use super::*;

    #[test]
    fn expiry_is_announced_while_the_lease_is_still_valid() {
        Runtime::new(1).unwrap().block_on(async {
            let (lease, margin) = (WorkerLease::default(), Duration::from_secs(3600));
            assert_eq!(lease.expiring(margin).now_or_never(), None);
            lease.set_expiry(Instant::now() + margin + Duration::from_millis(5));
            assert_eq!(lease.hold(lease.expiring(margin)).await, Ok(()));
            assert_eq!(lease.renewed(margin).now_or_never(), None);
            lease.set_expiry(Instant::now() + margin * 2);
            assert_eq!(lease.renewed(margin).now_or_never(), Some(()));
            assert_eq!(lease.expiring(margin).now_or_never(), None);
        });
    }

    #[test]
    fn work_takes_no_step_after_the_lease_has_expired() {
        Runtime::new(1).unwrap().block_on(async {
            let (lease, mut steps) = (WorkerLease::default(), 0);
            lease.set_expiry(Instant::now() + Duration::from_secs(3600));
            let work = async {
                steps += 1;
                lease.set_expiry(Instant::now());
                task::yield_now().await;
                steps += 1;
            };
            assert_eq!(lease.hold(work).await, Err(Expired));
            assert_eq!(steps, 1);
            lease.set_expiry(Instant::now() + Duration::from_millis(5));
            assert_eq!(lease.hold(std::future::pending::<()>()).await, Err(Expired));
        });
    }
}

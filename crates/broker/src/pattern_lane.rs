//! [`PatternLane`]: runs the searches of clients' regular expressions, which may take seconds.

use std::sync::Arc;

use ottla_env::task;
use tokio::sync::Semaphore;

/// Most searches of consumer groups that wait for the pattern lane.
const MAX_DETACHED: usize = 1_000;

/// Runs one search at a time on the blocking pool, so that searches leave the pool and the workers to others.
#[derive(Debug, Clone)]
pub(crate) struct PatternLane {
    turn: Arc<Semaphore>,
    places: Arc<Semaphore>,
}

impl PatternLane {
    pub(crate) fn new() -> Self {
        Self { turn: Arc::new(Semaphore::new(1)), places: Arc::new(Semaphore::new(MAX_DETACHED)) }
    }

    /// Waits for the lane, and runs the search that `prepare` returns then.
    pub(crate) async fn run<T, S>(&self, prepare: impl FnOnce() -> S) -> T
    where
        T: Send + 'static,
        S: FnOnce() -> T + Send + 'static,
    {
        let turn = Arc::clone(&self.turn).acquire_owned().await;
        let search = prepare();
        task::blocking("pattern", move || {
            // The search keeps the lane even if its client leaves.
            let _turn = turn;
            search()
        })
        .await
    }

    /// Runs a search that nobody waits for. Returns false if too many such searches wait.
    pub(crate) fn detach(&self, search: Box<dyn FnOnce() + Send>) -> bool {
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else { return false };
        let lane = self.clone();
        task::spawn("pattern", async move {
            lane.run(|| search).await;
            drop(place);
        });
        true
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn searches_wait_for_the_lane_up_to_a_limit() {
        Runtime::new(1).unwrap().block_on(async {
            let (lane, (ran, has_run)) = (PatternLane::new(), oneshot::channel());
            let busy = lane.turn.acquire().await;
            assert!(lane.detach(Box::new(|| ran.send(()).unwrap())));
            let accepted = (0..2 * MAX_DETACHED).filter(|_| lane.detach(Box::new(|| ()))).count();
            assert_eq!(accepted, MAX_DETACHED - 1);
            drop(busy);
            assert_eq!(has_run.await, Ok(()));
        });
    }
}

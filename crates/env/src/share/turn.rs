//! Turns for work that needs much memory for a moment, such as a large record.
//!
//! A server has dozens of threads. If each expands a record at the same time, the process has no memory left. A
//! refusal would make results depend on the load, so a thread waits for its turn.

use std::cell::Cell;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use super::Share;
use crate::task;
use crate::time::Instant;

/// Bytes beyond which work needs a turn.
const LARGE: usize = 2 << 20;
/// Threads of a share that have a turn at the same time.
const AT_A_TIME: usize = 2;
/// Time after which a turn lapses. The lapse ends a deadlock if the holder needs a waiting thread for its I/O.
const LAPSE: Duration = Duration::from_secs(10);

/// The turns of a share. Threads get them in the order in which they ask.
#[derive(Debug, Default)]
pub(super) struct Turns {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Queue {
    /// The ticket of the next thread that asks.
    issued: u64,
    /// The ticket that gets the next turn.
    called: u64,
    /// The tickets that have a turn, each with the time at which it lapses, oldest first.
    held: Vec<(u64, Instant)>,
}

impl Turns {
    /// Waits for a turn, and returns its ticket.
    fn take(&self, lapse: Duration) -> u64 {
        let mut queue = self.queue.lock();
        let ticket = queue.issued;
        queue.issued += 1;
        loop {
            let now = Instant::now();
            queue.held.retain(|(_, lapses)| *lapses > now);
            if queue.called == ticket && queue.held.len() < AT_A_TIME {
                queue.called += 1;
                queue.held.push((ticket, now + lapse));
                self.changed.notify_all();
                return ticket;
            }
            let left = queue.held.first().map_or(lapse, |(_, lapses)| lapses.saturating_duration_since(now));
            self.changed.wait_for(&mut queue, left);
        }
    }

    fn end(&self, ticket: u64) {
        self.queue.lock().held.retain(|(held, _)| *held != ticket);
        self.changed.notify_all();
    }
}

/// Whether a thread runs work that may take a turn, and whether it has one.
#[derive(Clone, Copy)]
enum Stage {
    Outside,
    Within,
    /// It has the turn with this ticket.
    Holding(u64),
}

thread_local! {
    static STAGE: Cell<Stage> = const { Cell::new(Stage::Outside) };
}

/// Runs work that may [`take`] a turn. The turn lasts until the outermost such work of the thread ends.
#[inline]
pub fn within<T>(work: impl FnOnce() -> T) -> T {
    /// Ends the turn even if the work panics.
    struct End;
    impl Drop for End {
        fn drop(&mut self) {
            if let Stage::Holding(ticket) = STAGE.replace(Stage::Outside)
                && let Some(share) = Share::current()
            {
                share.0.turns.end(ticket);
            }
        }
    }
    let _end = matches!(STAGE.get(), Stage::Outside).then(|| {
        STAGE.set(Stage::Within);
        End
    });
    work()
}

/// Takes a turn, if work with so many bytes needs one.
#[inline]
pub fn take_for(bytes: usize) {
    if bytes > LARGE {
        take();
    }
}

/// Waits until the thread has a turn. Does nothing outside [`within`], and for code without a share.
#[cold]
pub fn take() {
    if let Stage::Within = STAGE.get()
        && let Some(share) = Share::current()
    {
        STAGE.set(Stage::Holding(task::blocking_here(|| share.0.turns.take(LAPSE))));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::sync_channel;

    use super::*;
    use crate::share::Limits;

    const LONG: Duration = Duration::from_secs(3_600);

    #[test]
    fn a_third_thread_waits_until_a_turn_ends() {
        let turns = Arc::new(Turns::default());
        let first = [turns.take(LONG), turns.take(LONG)][0];
        let (sender, taken) = sync_channel(1);
        let shared = Arc::clone(&turns);
        let third = task::thread("third", move || sender.send(shared.take(LONG)).unwrap()).unwrap();
        // The thread holds the lock from its ticket until it waits.
        while turns.queue.lock().issued < 3 {
            std::thread::yield_now();
        }
        assert_eq!(turns.queue.lock().called, 2);
        turns.end(first);
        assert_eq!(taken.recv_timeout(Duration::from_secs(60)), Ok(2));
        third.join().unwrap();
    }

    #[test]
    fn turns_that_never_end_lapse() {
        let (turns, began, lapse) = (Turns::default(), Instant::now(), Duration::from_millis(20));
        assert_eq!([(); 3].map(|()| turns.take(lapse)), [0, 1, 2]);
        assert!(began.elapsed() >= lapse);
    }

    #[test]
    fn a_thread_has_one_turn_until_its_outermost_work_ends() {
        let share = Share::new("a server", Limits { blocking: 1, connections: 1, threads: 1 });
        let held = || share.0.turns.queue.lock().held.len();
        Share::within(Some(share.clone()), || {
            take();
            assert_eq!(held(), 0, "nothing would end it");
            within(|| {
                take_for(LARGE);
                assert_eq!(held(), 0);
                within(|| take_for(LARGE + 1));
                take();
                assert_eq!(held(), 1);
            });
            assert_eq!(held(), 0);
        });
    }
}

//! Closes many connections of clients between their requests, and not all at once.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::time;

use super::reaper::ConnectionState;

/// Most connections that a broker closes at once, and the pause after them: 2,000 a second.
const AT_ONCE: usize = 10;
const PAUSE: Duration = Duration::from_millis(5);

/// Closes each of these connections once it is idle, if that is within `patience`.
pub(crate) async fn close_idle(mut open: Vec<Arc<ConnectionState>>, patience: Duration) {
    let due = time::Instant::now() + patience + PAUSE * (open.len() / AT_ONCE) as u32;
    while !open.is_empty() && time::Instant::now() < due {
        let mut closed = 0;
        open.retain(|connection| {
            let closes = closed < AT_ONCE && connection.close_if_idle();
            closed += usize::from(closes);
            !closes
        });
        time::sleep(PAUSE).await;
    }
}

//! The state that the parts of a run share.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::{random, time, watch};
use parking_lot::Mutex;

use crate::dice::Dice;
use crate::faults::History;
use crate::laws::progress::Activity;
use crate::plan::Plan;
use crate::probes::Probes;
use crate::remote_store::RemoteStore;
use crate::servers::{Role, Server};

/// Prints an event of the run with its virtual time.
macro_rules! event {
    ($($text:tt)*) => {
        println!("{:>8.3} {}", ottla_env::time::monotonic_ms() as f64 / 1000.0, format_args!($($text)*))
    };
}
pub(crate) use event;

/// Whether the workloads produce records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    Running,
    Paused,
    Ended,
}

pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) servers: Mutex<Vec<Arc<Server>>>,
    pub(crate) faults: Mutex<History>,
    pub(crate) activities: Mutex<Vec<Activity>>,
    pub(crate) input: watch::Sender<Input>,
    pub(crate) store: Arc<RemoteStore>,
    pub(crate) probes: Mutex<Probes>,
}

impl World {
    /// Tasks on all hosts borrow the world, so it is never freed.
    pub(crate) fn new(plan: Plan) -> &'static Self {
        Box::leak(Box::new(Self {
            plan,
            servers: Mutex::default(),
            faults: Mutex::default(),
            activities: Mutex::default(),
            input: watch::Sender::new(Input::Running),
            store: Arc::default(),
            probes: Mutex::default(),
        }))
    }

    /// Choices for the settings of a workload.
    pub(crate) fn dice(&self, label: &str) -> Dice {
        Dice::new(self.plan.seed, label)
    }

    pub(crate) fn servers(&self, role: Role) -> Vec<Arc<Server>> {
        self.servers.lock().iter().filter(|server| server.role == role).cloned().collect()
    }

    /// A random pause of a client: up to `busy_ms` in a busy run, and otherwise up to `other_ms`.
    pub(crate) fn pause(&self, busy_ms: u64, other_ms: u64) -> Duration {
        Duration::from_millis(random::below(if self.plan.is_busy { busy_ms } else { other_ms }))
    }

    /// Waits for `interval`, and while the input is paused. Returns false once the input has ended.
    pub(crate) async fn next_input(&self, interval: Duration) -> bool {
        time::sleep(interval).await;
        self.input
            .subscribe()
            .wait_for(|input| *input != Input::Paused)
            .await
            .is_ok_and(|input| *input == Input::Running)
    }
}

pub(crate) const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

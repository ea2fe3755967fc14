//! The probes that a run reaches (`ottla_env::probe`), and the faults that wait for one.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time::{self, Instant};
use ottla_env::{fs, sim};
use tokio::sync::oneshot;

use crate::servers::{Role, Server};
use crate::world::{World, event, seconds};

/// Precedes the name of a probe in the output of a run.
pub(crate) const REACHED: &str = " first reached: ";

/// One event, such as an election, reaches a probe once for each partition, but must start only one fault.
const SAME_EVENT: Duration = Duration::from_millis(30);

struct Waiter {
    name: &'static str,
    disk_stops_at: Option<u64>,
    node: oneshot::Sender<Arc<Server>>,
}

#[derive(Default)]
pub(crate) struct Probes {
    pub(crate) reached: BTreeSet<&'static str>,
    waiting: Vec<Waiter>,
    last_served: Option<Instant>,
    /// How often the quorum has elected a leader.
    pub(crate) quorum_elections: usize,
}

pub(crate) fn observe(world: &'static World) {
    sim::observe_probes(move |name| {
        let probes = &mut *world.probes.lock();
        if probes.reached.insert(name) {
            event!("probe{REACHED}{name}");
        }
        probes.quorum_elections += usize::from(name == "a voter wins an election");
        let first = probes.waiting.iter().position(|waiter| waiter.name == name && !waiter.node.is_closed());
        let Some(index) = first.filter(|_| probes.last_served.is_none_or(|at| at.elapsed() > SAME_EVENT)) else {
            return;
        };
        let (host, _) = sim::place();
        let node =
            world.servers(Role::Node).into_iter().find(|node| node.name == host).expect("only nodes have probes");
        // No other task of the node runs before the fault begins.
        node.host.pause(Duration::from_micros(200));
        probes.last_served = Some(Instant::now());
        let waiter = probes.waiting.remove(index);
        waiter.disk_stops_at.inspect(|nth| sim::die_at_effect(*nth));
        let _ = waiter.node.send(node);
    });
}

/// The next node that reaches a probe, unless none does soon.
///
/// With `disk_stops_at`, its disk stops before that many further writes, syncs or renames, so that a crash can
/// interrupt an operation that has no await. The caller must then end the process.
pub(crate) async fn next(world: &World, name: &'static str, disk_stops_at: Option<u64>) -> Option<Arc<Server>> {
    let (sender, node) = oneshot::channel();
    world.probes.lock().waiting.push(Waiter { name, disk_stops_at, node: sender });
    time::timeout(seconds(5), node).await.ok()?.ok()
}

/// The names of all probes in the source code of the workspace.
pub(crate) fn all() -> BTreeSet<String> {
    let (mut names, mut dirs) = (BTreeSet::new(), vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("..")]);
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(&dir).expect("the source code is present") {
            let path = dir.join(&entry.name);
            if entry.is_dir && entry.name != "simulator" {
                dirs.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = String::from_utf8(fs::read(&path).expect("readable")).expect("text");
                names.extend(
                    text.split(" ottla_env::probe").skip(1).filter_map(|call| Some(call.split('"').nth(1)?.to_owned())),
                );
            }
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use crate::focus::Focus;

    #[test]
    fn faults_wait_only_for_probes_that_exist() {
        let all = super::all();
        for name in Focus::value_variants().iter().flat_map(|focus| focus.probes()) {
            assert!(all.contains(*name), "{name}");
        }
    }
}

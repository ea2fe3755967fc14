//! Injects the faults of a plan.

mod damage;
mod history;

use std::sync::Arc;
use std::time::Duration;

pub(crate) use history::History;
use ottla_env::sim::{Host, Link, host};
use ottla_env::{net, time};

use crate::deployment::is_broker;
use crate::dice::Dice;
use crate::focus::Focus;
use crate::laws::Law;
use crate::plan::{Fault, Feature, Step, name};
use crate::servers::{Role, Server};
use crate::world::{World, event, seconds};
use crate::{cluster, remote_store};

/// Precedes the name of a fault in the output of a run.
pub(crate) const INJECTED: &str = " injects ";

const DAY_MS: i64 = 86_400_000;

/// Runs one fault from its beginning to its end, unless it could destroy the last copy of a record.
pub(crate) async fn inject(world: &'static World, fault: Fault, Step { number, lasts, mut dice, .. }: Step) {
    let servers = targets(world, fault, &mut dice).await;
    if !is_allowed(world, fault, &servers).await {
        return event!("step {number} skips {}", name(&fault));
    }
    let names: Vec<&str> = servers.iter().map(|server| server.name.as_str()).collect();
    event!("step {number}{INJECTED}{} on {} for {lasts:.1?}", name(&fault), names.join(", "));
    let index = world.faults.lock().begin(fault, servers.clone());
    apply(world, fault, &servers, lasts, &mut dice).await;
    world.faults.lock().end(index);
    event!("step {number} ends");
}

async fn targets(world: &World, fault: Fault, dice: &mut Dice) -> Vec<Arc<Server>> {
    use Fault::{Crash, Freeze, Isolation, OneWayCut, PeerIsolation, PowerFailure, Restart};
    let nodes = world.servers(Role::Node);
    let mut candidates: Vec<_> = world.servers.lock().iter().filter(|s| s.role != Role::Node).cloned().collect();
    let suits_services =
        matches!(fault, Crash | PowerFailure | Restart | Freeze | Isolation | PeerIsolation | OneWayCut);
    let node_rarity = if matches!(Focus::of(world.plan.seed), Focus::Service(_)) { 5 } else { 2 };
    if dice.one_in(node_rarity) || !suits_services || candidates.is_empty() {
        candidates.clone_from(&nodes);
    }
    if matches!(fault, Fault::DamagedFile | Fault::StalledClients) {
        candidates.retain(|server| is_broker(server.id));
    }
    let mut target = dice.pick(&candidates);
    // Faults that accumulate on one node leave enough healthy ones, so that progress is still required.
    let affected = world.faults.lock().affected_nodes().first().copied();
    let preferred = match dice.below(4) {
        0 => None,
        1 | 2 if affected.is_some() => affected,
        _ => active_controller(world).await,
    };
    if let Some(node) = candidates.iter().find(|server| server.role == Role::Node && Some(server.id) == preferred) {
        target = Arc::clone(node);
    }
    // Brokers have most of the disks.
    if matches!(fault, Fault::FullDisk | Fault::HungDisk) && !is_broker(target.id) && !dice.one_in(3) {
        candidates.retain(|server| is_broker(server.id));
        target = dice.pick(&candidates);
    }
    match fault {
        Fault::Outage | Fault::FailingStore => nodes,
        OneWayCut | Fault::StaleDns => {
            let peers: Vec<_> = nodes.into_iter().filter(|node| node.name != target.name).collect();
            vec![target, dice.pick(&peers)]
        }
        _ => vec![target],
    }
}

async fn active_controller(world: &World) -> Option<i32> {
    let quorum = time::timeout(seconds(1), async { world.admin().await.describe_quorum().await });
    Some(quorum.await.ok()?.ok()?.leader_id)
}

async fn is_allowed(world: &World, fault: Fault, servers: &[Arc<Server>]) -> bool {
    let (plan, target) = (&world.plan, &servers[0]);
    let destroys_copies = match fault {
        Fault::PowerFailure => target.role == Role::Node && !plan.syncs_everything(),
        _ => matches!(fault, Fault::Replace | Fault::DamagedFile),
    };
    let is_replicated =
        destroys_copies && matches!(time::timeout(seconds(1), cluster::check_replicated(world)).await, Ok(Ok(())));
    let is_replicated = is_replicated && world.are_nodes_healthy();
    let mut faults = world.faults.lock();
    let current = faults.of(target);
    let is_possible = match fault {
        Fault::Replace if plan.deployment.voters.contains(&target.id) => {
            is_replicated && plan.deployment.voters.len() > 1
        }
        Fault::Replace => !current.contains(&Fault::FullDisk),
        // Damage can stay unnoticed until the file is read.
        Fault::DamagedFile => !faults.contains(fault),
        // The clocks of the other nodes protect the records.
        Fault::WrongClock => !faults.is_present(fault),
        Fault::FailingStore => plan.has(Feature::Tiered),
        _ => true,
    };
    let is_safe = !destroys_copies || !faults.has_lost_copies || is_replicated;
    let is_allowed = is_possible && is_safe && !current.contains(&fault);
    faults.has_lost_copies |= is_allowed && destroys_copies;
    is_allowed
}

async fn apply(world: &World, fault: Fault, servers: &[Arc<Server>], lasts: Duration, dice: &mut Dice) {
    let (deployment, server) = (&world.plan.deployment, &servers[0]);
    let (own, wait) = (&server.host, time::sleep(lasts));
    let dir = dice.pick(&[deployment.log_dirs, deployment.log_dirs, &[deployment.metadata_dir]].concat());
    let dir = if is_broker(server.id) { dir } else { deployment.metadata_dir };
    match fault {
        Fault::Crash | Fault::PowerFailure | Fault::Outage | Fault::Restart | Fault::Replace | Fault::DamagedFile => {
            let _stopped: Vec<_> = servers.iter().map(Server::hold).collect();
            stop(world, fault, servers, dice).await;
            wait.await;
        }
        Fault::Freeze => {
            own.pause(lasts);
            wait.await;
        }
        Fault::Isolation | Fault::PeerIsolation => {
            let mut others: Vec<Host> = world.servers.lock().iter().map(|other| other.host.clone()).collect();
            others.extend((fault == Fault::Isolation).then(|| host("main")));
            let (sending, receiving) = dice.pick(&[(true, true), (true, false), (false, true)]);
            event!("cut: sending {sending}, receiving {receiving}");
            let links =
                others.iter().flat_map(|other| [sending.then_some((own, other)), receiving.then_some((other, own))]);
            cut(links.flatten().collect(), lasts).await;
        }
        Fault::OneWayCut => cut(vec![dice.pick(&[(own, &servers[1].host), (&servers[1].host, own)])], lasts).await,
        Fault::FullDisk if dice.one_in(4) => {
            event!("{dir} has no free inodes");
            own.exhaust_inodes(Some(dir));
            wait.await;
            own.exhaust_inodes(None);
        }
        Fault::FullDisk => {
            let available = dice.pick(&[0, 0, 20_000, 200_000]);
            event!("{dir} has {available} bytes left");
            own.fill_disk(dir, Some(available));
            wait.await;
            own.fill_disk(dir, None);
        }
        Fault::SlowDisk => {
            own.set_disk_delay(Duration::from_millis(dice.pick(&[50, 500, 1_500])));
            wait.await;
            own.set_disk_delay(Duration::ZERO);
        }
        Fault::HungDisk => {
            event!("{dir} hangs");
            own.hang_disk(dir, lasts);
            wait.await;
        }
        Fault::WrongClock => {
            // As in Apache Kafka, a broker rejects records that are more than an hour ahead of its clock.
            let mut step_ms = dice.pick(&[-3_000_000, -5_000, 5_000, 3_600_000, 8 * DAY_MS, 8 * DAY_MS]);
            if world.plan.has(Feature::Delayed) {
                // Delayed records are late by as much as the clock of their leader is wrong.
                step_ms = step_ms.clamp(-10_000, 10_000);
            }
            event!("the clock moves by {step_ms} ms");
            own.step_clock(step_ms);
            wait.await;
            own.step_clock(-step_ms);
        }
        Fault::StaleDns => {
            let peer = &servers[1];
            own.set_dns_record(&peer.name, &dice.pick(&world.servers(Role::Node)).host);
            reset_connections(own, &peer.host);
            wait.await;
            own.set_dns_record(&peer.name, &peer.host);
        }
        Fault::DnsOutage => {
            own.set_dns_down(true);
            reset_connections(own, &dice.pick(&world.servers(Role::Node)).host);
            wait.await;
            own.set_dns_down(false);
        }
        Fault::FailingStore => {
            *world.store.faults.lock() = remote_store::Faults {
                failing_copies: usize::MAX,
                failing_deletions: usize::MAX,
                failing_indexes: dice.one_in(2),
                copy_pause: seconds(dice.pick(&[0, 20])),
                ..Default::default()
            };
            wait.await;
            *world.store.faults.lock() = Default::default();
        }
        Fault::StalledClients => {
            let clients = host(&format!("clients-of-{}", server.name));
            for _ in 0..dice.pick(&[5, 40, 60]) {
                clients.spawn("stalled client", send_partial_request(server.name.clone(), 1 + dice.below(9) as usize));
            }
            wait.await;
            clients.kill();
        }
    }
}

/// Ends the processes, and then changes their disks if the fault does.
async fn stop(world: &World, fault: Fault, servers: &[Arc<Server>], dice: &mut Dice) {
    for server in servers {
        match fault {
            Fault::PowerFailure => server.host.power_cut(),
            Fault::Outage if world.plan.syncs_everything() => server.host.power_cut(),
            Fault::Restart => shut_down(world, server).await,
            Fault::DamagedFile if dice.one_in(2) => shut_down(world, server).await,
            _ => server.host.kill(),
        }
        if fault == Fault::Replace {
            cluster::replace_disks(world, server);
        } else if fault == Fault::DamagedFile {
            server.host.enter(|| damage::one_file(world.plan.deployment.log_dirs, dice)).expect("damaged");
        }
    }
}

async fn shut_down(world: &World, server: &Server) {
    let began = time::Instant::now();
    if !server.shut_down().await && world.faults.lock().tolerance(server.role, began) < seconds(60) {
        Law::Progress.violated("graceful shutdown", format_args!("{} does not exit", server.name));
    }
}

async fn cut(links: Vec<(&Host, &Host)>, lasts: Duration) {
    let set = |cut| links.iter().for_each(|(from, to)| from.set_link(to, Link { cut, ..Link::default() }));
    // The end of another fault can restore a link that both have cut.
    let keep_cut = async {
        loop {
            set(true);
            time::sleep(seconds(1)).await;
        }
    };
    let _ = time::timeout(lasts, keep_cut).await;
    set(false);
}

/// Makes a node look up the name of a peer again.
fn reset_connections(from: &Host, to: &Host) {
    for (port, is_refused) in [(9092, true), (9092, false), (9093, true), (9093, false)] {
        to.set_refused(from, port, is_refused);
    }
}

/// Sends some tenths of a Produce request of 1 MB, and then nothing.
async fn send_partial_request(broker: String, tenths: usize) -> std::io::Result<()> {
    let mut frame = vec![0; tenths * 100_000];
    frame[..4].copy_from_slice(&1_000_000_u32.to_be_bytes());
    frame[6..8].copy_from_slice(&8_u16.to_be_bytes());
    let stream = net::connect(&broker, 9092).await?;
    stream.write_all(&frame).await?;
    std::future::pending().await
}

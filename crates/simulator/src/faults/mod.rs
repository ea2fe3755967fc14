//! Injects the faults of a plan.

mod damage;
mod history;
mod links;
mod remedies;

use std::sync::Arc;
use std::time::Duration;

pub use damage::{copy_of, restore};
use futures_util::future::{join, join_all};
pub(crate) use history::History;
pub use links::CUT;
use ottla_env::sim::{DiskFaults, Host, host};
use ottla_env::{net, task, time};

use crate::dice::Dice;
use crate::focus::Focus;
use crate::laws::Law;
use crate::plan::{Fault, Feature, Step, name};
use crate::servers::{Role, Server};
use crate::world::{World, event, seconds};
use crate::{cluster, probes, remote_store};

/// Precedes the name of a fault in the output of a run.
pub(crate) const INJECTED: &str = " injects ";

const DAY_MS: i64 = 86_400_000;

/// Runs one fault from its beginning to its end. One that could destroy the last copy of a record becomes a crash.
pub(crate) async fn inject(world: &'static World, fault: Fault, step: Step) {
    let Step { number, lasts, probe, then, mut dice, .. } = step;
    // Metadata can lag behind a fault that has just ended.
    let is_quiet = || world.faults.lock().is_quiet(seconds(4));
    let is_replicated = destroys_copies(world, fault)
        && is_quiet()
        && matches!(time::timeout(seconds(1), cluster::check_replicated(world)).await, Ok(Ok(())));
    let affected = world.faults.lock().affected_nodes().first().copied();
    let preferred = match (probe, dice.below(4)) {
        (Some(probe), choice) => {
            let is_crash = matches!(fault, Fault::Crash | Fault::PowerFailure);
            let disk_stops_at = (is_crash && choice >= 2).then(|| 1 + dice.below(16));
            let Some(node) = probes::next(world, probe, disk_stops_at).await else {
                return event!("step {number} misses: {probe}");
            };
            event!("{} reaches: {probe}", node.name);
            if disk_stops_at.is_some() {
                node.host.kill();
            } else {
                let delay_us = dice.pick(&[0, 0, 1_000, 3_000, 20_000, 300_000]);
                time::sleep(Duration::from_micros(dice.below(delay_us + 1))).await;
            }
            (choice > 0).then_some(node.id)
        }
        (None, 0) => None,
        (None, 1 | 2) if world.plan.is_busy => None,
        // Faults that accumulate on one node leave enough healthy ones, so that progress is still required.
        (None, 1 | 2) if affected.is_some() => affected,
        (None, _) => active_controller(world).await,
    };
    let servers = targets(world, fault, preferred, &mut dice);
    let later = then.into_iter().map(|(delay, lasts, fault)| {
        let mut dice = Dice::new(dice.below(u64::MAX), ());
        let servers = targets(world, fault, Some(servers[0].id), &mut dice);
        async move {
            time::sleep(delay).await;
            run(world, (number, fault, lasts), servers, false, dice).await;
        }
    });
    let later = join_all(Vec::from_iter(later));
    join(run(world, (number, fault, lasts), servers, is_replicated && is_quiet(), dice), later).await;
}

async fn run(
    world: &'static World,
    (number, fault, lasts): (usize, Fault, Duration),
    servers: Vec<Arc<Server>>,
    is_replicated: bool,
    mut dice: Dice,
) {
    let Some(fault) = allowed(world, fault, &servers[0], is_replicated) else {
        return event!("step {number} skips {}", name(&fault));
    };
    let names: Vec<&str> = servers.iter().map(|server| server.name.as_str()).collect();
    event!("step {number}{INJECTED}{} on {} for {lasts:.1?}", name(&fault), names.join(", "));
    let index = world.faults.lock().begin(fault, servers.clone());
    apply(world, fault, &servers, lasts, &mut dice).await;
    world.faults.lock().end(index);
    event!("step {number} ends {}", name(&fault));
    if matches!(fault, Fault::Replace | Fault::OldDisk) {
        task::spawn("operator", remedies::elect_leaders_of_empty_partitions(world, servers[0].id));
    }
}

/// The hosts of all servers and clients.
pub(crate) fn all_hosts(world: &World) -> Vec<Host> {
    world.servers.lock().iter().map(|server| server.host.clone()).chain([host("main")]).collect()
}

fn targets(world: &World, fault: Fault, preferred: Option<i32>, dice: &mut Dice) -> Vec<Arc<Server>> {
    use Fault::{Crash, Freeze, Isolation, LateRequests, OneWayCut, PeerIsolation, PowerFailure, Restart, SlowLinks};
    let (nodes, plan) = (world.servers(Role::Node), &world.plan);
    let is_broker = |server: &Arc<Server>| plan.deployment.is_broker(server.id);
    let suits = |server: &&Arc<Server>| match server.role {
        Role::Node => false,
        Role::Client => {
            plan.is_busy
                && preferred.is_none()
                && matches!(fault, Crash | Freeze | Isolation | LateRequests | SlowLinks)
        }
        _ => matches!(fault, Crash | PowerFailure | Restart | Freeze | Isolation | PeerIsolation | OneWayCut),
    };
    let mut candidates: Vec<_> = world.servers.lock().iter().filter(suits).cloned().collect();
    let node_rarity = if matches!(plan.focus, Some(Focus::Connect | Focus::Sql)) { 5 } else { 2 };
    if dice.one_in(node_rarity) || candidates.is_empty() {
        candidates.clone_from(&nodes);
    }
    // Brokers have most of the disks, and all clients.
    let prefers_brokers = matches!(fault, Fault::FullDisk | Fault::HungDisk) && !dice.one_in(3)
        || plan.is_busy && preferred.is_none() && plan.focus != Some(Focus::Metadata);
    if prefers_brokers || matches!(fault, Fault::DamagedFile | Fault::OldDisk | Fault::StalledClients) {
        candidates.retain(|server| server.role != Role::Node || is_broker(server));
    }
    let any = dice.pick(&candidates);
    let is_preferred = |server: &&Arc<Server>| server.role == Role::Node && Some(server.id) == preferred;
    let target = candidates.iter().find(is_preferred).cloned().unwrap_or(any);
    match fault {
        Fault::Outage | Fault::FailingStore => nodes,
        Fault::RandomLinks => {
            [target.clone()].into_iter().chain(nodes.into_iter().filter(|node| node.id != target.id)).collect()
        }
        Fault::SoleSurvivor => {
            let is_voter = |node: &Arc<Server>| plan.deployment.voters.contains(&node.id);
            let fails =
                |node: &Arc<Server>| if plan.focus == Some(Focus::Metadata) { is_voter(node) } else { is_broker(node) };
            let mut nodes =
                world.dice("survivors").sample(&Vec::from_iter(nodes.into_iter().filter(fails)), usize::MAX);
            // Two nodes that lead in turn get epochs that the other one lacks.
            nodes.remove(if dice.one_in(5) { 2 } else { world.faults.lock().count(fault) % 2 });
            nodes
        }
        OneWayCut | Fault::StaleDns => {
            let is_peer = |node: &Arc<Server>| node.name != target.name && (!plan.is_busy || is_broker(node));
            let peers: Vec<_> = nodes.into_iter().filter(is_peer).collect();
            vec![target, dice.pick(&peers)]
        }
        _ => vec![target],
    }
}

async fn active_controller(world: &World) -> Option<i32> {
    let quorum = time::timeout(seconds(1), async { world.admin().await.describe_quorum().await });
    Some(quorum.await.ok()?.ok()?.leader_id)
}

fn destroys_copies(world: &World, fault: Fault) -> bool {
    match fault {
        Fault::PowerFailure | Fault::FailingDisk => !world.plan.syncs_everything,
        _ => matches!(fault, Fault::Replace | Fault::DamagedFile | Fault::OldDisk),
    }
}

fn allowed(world: &World, fault: Fault, target: &Server, is_replicated: bool) -> Option<Fault> {
    let (plan, faults) = (&world.plan, world.faults.lock());
    let (current, is_voter) = (faults.of(target), plan.deployment.voters.contains(&target.id));
    let is_possible = match fault {
        // After power failures of the other replicas, only the operator could choose a leader.
        Fault::Replace | Fault::OldDisk if plan.is_busy && plan.syncs_everything => false,
        Fault::Replace if is_voter => is_replicated && plan.deployment.voters.len() > 1,
        // A voter must not forget its votes.
        Fault::OldDisk if is_voter && plan.deployment.metadata_dir == "/data" => false,
        // These read or write the disk, or start the process.
        Fault::Replace | Fault::OldDisk => current.is_empty(),
        // Damage can stay unnoticed until the file is read.
        Fault::DamagedFile => !faults.contains(fault) && current.is_empty(),
        // The clocks of the other nodes protect the records.
        Fault::WrongClock => !faults.is_present(fault),
        Fault::FailingStore => plan.has(Feature::Tiered),
        _ => true,
    };
    if !is_possible || current.contains(&fault) || current.contains(&Fault::OldDisk) {
        return None;
    }
    drop(faults);
    let is_safe = !destroys_copies(world, fault) || may_lose_data(world, target, is_replicated);
    Some(if is_safe { fault } else { Fault::Crash })
}

/// Two replicas have each acknowledged record, so one broker at a time may lose data. It then is that broker.
fn may_lose_data(world: &World, server: &Server, is_replicated: bool) -> bool {
    if server.role != Role::Node || !world.plan.deployment.is_broker(server.id) {
        return true;
    }
    let weak = &mut world.faults.lock().lost_copies_of;
    let has_copies =
        !world.plan.has(Feature::ReplicationFactors) && (is_replicated || weak.is_none_or(|id| id == server.id));
    *weak = has_copies.then_some(server.id).or(*weak);
    has_copies
}

async fn apply(world: &World, fault: Fault, servers: &[Arc<Server>], lasts: Duration, dice: &mut Dice) {
    let (deployment, server) = (&world.plan.deployment, &servers[0]);
    let (own, wait) = (&server.host, time::sleep(lasts));
    let dir = dice.pick(&[deployment.log_dirs, deployment.log_dirs, &[deployment.metadata_dir]].concat());
    let dir = if deployment.is_broker(server.id) { dir } else { deployment.metadata_dir };
    match fault {
        // Some syncs are pending when the nodes and clients stop, and the nodes that have completed theirs return last.
        Fault::Outage if world.plan.is_busy => {
            let (slow, fast): (Vec<_>, Vec<_>) = servers.iter().partition(|_| !dice.one_in(3));
            slow.iter().for_each(|server| server.host.freeze_disk(Duration::from_millis(300)));
            let syncing = fast.iter().filter(|server| deployment.voters.contains(&server.id)).count();
            let write = async {
                let (user, quota) = ([("user".into(), Some("outage".into()))], Some(dice.below(1 << 40) as f64 + 1.0));
                let change = [("producer_byte_rate".to_owned(), quota)].into();
                let is_stored = world.admin().await.alter_client_quotas(&user.into(), &change).await.is_ok();
                assert!(!is_stored || syncing * 2 > deployment.voters.len(), "most voters must sync a change");
                std::future::pending::<()>().await;
            };
            let _ = time::timeout(Duration::from_millis(290), Box::pin(write)).await;
            let [slow, _fast] = [slow, fast].map(|servers| Vec::from_iter(servers.into_iter().map(Server::hold)));
            stop(world, fault, servers, dice).await;
            world.servers(Role::Client).iter().for_each(|client| client.host.kill());
            wait.await;
            drop(slow);
            time::sleep(Duration::from_millis(dice.pick(&[0, 3_000, 3_000]))).await;
        }
        Fault::Crash
        | Fault::PowerFailure
        | Fault::Outage
        | Fault::Restart
        | Fault::Replace
        | Fault::DamagedFile
        | Fault::SoleSurvivor => {
            let _stopped: Vec<_> = servers.iter().map(Server::hold).collect();
            stop(world, fault, servers, dice).await;
            wait.await;
        }
        Fault::Freeze => {
            own.pause(lasts);
            wait.await;
        }
        Fault::Isolation
        | Fault::PeerIsolation
        | Fault::OneWayCut
        | Fault::SlowLinks
        | Fault::RandomLinks
        | Fault::LateRequests
        | Fault::LateMetadata
        | Fault::ResetConnections => links::apply(world, fault, servers, lasts, dice).await,
        Fault::OldDisk => {
            let dir = dice.pick(deployment.log_dirs);
            let is_graceful = !dice.one_in(4);
            let stop = async || {
                let stopped = server.hold();
                if is_graceful {
                    shut_down(world, server).await
                } else {
                    own.power_cut()
                }
                stopped
            };
            let stopped = stop().await;
            let mut copy = own.enter(|| copy_of(dir));
            drop(stopped);
            time::sleep(lasts.max(seconds(3))).await;
            let _stopped = stop().await;
            event!("{dir} of {} is restored; graceful: {is_graceful}", server.name);
            own.enter(|| remedies::omit_moved_replicas(&mut copy, dir, deployment.log_dirs));
            own.enter(|| restore(dir, &copy));
        }
        Fault::FailingDisk => {
            event!("{dir} fails");
            let always = 1_000_000;
            let errors =
                DiskFaults { write_errors: always, sync_errors: always, name_errors: always, ..Default::default() };
            own.set_disk_faults_below(dir, errors);
            wait.await;
            own.kill();
            own.set_disk_faults(DiskFaults::default());
        }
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
            own.set_disk_delay(deployment.disk_delay);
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
            links::reset(own, &peer.host);
            wait.await;
            own.set_dns_record(&peer.name, &peer.host);
        }
        Fault::DnsOutage => {
            own.set_dns_down(true);
            links::reset(own, &dice.pick(&world.servers(Role::Node)).host);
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
            Fault::Outage | Fault::SoleSurvivor
                if world.plan.syncs_everything
                    || !world.plan.deployment.is_broker(server.id)
                    || dice.one_in(2) && may_lose_data(world, server, false) =>
            {
                server.host.power_cut()
            }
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

/// Sends some tenths of a Produce request of 1 MB, and then nothing.
async fn send_partial_request(broker: String, tenths: usize) -> std::io::Result<()> {
    let mut frame = vec![0; tenths * 100_000];
    frame[..4].copy_from_slice(&1_000_000_u32.to_be_bytes());
    frame[6..8].copy_from_slice(&8_u16.to_be_bytes());
    let stream = net::connect(&broker, 9092).await?;
    stream.write_all(&frame).await?;
    std::future::pending().await
}

//! Three zones, each with two brokers and a separate controller.

use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::NewTopic;
use ottla_env::sim::{Host, Sim, host, seeds};
use ottla_env::{random, time};

use crate::calm::metadata_end;
use crate::cluster::{EARLY_FAILOVER, admin, parse, start_node};
use crate::config::{quorum_leader, until};
use crate::load::NUMBERS;
use crate::{nodes, succession};

const BROKERS: [i32; 6] = [1, 2, 3, 4, 5, 6];
const CONTROLLERS: [i32; 3] = [7, 8, 9];

fn zone(node: i32) -> i32 {
    node % 3
}

fn node(id: i32) -> Host {
    host(&format!("node-{id}"))
}

/// Runs a scenario on a healthy cluster. It gets the id of the active controller.
fn with_zones(default_seeds: u64, scenario: impl AsyncFn(&Admin, i32)) {
    crate::print_log();
    for seed in seeds(default_seeds) {
        Sim::new(seed).untraced().run(async {
            let voters = CONTROLLERS.map(|id| format!("{id}@node-{id}:9093")).join(",");
            for id in BROKERS.into_iter().chain(CONTROLLERS) {
                let role = match BROKERS.contains(&id) {
                    true => format!("broker\nlisteners=PLAINTEXT://node-{id}:9092\nbroker.rack={}", zone(id)),
                    false => format!("controller\nlisteners=CONTROLLER://node-{id}:9093\ndefault.replication.factor=3"),
                };
                let own = format!("process.roles={role}\nnode.id={id}\ncontroller.quorum.voters={voters}\n");
                let config = parse(&(own + EARLY_FAILOVER));
                start_node(&format!("node-{id}"), config);
            }
            let admin = admin().await;
            until(async || nodes::known_brokers(1).await.len() == BROKERS.len()).await;
            let topic = NewTopic { name: NUMBERS.to_owned(), partitions: Some(6), ..NewTopic::default() };
            admin.create_topics(&[topic], false).await.expect("the controller answers");
            succession::in_sync(&admin).await;
            time::sleep(Duration::from_millis(random::below(500))).await;
            scenario(&admin, quorum_leader(&admin).await.expect("a leader")).await;
        });
    }
}

#[test]
fn the_partitions_of_a_lost_zone_move_within_four_seconds() {
    for after_active in [0, 1] {
        with_zones(3, async |_, active| {
            let is_lost = |id: &i32| zone(*id) == zone(active + after_active);
            let lost: Vec<i32> = BROKERS.into_iter().chain(CONTROLLERS).filter(is_lost).collect();
            lost.iter().for_each(|id| node(*id).pause(Duration::from_secs(60)));
            let mut took_ms = 0;
            for id in BROKERS.into_iter().filter(|id| !is_lost(id)) {
                took_ms += nodes::until_moved(id as usize, &lost).await;
                assert_eq!(nodes::known_brokers(id as usize).await.len(), 4, "the other brokers stay unfenced");
            }
            assert!(took_ms <= 4_000, "{took_ms} ms");
        });
    }
}

#[test]
fn a_new_controller_fences_no_broker_for_its_own_earlier_isolation() {
    for unreachable in [&BROKERS[..], &BROKERS[..1]] {
        with_zones(1, async |admin, active| {
            let standby = || CONTROLLERS.into_iter().filter(|id| *id != active);
            let links = || standby().flat_map(|id| unreachable.iter().map(move |broker| (node(id), node(*broker))));
            let (epoch, end) = metadata_end(admin).await;
            links().for_each(|(controller, broker)| controller.partition(&broker));
            time::sleep(Duration::from_secs(10)).await;
            node(active).kill();
            time::sleep(Duration::from_secs(1)).await;
            links().for_each(|(controller, broker)| controller.heal(&broker));
            time::sleep(Duration::from_secs(10)).await;
            assert_eq!(metadata_end(admin).await, (epoch + 1, end + 1), "only the record of the election");
        });
    }
}

#[test]
fn controllers_that_hear_no_broker_wait_for_the_sessions() {
    with_zones(1, async |admin, _| {
        let links = || CONTROLLERS.into_iter().flat_map(|id| BROKERS.map(|broker| (node(id), node(broker))));
        let before = metadata_end(admin).await;
        links().for_each(|(controller, broker)| controller.partition(&broker));
        time::sleep(Duration::from_secs(5)).await;
        links().for_each(|(controller, broker)| controller.heal(&broker));
        time::sleep(Duration::from_secs(5)).await;
        assert_eq!(metadata_end(admin).await, before);
    });
}

//! Transient faults change nothing: no fencing, no election, no change of an ISR, no rebalance and no lost record.
//!
//! Each disturbance hits every node in turn, so also the active controller. Producers with acks=all and acks=1 and a
//! group of two consumers run meanwhile. `cargo xtask chaos calm` does the same with real processes.

use ottla_env::watch;

use super::*;

const GROUP: &str = "calm";

/// Hosts of the consumers.
const MEMBERS: [&str; 2] = ["member-1", "member-2"];

async fn members(admin: &Admin) -> BTreeSet<String> {
    let members = admin.describe_group(GROUP).await.map(|group| group.members).unwrap_or_default();
    members.iter().map(|member| member.id.clone()).collect()
}

/// Returns the acknowledged records.
async fn produce(acks: &str, stopped: watch::Receiver<bool>) -> BTreeMap<(i32, i64), u64> {
    let producer = producer(&[("acks", acks), ("request.timeout.ms", "30000")]).await;
    let mut deliveries = Vec::new();
    while !*stopped.borrow() {
        let (value, partition) = (random::next_u64(), random::below(PARTITIONS as u64) as i32);
        let text = value.to_string();
        let record = ProducerRecord::new(NUMBERS, text.as_bytes()).with_partition(partition);
        deliveries.push((partition, value, producer.send(record).await.expect("the producer has memory")));
        sleep_ms(100).await;
    }
    let mut acknowledged = BTreeMap::new();
    for (partition, value, delivery) in deliveries {
        let offset = delivery.wait().await.expect("the record is acknowledged").offset;
        assert_eq!(acknowledged.insert((partition, offset), value), None, "offset {offset} was used twice");
    }
    acknowledged
}

async fn consume() {
    let mut consumer = consumer(&[("group.id", GROUP), ("session.timeout.ms", "45000")]).await;
    consumer.subscribe([NUMBERS]).expect("a valid topic");
    loop {
        // A poll may fail while connections are refused. The member ids show whether the group has changed.
        let _ = consumer.poll(Duration::from_millis(500)).await;
    }
}

/// Runs a disturbance with each node, and expects no effect.
fn changes_nothing(voters: Voters, disturb: impl AsyncFn(&Cluster, usize)) {
    simulate(1, || async {
        let (cluster, admin) = (voters.start(""), admin().await);
        create_numbers(&admin, &[]).await;
        let (stopping, stopped) = watch::channel(false);
        let producers = ["all", "1"].map(|acks| task::spawn("producer", produce(acks, stopped.clone())));
        let _consumers = MEMBERS.map(|name| host(name).spawn("consumer", consume()));
        heal(&cluster).await;
        wait_for(async || members(&admin).await.len() == MEMBERS.len()).await;
        // The checkpoint after this write to the metadata log falls into the first disturbance.
        create(&admin, &[1, 2, 3], "2").await;
        let before = (metadata_end(&admin).await, members(&admin).await);
        let active = quorum_leader(&admin).await.expect("a leader");
        for node in (0..NODES).map(|n| (index(active) + n) % NODES) {
            disturb(&cluster, node).await;
            cluster.heal();
            sleep_ms(1_000 + random::below(500)).await;
        }
        stopping.send_replace(true);
        sleep_ms(3_000).await;
        assert_eq!((metadata_end(&admin).await, members(&admin).await), before);
        let found = read_numbers(NUMBERS).await;
        for producer in producers {
            let acknowledged = producer.await.expect("the producer ends");
            assert!(acknowledged.len() > 30, "only {} records", acknowledged.len());
            assert_eq!(acknowledged.iter().find(|(place, value)| found.get(place) != Some(value)), None, "is lost");
        }
    });
}

#[test]
fn a_short_cut_changes_nothing() {
    changes_nothing(Voters::Combined, async |cluster, node| {
        for (inbound, ms) in [(CUT, 800), (CUT, 1_500), (Link::default(), 1_500)] {
            cluster.set_broker_links(node, CUT, inbound);
            sleep_ms(ms).await;
            cluster.heal();
            sleep_ms(500).await;
        }
    });
}

#[test]
fn a_short_pause_changes_nothing() {
    changes_nothing(Voters::Combined, async |cluster, node| {
        for ms in [600, 1_500] {
            cluster.hosts[node].pause(Duration::from_millis(ms));
            sleep_ms(ms + 500).await;
        }
    });
}

#[test]
fn a_frozen_disk_changes_nothing() {
    changes_nothing(Voters::Combined, async |cluster, node| {
        cluster.hosts[node].freeze_disk(Duration::from_secs(5));
        sleep_ms(5_000).await;
    });
}

#[test]
fn cpu_throttling_changes_nothing() {
    changes_nothing(Voters::Combined, async |cluster, node| {
        for _ in 0..10 {
            cluster.hosts[node].pause(Duration::from_millis(395));
            sleep_ms(400).await;
        }
    });
}

/// A lost packet delays its connection until the retransmission, so the last link stands for bursts of packet loss.
#[test]
fn delay_and_packet_loss_change_nothing() {
    changes_nothing(Voters::Combined, async |cluster, node| {
        for (min_ms, max_ms) in [(2, 2), (20, 20), (80, 80), (0, 700)] {
            let link = Link { min_latency_ns: min_ms * 1_000_000, max_latency_ns: max_ms * 1_000_000, cut: false };
            cluster.set_broker_links(node, link, link);
            sleep_ms(1_500).await;
        }
    });
}

/// Resets and refuses the connections from these hosts to both listeners of others, for some time.
async fn refuse(from: &[&str], to: &[&str], ms: u64) {
    let set = |is_refused| {
        for (from, to) in from.iter().flat_map(|from| to.iter().map(move |to| (host(from), host(to)))) {
            [9092, 9093].into_iter().for_each(|port| to.set_refused(&from, port, is_refused));
        }
    };
    set(true);
    sleep_ms(ms).await;
    set(false);
}

/// The nodes, and then the host of the producers.
const HOSTS: [&str; 5] = ["node-1", "node-2", "node-3", "node-4", "main"];

#[test]
fn a_restarting_proxy_changes_nothing() {
    for voters in [Voters::Combined, Voters::Apart] {
        changes_nothing(voters, async |_, node| {
            refuse(&HOSTS, &HOSTS[node..=node], 1_000).await;
            sleep_ms(1_000).await;
            refuse(&HOSTS, &HOSTS, 200).await;
        });
    }
}

#[test]
fn reset_connections_of_a_consumer_change_nothing() {
    changes_nothing(Voters::Combined, async |_, node| refuse(&MEMBERS[..1], &HOSTS[node..=node], 8_000).await);
}

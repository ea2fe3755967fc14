//! How long failover, shutdown and restart take in a cluster of three nodes that are brokers and voters.

use std::ops::RangeBounds;

use ottla_env::net::TcpListener;

use super::config::lose_the_isr;
use super::*;

/// Checks the milliseconds until another node knows that a failed node leads no partition. `after_active` selects the
/// node: 0 for the active controller.
#[track_caller]
fn check_failover(properties: &str, after_active: usize, fault: fn(&Cluster, usize), range: impl RangeBounds<i64>) {
    let ms = with_cluster(properties, async move |cluster, admin| {
        create_numbers(admin, &[]).await;
        let node = (index(quorum_leader(admin).await.expect("a leader")) + after_active) % NODES;
        nodes::lead(admin, node).await;
        heal(cluster).await;
        fault(cluster, node);
        nodes::until_moved((node + 1) % NODES + 1, &[node as i32 + 1]).await
    });
    assert!(range.contains(&ms), "{ms} ms with {properties:?} and after_active={after_active}");
}

fn freeze(cluster: &Cluster, node: usize) {
    cluster.hosts[node].pause(Duration::from_secs(60));
}

fn silence(cluster: &Cluster, node: usize) {
    cluster.set_broker_links(node, CUT, Link::default());
}

#[test]
fn a_failed_node_is_replaced_in_time_even_if_it_is_the_active_controller() {
    for node in [0, 1] {
        check_failover("", node, Cluster::kill, ..=100);
        for fault in [freeze, silence] {
            check_failover("", node, fault, 2_500..=4_000);
        }
    }
}

#[test]
fn by_default_only_a_crash_is_detected_before_the_session_timeout() {
    for node in [0, 1] {
        check_failover(DEFAULT_TIMEOUTS, node, Cluster::kill, ..=100);
        check_failover(DEFAULT_TIMEOUTS, node, freeze, 7_000..=10_000);
    }
}

#[test]
fn a_graceful_shutdown_waits_for_a_slow_controller() {
    with_seed(1, async {
        let (cluster, admin) = (Voters::Apart.start(""), admin().await);
        create_numbers(&admin, &[]).await;
        nodes::lead(&admin, 0).await;
        let began = time::Instant::now();
        host_of(4).freeze_disk(Duration::from_secs(20));
        cluster.stop(0).await;
        assert!((20..25).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
        assert!(nodes::until_moved(2, &[1]).await < 100);
    });
}

#[test]
fn timeouts_of_the_operator_are_obeyed() {
    check_failover("ottla.failover.timeout.ms=6000\n", 1, freeze, 5_700..6_500);
    // A session begins with the last heartbeat, up to two seconds before the fault.
    check_failover("broker.session.timeout.ms=30000\n", 1, freeze, 28_000..30_500);
    check_failover("broker.session.timeout.ms=30000\n", 1, Cluster::kill, 0..100);
    check_failover("ottla.failover.timeout.ms=-1\n", 1, freeze, 7_000..9_500);
    check_failover("ottla.failover.timeout.ms=-1\n", 1, Cluster::kill, 7_000..9_500);
    // The loss of the active controller takes the fetch timeout and a new session.
    check_failover("ottla.failover.timeout.ms=-1\n", 0, Cluster::kill, (1_500 + 9_000)..);
}

#[test]
fn an_unclean_election_waits_for_the_session() {
    // The time until the only replica in sync restarts, and the leader afterwards.
    for (down_ms, leader) in [(0, 1), (6_500, 1), (9_500, 2)] {
        with_seed(1, async move {
            let (cluster, admin) = (Voters::Apart.start(SHORT_LAG), admin().await);
            wait_for(async || nodes::known_brokers(1).await.len() == NODES).await;
            alter(&admin, ConfigResource::Broker(None), &[("unclean.leader.election.enable", "true")]).await.unwrap();
            lose_the_isr(&cluster, &admin).await;
            sleep_ms(down_ms).await;
            cluster.run(0);
            time::sleep(Duration::from_secs(12)).await;
            assert_eq!(partition(&admin).await.map(|(leader, _)| leader), Some(leader), "after {down_ms} ms");
        });
    }
}

#[test]
fn clients_of_healthy_brokers_keep_their_connections() {
    with_cluster("", async |cluster, admin| {
        create_numbers(admin, &[]).await;
        let idle = [nodes::connect(1).await.expect("it runs"), nodes::connect(2).await.expect("it runs")];
        freeze(cluster, 2);
        wait_for(async || !nodes::known_brokers(1).await.contains(&3)).await;
        time::sleep(Duration::from_secs(5)).await;
        assert!(idle.iter().all(|connection| connection.is_open()));
    });
}

#[test]
fn a_whole_cluster_stops_within_three_seconds() {
    for pause_ms in [0, 20, 300] {
        let took = with_cluster("", async move |cluster, admin| {
            create_numbers(admin, &[]).await;
            create(admin, &[3, 2, 1], "1").await;
            let began = time::Instant::now();
            cluster.stop_all(Duration::from_millis(pause_ms)).await;
            began.elapsed()
        });
        assert!(took <= Duration::from_secs(3), "{took:?} with {pause_ms} ms between the signals");
    }
}

/// After a power failure, as in a new container, no log directory proves that the previous process has ended.
#[test]
fn a_whole_cluster_is_ready_within_two_seconds_after_a_crash() {
    simulate(5, || async {
        let cluster = Voters::Combined.start("");
        create_numbers(&admin().await, &[]).await;
        (0..NODES).for_each(|node| cluster.cut_power(node));
        (0..NODES).for_each(|node| cluster.run(node));
        let mut took_ms = 0;
        for node in 1..=NODES {
            took_ms += nodes::until_moved(node, &[]).await;
        }
        assert!(took_ms <= 2_000, "{took_ms} ms");
    });
}

/// The default heartbeat interval is longer than this session.
#[test]
fn frequent_heartbeats_keep_a_short_session() {
    with_cluster("broker.session.timeout.ms=1000\nbroker.heartbeat.interval.ms=50\n", async |_, _| {
        wait_for(async || nodes::known_brokers(1).await.len() == NODES).await;
        for _ in 0..50 {
            sleep_ms(50).await;
            assert_eq!(nodes::known_brokers(1).await.len(), NODES);
        }
    });
}

/// Starts one of two voters. Returns the listener of the other one, whose part the test plays.
async fn second_voter(property: &str) -> TcpListener {
    let listener = TcpListener::bind(([0, 0, 0, 0], 9093).into()).await.expect("the port is free");
    let config = parse(&format!(
        "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@controller:9093,2@{}:9093\n\
         listeners=CONTROLLER://controller:9093\n{property}\n",
        host("main").address()
    ));
    start_node("controller", config);
    listener
}

/// The default is 2,000 ms.
#[test]
fn a_silent_voter_is_given_up() {
    with_seed(1, async {
        let silent = second_voter("controller.quorum.request.timeout.ms=300").await;
        wait_for(async || {
            let (stream, _) = silent.accept().await.expect("a connection");
            let accepted = time::Instant::now();
            while let Ok(1..) = stream.read(&mut [0; 1024]).await {}
            (290..1_000).contains(&accepted.elapsed().as_millis())
        })
        .await;
    });
}

/// The default is 20 ms.
#[test]
fn a_failed_request_to_a_voter_is_repeated_after_the_backoff() {
    with_seed(1, async {
        let closing = second_voter("controller.quorum.retry.backoff.ms=700").await;
        let mut last = None;
        wait_for(async || {
            drop(closing.accept().await.expect("a connection"));
            last.replace(time::Instant::now()).is_some_and(|last| (650..2_000).contains(&last.elapsed().as_millis()))
        })
        .await;
    });
}

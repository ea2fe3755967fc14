//! An unreachable cluster is reported as such, whenever the time of the operation ends.

use std::pin::pin;
use std::time::Duration;

use ottla_client::cluster::Topics;
use ottla_client::{ClientConfig, Cluster, Error};
use ottla_env::net::TcpListener;
use ottla_env::share::{Limits, Share};
use ottla_env::task::Runtime;
use ottla_env::{task, time};

use crate::support::mock::Mock;
use crate::support::simulated;

/// Shorter than the timeouts of the client, after which the waiting handle would give way.
const PATIENCE: Duration = Duration::from_secs(20);

/// The time ends during an attempt: the server refused the first one, and accepts a later one without a response.
#[test]
fn the_failure_before_the_last_attempt_counts() {
    simulated(async {
        let any = ([127, 0, 0, 1], 0).into();
        let address = TcpListener::bind(any).await.expect("a port").local_addr().expect("an address");
        let mut config = ClientConfig::default();
        config.set("bootstrap.servers", &address.to_string()).expect("valid");
        config.set("default.api.timeout.ms", "1500").expect("valid");
        let connecting = task::spawn("connect", async move { Cluster::connect(&config).await });
        time::sleep(Duration::from_millis(300)).await;
        let silent = TcpListener::bind(address).await.expect("the port is free");
        let failed = connecting.await.expect("no panic").expect_err("nobody responds");
        assert!(matches!(failed, Error::Bootstrap { .. }), "{failed:?}");
        drop(silent);
    });
}

/// The share has one connection, and the first handle has it.
#[test]
fn a_handle_that_cannot_connect_delays_no_other_handle() {
    let limits = Limits { blocking: 8, connections: 1, threads: 8 };
    Runtime::with_share(2, Share::new("server", limits)).expect("a runtime").block_on(async {
        let mock = Mock::start(1).await;
        let config = ClientConfig { bootstrap_servers: vec![mock.bootstrap()], ..ClientConfig::default() };
        let cluster = Cluster::connect(&config).await.expect("a connection");
        let other = cluster.with_own_connections();
        other.mark_stale();
        let mut waiting = pin!(other.refresh(Topics::Used, false));
        assert!(time::timeout(Duration::from_millis(50), &mut waiting).await.is_err(), "it has no connection");
        let refreshed = time::timeout(PATIENCE, cluster.refresh(Topics::Used, false)).await;
        refreshed.expect("the other handle is not in the way").expect("metadata");
        let shared = time::timeout(PATIENCE, waiting).await;
        assert_eq!(shared.expect("the response counts for both").expect("metadata").brokers.len(), 1);
    });
}

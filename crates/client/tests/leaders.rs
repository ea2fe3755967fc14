//! Leaders are confirmed by their current followers, whatever the client has cached.

use std::time::Duration;

use ottla_client::{ClientConfig, Cluster};
use ottla_protocol::api::ApiKey;

use crate::support::mock::{Mock, TOPIC};
use crate::support::simulated;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Caches these replicas while broker 3 is absent, moves the partition to brokers 1 and 3, and confirms its leader.
async fn is_confirmed(cached: &[i32], silent: Option<i32>) -> bool {
    let mock = Mock::start(3).await;
    mock.with(|s| (s.listed, s.replicas) = ([1, 2].into(), cached.to_vec()));
    let config = ClientConfig { bootstrap_servers: vec![mock.bootstrap()], ..ClientConfig::default() };
    let cluster = Cluster::connect(&config).await.expect("a connection");
    cluster.topic(TOPIC, false, TIMEOUT).await.expect("the topic");
    mock.with(|s| {
        (s.listed, s.replicas) = ([1, 2, 3].into(), vec![1, 3]);
        s.silent.extend(silent.map(|broker| (broker, ApiKey::Metadata)));
    });
    cluster.confirm_leaders(&[TOPIC], TIMEOUT).await.expect("the topic").is_empty()
}

#[test]
fn the_current_followers_confirm_a_leader() {
    simulated(async {
        assert!(is_confirmed(&[1, 2], None).await, "the partition was reassigned");
        assert!(is_confirmed(&[1, 2], Some(2)).await, "the previous follower is not needed");
        assert!(is_confirmed(&[1, 3], None).await, "a broker has returned");
        assert!(is_confirmed(&[4, 5], None).await, "all cached replicas have left");
        assert!(!is_confirmed(&[1, 2], Some(3)).await, "the new follower is silent");
    });
}

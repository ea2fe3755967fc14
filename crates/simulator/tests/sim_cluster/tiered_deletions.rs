//! A requested deletion of remote segments survives the failure of brokers, and restored metadata never requests one.

use ottla_protocol::messages::delete_topics_request::{DeleteTopicState, DeleteTopicsRequest};
use ottla_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::tiered_losses::{Tiered, eventually, with_tiered};
use super::*;

const ENABLE: [(&str, &str); 1] = [("remote.storage.enable", "true")];
const DISABLE: [(&str, &str); 2] = [("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")];

#[test]
fn a_topic_is_deleted_while_no_broker_runs() {
    with_tiered(&[1], async |tiered| {
        (0..NODES).for_each(|node| tiered.cluster.kill(node));
        let address = Address { host: "node-4".to_owned(), port: 9093 };
        let controller = Connection::connect(&address, &ConnectionOptions::default()).await.expect("connected");
        let topics = vec![DeleteTopicState { name: Some(NUMBERS), ..Default::default() }];
        let request = DeleteTopicsRequest { topics, timeout_ms: 10_000, ..Default::default() };
        let response = controller.send(&request).await.expect("a response");
        assert_eq!(response.decode().expect("valid").responses[0].error_code, 0);
        (0..NODES).for_each(|node| tiered.cluster.run(node));
        eventually("the store is empty", async || tiered.store.len() == 0).await;
    });
}

#[test]
fn a_restarted_leader_resumes_the_deletion() {
    with_tiered(&[1], async |tiered| {
        tiered.store.faults.lock().failing_deletions = usize::MAX;
        tiered.configure(&DISABLE).await;
        tiered.reports(&["remote-delete"], "as the test wants").await;
        tiered.cluster.cut_power(0);
        tiered.store.faults.lock().failing_deletions = 2;
        tiered.cluster.run(0);
        eventually("the store is empty", async || tiered.store.len() == 0).await;
        tiered.reports(&[], "").await;
    });
}

#[test]
fn a_follower_deletes_the_segments_if_the_leader_never_began() {
    with_tiered(&[1, 2], async |tiered| {
        // The leader keeps its role until its session expires, but does not see the change.
        tiered.cluster.set_controller_links(0, CUT, CUT);
        let follower = nodes::connect(2).await.expect("connected");
        let configs = DISABLE.map(|(name, value)| AlterableConfig { name, value: Some(value), ..Default::default() });
        let configs = Vec::from(configs);
        let topic = AlterConfigsResource { resource_type: 2, resource_name: NUMBERS, configs, ..Default::default() };
        let request = IncrementalAlterConfigsRequest { resources: vec![topic], ..Default::default() };
        follower.send(&request).await.expect("a response");
        tiered.cluster.kill(0);
        eventually("the store is empty", async || tiered.store.len() == 0).await;
    });
}

#[test]
fn metadata_from_before_a_topic_was_tiered_again_deletes_no_segment() {
    simulate(1, || async {
        let mut tiered = Tiered::with_separate_metadata().await;
        tiered.fill(0..20).await;
        tiered.configure(&DISABLE).await;
        eventually("the store is empty", async || tiered.store.len() == 0).await;
        let mut segments = 0;
        let enable = async |tiered: &Tiered| {
            tiered.configure(&ENABLE).await;
            tiered.fill(20..50).await;
            segments = tiered.store.len();
        };
        tiered.lose_metadata_of(enable).await;
        for node in 0..2 {
            tiered.reports(&["remote-segments-leftover"], "offsets 20 to 49").await;
            tiered.cluster.restart(node).await;
            // A wrong deletion would finish within this simulated time.
            time::sleep(Duration::from_secs(20)).await;
            assert_eq!(tiered.store.len(), segments);
        }
        tiered.configure(&ENABLE).await;
        tiered.reports(&[], "").await;
        tiered.configure(&DISABLE).await;
        eventually("the remedy empties the store", async || tiered.store.len() == 0).await;
    });
}

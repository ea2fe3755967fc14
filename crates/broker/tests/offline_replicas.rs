//! Metadata of a partition with a replica whose broker is down.

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use ottla_protocol::messages::metadata_response::MetadataResponse;

use crate::support::{TOPIC, decode, with_broker};

#[test]
fn only_version_0_omits_the_replica_and_reports_an_error() {
    with_broker(&[1, 2, 3], &[], |rig| async move {
        let client = rig.connect().await;
        let topics = Some(vec![MetadataRequestTopic { name: Some(TOPIC), ..Default::default() }]);
        let request = MetadataRequest { topics, ..Default::default() };
        for (version, code, replicas) in
            [(0, ErrorCode::ReplicaNotAvailable, vec![1, 2]), (1, ErrorCode::None, vec![1, 2, 3])]
        {
            client.send(version, 1, &request).await;
            let (_, answer) = client.receive().await;
            let response: MetadataResponse<'_> = decode(&answer, version, false);
            let partition = &response.topics[0].partitions[0];
            assert_eq!((partition.error_code, partition.leader_id), (code.code(), 1));
            assert_eq!((&partition.replica_nodes, &partition.isr_nodes), (&replicas, &replicas));
        }
    });
}

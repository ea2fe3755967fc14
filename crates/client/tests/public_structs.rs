//! Structs that programs build with all their fields. Another field would break these programs. What is new belongs
//! to another struct, or to a method.

use crate::all_fields::all_fields;

all_fields! { ottla_client:
    admin::ClusterDescription { cluster_id, controller_id, brokers }
    admin::DescribedBroker { id, address, rack, is_fenced }
    admin::ConfigEntry { name, value, source, is_read_only, is_sensitive }
    admin::DelegationToken { id, hmac, owner, requester, renewers, issued_ms, expires_ms, max_ms }
    admin::DescribedGroup { id, state, protocol_type, protocol, members }
    admin::DescribedMember { id, instance_id, client_id, client_host, assigned }
    admin::ListedGroup { id, protocol_type, state, group_type }
    admin::LogDirDescription { path, error, replicas }
    admin::ReplicaInfo { size_bytes, offset_lag, is_future }
    admin::PartitionReassignment { replicas, adding, removing }
    admin::QuorumDescription { leader_id, leader_epoch, high_watermark, voters, observers, listener }
    admin::QuorumReplica { id, directory_id, log_end_offset, last_fetch_ms, last_caught_up_ms }
    admin::ShareOffset { start_offset, leader_epoch, lag }
    admin::CreatedTopic { id, partitions, replication_factor, configs }
    admin::NewTopic { name, partitions, replication_factor, assignments, configs }
    cluster::Broker { id, address, rack }
    cluster::ClusterView { cluster_id, controller_id, brokers, topics }
    cluster::PartitionView { partition, leader, leader_epoch, replicas, isr, offline_replicas }
    cluster::TopicView { name, id, is_internal, error, partitions }
    connection::ConnectionOptions {
        client_id, setup_timeout, request_timeout, max_idle, max_response_bytes, max_in_flight, security
    }
    connection::Address { host, port }
    consumer::GroupMember { id, instance_id, topics, owned, generation }
    consumer::ConsumerGroupMetadata { group_id, generation, member_id, instance_id }
    consumer::ConsumerRecord {
        topic, partition, offset, leader_epoch, timestamp_ms, timestamp_type, key, value, headers
    }
    consumer::OffsetAndMetadata { offset, leader_epoch, metadata }
    consumer::SharedRecord { record, delivery_count }
    producer::ProducerRecord { topic, partition, key, value, headers, timestamp_ms }
    producer::RecordMetadata { topic, partition, offset, timestamp_ms }
    streams_group::MemberOptions {
        group_id, instance_id, process_id, topology, endpoint, client_tags, max_poll_interval, offsets
    }
    streams_group::Status { code, detail }
    streams_group::EndpointPartitions { host, port, active, standby }
    streams_group::TaskOffsets { positions, ends }
    streams_group::Assignment { active, standby, warmup }
    streams_group::InternalTopic { name, partitions, replication_factor, configs }
    streams_group::Subtopology {
        id, source_topics, changelog_topics, repartition_sink_topics, repartition_source_topics, copartition_groups
    }
    streams_group::Task { subtopology, partition }
    streams_group::Topology { epoch, subtopologies }
    FoundOffset { offset, timestamp_ms, leader_epoch }
    TopicPartition { topic, partition }
}

//! Transactional ids and their topic.

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_protocol::ErrorCode;
use ottla_protocol::message::Records;
use ottla_protocol::messages::init_producer_id_request::InitProducerIdRequest;
use ottla_protocol::messages::list_transactions_request::ListTransactionsRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

use crate::support::{Node, PATIENCE, eventually, with_node};

const TOPIC: &str = "__transaction_state";

#[test]
fn transaction_topic() {
    let properties = [
        ("transaction.state.log.num.partitions", "3"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "2"),
        ("transaction.state.log.segment.bytes", "2097152"),
    ];
    with_node(&properties, |node| async move {
        node.producer(&[("transactional.id", "x")]).await.init_transactions().await.unwrap();
        let described = node.admin().await.describe_topics(&[TOPIC.to_owned()]).await.unwrap();
        assert_eq!((described[0].partitions.len(), described[0].partitions[0].replicas.len()), (3, 1));
        let configs = node.admin().await.describe_configs(&ConfigResource::Topic(TOPIC.to_owned())).await.unwrap();
        let value = |name: &str| configs.iter().find(|c| c.name == name).and_then(|c| c.value.clone()).unwrap();
        assert_eq!((value("segment.bytes"), value("min.insync.replicas")), ("2097152".to_owned(), "2".to_owned()));
    });
}

#[test]
fn transaction_max_timeout() {
    with_node(&[("transaction.max.timeout.ms", "5000")], |node| async move {
        for (timeout, refused) in [("5001", Some(ErrorCode::InvalidTransactionTimeout)), ("5000", None)] {
            let producer = node.producer(&[("transactional.id", "x"), ("transaction.timeout.ms", timeout)]).await;
            let result = producer.init_transactions().await;
            assert_eq!(result.err().and_then(|error| error.code()), refused);
        }
    });
}

async fn listed(node: &Node) -> Vec<String> {
    let address = Address::parse(&node.server.address().to_string()).unwrap();
    let connection = Connection::connect(&address, &ConnectionOptions::default()).await.unwrap();
    let request = ListTransactionsRequest { duration_filter: -1, ..ListTransactionsRequest::default() };
    let response = connection.request(&request, PATIENCE).await.unwrap();
    response.decode().unwrap().transaction_states.iter().map(|t| t.transactional_id.to_owned()).collect()
}

#[test]
fn transactional_ids_expire() {
    let properties = [
        ("transactional.id.expiration.ms", "2000"),
        ("transaction.remove.expired.transaction.cleanup.interval.ms", "100"),
    ];
    with_node(&properties, |node| async move {
        // On a busy machine two seconds can pass before the list.
        eventually("the id is known", async || {
            node.producer(&[("transactional.id", "x")]).await.init_transactions().await.unwrap();
            listed(&node).await == ["x"]
        })
        .await;
        eventually("the id expires", async || listed(&node).await.is_empty()).await;
    });
}

/// Produces a transactional record without AddPartitionsToTxn, as a faulty client before `transaction.version` 2.
async fn produce_outside(node: &Node) -> Option<ErrorCode> {
    let address = Address::parse(&node.server.address().to_string()).unwrap();
    let connection = Connection::connect(&address, &ConnectionOptions::default()).await.unwrap();
    let init = InitProducerIdRequest {
        transactional_id: Some("x"),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        ..InitProducerIdRequest::default()
    };
    let response = connection.send_at(4, &init, PATIENCE).await.unwrap();
    let producer = response.decode().unwrap();
    let options = BatchOptions {
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        base_sequence: 0,
        transactional: true,
        ..BatchOptions::default()
    };
    let mut batch = BatchBuilder::new(options);
    batch.append(ottla_env::time::wall_clock_ms(), None, Some(b"x"), &[]);
    let bytes = batch.build();
    let partition =
        PartitionProduceData { index: 0, records: Records::Bytes(&bytes), ..PartitionProduceData::default() };
    let topic = TopicProduceData { name: "t", partition_data: vec![partition], ..TopicProduceData::default() };
    let request = ProduceRequest {
        transactional_id: Some("x"),
        acks: -1,
        timeout_ms: 10_000,
        topic_data: vec![topic],
        ..ProduceRequest::default()
    };
    let response = connection.send_at(9, &request, PATIENCE).await.unwrap();
    ErrorCode::from_code(response.decode().unwrap().responses[0].partition_responses[0].error_code)
}

#[test]
fn partition_leaders_verify_transactions() {
    let properties = [("transaction.state.log.replication.factor", "1"), ("transaction.state.log.min.isr", "1")];
    with_node(&properties, |node| async move {
        node.create("t", &[]).await;
        // A producer creates the topic of transactions.
        node.producer(&[("transactional.id", "y")]).await.init_transactions().await.unwrap();
        assert_eq!(produce_outside(&node).await, Some(ErrorCode::InvalidTxnState));
        let change = ("transaction.partition.verification.enable".to_owned(), ConfigChange::Set("false".to_owned()));
        node.admin().await.alter_configs(&ConfigResource::Broker(None), &[change], false).await.unwrap();
        assert_eq!(produce_outside(&node).await, Some(ErrorCode::None));
    });
}

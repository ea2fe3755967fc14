//! A batch that an idempotent producer sends again after many later ones. Apache Kafka 4.4.0 remembers the last five
//! batches, and answers OUT_OF_ORDER_SEQUENCE_NUMBER.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::task::Runtime;
use ottla_env::time;
use ottla_protocol::message::Records;
use ottla_protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_protocol::{ErrorCode, Uuid};
use ottla_testkit::process::Program;

use crate::kafka;
use crate::support::{Node, binary};

const TOPIC: &str = "t";
const BATCHES: i32 = 8;

/// Sends the batch with this sequence.
async fn send(connection: &Connection, topic_id: Uuid, sequence: i32) -> ErrorCode {
    let options =
        BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence: sequence, ..BatchOptions::default() };
    let mut batch = BatchBuilder::new(options);
    batch.append(time::wall_clock_ms(), None, Some(b"v"), &[]);
    let batch = batch.build();
    let data = PartitionProduceData { records: Records::Bytes(&batch), ..PartitionProduceData::default() };
    let topic = TopicProduceData { name: TOPIC, topic_id, partition_data: vec![data], ..TopicProduceData::default() };
    let request = ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![topic], ..ProduceRequest::default() };
    let response = connection.request(&request, TEST_TIMEOUT).await.unwrap();
    ErrorCode::from_code(response.decode().unwrap().responses[0].partition_responses[0].error_code).unwrap()
}

/// The answers to the first batch again, and to the last.
fn answers(program: Program) -> [ErrorCode; 2] {
    Runtime::new(2).unwrap().block_on(async {
        let node = Node::start_program(program, kafka::ONE_NODE).await;
        node.create(TOPIC, &[]).await;
        let topic_id = node.admin().await.describe_topics(&[TOPIC.to_owned()]).await.unwrap()[0].id;
        let address = Address::parse(&node.server.address().to_string()).unwrap();
        let connection = Connection::connect(&address, &ConnectionOptions::default()).await.unwrap();
        for sequence in 0..BATCHES {
            assert_eq!(send(&connection, topic_id, sequence).await, ErrorCode::None);
        }
        [send(&connection, topic_id, 0).await, send(&connection, topic_id, BATCHES - 1).await]
    })
}

#[test]
fn an_old_batch_is_a_duplicate() {
    assert_eq!(answers(Program::Ottla(binary())), [ErrorCode::DuplicateSequenceNumber, ErrorCode::None]);
}

#[test]
#[ignore = "deep: starts a JVM"]
fn an_old_batch_is_out_of_order_for_apache_kafka() {
    if let Some(home) = kafka::server("an old batch that is sent again") {
        assert_eq!(answers(Program::Kafka(home)), [ErrorCode::OutOfOrderSequenceNumber, ErrorCode::None]);
    }
}

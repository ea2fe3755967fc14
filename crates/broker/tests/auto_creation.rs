//! Automatic topic creation by Metadata: one request to the controller, and a response with leaders.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::sync::Arc;

use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_metadata::CommittedBatch;
use ottla_metadata::controller_channel::{ChannelError, ChannelResponse, ControllerChannel, RequestOrigin};
use ottla_protocol::api::ApiKey;
use ottla_protocol::message::Message;
use ottla_protocol::messages::create_topics_request::CreateTopicsRequest;
use ottla_protocol::messages::create_topics_response::{CreatableTopicResult, CreateTopicsResponse};
use ottla_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use ottla_protocol::messages::metadata_response::MetadataResponse;
use ottla_protocol::reader::Reader;
use ottla_protocol::writer::Writer;
use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;
use support::{Client, TOPIC, decode, topic, with_controller};

/// A controller that answers CreateTopics with one error code, and records the topics of each request.
struct Creator {
    code: ErrorCode,
    requests: Mutex<Vec<Vec<String>>>,
}

impl Creator {
    fn new(code: ErrorCode) -> Arc<Self> {
        Arc::new(Self { code, requests: Mutex::default() })
    }
}

impl ControllerChannel for Creator {
    fn request<'a>(&'a self, _: RequestOrigin, api_key: i16, version: i16, body: Vec<u8>) -> ChannelResponse<'a> {
        if api_key != ApiKey::CreateTopics.code() {
            return Box::pin(async { Err(ChannelError::NotController) });
        }
        let request = CreateTopicsRequest::decode(&mut Reader::new(&body), version).unwrap();
        let names: Vec<String> = request.topics.iter().map(|topic| topic.name.to_owned()).collect();
        let error_code = self.code.code();
        let result = |name| CreatableTopicResult { name, error_code, ..CreatableTopicResult::default() };
        let topics = names.iter().map(|name| result(name.as_str())).collect();
        let mut w = Writer::new();
        CreateTopicsResponse { topics, ..CreateTopicsResponse::default() }.encode(&mut w, version).unwrap();
        self.requests.lock().push(names);
        Box::pin(async move { Ok(w.into_bytes()) })
    }
}

fn request<'a>(names: &[&'a str]) -> MetadataRequest<'a> {
    let topic = |name: &&'a str| MetadataRequestTopic { name: Some(name), ..MetadataRequestTopic::default() };
    let topics = Some(names.iter().map(topic).collect());
    MetadataRequest { topics, allow_auto_topic_creation: true, ..MetadataRequest::default() }
}

/// Name, error code and leader of the first partition of each topic.
async fn topics(client: &Client) -> Vec<(String, ErrorCode, Option<i32>)> {
    let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("Metadata has a response");
    let response: MetadataResponse<'_> = decode(&answer, 8, false);
    let topics = response.topics.iter().map(|topic| {
        let leader = topic.partitions.first().map(|partition| partition.leader_id);
        (topic.name.unwrap().to_owned(), ErrorCode::from_code(topic.error_code).unwrap(), leader)
    });
    topics.collect()
}

/// librdkafka waited up to a second for its first record, because the first response had UNKNOWN_TOPIC_OR_PARTITION.
#[test]
fn the_response_waits_for_the_leader_of_a_new_topic() {
    let controller = Creator::new(ErrorCode::None);
    with_controller(Arc::clone(&controller) as _, &[1], &[], |rig| async move {
        let client = rig.connect().await;
        client.send(8, 1, &request(&["new"])).await;
        eventually("CreateTopics reaches the controller", async || !controller.requests.lock().is_empty()).await;
        let records = topic("new", Uuid([3; 16])).into();
        rig.loader.load_batches([CommittedBatch { last_offset: 12, epoch: 1, records }]).unwrap();
        assert_eq!(topics(&client).await, [("new".to_owned(), ErrorCode::None, Some(1))]);
    });
}

/// Tools that take topic names from a list of partitions repeat them. The response was as large as the square of their
/// number.
#[test]
fn topics_are_created_together_and_duplicates_returned_once() {
    let controller = Creator::new(ErrorCode::InvalidReplicationFactor);
    with_controller(Arc::clone(&controller) as _, &[1], &[], |rig| async move {
        let client = rig.connect().await;
        let expected = [
            ("a".to_owned(), ErrorCode::InvalidReplicationFactor, None),
            ("b".to_owned(), ErrorCode::InvalidReplicationFactor, None),
            (TOPIC.to_owned(), ErrorCode::None, Some(1)),
        ];
        client.send(8, 1, &request(&["b", TOPIC, "a", "b", TOPIC])).await;
        assert_eq!(topics(&client).await, expected);
        assert_eq!(*controller.requests.lock(), [["a", "b"]]);
    });
}

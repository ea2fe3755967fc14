//! A waiting request continues while the connection sends an earlier response to a client that does not read.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::sync::Arc;

use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time;
use ottla_metadata::controller_channel::{ChannelError, ChannelResponse, ControllerChannel, RequestOrigin};
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use support::{BETWEEN, encode, slow_client, with_controller};
use tokio::sync::Semaphore;

/// A controller that completes CreateTopics in steps, which the test observes.
#[derive(Debug)]
struct Slow {
    asked: Semaphore,
    may_go_on: Semaphore,
    done: Semaphore,
}

impl ControllerChannel for Slow {
    fn request<'a>(&'a self, _: RequestOrigin, api_key: i16, _: i16, _: Vec<u8>) -> ChannelResponse<'a> {
        Box::pin(async move {
            // Ignores the heartbeats of the broker.
            if api_key == ApiKey::CreateTopics.code() {
                self.asked.add_permits(1);
                self.may_go_on.acquire().await.unwrap().forget();
                self.done.add_permits(1);
            }
            Err(ChannelError::NotController)
        })
    }
}

async fn reached(step: &Semaphore, what: &str) {
    time::timeout(TEST_TIMEOUT, step.acquire()).await.expect(what).unwrap().forget();
}

#[test]
fn waiting_requests_continue_while_a_response_is_sent() {
    let nobody = || Semaphore::new(0);
    let controller = Arc::new(Slow { asked: nobody(), may_go_on: nobody(), done: nobody() });
    let channel = Arc::clone(&controller);
    with_controller(channel, &[1], &[], |rig| async move {
        let (client, all) = slow_client(&rig, BETWEEN + 1).await;
        let topic = CreatableTopic { name: "new", num_partitions: 1, replication_factor: 1, ..Default::default() };
        let create = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        let both = [encode(15, 1, &all), encode(7, 2, &create)].concat();
        client.stream.write_all(&both).await.unwrap();

        reached(&controller.asked, "begun while the answer before it is sent").await;
        controller.may_go_on.add_permits(1);
        reached(&controller.done, "woken while the answer before it is sent").await;
        let (id, answer) = client.receive().await;
        assert!(id == 1 && answer.len() > BETWEEN, "which was not taken until now");
        assert_eq!(client.receive().await.0, 2);
    });
}

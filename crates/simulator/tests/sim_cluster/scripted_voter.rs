//! A process in the place of a voter, whose requests a scenario times.

use ottla_env::net::{TcpListener, TcpStream};
use ottla_protocol::api::ApiKey;
use ottla_protocol::frame::{self, RequestHead};
use ottla_protocol::message::Message;
use ottla_protocol::messages::api_versions_response::{ApiVersion, ApiVersionsResponse};
use ottla_protocol::messages::vote_request::VoteRequest;
use ottla_protocol::messages::vote_response::{PartitionData, TopicData, VoteResponse};
use ottla_protocol::reader::Reader;
use ottla_protocol::writer::Writer;

use super::*;

const CONTROLLER_PORT: u16 = 9093;

/// What the process does with requests for its vote. It answers no others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Votes {
    Refused,
    NotAnswered,
}

/// Virtual time and API key of each request.
pub(crate) type Requests = Arc<Mutex<Vec<(i64, i16)>>>;

/// Listens on a host whose node has ended.
pub(crate) fn run(host: &Host, votes: Votes, requests: &Requests) {
    let requests = Arc::clone(requests);
    // It runs until the end of the simulation.
    let _process = host.spawn("scripted voter", async move {
        let listener = TcpListener::bind(([0, 0, 0, 0], CONTROLLER_PORT).into()).await.expect("a free port");
        while let Ok((stream, _)) = listener.accept().await {
            task::spawn("scripted voter's connection", serve(stream, votes, Arc::clone(&requests)));
        }
    });
}

async fn serve(stream: TcpStream, votes: Votes, requests: Requests) -> std::io::Result<()> {
    let mut length = [0; 4];
    loop {
        stream.read_exact(&mut length).await?;
        let mut request = vec![0; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut request).await?;
        let head = frame::read_request_head(&request).expect("a header");
        requests.lock().push((time::monotonic_ms(), head.api_key));
        let response = if head.api_key == ApiKey::ApiVersions.code() {
            encode(&head, &versions())
        } else if head.api_key == ApiKey::Vote.code() && votes == Votes::Refused {
            let body = &request[head.body_at..];
            encode(&head, &refusal(&VoteRequest::decode(&mut Reader::new(body), head.api_version).expect("a request")))
        } else {
            continue;
        };
        stream.write_all(&response).await?;
    }
}

fn encode<'a, M: Message<'a>>(head: &RequestHead<'_>, body: &M) -> Vec<u8> {
    let mut w = Writer::new();
    frame::begin_response(&mut w, head.correlation_id, head.api_key, head.api_version);
    body.encode(&mut w, head.api_version).expect("a short response");
    frame::finish_response(&mut w);
    w.into_bytes()
}

fn versions() -> ApiVersionsResponse<'static> {
    let api = |key: ApiKey, max_version| ApiVersion { api_key: key.code(), max_version, ..Default::default() };
    let api_keys = vec![api(ApiKey::ApiVersions, 5), api(ApiKey::Vote, 2), api(ApiKey::Fetch, 17)];
    ApiVersionsResponse { api_keys, ..Default::default() }
}

fn refusal<'a>(request: &VoteRequest<'a>) -> VoteResponse<'a> {
    let asked = &request.topics[0];
    let leader_epoch = asked.partitions[0].replica_epoch;
    let partitions = vec![PartitionData { leader_id: -1, leader_epoch, vote_granted: false, ..Default::default() }];
    let topics = vec![TopicData { topic_name: asked.topic_name, partitions, ..Default::default() }];
    VoteResponse { topics, ..Default::default() }
}

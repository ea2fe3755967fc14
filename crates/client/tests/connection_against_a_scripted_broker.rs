//! A connection against a scripted broker: version negotiation, pipelining, and invalid responses. An invalid response
//! closes the connection and fails all requests in flight.

use crate::support;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConnectionError;
use ottla_client::connection::{Address, Connection, ConnectionOptions, ExclusiveConnection};
use ottla_env::net::TcpListener;
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::task::{self, Runtime};
use ottla_env::time;
use ottla_protocol::frame::{self, RequestHead};
use ottla_protocol::message::Records;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use ottla_protocol::messages::api_versions_response::{ApiVersion, ApiVersionsResponse};
use ottla_protocol::messages::fetch_request::FetchRequest;
use ottla_protocol::messages::fetch_response::{FetchResponse, FetchableTopicResponse, PartitionData};
use ottla_protocol::messages::heartbeat_request::HeartbeatRequest;
use ottla_protocol::messages::heartbeat_response::HeartbeatResponse;
use ottla_protocol::messages::list_offsets_request::ListOffsetsRequest;
use support::Peer;

const FETCH: i16 = 1;
const HEARTBEAT: i16 = 12;
const API_VERSIONS: i16 = 18;

impl Peer {
    /// The handshake of a broker that supports ApiVersions up to `newest`. Returns the versions of the requests.
    async fn shake_hands(&self, newest: i16) -> Vec<i16> {
        let mut tried = Vec::new();
        loop {
            let frame = self.request().await;
            let head = frame::read_request_head(&frame).expect("a header");
            assert_eq!(head.api_key, API_VERSIONS);
            tried.push(head.api_version);
            let range =
                |api_key, max_version| ApiVersion { api_key, min_version: 0, max_version, ..Default::default() };
            let api_keys = vec![range(FETCH, 12), range(HEARTBEAT, 4), range(API_VERSIONS, newest)];
            if head.api_version > newest {
                let refusal = ApiVersionsResponse { error_code: 35, api_keys, ..Default::default() };
                self.answer(&head, 0, &refusal).await;
                continue;
            }
            self.answer(&head, head.api_version, &ApiVersionsResponse { api_keys, ..Default::default() }).await;
            return tried;
        }
    }

    async fn heartbeat(&self) -> (Vec<u8>, i32) {
        let frame = self.request().await;
        let id = frame::read_request_head(&frame).expect("a header").correlation_id;
        (frame, id)
    }

    async fn answer_heartbeat(&self, id: i32, error_code: i16) {
        let head = RequestHead { api_key: HEARTBEAT, api_version: 4, correlation_id: id, client_id: None, body_at: 0 };
        self.answer(&head, 4, &HeartbeatResponse { error_code, ..Default::default() }).await;
    }
}

fn options() -> ConnectionOptions {
    ConnectionOptions {
        request_timeout: TEST_TIMEOUT,
        setup_timeout: TEST_TIMEOUT,
        max_response_bytes: 4096,
        ..Default::default()
    }
}

/// Runs a script against a client; both must end.
fn run<S, C>(options: ConnectionOptions, script: impl FnOnce(Peer) -> S, client: impl FnOnce(Connection) -> C)
where
    S: Future<Output = ()> + Send + 'static,
    C: Future<Output = ()>,
{
    Runtime::new(1).expect("a runtime").block_on(converse(options, script, client));
}

async fn converse<S, C>(
    options: ConnectionOptions,
    script: impl FnOnce(Peer) -> S,
    client: impl FnOnce(Connection) -> C,
) where
    S: Future<Output = ()> + Send + 'static,
    C: Future<Output = ()>,
{
    let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.expect("a port is free");
    let port = listener.local_addr().expect("bound").port();
    let accepted = task::spawn("accept", async move { listener.accept().await.expect("the client connects").0 });
    let address = Address { host: "127.0.0.1".to_owned(), port };
    let connecting = task::spawn("connect", async move { Connection::connect(&address, &options).await });
    let peer = Peer(accepted.await.expect("accepted"));
    peer.shake_hands(4).await;
    let connection = connecting.await.expect("the task ends").expect("the handshake succeeds");
    let script = task::spawn("script", script(peer));
    client(connection).await;
    time::timeout(TEST_TIMEOUT, script).await.expect("the script ends").expect("the script holds");
}

fn request() -> HeartbeatRequest<'static> {
    HeartbeatRequest { group_id: "g", member_id: "m", ..Default::default() }
}

#[test]
fn a_broker_that_is_older_names_its_versions_and_is_asked_again() {
    Runtime::new(1).expect("a runtime").block_on(async {
        let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.expect("a port is free");
        let port = listener.local_addr().expect("bound").port();
        let script = task::spawn("script", async move {
            let peer = Peer(listener.accept().await.expect("the client connects").0);
            peer.shake_hands(3).await
        });
        let address = Address { host: "127.0.0.1".to_owned(), port };
        let connection = Connection::connect(&address, &options()).await.expect("it finds a common version");
        assert_eq!(script.await.expect("the script ends"), [5, 3]);
        assert_eq!(connection.version::<HeartbeatRequest<'_>>().expect("both speak it"), 4);
        let unknown = connection.version::<ListOffsetsRequest<'_>>();
        assert!(matches!(unknown, Err(ConnectionError::NoCommonVersion { api: "ListOffsets", .. })));
        assert_eq!(connection.versions().range(API_VERSIONS), Some((0, 3)));
        let none = connection.version_at_most::<ApiVersionsRequest<'_>>(-1);
        assert!(none.is_err());
    });
}

#[test]
fn requests_go_out_without_waiting_and_answers_find_theirs() {
    let script = |peer: Peer| async move {
        let (_, first) = peer.heartbeat().await;
        let (_, second) = peer.heartbeat().await;
        peer.answer_heartbeat(first, 1).await;
        peer.answer_heartbeat(second, 2).await;
    };
    run(options(), script, |connection| async move {
        let timeout = TEST_TIMEOUT;
        let first = connection.start(4, &request()).expect("there is room");
        // The broker answers as soon as it has both requests.
        assert_eq!(connection.in_flight(), 1);
        let second = connection.start(4, &request()).expect("there is room");
        let code = |r: ottla_client::connection::Response<HeartbeatRequest<'static>>| r.decode().map(|d| d.error_code);
        assert_eq!(code(second.wait(timeout).await.expect("answered")).expect("decodes"), 2);
        assert_eq!(code(first.wait(timeout).await.expect("answered")).expect("decodes"), 1);
        assert_eq!(connection.in_flight(), 0);
    });
}

#[test]
fn no_more_requests_are_in_flight_than_allowed() {
    let script = |peer: Peer| async move {
        let (_, id) = peer.heartbeat().await;
        peer.answer_heartbeat(id, 0).await;
    };
    let one = ConnectionOptions { max_in_flight: 1, ..options() };
    run(one, script, |connection| async move {
        let first = connection.start(4, &request()).expect("there is room for one");
        assert!(matches!(connection.start(4, &request()), Err(ConnectionError::Busy { limit: 1, .. })));
        first.wait(TEST_TIMEOUT).await.expect("answered");
    });
}

#[test]
fn an_answer_out_of_order_ends_the_connection() {
    let script = |peer: Peer| async move {
        let (_, first) = peer.heartbeat().await;
        peer.answer_heartbeat(first + 1, 0).await;
    };
    run(options(), script, |connection| async move {
        let failed = connection.send(&request()).await.expect_err("the wrong answer");
        assert!(failed.to_string().contains("out of order"), "{failed}");
        assert!(failed.is_retriable());
    });
}

#[test]
fn a_response_that_announces_too_much_ends_the_connection_before_it_is_read() {
    let script = |peer: Peer| async move {
        peer.heartbeat().await;
        peer.0.write_all(&5000u32.to_be_bytes()).await.expect("the client reads");
    };
    run(options(), script, |connection| async move {
        let failed = connection.send(&request()).await.expect_err("too large");
        assert!(failed.to_string().contains("declares 5000 bytes"), "{failed}");
        assert!(!connection.is_open());
    });
}

#[test]
fn a_response_that_ends_early_is_an_error_of_that_request_only() {
    let script = |peer: Peer| async move {
        let (_, id) = peer.heartbeat().await;
        let mut short = vec![0, 0, 0, 6];
        short.extend(id.to_be_bytes());
        short.extend([0, 0]);
        peer.0.write_all(&short).await.expect("the client reads");
        let (_, id) = peer.heartbeat().await;
        peer.answer_heartbeat(id, 0).await;
    };
    run(options(), script, |connection| async move {
        let response = connection.send(&request()).await.expect("a whole frame");
        assert!(matches!(response.decode(), Err(ConnectionError::Decode { api: "Heartbeat", .. })));
        connection.send(&request()).await.expect("the connection goes on");
    });
}

#[test]
fn silence_ends_the_request_and_the_connection() {
    let script = |peer: Peer| async move {
        // The client closes the connection. On a busy machine its time is over before it has written the request.
        while peer.next_request().await.is_some() {}
    };
    let impatient = ConnectionOptions { request_timeout: Duration::from_millis(50), ..options() };
    run(impatient, script, |connection| async move {
        let failed = connection.send(&request()).await.expect_err("no answer");
        assert!(matches!(failed, ConnectionError::Timeout { api: "Heartbeat", .. }));
        assert!(matches!(connection.send(&request()).await, Err(ConnectionError::Lost { .. })));
    });
}

#[test]
fn when_the_peer_hangs_up_everything_in_flight_learns_it() {
    let script = |peer: Peer| async move {
        peer.heartbeat().await;
        peer.heartbeat().await;
    };
    run(options(), script, |connection| async move {
        let pending: Vec<_> = (0..2).map(|_| connection.start(4, &request()).expect("there is room")).collect();
        for one in pending {
            let failed = one.wait(TEST_TIMEOUT).await.expect_err("the peer is gone");
            assert!(matches!(failed, ConnectionError::Lost { .. }), "{failed}");
        }
    });
}

#[test]
fn a_connection_that_nobody_uses_is_closed() {
    let script = |peer: Peer| async move {
        assert_eq!(peer.0.read(&mut [0; 1]).await.unwrap_or(0), 0);
    };
    let idle = ConnectionOptions { max_idle: Duration::from_millis(50), ..options() };
    crate::support::simulated(converse(idle, script, |connection| async move {
        let connection = Arc::new(connection);
        eventually("the idle connection closes", async || !connection.is_open()).await;
    }));
}

/// A replica fetcher appends record batches as they came: they must not be copied out of the response.
#[test]
fn record_batches_of_a_fetch_response_share_its_memory() {
    let script = |peer: Peer| async move {
        let frame = peer.request().await;
        let head = frame::read_request_head(&frame).expect("a header");
        assert_eq!((head.api_key, head.api_version), (FETCH, 12));
        let records = Records::Bytes(b"record batches");
        let topic = FetchableTopicResponse {
            topic: "t",
            partitions: vec![PartitionData { records, ..Default::default() }],
            ..Default::default()
        };
        peer.answer(&head, 12, &FetchResponse { responses: vec![topic], ..Default::default() }).await;
    };
    run(options(), script, |connection| async move {
        let request = FetchRequest { max_wait_ms: 1, ..Default::default() };
        let response = connection.request(&request, TEST_TIMEOUT).await.expect("a response");
        let decoded = response.decode().expect("a FetchResponse");
        let borrowed = decoded.responses[0].partitions[0].records.bytes();
        let shared = response.share(borrowed);
        assert_eq!((&shared[..], shared.as_ptr()), (&b"record batches"[..], borrowed.as_ptr()));
    });
}

#[test]
fn a_deadline_includes_the_wait_for_a_place_among_the_requests_in_flight() {
    let script = |peer: Peer| async move {
        peer.heartbeat().await;
        assert_eq!(peer.next_request().await, None, "the second request is never sent");
    };
    let one = ConnectionOptions { max_in_flight: 1, ..options() };
    run(one, script, |connection| async move {
        let first = connection.start(4, &request()).expect("there is room for one");
        let late = connection.request(&request(), Duration::from_millis(50)).await.expect_err("no place in time");
        assert!(matches!(late, ConnectionError::Timeout { api: "Heartbeat", .. }), "{late}");
        drop(first);
    });
}

/// Azure Event Hubs resets connections that ask for a newer version.
#[test]
fn a_service_that_resets_new_versions_is_asked_at_version_3() {
    Runtime::new(1).expect("a runtime").block_on(async {
        let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.expect("a port is free");
        let port = listener.local_addr().expect("bound").port();
        let script = task::spawn("script", async move {
            let first = Peer(listener.accept().await.expect("the client connects").0);
            first.request().await;
            drop(first);
            let second = Peer(listener.accept().await.expect("the client connects again").0);
            second.shake_hands(4).await
        });
        let address = Address { host: "127.0.0.1".to_owned(), port };
        Connection::connect(&address, &options()).await.expect("it connects");
        assert_eq!(script.await.expect("the script ends"), [3]);
    });
}

#[test]
fn each_request_of_an_exclusive_connection_has_its_own_deadline() {
    let script = |peer: Peer| async move {
        peer.answer_heartbeat(peer.heartbeat().await.1, 1).await;
        let (_, id) = peer.heartbeat().await;
        // Longer than the timeout of the first request.
        time::sleep(Duration::from_millis(2_100)).await;
        peer.answer_heartbeat(id, 2).await;
        peer.heartbeat().await;
        assert_eq!(peer.next_request().await, None, "a timeout closes the connection");
    };
    crate::support::simulated(converse(options(), script, |connection| async move {
        let mut connection = ExclusiveConnection::new(connection).await;
        for (code, seconds) in [(1, 2), (2, 3_600)] {
            let response = connection.request(&request(), Duration::from_secs(seconds)).await.expect("a response");
            assert_eq!(response.decode().expect("a HeartbeatResponse").error_code, code);
            connection.recycle(response);
        }
        let late =
            time::timeout(Duration::from_secs(20), connection.request(&request(), Duration::from_millis(50))).await;
        assert!(matches!(late, Ok(Err(ConnectionError::Timeout { api: "Heartbeat", .. }))), "{late:?}");
        assert!(!connection.is_open());
    }));
}

#[test]
fn an_exclusive_connection_fails_on_a_wrong_response_or_a_closed_socket() {
    for responds in [true, false] {
        let script = move |peer: Peer| async move {
            let (_, id) = peer.heartbeat().await;
            if responds {
                peer.answer_heartbeat(id + 1, 0).await;
            }
        };
        run(options(), script, |connection| async move {
            let mut connection = ExclusiveConnection::new(connection).await;
            let lost = connection.send(&request()).await;
            assert!(matches!(lost, Err(ConnectionError::Lost { .. })), "{lost:?}");
            assert!(!connection.is_open());
        });
    }
}

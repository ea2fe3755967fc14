//! Threads and the limits of connections.

use std::io::{ErrorKind, IoSlice};
use std::time::Duration;

use ottla_env::fs;
use ottla_env::net::TcpStream;
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::task::Runtime;
use ottla_env::time;
use ottla_protocol::frame;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::writer::Writer;
use ottla_testkit::process::{Program, Server};

use crate::support::{Node, binary, eventually, with_node};

/// Threads of the runtime, which are those of `num.network.threads` and a few that wait for files.
fn runtime_threads(node: &Node) -> usize {
    threads_named(node, "ottla-worker")
}

/// Threads of the process whose names begin so.
pub(crate) fn threads_named(node: &Node, prefix: &str) -> usize {
    let tasks = format!("/proc/{}/task", node.server.id().unwrap());
    let threads = fs::read_dir(&tasks).unwrap();
    // These files say that they are empty, so a plain read is what they want.
    #[allow(clippy::disallowed_methods, reason = "procfs is not a file system of ours")]
    let comm = |name: &str| std::fs::read_to_string(format!("{tasks}/{name}/comm")).unwrap_or_default();
    threads.iter().filter(|t| comm(&t.name).starts_with(prefix)).count()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads thread names from /proc")]
fn network_threads() {
    with_node(&[("num.network.threads", "2")], |node| async move {
        // Threads give themselves their names once they run.
        eventually("two threads", async || runtime_threads(&node) >= 2).await;
        assert!(runtime_threads(&node) < 40);
    });
    with_node(&[("num.network.threads", "40")], |node| async move {
        eventually("forty threads", async || runtime_threads(&node) >= 40).await;
    });
}

/// Whether the broker closes a connection before the deadline of an incomplete request would.
async fn closes(stream: &TcpStream) -> bool {
    let closed = async { matches!(stream.read(&mut [0; 1]).await, Ok(0) | Err(_)) };
    time::timeout(Duration::from_secs(20), closed).await == Ok(true)
}

/// An ApiVersions request of version 0 without a client id.
pub(crate) const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];

async fn start(properties: &[(&str, &str)]) -> Node {
    Node { server: Server::running(Program::Ottla(binary()), properties).await }
}

/// How many bytes of requests the broker takes from a client that reads no response.
async fn taken_bytes(receive_buffer: &str) -> usize {
    let node = start(&[("socket.send.buffer.bytes", "4096"), ("socket.receive.buffer.bytes", receive_buffer)]).await;
    let stream = TcpStream::connect(node.server.address()).await.unwrap();
    stream.set_buffer_sizes(Some(4096), Some(4096)).unwrap();
    let (requests, mut taken) = (API_VERSIONS.repeat(100), 0);
    loop {
        // The rest of a request that was cut off comes first.
        match stream.try_write_vectored(&[IoSlice::new(&requests[taken % API_VERSIONS.len()..])]) {
            Ok(bytes) => taken += bytes,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                if time::timeout(Duration::from_secs(1), stream.writable()).await.is_err() {
                    return taken;
                }
            }
            Err(error) => panic!("{error} after {taken} bytes"),
        }
    }
}

/// How much of a long response still arrives after the broker was killed: what its socket had in the buffer.
async fn buffered_bytes(send_buffer: &str) -> usize {
    let mut node = start(&[("socket.send.buffer.bytes", send_buffer)]).await;
    node.create("t", &[]).await;
    node.fill("t", 20, 100_000).await;
    let stream = TcpStream::connect(node.server.address()).await.unwrap();
    let partitions = vec![FetchPartition { partition_max_bytes: i32::MAX, ..FetchPartition::default() }];
    let topics = vec![FetchTopic { topic: "t", partitions, ..FetchTopic::default() }];
    let fetch = FetchRequest { replica_id: -1, max_bytes: i32::MAX, topics, ..FetchRequest::default() };
    let mut request = Writer::new();
    frame::encode_request(&mut request, 1, 4, 1, None, &fetch).unwrap();
    stream.write_all(&request.into_bytes()).await.unwrap();
    stream.readable().await.unwrap();
    // The broker fills the buffer while it answers another client. If it does not, the test measures again.
    node.admin().await.describe_cluster().await.unwrap();
    node.server.kill().unwrap();
    let (mut received, mut buffer) = (0, vec![0; 1 << 16]);
    while let Ok(bytes @ 1..) = stream.read(&mut buffer).await {
        received += bytes;
    }
    received
}

#[test]
fn socket_buffers() {
    Runtime::new(2).unwrap().block_on(async {
        // A busy machine may fill less than a buffer.
        eventually("a larger receive buffer takes more requests", async || {
            let (small, large) = tokio::join!(taken_bytes("4096"), taken_bytes("400000"));
            3 * large > 4 * small
        })
        .await;
        eventually("a larger send buffer holds more of a response", async || {
            let (small, large) = tokio::join!(buffered_bytes("4096"), buffered_bytes("400000"));
            large > 2 * small
        })
        .await;
    });
}

/// Connections from this machine, of which the last has sent a request.
async fn connections(node: &Node, count: usize) -> Vec<TcpStream> {
    let mut open = Vec::new();
    for _ in 0..count {
        open.push(TcpStream::connect(node.server.address()).await.unwrap());
    }
    open.last().unwrap().write_all(&API_VERSIONS).await.unwrap();
    open
}

/// Whether the last of these many connections has no response within a second, and one as soon as the others are
/// closed.
pub(crate) async fn last_waits(node: &Node, count: usize) -> bool {
    let mut open = connections(node, count).await;
    let last = open.pop().unwrap();
    let waits = time::timeout(Duration::from_secs(1), last.read(&mut [0; 1])).await.is_err();
    drop(open);
    waits && matches!(time::timeout(TEST_TIMEOUT, last.read(&mut [0; 1])).await, Ok(Ok(1)))
}

/// As in Kafka: above `max.connections` a connection waits, above `max.connections.per.ip` it is closed.
#[test]
fn connection_limits() {
    with_node(&[("max.connections", "2")], |node| async move {
        eventually("the third connection waits", async || last_waits(&node, 3).await).await;
    });
    with_node(&[("max.connections.per.ip", "2")], |node| async move {
        eventually("the third connection is closed", async || last_is_refused(&node, 3).await).await;
    });
}

/// Whether the broker closes the last of these many connections.
pub(crate) async fn last_is_refused(node: &Node, connections: usize) -> bool {
    let mut open = Vec::new();
    for _ in 0..connections {
        open.push(TcpStream::connect(node.server.address()).await.unwrap());
    }
    let last = open.last().unwrap();
    let closed = time::timeout(Duration::from_secs(2), last.read(&mut [0; 1])).await;
    matches!(closed, Ok(Ok(0) | Err(_)))
}

#[test]
fn connection_limits_of_hosts() {
    for host in ["127.0.0.1", "localhost"] {
        let overrides = format!("192.0.2.1:90,{host}:2");
        with_node(&[("max.connections.per.ip.overrides", &overrides)], |node| async move {
            eventually("the third connection is refused", async || last_is_refused(&node, 3).await).await;
        });
    }
    with_node(
        &[("max.connections.per.ip", "2"), ("max.connections.per.ip.overrides", "127.0.0.1:9")],
        |node| async move {
            eventually("its own limit is wider", async || !last_is_refused(&node, 5).await).await;
        },
    );
}

#[test]
fn idle_connections_close() {
    with_node(&[("connections.max.idle.ms", "1000")], |node| async move {
        let idle = TcpStream::connect(node.server.address()).await.unwrap();
        assert!(closes(&idle).await);
    });
}

#[test]
fn oversize_requests_close_the_connection() {
    with_node(&[("socket.request.max.bytes", "1000")], |node| async move {
        let stream = TcpStream::connect(node.server.address()).await.unwrap();
        stream.write_all(&1001i32.to_be_bytes()).await.unwrap();
        assert!(closes(&stream).await);
    });
}

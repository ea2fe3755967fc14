//! Several controllers in one process, connected over loopback: elections, replication of the metadata log, and
//! forwarding.

use crate::support;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_controller::format::QuorumKind;
use ottla_controller::raft::{Endpoint, ReplicaKey, Voter, VoterSet};
use ottla_controller::{ControllerListener, ControllerOptions, QuorumController, QuorumOptions};
use ottla_env::net::TcpListener;
use ottla_env::polling::{Polling, TEST_TIMEOUT, eventually};
use ottla_env::task::JoinHandle;
use ottla_env::time;
use ottla_metadata::{ControllerChannel, MetadataLoader};
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::describe_quorum_request::{DescribeQuorumRequest, PartitionData, TopicData};
use ottla_protocol::messages::describe_quorum_response::DescribeQuorumResponse;
use ottla_storage::LogDir;
use support::{CLUSTER_ID, Node, block_on, decode, encode, format_node, listener};

/// A node of a cluster, and its listener.
struct Member {
    node: Node,
    listener: Option<JoinHandle<()>>,
}

fn endpoint(port: u16) -> Endpoint {
    Endpoint { listener: "CONTROLLER".into(), host: "127.0.0.1".into(), port }
}

fn voters(ports: &[u16]) -> VoterSet {
    VoterSet::new((1..).zip(ports).map(|(id, port)| Voter {
        key: ReplicaKey::of_id(id),
        endpoints: vec![endpoint(*port)],
        min_kraft_version: 0,
        max_kraft_version: 1,
    }))
}

impl Member {
    fn start(id: i32, dir: &Path, socket: TcpListener, quorum: impl FnOnce(&mut QuorumOptions)) -> Self {
        let port = socket.local_addr().expect("bound").port();
        let mut member = Self::start_node(id, dir, true, Some(port), quorum);
        let channel = Arc::clone(&member.node.controller) as Arc<dyn ControllerChannel>;
        member.listener = Some(listener::serve(socket, channel));
        member
    }

    fn start_node(
        id: i32,
        dir: &Path,
        is_controller: bool,
        port: Option<u16>,
        quorum: impl FnOnce(&mut QuorumOptions),
    ) -> Self {
        let log_dir = LogDir::open(dir).expect("a formatted directory");
        let directory_id = log_dir.directory_id();
        let mut options = ControllerOptions::new(id, CLUSTER_ID);
        options.is_controller = is_controller;
        options.auto_join = true;
        options.listeners = port
            .map(|port| ControllerListener { endpoint: endpoint(port), security_protocol: 0 })
            .into_iter()
            .collect();
        let mut quorum_options = QuorumOptions::new(log_dir, CLUSTER_ID, id.unsigned_abs().into());
        quorum(&mut quorum_options);
        let loader = Arc::new(MetadataLoader::new());
        let controller = QuorumController::start(options, quorum_options, Arc::clone(&loader)).expect("starts");
        let node = Node { controller: Arc::new(controller), loader, log_dirs: vec![directory_id] };
        Self { node, listener: None }
    }

    async fn stop(self) {
        self.node.controller.stop().await.expect("stops");
        if let Some(listener) = self.listener {
            listener.abort();
        }
    }

    /// Waits until the voters of the quorum are these nodes at these ports.
    async fn wait_for_voters(&self, expected: &[(i32, u16)]) {
        let partitions = vec![PartitionData::default()];
        let topic = TopicData { topic_name: "__cluster_metadata", partitions, ..Default::default() };
        let request = encode(&DescribeQuorumRequest { topics: vec![topic], ..Default::default() }, 2);
        eventually(&format!("the voters {expected:?}"), async || {
            let answer = self.node.ask(ApiKey::DescribeQuorum, 2, request.clone()).await;
            let answer: DescribeQuorumResponse<'_> = decode(&answer, 2);
            answer.nodes.iter().map(|node| (node.node_id, node.listeners[0].port)).eq(expected.iter().copied())
        })
        .await;
    }

    async fn wait_for_topic(&self, name: &str) {
        eventually(name, async || self.node.loader.current().topics.by_name(name).is_some()).await;
    }
}

fn active(members: &[Option<Member>]) -> Option<usize> {
    members.iter().position(|member| member.as_ref().is_some_and(|m| m.node.controller.is_active()))
}

async fn wait_for_active(members: &[Option<Member>]) -> usize {
    Polling::DEFAULT.find("an active controller", async || active(members)).await
}

/// Starts three voters. Returns them with their directories and ports.
async fn three_voters(root: &Path) -> (Vec<Option<Member>>, Vec<PathBuf>, Vec<u16>) {
    let dirs: Vec<PathBuf> =
        (1..=3).map(|id| format_node(&root.join(id.to_string()), id, QuorumKind::Static)).collect();
    let mut sockets = Vec::new();
    for _ in 0..3 {
        sockets.push(listener::bind().await);
    }
    let ports: Vec<u16> = sockets.iter().map(|(_, port)| *port).collect();
    let set = |quorum: &mut QuorumOptions| quorum.voters = voters(&ports);
    let started = (1..).zip(&dirs).zip(sockets).map(|((id, dir), (socket, _))| Member::start(id, dir, socket, set));
    (started.map(Some).collect(), dirs, ports)
}

/// Publishers wait for the partitions of the node's broker, whose disk may hang.
#[test]
fn a_leader_whose_publishers_hang_resigns() {
    let root = tempfile::tempdir().expect("a directory");
    block_on(async {
        let (mut members, _, _) = three_voters(root.path()).await;
        let first = wait_for_active(&members).await;
        let first = members[first].take().expect("runs");
        first.node.register_broker(-1).await;
        assert_eq!(first.node.create_topic("orders", 1, &[]).await, 0);
        let mut paused = Vec::new();
        for member in members.iter().flatten() {
            member.wait_for_topic("orders").await;
            paused.push((&member.node.controller, member.node.controller.pause_publishing().await));
        }
        first.stop().await;
        eventually("another voter leads", async || paused.iter().any(|(controller, _)| controller.status().is_leader))
            .await;
        paused.retain(|(controller, _)| controller.status().is_leader);
        wait_for_active(&members).await;
        assert!(paused.iter().all(|(controller, _)| !controller.is_active()));
    });
}

#[test]
fn three_voters_replace_their_leader_and_keep_its_records() {
    let root = tempfile::tempdir().expect("a directory");
    block_on(async {
        let (mut members, dirs, ports) = three_voters(root.path()).await;
        let first = wait_for_active(&members).await;
        // The requests of another node reach the active controller.
        let follower = members[(first + 1) % 3].as_ref().expect("runs");
        follower.node.register_broker(-1).await;
        assert_eq!(follower.node.create_topic("orders", 2, &[]).await, 0);
        for member in members.iter().flatten() {
            member.wait_for_topic("orders").await;
        }

        members[first].take().expect("runs").stop().await;
        let second = wait_for_active(&members).await;
        assert_ne!(first, second);
        let survivor = members[(first + 1) % 3].as_ref().expect("runs");
        assert_eq!(survivor.node.create_topic("orders", 2, &[]).await, 36, "the topic still exists");
        assert_eq!(survivor.node.create_topic("payments", 1, &[]).await, 0);

        let (socket, port) = listener::bind().await;
        let mut moved = ports.clone();
        moved[first] = port;
        let id = i32::try_from(first + 1).expect("small");
        // Its address has changed, so the others cannot reach it. It finds the leader itself.
        let back = Member::start(id, &dirs[first], socket, |quorum| quorum.voters = voters(&moved));
        back.wait_for_topic("payments").await;
        back.stop().await;
        for member in members.into_iter().flatten() {
            member.stop().await;
        }
    });
}

/// `format` wrote another port for voter 1, and voter 2 starts again on another one.
#[test]
fn a_controller_joins_the_voters_and_announces_its_address() {
    let root = tempfile::tempdir().expect("a directory");
    let first = format_node(&root.path().join("1"), 1, support::standalone());
    let second = format_node(&root.path().join("2"), 2, QuorumKind::NoInitialControllers);
    block_on(async {
        let (socket, port) = listener::bind().await;
        let one = Member::start(1, &first, socket, |_| {});
        one.wait_for_voters(&[(1, port)]).await;
        let bootstrap = |quorum: &mut QuorumOptions| quorum.bootstrap_servers = vec![("127.0.0.1".into(), port)];
        for _ in 0..2 {
            let (socket, second_port) = listener::bind().await;
            let two = Member::start(2, &second, socket, bootstrap);
            one.wait_for_voters(&[(1, port), (2, second_port)]).await;
            two.stop().await;
        }
        one.stop().await;
    });
}

#[test]
fn a_node_without_the_controller_role_follows_and_forwards() {
    let root = tempfile::tempdir().expect("a directory");
    let first = format_node(&root.path().join("1"), 1, support::standalone());
    let second = format_node(&root.path().join("2"), 2, QuorumKind::NoInitialControllers);
    block_on(async {
        let (socket, port) = listener::bind().await;
        let controller = Member::start(1, &first, socket, |_| {});
        controller.node.register_broker(-1).await;
        assert_eq!(controller.node.create_topic("orders", 1, &[]).await, 0);
        let bootstrap = |quorum: &mut QuorumOptions| quorum.bootstrap_servers = vec![("127.0.0.1".into(), port)];
        let observer = Member::start_node(2, &second, false, None, bootstrap);
        let caught_up = time::timeout(TEST_TIMEOUT, observer.node.controller.caught_up()).await;
        assert_eq!(caught_up.ok(), Some(true));
        assert!(observer.node.loader.current().topics.by_name("orders").is_some(), "it has caught up with the log");
        assert_eq!(observer.node.create_topic("payments", 1, &[]).await, 0);
        observer.wait_for_topic("payments").await;
        assert!(!observer.node.controller.is_active());
        observer.stop().await;
        controller.stop().await;
    });
}

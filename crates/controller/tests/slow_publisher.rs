//! A slow publisher delays only the responses whose records it publishes.

use crate::support;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_controller::raft::VoterSet;
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::task::StopSignal;
use ottla_env::{task, time};
use ottla_metadata::delta::MetadataDelta;
use ottla_metadata::{MetadataImage, MetadataPublisher};
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use support::{Node, block_on, encode, format_dir, standalone};

/// Blocks on topic `slow` until the signal.
#[derive(Default)]
struct Slow {
    begun: AtomicBool,
    done: StopSignal,
}

impl MetadataPublisher for Slow {
    fn name(&self) -> &'static str {
        "slow"
    }

    fn publish(&self, delta: &MetadataDelta, image: &Arc<MetadataImage>) {
        let is_slow = |id| image.topics.by_id(id).is_some_and(|topic| &*topic.name == "slow");
        if delta.topics().changed.keys().any(|id| is_slow(*id)) {
            self.begun.store(true, Ordering::SeqCst);
            task::blocking_here(|| while !self.done.wait_ms(60_000) {});
        }
    }
}

#[test]
fn the_controller_goes_on_while_files_are_made() {
    let root = tempfile::tempdir().expect("a directory");
    let dir = format_dir(root.path(), standalone());
    block_on(async {
        let node = Arc::new(Node::start(&dir, VoterSet::default()).expect("starts"));
        let epoch = node.register_broker(-1).await;
        let publisher = Arc::new(Slow::default());
        node.loader.add_publisher(Arc::clone(&publisher) as _);
        let create = |name: &'static str| {
            let node = Arc::clone(&node);
            task::spawn("create", async move { node.create_topic(name, 1, &[]).await })
        };
        let slow = create("slow");
        eventually("publishing begins", async || publisher.begun.load(Ordering::SeqCst)).await;

        for _ in 0..3 {
            time::timeout(TEST_TIMEOUT, node.heartbeat(epoch, false)).await.expect("heartbeats are answered meanwhile");
        }
        let refused = time::timeout(TEST_TIMEOUT, node.create_topic("slow", 1, &[])).await;
        assert_eq!(refused.expect("decided meanwhile"), 36, "it exists, though its files do not yet");
        let next = create("next");
        assert!(!slow.is_finished() && !next.is_finished(), "who created a topic is told when it is there");
        assert!(node.loader.current().topics.by_name("slow").is_some());

        publisher.done.stop();
        for created in [slow, next] {
            assert_eq!(time::timeout(TEST_TIMEOUT, created).await.expect("now").expect("ends"), 0);
        }
        assert!(node.loader.current().topics.by_name("next").is_some());
        node.controller.stop().await.expect("stops");
    });
}

#[test]
fn a_stop_waits_for_what_is_being_published() {
    let root = tempfile::tempdir().expect("a directory");
    let dir = format_dir(root.path(), standalone());
    block_on(async {
        let node = Arc::new(Node::start(&dir, VoterSet::default()).expect("starts"));
        node.register_broker(-1).await;
        let publisher = Arc::new(Slow::default());
        node.loader.add_publisher(Arc::clone(&publisher) as _);
        let creating = Arc::clone(&node);
        task::spawn("create", async move { creating.create_topic("slow", 1, &[]).await });
        eventually("publishing begins", async || publisher.begun.load(Ordering::SeqCst)).await;
        let early = time::timeout(Duration::from_millis(100), node.controller.stop()).await;
        assert!(early.is_err(), "files are still being made");
        publisher.done.stop();
        time::timeout(TEST_TIMEOUT, node.controller.ended()).await.expect("now").expect("stops");
    });
}

#[test]
fn an_acl_and_its_retry_are_acknowledged_only_after_their_publication() {
    let root = tempfile::tempdir().expect("a directory");
    let dir = format_dir(root.path(), standalone());
    block_on(async {
        let node = Node::start_with(&dir, VoterSet::default(), |options| options.has_authorizer = true);
        let node = Arc::new(node.expect("starts"));
        node.register_broker(-1).await;
        let publisher = Arc::new(Slow::default());
        node.loader.add_publisher(Arc::clone(&publisher) as _);
        assert_eq!(node.create_topic("slow", 1, &[]).await, 0, "a stalled loader does not block other changes");

        let deny_read = AclCreation {
            resource_type: 2,
            resource_name: "slow",
            resource_pattern_type: 3,
            principal: "User:alice",
            host: "*",
            operation: 3,
            permission_type: 2,
            ..Default::default()
        };
        let body = encode(&CreateAclsRequest { creations: vec![deny_read], ..Default::default() }, 3);
        let create = || {
            let (node, body) = (Arc::clone(&node), body.clone());
            task::spawn("create", async move {
                node.ask(ApiKey::CreateAcls, 3, body).await;
                node.loader.current().acls.iter().count()
            })
        };
        let attempts = [create(), create()];
        for name in ["a", "b", "c"] {
            node.create_topic(name, 1, &[]).await;
        }
        publisher.done.stop();
        for attempt in attempts {
            assert_eq!(time::timeout(TEST_TIMEOUT, attempt).await.expect("now").expect("ends"), 1);
        }
        assert_eq!(time::timeout(TEST_TIMEOUT, create()).await.expect("nothing is left to publish").expect("ends"), 1);
        node.controller.stop().await.expect("stops");
    });
}

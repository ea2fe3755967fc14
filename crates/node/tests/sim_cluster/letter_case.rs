//! Topic names that differ only in case.

use ottla_env::fs;

use crate::cluster::{DATA, admin};
use crate::layout::{Layout, Nodes, count, create, node, topic, write};
use crate::simulate;

async fn start() -> Nodes {
    let nodes = Layout { brokers: &[1], voters: &[4], ..Layout::default() }.start().await;
    create(topic("orders", &[1], &[]), 2).await;
    nodes
}

/// Makes the broker's probe find a file system that ignores case.
fn ignore_case() {
    node(1).enter(|| fs::write_atomically(format!("{DATA}/META.PROPERTIES"), "")).expect("written");
}

async fn restart(nodes: &mut Nodes) {
    nodes.stop(1).await;
    nodes.run(1);
}

#[test]
fn both_topics_work_on_a_case_sensitive_file_system() {
    simulate(1, || async {
        let mut nodes = start().await;
        create(topic("ORDERS", &[1], &[]), 3).await;
        restart(&mut nodes).await;
        assert_eq!((count("orders").await, count("ORDERS").await), (2, 3));
    });
}

#[test]
fn the_controller_refuses_the_second_topic() {
    simulate(1, || async {
        let mut nodes = start().await;
        ignore_case();
        restart(&mut nodes).await;
        let topics = ["ORDERS", "new", "NEW", "__CLUSTER_METADATA"].map(|name| topic(name, &[1], &[]));
        let mut created = admin().await.create_topics(&topics, false).await.expect("a response");
        created.remove("new").expect("a result").expect("the first name is accepted");
        for (name, result) in created {
            let error = result.expect_err("refused").to_string();
            assert!(error.contains(&format!("existing topic: {}.", name.to_lowercase())), "{error}");
        }
    });
}

/// The controller does not know of the file system, as if it ran Apache Kafka.
#[test]
fn the_broker_never_uses_the_path_of_another_topic() {
    simulate(1, || async {
        let mut nodes = start().await;
        ignore_case();
        let topics = ["ORDERS", "new", "NEW"].map(|name| topic(name, &[1], &[]));
        admin().await.create_topics(&topics, false).await.expect("a response");
        write("orders", 2).await;
        restart(&mut nodes).await;
        assert_eq!(count("orders").await, 4);
        let exists = |name: &str| node(1).enter(|| fs::exists(format!("{DATA}/{name}-0")));
        assert!(!exists("ORDERS") && exists("new") != exists("NEW"));
    });
}

//! Topic names that differ only in case.

use super::*;

fn with_orders(scenario: impl AsyncFn(&Cluster)) {
    simulate(1, || async {
        let nodes = started(layout(&[1], &[4], "")).await;
        create_filled("orders", &[1], &[], 2).await;
        scenario(&nodes).await;
    });
}

/// Makes the broker's probe find a file system that ignores case.
fn ignore_case() {
    host_of(1).enter(|| fs::write_atomically(format!("{DATA}/META.PROPERTIES"), "")).expect("written");
}

#[test]
fn both_topics_work_on_a_case_sensitive_file_system() {
    with_orders(async |nodes| {
        create_filled("ORDERS", &[1], &[], 3).await;
        nodes.restart(0).await;
        assert_eq!((read_all("orders").await.len(), read_all("ORDERS").await.len()), (2, 3));
    });
}

#[test]
fn the_controller_refuses_the_second_topic() {
    with_orders(async |nodes| {
        ignore_case();
        nodes.restart(0).await;
        let topics = ["ORDERS", "new", "NEW", "__CLUSTER_METADATA"].map(|name| new_topic(name, &[&[1]], &[]));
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
    with_orders(async |nodes| {
        ignore_case();
        let topics = ["ORDERS", "new", "NEW"].map(|name| new_topic(name, &[&[1]], &[]));
        admin().await.create_topics(&topics, false).await.expect("a response");
        fill("orders", 2).await;
        nodes.restart(0).await;
        assert_eq!(read_all("orders").await.len(), 4);
        let exists = |name: &str| host_of(1).enter(|| fs::exists(format!("{DATA}/{name}-0")));
        assert!(!exists("ORDERS") && exists("new") != exists("NEW"));
    });
}

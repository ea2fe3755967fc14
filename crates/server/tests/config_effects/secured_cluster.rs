//! Nodes that reach each other through TLS and SASL only.

use ottla_client::admin::NewTopic;
use ottla_client::{Admin, Producer, ProducerConfig, ProducerRecord};
use ottla_env::task::Runtime;

use crate::secured::{SCRAM, certificates, client, controller_and_broker, format_all, start, three_nodes};
use crate::support::eventually;

#[test]
fn brokers_and_controllers_authenticate() {
    let root = tempfile::tempdir().unwrap();
    let stores = certificates(&root.path().join("ca"), "127.0.0.1");
    let trusted = stores[1].1.clone();
    Runtime::new(2).unwrap().block_on(async {
        let mut nodes = three_nodes(|_| stores.to_vec()).await;
        start(&mut nodes).await;
        let client = client(&nodes[0], &trusted, "SCRAM-SHA-512", SCRAM);
        let admin = Admin::connect(&client).await.unwrap();
        eventually("three brokers", async || admin.describe_cluster().await.unwrap().brokers.len() == 3).await;
        let configs = [("min.insync.replicas".to_owned(), "3".to_owned())].into();
        let new = NewTopic {
            name: "t".into(),
            partitions: Some(3),
            replication_factor: Some(3),
            configs,
            ..NewTopic::default()
        };
        admin.create_topics(&[new], false).await.unwrap().remove("t").unwrap().unwrap();
        let producer = Producer::connect(ProducerConfig { client, ..ProducerConfig::default() }).await.unwrap();
        for _ in 0..30 {
            // All three replicas acknowledge it.
            producer.send(ProducerRecord::new("t", b"x")).await.unwrap().wait().await.unwrap();
        }
        for node in &nodes {
            assert!(!node.log().contains("-secret"), "{}", node.log_tail());
        }
    });
}

#[test]
fn brokers_check_the_host_names_of_others() {
    let root = tempfile::tempdir().unwrap();
    let [key, trusted] = certificates(&root.path().join("ca"), "elsewhere.example");
    for (algorithm, joins) in [("", true), ("https", false)] {
        Runtime::new(2).unwrap().block_on(async {
            let properties = [
                ("listener.security.protocol.map", "CLIENTS:PLAINTEXT,CONTROLLER:SSL"),
                ("inter.broker.listener.name", "CLIENTS"),
                (key.0, &key.1),
                (trusted.0, &trusted.1),
                ("ssl.endpoint.identification.algorithm", algorithm),
            ];
            let mut nodes = controller_and_broker(&properties).await;
            format_all(&nodes);
            for node in &mut nodes {
                node.start().await.unwrap();
            }
            if joins {
                nodes[1].clients().admin().await;
            } else {
                let refuses = async || nodes[1].log().contains("NotValidForName");
                eventually("the broker refuses the certificate of the controller", refuses).await;
            }
        });
    }
}

//! A controller joins the voters of a dynamic quorum by itself (KIP-1186), or by `ottla cluster quorum`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_env::task::Runtime;
use ottla_testkit::fixture::CLUSTER_ID;
use ottla_testkit::process::{Program, Server, free_port_and_next};

use crate::command_line::Running;
use crate::support::{binary, eventually, ottla};

async fn node(properties: &[(&str, &str)], kind: &str) -> Server {
    let node = Server::new(Program::Ottla(binary()), properties).await.unwrap();
    node.format(CLUSTER_ID, &[kind]);
    node
}

async fn controller(id: &str, quorum: &str, joins: &str) -> Server {
    let properties = [
        ("node.id", id),
        ("process.roles", "controller"),
        // A server counts as started when its first port accepts connections.
        ("listeners", "CONTROLLER://127.0.0.1:{port}"),
        ("advertised.listeners", "CONTROLLER://127.0.0.1:{port}"),
        ("controller.quorum.bootstrap.servers", quorum),
        ("controller.quorum.auto.join.enable", joins),
    ];
    node(&properties, "--no-initial-controllers").await
}

async fn has_role(server: &str, id: &str, role: &str) {
    eventually(&format!("node {id} is {role}"), async || {
        let described = ottla(["cluster", "describe", "-b", server]).stdout;
        described.lines().any(|line| line.split_whitespace().take(2).eq([id, role]))
    })
    .await;
}

#[test]
fn a_controller_joins_the_voters_if_it_may_or_is_told_to() {
    Runtime::new(2).unwrap().block_on(async {
        let own = [("controller.quorum.bootstrap.servers", "127.0.0.1:{controller_port}")];
        let mut first = node(&own, "--standalone").await;
        first.start().await.unwrap();
        let (server, quorum) = (first.address().to_string(), first.controller_address().to_string());
        for (id, joins) in [("2", "false"), ("3", "true")] {
            let mut other = controller(id, &quorum, joins).await;
            other.start().await.unwrap();
            let role = if joins == "true" { "voter" } else { "observer" };
            has_role(&server, id, role).await;
            if joins == "false" {
                let change = |words: &[&str]| {
                    let changed = ottla([&["cluster", "quorum"], words, &["-b", &server, "--execute"]].concat());
                    assert_eq!(changed.code, Some(0), "{}", changed.stderr);
                };
                change(&["add", id, &other.address().to_string()]);
                has_role(&server, id, "voter").await;
                change(&["remove", id]);
                has_role(&server, id, "observer").await;
            }
        }
    });
}

#[test]
fn a_removed_controller_does_not_stay_registered() {
    Runtime::new(2).unwrap().block_on(async {
        let own = [("controller.quorum.bootstrap.servers", "127.0.0.1:{controller_port}")];
        let mut first = node(&own, "--standalone").await;
        first.start().await.unwrap();
        let (server, quorum) = (first.address().to_string(), first.controller_address().to_string());
        let run = |line: &str| ottla(line.split(' ').chain(["--bootstrap-server", &server]));
        let mut others = Vec::new();
        for id in ["2", "3"] {
            let mut other = controller(id, &quorum, "false").await;
            other.start().await.unwrap();
            has_role(&server, id, "observer").await;
            let add = format!("cluster quorum add {id} {} --execute", other.address());
            eventually("it becomes a voter", async || run(&add).code == Some(0)).await;
            others.push(other);
        }
        let mut removal = Running::start(&["cluster", "remove", "3", "--execute", "-b", &server]);
        removal.says("stop it now").await;
        others[1].stop().await.unwrap();
        assert_eq!(removal.code().await, Some(0), "{}", removal.told());

        // The quorum of two needs the second voter until it is removed.
        let removed = run("cluster remove 2 --execute");
        assert!(removed.code == Some(0) && removed.stderr.contains("unregister-controller"), "{}", removed.stderr);
        let endpoints = ["kafka-cluster", "list-endpoints", "--bootstrap-controller", &quorum];
        let registered = || ottla(endpoints).stdout.matches("controller").count();
        eventually("it registers again", async || registered() == 2).await;
        others[0].stop().await.unwrap();
        assert_eq!(run("kafka-cluster unregister-controller --id 2").code, Some(0));
        eventually("one controller remains", async || registered() == 1).await;
    });
}

#[test]
fn one_node_grows_to_three_by_two_commands_each() {
    Runtime::new(2).unwrap().block_on(async {
        let own = [("controller.quorum.bootstrap.servers", "127.0.0.1:{controller_port}")];
        let mut first = node(&own, "--standalone").await;
        first.start().await.unwrap();
        let server = first.address().to_string();
        let dir = tempfile::tempdir().unwrap();
        let mut nodes = Vec::new();
        for id in ["2", "3"] {
            let (new, port) = (dir.path().join(id), free_port_and_next().await.unwrap().to_string());
            let new = new.to_str().unwrap();
            let flags = ["--controller", "--host", "127.0.0.1", "--port", &port, "-b", &server];
            let joined = ottla(["cluster", "join", new].into_iter().chain(flags));
            assert_eq!(joined.code, Some(0), "{}", joined.stderr);
            assert!(joined.stdout.contains(&format!("Start node {id}:")), "{}", joined.stdout);
            nodes.push(Running::start(&["server", "--config", &format!("{new}/server.properties")]));
            has_role(&server, id, "voter").await;
        }
        let refused = ottla(["cluster", "join", "x", "--host", "d.example.com", "-b", &server]);
        assert!(refused.stderr.contains("which d.example.com cannot reach"), "{}", refused.stderr);
    });
}

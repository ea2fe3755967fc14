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
            let properties = [
                ("node.id", id),
                ("process.roles", "controller"),
                // A server counts as started when its first port accepts connections.
                ("listeners", "CONTROLLER://127.0.0.1:{port}"),
                ("advertised.listeners", "CONTROLLER://127.0.0.1:{port}"),
                ("controller.quorum.bootstrap.servers", &quorum),
                ("controller.quorum.auto.join.enable", joins),
            ];
            let mut other = node(&properties, "--no-initial-controllers").await;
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

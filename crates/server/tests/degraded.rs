//! A node exits instead of running without one of its tasks, or as a second cluster.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::process::{ProcessError, Program, Server, free_port_and_next};

use crate::command_line::Running;
use crate::support::{binary, eventually, ottla, with_node};

/// Starts a node that exits by itself, and returns its exit status.
async fn exit_status(server: &mut Server) -> Option<i32> {
    match server.start().await {
        Ok(()) => server.ended().await.unwrap().code(),
        Err(ProcessError::Ended { status, .. }) => status.code(),
        Err(error) => panic!("{error}"),
    }
}

#[cfg(debug_assertions)]
#[test]
fn a_panic_in_a_permanent_task_stops_the_node() {
    Runtime::new(1).unwrap().block_on(async {
        for task in ["groups", "acceptor", "log-flusher", "log-cleaner", "metadata-sync", "waiting partitions"] {
            let server = Server::new(Program::Ottla(binary()), &[]).await.unwrap();
            let mut server = server.with_environment(&[("INJECT_PANIC_IN_TASK", task)]);
            assert_eq!(exit_status(&mut server).await, Some(3), "{}", server.log());
            assert!(server.log().contains(&format!("task {task} panicked: injected")), "{}", server.log());
            assert!(!fs::exists(server.data().join(".kafka_cleanshutdown")));
        }
    });
}

#[test]
fn a_first_node_that_has_lost_its_disk_does_not_serve_a_second_cluster() {
    lose_disk(false);
    lose_disk(true);
}

fn lose_disk(keeps_cluster_id: bool) {
    with_node(&[], |mut first| async move {
        let admin = first.admin().await;
        let cluster_id = admin.describe_cluster().await.unwrap().cluster_id;
        let listener = format!("PLAINTEXT://127.0.0.1:{}", free_port_and_next().await.unwrap());
        let voters = format!("1@{}", first.server.controller_address());
        let data = tempfile::tempdir().unwrap();
        let file = data.path().join("server.properties");
        let properties = format!(
            "process.roles=broker\nnode.id=2\nlisteners={listener}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.voters={voters}\nlog.dirs={}/data\n",
            data.path().display()
        );
        fs::write_atomically(&file, properties).unwrap();
        let file = file.to_str().unwrap();
        ottla(["storage", "format", "--config", file, &format!("--cluster-id={cluster_id}")]);
        let _second = Running::start(&["server", "--config", file]);
        eventually("the broker has joined", async || {
            admin.describe_cluster().await.unwrap().brokers.iter().any(|b| b.id == 2 && !b.is_fenced)
        })
        .await;

        first.server =
            first.server.with_environment(&[("CLUSTER_ID", if keeps_cluster_id { &cluster_id } else { "" })]);
        let server = &mut first.server;
        server.kill().unwrap();
        fs::remove_dir_all(server.data()).unwrap();
        assert_eq!(exit_status(server).await, Some(3), "{}", server.log());
        assert_eq!(exit_status(server).await, Some(1), "a restart is refused");
        assert_eq!(server.log().matches("created a new cluster on an empty disk").count(), 2);

        fs::remove_file(server.data().join("second-cluster-detected")).unwrap();
        server.start().await.unwrap();
        let new_id = first.admin().await.describe_cluster().await.unwrap().cluster_id;
        assert_eq!(new_id == cluster_id, keeps_cluster_id);
    });
}

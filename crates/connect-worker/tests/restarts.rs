//! Tasks that fail, and configurations that cannot work.

use ottla_connect_worker::runtime::{Mode, Plugins};
use ottla_env::time;
use serde_json::{Value, json};

use crate::numbers::{FAILS_AT, Numbers};
use crate::support::{eventually, get, send, with_node};

#[test]
fn a_task_starts_again_and_tells_why_it_had_failed() {
    with_node(|node| async move {
        let offsets = node.path("connect.offsets");
        let properties = [("offset.storage.file.filename", offsets.as_str())];
        let worker = node.worker_with(Plugins(&[&Numbers]), Mode::Standalone(Vec::new()), &properties).await;
        let rest = worker.address();
        let mut config = json!({ "connector.class": "Numbers", "topic": "restarted", "first": "1000", "last": "1009", "password": "wrong" });
        let refused = send(rest, "PUT /connectors/a/config", &config).await;
        assert_eq!(refused.status, 400, "{refused:?}");
        assert!(refused.body["message"].as_str().unwrap().contains("the system refuses it"), "{refused:?}");
        let validate = "PUT /connector-plugins/Numbers/config/validate";
        config["name"] = json!("a");
        assert_eq!(send(rest, validate, &config).await.body["error_count"], 1);

        config["password"] = json!("right");
        config["ottla.task.restart.delay.ms"] = json!("100");
        FAILS_AT.lock().extend([1_001, 1_002]);
        let before_ms = time::wall_clock_ms();
        assert_eq!(send(rest, "PUT /connectors/a/config", &config).await.status, 201);
        let status = async || get(rest, "/connectors/a/tasks/0/status").await.body;
        eventually("the task has failed twice, and runs", async || {
            let status = status().await;
            status["state"] == "RUNNING" && status["failures"]["count"] == 2
        })
        .await;
        let failures = status().await["failures"].clone();
        assert_eq!(
            (&failures["reason"], &failures["next_restart"]),
            (&json!("lost the connection at 1002"), &Value::Null)
        );
        assert!(
            failures["since"].as_str().unwrap()
                >= ottla_connect_api::data::Moment::from_ms(before_ms).to_string().as_str()
        );
        eventually("all numbers are there", async || {
            node.values("restarted").await.last().is_some_and(|last| last == "1009")
        })
        .await;
        let metrics = get(rest, "/metrics").await.text;
        let sample = "ottla_connect_task_restarts_total{connector=\"a\",task=\"0\"} 2";
        assert!(metrics.lines().any(|line| line == sample), "{metrics}");
        worker.stop().await;
    });
}

#[test]
fn the_same_configuration_starts_what_has_failed() {
    with_node(|node| async move {
        let offsets = node.path("connect.offsets");
        let properties = [("offset.storage.file.filename", offsets.as_str())];
        let worker = node.worker_with(Plugins(&[&Numbers]), Mode::Standalone(Vec::new()), &properties).await;
        let rest = worker.address();
        let config = json!({
            "connector.class": "Numbers",
            "topic": "again",
            "first": "2000",
            "last": "2009",
            "needs.user": "true",
        });
        FAILS_AT.lock().push(2_003);
        assert_eq!(send(rest, "PUT /connectors/b/config", &config).await.status, 201);
        let status = async || get(rest, "/connectors/b/tasks/0/status").await.body;
        let is = async |state: &str| status().await["state"] == state;
        eventually("the task has failed", async || is("FAILED").await).await;
        let failures = status().await["failures"].clone();
        assert_eq!((&failures["count"], &failures["next_restart"]), (&json!(1), &Value::Null), "only a user can help");
        assert_eq!(send(rest, "PUT /connectors/b/config", &config).await.status, 200);
        eventually("the task is running", async || is("RUNNING").await).await;
        worker.stop().await;
    });
}

//! The console's API neither truncates nor overwrites, and says what a user may do and why a request failed.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::ProducerRecord;
use serde_json::{Value, json};

use crate::console_actions::{done, seen, with_console};
use crate::support::http::{get, post};
use crate::support::{commit, eventually};

#[test]
fn an_export_has_all_records_and_a_search_counts_each_once() {
    const RECORDS: usize = 12_001;
    with_console(&[], |node, http| async move {
        done(http, "/topics", json!({ "topic": "t", "partitions": 2 })).await;
        let producer = node.producer(&[]).await;
        let mut deliveries = Vec::new();
        for n in 0..RECORDS {
            let value = json!({ "n": n }).to_string();
            let record = ProducerRecord::new("t", value.as_bytes()).with_partition(n as i32 % 2);
            deliveries.push(producer.send(record).await.unwrap());
        }
        for delivery in deliveries {
            delivery.wait().await.unwrap();
        }
        for (query, lines) in
            [("", RECORDS), ("from=earliest", RECORDS), ("format=csv&field=/n", RECORDS + 1), ("limit=6000", 6000)]
        {
            let file = get(http, &format!("/api/topics/t/records/file?{query}")).await.body;
            let records = file.lines().filter(|line| line.contains("value") || line.contains("\"\"n\"\""));
            assert_eq!((records.count(), file.contains("incomplete")), (lines, false), "{query}");
        }
        let (mut scanned, mut place) = (0, Some(String::new()));
        while let Some(from) = place {
            let page = seen(http, &format!("/topics/t/records?q=77&place={from}")).await;
            scanned += page["scanned"].as_u64().unwrap() as usize;
            place = page["next"].as_str().map(str::to_owned);
        }
        assert_eq!(scanned, RECORDS);
    });
}

#[test]
fn an_edit_that_was_overtaken_and_a_user_who_exists_are_refused() {
    with_console(&[], |node, http| async move {
        node.create("t", &[("retention.ms", "1000000")]).await;
        let preview = |ms: &str, plan: &Value| json!({ "set": { "retention.ms": ms }, "dry_run": true, "plan": plan });
        let opened = done(http, "/topics/t/configs", preview("1000000", &Value::Null)).await;
        let edit = preview("2000000", &opened["plan"]);
        done(http, "/topics/t/configs", edit.clone()).await;
        done(http, "/topics/t/configs", json!({ "set": { "retention.ms": "3000000" } })).await;
        eventually("the edit is refused", async || {
            let refused = post(http, "/api/topics/t/configs", &edit).await;
            refused.status == 409 && refused.body.contains("someone else")
        })
        .await;

        let user = json!({ "user": "..", "password": "secret", "create_only": true });
        done(http, "/users", user.clone()).await;
        eventually("the user exists", async || seen(http, "/users").await != json!([])).await;
        assert_eq!(post(http, "/api/users", &user).await.status, 409);
        assert_eq!(done(http, "/users/~../remove", json!({})).await["user"], "..");
    });
}

#[test]
fn a_restricted_user_learns_what_is_denied_and_what_to_ask_for() {
    let properties = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_console(&properties, |node, http| async move {
        for topic in ["own", "theirs"] {
            node.create(topic, &[]).await;
        }
        commit(&node.admin().await, "readers", "own", 0).await;
        for (principal, resource) in [("ANONYMOUS", "theirs"), ("other", "__consumer_offsets")] {
            done(http, "/acls", json!({ "principal": principal, "operations": ["Read"], "resource": resource })).await;
        }
        eventually("the ACLs apply", async || get(http, "/api/topics/__consumer_offsets").await.status == 403).await;
        let denies = async |topic: &str, action: &str| {
            seen(http, &format!("/console?topic={topic}")).await["denied"].as_array().unwrap().contains(&json!(action))
        };
        assert!(denies("theirs", "delete_records").await && denies("theirs", "produce_records").await);
        assert!(!denies("theirs", "read_records").await && !denies("own", "delete_records").await);
        assert!(!denies("theirs", "delete_topic").await, "the user has Delete on the cluster");

        let refused = post(http, "/api/topics/theirs/partitions", &json!({ "partitions": 2 })).await.json();
        let sentence = "topic theirs: permission denied; ask an administrator for Alter on the topic";
        assert_eq!(refused, json!({ "error": sentence, "code": "TOPIC_AUTHORIZATION_FAILED" }));
        assert_eq!(seen(http, "/groups?limit=9").await["warning"], Value::Null);
    });
}

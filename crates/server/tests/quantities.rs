//! Times, durations and sizes are understood or refused.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::ProducerRecord;
use ottla_client::admin::OffsetSpec;
use serde_json::json;

use crate::audit::{run, succeeds};
use crate::support::http::{address, get, post};
use crate::support::{commit, with_node};

/// 2026-01-02T00:00:00Z
const MIDNIGHT_MS: i64 = 1_767_312_000_000;

#[test]
fn every_command_and_form_reads_a_time_in_the_same_way() {
    with_node(&[("ottla.http.listener", "127.0.0.1:0")], |node| async move {
        node.create("t", &[("retention.ms", "-1")]).await;
        for (value, ms) in [("before", -1), ("at", 0), ("after", 1)] {
            let record = ProducerRecord::new("t", value.as_bytes()).with_key(b"k");
            node.produce(record.with_timestamp_ms(MIDNIGHT_MS + ms)).await.unwrap();
        }
        commit(&node.admin().await, "g", "t", 3).await;
        let (server, console) = (&node.server, address(&node).unwrap());
        for time in ["2026-01-02", "2026-01-01T23:00-01:00", "1767312000", "1767312000000", "1767312000000000"] {
            let consumed = run(server, "", &format!("consume t --offset @{time} --exit"));
            let found = run(server, "", &format!("get t k --at {time}"));
            assert_eq!((consumed.stdout.as_str(), found.stdout.as_str()), ("at\nafter\n", "at\n"), "{time}");
            for stderr in [consumed.stderr, found.stderr] {
                assert!(stderr.contains("2026-01-02T00:00:00.000Z"), "{stderr}");
            }
            let page = get(console, &format!("/api/topics/t/records?from=time&time={time}")).await.json();
            assert_eq!(page["records"][0]["offset"], 1, "{page}");
        }
        for time in ["20260102", "2026010200", "202601020000", "2026", "2026-01-02T00:00.5", "17673120000000"] {
            for command in [
                "consume t --exit --offset @",
                "get t k --at=",
                "audit --since=",
                "group reset-offsets g --topic t --execute --to-timestamp=",
                "topic delete-records t --yes --time=",
                "delay create t --due-since=",
            ] {
                let ran = run(server, "", &format!("{command}{time}"));
                assert!(ran.code != Some(0) && ran.stderr.contains("is not a time"), "{command}{time}: {}", ran.stderr);
            }
            let given = time.parse::<i64>().map_or_else(|_| json!(time), |number| json!(number));
            let refused = post(console, "/api/topics/t/delete-records", &json!({ "time": given })).await.json();
            assert!(refused.to_string().contains("is not a time"), "{refused}");
        }
        assert_eq!(node.offset("t", OffsetSpec::Earliest).await, 0);
        succeeds(server, "", "topic delete-records t --yes --time=1767312000000000");
        assert_eq!(node.offset("t", OffsetSpec::Earliest).await, 1);
    });
}

#[test]
fn the_console_reads_durations_and_sizes_as_the_command_line_does() {
    with_node(&[("ottla.http.listener", "127.0.0.1:0")], |node| async move {
        let (server, console) = (&node.server, address(&node).unwrap());
        let configs = json!({ "retention.ms": "7 days", "retention.bytes": "1.5GiB" });
        post(console, "/api/topics", &json!({ "topic": "form", "configs": configs })).await;
        succeeds(server, "", "topic create command -c retention.ms=1w -c retention.bytes=1.5GiB");
        for topic in ["form", "command"] {
            let described = succeeds(server, "", &format!("topic describe {topic} -o json"));
            assert!(described.contains("604800000") && described.contains("1610612736"), "{described}");
        }

        let months = json!({ "retention.ms": "6M" });
        for (path, body) in [
            ("/api/topics", json!({ "topic": "months", "configs": months })),
            ("/api/topics/form/configs", json!({ "set": months })),
            ("/api/delays/form", json!({ "retention": "6M" })),
        ] {
            let refused = post(console, path, &body).await.json();
            assert!(refused.to_string().contains("minutes or months"), "{path}: {refused}");
        }
        assert!(run(server, "", "topic alter form --yes --set retention.ms=6M").stderr.contains("minutes or months"));

        let quota = json!({ "user": "alice", "quotas": { "producer_byte_rate": "1MiB" } });
        let set = post(console, "/api/quotas", &quota).await.json();
        assert_eq!(set["quotas"]["producer_byte_rate"], 1_048_576.0, "{set}");
    });
}

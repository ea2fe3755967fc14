//! Tests of the log with real files. In tests, the limits of the queue are small.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use ottla_env::fs;
use ottla_env::polling::eventually;
use ottla_env::task::Runtime;
use parking_lot::Mutex;
use serde_json::json;

use crate::event::Series;
use crate::queue::{MAX_RUNNING, MAX_UNWRITTEN, Queue};
use crate::search::MAX_WARNINGS;
use crate::traffic::{MAX_ENTRIES, Traffic};
use crate::{Action, AuditLog, Event, Kind, MAX_LIMIT, Outcome, Query, Report};

const LIMIT: u64 = 16 << 20;

fn deletion(topic: &str, outcome: Outcome) -> Event {
    let action = Action::new("DeleteTopics", "Topic", topic);
    Event::new(Kind::Change, "broker", "User:alice".to_owned(), [127, 0, 0, 1].into(), action).with(outcome, None)
}

fn in_directory(test: impl AsyncFnOnce(&Path)) {
    let dir = tempfile::tempdir().unwrap();
    Runtime::new(2).unwrap().block_on(test(dir.path()));
}

async fn everything(log: &AuditLog) -> Report {
    log.search(&Query { limit: Some(MAX_LIMIT), ..Query::default() }).await.unwrap()
}

fn outcomes(report: &Report) -> Vec<(&str, Outcome)> {
    report.events.iter().map(|event| (&*event.action.resource, event.outcome)).collect()
}

#[test]
fn every_occurrence_is_in_a_line_or_reported_as_dropped() {
    for seed in 1..=8_u64 {
        let (mut queue, mut written, mut state) = (Queue::default(), String::new(), seed);
        let mut write = |queue: &mut Queue| {
            let lines = queue.unwritten(Series::Attempts).to_owned();
            assert!(lines.len() <= MAX_UNWRITTEN);
            queue.consume(Series::Attempts, lines.len());
            written.push_str(&lines);
        };
        for _ in 0..3_000 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            queue.count(Series::Attempts, deletion(&((state >> 33) % (seed * 8)).to_string(), Outcome::Denied));
            if (state >> 40).is_multiple_of(1_000) {
                write(&mut queue);
            }
        }
        queue.push_counts();
        (0..2).for_each(|_| write(&mut queue));
        let events: Vec<Event> = written.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(events.iter().map(|event| event.count).sum::<u64>(), 3_000, "seed {seed}");
        assert!(seed > 1 || events.len() == 16, "repetitions share a line");
        assert!(seed < 8 || events.iter().any(|event| event.kind == Kind::Gap), "the queue overflows");
    }
}

#[test]
fn reads_and_writes_are_counted_beyond_the_size_of_the_table() {
    let (traffic, peer) = (Traffic::default(), SocketAddr::from(([127, 0, 0, 1], 4000)));
    let add = |n: u64| traffic.add(&format!("user-{}", n % 10), peer, true, &format!("topic-{}", n % 7));
    let first: Vec<_> = (0..700).filter_map(add).collect();
    assert_eq!(first.len(), 2 * MAX_ENTRIES + 1);
    assert_eq!((&*first[0].principal, &*first[0].action.resource), ("User:user-0", "topic-0"));
    assert_eq!(traffic.drain().map(|event| event.count).sum::<u64>(), 700 - first.len() as u64);
}

#[test]
fn events_and_running_changes_are_bounded() {
    let mut event = deletion(&"ä\n".repeat(50_000), Outcome::Success);
    event.action.details = json!({ "value": "\"".repeat(100_000) });
    let event = event.bounded();
    assert!(event.line().len() < 20 << 10 && event.line().lines().count() == 1);
    assert_eq!(event.clone().bounded(), event);
    let mut queue = Queue::default();
    for _ in 0..100 {
        queue.start("x".repeat(1024));
    }
    assert_eq!(queue.running().len(), MAX_RUNNING);
}

#[test]
fn denials_neither_displace_changes_nor_exceed_the_size_limit() {
    in_directory(async |dir| {
        let log = AuditLog::open(1, dir, 64 << 10).unwrap();
        log.record(deletion("orders", Outcome::Success));
        for n in 0..500 {
            log.record(deletion(&n.to_string(), Outcome::Denied));
            log.written().await;
        }
        log.close().await;
        let sizes = fs::read_dir(dir).unwrap().into_iter().map(|entry| fs::file_len(dir.join(entry.name)).unwrap());
        assert!(sizes.sum::<u64>() < 17 << 10);
        let report = everything(&AuditLog::open(1, dir, 64 << 10).unwrap()).await;
        assert_eq!(outcomes(&report)[0], ("orders", Outcome::Success));
        assert_eq!(outcomes(&report).last(), Some(&("499", Outcome::Denied)));
        assert_eq!(report.warnings[0].message, "older logins, denials and rejected changes have been deleted");
        assert_eq!(report.warnings[0].code, "events_deleted");
        assert_eq!(report.warnings[0].until_ms, Some(report.events[1].time_ms));
    });
}

#[test]
fn a_change_that_is_interrupted_has_an_unknown_outcome() {
    in_directory(async |dir| {
        let log = AuditLog::open(1, dir, LIMIT).unwrap();
        let begin = async |topic| log.begin(vec![deletion(topic, Outcome::Unknown)]).await;
        begin("finished").await.finish(Outcome::Success, None);
        drop(begin("canceled").await);
        std::mem::forget(begin("crashed").await);
        log.close().await;
        for _ in 0..2 {
            let log = AuditLog::open(1, dir, LIMIT).unwrap();
            let expected =
                [("finished", Outcome::Success), ("canceled", Outcome::Unknown), ("crashed", Outcome::Unknown)];
            assert_eq!(outcomes(&everything(&log).await), expected);
            log.close().await;
        }
    });
}

#[test]
fn damaged_lines_are_reported_and_do_not_affect_other_events() {
    in_directory(async |dir| {
        let torn = deletion("old", Outcome::Success).line() + "{\"time_ms\":17";
        for number in 0..=MAX_WARNINGS {
            fs::replace_unsynced(dir.join(format!("audit-changes-{number:010}.jsonl")), &torn).unwrap();
        }
        let log = AuditLog::open(1, dir, LIMIT).unwrap();
        log.record(deletion("new", Outcome::Success));
        log.close().await;
        let report = everything(&log).await;
        assert_eq!((report.events.len(), report.warnings.len()), (MAX_WARNINGS + 2, MAX_WARNINGS));
        assert!(report.warnings[0].message.ends_with("contains a damaged line"));
    });
}

#[test]
fn events_are_kept_while_the_files_cannot_be_written() {
    in_directory(async |dir| {
        let dir = dir.join("audit");
        let log = AuditLog::open(1, &dir, LIMIT).unwrap();
        fs::remove_dir_all(&dir).unwrap();
        log.begin(vec![deletion("orders", Outcome::Unknown)]).await.finish(Outcome::Success, None);
        eventually("a warning", async || !everything(&log).await.warnings.is_empty()).await;
        assert_eq!(outcomes(&everything(&log).await), [("orders", Outcome::Success)]);
        fs::create_dir_all(&dir).unwrap();
        eventually("the warning ends", async || everything(&log).await.warnings.is_empty()).await;
        assert_eq!(fs::read_to_string(dir.join("audit-changes-0000000000.jsonl")).unwrap().lines().count(), 1);
    });
}

#[test]
fn a_restart_reports_that_the_log_was_disabled_or_failing() {
    for was_disabled in [true, false] {
        in_directory(async |dir| {
            let log = if was_disabled { AuditLog::disabled(dir) } else { AuditLog::open(1, dir, LIMIT).unwrap() };
            let obstacle = dir.join("audit-changes-0000000000.jsonl");
            fs::create_dir_all(&obstacle).unwrap();
            log.record(deletion("orders", Outcome::Success));
            log.close().await;
            fs::remove_dir_all(obstacle).unwrap();
            for kind in [Kind::Change, Kind::Login] {
                let log = AuditLog::open(1, dir, LIMIT).unwrap();
                let report = log.search(&Query { kind: Some(kind), ..Query::default() }).await.unwrap();
                assert!(
                    matches!(&report.warnings[..], [only] if only.message.contains("disabled or could not be written"))
                );
                log.close().await;
            }
            assert!(!fs::exists(dir.join("audit-incomplete")));
        });
    }
}

#[test]
fn a_restart_reports_a_crash_but_not_a_graceful_shutdown() {
    in_directory(async |dir| {
        AuditLog::open(1, dir, LIMIT).unwrap().close().await;
        assert_eq!(everything(&AuditLog::open(1, dir, LIMIT).unwrap()).await.warnings, []);
        assert!(everything(&AuditLog::open(1, dir, LIMIT).unwrap()).await.warnings[0].message.contains("crashed"));
    });
}

#[test]
fn a_search_by_name_warns_of_events_without_a_name() {
    in_directory(async |dir| {
        let log = AuditLog::open(1, dir, LIMIT).unwrap();
        log.record(deletion(crate::OTHERS, Outcome::Failed));
        assert_eq!(everything(&log).await.warnings, []);
        let report = log.search(&Query { resource: Some("orders".to_owned()), ..Query::default() }).await.unwrap();
        assert!(report.events.is_empty() && report.warnings[0].message.contains("exceeded a limit"));
    });
}

#[test]
fn a_search_returns_the_newest_matches_and_reports_further_ones() {
    in_directory(async |dir| {
        let line = |n| Event { time_ms: n, ..deletion(&format!("topic-{n}"), Outcome::Success) }.line();
        let lines: String = (0..2_000).map(line).collect();
        fs::replace_unsynced(dir.join("audit-changes-0000000000.jsonl"), lines).unwrap();
        let log = AuditLog::open(1, dir, LIMIT).unwrap();
        for (query, times, truncated) in [
            (json!({ "limit": 2 }), vec![1998, 1999], true),
            (json!({ "resource": "topic-7", "principal": "alice", "operation": "delete" }), vec![7], false),
            (json!({ "resource": "topic-7*", "since_ms": 8, "until_ms": 71, "limit": 2 }), vec![70, 71], false),
            (json!({ "resource": "topic:TOPIC-7", "operation": "delete_topic" }), vec![7], false),
            (json!({ "resource": "Group:topic-7" }), vec![], false),
            (json!({ "principal": "User:bob" }), vec![], false),
            (json!({ "outcome": "denied" }), vec![], false),
            (json!({ "kind": "login" }), vec![], false),
        ] {
            let report = log.search(&serde_json::from_value(query.clone()).unwrap()).await.unwrap();
            let found: Vec<i64> = report.events.iter().map(|event| event.time_ms).collect();
            assert_eq!((found, report.truncated), (times, truncated), "{query}");
        }
        let report = everything(&log).await;
        assert!(report.truncated && report.warnings[0].message.contains("size limit"));
    });
}

#[test]
fn each_event_of_a_broker_hides_one_copy_of_a_controller() {
    let event = |time_ms, forwarded| Event { time_ms, forwarded, ..deletion("orders", Outcome::Success) };
    let mut report = Report { events: vec![event(1, true), event(2, false), event(3, true)], ..Report::default() };
    report.finish(&Query::default());
    assert_eq!(report.events, [event(2, false), event(3, true)]);
}

#[test]
fn a_standalone_server_retries_until_its_events_are_sent() {
    Runtime::new(2).unwrap().block_on(async {
        let attempts = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&attempts);
        let log = AuditLog::forwarding(move |lines| {
            seen.lock().push(lines);
            std::future::ready(if seen.lock().len() == 1 { Err(std::io::Error::other("down")) } else { Ok(()) })
        });
        log.record(deletion("orders", Outcome::Success));
        eventually("a second attempt", async || attempts.lock().len() == 2).await;
        log.close().await;
        let attempts = attempts.lock();
        assert!(attempts.len() == 2 && attempts[0] == attempts[1] && attempts[0].contains("orders"));
    });
}

#[test]
fn a_warning_of_an_earlier_release_has_no_code() {
    let warning: crate::Warning = serde_json::from_str(r#"{"node":1,"message":"lost","until_ms":null}"#).unwrap();
    assert_eq!((&*warning.code, &*warning.message), ("", "lost"));
}

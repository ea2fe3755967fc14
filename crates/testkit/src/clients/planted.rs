//! A valid history, and histories with one violation each, which exactly one check must find.

use super::{Operations, check};

/// Two producers, of which one uses transactions, a copying application, a group, and a share group.
const GOOD: &str = "\
producer 0 idempotent
producer 1 idempotent
copy numbers copies
group workers numbers
sent 10 0#0 numbers 0 -
sent 11 0#1 numbers 0 -
acked 20 0#0 0
acked 21 0#1 1
sent 30 0#2 numbers 0 -
acked 40 0#2 2
sent 50 1#0 mixed 0 t1
acked 51 1#0 0
sent 52 1#1 mixed 0 t1
ended 60 t1 committed
sent 70 1#2 mixed 0 t2
acked 71 1#2 3
ended 80 t2 aborted
read 25 member/1 numbers 0 0 0#0
read 26 member/1 numbers 0 1 0#1
read 45 member/1 numbers 0 2 0#2
latest 22 23 numbers 0 2
latest 41 42 numbers 0 3
committed 27 members numbers 0 2
found 28 29 members numbers 0 2
shared 30 workers numbers 0 0 1
shared 30 workers numbers 0 1 1
accepted 31 workers numbers 0 0 1
shared 32 workers numbers 0 1 2
accepted 33 workers numbers 0 1 2
shared 46 workers numbers 0 2 1
log numbers 0 0 0#0
log numbers 0 1 0#1
log numbers 0 2 0#2
log-end numbers 0 3 3
log copies 0 0 0#0
log copies 0 1 0#1
log copies 0 3 0#2
log-end copies 0 5 5
log mixed 0 0 1#0
log mixed 0 1 1#1
log-end mixed 0 5 5
";

/// The violated invariants after lines were replaced.
fn broken(changes: &[(&str, &str)]) -> Vec<&'static str> {
    let mut text = GOOD.to_owned();
    for (line, replacement) in changes {
        assert!(text.contains(line), "the good history has {line:?}");
        text = text.replacen(line, replacement, 1);
    }
    let operations = Operations::parse([text.as_str()].into_iter()).expect("a history");
    let mut invariants: Vec<_> = check(&operations).iter().map(|violation| violation.invariant).collect();
    invariants.dedup();
    invariants
}

#[test]
fn a_good_history_is_good() {
    assert_eq!(broken(&[]), [""; 0]);
}

#[test]
fn lost_repeated_and_misplaced_records_are_found() {
    let end = "log-end mixed 0 5 5";
    assert_eq!(broken(&[(end, &format!("{end}\nsent 90 0#3 mixed 0 -\nacked 91 0#3 5"))]), ["lost"]);
    let unknown = format!("{end}\nsent 90 0#3 mixed 0 -\nacked 91 0#3 -1");
    assert_eq!(broken(&[(end, &unknown)]), ["lost"], "the broker did not return the offset");
    assert_eq!(broken(&[(end, &format!("log mixed 0 4 1#1\n{end}"))]), ["repeated"]);
    assert_eq!(broken(&[("acked 51 1#0 0", "acked 51 1#0 1")]), ["misplaced"]);
    let swapped = [("log mixed 0 0 1#0", "log mixed 0 0 1#1"), ("log mixed 0 1 1#1", "log mixed 0 1 1#0")];
    assert_eq!(broken(&[("acked 51 1#0 0\n", ""), swapped[0], swapped[1]]), ["misplaced"]);
}

/// The record was sent after a later one had been acknowledged.
#[test]
fn an_append_before_an_earlier_one_is_found() {
    assert_eq!(broken(&[("sent 11 0#1", "sent 45 0#1"), ("acked 21 0#1", "acked 46 0#1")]), ["not_linearizable"]);
}

#[test]
fn torn_and_aborted_transactions_are_found() {
    assert_eq!(broken(&[("log mixed 0 1 1#1\n", "")]), ["torn"]);
    assert_eq!(broken(&[("t1 committed", "t1 unknown"), ("log mixed 0 1 1#1\n", "")]), ["torn"], "all or none");
    let none = [("t1 committed", "t1 unknown"), ("log mixed 0 0 1#0\n", ""), ("log mixed 0 1 1#1\n", "")];
    assert_eq!(broken(&none), [""; 0]);
    assert_eq!(broken(&[("log-end mixed 0 5 5", "log-end mixed 0 4 5")]), ["torn"], "a transaction is still open");
    assert_eq!(broken(&[("t2 aborted", "t2 aborted\nread 90 late/1 other 0 3 1#2")]), ["aborted"]);
}

#[test]
fn records_that_were_copied_twice_or_not_are_found() {
    assert_eq!(broken(&[("log copies 0 3 0#2\n", "")]), ["copied"]);
    assert_eq!(broken(&[("copy numbers copies", "copy numbers mixed")]), ["copied"]);
}

#[test]
fn reads_that_change_skip_or_go_back_are_found() {
    assert_eq!(broken(&[("read 26 member/1 numbers 0 1 0#1", "read 26 member/1 numbers 0 1 0#2")]), ["changed"]);
    assert_eq!(broken(&[("read 26 member/1 numbers 0 1 0#1\n", "")]), ["skipped"]);
    let again = "read 45 member/1 numbers 0 2 0#2";
    assert_eq!(broken(&[(again, &format!("{again}\nread 46 member/1 numbers 0 1 0#1"))]), ["skipped"]);
    assert_eq!(broken(&[("latest 41 42 numbers 0 3", "latest 41 42 numbers 0 2")]), ["gone_back"]);
    assert_eq!(broken(&[("found 28 29 members numbers 0 2", "found 28 29 members numbers 0 -1")]), ["gone_back"]);
}

#[test]
fn an_isolated_leader_may_return_stale_offsets_only_after_the_session_timeout() {
    for (isolated_s, at_s, is_violation) in [(14, 8, true), (14, 10, false), (14, 20, true), (8, 10, true)] {
        let stale = format!("isolated 0 {isolated_s}000000\nlatest 41 {at_s}000000 numbers 0 2");
        let found = broken(&[("latest 41 42 numbers 0 3", &stale)]);
        assert_eq!(found, Vec::from_iter(is_violation.then_some("gone_back")), "{stale}");
    }
    let below_own_log = "isolated 41 14000000\nlatest 41 10000000 numbers 0 2";
    assert_eq!(broken(&[("latest 41 42 numbers 0 3", below_own_log)]), ["gone_back"]);
}

/// A broker of Apache Kafka 4.4 that could not open connections for 26 s answered each ListOffsets request with its
/// old end offset after it was fenced. That can be 7 s after the start of the fault.
#[test]
fn a_leader_that_is_fenced_for_lost_heartbeats_may_return_stale_offsets_as_in_kafka() {
    for (at_s, is_violation) in [(6, true), (7, false), (12, false), (24, false), (32, true)] {
        let stale = format!("isolated 0 26000000 -2000000\nlatest 41 {at_s}000000 numbers 0 2");
        let found = broken(&[("latest 41 42 numbers 0 3", &stale)]);
        assert_eq!(found, Vec::from_iter(is_violation.then_some("gone_back")), "{stale}");
    }
    let below_own_log = "isolated 41 26000000 -2000000\nlatest 41 10000000 numbers 0 2";
    assert_eq!(broken(&[("latest 41 42 numbers 0 3", below_own_log)]), ["gone_back"]);
}

#[test]
fn an_isolated_coordinator_must_not_return_stale_offsets() {
    let stale = "isolated 0 14000000\nfound 28 10000000 members numbers 0 -1";
    assert_eq!(broken(&[("found 28 29 members numbers 0 2", stale)]), ["gone_back"]);
}

#[test]
fn what_a_share_group_misses_or_repeats_is_found() {
    assert_eq!(broken(&[("shared 46 workers numbers 0 2 1\n", "")]), ["unseen"]);
    let again = "shared 46 workers numbers 0 2 1";
    assert_eq!(broken(&[(again, &format!("{again}\nshared 47 workers numbers 0 0 2"))]), ["shared_again"]);
}

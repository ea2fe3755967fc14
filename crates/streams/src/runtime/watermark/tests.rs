mod model;

use super::*;
use crate::{EmitStrategy, StreamsBuilder, TimeWindows};

fn flow(inputs: &[&str], output: &str) -> Flow {
    let inputs = inputs.iter().map(|topic| (*topic).to_owned()).collect();
    Flow { group: "writer".to_owned(), inputs, output: output.to_owned(), ..Flow::default() }
}

/// Windows over `middle`, which another application writes from `source`.
fn chained(partitions: i32) -> Watermarks {
    let builder = StreamsBuilder::new();
    let windows = TimeWindows::of_size(std::time::Duration::from_secs(1));
    builder.stream::<String, String>("middle").group_by_key().windowed_by(windows).count();
    let mut config = StreamsConfig::new("app");
    config.watermark_enable = true;
    let mut watermarks = Watermarks::new(&builder.build().unwrap(), &config);
    watermarks.set_upstream(&[flow(&["source"], "middle")]);
    watermarks.set_partitions([("source".to_owned(), partitions), ("middle".to_owned(), 1)].into());
    watermarks
}

/// `sources` has the committed offset, the partition time and the end offset of each partition.
fn update(watermarks: &mut Watermarks, now_ms: i64, sources: [(i64, i64, i64); 2], middle_end: i64) {
    let (mut committed, mut ends) =
        (Positions::new(), BTreeMap::from([(TopicPartition::new("middle", 0), middle_end)]));
    for (tp, (offset, partition_ms, end)) in watermarks.partitions_of("source").zip(sources) {
        committed.insert(
            tp.clone(),
            Position { offset, partition_ms, timed_offset: Some(partition_ms), ..Position::default() },
        );
        ends.insert(tp, end);
    }
    watermarks.update([("writer".to_owned(), committed)].into(), &ends, now_ms);
}

fn at(watermarks: &Watermarks, offset: i64) -> i64 {
    let (tp, position) = (TopicPartition::new("middle", 0), Position { offset, ..Position::default() });
    watermarks.of_task(TaskId { subtopology: 0, partition: 0 }, [(&tp, position)].into_iter())
}

#[test]
fn a_backlog_holds_the_watermark_for_any_time_but_an_idle_partition_does_not() {
    for (end, expected, held_by) in [(2, 100, Some(TopicPartition::new("source", 1))), (1, 900, None)] {
        let mut watermarks = chained(2);
        for now_ms in [0, 29_999] {
            update(&mut watermarks, now_ms, [(5, 900, 5), (1, 100, end)], 0);
            assert_eq!(at(&watermarks, 0), 100);
        }
        update(&mut watermarks, 30_000, [(5, 900, 5), (1, 100, end)], 0);
        assert_eq!((at(&watermarks, 0), watermarks.status().1), (expected, held_by));
    }
}

#[test]
fn a_load_after_a_pause_restarts_the_idle_time_of_all_partitions() {
    let mut watermarks = chained(2);
    for (now_ms, first, expected) in
        [(0, (0, -1, 0), -1), (60_000, (0, -1, 0), -1), (61_000, (5, 900, 5), -1), (91_000, (6, 950, 6), 950)]
    {
        update(&mut watermarks, now_ms, [first, (0, -1, 0)], 0);
        assert_eq!(at(&watermarks, 0), expected, "{now_ms}");
    }
}

#[test]
fn the_marks_for_a_stalled_reader_are_bounded_and_never_early() {
    let mut watermarks = chained(2);
    for step in 1..100 {
        update(&mut watermarks, step, [(step, step, step); 2], step);
        assert!(watermarks.marks.values().all(|marks| marks.len() <= MAX_MARKS));
        assert!((0..step).all(|offset| at(&watermarks, offset) <= offset));
        assert_eq!(at(&watermarks, step), step);
    }
    assert_eq!(watermarks.status().1, Some(TopicPartition::new("middle", 0)));
}

#[test]
fn one_source_partition_or_a_cycle_sets_no_limit_and_an_unknown_writer_holds() {
    assert_eq!(at(&chained(1), 0), UNLIMITED);
    let mut watermarks = chained(2);
    watermarks.set_upstream(&[flow(&["middle"], "middle")]);
    assert_eq!(at(&watermarks, 0), UNLIMITED);
    watermarks.set_upstream(&[flow(&["source"], "middle"), flow(&[], "middle")]);
    update(&mut watermarks, 0, [(1, 5, 1); 2], 0);
    assert_eq!(at(&watermarks, 0), -1);
}

#[test]
fn a_reader_with_a_constant_lag_keeps_advancing() {
    let (mut marks, lag) = (VecDeque::new(), 1_000);
    for offset in 0..10 * lag {
        add_mark(&mut marks, Mark { offset, time_ms: offset }, offset - lag);
        assert!(marks[0].time_ms >= offset - 2 * lag, "{offset}: {marks:?}");
    }
}

#[test]
fn a_partition_with_only_skipped_records_becomes_idle() {
    let mut watermarks = chained(2);
    for step in 1..=40 {
        update(&mut watermarks, step * 1_000, [(step, step, step), (step, -1, step + 1)], 0);
        assert_eq!(at(&watermarks, 0), if step < 32 { -1 } else { step - 1 });
    }
}

#[test]
fn a_topic_with_other_producers_also_waits_for_its_own_time() {
    for partitions in [1, 2] {
        let mut watermarks = chained(partitions);
        watermarks.set_upstream(&[Flow { is_shared: true, ..flow(&["source"], "middle") }]);
        for (now_ms, expected) in [(0, -1), (30_000, 5)] {
            update(&mut watermarks, now_ms, [(1, 5, 1); 2], 0);
            assert_eq!(at(&watermarks, 0), expected, "{partitions}");
        }
    }
}

#[test]
fn unread_records_end_the_idle_state_even_after_a_skipped_one() {
    let mut watermarks = chained(2);
    for (now_ms, (offset, end), expected) in
        [(0, (1, 1), 7), (1_000, (2, 2), 7), (30_000, (2, 2), 30_100), (31_000, (2, 3), 7)]
    {
        update(&mut watermarks, now_ms, [(now_ms, now_ms + 100, now_ms), (offset, 7, end)], 0);
        assert_eq!(watermarks.written["middle"].time_ms, expected, "{now_ms}");
    }
}

#[test]
fn the_time_of_an_outage_does_not_count_as_idle() {
    for poll_fails in [false, true] {
        let (mut watermarks, sources) = (chained(2), [(5, 900, 5), (1, 100, 1)]);
        update(&mut watermarks, 0, sources, 0);
        if poll_fails {
            watermarks.restart_idle_times();
        } else {
            let ends = [(TopicPartition::new("middle", 0), 0), (TopicPartition::new("source", 0), 5)];
            watermarks.update(watermarks.committed.clone(), &ends.into(), 50_000);
        }
        for (now_ms, expected) in [(60_000, 100), (90_000, 900)] {
            update(&mut watermarks, now_ms, sources, 0);
            assert_eq!(at(&watermarks, 0), expected);
        }
    }
}

#[test]
fn final_results_follow_the_other_partitions_of_their_topic_but_no_other_topic() {
    let builder = StreamsBuilder::new();
    for topic in ["slow", "fast"] {
        let groups = builder.stream::<String, String>(topic).group_by_key();
        let windows = groups.windowed_by(TimeWindows::of_size(std::time::Duration::from_secs(1)));
        windows.emit_strategy(EmitStrategy::OnWindowClose).count();
    }
    let mut config = StreamsConfig::new("app");
    (config.watermark_enable, config.closes_across_partitions) = (true, true);
    let mut watermarks = Watermarks::new(&builder.build().unwrap(), &config);
    watermarks.set_partitions([("slow".to_owned(), 2), ("fast".to_owned(), 1)].into());
    let committed =
        Positions::from([("slow", 0, 5), ("slow", 1, 70), ("fast", 0, 900)].map(|(topic, partition, time)| {
            (TopicPartition::new(topic, partition), Position { offset: 1, partition_ms: time, ..Position::default() })
        }));
    let ends = committed.keys().map(|tp| (tp.clone(), 1)).collect();
    for (now_ms, expected) in [(0, 5), (30_000, 70)] {
        watermarks.update([("app".to_owned(), committed.clone())].into(), &ends, now_ms);
        let (id, tp) = (TaskId { subtopology: 0, partition: 0 }, TopicPartition::new("slow", 0));
        assert_eq!(watermarks.final_time(id, [(&tp, committed[&tp])].into_iter()), expected);
    }
}

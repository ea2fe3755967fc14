//! Start, pause, errors and the end of an application.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use ottla_env::time;
use ottla_streams::StreamsBuilder;
use ottla_streams::runtime::{Handlers, KafkaStreams, RuntimeError, State, UncaughtExceptionResponse};
use parking_lot::Mutex;

use crate::support::{PATIENCE, eventually, run, with_node};

#[test]
fn a_restarted_application_goes_on_counting_and_a_paused_one_waits() {
    with_node(|cluster| async move {
        cluster.create("lines", 2).await;
        cluster.create("counts", 1).await;
        let states = Arc::new(Mutex::new(Vec::new()));
        let told = Arc::clone(&states);
        let streams =
            cluster.start(&[], Handlers::default().on_state_change(move |now, _| told.lock().push(now))).await;
        cluster.produce("lines", [("a", "to be or not to be")]).await;
        eventually("the words are counted", async || cluster.counts("counts").await.get("be") == Some(&vec![1, 2]))
            .await;
        eventually("nothing is left", async || streams.lag() == Some(0)).await;
        streams.close(PATIENCE).await.unwrap();
        let all = [State::Rebalancing, State::Running, State::PendingShutdown, State::NotRunning];
        eventually("the listener has heard of all states", async || *states.lock() == all).await;
        assert!(streams.start().is_err(), "it is closed");

        let restored = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&restored);
        let handlers = Handlers::default().on_restore(move |progress| {
            seen.fetch_or(progress.is_complete() && progress.end > 0, Ordering::Relaxed);
        });
        let streams = cluster.start(&[("num.stream.threads", "2")], handlers).await;
        assert!(restored.load(Ordering::Relaxed), "the listener hears of the restoration");
        streams.pause();
        cluster.produce("lines", [("b", "be")]).await;
        let (builder, read) = (StreamsBuilder::new(), Arc::new(AtomicU32::new(0)));
        let counted = Arc::clone(&read);
        let _ = builder.stream::<String, String>("lines").peek(move |_, _| {
            counted.fetch_add(1, Ordering::Relaxed);
        });
        let other = run(builder.build().unwrap(), cluster.config("other", &[]), Handlers::default()).await;
        eventually("another application has read both lines", async || read.load(Ordering::Relaxed) >= 2).await;
        other.close(PATIENCE).await.unwrap();
        assert_eq!(cluster.counts("counts").await["be"], [1, 2]);
        streams.resume();
        eventually("the count goes on", async || cluster.counts("counts").await["be"] == [1, 2, 3]).await;
        assert!(streams.metrics().contains("ottla_streams_processed_records_total{application_id=\"word-count\"}"));
        let described = cluster.admin().await.describe_streams_group("word-count").await.unwrap();
        assert_eq!((described.state.as_str(), described.members.len()), ("Stable", 2));
        streams.close(PATIENCE).await.unwrap();
    });
}

#[test]
fn a_thread_is_replaced_and_its_record_processed_once() {
    with_node(|cluster| async move {
        cluster.create("lines", 1).await;
        cluster.create("counts", 1).await;
        let fails = Arc::new(AtomicU32::new(2));
        let builder = StreamsBuilder::new();
        let lines = builder.stream::<String, String>("lines");
        let counts = lines.group_by_key().count().to_stream().peek(move |_, count| {
            if count == Some(&3) && fails.try_update(Ordering::Relaxed, Ordering::Relaxed, |n| n.checked_sub(1)).is_ok()
            {
                panic!("three is too much");
            }
        });
        counts.to("counts");
        let seen = Arc::new(Mutex::new(Vec::new()));
        let told = Arc::clone(&seen);
        let handlers = Handlers::default().on_uncaught_exception(move |error| {
            told.lock().push(error.to_string());
            UncaughtExceptionResponse::ReplaceThread
        });
        let config = cluster.config("fragile", &[("processing.guarantee", "exactly_once_v2")]);
        let streams = run(builder.build().unwrap(), config, handlers).await;
        cluster.produce("lines", [("a", "1"), ("a", "2"), ("a", "3"), ("a", "4")]).await;
        eventually("all are counted", async || cluster.counts("counts").await.get("a") == Some(&vec![1, 2, 3, 4]))
            .await;
        assert_eq!(*seen.lock(), ["a processor panicked: three is too much"; 2]);
        assert!(matches!(streams.error(), Some(RuntimeError::Panicked(_))));
        streams.close(PATIENCE).await.unwrap();
        assert_eq!(streams.state(), State::NotRunning);
    });
}

#[test]
fn an_application_waits_for_its_topics_and_stops_with_all_instances() {
    with_node(|cluster| async move {
        cluster.create("counts", 1).await;
        let start = || {
            let builder = StreamsBuilder::new();
            let lines = builder.stream::<String, String>("lines");
            lines.peek(|_, line| assert_ne!(line.map(String::as_str), Some("stop"))).to("counts");
            let handlers =
                Handlers::default().on_uncaught_exception(|_| UncaughtExceptionResponse::ShutdownApplication);
            let config = cluster.config("two-instances", &[]);
            let streams = KafkaStreams::with_handlers(builder.build().unwrap(), config, handlers).unwrap();
            streams.start().unwrap();
            streams
        };
        let (first, second) = (start(), start());
        let admin = cluster.admin().await;
        eventually("both have joined", async || {
            admin.describe_streams_group("two-instances").await.is_ok_and(|group| group.members.len() == 2)
        })
        .await;
        assert_eq!(first.state(), State::Rebalancing);
        cluster.create("lines", 2).await;
        for streams in [&first, &second] {
            assert_eq!(time::timeout(PATIENCE, streams.wait_for(State::Running)).await, Ok(State::Running));
        }
        cluster.produce("lines", [("a", "stop")]).await;
        for streams in [&first, &second] {
            assert_eq!(time::timeout(PATIENCE, streams.wait_for(State::Error)).await, Ok(State::Error));
            assert!(streams.error().is_some());
        }
    });
}

#[test]
fn records_with_more_outputs_than_a_time_slice_holds_are_processed_once() {
    with_node(|cluster| async move {
        cluster.create("lines", 1).await;
        cluster.create("counts", 1).await;
        cluster.produce("lines", [("a", "0"), ("a", "4100"), ("a", "8200")]).await;
        let builder = StreamsBuilder::new();
        let numbers = builder
            .stream::<String, String>("lines")
            .flat_map_values(|_, first| Vec::from_iter((first.unwrap().parse::<i64>().unwrap()..).take(4_100)));
        numbers.to("counts");
        let streams = run(builder.build().unwrap(), cluster.config("many", &[]), Handlers::default()).await;
        let expected = Vec::from_iter(0..12_300);
        eventually("all outputs arrive", async || cluster.counts("counts").await.get("a") == Some(&expected)).await;
        streams.close(PATIENCE).await.unwrap();
    });
}

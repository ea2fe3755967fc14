//! A standalone worker between files and topics.

use ottla_connect_api::config::Config;
use ottla_connect_worker::runtime::Mode;
use ottla_env::fs;
use serde_json::json;

use crate::support::{config, eventually, get, is_in_state, send, with_node};

#[test]
fn lines_of_a_file_go_through_a_topic_into_another_file() {
    with_node(|node| async move {
        let (input, output, offsets) = (node.path("in.txt"), node.path("out.txt"), node.path("connect.offsets"));
        fs::write_atomically(&input, "a\nb\n").unwrap();
        let source = config(&[
            ("name", "source"),
            ("connector.class", "FileStreamSource"),
            ("file", &input),
            ("topic", "lines"),
            ("transforms", "tag"),
            ("transforms.tag.type", "org.apache.kafka.connect.transforms.InsertHeader"),
            ("transforms.tag.header", "from"),
            ("transforms.tag.value.literal", "file"),
        ]);
        let sink = config(&[
            ("name", "sink"),
            ("connector.class", "org.apache.kafka.connect.file.FileStreamSinkConnector"),
            ("file", &output),
            ("topics", "lines"),
        ]);
        let properties = [("offset.storage.file.filename", offsets.as_str())];
        let connectors = vec![Config(source), Config(sink)];
        let worker = node.worker(Mode::Standalone(connectors.clone()), &properties).await;
        let written = async || fs::read_to_string(&output).unwrap_or_default();
        eventually("the lines are in the other file", async || written().await == "a\nb\n").await;
        let rest = worker.address();
        is_in_state(rest, "source", "RUNNING", 1).await;
        assert_eq!(get(rest, "/connectors/sink/topics").await.body, json!({ "sink": { "topics": ["lines"] } }));
        let position = json!([{ "partition": { "filename": input }, "offset": { "position": 4 } }]);
        eventually("the position is stored", async || {
            get(rest, "/connectors/source/offsets").await.body["offsets"] == position
        })
        .await;
        eventually("the offset is committed", async || {
            get(rest, "/connectors/sink/offsets").await.body["offsets"][0]["offset"] == json!({ "kafka_offset": 2 })
        })
        .await;
        let metrics = get(rest, "/metrics").await.text;
        for sample in [
            "kafka_connect_connector_status{connector=\"source\",status=\"running\"} 1",
            "kafka_connect_connector_status{connector=\"sink\",task=\"0\",status=\"running\"} 1",
            "ottla_connect_task_restarts_total{connector=\"sink\",task=\"0\"} 0",
            "kafka_connect_source_task_source_record_poll_total{connector=\"source\",task=\"0\"} 2",
            "kafka_connect_source_task_source_record_write_total{connector=\"source\",task=\"0\"} 2",
            "kafka_connect_sink_task_sink_record_read_total{connector=\"sink\",task=\"0\"} 2",
            "kafka_connect_sink_task_sink_record_send_total{connector=\"sink\",task=\"0\"} 2",
            "kafka_connect_task_error_total_record_errors{connector=\"sink\",task=\"0\"} 0",
            "kafka_connect_task_error_total_records_skipped{connector=\"source\",task=\"0\"} 0",
        ] {
            assert!(metrics.lines().any(|line| line == sample), "{sample}\n{metrics}");
        }
        worker.stop().await;

        // Another worker goes on where the first one has ended.
        fs::write_atomically(&input, "a\nb\nc\n").unwrap();
        let worker = node.worker(Mode::Standalone(connectors), &properties).await;
        eventually("the new line is in the other file", async || written().await == "a\nb\nc\n").await;
        worker.stop().await;
        assert_eq!(node.values("lines").await, ["a", "b", "c"]);
        let headers = &node.records("lines").await[0].headers;
        assert_eq!((&headers[0].0[..], headers[0].1.as_deref()), (&b"from"[..], Some(&b"file"[..])));
    });
}

#[test]
fn a_line_that_fails_the_task_does_not_repeat_the_lines_before_it() {
    with_node(|node| async move {
        let (input, offsets) = (node.path("in.txt"), node.path("connect.offsets"));
        fs::write_atomically(&input, "1\n2\nno number\n4\n").unwrap();
        let source = config(&[
            ("name", "source"),
            ("connector.class", "FileStreamSource"),
            ("file", &input),
            ("topic", "numbers"),
            ("transforms", "cast"),
            ("transforms.cast.type", "org.apache.kafka.connect.transforms.Cast$Value"),
            ("transforms.cast.spec", "int32"),
        ]);
        let properties = [("offset.storage.file.filename", offsets.as_str())];
        let worker = node.worker(Mode::Standalone(vec![Config(source)]), &properties).await;
        let rest = worker.address();
        eventually("the position before the third line is stored", async || {
            get(rest, "/connectors/source/offsets").await.body["offsets"][0]["offset"] == json!({ "position": 4 })
        })
        .await;
        worker.stop().await;
        assert_eq!(node.values("numbers").await, ["1", "2"]);
    });
}

#[test]
fn records_that_cannot_be_converted_go_to_the_dead_letter_queue() {
    with_node(|node| async move {
        let (output, offsets) = (node.path("out.txt"), node.path("connect.offsets"));
        // The third record fits its topic, but not with the headers of a dead letter.
        node.produce("numbers", &["1", "no number", &"x".repeat((1 << 20) - 200), "3"]).await;
        let worker = node.worker(Mode::Standalone(Vec::new()), &[("offset.storage.file.filename", &offsets)]).await;
        let rest = worker.address();
        let mut sink = config(&[
            ("connector.class", "FileStreamSink"),
            ("file", &output),
            ("topics", "numbers"),
            ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
            ("value.converter.schemas.enable", "false"),
        ]);
        assert_eq!(send(rest, "PUT /connectors/sink/config", &json!(sink)).await.status, 201);
        eventually("the task has failed", async || {
            let status = get(rest, "/connectors/sink/tasks/0/status").await.body;
            let trace = status["trace"].as_str().unwrap_or_default();
            status["state"] == "FAILED" && trace.contains("VALUE_CONVERTER") && trace.contains("numbers-0 at offset 1")
        })
        .await;
        sink.extend(config(&[
            ("errors.tolerance", "all"),
            ("errors.deadletterqueue.topic.name", "letters"),
            ("errors.deadletterqueue.context.headers.enable", "true"),
        ]));
        assert_eq!(send(rest, "PUT /connectors/sink/config", &json!(sink)).await.status, 200);
        eventually("the numbers are written", async || fs::read_to_string(&output).unwrap_or_default() == "1\n3\n")
            .await;
        let is_counted = async || {
            get(rest, "/connectors/sink/tasks/0/status").await.body.to_string().contains("dead_letter_rejected")
        };
        eventually("the large record is counted", is_counted).await;
        worker.stop().await;
        let letters = node.records("letters").await;
        assert_eq!(letters.len(), 1);
        assert_eq!(letters[0].value.as_deref(), Some(&b"no number"[..]));
        let header = |name: &str| {
            let name = format!("__connect.errors.{name}");
            let found = letters[0].headers.iter().find(|(key, _)| *key == name.as_bytes());
            String::from_utf8(found.unwrap().1.as_ref().unwrap().to_vec()).unwrap()
        };
        let expected =
            [("topic", "numbers"), ("offset", "1"), ("stage", "VALUE_CONVERTER"), ("connector.name", "sink")];
        for (name, value) in expected {
            assert_eq!(header(name), value);
        }
    });
}

#[test]
fn a_connector_pauses_stops_and_goes_on() {
    with_node(|node| async move {
        let (output, offsets) = (node.path("out.txt"), node.path("connect.offsets"));
        node.produce("lines", &["a"]).await;
        let worker = node.worker(Mode::Standalone(Vec::new()), &[("offset.storage.file.filename", &offsets)]).await;
        let rest = worker.address();
        let sink = config(&[("connector.class", "FileStreamSink"), ("file", &output), ("topics", "lines")]);
        send(rest, "POST /connectors", &json!({ "name": "sink", "config": sink })).await;
        let written = async || fs::read_to_string(&output).unwrap_or_default();
        eventually("the first line is written", async || written().await == "a\n").await;
        assert_eq!(send(rest, "PUT /connectors/sink/pause", &json!(null)).await.status, 202);
        is_in_state(rest, "sink", "PAUSED", 1).await;
        node.produce("lines", &["b"]).await;
        assert_eq!(send(rest, "PUT /connectors/sink/resume", &json!(null)).await.status, 202);
        eventually("the second line is written", async || written().await == "a\nb\n").await;
        assert_eq!(send(rest, "PUT /connectors/sink/stop", &json!(null)).await.status, 204);
        is_in_state(rest, "sink", "STOPPED", 0).await;
        let back = json!({ "offsets": [
            { "partition": { "kafka_topic": "lines", "kafka_partition": 0 }, "offset": { "kafka_offset": 1 } },
        ]});
        eventually("the offsets are altered", async || {
            send(rest, "PATCH /connectors/sink/offsets", &back).await.status == 200
        })
        .await;
        send(rest, "PUT /connectors/sink/resume", &json!(null)).await;
        eventually("the second line is written again", async || written().await == "a\nb\nb\n").await;
        worker.stop().await;
    });
}

#[test]
fn an_idle_sink_commits_before_the_flush_interval_ends() {
    with_node(|node| async move {
        let (output, offsets) = (node.path("out.txt"), node.path("connect.offsets"));
        node.create("lines", 2).await;
        for partition in [0, 1] {
            node.produce_to("lines", Some(partition), &["a", "b", "c"]).await;
        }
        let properties = [("offset.storage.file.filename", offsets.as_str()), ("offset.flush.interval.ms", "600000")];
        let sink =
            config(&[("name", "sink"), ("connector.class", "FileStreamSink"), ("file", &output), ("topics", "lines")]);
        let worker = node.worker(Mode::Standalone(vec![Config(sink)]), &properties).await;
        let written = async || fs::read_to_string(&output).unwrap_or_default().lines().count();
        eventually("all lines are written", async || written().await == 6).await;
        let admin = node.admin().await;
        let has_committed = async |expected: [i64; 2]| {
            admin.group_offsets("connect-sink").await.unwrap().values().map(|at| at.offset).eq(expected)
        };
        eventually("the lines are committed", async || has_committed([3, 3]).await).await;
        node.produce_to("lines", Some(1), &["d"]).await;
        eventually("a later line is committed", async || has_committed([3, 4]).await).await;
        worker.stop().await;
        assert_eq!(written().await, 7);
    });
}

//! A running sink whose topics are created and recreated.

use ottla_connect_api::config::Config;
use ottla_connect_worker::runtime::Mode;
use ottla_env::fs;

use crate::support::{config, eventually, with_node};

#[test]
fn a_busy_sink_finds_new_topics_and_reads_a_recreated_one_from_its_start() {
    with_node(|node| async move {
        let (file, offsets) = (node.path("lines.txt"), node.path("connect.offsets"));
        let sink = config(&[
            ("name", "sink"),
            ("connector.class", "FileStreamSink"),
            ("topics.regex", "in-.*"),
            ("file", &file),
            ("consumer.override.metadata.max.age.ms", "1000"),
        ]);
        let has = |line: &str| fs::read_to_string(&file).unwrap_or_default().lines().any(|found| found == line);
        node.produce("in-a", &["first"]).await;
        let worker =
            node.worker(Mode::Standalone(vec![Config(sink)]), &[("offset.storage.file.filename", &offsets)]).await;
        eventually("the sink runs", async || has("first")).await;
        node.produce("in-b", &["old"]).await;
        eventually("the new topic is read", async || {
            node.produce("in-a", &["busy"]).await;
            has("old")
        })
        .await;
        node.admin().await.delete_topics(&["in-b".to_owned()]).await.unwrap();
        let lines = ["new 0", "new 1", "new 2"];
        node.produce("in-b", &lines).await;
        eventually("no record is skipped", async || lines.into_iter().all(has)).await;
        worker.stop().await;
    });
}

#[test]
fn a_source_continues_in_a_recreated_topic() {
    with_node(|node| async move {
        let (file, offsets) = (node.path("lines.txt"), node.path("connect.offsets"));
        let source =
            config(&[("name", "source"), ("connector.class", "FileStreamSource"), ("topic", "t"), ("file", &file)]);
        let lines = fs::File::create(&file).unwrap();
        lines.write_all_at(b"old\n", 0).unwrap();
        node.create("t", 1).await;
        let worker =
            node.worker(Mode::Standalone(vec![Config(source)]), &[("offset.storage.file.filename", &offsets)]).await;
        eventually("the first offset is stored", async || {
            crate::support::get(worker.address(), "/connectors/source/offsets").await.text.contains("position")
        })
        .await;
        node.admin().await.delete_topics(&["t".to_owned()]).await.unwrap();
        let topic = ottla_client::admin::NewTopic { name: "t".to_owned(), ..Default::default() };
        node.admin().await.create_topic_if_missing(topic, false).await.unwrap();
        // The line is longer than one read of the file.
        let new = "€".repeat(100_000);
        lines.write_all_at(format!("{new}\n").as_bytes(), 4).unwrap();
        eventually("the next line is written", async || node.values("t").await == [new.as_str()]).await;
        worker.stop().await;
    });
}

//! Tasks whose indexes and topics change, with a stand-in that stores mappings.

use std::collections::BTreeMap;

use ottla_connect_api::sink::Sink;

use super::super::version::VERSIONS;
use super::*;
use crate::testing::batch_with_topic_id;

#[derive(Default)]
struct Mappings {
    indexes: Mutex<BTreeMap<String, Json>>,
    versions: Mutex<Vec<i64>>,
    is_denied: bool,
}

impl Handler for Mappings {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let head = format!("{}{}", request.method(), request.uri().path());
        let body = read_body(request.into_body(), 100_000).await.unwrap();
        let mut lines = serde_json::Deserializer::from_slice(&body).into_iter::<Json>().map(Result::unwrap);
        let mut indexes = self.indexes.lock();
        match head.split('/').collect::<Vec<_>>()[..] {
            [_, _, "_mapping"] if self.is_denied => return text(StatusCode::FORBIDDEN, "{}"),
            ["POST", "_bulk"] => {
                self.versions.lock().extend(lines.filter_map(|line| line["index"]["version"].as_i64()))
            }
            ["PUT", index, ..] => _ = indexes.insert(index.to_owned(), lines.next().unwrap_or_default()),
            [_, index, ..] if indexes.contains_key(index) => {
                return ottla_http::reply(
                    StatusCode::OK,
                    "application/json",
                    json!({ index: { "mappings": indexes[index] } }).to_string(),
                );
            }
            _ => return text(StatusCode::NOT_FOUND, ""),
        }
        text(StatusCode::OK, r#"{"errors":false}"#)
    }
}

impl Mappings {
    /// Writes a record of each topic, which all have this ID. Returns the generations of the documents.
    async fn write(&self, task: &mut dyn Sink, topics: &[&str], id: &str) -> Result<Vec<i64>, SinkError> {
        let mut records = numbers(topics.len() as i64);
        records.iter_mut().zip(topics).for_each(|(record, topic)| record.record.topic = (*topic).to_owned());
        task.put(batch_with_topic_id(records, Some(id))).await?;
        task.flush().await?;
        Ok(self.versions.lock().drain(..).map(|version| version / VERSIONS).collect())
    }
}

fn with_tasks(node: Mappings, test: impl AsyncFnOnce(&Mappings, &mut dyn Sink, &mut dyn Sink)) {
    Runtime::new(2).unwrap().block_on(async {
        let node = Arc::new(node);
        let server = serve(Arc::clone(&node)).await;
        let task = || open(&Elasticsearch, config(&server.address().to_string(), &[]));
        test(&node, &mut *task(), &mut *task()).await;
        server.stop().await;
    });
}

#[test]
fn generations_survive_eviction_until_there_are_too_many() {
    with_tasks(Mappings::default(), async |node, task, _| {
        for (generation, id) in (0..).zip(["x", "y", "z"]) {
            assert_eq!(node.write(task, &["a", "b", "c", "a", "b"], id).await, Ok(vec![generation; 5]));
        }
        assert!(node.write(task, &["a"], "last").await.unwrap_err().cause().message.contains("use a new index"));
    });
}

#[test]
fn a_deleted_index_gets_its_topic_ids_again() {
    with_tasks(Mappings::default(), async |node, task, other| {
        node.write(task, &["a"], "old").await.unwrap();
        node.indexes.lock().clear();
        assert_eq!(node.write(task, &["a"], "old").await, Ok(vec![0]));
        assert_eq!(node.write(other, &["a"], "new").await, Ok(vec![1]));
        // A task that has not seen the new topic yet must not supersede it.
        assert_eq!(node.write(task, &["a"], "old").await, Ok(vec![0]));
        assert_eq!(node.indexes.lock()["a"]["_meta"]["ottla_topic_ids:a"], json!(["old", "new"]));
        // The index is restored from a snapshot.
        node.indexes.lock().insert("a".to_owned(), json!({ "_meta": { "ottla_topic_ids:a": ["old"] } }));
        assert_eq!(node.write(other, &["a"], "new").await, Ok(vec![1]));
        assert_eq!(node.indexes.lock()["a"]["_meta"]["ottla_topic_ids:a"], json!(["old", "new"]));
    });
}

#[test]
fn without_access_to_mappings_a_recreated_topic_fails_the_task() {
    with_tasks(Mappings { is_denied: true, ..Mappings::default() }, async |node, task, _| {
        for _ in 0..2 {
            assert_eq!(node.write(task, &["a"], "old").await, Ok(vec![0]));
        }
        let error = node.write(task, &["a"], "new").await.unwrap_err();
        assert!(error.cause().message.contains("status 403"));
        assert!(!error.is_retriable());
    });
}

//! The changes of a reader's input.

use std::sync::atomic::Ordering;

use ottla_env::polling::Polling;
use serde_json::{Value, json};

use super::input::{Input, id_of, read_topic, schema};
use super::{Observer, Reader};

pub(super) trait Change {
    /// A diagnostic names the cause if it contains one of these words.
    const CAUSES: &[&str] = &[];
    /// Whether a reader that has stopped can continue after [`Self::revert`].
    const IS_TEMPORARY: bool = false;

    /// Makes the change, and writes the records that it affects.
    async fn apply(input: &Input<'_>);

    /// Whether the reader has run into the change, so that it can be reverted.
    fn is_noticed<R: Reader>(_: &Observer<'_, R>) -> bool {
        true
    }

    async fn revert(_: &Input<'_>) {}
}

pub(super) struct AddedPartition;

impl Change for AddedPartition {
    async fn apply(input: &Input<'_>) {
        if input.topic != input.name {
            input.run(&format!("topic alter {} -p 2", input.name)).await;
        }
        input.run(&format!("topic alter {} -p 2", input.topic)).await;
        input.write(3).await;
    }
}

pub(super) struct DeletedRecords;

impl Change for DeletedRecords {
    const CAUSES: &[&str] = &["deleted", "removed"];

    async fn apply(input: &Input<'_>) {
        // The open transaction keeps a running reader from reading the records behind it.
        let transaction = input.transaction("blocking").await;
        input.send(&transaction, 0, None, false).await;
        let ids = input.write(3).await;
        input.history.borrow_mut().deleted.extend(ids);
        let end = input.cluster.node.offset(&input.topic, ottla_client::admin::OffsetSpec::Latest).await;
        // These records remain, so a reader must not skip to the end.
        input.write(2).await;
        input.run(&format!("topic delete-records {} --offset {end} --yes", input.topic)).await;
        transaction.abort_transaction().await.unwrap();
    }
}

pub(super) struct RecreatedTopic;

impl Change for RecreatedTopic {
    const CAUSES: &[&str] = &["recreated", "deleted"];

    async fn apply(input: &Input<'_>) {
        input.run(&format!("topic delete {} --yes", input.topic)).await;
        input.create().await;
        // The old position is valid in the new topic too.
        let count = input.history.borrow().committed.len() + 2;
        input.write(count).await;
    }
}

pub(super) struct CompactionGaps;

impl Change for CompactionGaps {
    const CAUSES: &[&str] = &["compact"];

    async fn apply(input: &Input<'_>) {
        let properties = "--set cleanup.policy=compact --set segment.ms=50 --set min.cleanable.dirty.ratio=0";
        input.run(&format!("topic alter {} {properties}", input.topic)).await;
        let (producer, mut replaced) = (input.cluster.node.producer(&[("linger.ms", "0")]).await, Vec::new());
        for _ in 0..3 {
            replaced.push(input.send(&producer, 0, Some(0), true).await);
        }
        input.history.borrow_mut().optional.extend(&replaced);
        input.send(&producer, 0, Some(0), true).await;
        let is_compacted = async || {
            input.send(&producer, 0, None, true).await;
            read_topic(&input.cluster.admin, &input.topic).await.iter().all(|record| !replaced.contains(&id_of(record)))
        };
        Polling::millis(200, 120_000).until("the compaction", is_compacted).await;
    }
}

pub(super) struct Transactions;

impl Change for Transactions {
    async fn apply(input: &Input<'_>) {
        let (first, open) = (input.transaction("first").await, input.transaction("open").await);
        input.send(&first, 0, None, false).await;
        first.abort_transaction().await.unwrap();
        first.begin_transaction().unwrap();
        input.send(&first, 0, None, true).await;
        input.send(&open, 0, None, false).await;
        first.commit_transaction().await.unwrap();
        input.open.replace(Some(open));
    }

    fn is_noticed<R: Reader>(observer: &Observer<'_, R>) -> bool {
        observer.missing().is_empty()
    }

    async fn revert(input: &Input<'_>) {
        input.write(1).await;
        input.open.take().unwrap().abort_transaction().await.unwrap();
    }
}

pub(super) struct WithdrawnPermission;

impl Change for WithdrawnPermission {
    const CAUSES: &[&str] = &["authoriz", "permission"];
    const IS_TEMPORARY: bool = true;

    async fn apply(input: &Input<'_>) {
        input.run(&format!("acl add ANONYMOUS all {}", input.topic)).await;
        input.run(&format!("acl add ANONYMOUS read {} --deny", input.topic)).await;
        input.write(3).await;
    }

    fn is_noticed<R: Reader>(observer: &Observer<'_, R>) -> bool {
        observer.names(Self::CAUSES)
    }

    async fn revert(input: &Input<'_>) {
        input.run(&format!("acl remove ANONYMOUS read {} --deny --yes", input.topic)).await;
    }
}

/// An Avro type whose values take no bytes.
fn empty_record() -> Value {
    json!({ "type": "record", "name": "Part", "fields": [] })
}

/// Registers a schema that no reader has cached, with a further field that takes no bytes.
async fn use_new_schema(input: &Input<'_>, field_type: Value, references: Value) {
    let mut schema = schema(["id", "zero"], &[json!({ "name": "further", "type": field_type })]);
    schema["references"] = references;
    input.schema_id.set(input.cluster.register(&format!("{}-value", input.topic), &schema).await);
}

/// The schema registry and the target of a sink respond with this status.
pub(super) struct HttpFailure<const STATUS: u16>;

impl<const STATUS: u16> Change for HttpFailure<STATUS> {
    const IS_TEMPORARY: bool = true;

    async fn apply(input: &Input<'_>) {
        input.gateway.failure.store(STATUS, Ordering::Relaxed);
        input.write(1).await;
        use_new_schema(input, empty_record(), json!([])).await;
        input.write(2).await;
    }

    fn is_noticed<R: Reader>(observer: &Observer<'_, R>) -> bool {
        !R::USES_SCHEMAS || observer.input.gateway.failed_requests.load(Ordering::Relaxed) > 0
    }

    async fn revert(input: &Input<'_>) {
        input.gateway.failure.store(0, Ordering::Relaxed);
    }
}

pub(super) struct OtherContext;

impl Change for OtherContext {
    async fn apply(input: &Input<'_>) {
        let subject = format!(":.{}:{}-value", input.name, input.topic);
        input.schema_id.set(input.cluster.register(&subject, &schema(["id", "zero"], &[])).await);
        assert_eq!(input.schema_id.get(), 1);
        input.write(2).await;
    }
}

pub(super) struct SoftDeletedSchema;

impl Change for SoftDeletedSchema {
    async fn apply(input: &Input<'_>) {
        let (cluster, referenced) = (input.cluster, format!("{}-part", input.name));
        cluster.register(&referenced, &json!({ "schema": empty_record().to_string() })).await;
        use_new_schema(input, json!("Part"), json!([{ "name": "Part", "subject": referenced, "version": 1 }])).await;
        cluster.ask_registry(&format!("DELETE /subjects/{}-value/versions/latest", input.topic), &Value::Null).await;
        cluster.ask_registry(&format!("DELETE /subjects/{referenced}"), &Value::Null).await;
        input.write(2).await;
    }
}

//! AlterReplicaLogDirs (34), versions 1-2: moves replicas between the log directories of this broker, or cancels moves.
//!
//! * The response leaves once the future logs exist. DescribeLogDirs shows the progress.
//! * The current directory of the replica as target cancels a move. A new target during a move restarts it there.
//! * A partition without a replica on this broker: the broker remembers the directory for a later replica and returns
//!   REPLICA_NOT_AVAILABLE, or UNKNOWN_TOPIC_OR_PARTITION if the cluster has no such partition, as in Kafka.
//! * A directory that is not in `log.dirs`: LOG_DIR_NOT_FOUND. A cordoned one: INVALID_REPLICA_ASSIGNMENT. An offline
//!   directory, an offline partition, and any move while a directory is offline: KAFKA_STORAGE_ERROR. A topic name that
//!   is too long for the `-future` directory name: INVALID_TOPIC_EXCEPTION.
//! * Alter on the cluster: else CLUSTER_AUTHORIZATION_FAILED for every partition.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ottla_env::log_limit::LogLimit;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::alter_replica_log_dirs_request::AlterReplicaLogDirsRequest;
use ottla_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsResponse,
};

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::replica::manager::{MoveRefused, ReplicaManager};
use crate::security::authorizer::{Operation, Resource};

/// Topic and partition index.
type Partition = (Arc<str>, i32);

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: AlterReplicaLogDirsRequest<'_> = cx.decode()?;
    // For a duplicate partition the last directory applies, as in Kafka.
    let mut paths: BTreeMap<Arc<str>, BTreeMap<i32, Arc<str>>> = BTreeMap::new();
    for dir in &request.dirs {
        let path: Arc<str> = dir.path.into();
        for topic in &dir.topics {
            let partitions = topic.partitions.iter().map(|index| (*index, Arc::clone(&path)));
            paths.entry(topic.name.into()).or_default().extend(partitions);
        }
    }
    let wanted = paths.into_iter().flat_map(|(topic, partitions)| {
        partitions.into_iter().map(move |(index, path)| ((Arc::clone(&topic), index), path))
    });
    let wanted: Vec<(Partition, Arc<str>)> = wanted.collect();
    let codes: Vec<(Partition, ErrorCode)> = if cx.authorized(Operation::Alter, Resource::Cluster) {
        let replicas = Arc::clone(&cx.broker.replicas);
        cx.broker.replicas.across_dirs.run("alter replica log dirs", move || alter_all(&replicas, wanted)).await
    } else {
        wanted.into_iter().map(|(partition, _)| (partition, ErrorCode::ClusterAuthorizationFailed)).collect()
    };
    let mut results: BTreeMap<&str, Vec<AlterReplicaLogDirPartitionResult<'_>>> = BTreeMap::new();
    for ((topic, partition_index), code) in &codes {
        cx.count_error(*code);
        results.entry(topic).or_default().push(AlterReplicaLogDirPartitionResult {
            partition_index: *partition_index,
            error_code: code.code(),
            ..AlterReplicaLogDirPartitionResult::default()
        });
    }
    let topic = |(topic_name, partitions)| AlterReplicaLogDirTopicResult {
        topic_name,
        partitions,
        ..AlterReplicaLogDirTopicResult::default()
    };
    let results = results.into_iter().map(topic).collect();
    cx.answer(&AlterReplicaLogDirsResponse { results, ..AlterReplicaLogDirsResponse::default() })
}

/// Lines about refused replicas. A request can have thousands.
static REFUSED: LogLimit = LogLimit::new();

/// Moves the replicas.
fn alter_all(replicas: &ReplicaManager, wanted: Vec<(Partition, Arc<str>)>) -> Vec<(Partition, ErrorCode)> {
    let alter = |((topic, index), path): (Partition, Arc<str>)| {
        let code = match replicas.alter_log_dir(&topic, index, Path::new(&*path)) {
            Ok(()) => ErrorCode::None,
            Err(refused) => {
                let code = error_code(&refused);
                if let Some(suppressed) = REFUSED.allow(code.name()) {
                    tracing::warn!(topic = &*topic, partition = index, path = &*path, %refused, suppressed,
                        "AlterReplicaLogDirs rejected for a replica");
                }
                code
            }
        };
        ((topic, index), code)
    };
    wanted.into_iter().map(alter).collect()
}

fn error_code(refused: &MoveRefused) -> ErrorCode {
    match refused {
        MoveRefused::NameTooLong => ErrorCode::InvalidTopicException,
        MoveRefused::NoSuchDirectory => ErrorCode::LogDirNotFound,
        MoveRefused::Cordoned => ErrorCode::InvalidReplicaAssignment,
        MoveRefused::NotHere => ErrorCode::ReplicaNotAvailable,
        MoveRefused::UnknownPartition => ErrorCode::UnknownTopicOrPartition,
        MoveRefused::PartitionOffline | MoveRefused::Storage(_) => ErrorCode::KafkaStorageError,
    }
}

//! The role `broker`: logs, replicas and groups, and the registration with the controller.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use ottla_broker::dynamic_config::{DynamicConfigPublisher, cleaner_config};
use ottla_broker::lifecycle::{self, BoundListener, Registration, Running};
use ottla_broker::topic_log_config::log_config;
use ottla_broker::{Broker, ServerContext};
use ottla_controller::QuorumController;
use ottla_env::task::{self, JoinHandle, Workers};
use ottla_metadata::MetadataLoader;
use ottla_metadata::config::{BrokerConfig, DynamicBrokerConfig};
use ottla_metadata::image::MetadataImage;
use ottla_protocol::Uuid;
use ottla_storage::{Adaptable, LogDir, LogManager, LogManagerOptions, ReplicaAssignment};

use crate::balance::{self, Rests};
use crate::links::BrokerLinks;
use crate::node::with_progress;
use crate::{config_mismatch, remote_log};

/// Time for the controller to move leaderships to other brokers, as in Apache Kafka.
const HAND_OVER_PATIENCE: Duration = Duration::from_secs(300);

/// A broker that serves clients.
#[derive(Debug)]
pub(crate) struct RunningBroker {
    pub(crate) running: Running,
    pub(crate) logs: Arc<LogManager>,
    pub(crate) broker: Arc<Broker>,
    /// The metadata of remote segments.
    remote_log_metadata: Option<JoinHandle<()>>,
    /// Moves partitions by itself.
    balance: Option<JoinHandle<()>>,
    /// Compares the configurations of the brokers.
    comparison: JoinHandle<()>,
    hung_disks: JoinHandle<()>,
    pub(crate) links: BrokerLinks,
}

/// A broker without connections, whose logs are still open.
pub(crate) struct DisconnectedBroker {
    epoch: i64,
    logs: Arc<LogManager>,
}

impl RunningBroker {
    /// Recovers the logs, registers the broker, and serves clients.
    pub(crate) async fn start(
        server: &Arc<ServerContext>,
        controller: &QuorumController,
        metadata_dir: &Arc<LogDir>,
        loader: &Arc<MetadataLoader>,
        bound: Vec<BoundListener>,
        control: &Workers,
        remote_storage: Option<remote_log::RemoteStorage>,
    ) -> anyhow::Result<Self> {
        let opening = {
            let (config, loader, dir) = (Arc::clone(&server.config), Arc::clone(loader), Arc::clone(metadata_dir));
            task::blocking("recovery", move || open(&config, dir, &loader))
        };
        let logs = opening.await?;
        // Loading has removed the clean shutdown files. If this process is killed before it registers, the next one
        // still needs their epoch: it proves that nothing is lost, or that the directories are an older copy.
        if let Some(epoch) = logs.previous_broker_epoch().filter(|epoch| *epoch >= 0) {
            logs.record_registration(epoch);
        }
        warn_of_missing_directories(&loader.current(), server.config.node_id, &logs);
        let broker = Broker::new(Arc::clone(server), Arc::clone(&logs));
        let (storage, deletions) = remote_storage.map(|storage| (storage.manager, storage.deletions)).unzip();
        let remote_log_metadata = storage.map(|storage| remote_log::start(&broker, storage)).transpose()?;
        let registration = Registration {
            endpoints: lifecycle::endpoints(&bound),
            log_dirs: logs.dirs().iter().filter(|dir| dir.error.is_none()).map(|dir| dir.directory_id).collect(),
            previous_epoch: logs.previous_broker_epoch().unwrap_or(-1),
        };
        let context = "the broker cannot join its cluster";
        let due_ms = lifecycle::register(&broker, &registration).await.context(context)?;
        logs.record_registration(broker.epoch());
        let rests = server.config.ottla_auto_balance.then(|| Rests::new(server.config.ottla_auto_balance_rest_ms));
        add_publishers(controller, loader, &broker, rests.as_ref()).await;
        if let Some((manager, deletions)) = broker.remote_log.get().zip(deletions) {
            manager.adopt(&deletions);
        }
        let mut links = BrokerLinks::prepare(&broker, loader);
        lifecycle::unfence(&broker, due_ms).await.context(context)?;
        logs.start()?;
        let running = lifecycle::start_on(control, &broker, bound);
        let balance = rests.map(|rests| balance::start(&broker, rests));
        let comparison = config_mismatch::start(&broker);
        let watch_disks = ottla_broker::hung_disks::run(Arc::clone(&broker), Arc::clone(metadata_dir));
        let hung_disks = control.enter(|| ottla_env::supervisor::spawn("hung disks", watch_disks));
        links.start(&broker);
        Ok(Self { running, logs, broker, remote_log_metadata, balance, comparison, hung_disks, links })
    }

    /// Hands over the leaderships and closes all connections.
    pub(crate) async fn disconnect(self) -> DisconnectedBroker {
        let epoch = self.broker.epoch();
        self.comparison.abort();
        self.links.stop();
        if let Some(balance) = self.balance {
            balance.abort();
        }
        with_progress("waiting for the controlled shutdown", self.running.stop(HAND_OVER_PATIENCE)).await;
        self.hung_disks.abort();
        self.links.close();
        if let Some(metadata) = self.remote_log_metadata {
            metadata.abort();
        }
        DisconnectedBroker { epoch, logs: self.logs }
    }
}

/// Lets the parts of a registered broker follow the metadata.
async fn add_publishers(
    controller: &QuorumController,
    loader: &MetadataLoader,
    broker: &Arc<Broker>,
    rests: Option<&Arc<Rests>>,
) {
    let _paused = controller.pause_publishing().await;
    // Apply the configuration before replicas are created: it says which log directories are cordoned.
    loader.add_publisher(Arc::new(DynamicConfigPublisher::new(Arc::clone(broker))));
    // Add replicas after the registration: partitions that their first image does not know are renamed to `-stray`.
    loader.add_publisher(Arc::clone(&broker.replicas) as _);
    // Add remote storage after replicas: it looks at the roles that they took.
    if let Some(remote_log) = broker.remote_log.get() {
        loader.add_publisher(Arc::clone(remote_log) as _);
    }
    // Add coordinators after replicas: they load the partitions that this broker leads.
    loader.add_publisher(Arc::clone(&broker.groups) as _);
    loader.add_publisher(Arc::clone(&broker.transactions) as _);
    loader.add_publisher(Arc::clone(&broker.share_states) as _);
    loader.add_publisher(Arc::clone(&broker.share_leaders) as _);
    loader.add_publisher(broker.failover_publisher());
    if let Some(rests) = rests {
        loader.add_publisher(Arc::clone(rests) as _);
    }
}

impl DisconnectedBroker {
    /// Flushes and closes the logs. Many logs take long, and a stop that is cut short costs a recovery, so this has no
    /// limit: a second signal ends it.
    pub(crate) async fn flush(self) -> anyhow::Result<()> {
        let flushed = task::blocking("stop", move || self.logs.stop(self.epoch));
        with_progress("flushing the logs", flushed)
            .await
            .context("unclean shutdown; the logs will be recovered at the next startup")
    }
}

/// Opens the logs of all partitions.
fn open(
    config: &Arc<BrokerConfig>,
    metadata_dir: Arc<LogDir>,
    loader: &Arc<MetadataLoader>,
) -> anyhow::Result<Arc<LogManager>> {
    let (topic_config, view, image_view) = (Arc::clone(config), loader.view(), loader.view());
    let node_id = config.node_id;
    remote_log::check_topics(config, &view.current())?;
    let dynamic_config = DynamicBrokerConfig::resolve(config, &view.current().configs);
    // A directory of the metadata log alone has no partitions.
    let is_shared = config.log_dirs.contains(&config.metadata_log_dir);
    let opened = if is_shared { vec![metadata_dir] } else { Vec::new() };
    let logs = LogManager::open(LogManagerOptions {
        dirs: config.log_dirs.iter().map(PathBuf::from).collect(),
        opened,
        config_of: Box::new(move |topic| Arc::new(log_config(&topic_config, &view.current(), topic))),
        assignment_of: Box::new(move |topic, partition| assignment(&image_view.current(), node_id, topic, partition)),
        retention_check_interval_ms: config.log_retention_check_interval_ms,
        flush_checkpoint_interval_ms: config.log_flush_offset_checkpoint_interval_ms,
        flush_behind_bytes: config.log_flush_dir_bytes(),
        log_start_checkpoint_interval_ms: config.log_flush_start_offset_checkpoint_interval_ms,
        high_watermark_checkpoint_interval_ms: config.replica_high_watermark_checkpoint_interval_ms,
        producer_id_expiration_ms: dynamic_config.producer_id_expiration_ms,
        recovery_threads: dynamic_config.num_recovery_threads_per_data_dir,
        cleaner: cleaner_config(config, &dynamic_config),
    })?;
    let is_default = |name: &str| !config.settings.is_explicit(name);
    logs.set_adaptable(Adaptable {
        flush_behind_bytes: is_default("ottla.log.flush.dir.bytes"),
        flush_checkpoint_interval: is_default("log.flush.offset.checkpoint.interval.ms"),
    });
    Ok(logs)
}

/// A directory may have been removed from `log.dirs` or replaced by mistake.
fn warn_of_missing_directories(image: &MetadataImage, node_id: i32, logs: &LogManager) {
    let (Some(last), dirs) = (image.cluster.broker(node_id), logs.dirs()) else { return };
    for id in last.log_dirs.iter().filter(|id| dirs.iter().all(|dir| dir.error.is_none() && dir.directory_id != **id)) {
        let partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
        let replicas = partitions.filter(|partition| partition.directory_of(node_id) == Some(*id)).count();
        if replicas > 0 {
            tracing::warn!(
                event = "log_directory_missing",
                directory_id = %id,
                replicas,
                "a log directory of the last run is missing, so its replicas start empty; if that is a mistake, stop \
                 the broker and correct log.dirs"
            );
        }
    }
}

/// Returns topic id and log directory that the metadata has for this node's replica of a partition.
fn assignment(image: &MetadataImage, node_id: i32, topic: &str, partition: i32) -> Option<ReplicaAssignment> {
    let topic = image.topics.by_name(topic)?;
    let directory = topic.partitions.get(&partition).and_then(|registration| registration.directory_of(node_id));
    Some(ReplicaAssignment { topic_id: topic.id, directory: directory.unwrap_or(Uuid::UNASSIGNED_DIRECTORY) })
}

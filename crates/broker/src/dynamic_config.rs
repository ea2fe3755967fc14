//! Applies dynamic configuration to a running broker (KIP-226). A value stored for this broker overrides a cluster-wide
//! one, which overrides the properties file. Kafka class: `DynamicConfigPublisher`.
//!
//! ```text
//!   image ──> DynamicBrokerConfig ──┬──> connection limits
//!                                   ├──> cleaner, scrubbing, expiry of producers, replica fetchers
//!                                   └──> cordoned log directories ──> heartbeat now
//!        ├──> throttled replicas of topics
//!        └──> replica manager: the settings of every log
//! ```
//! Publishers run before the controller responds, so a change is in force when the client gets its response.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_env::task;
use ottla_metadata::config::dynamic::{in_effect, scrub_interval_ms};
use ottla_metadata::config::{BrokerConfig, DynamicBrokerConfig, Layers};
use ottla_metadata::image::MetadataImage;
use ottla_metadata::{MetadataDelta, MetadataPublisher};
use ottla_storage::CleanerConfig;

use crate::broker::Broker;
use crate::broker_context::changes_broker;
use crate::log_dirs;

/// Applies changes of dynamic configuration to the running broker.
#[derive(Debug)]
pub struct DynamicConfigPublisher {
    broker: Arc<Broker>,
    has_image: AtomicBool,
}

impl DynamicConfigPublisher {
    /// A publisher for this broker.
    #[must_use]
    pub fn new(broker: Arc<Broker>) -> Self {
        Self { broker, has_image: AtomicBool::new(false) }
    }

    fn reconfigure(&self, image: &MetadataImage, is_first: bool) {
        let broker = &self.broker;
        let now = Arc::new(DynamicBrokerConfig::resolve(&broker.config, &image.configs));
        let before = broker.context.dynamic_config.swap(Arc::clone(&now));
        let logs = broker.replicas.logs();
        logs.set_producer_id_expiration_ms(now.producer_id_expiration_ms);
        // Waits for cleaner threads to end.
        let reconfigured = task::blocking_here(|| logs.reconfigure_cleaner(cleaner_config(&broker.config, &now)));
        if let Err(error) = reconfigured {
            tracing::error!(%error, "could not restart the log cleaner; nothing is compacted until its settings change or the broker restarts");
        }
        broker.replicas.resize_fetchers(now.num_replica_fetchers);
        broker.server.limit_connections(&now, (!is_first).then_some(&before));
        let settings = in_effect(&broker.config, &Layers::of_broker(&broker.config, &image.configs));
        logs.set_scrub_interval_ms(scrub_interval_ms(&settings));
        if *before != *now {
            tracing::info!("applied dynamic configuration");
        }
    }
}

impl MetadataPublisher for DynamicConfigPublisher {
    fn name(&self) -> &str {
        "dynamic configuration"
    }

    fn publish(&self, delta: &MetadataDelta, image: &Arc<MetadataImage>) {
        let is_first = !self.has_image.swap(true, Ordering::SeqCst);
        let changes = (!is_first).then_some(delta);
        self.broker.replication_throttles.update(image, changes, self.broker.config.node_id);
        let is_ours = is_first || changes_broker(delta, self.broker.config.node_id);
        if is_ours {
            self.reconfigure(image, is_first);
        }
        if is_ours || delta.features_changed() {
            log_dirs::cordon(&self.broker.context, self.broker.replicas.logs(), &self.broker.log_dirs, image);
        }
    }
}

/// The settings of the cleaner.
#[must_use]
pub fn cleaner_config(config: &BrokerConfig, dynamic_config: &DynamicBrokerConfig) -> CleanerConfig {
    CleanerConfig {
        enable: config.log_cleaner_enable,
        threads: dynamic_config.log_cleaner_threads,
        backoff_ms: dynamic_config.log_cleaner_backoff_ms,
        dedupe_buffer_bytes: dynamic_config.log_cleaner_dedupe_buffer_size,
        load_factor: dynamic_config.log_cleaner_io_buffer_load_factor,
        io_buffer_bytes: dynamic_config.log_cleaner_io_buffer_size,
        io_max_bytes_per_second: dynamic_config.log_cleaner_io_max_bytes_per_second,
    }
}

//! Delayed delivery in a broker: it delivers from the waiting partitions that it leads.
//!
//! The service has the broker's permissions. It therefore serves only the targets in `ottla.delay.topics`, which only
//! an administrator of the cluster can change.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_delay::{BROKER_OWNER, Names, Service, TOPICS_PROPERTY};
use ottla_env::{supervisor, watch};
use ottla_metadata::config::{BrokerConfig, broker};
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataLoader, MetadataPublisher};

use crate::schema_registry;

const MEMORY: &str = "ottla.delay.memory.max.bytes";

/// The waiting partitions that this broker leads.
pub(crate) struct WaitingPartitions {
    config: Arc<BrokerConfig>,
    led: watch::Sender<BTreeSet<(Names, i32)>>,
}

impl WaitingPartitions {
    /// Follows the metadata from its first image on.
    pub(crate) fn follow(config: &Arc<BrokerConfig>, loader: &MetadataLoader) -> Arc<Self> {
        let partitions = Arc::new(Self { config: Arc::clone(config), led: watch::Sender::default() });
        loader.add_publisher(Arc::clone(&partitions) as _);
        partitions
    }

    /// Starts to deliver from the partitions, once the broker serves clients.
    pub(crate) fn deliver(&self, broker: &Broker) -> Arc<Service> {
        let given = self.config.settings.get(MEMORY).map(|setting| setting.value.trim());
        let max_bytes =
            usize::try_from(given.and_then(|bytes| bytes.parse().ok()).unwrap_or(broker::DELAY_MEMORY_BYTES));
        let service =
            Arc::new(Service::new(format!("{BROKER_OWNER}{}", self.config.node_id), max_bytes.unwrap_or(usize::MAX)));
        let Some(client) = schema_registry::client(broker, "delay") else { return service };
        let (assigned, mut led) = (Arc::clone(&service), self.led.subscribe());
        led.mark_changed();
        supervisor::spawn("waiting partitions", async move {
            while led.changed().await.is_ok() {
                let partitions = led.borrow_and_update().clone();
                if let Err(error) = assigned.assign(&client, &partitions) {
                    tracing::error!(%error, "cannot start delayed delivery");
                }
            }
        });
        service
    }
}

impl MetadataPublisher for WaitingPartitions {
    fn name(&self) -> &str {
        "waiting partitions"
    }

    fn publish(&self, _: &MetadataDelta, image: &Arc<MetadataImage>) {
        let targets = image.configs.broker(None).and_then(|values| values.get(TOPICS_PROPERTY));
        let mut led = BTreeSet::new();
        for names in Names::of_list(targets.map_or("", String::as_str)).flatten() {
            let Some(topic) = image.topics.by_name(&names.waiting) else { continue };
            let own = topic.partitions.iter().filter(|(_, partition)| partition.leader == self.config.node_id);
            led.extend(own.map(|(number, _)| (names.clone(), *number)));
        }
        if *self.led.borrow() != led {
            self.led.send_replace(led);
        }
    }
}

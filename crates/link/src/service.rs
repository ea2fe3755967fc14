//! Runs the links of a cluster in one of its brokers.
//!
//! ```text
//!   metadata image ──> Links ──┬──> copier        every broker: the partitions that it leads
//!                              ├──> coordinator   one broker: topics, ACLs, groups, promotion, failover
//!                              └──> store         checkpoints and final states, in an internal topic
//! ```

mod acls;
mod coordinator;
mod copier;
mod finish;
mod gaps;
mod groups;
mod loss;
mod progress;
mod promotion;
mod properties;
mod report;
mod resume;
mod store;
mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use ottla_client::{ClientConfig, Cluster};
use ottla_env::task::{self, AbortOnDrop};
use ottla_env::{time, watch};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::link::{self, CLIENT, DEFINITION};
use ottla_metadata::image::TopicImage;
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataPublisher};
use parking_lot::Mutex;

use crate::client_properties::{ALLOW_LOCAL_CREDENTIALS, ClientProperties};
use crate::definition::{Definition, Link};
use crate::status::Pass;
use crate::target::{LocalBroker, MirrorPartition, OWNER};
use progress::Progress;
use store::Store;

/// The interval of periodic work and of retries.
const TICK: Duration = Duration::from_secs(1);

/// The links of a broker. It follows the metadata as a publisher.
#[derive(Debug)]
pub struct Links {
    node_id: i32,
    broker: Arc<dyn LocalBroker>,
    options: Options,
    images: watch::Sender<Arc<MetadataImage>>,
    running: Mutex<BTreeMap<String, Arc<Running>>>,
}

#[derive(Debug, Clone, Copy)]
struct Options {
    allows_local_credentials: bool,
    /// Whether a resource without ACLs is open to everyone, so that a new grant locks out all other principals.
    allows_everyone: bool,
    /// `offsets.topic.replication.factor`, which shows how many brokers a new cluster will have at least.
    expected_brokers: i16,
}

/// What the tasks of one link share.
#[derive(Debug)]
struct Running {
    node_id: i32,
    broker: Arc<dyn LocalBroker>,
    options: Options,
    name: String,
    id: String,
    owner: String,
    images: watch::Receiver<Arc<MetadataImage>>,
    /// The client configuration for the broker's own cluster.
    local: ClientConfig,
    client: ClientProperties,
    source: Mutex<Option<Cluster>>,
    store: Arc<Store>,
    /// The partitions that this broker leads.
    progress: Mutex<BTreeMap<MirrorPartition, Progress>>,
    /// The coordinator's last pass, with the revision that it used.
    pass: Mutex<Option<(i64, Pass)>>,
    groups: Mutex<groups::Groups>,
}

impl MetadataPublisher for Links {
    fn name(&self) -> &str {
        "links"
    }

    fn publish(&self, _: &MetadataDelta, image: &Arc<MetadataImage>) {
        self.images.send_if_modified(|current| {
            let previous = std::mem::replace(current, Arc::clone(image));
            has_links(&previous) || has_links(image)
        });
    }
}

impl Links {
    /// The links of the broker with this configuration.
    #[must_use]
    pub fn new(config: &BrokerConfig, broker: Arc<dyn LocalBroker>) -> Self {
        let is_on = |name| config.settings.get(name).is_some_and(|set| set.value.trim().eq_ignore_ascii_case("true"));
        let options = Options {
            allows_local_credentials: is_on(ALLOW_LOCAL_CREDENTIALS),
            allows_everyone: is_on("allow.everyone.if.no.acl.found"),
            expected_brokers: config.offsets_topic_replication_factor,
        };
        let images = watch::Sender::new(Arc::default());
        Self { node_id: config.node_id, broker, options, images, running: Mutex::default() }
    }

    /// Runs the links until the future is dropped. It is idle while the cluster has none. `connect` returns the client
    /// configuration for the broker's own cluster.
    pub async fn run(self: Arc<Self>, connect: impl Fn() -> Option<ClientConfig>) {
        let mut images = self.images.subscribe();
        while images.wait_for(|image| has_links(image)).await.is_ok() {
            if let Err(error) = Box::pin(self.supervise(connect())).await {
                tracing::warn!(event = "links_not_started", error = format!("{error:#}"), "cannot start cluster links");
                time::sleep(TICK).await;
            }
        }
    }

    /// Starts and stops the tasks of each link, until the last link is deleted.
    async fn supervise(&self, local: Option<ClientConfig>) -> anyhow::Result<()> {
        let mut local = local.context("this broker is not registered")?;
        // An operation must outlast a request, whose timeout closes an unresponsive connection.
        local.request_timeout = local.default_api_timeout * 2 / 3;
        let mut images = self.images.subscribe();
        let store = Arc::new(Store::new(&local, images.clone())?);
        let _follower =
            ottla_env::supervisor::spawn("link store", Arc::clone(&store).follow(self.node_id)).abort_on_drop();
        let replication = Arc::clone(&store).complete_replicas(self.node_id, self.options.expected_brokers);
        let _replication = task::spawn("link state replicas", replication).abort_on_drop();
        let mut tasks: BTreeMap<String, (Arc<Running>, [AbortOnDrop; 2])> = BTreeMap::new();
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let mut previous = std::mem::take(&mut tasks);
            for (link, client) in names(&image).into_iter().filter_map(|name| read(&image, name).ok()) {
                let kept = previous.remove(&link.name).filter(|(running, tasks)| {
                    let has_failed = tasks.iter().any(|task| task.is_finished());
                    running.id == link.definition.id && running.client == client && !has_failed
                });
                tasks.insert(link.name.clone(), kept.unwrap_or_else(|| self.start(link, client, &local, &store)));
            }
            drop(previous);
            *self.running.lock() = tasks.iter().map(|(name, (link, _))| (name.clone(), Arc::clone(link))).collect();
            if !has_links(&image) {
                return Ok(());
            }
            let _ = time::timeout(TICK, images.changed()).await;
        }
    }

    fn start(
        &self,
        link: Link,
        client: ClientProperties,
        local: &ClientConfig,
        store: &Arc<Store>,
    ) -> (Arc<Running>, [AbortOnDrop; 2]) {
        tracing::info!(event = "link_started", link = link.name, source = link.definition.source, "starting a link");
        let running = Arc::new(Running {
            node_id: self.node_id,
            broker: Arc::clone(&self.broker),
            options: self.options,
            owner: link.owner(),
            name: link.name,
            id: link.definition.id,
            images: self.images.subscribe(),
            local: local.clone(),
            client,
            source: Mutex::default(),
            store: Arc::clone(store),
            progress: Mutex::default(),
            pass: Mutex::default(),
            groups: Mutex::default(),
        });
        let copier = task::spawn("link copier", copier::run(Arc::clone(&running)));
        let coordinator = task::spawn("link coordinator", coordinator::run(Arc::clone(&running)));
        (running, [copier.abort_on_drop(), coordinator.abort_on_drop()])
    }
}

impl Running {
    fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.images.borrow())
    }

    /// The revision in an image; `None` if the link was deleted.
    fn link(&self, image: &MetadataImage) -> Option<Link> {
        read(image, &self.name).ok().map(|(link, _)| link).filter(|link| link.definition.id == self.id)
    }

    fn source(&self) -> anyhow::Result<Cluster> {
        if let Some(cluster) = self.source.lock().clone() {
            return Ok(cluster);
        }
        let config = self.client.broker_config(self.options.allows_local_credentials)?;
        // The client may read CA certificates or a keytab.
        let cluster = task::blocking_here(|| Cluster::lazy(&config))?;
        Ok(self.source.lock().insert(cluster).clone())
    }
}

fn has_links(image: &MetadataImage) -> bool {
    !names(image).is_empty()
}

fn names(image: &MetadataImage) -> Vec<&str> {
    image.configs.broker(None).into_iter().flat_map(|values| link::names(values)).collect()
}

fn read(image: &MetadataImage, name: &str) -> anyhow::Result<(Link, ClientProperties)> {
    let values = image.configs.broker(None).context("the link does not exist")?;
    let value = |suffix| values.get(&link::property(name, suffix)).map_or("", String::as_str);
    let revision = link::revision(values, name).context("the link has no revision")?;
    let link = Link { name: name.to_owned(), revision, definition: Definition::parse(value(DEFINITION))? };
    Ok((link, ClientProperties::decode(value(CLIENT))?))
}

/// The active broker with the lowest ID coordinates all links.
fn is_coordinator(image: &MetadataImage, node_id: i32) -> bool {
    image.cluster.brokers.values().filter(|broker| broker.is_active()).map(|broker| broker.id).min() == Some(node_id)
}

fn topic_property<'i>(image: &'i MetadataImage, topic: &str, name: &str) -> Option<&'i str> {
    image.configs.topic(topic)?.get(name).map(String::as_str).filter(|value| !value.is_empty())
}

fn mirrors<'i>(image: &'i MetadataImage, owner: &str) -> Vec<&'i TopicImage> {
    let topics = image.topics.iter().map(|topic| &**topic);
    topics.filter(|topic| topic_property(image, &topic.name, OWNER) == Some(owner)).collect()
}

fn led_partitions(topic: &TopicImage, node_id: i32) -> impl Iterator<Item = MirrorPartition> {
    topic.partitions.iter().filter(move |(_, partition)| partition.leader == node_id).map(|(index, _)| {
        let partition = ottla_client::TopicPartition::new(Arc::clone(&topic.name), *index);
        MirrorPartition { topic_id: topic.id, partition }
    })
}

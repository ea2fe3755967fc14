//! The cluster links of a broker. They append records directly, and are otherwise clients of the broker's own cluster.

use std::sync::{Arc, Weak};

use ottla_broker::Broker;
use ottla_env::supervisor;
use ottla_env::task::{self, JoinHandle};
use ottla_link::service::Links;
use ottla_link::target::{LocalBroker, Replication};
use ottla_metadata::MetadataLoader;
use ottla_protocol::mirror::MirrorRequest;
use parking_lot::RwLock;

use crate::schema_registry;

/// The links of a broker, from its start to its shutdown.
#[derive(Debug)]
pub(crate) struct BrokerLinks {
    pub(crate) service: Arc<Links>,
    appender: Arc<Appender>,
    task: Option<JoinHandle<()>>,
}

/// The broker, until its shutdown. Each append holds the read lock.
#[derive(Debug)]
struct Appender(RwLock<Weak<Broker>>);

impl LocalBroker for Appender {
    fn act(&self, leader: i32, request: &MirrorRequest<'_>) -> Option<Replication> {
        let running = self.0.try_read()?;
        let broker = running.upgrade().filter(|broker| broker.config.node_id == leader)?;
        Some(Box::pin(ottla_broker::act_on_mirrors(&broker, request)))
    }
}

impl BrokerLinks {
    /// Lets the links follow the metadata and answer status requests. Call it before the broker accepts connections.
    pub(crate) fn prepare(broker: &Arc<Broker>, loader: &MetadataLoader) -> Self {
        let appender = Arc::new(Appender(RwLock::new(Arc::downgrade(broker))));
        let links = Arc::new(Links::new(&broker.config, Arc::clone(&appender) as _));
        loader.add_publisher(Arc::clone(&links) as _);
        let reporter = Arc::clone(&links);
        let _ = broker.server.link_report.set(Box::new(move || reporter.report_parts()));
        Self { service: links, appender, task: None }
    }

    pub(crate) fn start(&mut self, broker: &Arc<Broker>) {
        let broker = Arc::clone(broker);
        let run = Arc::clone(&self.service).run(move || schema_registry::client(&broker, "link"));
        self.task = Some(supervisor::spawn("links", run));
    }

    /// Cancels the tasks of the links. An append that has begun continues.
    pub(crate) fn stop(&self) {
        self.task.iter().for_each(JoinHandle::abort);
    }

    /// Waits for the last appends, so that the logs can be closed.
    pub(crate) fn close(self) {
        task::blocking_here(|| *self.appender.0.write() = Weak::new());
    }
}

//! Compares the clock of this broker with those of other nodes, so that one wrong clock deletes no records.
//!
//! Records expire by the local clock, but never earlier than by the median of the clocks plus [`TOLERANCE_MS`]. The
//! other clocks are tracked relative to the monotonic clock, so the limit also holds right after the local clock jumps.
//! Nothing expires by time before the first comparison.

mod controllers;
mod limit;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::connection::NodeInfo;
use ottla_env::backoff::Backoff;
use ottla_env::{time, watch};
use ottla_security::ClientSecurity;
use ottla_storage::LogManager;

use crate::broker_context::BrokerContext;
use crate::peers::Peers;
use controllers::ControllerClock;
use limit::{Comparison, Sample, Samples};

/// Smaller differences are ignored.
const TOLERANCE_MS: i64 = 5_000;
const INTERVAL: Duration = Duration::from_secs(10);
/// Timeout of a request. It bounds the error of a sample.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of brokers that are asked.
const PEERS_MAX: usize = 4;
/// Maximum number of controllers that are asked.
const CONTROLLERS_MAX: usize = 9;
/// A time before every timestamp, by which nothing has expired.
const BEFORE_ALL_MS: i64 = i64::MIN / 2;

/// Suspends expiration by time until [`run`] has compared the clocks, if there are other nodes to ask.
pub(crate) fn suspend_expiration(context: &BrokerContext, logs: &LogManager) {
    if !brokers_to_ask(context).is_empty() || !controllers_to_ask(context).is_empty() {
        set_limit(logs, Comparison::Pending);
    }
}

/// Compares the clocks until `stopping`. `security` is for connections to controllers.
pub(crate) async fn run(
    context: Arc<BrokerContext>,
    logs: Arc<LogManager>,
    security: Option<Arc<ClientSecurity>>,
    mut stopping: watch::Receiver<bool>,
) {
    tokio::select! {
        biased;
        _ = stopping.wait_for(|stop| *stop) => {}
        () = compare(&context, &logs, security.as_ref()) => {}
    }
}

async fn compare(context: &BrokerContext, logs: &LogManager, security: Option<&Arc<ClientSecurity>>) {
    // A timeout closes the connection, which must not fail other requests.
    let peers = context.peers.further();
    let mut connections = BTreeMap::<i32, ControllerClock>::new();
    let (mut samples, mut reported) = (Samples::default(), Reported::default());
    // Brokers that start together may not know or reach each other at first.
    let mut pause = Backoff::new(INTERVAL / 64, INTERVAL);
    loop {
        let (mut expected, controllers) = (brokers_to_ask(context), controllers_to_ask(context));
        let requests: Vec<_> = expected.iter().map(|id| ask_broker(&peers, *id)).collect();
        let mut latest: BTreeMap<i32, Sample> = join_all(requests).await.into_iter().flatten().collect();
        // The controller of a combined node already responds while its broker recovers its logs.
        let remaining = controllers.keys().filter(|id| latest.get(id).is_none_or(|sample| sample.wall_ms.is_none()));
        connections = remaining.map(|id| (*id, connections.remove(id).unwrap_or_default())).collect();
        let requests: Vec<_> = connections.iter_mut().map(|(id, clock)| clock.read(context, security, *id)).collect();
        latest.extend(join_all(requests).await.into_iter().flatten());
        samples.by_node.retain(|id, _| expected.contains(id) || controllers.contains_key(id));
        samples.by_node.extend(latest);
        expected.extend(controllers.iter().filter_map(|(id, is_ottla)| is_ottla.then_some(*id)));
        let own_ms = time::wall_clock_ms();
        let comparison = samples.compare(&expected, own_ms, time::monotonic_ms());
        set_limit(logs, comparison);
        reported.update(comparison, own_ms);
        time::sleep(pause.advance()).await;
    }
}

/// Limits expiration in all logs. Coordinators use the limit of their log.
fn set_limit(logs: &LogManager, comparison: Comparison) {
    let limit_ms = match comparison {
        Comparison::Median(ms) => Some(ms.saturating_add(TOLERANCE_MS)),
        Comparison::Pending => Some(BEFORE_ALL_MS),
        Comparison::Unavailable => None,
    };
    logs.log_dirs().iter().for_each(|dir| dir.set_clock_limit(limit_ms));
}

/// The state that was logged last.
#[derive(Default)]
struct Reported {
    is_skewed: bool,
    is_suspended: bool,
}

impl Reported {
    fn update(&mut self, comparison: Comparison, own_ms: i64) {
        match (std::mem::replace(&mut self.is_suspended, comparison == Comparison::Pending), comparison) {
            (false, Comparison::Pending) => tracing::info!(
                event = "expiration_suspended",
                "no other node has reported its clock yet; nothing expires by time"
            ),
            (true, Comparison::Median(_)) => {
                tracing::info!(event = "expiration_resumed", "compared the clocks; expiration by time resumes")
            }
            (true, Comparison::Unavailable) => tracing::warn!(
                event = "clock_unverified",
                "no other node has reported its clock; records expire by the local clock"
            ),
            _ => {}
        }
        let Comparison::Median(median_ms) = comparison else { return };
        let ahead_ms = own_ms.saturating_sub(median_ms);
        let is_skewed = ahead_ms.saturating_abs() > TOLERANCE_MS;
        match (std::mem::replace(&mut self.is_skewed, is_skewed), is_skewed) {
            (false, true) => tracing::warn!(
                event = "clock_skew",
                ahead_ms,
                "the clock of this broker differs from those of other nodes; records expire by the earlier time"
            ),
            (true, false) => {
                tracing::info!(event = "clock_skew_ended", "the clock no longer differs from those of other nodes")
            }
            _ => {}
        }
    }
}

/// The Ottla brokers with the next higher ids, wrapping around. Fenced ones come last.
pub(crate) fn brokers_to_ask(context: &BrokerContext) -> Vec<i32> {
    let (image, own) = (context.image(), context.config.node_id);
    let mut others: Vec<_> =
        image.cluster.brokers.values().filter(|b| b.id != own && b.incarnation_id.is_custom()).collect();
    others.sort_by_key(|broker| (broker.fenced, broker.id < own, broker.id));
    others.iter().take(PEERS_MAX).map(|broker| broker.id).collect()
}

/// The other registered controllers, each with whether it runs Ottla.
fn controllers_to_ask(context: &BrokerContext) -> BTreeMap<i32, bool> {
    let image = context.image();
    let others = image.cluster.controllers.values().filter(|controller| controller.id != context.config.node_id);
    others.take(CONTROLLERS_MAX).map(|controller| (controller.id, controller.incarnation_id.is_custom())).collect()
}

async fn ask_broker(peers: &Peers, id: i32) -> Option<(i32, Sample)> {
    let response = peers.request(id, &NodeInfo::request(), TIMEOUT).await.ok()?;
    Some((id, sample(NodeInfo::of(&response.decode().ok()?).map(|info| info.wall_clock_ms), true)))
}

fn sample(wall_ms: Option<i64>, is_broker: bool) -> Sample {
    Sample { wall_ms, at_ms: time::monotonic_ms(), is_broker }
}

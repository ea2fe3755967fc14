//! What the other controllers of a properties file say about their cluster. A node with empty log directories asks them
//! before it is formatted: if the cluster has had this node, its disk is missing.

use std::path::PathBuf;
use std::time::Duration;

use ottla_broker::security::node_security::NodeSecurity;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_controller::format::{self, FormatOptions};
use ottla_controller::recovery;
use ottla_env::{task, time};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::broker_config::QuorumKind;
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;

/// Longest wait for all controllers together. A name without an address may take as long.
const PATIENCE: Duration = Duration::from_secs(2);
/// Longest wait for an election, which the loss of this node may have caused.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// `EndpointType` of a request that asks for controllers.
const CONTROLLERS: i8 = 2;

/// A controller that answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Neighbour {
    /// Host and port.
    pub(crate) address: String,
    pub(crate) cluster_id: String,
    /// Whether a controller is active: the cluster has begun.
    pub(crate) is_active: bool,
    /// Whether a controller with the id of this node has registered, or is a voter of a quorum that has lost its
    /// leader.
    pub(crate) knows_node: bool,
}

/// Asks the controllers that the configuration names beside this node. Those that do not answer are left out.
pub(crate) async fn ask(config: &BrokerConfig) -> Vec<Neighbour> {
    let others: Vec<Address> = match &config.quorum {
        QuorumKind::Static { voters } => {
            voters.iter().filter(|(id, _)| *id != config.node_id).map(|(_, address)| of(address)).collect()
        }
        QuorumKind::Dynamic { bootstrap_servers } => bootstrap_servers.iter().map(of).collect(),
    };
    if others.is_empty() {
        return Vec::new();
    }
    // A start reports what is wrong with the security of a listener.
    let Ok(security) = NodeSecurity::new(config) else { return Vec::new() };
    let options = ConnectionOptions {
        client_id: Some(format!("node-{}", config.node_id)),
        setup_timeout: PATIENCE,
        request_timeout: PATIENCE,
        security: security.controller.clone(),
        ..ConnectionOptions::default()
    };
    let node_id = config.node_id;
    let asking = others.into_iter().map(|address| {
        let options = options.clone();
        task::spawn("neighbour", async move { time::timeout(PATIENCE, ask_one(address, &options, node_id)).await })
    });
    let mut neighbours = Vec::new();
    for answer in asking.collect::<Vec<_>>() {
        neighbours.extend(answer.await.ok().and_then(Result::ok).flatten());
    }
    neighbours
}

/// As [`ask`], but waits for an election if the cluster knows this node and has no active controller.
pub(crate) async fn ask_after_election(config: &BrokerConfig) -> Vec<Neighbour> {
    let deadline = time::Instant::now() + ELECTION_TIMEOUT;
    loop {
        let neighbours = ask(config).await;
        let is_electing = neighbours.iter().any(|n| n.knows_node) && !neighbours.iter().any(|n| n.is_active);
        if !is_electing || time::Instant::now() >= deadline {
            return neighbours;
        }
        time::sleep(ELECTION_TIMEOUT / 20).await;
    }
}

/// Refuses to format a controller of an existing cluster unless it will copy the metadata from an active controller.
pub(crate) fn check_format(options: &FormatOptions, neighbours: &[Neighbour]) -> anyhow::Result<()> {
    let FormatOptions { node_id, cluster_id, quorum, .. } = options;
    let of_cluster = || neighbours.iter().filter(|neighbour| neighbour.cluster_id == *cluster_id);
    let (is_known, is_active) = (of_cluster().any(|n| n.knows_node), of_cluster().any(|n| n.is_active));
    anyhow::ensure!(
        !(matches!(quorum, format::QuorumKind::Standalone { .. }) && (is_known || is_active)),
        "cluster {cluster_id} exists, and --standalone would create a second quorum with empty metadata: \
         use --no-initial-controllers to join the cluster, or override this check with --force"
    );
    anyhow::ensure!(
        !is_known || is_active,
        "node {node_id} has been a controller of cluster {cluster_id}, which has no active controller, so its old disk \
         may have the only copy of recent metadata: mount that disk or start the other controllers. If most voters \
         have lost their disks, use `ottla storage recover`. Otherwise, accept the loss with --force"
    );
    Ok(())
}

fn of(address: &ottla_metadata::config::listeners::Address) -> Address {
    Address { host: address.host.clone(), port: address.port }
}

async fn ask_one(address: Address, options: &ConnectionOptions, node_id: i32) -> Option<Neighbour> {
    let connection = Connection::connect(&address, options).await.ok()?;
    let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() };
    let response = connection.send(&request).await.ok()?;
    let cluster = response.decode().ok()?;
    // After a restart without a quorum, a controller has not loaded the registrations, and names its last leader.
    let quorum = recovery::describe(&connection).await.unwrap_or_default();
    let was_voter = quorum.leaderless_voters.contains(&node_id) && quorum.log.is_some_and(|(_, end)| end.offset > 0);
    (!cluster.cluster_id.is_empty()).then(|| Neighbour {
        address: address.to_string(),
        cluster_id: cluster.cluster_id.to_owned(),
        is_active: cluster.controller_id >= 0 && quorum.leaderless_voters.is_empty(),
        knows_node: was_voter || cluster.brokers.iter().any(|controller| controller.broker_id == node_id),
    })
}

/// Says of a node with empty directories that a disk may be missing, and what formatting would cost then. `None` if
/// other controllers answer, and none of them has a cluster yet.
pub(crate) fn warning(config: &BrokerConfig, dirs: &[PathBuf], neighbours: &[Neighbour]) -> Option<String> {
    let is_new = !neighbours.is_empty() && neighbours.iter().all(|n| !n.is_active && !n.knows_node);
    if is_new {
        return None;
    }
    let (what, its) = match dirs {
        [dir] => (format!("log directory {} is empty", dir.display()), "its disk"),
        _ => {
            let dirs: Vec<String> = dirs.iter().map(|dir| dir.display().to_string()).collect();
            (format!("log directories {} are empty", dirs.join(", ")), "a disk")
        }
    };
    let known = neighbours.iter().find(|neighbour| neighbour.knows_node);
    let begins = match known {
        Some(Neighbour { address, cluster_id, .. }) => format!(
            "{what}, but node {} has been a controller of cluster {cluster_id}, according to the controller at {address}: {its} may not be mounted",
            config.node_id
        ),
        None => format!("{what}. If this node held data, {its} may not be mounted"),
    };
    let cost = match config.roles.controller {
        true => "A reformatted voter loses the records that it acknowledged, so the cluster can lose topics",
        false => "A reformatted broker loses its replicas, so partitions with no other replica lose their records",
    };
    Some(format!("{begins}. {cost}"))
}

/// The cluster of the controllers that answer, if it is another one than `cluster_id`.
pub(crate) fn other_cluster<'a>(neighbours: &'a [Neighbour], cluster_id: &str) -> Option<&'a Neighbour> {
    neighbours.first().filter(|_| neighbours.iter().all(|neighbour| neighbour.cluster_id != cluster_id))
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::Settings;

    use super::*;

    fn config() -> BrokerConfig {
        let mut settings = Settings::empty();
        let text = "process.roles=broker,controller\nnode.id=3\ncontroller.quorum.voters=1@a:9093,2@b:9093,3@c:9093\n\
                    listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n";
        settings.add_file("f", text.as_bytes()).unwrap();
        BrokerConfig::from_settings(&settings).unwrap().0
    }

    fn neighbour(is_active: bool, knows_node: bool) -> Neighbour {
        Neighbour { address: "a:9093".into(), cluster_id: "X".into(), is_active, knows_node }
    }

    #[test]
    fn an_empty_directory_is_first_of_all_a_missing_disk() {
        let said = |neighbours: &[Neighbour]| warning(&config(), &["/data".into()], neighbours);
        let unknown = said(&[]).unwrap();
        assert!(
            unknown.starts_with("log directory /data is empty. If this node held data, its disk may not be mounted. ")
        );
        assert!(unknown.contains("can lose topics"), "{unknown}");
        let known = said(&[neighbour(true, false), neighbour(true, true)]).unwrap();
        assert!(
            known.contains("node 3 has been a controller of cluster X, according to the controller at a:9093"),
            "{known}"
        );
        assert_eq!(said(&[neighbour(false, false)]), None, "a cluster that begins");
    }

    #[test]
    fn controllers_of_another_cluster_are_named() {
        let neighbours = [neighbour(true, false)];
        assert_eq!(other_cluster(&neighbours, "Y"), neighbours.first());
        assert_eq!(other_cluster(&neighbours, "X"), None);
        assert_eq!(other_cluster(&[], "Y"), None);
    }
}

//! The quorum of controllers: how many voters, and do they follow?

use ottla_client::admin::QuorumReplica;

use super::super::facts::{Facts, Node};
use super::super::finding::Finding;
use super::count;

/// Time without the last record after which a voter lags.
const LAG_MS: i64 = 10_000;

/// Without a majority all other findings wait: nobody can change the cluster.
pub(super) fn majority(facts: &Facts) -> Vec<Finding> {
    let Some(lost) = &facts.lost_majority else { return Vec::new() };
    let on: Vec<String> = lost.missing.iter().map(|voter| format!("controller {}", voter.node_id)).collect();
    let on = if on.is_empty() { vec!["the quorum".to_owned()] } else { on };
    let finding = Finding::serious("no-majority", on, lost.seen()).because(
        "Topic changes and leader elections are unavailable. Partitions whose leader is down stay offline, and writes with acks=all block.",
    );
    vec![finding.remedy(lost.remedy(), "systemctl start ottla")]
}

/// Nodes that are still configured with the only controller that the cluster once had.
pub(super) fn single_address(facts: &Facts) -> Vec<Finding> {
    const KEYS: [&str; 2] = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];
    let voters = facts.quorum.as_ref().map_or(0, |quorum| quorum.voters.len());
    let names_one = |node: &&Node| KEYS.iter().map(|key| node.config.list(key).len()).find(|n| *n > 0) == Some(1);
    let finding = |node: &Node| {
        Finding::warning("single-controller-address", [node.source.name()], format!("configured with 1 of {voters} controllers"))
            .because("After losing its disk, a node that lists only itself creates a new cluster. Other nodes depend on that single controller.")
            .remedy(format!("in server.properties, instead of {}; takes effect at the next startup", KEYS[0]), format!("{}=HOST:9093,HOST:9093,…", KEYS[1]))
    };
    facts.nodes.iter().filter(|_| voters > 1).filter(names_one).map(finding).collect()
}

/// A single controller that nodes of another cluster have contacted since it started.
pub(super) fn second_cluster(facts: &Facts) -> Vec<Finding> {
    let finding = |on| {
        Finding::warning("second-cluster", on, "a node of another cluster expects its controller at this address")
            .because("If this node has lost its disk, its clients now write to a new, separate cluster.")
            .remedy("on the node, check that the right disk is mounted", "ottla log info LOG_DIR")
    };
    facts.flagged("ottla_second_cluster_suspected").map(finding).collect()
}

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let Some(quorum) = &facts.quorum else { return Vec::new() };
    let voters = &quorum.voters;
    // All times are the leader's, and its own entry has the present.
    let now_ms = voters.iter().find(|v| v.id == quorum.leader_id).map_or(0, |leader| leader.last_caught_up_ms);
    let lags = |replica: &&QuorumReplica| now_ms - replica.last_caught_up_ms > LAG_MS;
    let lagging: Vec<&QuorumReplica> = voters.iter().filter(lags).collect();
    let (current, majority) = (voters.len() - lagging.len(), voters.len() / 2 + 1);
    let mut findings = Vec::new();
    if !lagging.is_empty() {
        let on = lagging.iter().map(|voter| format!("controller {}", voter.id));
        let seen = format!("{} of {} voters are behind on the metadata log", lagging.len(), voters.len());
        let finding = match current > majority {
            true => Finding::warning("lagging-voter", on, seen)
                .because("They do not count toward a majority until they have caught up."),
            false => Finding::serious("lagging-voter", on, seen)
                .because("If one more voter fails, topic changes and leader elections become unavailable."),
        };
        findings.push(finding.remedy("start them, or check their logs", super::NODE_LOG));
    }
    let seen = count(voters.len(), "voter");
    if voters.len() == 1 && facts.brokers.len() > 1 {
        findings.push(
            Finding::warning("single-voter", ["the quorum".to_owned()], seen)
                .because("While this controller is down, topic changes and leader elections are unavailable.")
                .run("ottla cluster quorum add NODE HOST:9093 --execute"),
        );
    } else if voters.len().is_multiple_of(2) && !voters.is_empty() {
        let survives = majority.abs_diff(voters.len());
        let why = format!(
            "A majority requires {majority}, so {survives} may fail, the same as with {}: the extra voter only adds risk.",
            count(voters.len() - 1, "voter")
        );
        findings.push(
            Finding::warning("even-voters", ["the quorum".to_owned()], seen)
                .because(why)
                .run("ottla cluster quorum add NODE HOST:9093 --execute"),
        );
    }
    // After a disk was replaced, the leader still lists the node with its former directory ID for some minutes.
    let follows = |id| voters.iter().chain(&quorum.observers).any(|replica| replica.id == id && !lags(&replica));
    let behind: Vec<&QuorumReplica> = quorum.observers.iter().filter(|observer| !follows(observer.id)).collect();
    if !behind.is_empty() {
        let on = behind.iter().map(|observer| format!("node {}", observer.id));
        findings.push(
            Finding::warning("old-metadata", on, format!("no new metadata for more than {} s", LAG_MS / 1000))
                .because("These nodes return stale leader and topic metadata to clients.")
                .remedy("start them, or check their logs", super::NODE_LOG),
        );
    }
    findings
}

#[cfg(test)]
mod tests {
    use crate::report::{LostMajority, MissingVoter};
    use ottla_client::Uuid;
    use ottla_client::admin::QuorumDescription;

    use super::super::super::facts::Broker;
    use super::super::told;
    use super::*;

    /// A quorum that 1 leads, with the age of each replica's last record in seconds.
    fn quorum(voters: &[i64], observers: &[i64]) -> Facts {
        let now_ms = 1_000_000;
        let replica = |(at, age): (usize, &i64)| QuorumReplica {
            id: i32::try_from(at).unwrap() + 1,
            directory_id: Uuid::default(),
            log_end_offset: 0,
            last_fetch_ms: now_ms,
            last_caught_up_ms: now_ms - age * 1000,
        };
        let quorum = QuorumDescription {
            leader_id: 1,
            leader_epoch: 1,
            high_watermark: 0,
            voters: voters.iter().enumerate().map(replica).collect(),
            observers: (voters.len()..).zip(observers).map(replica).collect(),
            listener: None,
        };
        Facts { quorum: Some(quorum), brokers: vec![Broker::default(), Broker::default()], ..Facts::default() }
    }

    #[test]
    fn voters_that_lag_are_serious_once_the_majority_is_at_risk() {
        assert!(check(&quorum(&[0, 1, 2], &[3])).is_empty());
        assert_eq!(told(&check(&quorum(&[0, 0, 0, 0, 60], &[]))), ["warning lagging-voter on controller 5"]);
        assert_eq!(told(&check(&quorum(&[0, 0, 60], &[]))), ["serious lagging-voter on controller 3"]);
        assert_eq!(told(&check(&quorum(&[0, 0, 0], &[0, 60]))), ["warning old-metadata on node 5"]);
        let mut replaced = quorum(&[0, 0, 0], &[0, 60]);
        replaced.quorum.as_mut().unwrap().observers[1].id = 4;
        assert!(check(&replaced).is_empty(), "node 4 follows with a new disk");
    }

    #[test]
    fn a_lost_majority_names_the_controllers_to_start() {
        let missing = |node_id| MissingVoter { node_id, address: Some(format!("h{node_id}:9093")) };
        let lost = LostMajority { voters: vec![1, 2, 3], missing: vec![missing(2), missing(3)], ..Default::default() };
        let findings = majority(&Facts { lost_majority: Some(lost), ..Facts::default() });
        assert_eq!(told(&findings), ["serious no-majority on controller 2,controller 3"]);
        assert_eq!(findings[0].remedy.how, "start node 2 (h2:9093) and node 3 (h3:9093)");
        assert!(majority(&Facts::default()).is_empty());
    }

    #[test]
    fn one_voter_of_a_cluster_and_an_even_number_are_found() {
        assert_eq!(told(&check(&quorum(&[0], &[]))), ["warning single-voter on the quorum"]);
        let two = check(&quorum(&[0, 0], &[]));
        assert_eq!(told(&two), ["warning even-voters on the quorum"]);
        assert_eq!(
            two[0].why,
            "A majority requires 2, so 0 may fail, the same as with 1 voter: the extra voter only adds risk."
        );
        let alone = Facts { brokers: vec![Broker::default()], ..quorum(&[0], &[]) };
        assert!(check(&alone).is_empty(), "a single node needs no second voter");
    }
}

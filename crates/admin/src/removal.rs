//! Removes a node from the cluster.
//!
//! ```text
//!   cordon ── move the replicas ── remove the vote ── the operator stops the node ── unregister
//! ```
//!
//! The progress is stored nowhere. Each step follows from the state of the cluster, so any client can resume a removal,
//! and a replica that appears late is still moved.

mod drain;

use ottla_balance::{reassign, throttle};
use ottla_client::{Admin, ErrorCode, Uuid};
use serde::Serialize;

use crate::units::count;
use crate::{AdminError, voters};
pub use drain::{Drain, cancel, cordon, moving_away, partitions_on};

/// The next step of a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Cordon,
    Move,
    AwaitMoves,
    RemoveVote,
    AwaitStop,
    Unregister,
    Done,
}

/// The options of a removal.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// Bytes per second and broker.
    pub throttle: Option<i64>,
    pub allows_config_mismatch: bool,
}

/// What remains of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct State {
    is_registered: bool,
    is_running: bool,
    /// Whether it accepts new replicas, and can be cordoned.
    needs_cordon: bool,
    replicas: usize,
    /// The replicas that no reassignment removes yet.
    unmoved: usize,
    is_voter: bool,
    /// Whether it must stop before it loses its vote: a running node may rejoin, and a controller registers again.
    stops_first: bool,
}

impl State {
    /// The remaining steps.
    fn steps(self) -> Vec<Step> {
        let steps = [
            (Step::Cordon, self.needs_cordon),
            (Step::Move, self.unmoved > 0),
            (Step::AwaitMoves, self.replicas > 0),
            (Step::RemoveVote, self.is_voter && !self.stops_first),
            (Step::AwaitStop, self.is_running || self.stops_first),
            (Step::RemoveVote, self.is_voter && self.stops_first),
            (Step::Unregister, self.is_registered),
        ];
        steps.into_iter().filter(|(_, remains)| *remains).map(|(step, _)| step).collect()
    }
}

/// A removal at one moment.
#[derive(Debug)]
pub struct Removal {
    pub node: i32,
    pub drain: Drain,
    state: State,
    /// The directory ID of its vote.
    vote: Option<Uuid>,
    voters: usize,
}

impl Removal {
    /// Reads the state of the node, and checks all remaining steps.
    ///
    /// # Errors
    /// If a step would fail, or would endanger records or the quorum.
    pub async fn read(admin: &Admin, node: i32, options: Options) -> Result<Self, AdminError> {
        let brokers = admin.describe_cluster().await?.brokers;
        let quorum = admin.describe_quorum().await?;
        let (broker, voter) = (brokers.iter().find(|b| b.id == node), quorum.voters.iter().find(|v| v.id == node));
        let (mut stops_first, mut warning) = (false, None);
        if let Some(voter) = voter {
            voters::check_dynamic(&quorum)?;
            let departure = voters::departure(admin, &brokers, &quorum, voter).await?;
            let (rejoins, registers) = (departure.rejoins != Some(false), departure.is_running && broker.is_none());
            if rejoins && !departure.may_stop_first {
                return Err(departure.refusal(node));
            }
            stops_first = (rejoins || registers) && departure.may_stop_first;
            warning = (registers && !stops_first).then(|| {
                format!(
                    "node {node} must run until it has lost its vote; then stop it, and run `ottla kafka-cluster \
                     unregister-controller --bootstrap-server HOST:PORT --id {node}`"
                )
            });
        }
        let mut drain = Drain::plan(admin, &brokers, node).await?;
        if broker.is_none() && voter.is_some() && drain.moves.is_empty() {
            drain.warnings = Vec::from_iter(warning);
        }
        if !options.allows_config_mismatch {
            reassign::check_configs(admin, &Vec::from_iter(drain.new_moves().cloned())).await?;
        }
        let state = State {
            is_registered: broker.is_some(),
            is_running: broker.is_some_and(|broker| !broker.is_fenced),
            needs_cordon: drain.needs_cordon,
            replicas: drain.moves.len(),
            unmoved: drain.new_moves().count(),
            is_voter: voter.is_some(),
            stops_first,
        };
        Ok(Self { node, drain, state, vote: voter.map(|voter| voter.directory_id), voters: quorum.voters.len() })
    }

    /// As [`Self::read`], for the start of a command.
    ///
    /// # Errors
    /// Also if the cluster has no trace of the node.
    pub async fn begin(admin: &Admin, node: i32, options: Options) -> Result<Self, AdminError> {
        let removal = Box::pin(Self::read(admin, node, options)).await?;
        match removal.next_step() {
            Step::Done => Err(AdminError::NotFound(format!("the cluster has no broker or voter {node}"))),
            _ => Ok(removal),
        }
    }

    #[must_use]
    pub fn next_step(&self) -> Step {
        self.state.steps().first().copied().unwrap_or(Step::Done)
    }

    /// Whether the node is a broker, or has the replicas of one.
    #[must_use]
    pub fn is_of_broker(&self) -> bool {
        self.state.is_registered || self.state.replicas > 0
    }

    /// Applies a throttle to moves that have started earlier. That of new moves includes them anyway.
    ///
    /// # Errors
    /// If a configuration cannot be altered.
    pub async fn throttle_earlier_moves(&self, admin: &Admin, options: Options) -> Result<(), AdminError> {
        if let Some(rate) = options.throttle.filter(|_| self.state.replicas > 0 && self.state.unmoved == 0) {
            throttle::set(admin, &[], rate).await?;
        }
        Ok(())
    }

    /// The remaining steps, each as a sentence.
    #[must_use]
    pub fn steps(&self) -> Vec<String> {
        self.state.steps().into_iter().map(|step| self.describe(step)).collect()
    }

    #[must_use]
    pub fn describe(&self, step: Step) -> String {
        let node = self.node;
        match step {
            Step::Cordon => format!("cordon broker {node}, so that it gets no new replicas"),
            Step::Move => format!("move {} to other brokers", count(self.state.unmoved, "replica")),
            Step::AwaitMoves => format!("wait until no replica is left on broker {node}"),
            Step::RemoveVote => {
                let may_fail = count(self.voters.saturating_sub(2) / 2, "voter");
                format!("remove node {node} from the voters, so that the quorum tolerates the loss of {may_fail}")
            }
            Step::AwaitStop => format!("wait until you stop node {node}, and disable its service"),
            Step::Unregister => format!("unregister broker {node}"),
            Step::Done => format!("node {node} has left the cluster"),
        }
    }

    /// Takes steps until the removal must wait, and returns its state then. `progress` gets each step and each warning.
    ///
    /// # Errors
    /// If a step fails. The removal can be resumed.
    pub async fn advance(
        mut self,
        admin: &Admin,
        options: Options,
        progress: impl Fn(&str),
    ) -> Result<Self, AdminError> {
        let mut taken = Vec::new();
        loop {
            let step = self.next_step();
            // A step that is due again has not reached the metadata of this broker yet.
            if matches!(step, Step::AwaitMoves | Step::AwaitStop | Step::Done) || taken.contains(&step) {
                return Ok(self);
            }
            progress(&self.describe(step));
            Box::pin(self.take(step, admin, options, &progress)).await?;
            taken.push(step);
            self = Box::pin(Self::read(admin, self.node, options)).await?;
        }
    }

    async fn take(&self, step: Step, admin: &Admin, options: Options, warn: &impl Fn(&str)) -> Result<(), AdminError> {
        let node = self.node;
        match step {
            Step::Cordon => cordon(admin, node).await?,
            Step::Move => self.drain.start(admin, options.throttle).await?,
            Step::RemoveVote => {
                admin.remove_voter(node, self.vote.unwrap_or_default()).await?;
                if !self.state.is_registered {
                    unregister_controller(admin, node, warn).await?;
                }
            }
            Step::Unregister => {
                // A later broker with this ID would inherit the cordon.
                if let Some(warning) = drain::uncordon_stopped(admin, node).await? {
                    warn(&format!("warning: {warning}"));
                }
                unregister_controller(admin, node, warn).await?;
                match admin.unregister_broker(node).await {
                    Err(error) if error.code() == Some(ErrorCode::BrokerIdNotRegistered) => {}
                    outcome => outcome?,
                }
            }
            Step::AwaitMoves | Step::AwaitStop | Step::Done => {}
        }
        Ok(())
    }
}

/// The registration of a controller limits the feature levels of the cluster. Before Kafka 4.4, it cannot be removed.
async fn unregister_controller(admin: &Admin, node: i32, warn: &impl Fn(&str)) -> Result<(), AdminError> {
    match admin.unregister_controller(node).await {
        Err(error) if error.is_retriable() => return Err(error.into()),
        Err(error)
            if error.code() != Some(ErrorCode::ControllerIdNotRegistered) && !error.is_unsupported_or_denied() =>
        {
            warn(&format!("warning: the controller of node {node} is still registered: {error}"));
        }
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_vote_goes_after_the_replicas_and_after_the_stop_if_the_node_would_rejoin() {
        use Step::{AwaitMoves, AwaitStop, Cordon, Move, RemoveVote, Unregister};
        let stopped = State { is_registered: true, replicas: 2, unmoved: 1, is_voter: true, ..State::default() };
        let running = State { is_running: true, needs_cordon: true, ..stopped };
        assert_eq!(stopped.steps(), [Move, AwaitMoves, RemoveVote, Unregister]);
        assert_eq!(running.steps(), [Cordon, Move, AwaitMoves, RemoveVote, AwaitStop, Unregister]);
        let rejoining = State { stops_first: true, ..running };
        assert_eq!(rejoining.steps(), [Cordon, Move, AwaitMoves, AwaitStop, RemoveVote, Unregister]);
        assert_eq!(State { replicas: 1, ..State::default() }.steps(), [AwaitMoves]);
    }
}

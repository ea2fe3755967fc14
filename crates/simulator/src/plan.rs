//! What a seed chooses: the deployment, the features, and the faults and operations with their times.
//!
//! Each run uses only a few kinds of steps, several times. With all kinds in every run, a crash would nearly always
//! clear the state that a rarer fault needs.

use std::fmt;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::deployment::Deployment;
use crate::dice::Dice;
use crate::focus::Focus;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Feature {
    Compaction,
    Transactions,
    Synced,
    Tiered,
    ClassicGroup,
    ConsumerGroup,
    ShareGroup,
    FollowerFetching,
    Delayed,
    LargeRecords,
    NewClients,
    Connect,
    Sql,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Fault {
    Crash,
    PowerFailure,
    /// A power failure of all nodes if they sync every write; otherwise a crash of all nodes.
    Outage,
    /// A graceful shutdown, and a later start.
    Restart,
    /// The node is replaced by one with empty disks.
    Replace,
    Freeze,
    /// All links to or from a server, or both.
    Isolation,
    /// As `isolation`, except for the links of the clients.
    PeerIsolation,
    /// One direction of the link between two servers.
    OneWayCut,
    FullDisk,
    SlowDisk,
    HungDisk,
    DamagedFile,
    WrongClock,
    StaleDns,
    DnsOutage,
    FailingStore,
    StalledClients,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Operation {
    /// Creates a topic, or deletes it if it exists.
    CreateOrDeleteTopic,
    ChangeTopic,
    Reassign,
    MoveDirectory,
    ElectLeaders,
    AddBroker,
    /// All producers pause.
    Idle,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Fault(Fault),
    Operation(Operation),
    /// An operation that the workload of a feature chooses.
    Manage(Feature),
}

#[derive(Debug, Clone)]
pub(crate) struct Step {
    pub(crate) number: usize,
    pub(crate) at: Duration,
    pub(crate) lasts: Duration,
    pub(crate) action: Action,
    /// Chooses the target and the details.
    pub(crate) dice: Dice,
}

/// Replaces some choices of the seed.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Selection {
    /// Use exactly these features
    #[arg(long, value_delimiter = ',', num_args = 0..=1)]
    pub(crate) features: Option<Vec<Feature>>,
    /// Choose among these faults
    #[arg(long, value_delimiter = ',')]
    pub(crate) faults: Vec<Fault>,
    /// Run only the steps with these numbers
    #[arg(long, value_delimiter = ',', num_args = 0..=1)]
    pub(crate) steps: Option<Vec<usize>>,
    /// Enable a planted bug; can be repeated
    #[arg(long, value_delimiter = '|')]
    pub(crate) planted: Vec<String>,
}

impl Selection {
    /// The flags that make this selection.
    pub(crate) fn flags(&self) -> Vec<String> {
        let flag = |flag: &str, values: Vec<String>| match values.is_empty() {
            true => format!("--{flag}"),
            false => format!("--{flag}={}", values.join(",")),
        };
        let flags = [
            self.features.as_ref().map(|features| flag("features", features.iter().map(name).collect())),
            (!self.faults.is_empty()).then(|| flag("faults", self.faults.iter().map(name).collect())),
            self.steps.as_ref().map(|steps| flag("steps", steps.iter().map(usize::to_string).collect())),
            (!self.planted.is_empty()).then(|| flag("planted", vec![self.planted.join("|")])),
        ];
        flags.into_iter().flatten().collect()
    }
}

/// The spelling of a value on the command line.
pub(crate) fn name(value: &impl ValueEnum) -> String {
    value.to_possible_value().expect("no variant is skipped").get_name().to_owned()
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) deployment: Deployment,
    pub(crate) features: Vec<Feature>,
    pub(crate) steps: Vec<Step>,
}

impl Plan {
    pub(crate) fn new(seed: u64, selection: &Selection) -> Self {
        let (mut dice, focus) = (Dice::new(seed, "features"), Focus::of(seed));
        let chosen = Feature::value_variants()
            .iter()
            .copied()
            .filter(|feature| dice.below(100) < focus.percent(*feature))
            .collect();
        let features = selection.features.clone().unwrap_or(chosen);
        let mut steps = steps(seed, if selection.faults.is_empty() { focus.faults() } else { &selection.faults });
        steps.retain(|step| selection.steps.as_ref().is_none_or(|kept| kept.contains(&step.number)));
        steps.retain(|step| !matches!(step.action, Action::Manage(feature) if !features.contains(&feature)));
        Self { seed, deployment: Deployment::new(seed), features, steps }
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// Whether all topics are synced before a write is acknowledged, including the internal ones.
    pub(crate) fn syncs_everything(&self) -> bool {
        self.has(Feature::Synced) && Dice::new(self.seed, "synced").one_in(2)
    }
}

fn steps(seed: u64, faults: &[Fault]) -> Vec<Step> {
    let mut dice = Dice::new(seed, "steps");
    let window_ms = dice.pick(&[20_000, 20_000, 60_000, 120_000]);
    let kinds = dice.pick(&[1, 2, 2, 3, 4]);
    let faults = dice.sample(faults, kinds);
    // Each further fault extends the limits of progress, and the end of a fault ends the stall that it has caused.
    let has_one_lasting_fault = dice.one_in(3);
    let count = if has_one_lasting_fault { 1 } else { dice.pick(&[2, 2, 3, 6]) };
    let operations = [dice.sample(Operation::value_variants(), 2), vec![Operation::Idle]].concat();
    let mut actions = Vec::new();
    actions.extend((0..count).map(|_| Action::Fault(dice.pick(&faults))));
    actions.extend((0..dice.below(7)).map(|_| Action::Operation(dice.pick(&operations))));
    for feature in [Feature::Connect, Feature::Sql] {
        actions.extend((0..dice.below(13)).map(|_| Action::Manage(feature)));
    }
    let mut timed: Vec<_> = actions.into_iter().map(|action| (dice.below(window_ms), action)).collect();
    timed.sort_by_key(|(at_ms, _)| *at_ms);
    let step = |(number, (at_ms, action))| {
        let mut dice = Dice::new(seed, ("step", number));
        let longest_ms = dice.pick(&[1_000, 10_000, 40_000, 90_000, 90_000, 180_000]);
        let lasts = match action {
            Action::Fault(fault) if has_one_lasting_fault => fault.tolerance() + Duration::from_secs(70),
            _ => Duration::from_millis(longest_ms - dice.below(longest_ms / 2)),
        };
        Step { number, at: Duration::from_millis(at_ms), lasts, action, dice }
    };
    timed.into_iter().enumerate().map(step).collect()
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}: {:?}\n{:?}", self.seed, self.features, self.deployment)
    }
}

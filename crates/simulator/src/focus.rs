//! The area on which a run concentrates. A run with few features is cheap, and its faults hit what it uses.

use clap::ValueEnum;

use crate::dice::Dice;
use crate::plan::{Fault, Feature};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Focus {
    /// Brokers and controllers that keep running without a resource. They have more ways to fail than those that stop.
    Resources,
    /// Brokers and controllers with any fault.
    Cluster,
    /// Connect workers or SQL servers that stop or are cut off.
    Service(Feature),
    /// Any feature with any fault.
    Everything,
}

impl Focus {
    pub(crate) fn of(seed: u64) -> Self {
        match Dice::new(seed, "focus").below(10) {
            0..4 => Self::Resources,
            4..6 => Self::Cluster,
            6..8 => Self::Service(Feature::Connect),
            8 => Self::Service(Feature::Sql),
            _ => Self::Everything,
        }
    }

    /// The percentage of runs that have a feature. Those that cost little CPU time are more frequent.
    pub(crate) fn percent(self, feature: Feature) -> u64 {
        use Feature::{Connect, FollowerFetching, LargeRecords, NewClients, Sql, Synced, Transactions};
        match (self, feature) {
            (Self::Service(service), _) if service == feature => 100,
            (Self::Service(_), _) | (Self::Resources | Self::Cluster, Connect | Sql) => 0,
            (_, Transactions | Synced | FollowerFetching | LargeRecords | NewClients) => 55,
            (Self::Resources, _) => 10,
            (Self::Cluster, _) => 25,
            (Self::Everything, _) => 40,
        }
    }

    /// The faults to choose from. A repeated one is more likely.
    pub(crate) fn faults(self) -> &'static [Fault] {
        use Fault::{Crash, Freeze, FullDisk, HungDisk, Isolation, OneWayCut, PeerIsolation, Restart, StalledClients};
        match self {
            Self::Resources => &[FullDisk, FullDisk, FullDisk, FullDisk, HungDisk, HungDisk, StalledClients],
            Self::Service(_) => &[Freeze, Freeze, Freeze, Crash, Restart, Isolation, PeerIsolation, OneWayCut],
            Self::Cluster | Self::Everything => Fault::value_variants(),
        }
    }
}

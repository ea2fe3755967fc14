//! Which features and faults have met in a run.

use std::collections::BTreeSet;
use std::fmt;

use clap::ValueEnum;

use crate::faults::INJECTED;
use crate::plan::{Fault, Feature, name};

#[derive(Default)]
pub(crate) struct Coverage(BTreeSet<(Feature, Fault)>);

impl Coverage {
    /// Takes the faults from the output of a run, because it can skip those of its plan.
    pub(crate) fn add(&mut self, features: &[Feature], output: &str) {
        let names = output.split(INJECTED).skip(1).filter_map(|rest| rest.split(' ').next());
        for fault in names.filter_map(|name| Fault::from_str(name, false).ok()) {
            self.0.extend(features.iter().map(|feature| (*feature, fault)));
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (features, faults) = (Feature::value_variants(), Fault::value_variants());
        writeln!(f, "{} of {} pairs of feature and fault met", self.0.len(), features.len() * faults.len())?;
        for fault in faults {
            let missed: Vec<_> =
                features.iter().filter(|feature| !self.0.contains(&(**feature, *fault))).map(name).collect();
            if !missed.is_empty() {
                let missed = if missed.len() == features.len() { "any feature".to_owned() } else { missed.join(", ") };
                writeln!(f, "  {} never met {missed}", name(fault))?;
            }
        }
        Ok(())
    }
}

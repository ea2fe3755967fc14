//! [`Flow`]: which topics the records of a topology pass through. Watermarks follow the same paths.

use std::collections::{BTreeMap, BTreeSet};

use super::{NodeKind, Topics, Topology};
use crate::store::StoreKind;

/// The tasks of an application that read some topics and write records with the same timestamps to another topic.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Flow {
    /// The group in which the tasks commit their offsets.
    pub group: String,
    /// Empty if they are not known yet, in which case the watermark of the output does not advance.
    pub inputs: BTreeSet<String>,
    pub output: String,
    /// Whether an outer join emits records after their windows have closed.
    pub is_delayed: bool,
    /// Whether other producers are expected to write the output too, so that it is also a source.
    pub is_shared: bool,
}

/// The topics whose records reach the windows of a sub-topology.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WindowInputs {
    pub(crate) topics: BTreeSet<String>,
    pub(crate) has_outer_join: bool,
    /// For each node that emits final results, the topics whose records reach it.
    pub(crate) finals: Vec<BTreeSet<String>>,
}

impl Topology {
    /// A flow for each sink with a fixed topic. The table of a stream-table join is not among its inputs.
    #[doc(hidden)]
    #[must_use]
    pub fn flows(&self, application_id: &str) -> Vec<Flow> {
        let outer_joins = self.users(StoreKind::delays_output);
        let nodes = self.nodes.iter().enumerate().filter(|(index, _)| !self.timeless_sinks.contains(index));
        let flows = nodes.filter_map(|(index, node)| {
            let NodeKind::Sink { topic: Some(topic), .. } = &node.kind else { return None };
            let path = self.with_ancestors([index].into());
            Some(Flow {
                group: application_id.to_owned(),
                inputs: self.topics_of(&path, application_id),
                output: self.decorate(topic, application_id),
                is_delayed: !path.is_disjoint(&outer_joins),
                is_shared: false,
            })
        });
        flows.collect()
    }

    /// Whether any store keeps its rows until the watermark has passed them.
    #[doc(hidden)]
    #[must_use]
    pub fn has_windows(&self) -> bool {
        !self.users(StoreKind::follows_watermark).is_empty()
    }

    /// The inputs of each sub-topology that has windows.
    pub(crate) fn window_inputs(&self, application_id: &str) -> BTreeMap<i32, WindowInputs> {
        let windowed = self.users(StoreKind::follows_watermark);
        let outer_joins = self.users(StoreKind::delays_output);
        let finals = self.users(StoreKind::has_final_results);
        let inputs = self.groups().into_iter().filter(|group| !group.is_global).filter_map(|group| {
            let path = self.with_ancestors(&BTreeSet::from_iter(group.nodes) & &windowed);
            let (topics, has_outer_join) = (self.topics_of(&path, application_id), !path.is_disjoint(&outer_joins));
            let finals = path.intersection(&finals).map(|node| self.with_ancestors([*node].into()));
            let finals = finals.map(|path| self.topics_of(&path, application_id)).collect();
            (!topics.is_empty()).then_some((group.id, WindowInputs { topics, has_outer_join, finals }))
        });
        inputs.collect()
    }

    /// The nodes that are connected to some kinds of store.
    fn users(&self, is_wanted: impl Fn(StoreKind) -> bool) -> BTreeSet<usize> {
        let stores = self.stores.iter().filter(|store| is_wanted(store.spec.kind));
        stores.flat_map(|store| store.processors.iter().copied()).collect()
    }

    fn with_ancestors(&self, mut nodes: BTreeSet<usize>) -> BTreeSet<usize> {
        // Parents precede their children.
        for (index, node) in self.nodes.iter().enumerate().rev() {
            if nodes.contains(&index) {
                nodes.extend(&node.parents);
            }
        }
        nodes
    }

    fn topics_of(&self, nodes: &BTreeSet<usize>, application_id: &str) -> BTreeSet<String> {
        let names = nodes.iter().filter_map(|node| match &self.nodes.get(*node)?.kind {
            NodeKind::Source { topics: Topics::Names(names), .. } => Some(names),
            _ => None,
        });
        names.flatten().map(|topic| self.decorate(topic, application_id)).collect()
    }
}

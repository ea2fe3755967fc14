//! [`Topology`]: the graph of sources, processors and sinks, and the stores between them.
//!
//! ```text
//! StreamsBuilder (DSL) ──build──> Topology ──subtopologies──> what a group has to agree on
//!                                    │
//!                                    └── Task::new: one instance of a sub-topology's processors and stores for each partition
//! ```

mod describe;
mod flows;
mod groups;
mod java_order;
mod sink;
mod source;
mod subtopology;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use regex::Regex;

pub use sink::{SinkTopic, TopicNameExtractor};
pub use source::Topics;
pub use subtopology::{InternalTopic, Subtopology};

pub use flows::Flow;
pub(crate) use flows::WindowInputs;
pub(crate) use java_order::hash_order;
pub(crate) use sink::{AnySink, ChangeSink, TypedSink};
pub(crate) use source::{AnySource, ChangeSource, ReadError, TypedSource, serde_of};
pub(crate) use subtopology::ADDITIONAL_RETENTION_MS;

use crate::processor::{FixedKey, FixedKeyProcessor, Processor, ProcessorSupplier, Typed};
use crate::store::{StoreBuilder, StoreSpec};
use crate::{AutoOffsetReset, Consumed, Produced, TopologyError};

/// The graph of sources, processors and sinks, and the stores between them. The DSL makes one with
/// [`StreamsBuilder::build`](crate::StreamsBuilder::build); the methods here add
/// to it, or make one by hand.
///
/// ```
/// use ottla_streams::{BoxError, Consumed, Context, Processor, Produced, Record, StoreBuilder, Topology, TopologyError};
///
/// struct Newest;
///
/// impl Processor<String, i64, String, i64> for Newest {
///     fn process(&mut self, context: &mut Context<'_, String, i64>, record: Record<'_, String, i64>) -> Result<(), BoxError> {
///         let (Some(key), Some(value)) = (record.key, record.value) else { return Ok(()) };
///         let mut seen = context.key_value_store::<String, i64>("seen")?;
///         if seen.get(key)?.is_none_or(|last| last < *value) {
///             seen.put(key, Some(value))?;
///             context.forward(record)?;
///         }
///         Ok(())
///     }
/// }
///
/// # fn main() -> Result<(), TopologyError> {
/// let mut topology = Topology::new();
/// topology.add_source("readings", "readings", Consumed::<String, i64>::default())?;
/// topology.add_processor("newest", || Newest, &["readings"])?;
/// topology.add_state_store(StoreBuilder::<String, i64>::key_value("seen"), &["newest"])?;
/// topology.add_sink("rising", "rising", Produced::<String, i64>::default(), &["newest"])?;
/// # Ok(())
/// # }
/// ```
#[derive(Default, Clone)]
pub struct Topology {
    pub(crate) nodes: Vec<Node>,
    pub(crate) stores: Vec<StoreEntry>,
    pub(crate) globals: Vec<GlobalEntry>,
    /// Topics that the application makes for itself, without the application's id, with the number of partitions that
    /// is asked for.
    pub(crate) internal_topics: BTreeMap<String, Option<i32>>,
    /// Source nodes whose topics have to have the same number of partitions.
    pub(crate) copartitioned: Vec<BTreeSet<String>>,
    /// Stores that use a source topic as their changelog.
    pub(crate) source_changelogs: BTreeMap<String, String>,
    /// See [`Self::emit_all_closed`].
    pub(crate) emits_all_closed: bool,
    /// See [`Self::retry_deserialization`].
    pub(crate) is_transient: Option<fn(&crate::BoxError) -> bool>,
    /// The processor nodes that stand for a batch processor.
    pub(crate) batches: BTreeMap<usize, crate::batch::BatchSupplier>,
    /// The sink nodes for whose records no watermark waits.
    pub(crate) timeless_sinks: BTreeSet<usize>,
}

impl std::fmt::Debug for Topology {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.describe())
    }
}

/// A node of a topology. Parents come before their children.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) parents: Vec<usize>,
    pub(crate) kind: NodeKind,
}

#[derive(Clone)]
pub(crate) enum NodeKind {
    Source { topics: Topics, reset: Option<AutoOffsetReset>, source: Arc<dyn AnySource> },
    Processor { supplier: ProcessorSupplier, stores: Vec<String> },
    Sink { topic: Option<String>, sink: Arc<dyn AnySink> },
}

/// A store with the processors that use it.
#[derive(Clone)]
pub(crate) struct StoreEntry {
    pub(crate) spec: Arc<StoreSpec>,
    pub(crate) processors: Vec<usize>,
}

/// A store that every task reads, with the nodes that fill it.
#[derive(Clone)]
pub(crate) struct GlobalEntry {
    pub(crate) spec: Arc<StoreSpec>,
    pub(crate) topic: String,
    pub(crate) source: usize,
    pub(crate) processor: usize,
}

impl Topology {
    /// A topology without nodes.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Emits time windows and sessions with [`EmitStrategy::OnWindowClose`](crate::EmitStrategy::OnWindowClose) before
    /// their rows expire, and also when no record follows. Kafka Streams loses these results. In joins of streams,
    /// records without a partner then need no further record either. A closed session is never merged again, whatever
    /// the retention of its store.
    #[must_use]
    pub fn emit_all_closed(self) -> Self {
        Self { emits_all_closed: true, ..self }
    }

    /// Makes the tasks of a runtime wait at a record whose deserialization error is transient, and read it again.
    #[doc(hidden)]
    #[must_use]
    pub fn retry_deserialization(self, is_transient: fn(&crate::BoxError) -> bool) -> Self {
        Self { is_transient: Some(is_transient), ..self }
    }

    /// Adds a source of topics, or of those that a pattern matches.
    ///
    /// # Errors
    /// When the name is taken, another source has the topic, or a serde is lacking.
    pub fn add_source<K: 'static, V: 'static>(
        &mut self,
        name: &str,
        topics: impl Into<Topics>,
        consumed: Consumed<K, V>,
    ) -> Result<&mut Self, TopologyError> {
        let reset = consumed.reset;
        let source = Arc::new(TypedSource::new(name, consumed)?);
        self.add_source_node(name, topics.into(), reset, source)?;
        Ok(self)
    }

    /// Adds a processor after others. Each task calls `supplier` once.
    ///
    /// # Errors
    /// When the name is taken, or a parent does not exist.
    pub fn add_processor<P, KIn: 'static, VIn: 'static, KOut: 'static, VOut: 'static>(
        &mut self,
        name: &str,
        supplier: impl Fn() -> P + Send + Sync + 'static,
        parents: &[&str],
    ) -> Result<&mut Self, TopologyError>
    where
        P: Processor<KIn, VIn, KOut, VOut> + 'static,
    {
        self.add_processor_node(name, Arc::new(move || Box::new(Typed::new(supplier()))), parents)?;
        Ok(self)
    }

    /// Adds a processor that does not change keys.
    ///
    /// # Errors
    /// When the name is taken, or a parent does not exist.
    pub fn add_fixed_key_processor<P, K: 'static, VIn: 'static, VOut: 'static>(
        &mut self,
        name: &str,
        supplier: impl Fn() -> P + Send + Sync + 'static,
        parents: &[&str],
    ) -> Result<&mut Self, TopologyError>
    where
        P: FixedKeyProcessor<K, VIn, VOut> + 'static,
    {
        self.add_processor(name, move || FixedKey(supplier()), parents)
    }

    /// Adds a sink, which writes a topic, or the one that a function chooses.
    ///
    /// # Errors
    /// When the name is taken, a parent does not exist, or a serde is lacking.
    pub fn add_sink<K: 'static, V: 'static>(
        &mut self,
        name: &str,
        topic: impl Into<SinkTopic<K, V>>,
        produced: Produced<K, V>,
        parents: &[&str],
    ) -> Result<&mut Self, TopologyError> {
        let topic = topic.into();
        let static_topic = topic.name();
        let sink = Arc::new(TypedSink::new(name, topic, produced)?);
        self.add_sink_node(name, static_topic, sink, parents)?;
        Ok(self)
    }

    /// Adds a store and connects it with processors.
    ///
    /// # Errors
    /// When another store has the name, or a processor does not exist.
    pub fn add_state_store<K: 'static, V: 'static>(
        &mut self,
        store: StoreBuilder<K, V>,
        processors: &[&str],
    ) -> Result<&mut Self, TopologyError> {
        self.add_store(store.build()?, processors)?;
        Ok(self)
    }

    /// Connects a processor with stores that were added before.
    ///
    /// # Errors
    /// When the processor or a store does not exist.
    pub fn connect_processor_and_state_stores(
        &mut self,
        processor: &str,
        stores: &[&str],
    ) -> Result<&mut Self, TopologyError> {
        stores.iter().try_for_each(|store| self.connect(processor, store))?;
        Ok(self)
    }

    /// Adds a store that every task can read, with the source and the processor that fill it from all partitions of a
    /// topic.
    ///
    /// # Errors
    /// When a name is taken, or a serde is lacking.
    pub fn add_global_store<P, SK: 'static, SV: 'static, K: 'static, V: 'static>(
        &mut self,
        store: StoreBuilder<SK, SV>,
        topic: &str,
        consumed: Consumed<K, V>,
        processor: &str,
        supplier: impl Fn() -> P + Send + Sync + 'static,
    ) -> Result<&mut Self, TopologyError>
    where
        P: Processor<K, V, (), ()> + 'static,
    {
        let source_name = consumed.name.clone().unwrap_or_else(|| format!("{processor}-source"));
        let source = Arc::new(TypedSource::new(&source_name, consumed)?);
        let supplier: ProcessorSupplier = Arc::new(move || Box::new(Typed::new(supplier())));
        self.add_global(store.without_logging().build()?, topic, (&source_name, source), (processor, supplier))?;
        Ok(self)
    }

    /// The text of Kafka's `Topology.describe()`.
    #[must_use]
    pub fn describe(&self) -> String {
        describe::describe(self)
    }

    pub(crate) fn add_source_node(
        &mut self,
        name: &str,
        topics: Topics,
        reset: Option<AutoOffsetReset>,
        source: Arc<dyn AnySource>,
    ) -> Result<(), TopologyError> {
        self.check_topics(&topics)?;
        self.add_node(name, &[], NodeKind::Source { topics, reset, source }).map(drop)
    }

    pub(crate) fn add_processor_node(
        &mut self,
        name: &str,
        supplier: ProcessorSupplier,
        parents: &[&str],
    ) -> Result<(), TopologyError> {
        Self::check_parents(name, parents)?;
        self.add_node(name, parents, NodeKind::Processor { supplier, stores: Vec::new() }).map(drop)
    }

    pub(crate) fn add_sink_node(
        &mut self,
        name: &str,
        topic: Option<String>,
        sink: Arc<dyn AnySink>,
        parents: &[&str],
    ) -> Result<(), TopologyError> {
        Self::check_parents(name, parents)?;
        self.add_node(name, parents, NodeKind::Sink { topic, sink }).map(drop)
    }

    fn check_parents(name: &str, parents: &[&str]) -> Result<(), TopologyError> {
        if parents.is_empty() { Err(TopologyError::new(format!("node {name} has no parent"))) } else { Ok(()) }
    }

    fn add_node(&mut self, name: &str, parents: &[&str], kind: NodeKind) -> Result<usize, TopologyError> {
        if self.node(name).is_some() {
            return Err(TopologyError::new(format!("processor {name} is already added")));
        }
        let parent = |parent: &&str| {
            let found = self
                .node(parent)
                .ok_or_else(|| TopologyError::new(format!("{parent}, the parent of {name}, is not added yet")))?;
            match self.nodes.get(found).map(|node| &node.kind) {
                Some(NodeKind::Sink { .. }) => Err(TopologyError::new(format!("sink {parent} cannot be a parent"))),
                _ => Ok(found),
            }
        };
        let parents = parents.iter().map(parent).collect::<Result<_, _>>()?;
        self.nodes.push(Node { name: name.to_owned(), parents, kind });
        Ok(self.nodes.len() - 1)
    }

    /// A topic has one source at most.
    fn check_topics(&self, topics: &Topics) -> Result<(), TopologyError> {
        let taken =
            |topic: &str| Err(TopologyError::new(format!("topic {topic} is already registered by another source")));
        if let Topics::Names(names) = topics
            && names.is_empty()
        {
            return Err(TopologyError::new("a source requires a topic"));
        }
        for node in &self.nodes {
            let NodeKind::Source { topics: others, .. } = &node.kind else { continue };
            match (topics, others) {
                (Topics::Names(names), others) => {
                    if let Some(topic) = names.iter().find(|topic| others.matches(topic)) {
                        return taken(topic);
                    }
                }
                (Topics::Pattern(_), Topics::Names(others)) => {
                    if let Some(topic) = others.iter().find(|topic| topics.matches(topic)) {
                        return taken(topic);
                    }
                }
                (Topics::Pattern(_), Topics::Pattern(_)) => {}
            }
        }
        Ok(())
    }

    pub(crate) fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.name == name)
    }

    pub(crate) fn store(&self, name: &str) -> Option<&StoreEntry> {
        self.stores.iter().find(|store| store.spec.name == name)
    }

    pub(crate) fn add_store(&mut self, spec: Arc<StoreSpec>, processors: &[&str]) -> Result<(), TopologyError> {
        let name = spec.name.clone();
        if self.globals.iter().any(|global| global.spec.name == name) {
            return Err(TopologyError::new(format!("a global store named {name} already exists")));
        }
        match self.store(&name) {
            Some(other) if !Arc::ptr_eq(&other.spec, &spec) => {
                return Err(TopologyError::new(format!(
                    "a different store has already been added with the name {name}"
                )));
            }
            Some(_) => {}
            None => self.stores.push(StoreEntry { spec, processors: Vec::new() }),
        }
        processors.iter().try_for_each(|processor| self.connect(processor, &name))
    }

    pub(crate) fn connect(&mut self, processor: &str, store: &str) -> Result<(), TopologyError> {
        let node = self
            .node(processor)
            .ok_or_else(|| TopologyError::new(format!("processor {processor} is not added yet")))?;
        if self.globals.iter().any(|global| global.spec.name == store) {
            return Ok(());
        }
        let entry = self.stores.iter_mut().find(|entry| entry.spec.name == store);
        let entry = entry.ok_or_else(|| TopologyError::new(format!("store {store} is not added yet")))?;
        let Some(Node { kind: NodeKind::Processor { stores, .. }, .. }) = self.nodes.get_mut(node) else {
            return Err(TopologyError::new(format!(
                "store {store} cannot be connected to the source or sink {processor}"
            )));
        };
        if !stores.iter().any(|connected| connected == store) {
            stores.push(store.to_owned());
            entry.processors.push(node);
        }
        Ok(())
    }

    pub(crate) fn add_global(
        &mut self,
        spec: Arc<StoreSpec>,
        topic: &str,
        (source_name, source): (&str, Arc<dyn AnySource>),
        (processor_name, supplier): (&str, ProcessorSupplier),
    ) -> Result<(), TopologyError> {
        if self.store(&spec.name).is_some() || self.globals.iter().any(|global| global.spec.name == spec.name) {
            return Err(TopologyError::new(format!(
                "a different store has already been added with the name {}",
                spec.name
            )));
        }
        let topics = Topics::from(topic);
        self.check_topics(&topics)?;
        let source = self.add_node(source_name, &[], NodeKind::Source { topics, reset: None, source })?;
        let kind = NodeKind::Processor { supplier, stores: vec![spec.name.clone()] };
        let processor = self.add_node(processor_name, &[source_name], kind)?;
        self.globals.push(GlobalEntry { spec, topic: topic.to_owned(), source, processor });
        Ok(())
    }

    /// The name that a topic has in the cluster: internal ones begin with the id of the application.
    pub(crate) fn decorate(&self, topic: &str, application_id: &str) -> String {
        if self.internal_topics.contains_key(topic) { format!("{application_id}-{topic}") } else { topic.to_owned() }
    }

    /// The changelog topic of a store.
    pub(crate) fn changelog(&self, spec: &StoreSpec, application_id: &str) -> Option<String> {
        match self.source_changelogs.get(&spec.name) {
            Some(topic) => Some(self.decorate(topic, application_id)),
            None => spec.log.as_ref().map(|_| changelog_name(&spec.name, application_id)),
        }
    }
}

/// The name of a changelog topic.
pub(crate) fn changelog_name(store: &str, application_id: &str) -> String {
    format!("{application_id}-{store}-changelog")
}

/// A pattern of whole topic names.
pub(crate) fn matches_whole(pattern: &Regex, topic: &str) -> bool {
    pattern.find(topic).is_some_and(|found| found.len() == topic.len())
}

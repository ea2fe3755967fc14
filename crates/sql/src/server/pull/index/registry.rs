//! [`Indexes`]: which indexes a server has, and how far each has come.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::cluster::TopicView;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time::{self, Instant};
use ottla_env::watch;
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use super::entries::Entries;
use crate::catalog::Source;
use crate::relational::encoding::is_comparable;
use crate::server::metastore::{Metastore, PersistentQuery};
use crate::server::pull::snapshot::Snapshot;
use crate::types::Field;

const MAX_INDEXES: usize = 200;
/// An index without a statement is deleted when it has not been used for this time.
const MAX_IDLE: Duration = Duration::from_hours(24);
/// After this time without a lookup, such an index gives way to a new one.
pub(super) const MIN_IDLE: Duration = Duration::from_mins(5);
/// The age at which a lookup renews a check, and that up to which it may use it.
pub(super) const RENEWAL_AGE: Duration = Duration::from_millis(500);
const MAX_AGE: Duration = Duration::from_secs(1);
/// How long a check is used while it is being renewed. The renewal waits for a view that is behind.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The ID of the query that writes a view, and the indexed columns.
pub(super) type IndexKey = (String, Vec<String>);

pub(super) struct Index {
    pub(super) query: String,
    /// The view, with the types of standard SQL.
    pub(super) source: Arc<Source>,
    /// The columns of the rows, and the positions of the indexed ones among them.
    pub(super) fields: Vec<Field>,
    pub(super) indexed: Vec<usize>,
    pub(super) entries: RwLock<Option<Entries>>,
    /// Whether the entries have only a part of a large transaction. It changes only while they are locked.
    pub(super) is_partial: AtomicBool,
    pub(super) progress: watch::Sender<Progress>,
    pub(super) usage: Mutex<Usage>,
}

#[derive(Clone)]
pub(super) enum Progress {
    At(Position),
    Failed(String),
}

/// The next offsets that a build of an index reads.
#[derive(Clone, Default)]
pub(super) struct Position {
    pub(super) build: u64,
    pub(super) topic: Option<Arc<TopicView>>,
    pub(super) offsets: BTreeMap<i32, i64>,
}

impl Position {
    pub(super) fn is_in(&self, snapshot: &Snapshot) -> bool {
        self.topic.as_ref().is_some_and(|own| (&own.name, own.id) == (&snapshot.topic.name, snapshot.topic.id))
    }

    /// Whether the index has all records of a snapshot.
    pub(super) fn covers(&self, snapshot: &Snapshot) -> bool {
        self.is_in(snapshot)
            && snapshot.cursors.iter().all(|own| self.offsets.get(&own.partition) >= Some(&own.offsets.end))
    }
}

/// The columns that an index has of a view: all but the positions and times of its records.
pub(super) fn fields_of(source: &Source) -> Vec<Field> {
    source.schema.value().chain(source.schema.key()).cloned().collect()
}

impl Index {
    fn new((query, columns): &IndexKey, view: &Source) -> Self {
        let source = Arc::new(view.in_standard_sql());
        let fields = fields_of(&source);
        let indexed = columns.iter().filter_map(|name| fields.iter().position(|field| field.name == *name)).collect();
        let progress = watch::Sender::new(Progress::At(Position::default()));
        Self {
            query: query.clone(),
            source,
            fields,
            indexed,
            entries: RwLock::default(),
            is_partial: false.into(),
            progress,
            usage: Mutex::default(),
        }
    }

    /// Waits until it has all records of a snapshot, and returns its build. The error says why it has not.
    pub(super) async fn reach(&self, snapshot: &Snapshot, timeout: Duration) -> Result<u64, String> {
        let mut progress = self.progress.subscribe();
        let is_settled =
            |progress: &Progress| !matches!(progress, Progress::At(position) if !position.covers(snapshot));
        match time::timeout(timeout, progress.wait_for(is_settled)).await.map(|found| found.map(|found| found.clone()))
        {
            Ok(Ok(Progress::At(position))) => Ok(position.build),
            Ok(Ok(Progress::Failed(cause))) => Err(format!("it has failed: {cause}")),
            _ => Err("it is being built".to_owned()),
        }
    }
}

/// The indexes of a server.
pub(in crate::server) struct Indexes {
    /// Each with whether a statement has created it.
    pub(super) all: Mutex<BTreeMap<IndexKey, (Arc<Index>, bool)>>,
    pub(super) limit: usize,
    pub(super) changed: Notify,
}

impl Indexes {
    /// Each index takes one of the places for readers.
    pub(in crate::server) fn new(places: usize) -> Self {
        Self { all: Mutex::default(), limit: MAX_INDEXES.min(places / 2), changed: Notify::new() }
    }

    pub(super) fn get(&self, key: &IndexKey) -> Option<Arc<Index>> {
        self.all.lock().get(key).map(|(index, _)| Arc::clone(index))
    }

    /// Finds an index, or begins to build it. `None` if the server has too many.
    pub(super) fn open(&self, key: &IndexKey, view: &Source, is_declared: bool) -> Option<Arc<Index>> {
        let mut all = self.all.lock();
        if !all.contains_key(key) {
            if all.len() >= self.limit {
                let unused = all.iter().filter(|(_, (_, is_declared))| !is_declared);
                let (used, oldest) = unused.map(|(key, (index, _))| (index.usage.lock().last, key.clone())).min()?;
                (is_declared || used.elapsed() >= MIN_IDLE).then(|| all.remove(&oldest))?;
            }
            all.insert(key.clone(), (Arc::new(Index::new(key, view)), false));
            self.changed.notify_one();
        }
        let (index, declared) = all.get_mut(key)?;
        *declared |= is_declared;
        Some(Arc::clone(index))
    }

    /// Adds the indexes that the catalog and the replacements need, and removes those that nothing needs.
    pub(super) fn follow(&self, state: &Metastore) {
        let declared = |query: &PersistentQuery, view: &Source| {
            Vec::from_iter(
                state.catalog.indexes_of(&view.name).map(|index| (query.plan.id.clone(), index.columns.clone())),
            )
        };
        self.all.lock().retain(|key, (index, is_declared)| {
            let Some(query) = state.queries.get(&key.0) else { return false };
            let was_declared = std::mem::replace(is_declared, declared(query, &index.source).contains(key));
            *is_declared || !was_declared && index.usage.lock().last.elapsed() < MAX_IDLE
        });
        let current = state.catalog.sources().filter_map(|view| Some((state.view_query(&view.name)?, view)));
        for (query, view) in current.chain(state.replacements()) {
            declared(query, view).iter().for_each(|key| _ = self.open(key, view, true));
        }
        for (query, view) in state.replacements() {
            let old = state.view_query(&view.name).map(|old| (old.plan.id.clone(), unique_columns(old, view)));
            let columns = unique_columns(query, view);
            if old.is_some_and(|old| self.get(&old).is_some()) && !columns.is_empty() {
                self.open(&(query.plan.id.clone(), columns), view, false);
            }
        }
    }
}

/// The first unique columns of a view, as far as they can be indexed.
pub(super) fn unique_columns(query: &PersistentQuery, view: &Source) -> Vec<String> {
    let can_index = |name: &&String| view.schema.find(name).is_some_and(|column| is_comparable(&column.field.sql_type));
    query.unique_columns.iter().take_while(can_index).cloned().collect()
}

/// The outcome of waiting for a view and for its index.
#[derive(Clone)]
pub(super) struct Check {
    pub(super) build: u64,
    pub(super) warnings: Vec<Diagnostic>,
    pub(super) made: Instant,
    /// When its renewal has begun.
    pub(super) renewed: Option<Instant>,
}

impl Check {
    pub(super) fn is_valid(&self, now: Instant) -> bool {
        now < self.renewed.map_or(self.made + MAX_AGE, |began| began + RENEWAL_TIMEOUT)
    }

    /// The entries, unless they have been built again since, or a scan would have another outcome.
    pub(super) fn usable<'e>(&self, index: &Index, entries: &'e Option<Entries>) -> Option<&'e Entries> {
        entries.as_ref().filter(|entries| {
            entries.build == self.build && entries.unreadable == 0 && !index.is_partial.load(Ordering::Relaxed)
        })
    }
}

pub(super) struct Usage {
    pub(super) last: Instant,
    /// By user, because warnings name only what their user may see.
    pub(super) checks: BTreeMap<String, Check>,
}

impl Default for Usage {
    fn default() -> Self {
        Self { last: Instant::now(), checks: BTreeMap::new() }
    }
}

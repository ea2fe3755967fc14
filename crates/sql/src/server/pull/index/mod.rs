//! The indexes of materialized views.
//!
//! Each server builds its own from the committed records of a view's topic, so it needs no other server, and a rebalance
//! does not affect it. An index is not kept across restarts. While it is missing or behind, queries scan the view.

mod choice;
mod entries;
mod follow;
mod lookup;
mod prepared;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::TopicView;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time::{self, Instant};
use ottla_env::{task, watch};
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use super::snapshot::Snapshot;
use crate::catalog::Source;
use crate::server::engine::Engine;
use crate::server::metastore::{Metastore, PersistentQuery};
use crate::server::reports::VIEW_CATCHING_UP;
use crate::types::Field;
use entries::Entries;
pub(super) use lookup::Lookup;
pub(in crate::server) use prepared::PreparedLookup;

const MAX_INDEXES: usize = 200;
/// An index without a statement is deleted when it has not been used for this time.
const MAX_IDLE: Duration = Duration::from_hours(24);
/// After this time without a lookup, such an index gives way to a new one.
const MIN_IDLE: Duration = Duration::from_mins(5);
/// How long `CREATE INDEX` waits for the entries.
const BUILD_TIMEOUT: Duration = Duration::from_secs(20);

/// The ID of the query that writes a view, and the indexed columns.
type IndexKey = (String, Vec<String>);

struct Index {
    query: String,
    /// The view, with the types of standard SQL.
    source: Arc<Source>,
    /// The columns of the rows, and the positions of the indexed ones among them.
    fields: Vec<Field>,
    indexed: Vec<usize>,
    entries: RwLock<Option<Entries>>,
    progress: watch::Sender<Progress>,
    usage: Mutex<lookup::Usage>,
}

#[derive(Clone)]
enum Progress {
    At(Position),
    Failed(String),
}

/// The next offsets that a build of an index reads.
#[derive(Clone, Default)]
struct Position {
    build: u64,
    topic: Option<Arc<TopicView>>,
    offsets: BTreeMap<i32, i64>,
}

impl Position {
    fn is_in(&self, snapshot: &Snapshot) -> bool {
        self.topic.as_ref().is_some_and(|own| (&own.name, own.id) == (&snapshot.topic.name, snapshot.topic.id))
    }

    /// Whether the index has all records of a snapshot.
    fn covers(&self, snapshot: &Snapshot) -> bool {
        self.is_in(snapshot)
            && snapshot.cursors.iter().all(|own| self.offsets.get(&own.partition) >= Some(&own.offsets.end))
    }
}

/// The columns that an index has of a view: all but the positions and times of its records.
fn fields_of(source: &Source) -> Vec<Field> {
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
            progress,
            usage: Mutex::default(),
        }
    }

    /// Waits until it has all records of a snapshot, and returns its build. The error says why it has not.
    async fn reach(&self, snapshot: &Snapshot, timeout: Duration) -> Result<u64, String> {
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
    all: Mutex<BTreeMap<IndexKey, (Arc<Index>, bool)>>,
    limit: usize,
    changed: Notify,
}

impl Indexes {
    /// Each index takes one of the places for readers.
    pub(in crate::server) fn new(places: usize) -> Self {
        Self { all: Mutex::default(), limit: MAX_INDEXES.min(places / 2), changed: Notify::new() }
    }

    fn get(&self, key: &IndexKey) -> Option<Arc<Index>> {
        self.all.lock().get(key).map(|(index, _)| Arc::clone(index))
    }

    /// Finds an index, or begins to build it. `None` if the server has too many.
    fn open(&self, key: &IndexKey, view: &Source, is_declared: bool) -> Option<Arc<Index>> {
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
    fn follow(&self, state: &Metastore) {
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
            let old = state.view_query(&view.name).map(|old| (old.plan.id.clone(), choice::unique_columns(old, view)));
            let columns = choice::unique_columns(query, view);
            if old.is_some_and(|old| self.get(&old).is_some()) && !columns.is_empty() {
                self.open(&(query.plan.id.clone(), columns), view, false);
            }
        }
    }
}

impl Engine {
    /// Runs a task for each index. Returns when the journal has stopped.
    pub(in crate::server) async fn maintain_indexes(self: &Arc<Self>) {
        let (mut journal, mut tasks) = (self.journal.clone(), Vec::<(Arc<Index>, _)>::new());
        loop {
            if journal.is_read() {
                self.indexes.follow(&journal.state());
            }
            let wanted = Vec::from_iter(self.indexes.all.lock().values().map(|(index, _)| Arc::clone(index)));
            tasks.retain(|(running, _)| wanted.iter().any(|index| Arc::ptr_eq(index, running)));
            for index in wanted {
                if !tasks.iter().any(|(running, _)| Arc::ptr_eq(&index, running)) {
                    let task = task::spawn("index", Arc::clone(self).follow_view(Arc::clone(&index)));
                    tasks.push((index, task.abort_on_drop()));
                }
            }
            let pause = if journal.is_read() { MIN_IDLE } else { Duration::from_secs(1) };
            tokio::select! {
                biased;
                changed = journal.changed() => if changed.is_none() { return },
                _ = time::timeout(pause, self.indexes.changed.notified()) => {}
            }
        }
    }

    /// Waits until this server has built a new index.
    pub(in crate::server) async fn await_index(&self, name: &str) -> Option<Diagnostic> {
        let (state, began) = (self.journal.state(), Instant::now());
        let declared = state.catalog.indexes().get(name)?;
        let (view, query) = (state.catalog.source(&declared.view)?, state.view_query(&declared.view)?);
        let built = async {
            let index = self.indexes.open(&(query.plan.id.clone(), declared.columns.clone()), view, true);
            let index = index.ok_or_else(|| format!("the server has its maximum of {} indexes", self.indexes.limit))?;
            let topic = if query.is_staged() { query.staging_topic() } else { view.topic.name.clone() };
            let snapshot = self.snapshot_of(&topic).await;
            index.reach(&snapshot.map_err(|fault| fault.message)?, BUILD_TIMEOUT.saturating_sub(began.elapsed())).await
        };
        let message = format!("Queries do not use the index yet, because {}", built.await.err()?);
        Some(Diagnostic::warning(VIEW_CATCHING_UP, name, message))
    }
}

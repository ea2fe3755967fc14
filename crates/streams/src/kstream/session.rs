//! Aggregations by key and session.

use std::sync::Arc;

use bytes::Bytes;

use super::aggregate::{AggregateTable, Aggregation};
use super::time_window::{Due, Emitter};
use crate::ktable::{Getter, StoreRef, Version, View};
use crate::processor::{AnyProcessor, ProcessorSupplier, Punctuation};
use crate::record::AnyRecord;
use crate::serde::{session_key, split_session_key};
use crate::state::TaskState;
use crate::store::{BATCH_BYTES, Update, ValueAndTimestamp};
use crate::{BoxError, EmitStrategy, SessionWindows, Window, Windowed};

/// Unites the aggregates of two sessions.
pub(super) type Merger<K, A> = dyn Fn(&K, Option<A>, Option<A>) -> Option<A> + Send + Sync;

pub(super) fn merging<K: 'static, A: 'static>(
    merger: impl Fn(&K, A, A) -> A + Send + Sync + 'static,
) -> Arc<Merger<K, A>> {
    Arc::new(move |key, one, other| match (one, other) {
        (Some(one), Some(other)) => Some(merger(key, one, other)),
        (one, other) => one.or(other),
    })
}

/// The rows of a table by session. The end of a session is the timestamp of its row.
pub(super) struct SessionView(pub(super) String);

impl<K: 'static, A: 'static> View<Windowed<K>, A> for SessionView {
    fn stores(&self) -> Vec<String> {
        vec![self.0.clone()]
    }

    fn getter_at(&self, version: Version) -> Box<dyn Getter<Windowed<K>, A>> {
        Box::new(SessionGetter(StoreRef::new(&self.0), version))
    }
}

struct SessionGetter(StoreRef, Version);

impl<K: 'static, A: 'static> Getter<Windowed<K>, A> for SessionGetter {
    fn get(
        &mut self,
        state: &mut TaskState,
        key: &Windowed<K>,
        _: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<A>>, BoxError> {
        let store = self.0.access(state)?.store;
        let (rows, topic) = (store.session::<K, A>()?, &store.serde_topic);
        let found = if self.1 != Version::Latest
            && store.defers_updates()
            && let Some(update) =
                store.pending_update(&session_key(&rows.serdes.key_bytes(topic, &key.key)?, key.window))
        {
            update.old.as_ref().map_or(Ok(None), |old| rows.serdes.value_of(topic, old))?
        } else {
            rows.fetch_session(&key.key, key.window)?
        };
        Ok(found.map(|value| ValueAndTimestamp { value, timestamp_ms: key.window.end_ms }))
    }
}

pub(super) fn supplier<K: Clone + 'static, V: 'static, A: 'static>(
    table: &Arc<AggregateTable<Windowed<K>, A>>,
    aggregation: Aggregation<K, V, A>,
    merger: Arc<Merger<K, A>>,
    windows: SessionWindows,
    emit: EmitStrategy,
) -> ProcessorSupplier {
    let (table, aggregation) = (table.clone(), Arc::new(aggregation));
    Arc::new(move || {
        Box::new(SessionAggregate {
            store: StoreRef::new(&table.store),
            old_values: table.old_values.is_on(),
            aggregation: aggregation.clone(),
            merger: merger.clone(),
            windows,
            emit,
            emitter: Emitter::default(),
        })
    })
}

struct SessionAggregate<K, V, A> {
    store: StoreRef,
    old_values: bool,
    aggregation: Arc<Aggregation<K, V, A>>,
    merger: Arc<Merger<K, A>>,
    windows: SessionWindows,
    emit: EmitStrategy,
    emitter: Emitter,
}

impl<K: Clone + 'static, V: 'static, A: 'static> AnyProcessor for SessionAggregate<K, V, A> {
    fn init(&mut self, state: &mut TaskState, node: usize) -> Result<(), BoxError> {
        if self.emit == EmitStrategy::OnWindowClose {
            let close_ms = self.close_ms(state.observe(node, -1));
            self.emitter.postpone(state, node, self.store.name(), close_ms);
        }
        Ok(())
    }

    fn punctuate(&mut self, state: &mut TaskState, node: usize, _: Punctuation) -> Result<(), BoxError> {
        self.emitter.wake(state);
        let close_ms = self.close_ms(state.observe(node, -1));
        self.emit_closed(state, node, AnyRecord::default(), close_ms)
    }

    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let (Some(key), Some(value)) = (record.key::<K>()?, self.aggregation.accept(record.value()?)) else {
            state.drop_record("it has no key or no value");
            return Ok(());
        };
        let (time_ms, gap_ms) = (record.timestamp_ms, self.windows.gap_ms);
        let close_ms = self.close_ms(state.observe(node, time_ms));
        self.emit_expiring(state, node, record, close_ms)?;
        // Closed sessions stay in the store until their retention ends.
        let first_end_ms = time_ms.saturating_sub(gap_ms);
        let first_end_ms = if state.emits_all_closed { first_end_ms.max(close_ms) } else { first_end_ms };
        let store = self.store.access(state)?;
        let store = store.store.session::<K, A>()?;
        let mut window = Window { start_ms: time_ms, end_ms: time_ms };
        let mut aggregate = self.aggregation.initial();
        let mut merged = Vec::new();
        for session in store.find_disjoint(key, first_end_ms, time_ms.saturating_add(gap_ms))? {
            let (session, found) = session?;
            aggregate = (self.merger)(key, aggregate, Some(found));
            window.start_ms = window.start_ms.min(session.window.start_ms);
            window.end_ms = window.end_ms.max(session.window.end_ms);
            merged.push(session);
        }
        if window.end_ms < close_ms {
            state.drop_late();
        } else {
            // The record may belong to an earlier session that has closed.
            if time_ms.saturating_sub(gap_ms) < close_ms && merged.iter().all(|open| open.window.start_ms > time_ms) {
                state.count_late();
            }
            // The changelog is deleted by timestamp, and must retain a session for as long as the store does.
            state.current.timestamp_ms = window.end_ms;
            let aggregate = self.aggregation.add(key, value, aggregate);
            // Serialize first: if that fails, the merged sessions must still be in the store.
            let bytes = self.store.access(state)?.session::<K, A>()?.value_bytes(aggregate.as_ref())?;
            // A session with the same window is written in place.
            if window.start_ms != window.end_ms || window.start_ms != time_ms {
                merged.iter().try_for_each(|session| self.remove(state, node, record, session))?;
            }
            self.store.access(state)?.session::<K, A>()?.put_bytes(key, window, bytes)?;
            self.update(state, node, record, &Windowed { key: key.clone(), window }, (aggregate.as_ref(), None))?;
        }
        if self.emit == EmitStrategy::OnWindowClose { self.emit_closed(state, node, record, close_ms) } else { Ok(()) }
    }

    fn advance(&mut self, state: &mut TaskState, node: usize, watermark_ms: i64) -> Result<i64, BoxError> {
        let due = Due::of(
            state,
            node,
            self.emit,
            self.store.name(),
            watermark_ms,
            self.windows.grace_ms.saturating_add(self.windows.gap_ms),
        );
        let Some(due) = due else { return Ok(watermark_ms) };
        Ok(due.reached(self.emit_since(state, node, AnyRecord::default(), due.closed, BATCH_BYTES)?))
    }

    fn cached_store(&self) -> Option<&str> {
        (self.emit == EmitStrategy::OnWindowUpdate).then(|| self.store.name())
    }

    fn emit(&mut self, state: &mut TaskState, node: usize, update: &Update) -> Result<(), BoxError> {
        let access = self.store.access(state)?;
        let rows = access.store.session::<K, A>()?;
        let topic = &rows.store.serde_topic;
        let (key, window) = split_session_key(&update.key).ok_or("a session key is too short")?;
        let key = Windowed { key: rows.serdes.key_of(topic, key)?, window };
        let value = |row: &Option<Bytes>| row.as_ref().map_or(Ok(None), |row| rows.serdes.value_of(topic, row));
        let (new, old) = (value(&update.new)?, value(&update.old)?);
        let record = AnyRecord { timestamp_ms: window.end_ms, ..AnyRecord::default() };
        state.forward(node, record.with_key(Some(&key)).with_change(new.as_ref(), old.as_ref()))
    }
}

impl<K: Clone + 'static, V: 'static, A: 'static> SessionAggregate<K, V, A> {
    /// Sessions that end before this time have closed.
    fn close_ms(&self, observed_ms: i64) -> i64 {
        observed_ms.saturating_sub(self.windows.grace_ms).saturating_sub(self.windows.gap_ms)
    }

    /// Removes a session that has become part of a longer one.
    fn remove(
        &self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        session: &Windowed<K>,
    ) -> Result<(), BoxError> {
        let mut store = self.store.clone();
        let mut store = store.access(state)?.session::<K, A>()?;
        let old = if self.old_values { store.read().fetch_session(&session.key, session.window)? } else { None };
        store.put(&session.key, session.window, None)?;
        self.update(state, node, record, session, (None, old.as_ref()))
    }

    fn update(
        &self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        key: &Windowed<K>,
        (new, old): (Option<&A>, Option<&A>),
    ) -> Result<(), BoxError> {
        if self.emit == EmitStrategy::OnWindowClose || self.store.clone().is_cached(state)? {
            return Ok(());
        }
        let update = record.with_key(Some(key)).with_change(new, old).with_timestamp(key.window.end_ms);
        state.forward(node, AnyRecord { headers: &[], ..update })
    }

    /// Emits the closed sessions, if the store loses some of them with the session of a record.
    fn emit_expiring(
        &mut self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        close_ms: i64,
    ) -> Result<(), BoxError> {
        if self.emit != EmitStrategy::OnWindowClose || !state.emits_all_closed {
            return Ok(());
        }
        let before = state.emitted_ms.get(self.store.name()).copied();
        if before >= Some(close_ms) {
            return Ok(());
        }
        let clock_ms = record.timestamp_ms.min(state.observe(node, -1));
        let store = self.store.access(state)?.store;
        let (segments, retention_ms) = (store.segments, store.spec.kind.retention_ms());
        let first_live = segments.segment(clock_ms.saturating_sub(retention_ms));
        let loses_some = segments.segment(before.unwrap_or(0)) < first_live;
        if loses_some { self.emit_since(state, node, record, (before, close_ms), usize::MAX).map(drop) } else { Ok(()) }
    }

    /// Emits the sessions that have closed since the last time, if it is time to look for them.
    fn emit_closed(
        &mut self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        close_ms: i64,
    ) -> Result<(), BoxError> {
        match self.emitter.due(state, self.store.name(), close_ms) {
            Some(before) => self.emit_since(state, node, record, (before, close_ms), usize::MAX).map(drop),
            None => {
                self.emitter.postpone(state, node, self.store.name(), close_ms);
                Ok(())
            }
        }
    }

    /// Emits one batch, and returns the close time that it has reached.
    fn emit_since(
        &mut self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        (before, close_ms): (Option<i64>, i64),
        max_bytes: usize,
    ) -> Result<i64, BoxError> {
        let (from_ms, to_ms) = (before.unwrap_or(0).max(0), close_ms.saturating_sub(1));
        if to_ms < from_ms {
            return Ok(close_ms);
        }
        let store = self.store.access(state)?.store;
        let batch = store.next_batch((from_ms, to_ms), max_bytes)?;
        let close_ms = batch.to_ms + 1;
        let closed = store.session::<K, A>()?.sessions_of(batch).collect::<Result<Vec<_>, _>>()?;
        for (key, value) in &closed {
            let result = record.with_key(Some(key)).with_change(Some(value), None);
            state.forward_result(node, result.with_timestamp(key.window.end_ms))?;
        }
        state.emitted_ms.insert(self.store.name().to_owned(), close_ms);
        Ok(close_ms)
    }
}

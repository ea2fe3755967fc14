//! Aggregations by key and time window, and what all windows share: when closed ones are emitted.

use std::sync::Arc;

use super::aggregate::{AggregateTable, Aggregation};
use crate::ktable::{Getter, StoreRef, Version, View, emit_window};
use crate::processor::{AnyProcessor, ProcessorSupplier, Punctuation, PunctuationId, PunctuationType};
use crate::record::AnyRecord;
use crate::serde::window_key;
use crate::state::TaskState;
use crate::store::{BATCH_BYTES, Update, ValueAndTimestamp};
use crate::{BoxError, EmitStrategy, Window, Windowed, Windows};

/// The rows of a table by window.
pub(super) struct WindowView(pub(super) String);

impl<K: 'static, A: 'static> View<Windowed<K>, A> for WindowView {
    fn stores(&self) -> Vec<String> {
        vec![self.0.clone()]
    }

    fn getter_at(&self, version: Version) -> Box<dyn Getter<Windowed<K>, A>> {
        Box::new(WindowGetter(StoreRef::new(&self.0), version))
    }
}

struct WindowGetter(StoreRef, Version);

impl<K: 'static, A: 'static> Getter<Windowed<K>, A> for WindowGetter {
    fn get(
        &mut self,
        state: &mut TaskState,
        key: &Windowed<K>,
        _: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<A>>, BoxError> {
        let store = self.0.access(state)?.store;
        let rows = store.window::<K, A>()?;
        if self.1 != Version::Latest && store.defers_updates() {
            let bytes = window_key(&rows.serdes.key_bytes(&store.serde_topic, &key.key)?, key.window.start_ms, 0);
            if let Some(update) = store.pending_update(&bytes) {
                return update.old.as_ref().map_or(Ok(None), |old| rows.value(old));
            }
        }
        rows.fetch(&key.key, key.window.start_ms)
    }
}

/// Decides when closed windows are emitted: not with every record, and each window once.
#[derive(Debug, Default)]
pub(super) struct Emitter {
    next_ms: i64,
    /// The punctuation that looks for closed windows if no record does.
    later: Option<PunctuationId>,
}

impl Emitter {
    /// The time up to which windows were emitted before, if some may have closed since.
    pub(super) fn due(&mut self, state: &TaskState, store: &str, close_ms: i64) -> Option<Option<i64>> {
        if state.wall_clock_ms < self.next_ms {
            return None;
        }
        self.next_ms = state.wall_clock_ms.saturating_add(state.config.emit_interval_ms);
        let before = state.emitted_ms.get(store).copied();
        before.is_none_or(|before| before < close_ms).then_some(before)
    }

    /// Lets a punctuation look for closed windows, if some may have closed that [`due`](Self::due) leaves for later.
    pub(super) fn postpone(&mut self, state: &mut TaskState, node: usize, store: &str, close_ms: i64) {
        let may_have_closed = close_ms >= 0 && state.emitted_ms.get(store).is_none_or(|before| *before < close_ms);
        if state.emits_all_closed && self.later.is_none() && may_have_closed {
            let interval_ms = state.config.emit_interval_ms.max(1);
            self.later = Some(state.schedule(node, interval_ms, PunctuationType::WallClockTime));
        }
    }

    /// Ends the punctuation.
    pub(super) fn wake(&mut self, state: &mut TaskState) {
        if let Some(id) = self.later.take() {
            state.cancel(id);
        }
    }
}

/// The final results that a watermark makes due.
pub(super) struct Due {
    /// The close times up to which windows were emitted before, and must be emitted now.
    pub(super) closed: (Option<i64>, i64),
    watermark_ms: i64,
    wait_ms: i64,
}

impl Due {
    /// Returns `None` if no window is due. A window closes `wait_ms` milliseconds after its end.
    pub(super) fn of(
        state: &mut TaskState,
        node: usize,
        emit: EmitStrategy,
        store: &str,
        watermark_ms: i64,
        wait_ms: i64,
    ) -> Option<Self> {
        if emit == EmitStrategy::OnWindowClose {
            state.observe_final_time(node, watermark_ms);
        }
        let closed = (state.emitted_ms.get(store).copied(), state.clock_at(node, watermark_ms).saturating_sub(wait_ms));
        let is_due = emit == EmitStrategy::OnWindowClose && closed.0 < Some(closed.1);
        is_due.then_some(Self { closed, watermark_ms, wait_ms })
    }

    /// The watermark that is reached once the windows up to a close time are emitted.
    pub(super) fn reached(&self, close_ms: i64) -> i64 {
        if close_ms < self.closed.1 { close_ms.saturating_add(self.wait_ms) } else { self.watermark_ms }
    }
}

/// Emits one batch of the windows between two starts. Returns the start up to which all are emitted.
pub(super) fn emit_windows<K: 'static, A: 'static>(
    store: &mut StoreRef,
    state: &mut TaskState,
    (node, record): (usize, AnyRecord<'_>),
    starts: (i64, i64),
    max_bytes: usize,
) -> Result<i64, BoxError> {
    let store = store.access(state)?.store;
    let batch = store.next_batch(starts, max_bytes)?;
    let (to_ms, closed) = (batch.to_ms, store.window::<K, A>()?.windows_of(batch)?);
    for (key, found) in &closed {
        let result = record.with_key(Some(key)).with_change(Some(&found.value), None);
        state.forward_result(node, result.with_timestamp(found.timestamp_ms))?;
    }
    Ok(to_ms)
}

pub(super) fn supplier<K: Clone + 'static, V: 'static, A: 'static>(
    table: &Arc<AggregateTable<Windowed<K>, A>>,
    aggregation: Aggregation<K, V, A>,
    windows: Windows,
    emit: EmitStrategy,
) -> ProcessorSupplier {
    let (table, aggregation) = (table.clone(), Arc::new(aggregation));
    Arc::new(move || {
        Box::new(TimeWindowAggregate {
            store: StoreRef::new(&table.store),
            old_values: table.old_values.is_on(),
            is_joined: table.is_joined.is_on(),
            aggregation: aggregation.clone(),
            windows,
            emit,
            emitter: Emitter::default(),
        })
    })
}

struct TimeWindowAggregate<K, V, A> {
    store: StoreRef,
    old_values: bool,
    is_joined: bool,
    aggregation: Arc<Aggregation<K, V, A>>,
    windows: Windows,
    emit: EmitStrategy,
    emitter: Emitter,
}

impl<K: Clone + 'static, V: 'static, A: 'static> AnyProcessor for TimeWindowAggregate<K, V, A> {
    fn init(&mut self, state: &mut TaskState, node: usize) -> Result<(), BoxError> {
        if self.emit == EmitStrategy::OnWindowClose {
            let close_ms = state.observe(node, -1).saturating_sub(self.windows.grace_ms());
            self.emitter.postpone(state, node, self.store.name(), close_ms);
        }
        Ok(())
    }

    fn punctuate(&mut self, state: &mut TaskState, node: usize, _: Punctuation) -> Result<(), BoxError> {
        self.emitter.wake(state);
        let close_ms = state.observe(node, -1).saturating_sub(self.windows.grace_ms());
        self.emit_closed(state, node, AnyRecord::default(), close_ms)
    }

    fn advance(&mut self, state: &mut TaskState, node: usize, watermark_ms: i64) -> Result<i64, BoxError> {
        let Some(due) = Due::of(state, node, self.emit, self.store.name(), watermark_ms, self.windows.grace_ms())
        else {
            return Ok(watermark_ms);
        };
        self.emit_since(state, node, AnyRecord::default(), due.closed, BATCH_BYTES)
            .map(|close_ms| due.reached(close_ms))
    }

    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let (Some(key), Some(value)) = (record.key::<K>()?, self.aggregation.accept(record.value()?)) else {
            state.drop_record("it has no key or no value");
            return Ok(());
        };
        let close_ms = state.observe(node, record.timestamp_ms).saturating_sub(self.windows.grace_ms());
        let windows = self.windows.windows_for(record.timestamp_ms);
        if let Some(latest) = windows.last() {
            self.emit_expiring(state, node, record, (latest.start_ms, close_ms))?;
        }
        for window in windows {
            if window.end_ms > close_ms {
                self.update(state, node, record, (key, value, window))?;
            } else {
                state.drop_late();
            }
        }
        if self.emit == EmitStrategy::OnWindowClose { self.emit_closed(state, node, record, close_ms) } else { Ok(()) }
    }

    fn cached_store(&self) -> Option<&str> {
        (self.emit == EmitStrategy::OnWindowUpdate).then(|| self.store.name())
    }

    fn emit(&mut self, state: &mut TaskState, node: usize, update: &Update) -> Result<(), BoxError> {
        emit_window::<K, A>(&mut self.store, state, node, update)
    }
}

impl<K: Clone + 'static, V: 'static, A: 'static> TimeWindowAggregate<K, V, A> {
    fn update(
        &mut self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        (key, value, window): (&K, Option<&V>, Window),
    ) -> Result<(), BoxError> {
        let mut store = self.store.access(state)?.window::<K, A>()?;
        let row_key = store.read().row_key(key, window.start_ms)?;
        let found = store.read().row(&row_key, window.start_ms)?;
        let timestamp_ms =
            found.as_ref().map_or(record.timestamp_ms, |found| found.timestamp_ms.max(record.timestamp_ms));
        let old = match &found {
            _ if !self.old_values => None,
            Some(_) => store.read().row(&row_key, window.start_ms)?.map(|old| old.value),
            None if self.is_joined => None,
            None => self.aggregation.initial(),
        };
        let aggregate = found.map_or_else(|| self.aggregation.initial(), |found| Some(found.value));
        let new = self.aggregation.add(key, value, aggregate);
        store.put_row(row_key, new.as_ref(), window.start_ms, timestamp_ms)?;
        if self.emit == EmitStrategy::OnWindowClose || self.store.is_cached(state)? {
            return Ok(());
        }
        let key = Windowed { key: key.clone(), window };
        state.forward(
            node,
            record.with_key(Some(&key)).with_change(new.as_ref(), old.as_ref()).with_timestamp(timestamp_ms),
        )
    }

    /// Emits the closed windows, if the store loses some of them with a row of the window that starts at `latest_ms`.
    fn emit_expiring(
        &mut self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        (latest_ms, close_ms): (i64, i64),
    ) -> Result<(), BoxError> {
        if self.emit != EmitStrategy::OnWindowClose || !state.emits_all_closed {
            return Ok(());
        }
        let before = state.emitted_ms.get(self.store.name()).copied();
        let retention_ms = self.store.access(state)?.store.spec.kind.retention_ms();
        let loses_some =
            latest_ms.min(state.observe(node, -1)).saturating_sub(retention_ms) > self.first_start_after(before);
        if loses_some { self.emit_since(state, node, record, (before, close_ms), usize::MAX).map(drop) } else { Ok(()) }
    }

    /// The earliest start of a window that was not emitted up to a time.
    fn first_start_after(&self, emitted_ms: Option<i64>) -> i64 {
        emitted_ms.map_or(0, |emitted_ms| (emitted_ms - self.windows.size_ms()).max(0) + 1)
    }

    /// Emits the windows that have closed since the last time, if it is time to look for them.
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
        let to_ms = close_ms.saturating_sub(self.windows.size_ms());
        let from_ms = self.first_start_after(before);
        let starts = |time_ms: i64| self.windows.windows_for(time_ms);
        if to_ms < from_ms || before.is_some() && starts(to_ms) == starts(from_ms - 1) {
            return Ok(close_ms);
        }
        let reached_ms = emit_windows::<K, A>(&mut self.store, state, (node, record), (from_ms, to_ms), max_bytes)?;
        let close_ms = close_ms - (to_ms - reached_ms);
        state.emitted_ms.insert(self.store.name().to_owned(), close_ms);
        Ok(close_ms)
    }
}

//! Aggregations by key and sliding window.
//!
//! Each record has a window that ends with it (left) and, once another record follows, one that begins after it
//! (right).
//!
//! ```text
//!   ─────a───────b────c─────▶ time        difference = length of ├──┤
//!     ├──┤ left of a   ├──┤ right of b: it holds c, not b
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use super::aggregate::{AggregateTable, Aggregation};
use super::time_window::{Due, Emitter, emit_windows};
use crate::ktable::{StoreRef, emit_window};
use crate::processor::{AnyProcessor, ProcessorSupplier};
use crate::record::AnyRecord;
use crate::state::TaskState;
use crate::store::{BATCH_BYTES, Update, ValueAndTimestamp};
use crate::{BoxError, EmitStrategy, SlidingWindows, Window, Windowed};

pub(super) fn supplier<K: Clone + 'static, V: 'static, A: 'static>(
    table: &Arc<AggregateTable<Windowed<K>, A>>,
    aggregation: Aggregation<K, V, A>,
    windows: SlidingWindows,
    emit: EmitStrategy,
) -> ProcessorSupplier {
    let (table, aggregation) = (table.clone(), Arc::new(aggregation));
    Arc::new(move || {
        Box::new(SlidingAggregate {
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

struct SlidingAggregate<K, V, A> {
    store: StoreRef,
    old_values: bool,
    is_joined: bool,
    aggregation: Arc<Aggregation<K, V, A>>,
    windows: SlidingWindows,
    emit: EmitStrategy,
    emitter: Emitter,
}

/// A record with what it is aggregated by.
struct Input<'a, K, V> {
    record: AnyRecord<'a>,
    key: &'a K,
    value: &'a V,
    close_ms: i64,
}

/// What the windows around a record tell.
#[derive(Default)]
struct Around {
    /// Starts of the windows that exist.
    starts: BTreeSet<i64>,
    /// The start of a window whose aggregate is that of the window left of the record.
    left: Option<i64>,
    left_exists: bool,
    /// The start of a window that has later records, which belong to the window right of the record.
    right: Option<i64>,
    right_exists: bool,
    /// The timestamp of the record before.
    previous_ms: Option<i64>,
}

impl<K: Clone + 'static, V: 'static, A: 'static> AnyProcessor for SlidingAggregate<K, V, A> {
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let (Some(key), Some(value)) = (record.key::<K>()?, record.value::<V>()?) else {
            state.drop_record("it has no key or no value");
            return Ok(());
        };
        let close_ms = state.observe(node, record.timestamp_ms).saturating_sub(self.windows.grace_ms);
        if record.timestamp_ms.saturating_add(self.windows.difference_ms) < close_ms {
            state.drop_late();
            return Ok(());
        }
        let input = Input { record, key, value, close_ms };
        if record.timestamp_ms < self.windows.difference_ms {
            return self.process_early(state, node, &input);
        }
        self.process_late(state, node, &input)?;
        if self.emit == EmitStrategy::OnWindowClose { self.emit_closed(state, node, record, close_ms) } else { Ok(()) }
    }

    fn advance(&mut self, state: &mut TaskState, node: usize, watermark_ms: i64) -> Result<i64, BoxError> {
        let due = Due::of(state, node, self.emit, self.store.name(), watermark_ms, self.windows.grace_ms);
        let Some(due) = due else { return Ok(watermark_ms) };
        Ok(due.reached(self.emit_since(state, (node, AnyRecord::default()), due.closed, BATCH_BYTES)?))
    }

    fn cached_store(&self) -> Option<&str> {
        (self.emit == EmitStrategy::OnWindowUpdate).then(|| self.store.name())
    }

    fn emit(&mut self, state: &mut TaskState, node: usize, update: &Update) -> Result<(), BoxError> {
        emit_window::<K, A>(&mut self.store, state, node, update)
    }
}

impl<K: Clone + 'static, V: 'static, A: 'static> SlidingAggregate<K, V, A> {
    /// The windows that start between two times, with the latest timestamp in each, the last one first.
    fn windows_between(
        &mut self,
        state: &mut TaskState,
        key: &K,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<(i64, i64)>, BoxError> {
        let store = self.store.access(state)?;
        let found = store.store.window::<K, A>()?.fetch_range(key, from_ms, to_ms)?;
        found.rev().map(|window| window.map(|(start_ms, value)| (start_ms, value.timestamp_ms))).collect()
    }

    fn aggregate_at(
        &mut self,
        state: &mut TaskState,
        key: &K,
        start_ms: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<A>>, BoxError> {
        let Some(start_ms) = start_ms else { return Ok(None) };
        self.store.access(state)?.store.window::<K, A>()?.fetch(key, start_ms)
    }

    fn process_late(&mut self, state: &mut TaskState, node: usize, input: &Input<'_, K, V>) -> Result<(), BoxError> {
        let (time_ms, difference_ms) = (input.record.timestamp_ms, self.windows.difference_ms);
        let mut around = Around::default();
        let from_ms = time_ms.saturating_sub(difference_ms.saturating_mul(2)).max(0);
        // The aggregate right of the record is the one before it was added.
        let mut right = None;
        for (start_ms, latest_ms) in self.windows_between(state, input.key, from_ms, time_ms.saturating_add(1))? {
            around.starts.insert(start_ms);
            let end_ms = start_ms.saturating_add(difference_ms);
            if start_ms == time_ms.saturating_add(1) {
                around.right_exists = true;
            } else if end_ms > time_ms {
                if around.right.is_none() {
                    around.right = Some(start_ms);
                    right = self.aggregate_at(state, input.key, Some(start_ms))?;
                }
                self.add(state, node, input, start_ms)?;
            } else if end_ms == time_ms {
                around.left_exists = true;
                self.add(state, node, input, start_ms)?;
                if latest_ms >= time_ms {
                    return Ok(());
                }
                around.previous_ms = Some(latest_ms);
            } else {
                around.left = Some(start_ms);
                around.previous_ms = Some(latest_ms);
                break;
            }
        }
        self.create_windows(state, node, input, &around, right)
    }

    fn create_windows(
        &mut self,
        state: &mut TaskState,
        node: usize,
        input: &Input<'_, K, V>,
        around: &Around,
        right: Option<ValueAndTimestamp<A>>,
    ) -> Result<(), BoxError> {
        let (time_ms, difference_ms) = (input.record.timestamp_ms, self.windows.difference_ms);
        if let Some(previous_ms) = around.previous_ms {
            let start_ms = previous_ms.saturating_add(1);
            if !around.starts.contains(&start_ms) && start_ms.saturating_add(difference_ms) >= time_ms {
                self.begin(state, node, input, start_ms, None)?;
            }
        }
        if !around.left_exists {
            let shares = around.previous_ms.is_some_and(|previous_ms| time_ms - difference_ms <= previous_ms);
            self.begin(state, node, input, time_ms - difference_ms, around.left.filter(|_| shares))?;
        }
        if !around.right_exists { self.begin_right(state, node, input, right) } else { Ok(()) }
    }

    /// Records before the first difference share the window that starts at 0.
    fn process_early(&mut self, state: &mut TaskState, node: usize, input: &Input<'_, K, V>) -> Result<(), BoxError> {
        let time_ms = input.record.timestamp_ms;
        let mut around = Around::default();
        let mut right = None;
        let mut windows = self.windows_between(state, input.key, 0, time_ms.saturating_add(1))?;
        windows.reverse();
        let mut combined_ms = None;
        for (start_ms, latest_ms) in windows {
            around.starts.insert(start_ms);
            if start_ms == 0 {
                combined_ms = Some(latest_ms);
                around.previous_ms = (latest_ms < time_ms).then_some(latest_ms);
            } else if start_ms <= time_ms {
                right = self.aggregate_at(state, input.key, Some(start_ms))?;
                self.add(state, node, input, start_ms)?;
            } else {
                around.right_exists = true;
            }
        }
        if right.is_none() && combined_ms.is_some_and(|latest_ms| latest_ms > time_ms) {
            right = self.aggregate_at(state, input.key, Some(0))?;
        }
        if !around.right_exists {
            self.begin_right(state, node, input, right)?;
        }
        if let Some(start_ms) = around.previous_ms.map(|previous_ms| previous_ms + 1)
            && !around.starts.contains(&start_ms)
        {
            self.begin(state, node, input, start_ms, None)?;
        }
        if combined_ms.is_some() { self.add(state, node, input, 0) } else { self.begin(state, node, input, 0, None) }
    }

    /// Makes the window right of the record, if a later record is in it.
    fn begin_right(
        &mut self,
        state: &mut TaskState,
        node: usize,
        input: &Input<'_, K, V>,
        right: Option<ValueAndTimestamp<A>>,
    ) -> Result<(), BoxError> {
        let Some(right) = right.filter(|right| right.timestamp_ms > input.record.timestamp_ms) else { return Ok(()) };
        let start_ms = input.record.timestamp_ms.saturating_add(1);
        let mut store = self.store.access(state)?.window::<K, A>()?;
        store.put_with_timestamp(input.key, Some(&right.value), start_ms, right.timestamp_ms)?;
        self.forward(state, node, input, start_ms, (Some(&right.value), None), right.timestamp_ms)
    }

    /// Adds the record to a window that exists.
    fn add(
        &mut self,
        state: &mut TaskState,
        node: usize,
        input: &Input<'_, K, V>,
        start_ms: i64,
    ) -> Result<(), BoxError> {
        let found = self.aggregate_at(state, input.key, Some(start_ms))?;
        let old = if self.old_values { self.aggregate_at(state, input.key, Some(start_ms))? } else { None };
        self.put(state, node, input, start_ms, (found, old.map(|old| old.value)))
    }

    /// Makes a window of the record, and of the aggregate of another window if there is one.
    fn begin(
        &mut self,
        state: &mut TaskState,
        node: usize,
        input: &Input<'_, K, V>,
        start_ms: i64,
        other: Option<i64>,
    ) -> Result<(), BoxError> {
        let value = self.first_aggregate(state, input.key, other)?;
        // A change tells the aggregate that the window began with as its old row.
        let old =
            if self.old_values && !self.is_joined { self.first_aggregate(state, input.key, other)? } else { None };
        let timestamp_ms = input.record.timestamp_ms;
        self.put(state, node, input, start_ms, (value.map(|value| ValueAndTimestamp { value, timestamp_ms }), old))
    }

    fn first_aggregate(&mut self, state: &mut TaskState, key: &K, other: Option<i64>) -> Result<Option<A>, BoxError> {
        let shared = self.aggregate_at(state, key, other)?;
        Ok(shared.map(|shared| shared.value).or_else(|| self.aggregation.initial()))
    }

    fn put(
        &mut self,
        state: &mut TaskState,
        node: usize,
        input: &Input<'_, K, V>,
        start_ms: i64,
        (found, old): (Option<ValueAndTimestamp<A>>, Option<A>),
    ) -> Result<(), BoxError> {
        if start_ms.saturating_add(self.windows.difference_ms) < input.close_ms {
            state.drop_late();
            return Ok(());
        }
        let timestamp_ms =
            found.as_ref().map_or(input.record.timestamp_ms, |found| found.timestamp_ms.max(input.record.timestamp_ms));
        let new = self.aggregation.add(input.key, Some(input.value), found.map(|found| found.value));
        let mut store = self.store.access(state)?.window::<K, A>()?;
        store.put_with_timestamp(input.key, new.as_ref(), start_ms, timestamp_ms)?;
        self.forward(state, node, input, start_ms, (new.as_ref(), old.as_ref()), timestamp_ms)
    }

    fn forward(
        &mut self,
        state: &mut TaskState,
        node: usize,
        input: &Input<'_, K, V>,
        start_ms: i64,
        (new, old): (Option<&A>, Option<&A>),
        timestamp_ms: i64,
    ) -> Result<(), BoxError> {
        if self.emit == EmitStrategy::OnWindowClose || self.store.is_cached(state)? {
            return Ok(());
        }
        let key = Windowed { key: input.key.clone(), window: Window::of_size(start_ms, self.windows.difference_ms) };
        state.forward(node, input.record.with_key(Some(&key)).with_change(new, old).with_timestamp(timestamp_ms))
    }

    fn emit_closed(
        &mut self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        close_ms: i64,
    ) -> Result<(), BoxError> {
        let Some(before) = self.emitter.due(state, self.store.name(), close_ms) else { return Ok(()) };
        self.emit_since(state, (node, record), (before, close_ms), usize::MAX).map(drop)
    }

    /// Emits one batch, and returns the close time that it has reached.
    fn emit_since(
        &mut self,
        state: &mut TaskState,
        (node, record): (usize, AnyRecord<'_>),
        (before, close_ms): (Option<i64>, i64),
        max_bytes: usize,
    ) -> Result<i64, BoxError> {
        let difference_ms = self.windows.difference_ms;
        let from_ms = before.map_or(0, |before| (before - difference_ms).max(0));
        let to_ms = close_ms.saturating_sub(difference_ms).saturating_sub(1);
        if to_ms < 0 {
            return Ok(close_ms);
        }
        let reached_ms = emit_windows::<K, A>(&mut self.store, state, (node, record), (from_ms, to_ms), max_bytes)?;
        let close_ms = close_ms - (to_ms - reached_ms);
        state.emitted_ms.insert(self.store.name().to_owned(), close_ms);
        Ok(close_ms)
    }
}

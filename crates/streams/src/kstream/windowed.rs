//! Groups by key and window: time windows, sliding windows, sessions.

use std::sync::Arc;

use super::KGroupedStream;
use super::aggregate::{AggregateTable, Aggregation};
use super::grouped::{Stateful, build_store, reducing, skip_number};
use super::session::{self, SessionView};
use super::sliding;
use super::time_window::{self, WindowView};
use crate::ktable::KTable;
use crate::processor::ProcessorSupplier;
use crate::serde::{SessionWindowedSerde, SharedSerde, TimeWindowedSerde, default_serde};
use crate::store::StoreKind;
use crate::window::millis;
use crate::{EmitStrategy, Materialized, SessionWindows, SlidingWindows, Windowed, Windows};

/// Makes the processors of an aggregation for its table.
type MakeSupplier<K, V, A> =
    Box<dyn FnOnce(&Arc<AggregateTable<Windowed<K>, A>>, Aggregation<K, V, A>) -> ProcessorSupplier>;

/// A kind of windows: its store, its processors, and the serde of its keys.
pub(super) struct Windowing<K, V, A> {
    pub(super) kind: StoreKind,
    /// What the store has to keep at least.
    pub(super) min_retention_ms: i64,
    pub(super) grace_ms: i64,
    pub(super) serde: fn(SharedSerde<K>, i64) -> SharedSerde<Windowed<K>>,
    pub(super) size_ms: i64,
    pub(super) table: fn(&str) -> AggregateTable<Windowed<K>, A>,
    pub(super) supplier: MakeSupplier<K, V, A>,
}

impl<K: Clone + 'static, V: 'static> KGroupedStream<K, V> {
    /// Puts an aggregation by window behind the groups.
    pub(super) fn by_window<A: 'static>(
        &self,
        prefix: &str,
        windowing: Windowing<K, V, A>,
        aggregation: Aggregation<K, V, A>,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        let Windowing { kind, min_retention_ms, grace_ms, serde, size_ms, table, supplier } = windowing;
        let mut graph = self.stream.graph.lock();
        let key = materialized.key.clone().or_else(|| self.stream.key.clone());
        let (value, queryable) = (materialized.value.clone(), materialized.store.clone());
        let store_name = graph.store_name(materialized.store.as_deref(), prefix);
        let name = graph.name_or(self.stream.next_name.as_deref(), prefix);
        if kind.retention_ms() < min_retention_ms {
            let kept_ms = kind.retention_ms();
            graph.fail(format!(
                "store {store_name} retains windows for {kept_ms} ms, but they accept records for {min_retention_ms} ms"
            ));
        }
        let table = Arc::new(table(&store_name));
        let supplier = supplier(&table, aggregation);
        let store = build_store(&mut graph, &store_name, kind, Materialized { key: key.clone(), ..materialized });
        let stateful = store.map(|store| Stateful { name: name.clone(), store, supplier, grace_ms: Some(grace_ms) });
        let (node, sources) = self.add_stateful(&mut graph, stateful);
        drop(graph);
        let key = key.or_else(default_serde).map(|key| serde(key, size_ms));
        KTable::new(&self.stream.graph, node, &name, sources, table).with_serdes(key, value).queryable(queryable)
    }
}

fn time_windowed<K: 'static>(key: SharedSerde<K>, size_ms: i64) -> SharedSerde<Windowed<K>> {
    Arc::new(TimeWindowedSerde::new(key, size_ms))
}

fn session_windowed<K: 'static>(key: SharedSerde<K>, _: i64) -> SharedSerde<Windowed<K>> {
    Arc::new(SessionWindowedSerde::new(key))
}

fn retention<K, V>(materialized: &Materialized<K, V>, least_ms: i64) -> i64 {
    materialized.retention.map_or(least_ms, millis)
}

/// The aggregations that time windows and sliding windows have in common.
macro_rules! aggregations {
    () => {
        /// Chooses when results are forwarded.
        #[must_use]
        pub fn emit_strategy(self, emit: EmitStrategy) -> Self {
            Self { emit, ..self }
        }

        /// Names the next aggregation.
        #[must_use]
        pub fn named(&self, name: impl Into<String>) -> Self {
            Self { grouped: self.grouped.named(name), ..self.clone() }
        }

        /// Combines the values of each key and window, two at a time: what there is, and the next one.
        pub fn reduce(&self, reducer: impl Fn(V, &V) -> V + Send + Sync + 'static) -> KTable<Windowed<K>, V>
        where
            V: Clone,
        {
            self.reduce_with(reducer, Materialized::default())
        }

        /// The number of records of each key and window.
        pub fn count(&self) -> KTable<Windowed<K>, i64> {
            self.counted(Materialized::default())
        }
    };
}

macro_rules! time_aggregations {
    () => {
        /// The same, kept in a store.
        pub fn reduce_with(
            &self,
            reducer: impl Fn(V, &V) -> V + Send + Sync + 'static,
            materialized: Materialized<K, V>,
        ) -> KTable<Windowed<K>, V>
        where
            V: Clone,
        {
            let materialized = Materialized {
                value: materialized.value.or_else(|| self.grouped.stream.value.clone()),
                ..materialized
            };
            self.aggregated("KSTREAM-REDUCE-", reducing(reducer), materialized)
        }

        /// Adds the records of each key and window to an aggregate, which begins as `initializer` says.
        pub fn aggregate<A: 'static>(
            &self,
            initializer: impl Fn() -> A + Send + Sync + 'static,
            aggregator: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
        ) -> KTable<Windowed<K>, A> {
            self.aggregate_with(initializer, aggregator, Materialized::default())
        }

        /// The same, kept in a store.
        pub fn aggregate_with<A: 'static>(
            &self,
            initializer: impl Fn() -> A + Send + Sync + 'static,
            aggregator: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
            materialized: Materialized<K, A>,
        ) -> KTable<Windowed<K>, A> {
            self.aggregated("KSTREAM-AGGREGATE-", Aggregation::new(initializer, aggregator), materialized)
        }

        fn counted(&self, materialized: Materialized<K, i64>) -> KTable<Windowed<K>, i64> {
            self.aggregated("KSTREAM-AGGREGATE-", Aggregation::count(), materialized)
        }
    };
}

macro_rules! windowed_stream {
    ($(#[$doc:meta])* $name:ident, $windows:ty) => {
        $(#[$doc])*
        pub struct $name<K, V> {
            grouped: KGroupedStream<K, V>,
            windows: $windows,
            emit: EmitStrategy,
        }

        impl<K, V> Clone for $name<K, V> {
            fn clone(&self) -> Self {
                Self { grouped: self.grouped.clone(), windows: self.windows, emit: self.emit }
            }
        }

        impl<K, V> std::fmt::Debug for $name<K, V> {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($name)).field("windows", &self.windows).field("emit", &self.emit).finish_non_exhaustive()
            }
        }

        impl<K: 'static, V: 'static> $name<K, V> {
            pub(super) fn new(grouped: KGroupedStream<K, V>, windows: $windows) -> Self {
                Self { grouped, windows, emit: EmitStrategy::default() }
            }
        }
    };
}

windowed_stream!(
    /// Groups by key and time window.
    TimeWindowedKStream,
    Windows
);
windowed_stream!(
    /// Groups by key and sliding window.
    SlidingWindowedKStream,
    SlidingWindows
);
windowed_stream!(
    /// Groups by key and session.
    SessionWindowedKStream,
    SessionWindows
);

impl<K: Clone + 'static, V: 'static> TimeWindowedKStream<K, V> {
    aggregations!();
    time_aggregations!();

    /// The number of records of each key and window, kept in a store.
    pub fn count_with(&self, materialized: Materialized<K, i64>) -> KTable<Windowed<K>, i64> {
        skip_number(&mut self.grouped.stream.graph.lock(), materialized.store.as_deref());
        self.counted(materialized)
    }

    fn aggregated<A: 'static>(
        &self,
        prefix: &str,
        aggregation: Aggregation<K, V, A>,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        let (windows, emit) = (self.windows, self.emit);
        if let Err(error) = windows.check() {
            self.grouped.stream.graph.lock().fail(error.0);
        }
        if emit == EmitStrategy::OnWindowClose && matches!(windows, Windows::Unlimited(_)) {
            self.grouped.stream.graph.lock().fail("unlimited windows never close");
        }
        self.grouped.by_window(prefix, Windowing::time(windows, emit, &materialized), aggregation, materialized)
    }
}

impl<K: Clone + 'static, V: 'static, A: 'static> Windowing<K, V, A> {
    pub(super) fn time(windows: Windows, emit: EmitStrategy, materialized: &Materialized<K, A>) -> Self {
        let (size_ms, grace_ms) = (windows.size_ms(), windows.grace_ms());
        let min_retention_ms = size_ms.saturating_add(grace_ms);
        Self {
            kind: window_kind(retention(materialized, min_retention_ms), size_ms, emit),
            min_retention_ms,
            grace_ms,
            serde: time_windowed,
            size_ms,
            table: |store| AggregateTable::with_view(store, WindowView(store.to_owned())),
            supplier: Box::new(move |table, aggregation| time_window::supplier(table, aggregation, windows, emit)),
        }
    }

    pub(super) fn sliding(windows: SlidingWindows, emit: EmitStrategy, materialized: &Materialized<K, A>) -> Self {
        let SlidingWindows { difference_ms, grace_ms } = windows;
        let min_retention_ms = difference_ms.saturating_mul(2).saturating_add(grace_ms);
        Self {
            kind: window_kind(retention(materialized, min_retention_ms), difference_ms, emit),
            min_retention_ms,
            grace_ms,
            serde: time_windowed,
            size_ms: difference_ms,
            table: |store| AggregateTable::with_view(store, WindowView(store.to_owned())),
            supplier: Box::new(move |table, aggregation| sliding::supplier(table, aggregation, windows, emit)),
        }
    }

    pub(super) fn session(
        windows: SessionWindows,
        emit: EmitStrategy,
        merger: Arc<session::Merger<K, A>>,
        materialized: &Materialized<K, A>,
    ) -> Self {
        let SessionWindows { gap_ms, grace_ms } = windows;
        let min_retention_ms = gap_ms.saturating_add(grace_ms);
        Self {
            kind: StoreKind::Session {
                retention_ms: retention(materialized, min_retention_ms),
                emits_on_close: emit == EmitStrategy::OnWindowClose,
            },
            min_retention_ms,
            grace_ms: grace_ms.saturating_add(gap_ms),
            serde: session_windowed,
            size_ms: 0,
            table: |store| AggregateTable::with_view(store, SessionView(store.to_owned())),
            supplier: Box::new(move |table, aggregation| session::supplier(table, aggregation, merger, windows, emit)),
        }
    }
}

fn window_kind(retention_ms: i64, size_ms: i64, emit: EmitStrategy) -> StoreKind {
    let time_ordered = emit == EmitStrategy::OnWindowClose;
    StoreKind::Window { retention_ms, size_ms, duplicates: false, timestamped: true, time_ordered }
}

impl<K: Clone + 'static, V: 'static> SlidingWindowedKStream<K, V> {
    aggregations!();
    time_aggregations!();

    /// The number of records of each key and window, kept in a store.
    pub fn count_with(&self, materialized: Materialized<K, i64>) -> KTable<Windowed<K>, i64> {
        self.counted(materialized)
    }

    fn aggregated<A: 'static>(
        &self,
        prefix: &str,
        aggregation: Aggregation<K, V, A>,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        self.grouped.by_window(
            prefix,
            Windowing::sliding(self.windows, self.emit, &materialized),
            aggregation,
            materialized,
        )
    }
}

impl<K: Clone + 'static, V: 'static> SessionWindowedKStream<K, V> {
    aggregations!();

    /// The same, kept in a store.
    pub fn reduce_with(
        &self,
        reducer: impl Fn(V, &V) -> V + Send + Sync + 'static,
        materialized: Materialized<K, V>,
    ) -> KTable<Windowed<K>, V>
    where
        V: Clone,
    {
        let reducer = Arc::new(reducer);
        let merging = reducer.clone();
        let merger: Arc<session::Merger<K, V>> = Arc::new(move |_, one, other| match (one, other) {
            (Some(one), Some(other)) => Some(merging(one, &other)),
            (one, other) => one.or(other),
        });
        let materialized =
            Materialized { value: materialized.value.or_else(|| self.grouped.stream.value.clone()), ..materialized };
        self.aggregated(
            "KSTREAM-REDUCE-",
            reducing(move |aggregate, value| reducer(aggregate, value)),
            merger,
            materialized,
        )
    }

    /// Adds the records of each session to an aggregate, which begins as `initializer` says. `merger` unites two
    /// sessions that a record connects.
    pub fn aggregate<A: 'static>(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
        aggregator: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
        merger: impl Fn(&K, A, A) -> A + Send + Sync + 'static,
    ) -> KTable<Windowed<K>, A> {
        self.aggregate_with(initializer, aggregator, merger, Materialized::default())
    }

    /// The same, kept in a store.
    pub fn aggregate_with<A: 'static>(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
        aggregator: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
        merger: impl Fn(&K, A, A) -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        self.aggregated(
            "KSTREAM-AGGREGATE-",
            Aggregation::new(initializer, aggregator),
            session::merging(merger),
            materialized,
        )
    }

    /// The number of records of each session, kept in a store.
    pub fn count_with(&self, materialized: Materialized<K, i64>) -> KTable<Windowed<K>, i64> {
        skip_number(&mut self.grouped.stream.graph.lock(), materialized.store.as_deref());
        self.counted(materialized)
    }

    fn counted(&self, materialized: Materialized<K, i64>) -> KTable<Windowed<K>, i64> {
        self.aggregated(
            "KSTREAM-AGGREGATE-",
            Aggregation::count(),
            session::merging(|_: &K, one, other| one + other),
            materialized,
        )
    }

    fn aggregated<A: 'static>(
        &self,
        prefix: &str,
        aggregation: Aggregation<K, V, A>,
        merger: Arc<session::Merger<K, A>>,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        if self.windows.gap_ms <= 0 {
            self.grouped.stream.graph.lock().fail("the inactivity gap of a session must be greater than 0");
        }
        let windowing = Windowing::session(self.windows, self.emit, merger, &materialized);
        self.grouped.by_window(prefix, windowing, aggregation, materialized)
    }
}

//! The Processor API: [`Processor`], its [`Context`], and punctuations.

mod walk;

use std::marker::PhantomData;
use std::time::Duration;

use crate::record::AnyRecord;
use crate::state::TaskState;
use crate::store::{KeyValueStore, SessionStore, Update, VersionedStore, WindowStore};
use crate::window::millis;
use crate::{BoxError, Header, Record, RecordMetadata, TaskId};

/// A node that processes one record at a time. A task has one instance of its own.
///
/// ```
/// use ottla_streams::{BoxError, Context, Processor, Record};
///
/// struct Longest(usize);
///
/// impl Processor<String, String, String, String> for Longest {
///     fn process(
///         &mut self,
///         context: &mut Context<'_, String, String>,
///         record: Record<'_, String, String>,
///     ) -> Result<(), BoxError> {
///         let length = record.value.map_or(0, String::len);
///         if length > self.0 {
///             self.0 = length;
///             context.forward(record)?;
///         }
///         Ok(())
///     }
/// }
/// ```
pub trait Processor<KIn, VIn, KOut, VOut>: Send {
    /// Called once, before the first record.
    ///
    /// # Errors
    /// The task does not start.
    fn init(&mut self, _context: &mut Context<'_, KOut, VOut>) -> Result<(), BoxError> {
        Ok(())
    }

    /// Processes a record.
    ///
    /// # Errors
    /// The processing exception handler decides whether the task fails or goes on with the next record.
    fn process(&mut self, context: &mut Context<'_, KOut, VOut>, record: Record<'_, KIn, VIn>) -> Result<(), BoxError>;

    /// Called when a punctuation is due that the processor has scheduled.
    ///
    /// # Errors
    /// The processing exception handler decides whether the task fails or goes on.
    fn punctuate(&mut self, _context: &mut Context<'_, KOut, VOut>, _due: Punctuation) -> Result<(), BoxError> {
        Ok(())
    }

    /// Called when the task closes.
    fn close(&mut self) {}
}

/// A processor that forwards records with the key that they came with, so that nothing has to be repartitioned after
/// it.
pub trait FixedKeyProcessor<K, VIn, VOut>: Send {
    /// Called once, before the first record.
    ///
    /// # Errors
    /// The task does not start.
    fn init(&mut self, _context: &mut FixedKeyContext<'_, K, VOut>) -> Result<(), BoxError> {
        Ok(())
    }

    /// Processes a record.
    ///
    /// # Errors
    /// The processing exception handler decides whether the task fails or goes on with the next record.
    fn process(
        &mut self,
        context: &mut FixedKeyContext<'_, K, VOut>,
        record: FixedKeyRecord<'_, K, VIn>,
    ) -> Result<(), BoxError>;

    /// Called when a punctuation is due that the processor has scheduled.
    ///
    /// # Errors
    /// The processing exception handler decides whether the task fails or goes on.
    fn punctuate(&mut self, _context: &mut FixedKeyContext<'_, K, VOut>, _due: Punctuation) -> Result<(), BoxError> {
        Ok(())
    }

    /// Called when the task closes.
    fn close(&mut self) {}
}

/// The clock that a punctuation follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PunctuationType {
    /// The highest timestamp that the task has seen.
    StreamTime,
    /// The system's clock.
    WallClockTime,
}

/// A scheduled call of [`Processor::punctuate`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Punctuation {
    /// What [`Context::schedule`] returned.
    pub id: PunctuationId,
    /// Its clock.
    pub kind: PunctuationType,
    /// The time on that clock.
    pub timestamp_ms: i64,
}

/// Names a schedule, to cancel it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PunctuationId(pub(crate) u64);

/// What a processor acts with: its successors, its stores, and where the record came from.
pub struct Context<'a, K, V> {
    state: &'a mut TaskState,
    node: usize,
    output: PhantomData<fn(K, V)>,
}

impl<K, V> std::fmt::Debug for Context<'_, K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Context").field("node", &self.state.node_name(self.node)).finish_non_exhaustive()
    }
}

impl<'a, K: 'static, V: 'static> Context<'a, K, V> {
    pub(crate) fn new(state: &'a mut TaskState, node: usize) -> Self {
        Self { state, node, output: PhantomData }
    }

    /// Hands a record to all successors, one after another.
    ///
    /// # Errors
    /// When a successor failed and the task has to fail. Return the error.
    pub fn forward(&mut self, record: Record<'_, K, V>) -> Result<(), BoxError> {
        self.state.forward(self.node, record.into())
    }

    /// Hands a record to one successor.
    ///
    /// # Errors
    /// When there is no such successor, or it failed and the task has to fail.
    pub fn forward_to(&mut self, successor: &str, record: Record<'_, K, V>) -> Result<(), BoxError> {
        self.state.forward_to(self.node, successor, record.into())
    }

    /// Schedules a punctuation. The first one on stream time is due with the next record, the first one on wall-clock
    /// time after the interval.
    pub fn schedule(&mut self, interval: Duration, kind: PunctuationType) -> PunctuationId {
        self.state.schedule(self.node, millis(interval).max(1), kind)
    }

    /// Cancels a schedule.
    pub fn cancel(&mut self, id: PunctuationId) {
        self.state.cancel(id);
    }

    /// Where the record came from; `None` in a punctuation.
    #[must_use]
    pub fn metadata(&self) -> Option<&RecordMetadata> {
        self.state.metadata()
    }

    /// The highest timestamp that the task has seen; -1 before the first record.
    #[must_use]
    pub fn stream_time_ms(&self) -> i64 {
        self.state.stream_time_ms
    }

    /// The system's time, as the task was given it.
    #[must_use]
    pub fn wall_clock_ms(&self) -> i64 {
        self.state.wall_clock_ms
    }

    /// The task.
    #[must_use]
    pub fn task_id(&self) -> TaskId {
        self.state.id
    }

    /// The application.
    #[must_use]
    pub fn application_id(&self) -> &str {
        &self.state.config.application_id
    }

    /// A key-value store that is connected with the processor.
    ///
    /// # Errors
    /// When there is none of this name and these types.
    pub fn key_value_store<SK: 'static, SV: 'static>(
        &mut self,
        name: &str,
    ) -> Result<KeyValueStore<'_, SK, SV>, BoxError> {
        self.state.connected(self.node, name)?.key_value()
    }

    /// A versioned key-value store that is connected with the processor.
    ///
    /// # Errors
    /// When there is none of this name and these types.
    pub fn versioned_store<SK: 'static, SV: 'static>(
        &mut self,
        name: &str,
    ) -> Result<VersionedStore<'_, SK, SV>, BoxError> {
        self.state.connected(self.node, name)?.versioned()
    }

    /// A window store that is connected with the processor.
    ///
    /// # Errors
    /// When there is none of this name and these types.
    pub fn window_store<SK: 'static, SV: 'static>(&mut self, name: &str) -> Result<WindowStore<'_, SK, SV>, BoxError> {
        self.state.connected(self.node, name)?.window()
    }

    /// A session store that is connected with the processor.
    ///
    /// # Errors
    /// When there is none of this name and these types.
    pub fn session_store<SK: 'static, SV: 'static>(
        &mut self,
        name: &str,
    ) -> Result<SessionStore<'_, SK, SV>, BoxError> {
        self.state.connected(self.node, name)?.session()
    }
}

/// The context of a [`FixedKeyProcessor`].
#[derive(Debug)]
pub struct FixedKeyContext<'a, K, V>(Context<'a, K, V>);

impl<'a, K: 'static, V: 'static> FixedKeyContext<'a, K, V> {
    /// Hands a record to all successors, one after another.
    ///
    /// # Errors
    /// When a successor failed and the task has to fail. Return the error.
    pub fn forward(&mut self, record: FixedKeyRecord<'_, K, V>) -> Result<(), BoxError> {
        self.0.forward(record.0)
    }

    /// Everything else: stores, time, where the record came from.
    pub fn context(&mut self) -> &mut Context<'a, K, V> {
        &mut self.0
    }
}

/// A record whose key cannot be changed.
#[derive(Debug)]
pub struct FixedKeyRecord<'a, K, V>(Record<'a, K, V>);

impl<K, V> Clone for FixedKeyRecord<'_, K, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K, V> Copy for FixedKeyRecord<'_, K, V> {}

impl<'a, K, V> FixedKeyRecord<'a, K, V> {
    /// Key.
    #[must_use]
    pub fn key(&self) -> Option<&'a K> {
        self.0.key
    }

    /// Value.
    #[must_use]
    pub fn value(&self) -> Option<&'a V> {
        self.0.value
    }

    /// Milliseconds since the Unix epoch.
    #[must_use]
    pub fn timestamp_ms(&self) -> i64 {
        self.0.timestamp_ms
    }

    /// Headers in order.
    #[must_use]
    pub fn headers(&self) -> &'a [Header] {
        self.0.headers
    }

    /// The same record with another value.
    #[must_use]
    pub fn with_value<'b, V2>(self, value: Option<&'b V2>) -> FixedKeyRecord<'b, K, V2>
    where
        'a: 'b,
    {
        FixedKeyRecord(self.0.with_value(value))
    }

    /// The same record with another timestamp.
    #[must_use]
    pub fn with_timestamp(self, timestamp_ms: i64) -> Self {
        Self(self.0.with_timestamp(timestamp_ms))
    }

    /// The same record with other headers.
    #[must_use]
    pub fn with_headers(self, headers: &'a [Header]) -> Self {
        Self(self.0.with_headers(headers))
    }
}

/// A processor whose types are erased.
pub(crate) trait AnyProcessor: Send {
    fn init(&mut self, _state: &mut TaskState, _node: usize) -> Result<(), BoxError> {
        Ok(())
    }

    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError>;

    fn punctuate(&mut self, _state: &mut TaskState, _node: usize, _due: Punctuation) -> Result<(), BoxError> {
        Ok(())
    }

    /// Emits one batch of the results that a watermark makes due. Returns the watermark up to which all are emitted.
    fn advance(&mut self, _state: &mut TaskState, _node: usize, watermark_ms: i64) -> Result<i64, BoxError> {
        Ok(watermark_ms)
    }

    /// How far the timestamps of its results can trail its watermark because it holds them back.
    fn delay_ms(&self) -> i64 {
        0
    }

    /// The store whose updates may wait for the next commit, because [`emit`](Self::emit) hands them on.
    fn cached_store(&self) -> Option<&str> {
        None
    }

    /// Hands on an update that the cache of the store has kept.
    fn emit(&mut self, _state: &mut TaskState, _node: usize, _update: &Update) -> Result<(), BoxError> {
        Ok(())
    }

    fn close(&mut self) {}
}

/// Makes the processor of each task.
pub(crate) type ProcessorSupplier = std::sync::Arc<dyn Fn() -> Box<dyn AnyProcessor> + Send + Sync>;

/// A [`Processor`] with its types.
pub(crate) struct Typed<P, KIn, VIn, KOut, VOut>(P, PhantomData<fn(KIn, VIn, KOut, VOut)>);

impl<P, KIn, VIn, KOut, VOut> Typed<P, KIn, VIn, KOut, VOut> {
    pub(crate) fn new(processor: P) -> Self {
        Self(processor, PhantomData)
    }
}

impl<P, KIn, VIn, KOut, VOut> AnyProcessor for Typed<P, KIn, VIn, KOut, VOut>
where
    P: Processor<KIn, VIn, KOut, VOut>,
    KIn: 'static,
    VIn: 'static,
    KOut: 'static,
    VOut: 'static,
{
    fn init(&mut self, state: &mut TaskState, node: usize) -> Result<(), BoxError> {
        self.0.init(&mut Context::new(state, node))
    }

    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        self.0.process(&mut Context::new(state, node), record.typed()?)
    }

    fn punctuate(&mut self, state: &mut TaskState, node: usize, due: Punctuation) -> Result<(), BoxError> {
        self.0.punctuate(&mut Context::new(state, node), due)
    }

    fn close(&mut self) {
        self.0.close();
    }
}

/// A [`FixedKeyProcessor`] as a [`Processor`].
pub(crate) struct FixedKey<P>(pub(crate) P);

impl<P: FixedKeyProcessor<K, VIn, VOut>, K: 'static, VIn, VOut: 'static> Processor<K, VIn, K, VOut> for FixedKey<P> {
    fn init(&mut self, context: &mut Context<'_, K, VOut>) -> Result<(), BoxError> {
        self.0.init(&mut FixedKeyContext(Context::new(context.state, context.node)))
    }

    fn process(&mut self, context: &mut Context<'_, K, VOut>, record: Record<'_, K, VIn>) -> Result<(), BoxError> {
        self.0.process(&mut FixedKeyContext(Context::new(context.state, context.node)), FixedKeyRecord(record))
    }

    fn punctuate(&mut self, context: &mut Context<'_, K, VOut>, due: Punctuation) -> Result<(), BoxError> {
        self.0.punctuate(&mut FixedKeyContext(Context::new(context.state, context.node)), due)
    }

    fn close(&mut self) {
        self.0.close();
    }
}

/// A function as a processor without state.
pub(crate) struct Each<F>(pub(crate) std::sync::Arc<F>);

impl<F> AnyProcessor for Each<F>
where
    F: Fn(&mut TaskState, usize, AnyRecord<'_>) -> Result<(), BoxError> + Send + Sync,
{
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        (self.0)(state, node, record)
    }
}

/// The supplier of a function without state.
pub(crate) fn each<F>(function: F) -> ProcessorSupplier
where
    F: Fn(&mut TaskState, usize, AnyRecord<'_>) -> Result<(), BoxError> + Send + Sync + 'static,
{
    let function = std::sync::Arc::new(function);
    std::sync::Arc::new(move || Box::new(Each(function.clone())))
}

//! [`View`]: the rows of a query's table, as pull queries read them from a store of the query.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_streams::{BoxError, CloseTimes, StateStore, Window, Windowed};

use super::row::{Key, Row};
use crate::value::Value;

/// The timestamp of a row whose `ROWTIME` is null.
pub(super) const NO_TIME: i64 = i64::MIN;

/// A row of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct ViewRow {
    /// A value for each column of the key.
    pub key: Key,
    /// The window of the key.
    pub window: Option<Window>,
    /// A value for each column of the value.
    pub row: Row,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
}

/// What a step after the store makes of a row.
type Change = Arc<dyn Fn(Row, Option<Window>) -> Option<Row> + Send + Sync>;

/// The form of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    KeyValue,
    /// As [`Self::KeyValue`], but its keys have windows.
    WindowedKeys,
    /// Windows of a size in milliseconds.
    Windows(i64),
    Sessions,
}

/// The rows of a query's table, as pull queries read them from a store of the query.
#[derive(Clone)]
pub struct View {
    store: Arc<str>,
    form: Form,
    changes: Vec<Change>,
    /// The position of `ROWTIME` in the stored rows, if they have it. Their columns end there.
    row_time_at: Option<usize>,
    /// How long the store retains windows.
    pub(crate) retention: Option<Duration>,
    /// Whether the store can have rows that the query has not written to its topic.
    pub(crate) withholds_rows: bool,
    /// Whether the topic has only closed windows (`EMIT FINAL`). The store also has the open ones.
    pub(crate) is_final: bool,
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("View").field("store", &self.store).field("form", &self.form).finish_non_exhaustive()
    }
}

impl View {
    pub(super) fn new(store: impl Into<Arc<str>>, form: Form) -> Self {
        Self {
            store: store.into(),
            form,
            changes: Vec::new(),
            row_time_at: None,
            retention: None,
            withholds_rows: false,
            is_final: false,
        }
    }

    pub(super) fn with_row_time_at(self, position: usize) -> Self {
        Self { row_time_at: Some(position), ..self }
    }

    /// The rows after another step.
    pub(super) fn then(&self, change: impl Fn(Row, Option<Window>) -> Option<Row> + Send + Sync + 'static) -> Self {
        let mut view = self.clone();
        view.changes.push(Arc::new(change));
        view
    }

    /// The store that has the rows.
    #[must_use]
    pub fn store(&self) -> &str {
        &self.store
    }

    /// Whether `EMIT FINAL` has emitted a row of the store. `None` if the query no longer knows.
    pub(crate) fn is_emitted(&self, row: &ViewRow, times: CloseTimes) -> Option<bool> {
        let Some(window) = row.window else { return Some(true) };
        // A session includes its end, and a time window does not.
        let (last_ms, stored_ms) = match self.form {
            Form::Sessions => (window.end_ms, window.end_ms),
            _ => (window.end_ms.saturating_sub(1), window.start_ms),
        };
        let is_emitted = times.emitted_ms > Some(last_ms);
        (is_emitted || times.uncertain_ms < Some(stored_ms)).then_some(is_emitted)
    }

    /// Reads the rows of some keys, or all rows. `keep` is called with each until it returns false.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn read(
        &self,
        store: &StateStore,
        keys: Option<&[Key]>,
        mut keep: impl FnMut(ViewRow) -> bool,
    ) -> Result<(), BoxError> {
        let mut take = |key: Key, window: Option<Window>, mut row: Row, mut timestamp_ms: i64| {
            if let Some(position) = self.row_time_at {
                timestamp_ms = if let Some(Value::Bigint(time)) = row.get(position) { *time } else { NO_TIME };
                row.truncate(position);
            }
            let row = self.changes.iter().try_fold(row, |row, change| change(row, window));
            row.is_none_or(|row| keep(ViewRow { key, window, row, timestamp_ms }))
        };
        match (self.form, keys) {
            (Form::KeyValue, Some(keys)) => {
                let store = store.key_value::<Key, Row>()?;
                for key in keys {
                    if let Some(found) = store.get_with_timestamp(key)?
                        && !take(key.clone(), None, found.value, found.timestamp_ms)
                    {
                        return Ok(());
                    }
                }
            }
            (Form::KeyValue, None) => {
                for entry in store.key_value::<Key, Row>()?.all()? {
                    let (key, found) = entry?;
                    if !take(key, None, found.value, found.timestamp_ms) {
                        return Ok(());
                    }
                }
            }
            (Form::WindowedKeys, keys) => {
                for entry in store.key_value::<Windowed<Key>, Row>()?.all()? {
                    let (Windowed { key, window }, found) = entry?;
                    let is_wanted = keys.is_none_or(|keys| keys.contains(&key));
                    if is_wanted && !take(key, Some(window), found.value, found.timestamp_ms) {
                        return Ok(());
                    }
                }
            }
            (Form::Windows(size_ms), Some(keys)) => {
                let store = store.window::<Key, Row>()?;
                for key in keys {
                    for entry in store.fetch_range(key, 0, i64::MAX)? {
                        let (start_ms, found) = entry?;
                        let window = Window::of_size(start_ms, size_ms);
                        if !take(key.clone(), Some(window), found.value, found.timestamp_ms) {
                            return Ok(());
                        }
                    }
                }
            }
            (Form::Windows(_), None) => {
                for entry in store.window::<Key, Row>()?.all() {
                    let (Windowed { key, window }, found) = entry?;
                    if !take(key, Some(window), found.value, found.timestamp_ms) {
                        return Ok(());
                    }
                }
            }
            (Form::Sessions, keys) => {
                let store = store.session::<Key, Row>()?;
                let sessions = match keys {
                    Some(keys) => keys.iter().map(|key| store.fetch(key)).collect::<Result<Vec<_>, _>>()?,
                    None => vec![store.all()],
                };
                for entry in sessions.into_iter().flatten() {
                    let (Windowed { key, window }, row) = entry?;
                    if !take(key, Some(window), row, window.end_ms) {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }
}

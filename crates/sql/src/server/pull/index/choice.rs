//! Chooses the index for a query.

use super::registry::{IndexKey, Progress, fields_of, unique_columns};
use crate::catalog::Source;
use crate::relational::{Reading, VIEW_KEY};
use crate::server::engine::Engine;
use crate::server::metastore::Metastore;
use crate::server::pull::keys::indexed_values;
use crate::topology::Key;
use crate::types::Field;

/// More keys than this are looked up by a scan.
const MAX_KEYS: usize = 10_000;

/// An index, with what a query knows about its first columns.
pub(super) struct Choice<T> {
    pub(super) key: IndexKey,
    /// `None` for the index that every view has on its unique columns.
    name: Option<String>,
    /// The number of these columns.
    length: usize,
    pub(super) values: T,
}

/// The index whose first columns have the most known values, unless those of a unique one are all known.
pub(super) fn choose<T>(
    state: &Metastore,
    view: &Source,
    reading: &Reading,
    values_of: impl Fn(&[&Field]) -> Option<T>,
) -> Option<Choice<T>> {
    let (query, fields) = (state.view_query(&view.name)?, fields_of(view));
    let field = |name: &String| fields.iter().find(|field| field.name == *name);
    reading.fields.iter().all(|name| field(name).is_some()).then_some(())?;
    let declared = state.catalog.indexes_of(&view.name).map(|index| (Some(index.name.clone()), index.columns.clone()));
    let all = [(None, vec![VIEW_KEY.to_owned()]), (None, unique_columns(query, view))].into_iter().chain(declared);
    let usable = all.filter_map(|(name, columns)| {
        let indexed = columns.iter().map(field).collect::<Option<Vec<_>>>()?;
        let (length, values) =
            (1..=indexed.len()).rev().find_map(|length| Some((length, values_of(&indexed[..length])?)))?;
        Some(Choice { key: (query.plan.id.clone(), columns), name, length, values })
    });
    usable.max_by_key(|choice| (choice.name.is_none() && choice.length == choice.key.1.len(), choice.length))
}

impl Engine {
    /// The index for the condition of a query. `view` has the types of standard SQL.
    pub(super) fn choose_index(&self, view: &Source, reading: &Reading) -> Option<Choice<Vec<Key>>> {
        let filter = reading.filter.as_ref()?;
        let values =
            |columns: &[&Field]| indexed_values(filter, columns, &self.functions).filter(|all| all.len() <= MAX_KEYS);
        choose(&self.journal.state(), view, reading, values)
    }

    /// The line of `EXPLAIN` for an input that is read through an index.
    pub(in crate::server::pull) fn explain_lookup(&self, view: &Source, reading: &Reading) -> Option<String> {
        let Choice { key, name, length, .. } = self.choose_index(view, reading)?;
        let index = name.map_or_else(|| "its unique columns".to_owned(), |name| format!("the index {name}"));
        let state = match self.indexes.get(&key).map(|index| index.progress.borrow().clone()) {
            Some(Progress::At(_)) => String::new(),
            Some(Progress::Failed(cause)) => {
                format!("\n  the view is scanned instead, because the index has failed: {cause}")
            }
            None => "\n  this server builds the index at its first use".to_owned(),
        };
        Some(format!("Lookup in {} by {}, using {index}{state}\n", view.name, key.1[..length].join(", ")))
    }
}

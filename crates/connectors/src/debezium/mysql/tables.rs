//! [`Tables`]: the tables of a server at a place in its binary log. Statements of the log change them.

mod alter;

use std::collections::BTreeMap;

use super::super::names::TableId;
use super::ddl::{Alteration, Ddl, has_charset, of_bytes};
use super::defaults::DefaultValue;
use super::kind::{options, quoted_option};

/// A column as the server declares it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Column {
    pub(super) name: String,
    /// The type as `information_schema` has it, such as `int(10) unsigned`.
    pub(super) kind: String,
    /// The character set of text.
    pub(super) charset: Option<String>,
    pub(super) is_required: bool,
    /// Whether the server numbers the rows in it.
    pub(super) is_numbered: bool,
    pub(super) default: Option<DefaultValue>,
}

impl Column {
    pub(super) fn is_named(&self, name: &str) -> bool {
        same(&self.name, name)
    }

    /// Gives text without a character set that of its table.
    pub(super) fn complete(&mut self, charset: &str) {
        if !has_charset(&self.kind) {
            self.charset = None;
            return;
        }
        if self.charset.get_or_insert_with(|| charset.to_owned()) == "binary" {
            self.kind = of_bytes(&self.kind);
        } else if let Some(options) = self.options() {
            // The server removes trailing spaces from options.
            self.set_options(options.iter().map(|option| option.trim_end_matches(' ')));
        }
    }

    /// The options of an `ENUM` or `SET`.
    pub(super) fn options(&self) -> Option<Vec<String>> {
        self.kind.strip_prefix("enum(").or(self.kind.strip_prefix("set(")).map(options)
    }

    pub(super) fn set_options<'o>(&mut self, options: impl Iterator<Item = &'o str>) {
        let base = self.kind.split('(').next().unwrap_or_default();
        self.kind = format!("{base}({})", options.map(quoted_option).collect::<Vec<_>>().join(","));
    }

    /// Whether options may have lost characters: `information_schema` shows those beyond U+FFFF as `?`.
    pub(super) fn has_doubtful_options(&self) -> bool {
        let is_wide = matches!(self.charset.as_deref(), Some("utf8mb4" | "utf16" | "utf16le" | "utf32" | "gb18030"));
        is_wide && self.kind.contains('?')
    }
}

/// Whether the server takes two names of columns or keys for the same.
fn same(one: &str, other: &str) -> bool {
    one == other || one.to_lowercase() == other.to_lowercase()
}

/// A primary key or a unique index.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Key {
    pub(super) name: String,
    /// None if it is made of expressions.
    pub(super) columns: Vec<String>,
}

impl Key {
    /// The name of the primary key.
    pub(super) const PRIMARY: &'static str = "PRIMARY";
}

/// The columns and keys of a table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Layout {
    /// The character set of columns that name none.
    pub(super) charset: Option<String>,
    pub(super) columns: Vec<Column>,
    /// The primary key is the first.
    pub(super) keys: Vec<Key>,
    /// Whether MariaDB keeps earlier rows, too (`WITH SYSTEM VERSIONING`), with two columns at the end of rows in the
    /// log that nobody has declared: since when, and until when a row is valid.
    pub(super) is_versioned: bool,
    /// The comment of a table of MariaDB. Debezium's records for MySQL have none.
    pub(super) comment: Option<String>,
}

impl Layout {
    /// The columns that tell rows apart: of the first key that has no column which may be null.
    pub(super) fn key(&self) -> Vec<String> {
        let is_required = |name: &String| self.columns.iter().any(|column| column.is_required && column.name == *name);
        let key = self.keys.iter().find(|key| !key.columns.is_empty() && key.columns.iter().all(is_required));
        key.map(|key| key.columns.clone()).unwrap_or_default()
    }

    /// Adds a key. The server names one without a name after its first column.
    pub(super) fn add_key(&mut self, mut key: Key) {
        for name in &mut key.columns {
            if let Some(column) = self.columns.iter().find(|column| column.is_named(name)) {
                name.clone_from(&column.name);
            }
        }
        if key.name == Key::PRIMARY {
            let columns = self.columns.iter_mut().filter(|column| key.columns.contains(&column.name));
            columns.for_each(|column| column.is_required = true);
            self.keys.insert(0, key);
            return;
        }
        if key.name.is_empty() {
            let first = key.columns.first().cloned().unwrap_or_default();
            let has = |name: &str| self.keys.iter().any(|key| same(&key.name, name));
            let numbered = (2_u32..).map(|number| format!("{first}_{number}"));
            key.name = std::iter::once(first.clone()).chain(numbered).find(|name| !has(name)).unwrap_or_default();
        }
        self.keys.push(key);
    }
}

/// What has become of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    Created(TableId),
    Altered(TableId),
    /// Old and new name.
    Renamed(TableId, TableId),
    Dropped(TableId),
    /// Nobody knows its columns any more.
    Lost(TableId),
}

impl Change {
    pub(super) fn table(&self) -> &TableId {
        let (Self::Created(id) | Self::Altered(id) | Self::Renamed(_, id) | Self::Dropped(id) | Self::Lost(id)) = self;
        id
    }
}

/// The tables of a server at a place in its binary log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Tables {
    layouts: BTreeMap<TableId, Layout>,
    /// The character sets of databases.
    charsets: BTreeMap<String, String>,
    /// That of new databases.
    server_charset: String,
}

impl Tables {
    /// No tables of a server whose databases have a character set by default.
    pub(super) fn new(server_charset: &str) -> Self {
        Self { server_charset: server_charset.to_owned(), ..Self::default() }
    }

    pub(super) fn get(&self, id: &TableId) -> Option<&Layout> {
        self.layouts.get(id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&TableId, &Layout)> {
        self.layouts.iter()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&TableId, &mut Layout)> {
        self.layouts.iter_mut()
    }

    /// The databases with their character sets.
    pub(super) fn databases(&self) -> &BTreeMap<String, String> {
        &self.charsets
    }

    pub(super) fn add_database(&mut self, name: String, charset: String) {
        self.charsets.insert(name, charset);
    }

    pub(super) fn insert(&mut self, id: TableId, layout: Layout) {
        self.layouts.insert(id, layout);
    }

    pub(super) fn remove(&mut self, id: &TableId) {
        self.layouts.remove(id);
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&TableId) -> bool) {
        self.layouts.retain(|id, _| is_kept(id));
    }

    /// The character set of new tables.
    fn charset(&self, database: &str) -> String {
        self.charsets.get(database).unwrap_or(&self.server_charset).clone()
    }

    /// The layout that a table would have after alterations. `None` if it is not as they expect it.
    pub(super) fn after(&self, id: &TableId, alterations: &[Alteration]) -> Option<Layout> {
        let mut layout = self.get(id)?.clone();
        alter::apply(&mut layout, alterations.to_vec(), &self.charset(&id.schema)).map(|_| layout)
    }

    /// Does what a statement has done on the server.
    pub(super) fn apply(&mut self, ddl: Ddl) -> Vec<Change> {
        match ddl {
            Ddl::Create { id, is_if_missing: true, .. } | Ddl::Like { id, is_if_missing: true, .. }
                if self.layouts.contains_key(&id) =>
            {
                Vec::new()
            }
            Ddl::Create { id, mut layout, .. } => {
                layout.charset.take_if(|charset| charset == "default");
                let charset = layout.charset.get_or_insert_with(|| self.charset(&id.schema)).clone();
                layout.columns.iter_mut().for_each(|column| column.complete(&charset));
                self.insert(id.clone(), layout);
                vec![Change::Created(id)]
            }
            Ddl::Like { id, original, .. } => match self.layouts.get(&original).cloned() {
                Some(layout) => {
                    self.insert(id.clone(), layout);
                    vec![Change::Created(id)]
                }
                None => self.lose(id),
            },
            Ddl::Alter { id, alterations } => {
                let charset = self.charset(&id.schema);
                let Some(layout) = self.layouts.get_mut(&id) else { return self.lose(id) };
                match alter::apply(layout, alterations, &charset) {
                    Some(None) => vec![Change::Altered(id)],
                    Some(Some(name)) => self.rename(id, name),
                    None => self.lose(id),
                }
            }
            Ddl::Rename(pairs) => pairs.into_iter().flat_map(|(old, new)| self.rename(old, new)).collect(),
            Ddl::Drop(ids) => {
                let known = ids.into_iter().filter(|id| self.layouts.remove(id).is_some());
                known.map(Change::Dropped).collect()
            }
            Ddl::Database { name, is_if_missing: true, .. } if self.charsets.contains_key(&name) => Vec::new(),
            Ddl::Database { name, charset, .. } => {
                let charset = charset.filter(|charset| charset != "default");
                self.charsets.insert(name, charset.unwrap_or_else(|| self.server_charset.clone()));
                Vec::new()
            }
            Ddl::DropDatabase(name) => {
                self.charsets.remove(&name);
                let ids: Vec<_> = self.layouts.keys().filter(|id| id.schema == name).cloned().collect();
                self.apply(Ddl::Drop(ids))
            }
            Ddl::Odd(Some(id)) => self.lose(id),
            Ddl::Odd(None) => std::mem::take(&mut self.layouts).into_keys().map(Change::Lost).collect(),
            Ddl::Other => Vec::new(),
        }
    }

    fn lose(&mut self, id: TableId) -> Vec<Change> {
        self.layouts.remove(&id);
        vec![Change::Lost(id)]
    }

    fn rename(&mut self, old: TableId, new: TableId) -> Vec<Change> {
        match self.layouts.remove(&old) {
            Some(layout) => {
                self.insert(new.clone(), layout);
                vec![Change::Renamed(old, new)]
            }
            None => self.lose(new),
        }
    }
}

#[cfg(test)]
mod tests;

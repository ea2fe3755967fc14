//! What the snapshots of all databases share: which tables they read, with which queries, and [`Rows`], which finds the
//! markers of records.

use ottla_connect_api::DataError;

use super::names::TableId;
use super::settings::Common;
use super::source::Marker;

/// Whether a snapshot reads a captured table.
pub(crate) fn reads(common: &Common, id: &TableId) -> Result<bool, DataError> {
    Ok(common.snapshot_tables.is_empty() || common.snapshot_tables.matches(&id.to_string())?)
}

/// The query for the rows of a table: that of the configuration, or one for these columns. `quoted` gives a name the
/// form of SQL.
pub(crate) fn select(common: &Common, id: &TableId, columns: &[&str], quoted: impl Fn(&str) -> String) -> String {
    let name = id.to_string();
    if let Some((_, query)) = common.snapshot_selects.iter().find(|(table, _)| *table == name) {
        return query.clone();
    }
    let columns: Vec<String> = columns.iter().map(|column| quoted(column)).collect();
    let columns = if columns.is_empty() { "NULL".to_owned() } else { columns.join(", ") };
    format!("SELECT {columns} FROM {}.{}", quoted(&id.schema), quoted(&id.table))
}

/// A row with the number of its table and its place in the snapshot.
pub(crate) type Marked<R> = (usize, R, Marker);

/// The rows of a snapshot. Each waits until it is known whether others follow.
#[derive(Debug)]
pub(crate) struct Rows<R> {
    /// The last row with the number of its table, and whether it is the first one there.
    last: Option<(usize, R, bool)>,
}

impl<R> Rows<R> {
    pub(crate) fn new() -> Self {
        Self { last: None }
    }

    /// Takes the next row, which the table with this number has. Returns the row before it.
    pub(crate) fn push(&mut self, table: usize, row: R) -> Option<Marked<R>> {
        let is_first = self.last.as_ref().is_none_or(|(last, ..)| *last != table);
        let (before, row, was_first) = self.last.replace((table, row, is_first))?;
        Some((before, row, Marker::of(was_first, before == 0, is_first, false)))
    }

    /// Returns the last row. The tables after it are empty.
    pub(crate) fn end(self) -> Option<Marked<R>> {
        let (table, row, is_first) = self.last?;
        Some((table, row, Marker::of(is_first, table == 0, true, true)))
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Config;

    use super::*;

    #[test]
    fn rows_know_whether_others_follow() {
        let mut rows = Rows::new();
        // The table 1 is empty, and so are those after 2.
        let taken: Vec<_> = [(0, 'a'), (0, 'b'), (0, 'c'), (2, 'd'), (2, 'e')]
            .into_iter()
            .filter_map(|(table, row)| rows.push(table, row))
            .collect();
        let expected = [
            (0, 'a', Marker::First),
            (0, 'b', Marker::Within),
            (0, 'c', Marker::LastInTable),
            (2, 'd', Marker::FirstInTable),
        ];
        assert_eq!(taken, expected);
        assert_eq!(rows.end(), Some((2, 'e', Marker::Last)));
        assert_eq!(Rows::<char>::new().end(), None);
    }

    #[test]
    fn a_configuration_may_have_the_query_of_a_table() {
        let config = Config::from([
            ("topic.prefix", "shop"),
            ("snapshot.select.statement.overrides", "s.a"),
            ("snapshot.select.statement.overrides.s.a", "SELECT 1"),
            ("snapshot.include.collection.list", "s[.]a"),
        ]);
        let common = Common::new(&config, "mysql").unwrap();
        let [a, b] = ["a", "b"].map(|table| TableId { schema: "s".to_owned(), table: table.to_owned() });
        let select = |id| select(&common, id, &["x", "y"], |name| format!("<{name}>"));
        assert_eq!([select(&a), select(&b)], ["SELECT 1", "SELECT <x>, <y> FROM <s>.<b>"]);
        assert!(reads(&common, &a).unwrap() && !reads(&common, &b).unwrap());
    }
}

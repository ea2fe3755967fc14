//! Combines consecutive inserts or upserts into one PostgreSQL statement, because a request costs more than a row.

use super::super::value::Cell;
use super::Write;

/// The rows of a multi-row INSERT. It divides the default batch sizes. A table has at most 1,600 columns, so the
/// statement stays below the limit of 65,535 parameters.
const ROWS: usize = 20;
/// Larger rows are sent separately, so that no message approaches the server's limit.
const MAX_BYTES: usize = 1 << 20;

/// Splits writes, in their order, into those for one statement each: a single one, or [`ROWS`] for [`sql`].
pub(super) fn groups(writes: &[Write]) -> Vec<&[Write]> {
    let mut groups = Vec::new();
    for rows in writes.chunk_by(|one, next| one.sql == next.sql).flat_map(|same| same.chunks(ROWS)) {
        groups.extend(rows.chunks(if can_combine(rows) { ROWS } else { 1 }));
    }
    groups
}

fn can_combine(rows: &[Write]) -> bool {
    // One statement cannot update a row twice. The server detects keys that are equal only in the column's type.
    let is_allowed = |(index, row): (usize, &Write)| match row.multi_row_key {
        Some(0) => true,
        Some(length) => rows.iter().take(index).all(|earlier| earlier.cells.get(..length) != row.cells.get(..length)),
        None => false,
    };
    rows.len() == ROWS
        && rows.iter().enumerate().all(is_allowed)
        && rows.iter().flat_map(|row| &row.cells).map(Cell::size).sum::<usize>() <= MAX_BYTES
}

/// Extends the VALUES list of a single-row INSERT to [`ROWS`] rows.
pub(super) fn sql(single: &str, columns: usize) -> String {
    let row = |index: usize| {
        let places: Vec<String> = (1..=columns).map(|column| format!("${}", index * columns + column)).collect();
        format!("({})", places.join(","))
    };
    let (first, all) = (row(0), (0..ROWS).map(row).collect::<Vec<_>>().join(","));
    // Every second part is a quoted name, which can contain any text.
    let parts = single.split('"').zip([false, true].into_iter().cycle());
    let parts = parts.map(|(part, is_name)| if is_name { part.to_owned() } else { part.replace(&first, &all) });
    parts.collect::<Vec<_>>().join("\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upserts(sql: &str, keys: impl IntoIterator<Item = i64>) -> Vec<Write> {
        let write = |key| Write { sql: sql.into(), cells: vec![Cell::Whole(key), Cell::Null], multi_row_key: Some(1) };
        keys.into_iter().map(write).collect()
    }

    fn sizes(writes: &[Write]) -> Vec<usize> {
        let groups = groups(writes);
        assert_eq!(groups.concat(), writes);
        groups.iter().map(|rows| rows.len()).collect()
    }

    #[test]
    fn only_consecutive_rows_of_one_statement_are_combined() {
        let writes = [upserts("a", 0..42), upserts("b", 0..1), upserts("a", 42..62)].concat();
        assert_eq!(sizes(&writes), [20, 20, 1, 1, 1, 20]);
    }

    #[test]
    fn a_key_occurs_once_in_an_upsert() {
        assert_eq!(sizes(&upserts("a", (0..20).chain(0..20))), [20, 20]);
        let mut writes = upserts("a", (0..19).chain([0]));
        assert_eq!(sizes(&writes), [1; 20]);
        for write in &mut writes {
            write.multi_row_key = Some(0);
        }
        assert_eq!(sizes(&writes), [20]);
    }

    #[test]
    fn large_and_unmarked_rows_are_not_combined() {
        let mut writes = upserts("a", 0..40);
        writes[3].cells[1] = Cell::Array(vec![Cell::Text("x".repeat(MAX_BYTES))]);
        writes[39].multi_row_key = None;
        assert_eq!(sizes(&writes), [1; 40]);
    }

    #[test]
    fn parameters_are_numbered_by_row_and_names_are_unchanged() {
        let text = sql(r#"INSERT INTO "t" ("id","""($1,$2)") VALUES ($1,$2) ON CONFLICT ("id") DO NOTHING"#, 2);
        assert!(text.starts_with(r#"INSERT INTO "t" ("id","""($1,$2)") VALUES ($1,$2),($3,$4),"#), "{text}");
        assert!(text.ends_with(r#",($37,$38),($39,$40) ON CONFLICT ("id") DO NOTHING"#), "{text}");
    }
}

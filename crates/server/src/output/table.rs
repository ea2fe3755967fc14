//! Tables with a bold header, two spaces between columns, and numbers aligned to the right.

use super::visible;

/// A table with an optional title.
#[derive(Debug, Default)]
pub(crate) struct Table {
    title: Option<String>,
    head: Vec<String>,
    rows: Vec<Vec<String>>,
}

/// A client's text on one line and from left to right, so that it cannot look like another row or column.
pub(crate) fn one_line(text: &str) -> String {
    let changes_direction = |c| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let text = visible(text).replace('\n', "␊").replace('\t', "␉").replace(changes_direction, "\u{fffd}");
    if text.is_empty() { "-".to_owned() } else { text }
}

impl Table {
    /// An empty table with these columns.
    pub(crate) fn new(head: &[&'static str]) -> Self {
        Self::with_columns(head.iter().map(|name| (*name).to_owned()).collect())
    }

    /// An empty table whose columns are known only now.
    pub(crate) fn with_columns(head: Vec<String>) -> Self {
        Self { title: None, head, rows: Vec::new() }
    }

    /// Sets the title.
    pub(crate) fn titled(mut self, title: impl Into<String>) -> Self {
        self.title = Some(title.into());
        self
    }

    /// Adds a row. Names and texts of a cluster come from its users, and must not control the terminal.
    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().map(|cell| visible(&cell)).collect());
    }

    /// Formats the table, with a bold header if `colours`.
    pub(crate) fn render(&self, colours: bool) -> String {
        let (bold, plain) = if colours { ("\x1b[1m", "\x1b[0m") } else { ("", "") };
        let mut text = String::new();
        if let Some(title) = &self.title {
            text.push_str(&format!("{bold}{title}{plain}\n"));
        }
        if self.head.is_empty() {
            return text;
        }
        let columns: Vec<Column> = (0..self.head.len()).map(|i| self.column(i)).collect();
        text.push_str(&format!("{bold}{}{plain}\n", line(&self.head, &columns)));
        for row in &self.rows {
            text.push_str(&line(row, &columns));
            text.push('\n');
        }
        text
    }

    fn column(&self, at: usize) -> Column {
        let cells = || self.rows.iter().filter_map(|r| r.get(at));
        let head = self.head.get(at).map_or(0, String::len);
        let number = |cell: &String| cell == "-" || is_number(cell);
        Column {
            width: cells().map(|c| c.chars().count()).max().unwrap_or(0).max(head),
            right: self.rows.iter().any(|r| r.get(at).is_some_and(|c| c != "-")) && cells().all(number),
        }
    }
}

/// Whether a cell is a number or a size, such as `12.3 MiB`.
fn is_number(cell: &str) -> bool {
    let (number, unit) = cell.split_once(' ').unwrap_or((cell, "B"));
    number.trim_start_matches(['≤', '≥']).parse::<f64>().is_ok()
        && matches!(unit, "B" | "KiB" | "MiB" | "GiB" | "TiB" | "PiB")
}

struct Column {
    width: usize,
    right: bool,
}

fn line(cells: &[String], columns: &[Column]) -> String {
    let padded = cells.iter().zip(columns).map(|(cell, column)| match column.right {
        true => format!("{cell:>width$}", width = column.width),
        false => format!("{cell:<width$}", width = column.width),
    });
    padded.collect::<Vec<_>>().join("  ").trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::Table;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell_and_numbers_stand_to_the_right() {
        let mut table = Table::new(&["TOPIC", "LAG", "MEMBER"]).titled("group g");
        table.row(["orders".into(), "7".into(), "a".into()]);
        table.row(["o".into(), "12345".into(), "-".into()]);
        assert_eq!(table.render(false), "group g\nTOPIC     LAG  MEMBER\norders      7  a\no       12345  -\n");
        assert!(table.render(true).starts_with("\x1b[1mgroup g\x1b[0m\n"));
        table.row(["\x1b[2J".into(), "1".into(), "b".into()]);
        assert!(table.render(false).ends_with("\n␛[2J        1  b\n"));
    }
}

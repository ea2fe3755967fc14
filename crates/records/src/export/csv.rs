//! Writes rows as CSV whose text no spreadsheet reads as a formula.

use ottla_env::diagnostic::Diagnostic;

use crate::tree::Tree;

/// Appends one line of CSV. Text is quoted and never read as a formula, null is empty, and arrays and objects are JSON.
/// Returns the number of cells that got an apostrophe.
pub fn write_csv_row(cells: &[Tree], out: &mut String) -> usize {
    let mut formulas = 0;
    for (index, cell) in cells.iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        match cell {
            // Readers skip an empty line.
            Tree::Null if cells.len() == 1 => out.push_str("\"\""),
            Tree::Null | Tree::Bool(_) | Tree::Number(_) => out.push_str(cell.scalar().unwrap_or_default()),
            Tree::Text(text) => formulas += usize::from(write_quoted(text, out)),
            Tree::List(_) | Tree::Object(_) => formulas += usize::from(write_quoted(&cell.to_string(), out)),
        }
    }
    out.push_str("\r\n");
    formulas
}

/// Returns whether it has added an apostrophe.
fn write_quoted(text: &str, out: &mut String) -> bool {
    fn push(part: &str, out: &mut String) {
        if part.contains('"') { out.push_str(&part.replace('"', "\"\"")) } else { out.push_str(part) }
    }
    let mut last = None;
    out.push('"');
    for start in formula_starts(text) {
        push(&text[last.replace(start).unwrap_or(0)..start], out);
        out.push('\'');
    }
    push(&text[last.unwrap_or(0)..], out);
    out.push('"');
    last.is_some()
}

/// Where a spreadsheet could find a formula. One that expects another delimiter ignores the quotes around the text,
/// and starts a cell after each semicolon, tab and line break.
fn formula_starts(text: &str) -> impl Iterator<Item = usize> {
    let mut next = 0;
    text.as_bytes().split(|byte| matches!(byte, b';' | b'\t' | b'\r' | b'\n')).filter_map(move |bytes| {
        let (start, part) = (next, &text[next..next + bytes.len()]);
        next += part.len() + 1;
        let content = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
        let is_formula = content.starts_with(['=', '+', '-', '@', '|', '%', '＝', '＋', '－', '＠']);
        let is_plain = |rest: &str| rest.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        let is_negative_number = part.strip_prefix('-').is_some_and(is_plain) && part.parse::<f64>().is_ok();
        // A lone sign, as for a missing value, has no operand.
        (is_formula && !matches!(text, "-" | "+") && (start > 0 || !is_negative_number)).then_some(start)
    })
}

/// Removes the apostrophes that [`write_csv_row`] puts before formulas.
pub(crate) fn without_guards(text: &str) -> String {
    let is_formula = |rest: &&str| rest.starts_with(['-', '+']) || formula_starts(rest).next() == Some(0);
    text.split_inclusive([';', '\t', '\r', '\n'])
        .map(|part| part.strip_prefix('\'').filter(is_formula).unwrap_or(part))
        .collect()
}

/// The warning for a sum of the results of [`write_csv_row`].
#[must_use]
pub fn formula_warning(count: usize) -> Option<Diagnostic> {
    (count > 0).then(|| {
        let message = format!("an apostrophe was added to {count} of the cells to prevent formulas");
        Diagnostic::warning("formula_escaped", "", message)
            .with_remedy("-o parquet keeps text unchanged")
            .with_count(count as u64)
    })
}

//! Finds the columns that an SQL expression depends on.

use std::collections::BTreeSet;

use super::client::quoted;
use super::column::split;

/// The prefixes of functions that ignore fractional seconds, so that dropping them does not change a key.
const WHOLE_SECONDS: &str = "toDate( toDate32( toDateTime( toUnixTimestamp( toYYYY toYear toMonth toMonday toHour \
    toStartOfYear toStartOfQuarter toStartOfMonth toStartOfWeek toStartOfDay toStartOfHour toStartOfFifteenMinutes \
    toStartOfTenMinutes toStartOfFiveMinute toStartOfMinute toStartOfSecond toStartOfInterval toRelative timeSlot(";

/// The columns that a key depends on, directly or through the expressions of other columns.
/// Omits those whose fractional seconds it ignores.
pub(super) fn key_columns<'c>(key: &'c str, columns: &[[&'c str; 4]]) -> BTreeSet<&'c str> {
    let mut found = BTreeSet::new();
    let mut expressions: Vec<&str> = split(key, ',').collect();
    while let Some(expression) = expressions.pop() {
        if expression.ends_with(')') && WHOLE_SECONDS.split(' ').any(|prefix| expression.starts_with(prefix)) {
            continue;
        }
        for &[name, _, _, default] in columns {
            if mentions(expression, name) && found.insert(name) {
                expressions.push(default);
            }
        }
    }
    found
}

/// The columns that an expression uses, directly or through the expressions of other columns.
pub(super) fn used_columns<'c>(expression: &'c str, columns: &[[&'c str; 4]]) -> BTreeSet<&'c str> {
    let (mut found, mut expressions) = (BTreeSet::new(), vec![expression]);
    while let Some(expression) = expressions.pop() {
        let used = columns.iter().filter(|[name, ..]| mentions(expression, name) && found.insert(*name));
        expressions.extend(used.map(|[.., default]| *default));
    }
    found
}

fn mentions(expression: &str, column: &str) -> bool {
    expression == column
        || expression.contains(column) && without_quotes(expression).split(ends_word).any(|word| word == column)
        || expression.contains(&quoted(column))
}

fn ends_word(letter: char) -> bool {
    !letter.is_alphanumeric() && letter != '_'
}

/// Omits string literals and quoted names.
fn without_quotes(expression: &str) -> String {
    let (mut text, mut quote, mut is_escaped) = (String::new(), None, false);
    for letter in expression.chars() {
        match (quote, letter) {
            _ if is_escaped => is_escaped = false,
            (Some(_), '\\') => is_escaped = true,
            (Some(_), _) => quote = quote.filter(|open| *open != letter),
            (None, '\'' | '`') => quote = Some(letter),
            (None, _) => text.push(letter),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_depends_on_the_columns_of_its_expressions() {
        let columns = [("at", ""), ("at 2", ""), ("hash", "cityHash64(at)"), ("day", "toDate(at)")];
        let columns = columns.map(|(name, default)| [name, "", "", default]);
        for (key, expected) in [
            ("", ""),
            ("toDate(at), at", "at"),
            ("toStartOfHour(at, 'UTC'), `at 2`", "at 2"),
            ("hash", "at,hash"),
            ("day", "day"),
        ] {
            assert_eq!(Vec::from_iter(key_columns(key, &columns)).join(","), expected, "{key}");
        }
    }
}

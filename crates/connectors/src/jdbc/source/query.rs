//! How the condition and the order for new rows are combined with `query` and `query.suffix`.

use super::super::dialect::Dialect;
use super::tokens::Tokens;

const SET_OPERATORS: [&str; 4] = ["UNION", "INTERSECT", "EXCEPT", "MINUS SELECT"];
const LIMITS: [&str; 4] = ["LIMIT", "OFFSET", "FETCH FIRST", "FETCH NEXT"];
const LOCKS: [&str; 5] = ["FOR UPDATE", "FOR SHARE", "FOR NO KEY", "FOR KEY SHARE", "LOCK IN"];
const OTHER_CLAUSES: [&str; 4] = ["GROUP BY", "HAVING", "WINDOW", "ORDER BY"];

/// A query up to the place of the condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Form {
    pub(super) prefix: String,
    /// Whether the query is a subquery, so that the condition refers to the names in its result.
    pub(super) is_subquery: bool,
}

/// The query and the suffix as they are, for the mode `bulk`.
pub(super) fn whole(query: &str, suffix: &str, dialect: Dialect) -> String {
    let [query, suffix] = [query, suffix].map(|sql| Tokens::new(sql, dialect));
    format!("{} {}", query.before(query.len()), suffix.before(suffix.len()))
}

/// The forms of a query, in order of preference. `columns` are the names of the columns of the position.
///
/// The database may reject one form: MySQL allows no duplicate names in a subquery, and a name can be ambiguous in the
/// WHERE clause of a join.
pub(super) fn forms(query: &str, columns: &[&str], dialect: Dialect) -> Vec<Form> {
    let tokens = Tokens::new(query, dialect);
    let (end, text) = (tokens.len(), tokens.before(tokens.len()));
    let subquery = Form { prefix: format!("SELECT * FROM ({text}) ottla_query WHERE"), is_subquery: true };
    if tokens.find(0, &SET_OPERATORS).is_some() {
        return vec![subquery];
    }
    let from = (1..end).find(|index| tokens.has(*index, "FROM") && !tokens.has(index - 1, "DISTINCT")).unwrap_or(end);
    let prefix = match tokens.find(from, &["WHERE"]) {
        Some(own) => format!("{}WHERE ({}) AND", tokens.before(own), tokens.text(own + 1..end)),
        None => format!("{text} WHERE"),
    };
    let extended = Form { prefix, is_subquery: false };
    let has_later_clause = tokens.find(from, &[&LIMITS[..], &LOCKS, &OTHER_CLAUSES].concat()).is_some();
    if has_later_clause || columns.iter().any(|column| is_alias(&tokens, from, column)) {
        vec![subquery, extended]
    } else {
        vec![extended, subquery]
    }
}

/// Whether the select list gives this name to an expression or another column. A WHERE clause does not see that value.
fn is_alias(tokens: &Tokens, from: usize, column: &str) -> bool {
    let is_name = |index| tokens.get(index).trim_matches(['"', '`', '\'', '[', ']']).eq_ignore_ascii_case(column);
    let begins_item = |index| [",", "SELECT", "DISTINCT", "ALL"].iter().any(|word| tokens.has(index, word));
    // Whether the tokens up to this one are only the name, with or without its table.
    let is_column = |mut index: usize| {
        let is_same = is_name(index);
        while index >= 2 && tokens.get(index - 1) == "." {
            index -= 2;
        }
        is_same && index > 0 && begins_item(index - 1)
    };
    let mut last_tokens = (2..from).filter(|index| index + 1 == from || tokens.get(index + 1) == ",");
    // A qualified name in the properties refers to the column of a table.
    !column.contains('.')
        && last_tokens
            .any(|last| is_name(last) && !is_column(last) && !(tokens.has(last - 1, "AS") && is_column(last - 2)))
}

/// The parts of `query.suffix`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Suffix {
    /// Follows the ORDER BY clause for the position.
    pub(super) order: String,
    /// If the suffix limits the rows, a clause whose result ends with the last row within that limit.
    pub(super) last_row: Option<String>,
    pub(super) locks: String,
}

impl Suffix {
    /// Fails with the cause if the suffix would skip rows.
    pub(super) fn new(suffix: &str, dialect: Dialect) -> Result<Self, &'static str> {
        let tokens = Tokens::new(suffix, dialect);
        let end = tokens.len();
        let (limit, lock) = (tokens.find(0, &LIMITS).unwrap_or(end), tokens.find(0, &LOCKS).unwrap_or(end));
        let until = |start: usize, other: usize| start..if other > start { other } else { end };
        let order = match tokens.has(0, "ORDER BY") {
            true => format!("{}, {}", tokens.before(0), tokens.text(2..limit.min(lock))),
            false => tokens.before(limit.min(lock)).to_owned(),
        };
        let has_comma = tokens.has(limit, "LIMIT") && tokens.get(limit + 2) == ",";
        let offset = if has_comma { Some(limit) } else { tokens.find(limit, &["OFFSET"]) };
        if offset.is_some_and(|index| tokens.get(index + 1) != "0") || tokens.find(lock, &["SKIP LOCKED"]).is_some() {
            return Err("an offset or SKIP LOCKED would lose rows, because each query continues after the last row: \
                        remove it, or use mode=bulk");
        }
        let last_row = (limit < end).then(|| match tokens.get(limit + 1).parse::<u64>() {
            Ok(count @ 1..) if until(limit, lock).len() == 2 => format!("LIMIT 1 OFFSET {}", count - 1),
            _ => tokens.text(until(limit, lock)).to_owned(),
        });
        Ok(Self { order, last_row, locks: tokens.text(until(lock, limit)).to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_becomes_a_subquery_only_if_a_where_clause_cannot_select_its_new_rows() {
        for (query, is_subquery) in [
            ("SELECT * FROM (SELECT * FROM a UNION SELECT * FROM b) t", false),
            ("SELECT id, o.id, o.id AS id, a IS DISTINCT FROM b AS offset FROM o WHERE a OR b", false),
            ("WITH c AS (SELECT 1 id LIMIT 1) SELECT DISTINCT id FROM c", false),
            ("SELECT 2 * id AS id FROM t", true),
            ("SELECT a, nr \"id\" FROM t", true),
            ("SELECT id FROM t GROUP BY id", true),
            ("(SELECT id FROM a) UNION ALL (SELECT id FROM b)", true),
        ] {
            assert_eq!(forms(query, &["id"], Dialect::Postgres)[0].is_subquery, is_subquery, "{query}");
        }
    }

    #[test]
    fn a_suffix_is_split_or_rejected() {
        for (text, order, last_row, locks) in [
            ("", "", None, ""),
            (", v LIMIT 10;", ", v ", Some("LIMIT 1 OFFSET 9"), ""),
            ("order by v desc for update limit 0, 5", ", v desc ", Some("limit 0, 5"), "for update "),
            ("FETCH FIRST 5 ROWS ONLY FOR SHARE", "", Some("FETCH FIRST 5 ROWS ONLY "), "FOR SHARE"),
        ] {
            let suffix = Suffix::new(text, Dialect::Postgres).unwrap();
            assert_eq!((&*suffix.order, suffix.last_row.as_deref(), &*suffix.locks), (order, last_row, locks));
        }
        for text in ["LIMIT 5 OFFSET 1", "OFFSET 2", "LIMIT 1, 5", "FOR UPDATE SKIP LOCKED"] {
            assert!(Suffix::new(text, Dialect::Mysql).is_err(), "{text}");
        }
    }
}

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

/// Whether a query has its own limit or offset. It would apply before the condition, and hide all later rows.
pub(super) fn has_limit(query: &str, dialect: Dialect) -> bool {
    let mut tokens = Tokens::new(query, dialect);
    if let Some(inner) = content(tokens.get(0)).filter(|_| tokens.len() == 1) {
        tokens = Tokens::new(inner, dialect);
    }
    // OFFSET is a valid name in MySQL and SQLite.
    let is_name = |index: usize| {
        tokens.has(index - 1, "AS")
            || dialect != Dialect::Postgres
                && tokens.has(index, "OFFSET")
                && !["ROW", "ROWS"].iter().any(|word| tokens.has(index + 2, word))
    };
    (1..tokens.len()).any(|index| LIMITS.iter().any(|limit| tokens.has(index, limit)) && !is_name(index))
}

/// Whether a query contains a statement that changes rows.
pub(super) fn modifies(query: &str, dialect: Dialect) -> bool {
    Tokens::flat(query, dialect).find(0, &["RETURNING", "INSERT INTO", "DELETE FROM", "MERGE INTO"]).is_some()
}

/// The names of the functions that a query reads like tables.
pub(super) fn table_functions(query: &str, dialect: Dialect) -> Vec<String> {
    let tokens = Tokens::flat(query, dialect);
    let function = |mut index: usize| {
        while tokens.get(index + 1) == "." {
            index += 2;
        }
        let name = tokens.get(index);
        (name != "(" && tokens.get(index + 1) == "(")
            .then(|| if name.starts_with('"') { name.trim_matches('"').to_owned() } else { name.to_lowercase() })
    };
    let precedes_table = |index: &usize| ["FROM", "JOIN", "LATERAL"].iter().any(|word| tokens.has(*index, word));
    (0..tokens.len()).filter(precedes_table).filter_map(|index| function(index + 1)).collect()
}

/// Whether a query has a window function outside of its subqueries. It sees only the rows that the WHERE clause
/// selects.
pub(super) fn has_window(query: &str, dialect: Dialect) -> bool {
    let tokens = Tokens::flat(query, dialect);
    // Whether each open parenthesis begins a subquery.
    let mut open = Vec::new();
    (0..tokens.len()).any(|index| {
        match tokens.get(index) {
            "(" => open.push(tokens.has(index + 1, "SELECT") || tokens.has(index + 1, "WITH")),
            ")" => _ = open.pop(),
            _ => {}
        }
        tokens.has(index, "OVER") && !open.contains(&true)
    })
}

/// Whether a query contains a cast.
pub(super) fn has_cast(query: &str, dialect: Dialect) -> bool {
    Tokens::flat(query, dialect).find(0, &["CAST (", ": :"]).is_some()
}

/// The text between a pair of parentheses.
fn content(token: &str) -> Option<&str> {
    token.strip_prefix('(')?.strip_suffix(')')
}

/// The forms of a query, in order of preference. `columns` are the names of the columns of the position.
///
/// The database may reject one form: MySQL allows no duplicate names in a subquery, and a name can be ambiguous in the
/// WHERE clause of a join.
pub(super) fn forms(query: &str, columns: &[&str], dialect: Dialect) -> Vec<Form> {
    let tokens = Tokens::new(query, dialect);
    let (end, text) = (tokens.len(), tokens.before(tokens.len()));
    let subquery = Form { prefix: format!("SELECT * FROM ({text}) ottla_query WHERE"), is_subquery: true };
    if tokens.find(0, &SET_OPERATORS).is_some() || has_window(query, dialect) {
        return vec![subquery];
    }
    let from = (1..end).find(|index| tokens.has(*index, "FROM") && !tokens.has(index - 1, "DISTINCT")).unwrap_or(end);
    let prefix = match tokens.find(from, &["WHERE"]) {
        Some(own) => format!("{}WHERE ({}) AND", tokens.before(own), tokens.text(own + 1..end)),
        None => format!("{text} WHERE"),
    };
    let extended = Form { prefix, is_subquery: false };
    let has_later_clause = tokens.find(from, &[&LIMITS[..], &LOCKS, &OTHER_CLAUSES].concat()).is_some();
    if has_later_clause || columns.iter().any(|column| is_alias(&tokens, from, column, dialect)) {
        vec![subquery, extended]
    } else {
        vec![extended, subquery]
    }
}

/// Whether the select list gives this name to an expression or another column. A WHERE clause does not see that value.
fn is_alias(tokens: &Tokens, from: usize, column: &str, dialect: Dialect) -> bool {
    let is_keyword = |index| ["SELECT", "DISTINCT", "ALL"].iter().any(|word| tokens.has(index, word));
    let first = (tokens.find(0, &["SELECT"]).unwrap_or(from)..from).find(|index| !is_keyword(*index));
    let list: Vec<&str> = (first.unwrap_or(from)..from).map(|index| tokens.get(index)).collect();
    let defines = |item: &[&str]| {
        let expression = match item {
            [.., ".", _] | [_] => return false,
            [expression @ .., word, name] if word.eq_ignore_ascii_case("AS") && is_name(name, column) => expression,
            [expression @ .., name] if is_name(name, column) => expression,
            _ => return false,
        };
        !is_column_or_cast(expression, column, dialect)
    };
    // A qualified name in the properties refers to the column of a table.
    !column.contains('.') && list.split(|token| *token == ",").any(defines)
}

fn is_name(token: &str, column: &str) -> bool {
    token.trim_matches(['"', '`', '\'', '[', ']']).eq_ignore_ascii_case(column)
}

fn unqualified<'t>(mut expression: &'t [&'t str]) -> &'t [&'t str] {
    while let [_, ".", rest @ ..] = expression {
        expression = rest;
    }
    expression
}

/// Whether an expression is only the column, with or without a cast. A condition on the column can use its index.
fn is_column_or_cast(expression: &[&str], column: &str, dialect: Dialect) -> bool {
    let is_of_type =
        |token: &&str| token.starts_with(|c: char| c.is_alphabetic() || c == '(') && !token.eq_ignore_ascii_case("AT");
    match unqualified(expression) {
        [name] => is_name(name, column),
        [name, ":", ":", kind @ ..] => is_name(name, column) && kind.iter().all(is_of_type),
        [function, arguments] if function.eq_ignore_ascii_case("CAST") => {
            let tokens = Tokens::new(content(arguments).unwrap_or_default(), dialect);
            let operand: Vec<&str> = (0..tokens.find(0, &["AS"]).unwrap_or(0)).map(|index| tokens.get(index)).collect();
            matches!(unqualified(&operand), [name] if is_name(name, column))
        }
        _ => false,
    }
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
            ("SELECT CAST(id AS bigint) AS id, v FROM t", false),
            ("SELECT v, cast(t.\"id\" as numeric(9, 0)) id FROM t", false),
            ("SELECT t.id::numeric(9) AS id FROM t", false),
            ("SELECT CAST(nr AS bigint) AS id FROM t", true),
            ("SELECT CAST(id + 1 AS bigint) AS id FROM t", true),
            ("SELECT 2 * CAST(id AS bigint) AS id FROM t", true),
            ("SELECT id::bigint * 2 AS id FROM t", true),
            ("SELECT id::timestamp AT TIME ZONE zone AS id FROM t", true),
            ("SELECT 2 * id AS id FROM t", true),
            ("SELECT a, nr \"id\" FROM t", true),
            ("SELECT id FROM t GROUP BY id", true),
            ("SELECT id, coalesce(lead(v) over (ORDER BY id), 0) FROM t", true),
            ("(SELECT id FROM a) UNION ALL (SELECT id FROM b)", true),
        ] {
            assert_eq!(forms(query, &["id"], Dialect::Postgres)[0].is_subquery, is_subquery, "{query}");
        }
    }

    #[test]
    fn only_a_limit_of_the_whole_query_is_found() {
        for (dialect, query, expected) in [
            (Dialect::Postgres, "SELECT * FROM t ORDER BY id LIMIT 1000;", true),
            (Dialect::Postgres, "SELECT * FROM t OFFSET 5", true),
            (Dialect::Postgres, "(SELECT * FROM t FETCH FIRST 5 ROWS ONLY)", true),
            (Dialect::Postgres, "(SELECT * FROM a) UNION (SELECT * FROM b) limit 5", true),
            (Dialect::Mysql, "SELECT * FROM t OFFSET 5 ROWS", true),
            (Dialect::Postgres, "SELECT a AS limit, t.offset, (SELECT 1 LIMIT 1) FROM t -- LIMIT 1", false),
            (Dialect::Sqlite, "SELECT offset FROM a JOIN b ON offset = 5", false),
        ] {
            assert_eq!(has_limit(query, dialect), expected, "{query}");
        }
    }

    #[test]
    fn side_effects_are_found() {
        for (query, is_change, functions) in [
            ("WITH m AS (UPDATE t SET sent = true RETURNING *) SELECT * FROM m", true, &[][..]),
            ("SELECT * FROM queue.Take(5) JOIN \"Rows\"() ON true", false, &["take", "Rows"]),
            ("SELECT lower(v), 'over' FROM ((SELECT * FROM s.t)) t JOIN u USING (id)", false, &[]),
        ] {
            assert_eq!(modifies(query, Dialect::Postgres), is_change, "{query}");
            assert_eq!(table_functions(query, Dialect::Postgres), functions, "{query}");
        }
    }

    #[test]
    fn a_condition_never_hides_rows_from_a_window_function() {
        let is_extended = |query| forms(query, &["id"], Dialect::Mysql).iter().any(|form| !form.is_subquery);
        assert!(!is_extended("SELECT id, (SELECT 1), coalesce(lag(v) OVER (ORDER BY id), 0) FROM t"));
        assert!(is_extended("SELECT * FROM (SELECT id, lag(v) OVER (ORDER BY id) FROM t) a JOIN b"));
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

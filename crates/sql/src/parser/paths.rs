//! [`Paths`]: decides whether `a.b` is the column `b` of the source `a`, or the field `b` of the column `a`.
//!
//! A source or alias takes precedence, but `FROM` follows the `SELECT` list. So the parser first reads each such name
//! as a source, and reads the statement again if a query has none of that name.
//!
//! The text of a parsed statement has `->` in place of each period before a field. Servers store and forward that text,
//! so it has the same meaning in releases that know only `->`.

use std::collections::BTreeSet;

use super::lexer::Kind;
use super::{Parser, Result};
use crate::ast::relational::Table;

/// The scopes and the qualified names of the current statement.
#[derive(Default)]
pub(super) struct Paths {
    scopes: Vec<Scope>,
    /// An index into `scopes`; `None` outside a query.
    current: Option<usize>,
    /// The scope of the `SELECT` that has ended last.
    last: Option<usize>,
    qualifiers: Vec<Qualifier>,
    /// The positions of the periods whose qualifier is not a source.
    field_periods: BTreeSet<usize>,
}

/// The names that the `FROM` clause of one `SELECT` defines, in upper case.
struct Scope {
    enclosing: Option<usize>,
    sources: BTreeSet<String>,
}

/// A name before a period, in upper case.
struct Qualifier {
    name: String,
    scope: usize,
    /// The position of the period.
    period: usize,
}

impl Paths {
    /// Begins the scope of a `SELECT`.
    pub(super) fn enter(&mut self) {
        let enclosing = self.current.replace(self.scopes.len());
        self.scopes.push(Scope { enclosing, sources: BTreeSet::new() });
    }

    pub(super) fn leave(&mut self) {
        (self.last, self.current) = (self.current, self.enclosing());
    }

    fn enclosing(&self) -> Option<usize> {
        self.scopes.get(self.current?)?.enclosing
    }

    pub(super) fn add_source(&mut self, name: &str) {
        if let Some(scope) = self.current.and_then(|index| self.scopes.get_mut(index)) {
            scope.sources.insert(name.to_ascii_uppercase());
        }
    }

    pub(super) fn add_table(&mut self, table: &Table) {
        match table {
            Table::Named(name) => self.add_source(name),
            Table::Aliased(_, alias) => self.add_source(&alias.name),
            Table::TimeWindows(windows) => self.add_table(&windows.input),
            Table::Join { sides, .. } => sides.iter().for_each(|side| self.add_table(side)),
            Table::Query(_) | Table::Lateral(_) | Table::Functions { .. } => {}
        }
    }

    fn is_source(&self, qualifier: &Qualifier) -> bool {
        let first = self.scopes.get(qualifier.scope);
        let mut visible = std::iter::successors(first, |scope| self.scopes.get(scope.enclosing?));
        visible.any(|scope| scope.sources.contains(&qualifier.name))
    }
}

impl Parser<'_> {
    /// Reads a statement, and reads it again if it has a qualifier that is not a source.
    pub(super) fn with_paths<T>(&mut self, read: impl Fn(&mut Self) -> Result<T>) -> Result<T> {
        let start = (self.position, self.depth, self.expanded);
        let (first, paths) = (read(self)?, std::mem::take(&mut self.paths));
        let fields = paths.qualifiers.iter().filter(|qualifier| !paths.is_source(qualifier));
        self.paths.field_periods = fields.map(|qualifier| qualifier.period).collect();
        if self.paths.field_periods.is_empty() {
            return Ok(first);
        }
        (self.position, self.depth, self.expanded) = start;
        self.replaced.clear();
        self.expected.clear();
        read(self).inspect(|_| self.paths = Paths::default())
    }

    /// Reads a subquery in `FROM`, which cannot refer to the sources beside it.
    pub(super) fn in_enclosing_scope<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let current = self.paths.current;
        self.paths.current = self.paths.enclosing();
        read(self).inspect(|_| self.paths.current = current)
    }

    /// Reads an `ORDER BY` clause, which can refer to the sources of the `SELECT` before it.
    pub(super) fn in_last_scope<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let before = (self.paths.current, self.paths.last);
        self.paths.current = self.paths.last;
        read(self).inspect(|_| (self.paths.current, self.paths.last) = before)
    }

    /// Whether the token after the next `ahead` ones is a period that can follow a source.
    pub(super) fn is_source_period(&self, ahead: usize) -> bool {
        self.is(ahead, ".") && !self.paths.field_periods.contains(&(self.position + ahead))
    }

    /// Takes the period after the name of a source.
    pub(super) fn take_source_period(&mut self, source: &str) {
        let (name, period) = (source.to_ascii_uppercase(), self.position);
        self.paths.qualifiers.extend(self.paths.current.map(|scope| Qualifier { name, scope, period }));
        self.advance();
    }

    /// Whether `->` or a period comes next, after an operand.
    pub(super) fn is_field_operator(&self) -> bool {
        self.is(0, "->") || self.is(0, ".")
    }

    /// Takes `->` or a period.
    pub(super) fn take_field_operator(&mut self) -> Result<()> {
        let (is_period, token) = (self.is(0, "."), self.advance());
        if is_period {
            self.replaced.add_arrow(token.start..token.end);
        } else if self.is(0, ">") || self.current().kind == Kind::Text {
            return Err(self.invalid(
                "PostgreSQL's JSON operators are not supported: write a field as column.field, or use \
                 EXTRACTJSONFIELD(column, '$.field') for JSON in a string",
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::parser::{Types, Variables, parse};

    #[test]
    fn a_period_selects_a_field_unless_it_follows_a_source() {
        let variables = Variables::from([("u".to_owned(), "usr".to_owned())]);
        // A tilde marks each period that selects a field.
        for marked in [
            "SELECT user~name, t.user~address~city, items[1]~name, F(a)~b, user~*, t.*, t.user~* FROM t",
            "SELECT user.name, user.user~name FROM user",
            "SELECT user.name, t~name FROM t AS user",
            "SELECT `User`.name FROM t user",
            "SELECT TRANSFORM(items, x => x~name) FROM t EMIT CHANGES",
            "SELECT a.id, user~id FROM a JOIN t b ON a.id = user~id AND b.id > 0 GROUP BY user~id EMIT CHANGES",
            "SELECT user.name FROM (SELECT user~name FROM t) user ORDER BY user.name",
            "WITH user AS (SELECT user~name FROM t) SELECT user.name FROM user",
            "SELECT (SELECT MAX(user~id) FROM u WHERE u.id = t.id), u~id FROM t",
            "SELECT user~id FROM t UNION ALL SELECT user.id FROM user",
            "SELECT user.id FROM (SELECT user~id FROM t) user, b ORDER BY (SELECT 1 FROM c), b.id, c~id",
            "SELECT t.id FROM TUMBLE(t, ts, INTERVAL '1' HOUR) WHERE EXISTS (SELECT 1 FROM u WHERE u.id = t.user~id)",
            "SELECT RANK() OVER w FROM t WINDOW w AS (PARTITION BY user~id ORDER BY t.ts)",
            "CREATE STREAM s AS SELECT user~name FROM t PARTITION BY user~name",
            "INSERT INTO s SELECT user~name FROM t",
            "CREATE MATERIALIZED VIEW v AS SELECT user~name, t.id FROM t",
            "EXPLAIN SELECT user~name FROM t",
        ] {
            let [written, stored] = [".", "->"].map(|operator| format!("{};", marked.replace('~', operator)));
            // The second statement must not depend on the first.
            let parsed = parse(&written.repeat(2), &Types::new(), &variables).expect(marked);
            assert_eq!(parsed[1].text, stored);
            assert_eq!(parsed[0].text, stored);
            assert_eq!(parse(&stored, &Types::new(), &variables).unwrap()[0].text, stored);
        }
        let parsed = parse("SELECT ${u}.name, a.${u} FROM t;", &Types::new(), &variables).unwrap();
        assert_eq!(parsed[0].text, "SELECT usr->name, a->usr FROM t;");
    }

    #[test]
    fn json_operators_get_a_hint() {
        for text in ["SELECT user->>'name' FROM t EMIT CHANGES;", "SELECT user->'name' FROM t EMIT CHANGES;"] {
            let error = parse(text, &Types::new(), &Variables::new()).unwrap_err().to_string();
            assert!(error.contains("write a field as column.field"), "{error}");
        }
    }
}

//! `SELECT` in ksqlDB's dialect, and the parts that standard SQL shares with it.

use super::lexer::Kind;
use super::{ParseError, Parser, Result, words};
use crate::ast::{Emit, Expression, Join, JoinKind, Operator, Query, Relation, SelectItem, Window, WindowKind, Within};

/// Follows the name of a clause that push and persistent queries lack.
const STANDARD_ONLY: &str = "requires a pull query (a SELECT without EMIT) or CREATE MATERIALIZED VIEW";

/// Joins with the words before `JOIN`, the longer ones first.
pub(super) const JOINS: [(&[&str], JoinKind); 8] = [
    (&["INNER", "JOIN"], JoinKind::Inner),
    (&["JOIN"], JoinKind::Inner),
    (&["LEFT", "OUTER", "JOIN"], JoinKind::Left),
    (&["LEFT", "JOIN"], JoinKind::Left),
    (&["RIGHT", "OUTER", "JOIN"], JoinKind::Right),
    (&["RIGHT", "JOIN"], JoinKind::Right),
    (&["FULL", "OUTER", "JOIN"], JoinKind::Outer),
    (&["FULL", "JOIN"], JoinKind::Outer),
];

/// Clauses whose first word may also be an alias.
const CLAUSES: [[&str; 2]; 6] = [
    ["FETCH", "FIRST"],
    ["FETCH", "NEXT"],
    ["ORDER", "BY"],
    ["EMIT", "CHANGES"],
    ["EMIT", "FINAL"],
    ["PARTITION", "BY"],
];

impl Parser<'_> {
    /// The query of a `CREATE` or an `INSERT`, which has changes without saying so.
    pub(super) fn persistent_query(&mut self) -> Result<Query> {
        let mut query = self.streaming_query()?;
        query.emit.get_or_insert(Emit::Changes);
        Ok(query)
    }

    pub(super) fn requires_standard_sql(&self, clause: &str) -> ParseError {
        self.invalid(format!("{clause} {STANDARD_ONLY}"))
    }

    /// Takes the first keyword of a clause that only standard SQL has, if it comes next.
    pub(super) fn take_standard(&mut self, keyword: &'static str, clause: &str) -> Result<bool> {
        match self.is(0, keyword) {
            true if !self.is_standard => Err(self.requires_standard_sql(clause)),
            is_next => Ok(is_next && self.take(keyword)),
        }
    }

    /// Explains a syntax error in ksqlDB's dialect at something that standard SQL has.
    pub(super) fn dialect_hint(&self, expected: &[&str]) -> Option<String> {
        let token = |back: usize| self.tokens.get(self.position.checked_sub(back)?).map(|token| self.text_of(*token));
        let is = |back: usize, word: &str| token(back).is_some_and(|text| text.eq_ignore_ascii_case(word));
        let is_near = |word: &&str| is(0, word) || is(1, word);
        let what = if self.is_standard {
            return None;
        } else if is_near(&"AT") && (is(0, "TIME") || self.is(1, "TIME")) {
            "AT TIME ZONE"
        } else if ["OVER", "QUALIFY"].iter().any(is_near) {
            "A window function"
        } else if let Some(operation) = ["UNION", "INTERSECT", "EXCEPT"].into_iter().find(is_near) {
            operation
        } else if is(0, "(") && (is(1, "JOIN") || is(1, "FROM")) {
            "A subquery"
        } else if expected.contains(&"ON") || is(0, ",") && expected.contains(&"JOIN") {
            "A join without ON"
        } else {
            return None;
        };
        Some(format!("{what} {STANDARD_ONLY}"))
    }

    /// The query of a push or persistent query.
    pub(super) fn streaming_query(&mut self) -> Result<Query> {
        self.take_standard("WITH", "WITH")?;
        self.want("SELECT")?;
        self.paths.enter();
        self.take_standard("DISTINCT", "DISTINCT")?;
        let select = self.list(Self::select_item)?;
        [";", "EMIT"].into_iter().try_for_each(|end| self.take_standard(end, "SELECT without FROM").map(drop))?;
        self.want("FROM")?;
        let source = self.source_or_topic()?;
        let from =
            self.relation(source, &["JOIN", "WINDOW", "WHERE", "GROUP", "PARTITION", "HAVING", "EMIT", "LIMIT"])?;
        let mut joins = Vec::new();
        while let Some((_, kind)) = JOINS.into_iter().find(|(words, _)| self.take_all(words)) {
            joins.push(self.join(kind)?);
        }
        let mut query = Query {
            select,
            from,
            joins,
            window: if self.take("WINDOW") { Some(self.window()?) } else { None },
            filter: if self.take("WHERE") { Some(self.expression()?) } else { None },
            group_by: if self.take("GROUP") { self.keys(Self::value_expression)? } else { Vec::new() },
            partition_by: if self.take("PARTITION") { self.keys(Self::value_expression)? } else { Vec::new() },
            having: if self.take("HAVING") { Some(self.expression()?) } else { None },
            emit: None,
            limit: None,
        };
        self.take_standard("ORDER", "ORDER BY")?;
        query.emit = if self.take("EMIT") { Some(self.emit()?) } else { None };
        query.limit = self.limit()?;
        self.take_standard("OFFSET", "OFFSET")?;
        self.paths.leave();
        Ok(query)
    }

    /// `LIMIT n`, or `FETCH FIRST n ROWS ONLY`.
    pub(super) fn limit(&mut self) -> Result<Option<u64>> {
        if self.is(0, "FETCH") && (self.is(1, "FIRST") || self.is(1, "NEXT")) {
            self.skip(2);
            let count = if self.is(0, "ROW") || self.is(0, "ROWS") { Some(1) } else { self.limit_count("FETCH")? };
            let _ = self.take("ROWS") || self.take("ROW");
            return self.want("ONLY").map(|()| count);
        }
        if self.take("LIMIT") && !self.take("ALL") { self.limit_count("LIMIT") } else { Ok(None) }
    }

    fn limit_count(&mut self, clause: &str) -> Result<Option<u64>> {
        if self.is_standard { self.row_count(clause) } else { self.count(clause).map(Some) }
    }

    fn emit(&mut self) -> Result<Emit> {
        if self.take("CHANGES") {
            return Ok(Emit::Changes);
        }
        self.want("FINAL").map(|()| Emit::Final)
    }

    pub(super) fn select_item(&mut self) -> Result<SelectItem> {
        if self.take("*") {
            return Ok(SelectItem::All { source: None });
        }
        if self.is(4, "*") {
            self.skip_schema()?;
        }
        if self.is_source_period(1) && self.is(2, "*") {
            let source = self.name()?;
            self.take_source_period(&source);
            self.advance();
            return Ok(SelectItem::All { source: Some(source) });
        }
        let start = self.position;
        let expression = self.expression()?;
        if self.is_field_operator() && self.operand_start == start {
            self.take_field_operator()?;
            self.want("*")?;
            return Ok(SelectItem::AllFields(expression));
        }
        if matches!(expression, Expression::Binary { operator: Operator::Add | Operator::Subtract, .. })
            && self.unit().is_some()
        {
            return Err(self.invalid("write an interval like INTERVAL '2' MONTH, or put AS before this alias"));
        }
        let alias = if self.take("AS") || self.is_alias(&[",", "FROM"]) { Some(self.label()?) } else { None };
        alias.iter().for_each(|alias| self.note_alias(alias));
        Ok(SelectItem::Single { expression, alias })
    }

    /// Whether a name comes next that no clause begins with. `others` may stand there instead.
    pub(super) fn is_alias(&mut self, others: &[&'static str]) -> bool {
        self.expected.extend(others);
        let is_clause =
            CLAUSES.iter().any(|clause| clause.iter().enumerate().all(|(ahead, word)| self.is(ahead, word)))
                || self.is_standard_clause();
        let (token, is_offset) =
            (self.current(), self.is(0, "OFFSET") && matches!(self.peek(1).kind, Kind::Integer | Kind::Parameter));
        match token.kind {
            Kind::Word => !is_clause && !is_offset && !words::is_keyword(self.text_of(token)),
            Kind::DigitWord | Kind::QuotedName | Kind::Variable => true,
            _ => false,
        }
    }

    /// A source with its alias, which `others` follow.
    fn relation(&mut self, source: String, others: &[&'static str]) -> Result<Relation> {
        let alias = if self.take("AS") || self.is_alias(others) { self.source_name()? } else { source.clone() };
        self.paths.add_source(&alias);
        Ok(Relation { source, alias })
    }

    /// The name of a stream, a table or a topic. A name with periods or hyphens keeps its case, even without quotes.
    pub(super) fn source_or_topic(&mut self) -> Result<String> {
        if let Some(name) = self.relation_name()? {
            return Ok(name);
        }
        let (first, text) = (self.current(), self.text);
        if first.kind == Kind::QuotedName && self.text_of(first).contains('.') {
            return self.name();
        }
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
        let (mut count, mut end) = (0, first.start);
        loop {
            let token = self.peek(count);
            if token.kind == Kind::End || token.start != end || !self.text_of(token).bytes().all(is_legal) {
                break;
            }
            (count, end) = (count + 1, token.end);
        }
        if count < 2 {
            return self.source_name();
        }
        self.skip(count);
        Ok(text.get(first.start..end).unwrap_or_default().to_owned())
    }

    fn join(&mut self, kind: JoinKind) -> Result<Join> {
        let source = self.source_or_topic()?;
        let relation = self.relation(source, &["WITHIN", "ON"])?;
        let within = if self.take("WITHIN") { Some(self.within()?) } else { None };
        self.want("ON")?;
        Ok(Join { kind, relation, within, on: self.expression()? })
    }

    fn within(&mut self) -> Result<Within> {
        let (before, after) = if self.take("(") {
            let before = self.duration()?;
            self.want(",")?;
            let after = self.duration()?;
            self.want(")")?;
            (before, after)
        } else {
            let both = self.duration()?;
            (both, both)
        };
        let grace = if self.take_all(&["GRACE", "PERIOD"]) { Some(self.duration()?) } else { None };
        Ok(Within { before, after, grace })
    }

    fn window(&mut self) -> Result<Window> {
        // ksqlDB takes a name for the window, which nothing refers to.
        if self.is(2, "(") && !self.is(1, "(") {
            self.name()?;
        }
        let kind = if self.take("TUMBLING") {
            self.want("(")?;
            self.want("SIZE")?;
            WindowKind::Tumbling { size: self.duration()? }
        } else if self.take("HOPPING") {
            self.want("(")?;
            self.want("SIZE")?;
            let size = self.duration()?;
            self.want(",")?;
            self.want("ADVANCE")?;
            self.want("BY")?;
            WindowKind::Hopping { size, advance: self.duration()? }
        } else {
            self.want("SESSION")?;
            self.want("(")?;
            WindowKind::Session { gap: self.duration()? }
        };
        let retention = if self.take_all(&[",", "RETENTION"]) { Some(self.duration()?) } else { None };
        let grace = if self.take_all(&[",", "GRACE", "PERIOD"]) { Some(self.duration()?) } else { None };
        self.want(")")?;
        Ok(Window { kind, retention, grace })
    }

    /// What follows `GROUP` or `PARTITION`. Parentheses may stand around the whole list.
    fn keys(&mut self, key: fn(&mut Self) -> Result<Expression>) -> Result<Vec<Expression>> {
        self.want("BY")?;
        let has_parentheses = self.is(0, "(") && self.has_comma_inside();
        if has_parentheses {
            self.advance();
        }
        let keys = self.list(key)?;
        if has_parentheses {
            self.want(")")?;
        }
        Ok(keys)
    }

    /// Whether the parenthesis that comes next has a list inside.
    pub(super) fn has_comma_inside(&self) -> bool {
        let mut depth = 0;
        for token in self.tokens.iter().skip(self.position).filter(|token| token.kind == Kind::Symbol) {
            match self.text_of(*token) {
                "(" | "[" => depth += 1,
                ")" | "]" if depth <= 1 => return false,
                ")" | "]" => depth -= 1,
                "," if depth == 1 => return true,
                _ => {}
            }
        }
        false
    }
}

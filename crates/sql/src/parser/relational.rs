//! Queries of standard SQL, and the statements that define views.
//!
//! No word is reserved for them: each is a keyword only if the tokens after it cannot follow an alias.

use std::sync::Arc;

use super::lexer::{Kind, Token};
use super::standard::{binary, call};
use super::{ParseError, Parser, Result};
use crate::ast::relational::{
    AggregateCall, Alias, Body, CreateView, Query, Select, SetOperation, StandardQuery, Subquery, Usage,
};
use crate::ast::{Expression, Operator, SelectItem, SortOrder, Statement};
use crate::value::Value;

/// What a subquery adds to the depth. It needs more of the stack than an expression.
const DEPTH: usize = 25;
const QUERY_STARTS: &[&str] = &["ALL", "DISTINCT", "SELECT", "VALUES", "("];

/// Words that begin a clause, with the tokens of which one must follow. Otherwise such a word is an alias.
const CLAUSE_WORDS: [(&str, &[&str]); 10] = [
    ("UNION", QUERY_STARTS),
    ("INTERSECT", QUERY_STARTS),
    ("EXCEPT", QUERY_STARTS),
    ("CROSS", &["JOIN"]),
    ("NATURAL", &["JOIN", "INNER", "LEFT", "RIGHT", "FULL"]),
    ("ASOF", &["JOIN", "LEFT"]),
    ("SEMI", &["JOIN"]),
    ("ANTI", &["JOIN"]),
    ("USING", &["("]),
    ("MATCH_RECOGNIZE", &["("]),
];

/// Unsupported syntax by its first tokens, with the nearest form that works.
const UNSUPPORTED: [(&[&str], &str); 11] = [
    (&["SEMI"], "SEMI JOIN is not supported: use EXISTS"),
    (&["ANTI"], "ANTI JOIN is not supported: use NOT EXISTS"),
    (&["ASOF"], TEMPORAL_JOIN),
    (&["FOR", "SYSTEM_TIME"], TEMPORAL_JOIN),
    (&["MATCH_RECOGNIZE"], "MATCH_RECOGNIZE is not supported: compare neighboring rows with LAG and LEAD"),
    (&["WITHIN"], "WITHIN requires EMIT CHANGES: here, write b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' HOUR"),
    (
        &["WINDOW", "TUMBLING"],
        "WINDOW TUMBLING requires EMIT CHANGES: here, write FROM TUMBLE(source, ts, INTERVAL '1' HOUR)",
    ),
    (&["WINDOW", "HOPPING"], "WINDOW HOPPING requires EMIT CHANGES: here, write FROM HOP(source, ts, slide, size)"),
    (&["WINDOW", "SESSION"], "WINDOW SESSION requires EMIT CHANGES: here, write FROM SESSION(source, ts, gap)"),
    (&["PARTITION", "BY"], "PARTITION BY outside OVER requires EMIT CHANGES: here, rows are partitioned automatically"),
    (&["EMIT"], "EMIT is not supported here: to follow a materialized view, run SELECT * FROM view EMIT CHANGES"),
];
const TEMPORAL_JOIN: &str =
    "Temporal joins are not supported: join the versions on their time, and keep the latest with ROW_NUMBER";

impl Parser<'_> {
    /// A query whose first token has been taken. It has ksqlDB's grammar exactly if it has `EMIT`.
    pub(super) fn query_statement(&mut self) -> Result<Statement> {
        self.position -= 1;
        let is = |token: &Token, word: &str| self.text_of(*token).eq_ignore_ascii_case(word);
        let rest = self.tokens[self.position..].windows(2).take_while(|pair| !is(&pair[0], ";"));
        let mut after_emit = rest.filter(|pair| is(&pair[0], "EMIT")).map(|pair| &pair[1]);
        if after_emit.any(|next| is(next, "CHANGES") || is(next, "FINAL")) {
            return self.streaming_query().map(Statement::Query);
        }
        self.standard_query().map(Statement::Select)
    }

    /// What follows `CREATE`, and `OR REPLACE` if that is there.
    pub(super) fn create_view(&mut self, or_replace: bool) -> Result<Statement> {
        let is_materialized = self.take("MATERIALIZED");
        self.want("VIEW")?;
        let if_not_exists = !or_replace && self.take_all(&["IF", "NOT", "EXISTS"]);
        let name = self.source_name()?;
        let columns = if self.is(0, "(") { self.names()? } else { Vec::new() };
        let properties = if is_materialized { self.properties()? } else { Default::default() };
        self.want("AS")?;
        let query = self.standard_query()?;
        Ok(Statement::CreateView(CreateView {
            is_materialized,
            or_replace,
            if_not_exists,
            name,
            columns,
            properties,
            query,
        }))
    }

    pub(super) fn standard_query(&mut self) -> Result<StandardQuery> {
        let start = self.current().start;
        (self.is_standard, self.has_type_length, self.copied) = (true, false, 0);
        let query = Arc::new(self.query()?);
        self.is_standard = false;
        let end = self.tokens[self.position - 1].end;
        Ok(StandardQuery {
            query,
            text: self.replaced.apply(self.text, start..end),
            has_type_length: self.has_type_length,
        })
    }

    /// Whether the next word begins a clause, although it could be a name.
    pub(super) fn is_standard_clause(&self) -> bool {
        let is_clause = |(word, next): &(&str, &[&str])| self.is(0, word) && next.iter().any(|next| self.is(1, next));
        let is_qualify = self.is(0, "QUALIFY")
            && (self.is(1, "(") || self.is(1, "NOT") || self.peek(1).kind != Kind::Symbol)
            && !["FROM", "WHERE", "GROUP", "ORDER", "LIMIT", "JOIN", "ON"].iter().any(|next| self.is(1, next));
        self.is_standard
            && (is_qualify || self.is(0, "FOR") && self.is(1, "SYSTEM_TIME") || CLAUSE_WORDS.iter().any(is_clause))
    }

    pub(super) fn refuse_unsupported(&self) -> Result<()> {
        let is_next = |words: &[&str]| words.iter().enumerate().all(|(ahead, word)| self.is(ahead, word));
        let found = UNSUPPORTED.iter().find(|(words, _)| is_next(words) && !(self.is(0, "WINDOW") && self.is(2, "AS")));
        found.map_or(Ok(()), |(_, message)| Err(self.invalid(*message)))
    }

    /// Whether the parenthesis after the next `ahead` tokens contains a query, as opposed to a join or an expression,
    /// which may begin with a subquery too.
    pub(super) fn encloses_query(&self, ahead: usize) -> bool {
        let opened = (ahead..).take_while(|ahead| self.is(*ahead, "(")).count();
        if opened == 0 || !["SELECT", "WITH", "VALUES"].iter().any(|word| self.is(ahead + opened, word)) {
            return false;
        }
        let mut depth = opened;
        for ahead in (ahead + opened..).take_while(|ahead| opened > 1 && self.peek(*ahead).kind != Kind::End) {
            depth = depth + usize::from(self.is(ahead, "(")) - usize::from(self.is(ahead, ")"));
            if depth < opened && self.is(ahead, ")") {
                let is_continued = ["UNION", "INTERSECT", "EXCEPT", "ORDER", "LIMIT", "OFFSET"];
                if !self.is(ahead + 1, ")") || depth == 1 {
                    return self.is(ahead + 1, ")") || is_continued.iter().any(|word| self.is(ahead + 1, word));
                }
            }
        }
        true
    }

    /// A subquery in an expression.
    pub(super) fn subquery(&mut self, usage: Usage) -> Result<Expression> {
        if !self.is_standard {
            return Err(self.requires_standard_sql("A subquery"));
        }
        Ok(Expression::Subquery(Box::new(Subquery { usage, query: Arc::new(self.parenthesized_query()?) })))
    }

    /// `ARRAY(SELECT …)`, as an aggregation of that query.
    pub(super) fn array_of_query(&mut self) -> Result<Expression> {
        let (text, start) = (self.text, self.advance().start);
        let refused = || {
            ParseError::invalid(
                text,
                start,
                "ARRAY(…) accepts only a plain SELECT of one column: use ARRAY_AGG".to_owned(),
            )
        };
        let Expression::Subquery(mut subquery) = self.subquery(Usage::Scalar)? else { return Err(refused()) };
        let Query { body: Body::Select(select), order_by, limit: None, offset: 0, .. } =
            Arc::make_mut(&mut subquery.query)
        else {
            return Err(refused());
        };
        let is_plain = !select.is_distinct && select.distinct_on.is_empty() && select.group_by.is_empty();
        let ([SelectItem::Single { expression, alias }], true) = (&mut select.items[..], is_plain) else {
            return Err(refused());
        };
        let mut order_by = std::mem::take(order_by);
        for (key, _) in &mut order_by {
            let is_alias = matches!(key, Expression::Column { source: None, name } if alias.as_ref() == Some(name));
            if is_alias || *key == Expression::Literal(Value::Integer(1)) {
                key.clone_from(expression);
            }
        }
        let arguments = vec![expression.clone()];
        let all = AggregateCall { name: "ARRAY_AGG".to_owned(), arguments, order_by, ..AggregateCall::default() };
        *expression =
            call("COALESCE", [Expression::Aggregate(Box::new(all)), Expression::Literal(Value::string("{}"))]);
        Ok(Expression::Subquery(subquery))
    }

    /// Whether `ANY (`, `SOME (` or `ALL (` comes next.
    pub(super) fn is_quantifier(&self) -> bool {
        self.is_standard && self.is(1, "(") && ["ANY", "SOME", "ALL"].iter().any(|word| self.is(0, word))
    }

    /// What follows the operator of a comparison with a quantifier.
    pub(super) fn quantified(&mut self, value: Expression, operator: Operator) -> Result<Expression> {
        let is_all = self.is(0, "ALL");
        self.advance();
        let operator = if is_all { opposite(operator) } else { operator };
        let any = if self.encloses_query(0) {
            self.subquery(Usage::Any(value, operator))?
        } else {
            self.want("(")?;
            let (start, array) = (self.size(), self.expression()?);
            self.count_copies(1, start)?;
            self.want(")")?;
            any_element(value, operator, array)
        };
        Ok(if is_all { Expression::Not(Box::new(any)) } else { any })
    }

    pub(super) fn parenthesized_query(&mut self) -> Result<Query> {
        self.want("(")?;
        self.deeper(DEPTH)?;
        let query = self.query()?;
        self.depth -= DEPTH;
        self.want(")").map(|()| query)
    }

    fn query(&mut self) -> Result<Query> {
        let mut with = Vec::new();
        if self.take("WITH") {
            if self.is(0, "RECURSIVE") && !self.is(1, "AS") {
                return Err(self.invalid("Recursive queries are not supported: join the table once for each level"));
            }
            with = self.list(|parser| {
                let alias = parser.alias()?;
                parser.want("AS")?;
                let _ = parser.take("MATERIALIZED") || parser.take_all(&["NOT", "MATERIALIZED"]);
                Ok((alias, Arc::new(parser.parenthesized_query()?)))
            })?;
        }
        let body = self
            .set_operations(&[("UNION", SetOperation::Union), ("EXCEPT", SetOperation::Except)], |parser| {
                parser.set_operations(&[("INTERSECT", SetOperation::Intersect)], Self::simple_query)
            })?;
        self.refuse_unsupported()?;
        let order_by = self.in_last_scope(Self::order_by)?;
        let (early_offset, limit) = (self.offset()?, self.limit()?);
        let offset = if early_offset.is_some() { early_offset } else { self.offset()? };
        self.refuse_unsupported()?;
        Ok(Query { with, body, order_by, limit, offset: offset.unwrap_or(0) })
    }

    /// Operations of equal precedence, from left to right.
    fn set_operations(
        &mut self,
        operations: &[(&'static str, SetOperation)],
        operand: fn(&mut Self) -> Result<Body>,
    ) -> Result<Body> {
        let (depth, mut body, mut previous) = (self.depth, operand(self)?, None);
        while let Some(&(_, operation)) = operations.iter().find(|(word, _)| self.take(word)) {
            let keeps_duplicates = !self.take("DISTINCT") && self.take("ALL");
            let is_same = previous.replace((operation, keeps_duplicates)) == Some((operation, keeps_duplicates));
            let next = operand(self)?.into();
            if let (Body::Set { parts, .. }, true) = (&mut body, is_same) {
                parts.push(next);
            } else {
                self.deeper(5)?;
                body = Body::Set { operation, keeps_duplicates, parts: vec![body.into(), next] };
            }
        }
        self.depth = depth;
        Ok(body)
    }

    fn simple_query(&mut self) -> Result<Body> {
        if self.is(0, "(") {
            return Ok(Body::Parenthesized(Box::new(self.parenthesized_query()?)));
        }
        if !self.take("VALUES") {
            return self.select().map(Body::Select);
        }
        self.paths.enter();
        let rows = self.list(|parser| parser.parenthesized(Self::expression))?;
        self.paths.leave();
        Ok(Body::Values(rows))
    }

    fn select(&mut self) -> Result<Box<Select>> {
        self.want("SELECT")?;
        self.paths.enter();
        let has_keys = self.take_all(&["DISTINCT", "ON"]);
        let distinct_on = if has_keys { self.parenthesized(Self::expression)? } else { Vec::new() };
        let is_distinct = !has_keys && !self.take("ALL") && self.take("DISTINCT");
        let (items, labels): (Vec<SelectItem>, Vec<_>) = self.list(Self::labeled_item)?.into_iter().unzip();
        let from = if self.take("FROM") { Some(self.tables()?) } else { None };
        from.iter().for_each(|table| self.paths.add_table(table));
        let select = Box::new(Select {
            is_distinct,
            distinct_on,
            items,
            labels: labels.into_iter().flatten().collect(),
            from,
            filter: self.condition("WHERE")?,
            group_by: if self.take("GROUP") { self.grouping_sets()? } else { Vec::new() },
            having: self.condition("HAVING")?,
            windows: if self.take("WINDOW") { self.list(Self::named_window)? } else { Vec::new() },
            qualify: self.condition("QUALIFY")?,
        });
        self.paths.leave();
        Ok(select)
    }

    /// An item of the `SELECT` list, and its text if its column gets a generated name.
    fn labeled_item(&mut self) -> Result<(SelectItem, Option<String>)> {
        let (start, position, mut item) = (self.current().start, self.position, self.select_item()?);
        if let SelectItem::Single { expression, alias: alias @ None } = &mut item
            && !matches!(expression.uncast(), Expression::Column { .. } | Expression::Field(..))
        {
            *alias = self.column_name(expression, position);
        }
        let is_unnamed = matches!(&item, SelectItem::Single { expression, alias: None }
            if !matches!(expression.uncast(), Expression::Column { .. } | Expression::Field(..)));
        let label = is_unnamed.then(|| {
            let text = self.text.get(start..self.tokens[self.position - 1].end).unwrap_or_default();
            Vec::from_iter(text.split_whitespace()).join(" ")
        });
        Ok((item, label))
    }

    /// `ORDER BY`, if it comes next. As in PostgreSQL, null is greater than any value.
    pub(super) fn order_by(&mut self) -> Result<Vec<(Expression, SortOrder)>> {
        if !self.take_all(&["ORDER", "BY"]) {
            return Ok(Vec::new());
        }
        let keys = self.list(|parser| {
            if parser.is_row() {
                let (fields, is_descending) =
                    (parser.parenthesized(Self::expression)?, !parser.take("ASC") && parser.take("DESC"));
                let order = SortOrder { is_descending, nulls_first: is_descending };
                return Ok(Vec::from_iter(fields.into_iter().map(|field| (field, order))));
            }
            let expression = if parser.take("ALL") { Expression::Star } else { parser.expression()? };
            let is_descending = !parser.take("ASC") && parser.take("DESC");
            let nulls_first =
                !parser.take_all(&["NULLS", "LAST"]) && (parser.take_all(&["NULLS", "FIRST"]) || is_descending);
            Ok(vec![(expression, SortOrder { is_descending, nulls_first })])
        });
        keys.map(|keys| keys.concat())
    }

    /// Whether a row of names, such as `(a, b)`, comes next.
    fn is_row(&self) -> bool {
        let is_name = |ahead: usize| matches!(self.peek(ahead).kind, Kind::Word | Kind::QuotedName);
        let end = (1..).step_by(2).find(|ahead| !is_name(*ahead) || !self.is(ahead + 1, ",")).unwrap_or(1);
        self.is(0, "(") && end > 1 && is_name(end) && self.is(end + 1, ")")
    }

    fn offset(&mut self) -> Result<Option<u64>> {
        if !self.take("OFFSET") {
            return Ok(None);
        }
        let offset = self.row_count("OFFSET")?.unwrap_or(0);
        let _ = self.take("ROWS") || self.take("ROW");
        Ok(Some(offset))
    }

    fn condition(&mut self, keyword: &'static str) -> Result<Option<Expression>> {
        if self.take(keyword) { self.expression().map(Some) } else { Ok(None) }
    }

    pub(super) fn alias(&mut self) -> Result<Alias> {
        Ok(Alias { name: self.name()?, columns: if self.is(0, "(") { self.names()? } else { Vec::new() } })
    }

    pub(super) fn names(&mut self) -> Result<Vec<String>> {
        self.parenthesized(Self::name)
    }

    /// A list in parentheses.
    pub(super) fn parenthesized<T>(&mut self, element: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.want("(")?;
        let elements = self.list(element)?;
        self.want(")").map(|()| elements)
    }
}

/// Whether a comparison is true for an element of an array.
fn any_element(value: Expression, operator: Operator, array: Expression) -> Expression {
    let is_flat = |list: &[Expression]| !list.is_empty() && !list.iter().any(|one| matches!(one, Expression::Array(_)));
    match array {
        Expression::Array(list) if operator == Operator::Equal && is_flat(&list) => {
            Expression::In { value: Box::new(value), list }
        }
        array => {
            // No column can be written with these names, unless it is quoted.
            let parameters = ["(any)", "(element)"].map(str::to_owned);
            let [any, element] = parameters.clone().map(|name| Expression::Column { source: None, name });
            let body = Box::new(binary(Operator::Or, any, binary(operator, value, element)));
            let step = Expression::Lambda { parameters: parameters.into(), body };
            let any = call("REDUCE", [array.clone(), Expression::Literal(Value::Boolean(false)), step]);
            let present = Expression::IsNull { value: Box::new(array), is_negated: true };
            Expression::Case { operand: None, branches: vec![(present, any)], otherwise: None }
        }
    }
}

/// The comparison that is true where another one is false.
fn opposite(operator: Operator) -> Operator {
    match operator {
        Operator::Equal => Operator::NotEqual,
        Operator::NotEqual => Operator::Equal,
        Operator::Less => Operator::GreaterOrEqual,
        Operator::LessOrEqual => Operator::Greater,
        Operator::Greater => Operator::LessOrEqual,
        _ => Operator::Less,
    }
}

//! Statements by their first word.

use super::error::STATEMENT;
use super::lexer::Kind;
use super::{Parser, Result};
use crate::ast::{
    Assertion, Description, Expression, InsertValues, Listing, Parsed, QueryChange, SourceKind, Statement,
};
use crate::value::Value;

type Read = for<'a> fn(&mut Parser<'a>) -> Result<Statement>;

/// The first words of statements, each with what reads the rest.
pub(super) const STATEMENTS: [(&str, Read); 21] = [
    ("SELECT", |parser| parser.query_statement()),
    ("WITH", |parser| parser.query_statement()),
    ("VALUES", |parser| parser.query_statement()),
    ("(", |parser| parser.query_statement()),
    ("CREATE", |parser| parser.create()),
    ("INSERT", |parser| parser.insert()),
    ("DROP", |parser| parser.drop_statement()),
    ("ALTER", |parser| parser.alter()),
    ("SHOW", |parser| parser.listing()),
    ("LIST", |parser| parser.listing()),
    ("DESCRIBE", |parser| parser.description().map(Statement::Describe)),
    ("EXPLAIN", |parser| parser.explain()),
    ("PRINT", |parser| parser.print()),
    ("TERMINATE", |parser| parser.query_change(QueryChange::Terminate)),
    ("PAUSE", |parser| parser.query_change(QueryChange::Pause)),
    ("RESUME", |parser| parser.query_change(QueryChange::Resume)),
    ("SET", |parser| parser.set(false)),
    ("UNSET", |parser| parser.string().map(Statement::UnsetProperty)),
    ("DEFINE", |parser| parser.define()),
    ("UNDEFINE", |parser| parser.want_kind(Kind::Word, "a name").map(|name| Statement::Undefine(name.to_owned()))),
    ("ASSERT", |parser| parser.assertion().map(Statement::Assert)),
];

impl Parser<'_> {
    /// A statement with its text, up to the semicolon, which stays.
    pub(super) fn parsed(&mut self) -> Result<Parsed> {
        let start = self.current().start;
        let Some((_, read)) = STATEMENTS.into_iter().find(|(word, _)| self.is(0, word)) else {
            if self.is(0, "REFRESH") {
                return Err(self.invalid("REFRESH is not supported: a materialized view is updated continuously"));
            }
            return Err(self.expecting(STATEMENT));
        };
        self.advance();
        let statement = self.with_paths(|parser| {
            let statement = read(parser)?;
            if parser.is(0, ";") { Ok(statement) } else { Err(parser.expecting(";")) }
        })?;
        Ok(Parsed { statement, text: self.replaced.apply(self.text, start..self.current().end) })
    }

    fn insert(&mut self) -> Result<Statement> {
        self.want("INTO")?;
        let target = self.source_name()?;
        if self.is(0, "(") || self.is(0, "VALUES") {
            return self.values(target, "VALUES").map(Statement::InsertValues);
        }
        let properties = self.properties()?;
        Ok(Statement::InsertInto { target, properties, query: self.persistent_query()? })
    }

    /// Columns in parentheses, a word, and the values.
    fn values(&mut self, target: String, word: &'static str) -> Result<InsertValues> {
        let mut columns = Vec::new();
        if self.take("(") {
            columns = self.list(Self::name)?;
            self.want(")")?;
        }
        self.want(word)?;
        self.want("(")?;
        let values: Vec<Expression> = if self.is(0, ")") { Vec::new() } else { self.list(Self::value_expression)? };
        self.want(")")?;
        Ok(InsertValues { target, columns, values })
    }

    fn drop_statement(&mut self) -> Result<Statement> {
        if self.take("TYPE") {
            let if_exists = self.take_all(&["IF", "EXISTS"]);
            return Ok(Statement::DropType { if_exists, name: self.name()? });
        }
        if self.take("CONNECTOR") {
            let if_exists = self.take_all(&["IF", "EXISTS"]);
            return Ok(Statement::DropConnector { if_exists, name: self.name()? });
        }
        if self.take("INDEX") {
            return self.drop_index();
        }
        let is_materialized = self.take_all(&["MATERIALIZED", "VIEW"]);
        if is_materialized || self.take("VIEW") {
            let if_exists = self.take_all(&["IF", "EXISTS"]);
            let name = self.source_name()?;
            if self.is(0, "CASCADE") {
                return Err(self.invalid("CASCADE is not supported: drop the views that read this one first"));
            }
            return Ok(Statement::DropView { is_materialized, if_exists, name });
        }
        let kind = self.source_kind()?;
        let if_exists = self.take_all(&["IF", "EXISTS"]);
        let name = self.source_name()?;
        Ok(Statement::DropSource { kind, if_exists, name, delete_topic: self.take_all(&["DELETE", "TOPIC"]) })
    }

    fn alter(&mut self) -> Result<Statement> {
        if self.take("SYSTEM") {
            return self.set(true);
        }
        let kind = self.source_kind()?;
        let name = self.source_name()?;
        let columns = self.list(|parser| {
            parser.want("ADD")?;
            // COLUMN is a name too: in `ADD COLUMN INT` it is that of the column.
            if !matches!(parser.peek(2).kind, Kind::Symbol | Kind::End) {
                parser.take("COLUMN");
            }
            Ok((parser.name()?, parser.sql_type()?))
        })?;
        Ok(Statement::AlterSource { kind, name, columns })
    }

    fn listing(&mut self) -> Result<Statement> {
        let subjects: [(&[&'static str], Listing); 15] = [
            (&["ALL", "TOPICS"], Listing::Topics { all: true }),
            (&["TOPICS"], Listing::Topics { all: false }),
            (&["STREAMS"], Listing::Streams),
            (&["TABLES"], Listing::Tables),
            (&["VIEWS"], Listing::Views),
            (&["MATERIALIZED", "VIEWS"], Listing::MaterializedViews),
            (&["QUERIES"], Listing::Queries),
            (&["FUNCTIONS"], Listing::Functions),
            (&["PROPERTIES"], Listing::Properties),
            (&["CONNECTOR", "PLUGINS"], Listing::ConnectorPlugins),
            (&["CONNECTORS"], Listing::Connectors { is_sink: None }),
            (&["SOURCE", "CONNECTORS"], Listing::Connectors { is_sink: Some(false) }),
            (&["SINK", "CONNECTORS"], Listing::Connectors { is_sink: Some(true) }),
            (&["TYPES"], Listing::Types),
            (&["VARIABLES"], Listing::Variables),
        ];
        let found = subjects.into_iter().find(|(words, _)| self.take_all(words));
        let Some((_, subject)) = found else { return Err(self.unexpected()) };
        let can_be_extended =
            matches!(subject, Listing::Topics { .. } | Listing::Streams | Listing::Tables | Listing::Queries);
        Ok(Statement::List { subject, is_extended: can_be_extended && self.take("EXTENDED") })
    }

    fn description(&mut self) -> Result<Description> {
        if self.take("CONNECTOR") {
            return self.name().map(Description::Connector);
        }
        if self.is(0, "FUNCTION") && !self.is(1, ";") && !self.is(1, "EXTENDED") {
            self.advance();
            return self.name().map(Description::Function);
        }
        let kind = [("STREAMS", SourceKind::Stream), ("TABLES", SourceKind::Table)];
        if let Some((_, kind)) = kind.into_iter().find(|(word, _)| self.take(word)) {
            return Ok(Description::All { kind, is_extended: self.take("EXTENDED") });
        }
        Ok(Description::Source { name: self.source_or_topic()?, is_extended: self.take("EXTENDED") })
    }

    fn explain(&mut self) -> Result<Statement> {
        if self.is(1, ";") {
            return self.name().map(Statement::ExplainQuery);
        }
        self.nested(Self::parsed).map(|parsed| Statement::ExplainStatement(Box::new(parsed)))
    }

    fn print(&mut self) -> Result<Statement> {
        let topic = self.resource_name()?;
        let from_beginning = self.take_all(&["FROM", "BEGINNING"]);
        let has_interval = self.take("INTERVAL") || self.take("SAMPLE");
        let interval = if has_interval { self.count("INTERVAL")? } else { 1 };
        let limit = if self.take("LIMIT") { Some(self.count("LIMIT")?) } else { None };
        Ok(Statement::Print { topic, from_beginning, interval, limit })
    }

    /// The name of a topic or a subject, as it is written, or a string.
    pub(super) fn resource_name(&mut self) -> Result<String> {
        if self.current().kind == Kind::Text {
            return self.string();
        }
        let written = self.written_name()?;
        Ok(if written.starts_with(['`', '"']) { super::literal::unquoted(&written) } else { written.into_owned() })
    }

    fn query_change(&mut self, change: QueryChange) -> Result<Statement> {
        let query = if self.take("ALL") { None } else { Some(self.name()?) };
        Ok(Statement::ChangeQuery { change, query })
    }

    fn set(&mut self, is_system: bool) -> Result<Statement> {
        let name = self.string()?;
        self.want("=")?;
        Ok(Statement::SetProperty { name, value: self.string()?, is_system })
    }

    fn define(&mut self) -> Result<Statement> {
        let name = self.want_kind(Kind::Word, "a name")?.to_owned();
        self.want("=")?;
        Ok(Statement::Define { name, value: self.string()? })
    }

    fn assertion(&mut self) -> Result<Assertion> {
        if self.take("VALUES") {
            let target = self.source_name()?;
            return self.values(target, "VALUES").map(Assertion::Values);
        }
        if self.take_all(&["NULL", "VALUES"]) {
            let target = self.source_name()?;
            return self.values(target, "KEY").map(Assertion::Tombstone);
        }
        let is_absent = self.take_all(&["NOT", "EXISTS"]);
        if self.take("TOPIC") {
            let name = self.resource_name()?;
            let properties = self.properties()?;
            return Ok(Assertion::Topic { is_absent, name, properties, timeout: self.timeout()? });
        }
        if self.take("SCHEMA") {
            return self.schema_assertion(is_absent);
        }
        if is_absent {
            return Err(self.unexpected());
        }
        let kind = self.source_kind()?;
        let name = self.source_name()?;
        let columns = self.columns(kind)?;
        let properties = self.properties()?;
        let (or_replace, if_not_exists, is_source) = (false, false, false);
        Ok(Assertion::Source(crate::ast::CreateSource {
            kind,
            or_replace,
            if_not_exists,
            is_source,
            name,
            columns,
            properties,
        }))
    }

    fn schema_assertion(&mut self, is_absent: bool) -> Result<Assertion> {
        let subject = if self.take("SUBJECT") { Some(self.resource_name()?) } else { None };
        let id = if self.take("ID") {
            match self.literal()? {
                Value::Integer(id) => Some(id),
                _ => return Err(self.invalid("ID requires an integer")),
            }
        } else {
            None
        };
        if subject.is_none() && id.is_none() {
            return Err(self.invalid("ASSERT SCHEMA requires SUBJECT, ID or both"));
        }
        Ok(Assertion::Schema { is_absent, subject, id, timeout: self.timeout()? })
    }

    fn timeout(&mut self) -> Result<Option<std::time::Duration>> {
        if self.take("TIMEOUT") { self.duration().map(Some) } else { Ok(None) }
    }
}

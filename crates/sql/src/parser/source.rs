//! What `CREATE` makes: streams, tables, types and connectors.

use std::collections::{BTreeMap, BTreeSet};

use super::error::ParseError;
use super::{Name, Parser, Result};
use crate::ast::{ColumnDefinition, ColumnRole, CreateAs, CreateSource, Properties, SourceKind, Statement};
use crate::types::SqlType;
use crate::value::Value;

impl Parser<'_> {
    /// What follows `CREATE`.
    pub(super) fn create(&mut self) -> Result<Statement> {
        let or_replace = self.take_all(&["OR", "REPLACE"]);
        if !or_replace {
            if self.take("TYPE") {
                return self.create_type();
            }
            if self.is(0, "INDEX") || self.is(0, "UNIQUE") {
                return self.create_index();
            }
            if self.take_all(&["SINK", "CONNECTOR"]) {
                return self.create_connector(true);
            }
            if self.take_all(&["SOURCE", "CONNECTOR"]) {
                return self.create_connector(false);
            }
        }
        if self.is(0, "MATERIALIZED") || self.is(0, "VIEW") {
            return self.create_view(or_replace);
        }
        let is_source = self.take("SOURCE");
        let kind = self.source_kind()?;
        let if_not_exists = self.take_all(&["IF", "NOT", "EXISTS"]);
        let name = self.source_name()?;
        let columns = self.columns(kind)?;
        let properties = self.properties()?;
        if is_source || !columns.is_empty() || !self.take("AS") {
            return Ok(Statement::CreateSource(CreateSource {
                kind,
                or_replace,
                if_not_exists,
                is_source,
                name,
                columns,
                properties,
            }));
        }
        let query = self.persistent_query()?;
        if query.limit.is_some() {
            let kind = if kind == SourceKind::Stream { "STREAM" } else { "TABLE" };
            return Err(self
                .invalid(format!("A persistent query cannot have a LIMIT. Remove it from CREATE {kind} AS SELECT.")));
        }
        Ok(Statement::CreateAs(CreateAs { kind, or_replace, if_not_exists, name, properties, query }))
    }

    /// `STREAM` or `TABLE`.
    pub(super) fn source_kind(&mut self) -> Result<SourceKind> {
        if self.take("STREAM") {
            return Ok(SourceKind::Stream);
        }
        self.want("TABLE").map(|()| SourceKind::Table)
    }

    /// The name of a stream or table, which is part of names in Kafka.
    pub(super) fn source_name(&mut self) -> Result<String> {
        if let Some(name) = self.relation_name()? {
            return Ok(name);
        }
        let start = self.current().start;
        let name = self.name()?;
        if name.contains(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '-') {
            let cause = "A stream or table name may contain only letters, digits, underscores and hyphens.";
            return Err(ParseError::invalid(self.text, start, format!("{cause} Rename {}", Name(&name))));
        }
        Ok(name)
    }

    /// The columns of a stream or table, if they are listed.
    pub(super) fn columns(&mut self, kind: SourceKind) -> Result<Vec<ColumnDefinition>> {
        if !self.take("(") {
            return Ok(Vec::new());
        }
        let mut names = BTreeSet::new();
        let mut columns = Vec::new();
        loop {
            let start = self.position;
            let column = self.column()?;
            let quoted = Name(&column.name);
            let cause = match (&column.role, kind) {
                _ if !names.insert(column.name.clone()) => format!("Column {quoted} is given more than once"),
                (ColumnRole::PrimaryKey, SourceKind::Stream) => {
                    format!("Column {quoted}: PRIMARY KEY is allowed only in a table. Use KEY for a stream.")
                }
                (ColumnRole::Key, SourceKind::Table) => {
                    format!("Column {quoted}: KEY is allowed only in a stream. Use PRIMARY KEY for a table.")
                }
                _ => String::new(),
            };
            if !cause.is_empty() {
                self.position = start;
                return Err(self.invalid(cause));
            }
            columns.push(column);
            if !self.take(",") {
                break;
            }
        }
        self.want(")")?;
        Ok(columns)
    }

    fn column(&mut self) -> Result<ColumnDefinition> {
        let name = self.name()?;
        let at_type = self.position;
        let sql_type = self.sql_type()?;
        let role = if self.take("KEY") {
            ColumnRole::Key
        } else if self.take_all(&["PRIMARY", "KEY"]) {
            ColumnRole::PrimaryKey
        } else if self.take("HEADERS") {
            ColumnRole::Headers
        } else if self.take("HEADER") {
            self.want("(")?;
            let header = self.string()?;
            self.want(")")?;
            ColumnRole::Header(header.trim().to_owned())
        } else {
            ColumnRole::Value
        };
        let (header, expected) = match &role {
            ColumnRole::Headers => {
                let header = SqlType::structure([("KEY", SqlType::String), ("VALUE", SqlType::Bytes)]);
                ("HEADERS".to_owned(), SqlType::array(header))
            }
            ColumnRole::Header(header) => (format!("HEADER('{header}')"), SqlType::Bytes),
            _ => return Ok(ColumnDefinition { name, sql_type, role }),
        };
        if sql_type != expected {
            self.position = at_type;
            return Err(self.invalid(format!("A {header} column needs type {expected}, not {sql_type}")));
        }
        Ok(ColumnDefinition { name, sql_type, role })
    }

    /// A `WITH` clause, or nothing.
    pub(super) fn properties(&mut self) -> Result<Properties> {
        if self.take("WITH") { self.entries(|name| name.to_ascii_uppercase()) } else { Ok(Properties::new()) }
    }

    /// What follows `WITH`.
    fn entries(&mut self, key: impl Fn(&str) -> String) -> Result<Properties> {
        let mut properties = Properties::new();
        self.want("(")?;
        loop {
            let start = self.position;
            let name = key(&self.resource_name()?);
            self.want("=")?;
            if properties.insert(name.clone(), self.literal()?).is_some() {
                self.position = start;
                return Err(self.invalid(format!("Property {name} is given more than once")));
            }
            if !self.take(",") {
                break;
            }
        }
        self.want(")")?;
        Ok(properties)
    }

    /// What follows `CREATE TYPE`.
    fn create_type(&mut self) -> Result<Statement> {
        let if_not_exists = self.take_all(&["IF", "NOT", "EXISTS"]);
        let name = self.name()?;
        self.want("AS")?;
        Ok(Statement::CreateType { if_not_exists, name, sql_type: self.sql_type()? })
    }

    /// What follows `CREATE SINK CONNECTOR` or `CREATE SOURCE CONNECTOR`.
    fn create_connector(&mut self, is_sink: bool) -> Result<Statement> {
        let if_not_exists = self.take_all(&["IF", "NOT", "EXISTS"]);
        let name = self.name()?;
        self.want("WITH")?;
        let start = self.position;
        let mut config = BTreeMap::new();
        for (name, value) in self.entries(str::to_owned)? {
            let text = match value {
                Value::String(text) => text.to_string(),
                Value::Boolean(value) => value.to_string(),
                Value::Integer(value) => value.to_string(),
                Value::Bigint(value) => value.to_string(),
                Value::Double(value) => value.to_string(),
                Value::Decimal(value) => value.to_plain_string(),
                _ => {
                    self.position = start;
                    return Err(self.invalid(format!("the connector property {name} is null")));
                }
            };
            config.insert(name, text);
        }
        Ok(Statement::CreateConnector { is_sink, if_not_exists, name, config })
    }
}

//! `COPY … TO STDOUT` and its options.

use std::sync::Arc;

use super::super::{Parser, Result};
use super::Command;
use crate::ast::relational::{Body, Select};
use crate::ast::{SelectItem, StandardQuery};
use crate::planner::column;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyFormat {
    Text,
    Csv,
    Binary,
}

#[derive(Debug, Clone)]
pub(crate) struct CopyOptions {
    pub(crate) format: CopyFormat,
    pub(crate) has_header: bool,
    pub(crate) delimiter: u8,
    pub(crate) null: String,
    pub(crate) quote: u8,
    pub(crate) quotes_all: bool,
}

impl Parser<'_> {
    /// What follows `COPY`.
    pub(super) fn copy(&mut self) -> Result<Command> {
        let query = if self.take("(") {
            self.inner_query().and_then(|query| self.want(")").map(|()| query))?
        } else {
            self.copied_table()?
        };
        if self.is(0, "FROM") {
            return Ok(self.skip_rest(Command::RowWrite("COPY FROM")));
        }
        self.want("TO")?;
        if !self.take("STDOUT") {
            return Ok(self.skip_rest(Command::Unsupported("COPY to a file or a program of the server")));
        }
        self.take("WITH");
        Ok(Command::Copy(query, self.copy_options()?))
    }

    fn copied_table(&mut self) -> Result<StandardQuery> {
        let start = self.current().start;
        let from = Some(self.plain_table()?);
        let items = match self.is(0, "(") {
            true => self
                .names()?
                .into_iter()
                .map(|name| SelectItem::Single { expression: column(name), alias: None })
                .collect(),
            false => vec![SelectItem::All { source: None }],
        };
        let query = Arc::new(Body::Select(Box::new(Select { items, from, ..Select::default() })).into());
        Ok(StandardQuery { query, text: self.text[start..self.current().start].to_owned(), has_type_length: false })
    }

    /// A list in parentheses, or the older form without parentheses and commas.
    fn copy_options(&mut self) -> Result<CopyOptions> {
        let (is_list, mut format, mut has_header, mut quotes_all) = (self.take("("), CopyFormat::Text, false, false);
        let (mut delimiter, mut null, mut quote) = (None, None, b'"');
        while !self.is(0, if is_list { ")" } else { ";" }) {
            let name = self.identifier()?;
            let is_flag = matches!(name.as_str(), "csv" | "binary" | "header");
            self.take("AS");
            let value = match name.as_str() {
                "force" | "force_quote" => {
                    self.take("QUOTE");
                    self.want("*").map(|()| String::new())?
                }
                _ if is_flag && (!is_list || self.is(0, ",") || self.is(0, ")")) => "true".to_owned(),
                _ => self.option_value()?,
            };
            match (name.as_str(), value.to_lowercase().as_str(), value.as_bytes()) {
                ("format", "text", _) => format = CopyFormat::Text,
                ("format", "csv", _) | ("csv", ..) => format = CopyFormat::Csv,
                ("format", "binary", _) | ("binary", ..) => format = CopyFormat::Binary,
                ("header", "true" | "on" | "1", _) => has_header = true,
                ("header", "false" | "off" | "0", _) => has_header = false,
                ("delimiter", _, &[byte]) if !b"\r\n\\.".contains(&byte) && !byte.is_ascii_alphanumeric() => {
                    delimiter = Some(byte)
                }
                ("quote", _, &[byte]) => quote = byte,
                ("null", ..) => null = Some(value),
                ("force" | "force_quote", ..) => quotes_all = true,
                ("encoding", "utf8" | "utf-8", _) => {}
                _ => return Err(self.invalid(format!("The option {name} {value} of COPY is not supported"))),
            }
            self.take(",");
        }
        self.take(")");
        let (usual_delimiter, usual_null) = if format == CopyFormat::Csv { (b',', "") } else { (b'\t', "\\N") };
        let (delimiter, null) = (delimiter.unwrap_or(usual_delimiter), null.unwrap_or_else(|| usual_null.to_owned()));
        Ok(CopyOptions { format, has_header, delimiter, null, quote, quotes_all })
    }
}

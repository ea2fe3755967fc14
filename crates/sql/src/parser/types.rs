//! Types of columns and of `CAST`.

use super::lexer::Kind;
use super::{NESTED, Parser, Result};
use crate::expression::decimal::MAX_PRECISION;
use crate::types::{Field, SqlType};

/// Types with one word.
const PRIMITIVE: [(&str, SqlType); 11] = [
    ("BOOLEAN", SqlType::Boolean),
    ("INT", SqlType::Integer),
    ("INTEGER", SqlType::Integer),
    ("BIGINT", SqlType::Bigint),
    ("DOUBLE", SqlType::Double),
    ("VARCHAR", SqlType::String),
    ("STRING", SqlType::String),
    ("BYTES", SqlType::Bytes),
    ("TIME", SqlType::Time),
    ("DATE", SqlType::Date),
    ("TIMESTAMP", SqlType::Timestamp),
];

/// The names of these types in PostgreSQL and DuckDB. A type from `CREATE TYPE` takes precedence.
const ALIASES: [(&[&str], SqlType); 8] = [
    (&["BOOL"], SqlType::Boolean),
    (&["TINYINT", "SMALLINT", "INT2", "INT4"], SqlType::Integer),
    (&["INT8"], SqlType::Bigint),
    (&["FLOAT", "FLOAT4", "FLOAT8", "REAL"], SqlType::Double),
    (&["TEXT"], SqlType::String),
    (&["BYTEA"], SqlType::Bytes),
    (&["DATETIME"], SqlType::Timestamp),
    (&["TIMESTAMPTZ"], SqlType::TimestampTz),
];
/// Whether a type would give the name of a built-in one another meaning.
pub(crate) fn hides_built_in_type(name: &str, sql_type: &SqlType) -> bool {
    matches!(name, "NUMERIC" | "INTERVAL")
        || ALIASES.iter().any(|(names, built_in)| names.contains(&name) && built_in.in_ksqldb() != sql_type.in_ksqldb())
}

/// Maximum number of types that those of `CREATE TYPE` bring into a text. They can double with every use.
/// A long name of a field counts as several.
const EXPANDED_MAX: usize = 100_000;

impl Parser<'_> {
    /// A type.
    pub(super) fn sql_type(&mut self) -> Result<SqlType> {
        self.nested(|parser| {
            let mut sql_type = parser.plain_type()?;
            let depth = parser.depth;
            while parser.is(0, "ARRAY") || parser.is(0, "[") && parser.is(1, "]") {
                if !parser.take_all(&["[", "]"]) {
                    parser.advance();
                }
                parser.deeper(NESTED)?;
                sql_type = SqlType::array(sql_type);
            }
            parser.depth = depth;
            Ok(sql_type)
        })
    }

    fn plain_type(&mut self) -> Result<SqlType> {
        let is_generic = self.is(1, "<");
        if is_generic && self.take_all(&["ARRAY", "<"]) {
            let element = self.sql_type()?;
            self.want(">")?;
            return Ok(SqlType::array(element));
        }
        if is_generic && self.take_all(&["MAP", "<"]) {
            let key = self.sql_type()?;
            self.want(",")?;
            let value = self.sql_type()?;
            self.want(">")?;
            return Ok(SqlType::map(key, value));
        }
        if self.take_all(&["STRUCT", "<>"]) {
            return Ok(SqlType::Struct([].into()));
        }
        if is_generic && self.take_all(&["STRUCT", "<"]) {
            return self.structure();
        }
        if self.is(1, "PRECISION") && self.take_all(&["DOUBLE", "PRECISION"]) {
            return Ok(SqlType::Double);
        }
        if self.is(1, "VARYING") && self.take_all(&["CHARACTER", "VARYING"]) {
            return self.skip_length().map(|()| SqlType::String);
        }
        let is_decimal = self.take("DECIMAL") || !self.types.contains_key("NUMERIC") && self.take("NUMERIC");
        if is_decimal { self.decimal() } else { self.named_type() }
    }

    /// What follows `STRUCT<`.
    fn structure(&mut self) -> Result<SqlType> {
        if self.take(">") {
            return Ok(SqlType::Struct([].into()));
        }
        let mut names = std::collections::BTreeSet::new();
        let mut fields = Vec::new();
        loop {
            let start = self.position;
            let field = Field { name: self.name()?, sql_type: self.sql_type()? };
            if !names.insert(field.name.clone()) {
                self.position = start;
                return Err(self.invalid(format!("STRUCT field `{}` is given more than once", field.name)));
            }
            fields.push(field);
            if !self.take(",") {
                break;
            }
        }
        self.want(">")?;
        Ok(SqlType::Struct(fields.into()))
    }

    /// What follows `DECIMAL`.
    fn decimal(&mut self) -> Result<SqlType> {
        if !self.take("(") {
            return Ok(SqlType::Numeric);
        }
        let start = self.position;
        let precision: u32 = self.count("DECIMAL(PRECISION)")?;
        let scale: u32 = if self.take(",") { self.count("DECIMAL(SCALE)")? } else { 0 };
        if precision == 0 || precision < scale || precision > MAX_PRECISION {
            self.position = start;
            let cause = match precision {
                0 => "needs a precision of at least 1".to_owned(),
                _ if precision < scale => "cannot have a scale above its precision".to_owned(),
                _ => format!("allows a precision of at most {MAX_PRECISION}"),
            };
            return Err(self.invalid(format!("DECIMAL {cause}: DECIMAL({precision},{scale})")));
        }
        self.want(")")?;
        Ok(SqlType::Decimal { precision, scale })
    }

    /// A primitive type, or one of `CREATE TYPE`.
    fn named_type(&mut self) -> Result<SqlType> {
        let start = self.position;
        let name = self.name().map_err(|_| self.expecting("a type"))?;
        let primitive = PRIMITIVE.into_iter().find(|(word, _)| word.eq_ignore_ascii_case(&name));
        let alias =
            || ALIASES.into_iter().find(|(names, _)| names.contains(&name.as_str())).map(|(_, sql_type)| sql_type);
        let sql_type =
            match primitive.map(|(_, sql_type)| sql_type).or_else(|| self.types.get(&name).cloned()).or_else(alias) {
                Some(sql_type) => sql_type,
                None => {
                    self.position = start;
                    return Err(self.invalid(format!("There is no type named {name}")));
                }
            };
        self.expand(&sql_type)?;
        self.skip_length()?;
        let has_zone_clause = self.is(1, "TIME") && self.is(2, "ZONE");
        if has_zone_clause && sql_type == SqlType::Timestamp && self.take_all(&["WITH", "TIME", "ZONE"]) {
            return Ok(SqlType::TimestampTz);
        }
        if has_zone_clause && matches!(sql_type, SqlType::Timestamp | SqlType::Time) {
            self.take_all(&["WITHOUT", "TIME", "ZONE"]);
        }
        Ok(sql_type)
    }

    /// The length in `VARCHAR(20)` has no meaning in ksqlDB, and would shorten a value in standard SQL.
    fn skip_length(&mut self) -> Result<()> {
        if self.take("(") {
            self.has_type_length = true;
            self.list(
                |parser| {
                    if parser.take("STRING") { Ok("") } else { parser.want_kind(Kind::Integer, "an integer") }
                },
            )?;
            self.want(")")?;
        }
        Ok(())
    }

    /// Counts the types within a type, and checks how deep they are.
    fn expand(&mut self, sql_type: &SqlType) -> Result<()> {
        self.expanded += 1;
        if self.expanded > EXPANDED_MAX {
            return Err(self.invalid("the types in the SQL text are too large"));
        }
        self.nested(|parser| match sql_type {
            SqlType::Array(element) => parser.expand(element),
            SqlType::Map(key, value) => parser.expand(key).and_then(|()| parser.expand(value)),
            SqlType::Struct(fields) => fields.iter().try_for_each(|field| {
                parser.expanded += field.name.len() / crate::size::NODE;
                parser.expand(&field.sql_type)
            }),
            _ => Ok(()),
        })
    }
}

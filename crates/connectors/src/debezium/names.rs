//! [`Names`]: the topics of tables, and the names of schemas and fields.

use std::fmt;

use ottla_connect_api::config::{Config, InvalidConfig};

use super::properties::{
    FIELD_NAME_ADJUSTMENT, SCHEMA_NAME_ADJUSTMENT, TOPIC_DELIMITER, TOPIC_HEARTBEAT_NAME, TOPIC_HEARTBEAT_PREFIX,
    TOPIC_PREFIX, TOPIC_TRANSACTION,
};

/// The longest name of a topic.
const MAX_TOPIC: usize = 249;

/// The schema (in MySQL: the database) and the name of a table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct TableId {
    pub(crate) schema: String,
    pub(crate) table: String,
}

impl TableId {
    /// `"shop"."orders"`.
    pub(crate) fn quoted(&self) -> String {
        [&self.schema, &self.table].map(|name| format!("\"{}\"", name.replace('"', "\"\""))).join(".")
    }

    /// Parses a name of two parts, each of which may be in double quotes.
    pub(crate) fn unquoted(id: &str) -> Option<Self> {
        let mut names = vec![String::new()];
        let (mut letters, mut is_quoted) = (id.chars().peekable(), false);
        while let Some(letter) = letters.next() {
            match letter {
                '"' if is_quoted && letters.next_if_eq(&'"').is_some() => names.last_mut()?.push('"'),
                '"' => is_quoted = !is_quoted,
                '.' if !is_quoted => names.push(String::new()),
                letter => names.last_mut()?.push(letter),
            }
        }
        let [schema, table] = <[String; 2]>::try_from(names).ok()?;
        Some(Self { schema, table })
    }
}

impl fmt::Display for TableId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.schema, self.table)
    }
}

/// `schema.name.adjustment.mode` and `field.name.adjustment.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Adjustment {
    None,
    /// Other letters than Avro's become underscores.
    Avro,
    /// They and underscores become `_u` with their number.
    AvroUnicode,
}

impl Adjustment {
    fn parse(text: &str) -> Self {
        match text.to_ascii_lowercase().as_str() {
            "avro" => Self::Avro,
            "avro_unicode" => Self::AvroUnicode,
            _ => Self::None,
        }
    }

    /// The name in the letters of Avro. Only names of schemas have dots.
    fn apply(self, name: &str, has_dots: bool) -> String {
        if self == Self::None {
            return name.to_owned();
        }
        let mut adjusted = String::with_capacity(name.len());
        for (place, letter) in name.chars().enumerate() {
            let is_plain = letter.is_ascii_alphabetic() || (letter == '_' && self == Self::Avro);
            let is_later = letter.is_ascii_digit() || (letter == '.' && has_dots);
            match self {
                _ if is_plain || (is_later && place > 0) => adjusted.push(letter),
                Self::AvroUnicode => adjusted.push_str(&format!("_u{:04x}", u32::from(letter))),
                _ if letter.is_ascii_digit() => adjusted.extend(['_', letter]),
                _ => adjusted.push('_'),
            }
        }
        adjusted
    }
}

/// The topics of tables, and the names of schemas and fields.
#[derive(Debug, Clone)]
pub(crate) struct Names {
    /// `topic.prefix`, which is also the name of the server.
    pub(crate) prefix: String,
    /// The topic of heartbeats.
    pub(crate) heartbeat: String,
    /// The topic of transactions.
    pub(crate) transaction: String,
    delimiter: String,
    schemas: Adjustment,
    fields: Adjustment,
}

impl Names {
    pub(crate) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let (prefix, delimiter) = (config.string(&TOPIC_PREFIX)?, config.string(&TOPIC_DELIMITER)?);
        let named = config.string(&TOPIC_HEARTBEAT_NAME)?;
        let heartbeat = config.string(&TOPIC_HEARTBEAT_PREFIX)?;
        Ok(Self {
            heartbeat: if named.is_empty() { format!("{heartbeat}{delimiter}{prefix}") } else { named },
            transaction: format!("{prefix}{delimiter}{}", config.string(&TOPIC_TRANSACTION)?),
            schemas: Adjustment::parse(&config.string(&SCHEMA_NAME_ADJUSTMENT)?),
            fields: Adjustment::parse(&config.string(&FIELD_NAME_ADJUSTMENT)?),
            prefix,
            delimiter,
        })
    }

    /// The topic of a table. Letters that a topic cannot have become underscores.
    pub(crate) fn topic(&self, id: &TableId) -> String {
        let parts = [&self.prefix, &id.schema, &id.table].into_iter().filter(|part| !part.trim().is_empty());
        let name = parts.cloned().collect::<Vec<_>>().join(&self.delimiter);
        let valid = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '.' | '_' | '-');
        name.chars().map(|letter| if valid(letter) { letter } else { '_' }).take(MAX_TOPIC).collect()
    }

    /// The name of a schema as `schema.name.adjustment.mode` wants it.
    pub(crate) fn schema(&self, name: &str) -> String {
        self.schemas.apply(name, true)
    }

    /// The name of a field as `field.name.adjustment.mode` wants it.
    pub(crate) fn field(&self, name: &str) -> String {
        self.fields.apply(name, false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_and_schemas_are_named_after_tables() {
        let config = [("topic.prefix", "shop"), ("schema.name.adjustment.mode", "avro")];
        let names = Names::new(&Config::from(config)).unwrap();
        let id = TableId { schema: "public".to_owned(), table: "größe 1".to_owned() };
        assert_eq!(names.topic(&id), "shop.public.gr__e_1");
        assert_eq!(
            (names.heartbeat.as_str(), names.transaction.as_str()),
            ("__debezium-heartbeat.shop", "shop.transaction")
        );
        assert_eq!((names.schema("1-a.b_c"), names.field("1-a.b")), ("_1_a.b_c".to_owned(), "1-a.b".to_owned()));
        assert_eq!(Adjustment::AvroUnicode.apply("a_b-1", true), "a_u005fb_u002d1");
        assert_eq!(Adjustment::Avro.apply("a.b", false), "a_b");
    }
}

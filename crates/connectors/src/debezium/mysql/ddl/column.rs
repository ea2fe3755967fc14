//! Columns and keys as `CREATE TABLE` and `ALTER TABLE` declare them.

use super::super::defaults::DefaultValue;
use super::super::tables::{Column, Key};
use super::tokens::{Cursor, Token};
use super::{Dialect, types};

/// The place that `ALTER TABLE` gives to a column.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(in super::super) enum Place {
    /// That of the changed column, or the last.
    #[default]
    Usual,
    First,
    After(String),
}

/// A column with what its declaration says of keys and its place.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(in super::super) struct Definition {
    pub(in super::super) column: Column,
    pub(in super::super) place: Place,
    pub(in super::super) is_primary: bool,
    pub(in super::super) is_unique: bool,
    pub(in super::super) is_generated: bool,
    /// Whether the table keeps earlier values of the column (`WITH SYSTEM VERSIONING`).
    pub(in super::super) is_versioned: bool,
    /// Whether the column has the time since which a row of such a table is valid.
    pub(in super::super) is_row_start: bool,
}

/// Reads a column from its name on.
pub(super) fn column(mut cursor: Cursor<'_>, dialect: Dialect) -> Option<Definition> {
    let name = cursor.name()?;
    let typed = types::read(&mut cursor, dialect)?;
    let mut definition = Definition::default();
    let column = &mut definition.column;
    (column.name, column.kind) = (name, typed.kind);
    column.charset = typed.charset.map(str::to_owned);
    if typed.is_serial {
        (column.is_required, column.is_numbered, definition.is_unique) = (true, true, true);
    }
    while !cursor.0.is_empty() {
        if cursor.has("PARTITION") {
            break;
        }
        attribute(&mut cursor, &mut definition)?;
    }
    Some(definition)
}

/// Reads what stands behind a type, and passes over what does not change records.
fn attribute(cursor: &mut Cursor<'_>, definition: &mut Definition) -> Option<()> {
    let column = &mut definition.column;
    if let Some(charset) = charset(cursor) {
        column.charset = charset.or(column.charset.take());
    } else if cursor.take("BYTE") {
        column.charset = Some("binary".to_owned());
    } else if cursor.take("UNSIGNED") {
        column.kind.push_str(" unsigned");
    } else if cursor.take("ZEROFILL") {
        let unsigned = if column.kind.ends_with("unsigned") { "" } else { " unsigned" };
        column.kind.push_str(&format!("{unsigned} zerofill"));
    } else if cursor.take("NOT NULL") {
        column.is_required = true;
    } else if cursor.take("NULL") {
        column.is_required = false;
    } else if cursor.take("SERIAL DEFAULT VALUE") {
        (column.is_required, column.is_numbered, definition.is_unique) = (true, true, true);
    } else if cursor.take("DEFAULT") {
        column.default = default(cursor)?;
    } else if cursor.take("AUTO_INCREMENT") {
        column.is_numbered = true;
    } else if cursor.take("PRIMARY") || cursor.has("KEY") {
        cursor.take("KEY");
        (definition.is_primary, column.is_required) = (true, true);
    } else if cursor.take("UNIQUE") {
        cursor.take("KEY");
        definition.is_unique = true;
    } else if cursor.take("ON") {
        // ON UPDATE now(), or what happens to foreign keys.
        cursor.next();
        let _ = cursor.take("SET NULL") || cursor.take("SET DEFAULT") || cursor.next().is_some();
    } else if cursor.take("WITH SYSTEM VERSIONING") {
        definition.is_versioned = true;
    } else if cursor.take("ROW START") {
        definition.is_row_start = true;
    } else if cursor.take("AS") {
        definition.is_generated = true;
    } else if cursor.take("FIRST") {
        definition.place = Place::First;
    } else if cursor.take("AFTER") {
        definition.place = Place::After(cursor.name()?);
    } else if cursor.take_any(&["COMMENT", "CONSTRAINT", "COLUMN_FORMAT", "STORAGE", "NOT"]) {
        cursor.next();
    } else if cursor.take("REFERENCES") {
        cursor.name()?;
    } else if cursor.group().is_none() {
        cursor.next();
    }
    Some(())
}

/// Reads `CHARACTER SET utf8`, `CHARSET=utf8` or `COLLATE utf8_bin`. A collation that does not tell its character set
/// leaves `None`.
pub(super) fn charset(cursor: &mut Cursor<'_>) -> Option<Option<String>> {
    let name = |cursor: &mut Cursor<'_>| {
        cursor.take_sign('=');
        cursor.name().map(|name| name.to_ascii_lowercase())
    };
    if cursor.take_any(&["CHARACTER SET", "CHAR SET", "CHARSET"]) {
        return Some(name(cursor));
    }
    if cursor.take("COLLATE") {
        let collation = name(cursor)?;
        let charset = collation.split('_').next().unwrap_or_default().to_owned();
        return Some(Some(charset).filter(|charset| !matches!(charset.as_str(), "uca1400" | "default")));
    }
    cursor
        .take("ASCII")
        .then(|| Some("latin1".to_owned()))
        .or_else(|| cursor.take("UNICODE").then(|| Some("ucs2".to_owned())))
}

/// Reads a default. `Some(None)` is null.
pub(super) fn default(cursor: &mut Cursor<'_>) -> Option<Option<DefaultValue>> {
    let literal = |text: &str| Some(DefaultValue::literal(text));
    let mut before = *cursor;
    Some(match cursor.next()? {
        Token::Text(text) => literal(text),
        Token::Number(number) => literal(number),
        Token::Bits(bits) => literal(&format!("b'{bits}'")),
        Token::Sign(sign @ ('-' | '+')) => match cursor.next()? {
            Token::Number(number) if *sign == '-' => literal(&format!("-{number}")),
            Token::Number(number) => literal(number),
            _ => Some(DefaultValue::computed("")),
        },
        Token::Word(word) => match (word.to_ascii_uppercase().as_str(), cursor.peek()) {
            ("NULL", _) => None,
            ("TRUE", _) => literal("1"),
            ("FALSE", _) => literal("0"),
            (word, Some(Token::Text(text))) if word.starts_with('_') => {
                cursor.next();
                literal(text)
            }
            ("CURRENT_TIMESTAMP" | "NOW" | "LOCALTIME" | "LOCALTIMESTAMP", _) => {
                cursor.group();
                Some(DefaultValue::computed("current_timestamp"))
            }
            _ => {
                cursor.group();
                Some(DefaultValue::computed(""))
            }
        },
        _ => {
            before.group()?;
            *cursor = before;
            Some(DefaultValue::computed(""))
        }
    })
}

/// A key, if the words at the start of a declaration are those of one: `Some(None)` is one that says nothing of rows.
pub(super) fn key(mut cursor: Cursor<'_>) -> Option<Option<Key>> {
    let symbol = if cursor.take("CONSTRAINT") {
        let has_name = !["PRIMARY", "UNIQUE", "FOREIGN", "CHECK"].iter().any(|word| cursor.has(word));
        if has_name { Some(cursor.name()) } else { Some(None) }
    } else {
        None
    };
    let is_primary = cursor.take("PRIMARY");
    if !is_primary && !cursor.take("UNIQUE") {
        let is_other = ["KEY", "INDEX", "FULLTEXT", "SPATIAL", "FOREIGN KEY", "CHECK", "PERIOD FOR", "VECTOR INDEX"];
        return (symbol.is_some() || is_other.iter().any(|words| cursor.has(words))).then_some(None);
    }
    cursor.take_any(&["KEY", "INDEX"]);
    cursor.take("IF NOT EXISTS");
    let is_name = !cursor.has("USING") && cursor.peek() != Some(&Token::Sign('('));
    let name = if is_name { cursor.name() } else { None };
    if cursor.take("USING") {
        cursor.next();
    }
    let name = if is_primary { Some(Key::PRIMARY.to_owned()) } else { name.or(symbol.flatten()) };
    Some(cursor.group().map(|columns| Key { name: name.unwrap_or_default(), columns: key_columns(columns) }))
}

/// The columns of a key. One with an expression has none.
pub(super) fn key_columns(group: Cursor<'_>) -> Vec<String> {
    let name = |mut part: Cursor<'_>| part.name();
    group.parts().into_iter().map(name).collect::<Option<_>>().unwrap_or_default()
}

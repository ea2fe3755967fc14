//! Decides whether `ALTER TABLE` changes existing rows, which the binary log then lacks.

use ottla_connect_api::DataError;

use super::super::mapping::SourceType;
use super::super::names::TableId;
use super::ddl::{Alteration, Ddl, Definition};
use super::kind::Kind;
use super::settings::{Forms, Settings};
use super::tables::{Column, Layout, Tables};

const BINARY: &str = "binary";

/// The captured table whose rows a statement changes. `tables` is the state before it.
pub(super) fn table(ddl: &Ddl, tables: &Tables, settings: &Settings) -> Result<Option<TableId>, DataError> {
    let Ddl::Alter { id, alterations } = ddl else { return Ok(None) };
    let Some(layout) = tables.get(id) else { return Ok(None) };
    for alteration in alterations {
        if settings.captures(id)? && changes_rows(alteration, layout, &|name| settings.common.columns.has(id, name))? {
            return Ok(Some(id.clone()));
        }
    }
    Ok(None)
}

/// The captured table whose records a statement may give other keys, by converting a column of theirs.
pub(super) fn converted_key(ddl: &Ddl, tables: &Tables, settings: &Settings) -> Result<Option<TableId>, DataError> {
    let Ddl::Alter { id, alterations } = ddl else { return Ok(None) };
    if !settings.captures(id)? {
        return Ok(None);
    }
    let Some((before, after)) = tables.get(id).zip(tables.after(id, alterations)) else { return Ok(None) };
    let (names, primary_key) = (Vec::from_iter(before.columns.iter().map(|column| column.name.as_str())), before.key());
    let key = settings.common.keys.names(id, &names, primary_key.iter().map(String::as_str).collect())?;
    let is_converted = |old: &Column| {
        let definition = alterations.iter().find_map(|alteration| redefinition(alteration, old));
        let name = definition.map_or(&old.name, |definition| &definition.column.name);
        let new = after.columns.iter().find(|new| new.is_named(name));
        definition.is_some_and(|definition| definition.is_generated)
            || new.is_some_and(|new| !keeps_keys(old, new, &settings.forms))
    };
    let mut columns = before.columns.iter().filter(|column| key.contains(&column.name.as_str()));
    Ok(columns.any(is_converted).then(|| id.clone()))
}

/// The new definition that an alteration gives to a column.
fn redefinition<'a>(alteration: &'a Alteration, column: &Column) -> Option<&'a Definition> {
    match alteration {
        Alteration::Change(name, definition) if column.is_named(name) => Some(definition),
        Alteration::IfExists(_, alteration) => redefinition(alteration, column),
        _ => None,
    }
}

/// Whether a row may differ from its last event after an alteration of the table with this layout.
fn changes_rows(
    alteration: &Alteration,
    layout: &Layout,
    is_captured: &impl Fn(&str) -> Result<bool, DataError>,
) -> Result<bool, DataError> {
    let old = |name: &str| layout.columns.iter().find(|column| column.is_named(name));
    Ok(match alteration {
        Alteration::Add { definition, is_if_missing } => {
            let Column { name, is_required, is_numbered, default, .. } = &definition.column;
            let is_filled = *is_required || *is_numbered || default.is_some() || definition.is_generated;
            is_filled && !(*is_if_missing && old(name).is_some()) && is_captured(name)?
        }
        Alteration::Change(name, definition) => {
            let is_kept = old(name).is_some_and(|old| keeps_values(old, &definition.column));
            (!is_kept || definition.is_generated) && (is_captured(name)? || is_captured(&definition.column.name)?)
        }
        Alteration::Rename(name, new) => is_captured(name)? || is_captured(new)?,
        Alteration::Drop(name) => old(name).is_some() && is_captured(name)?,
        Alteration::IfExists(name, alteration) => old(name).is_some() && changes_rows(alteration, layout, is_captured)?,
        Alteration::Convert(charset) => charset.as_deref() == Some(BINARY),
        _ => false,
    })
}

/// Whether a column only gets room for more values, or a new default, comment or position.
fn keeps_values(old: &Column, new: &Column) -> bool {
    old.name == new.name && keeps_type(old, new) && !fills(old, new)
}

/// Whether a key column keeps each value, whatever the rows and `sql_mode` are, and its type in records.
fn keeps_keys(old: &Column, new: &Column, forms: &Forms) -> bool {
    let (old_kind, new_kind) = (Kind::parse(&old.kind).0, Kind::parse(&new.kind).0);
    let is_wider = match (&old_kind, &new_kind) {
        (Kind::Whole { bits: old, .. }, Kind::Whole { bits: new, .. }) => old < new,
        (Kind::Decimal { precision: old, scale }, Kind::Decimal { precision: new, scale: new_scale }) => {
            old < new && scale == new_scale
        }
        (Kind::Time(old), Kind::Time(new)) | (Kind::Moment(old), Kind::Moment(new)) => old < new,
        _ => false,
    };
    let is_widened = is_wider && !drops_sign(old, new) && old_kind.schema(forms) == new_kind.schema(forms);
    (is_widened || keeps_type(old, new)) && !fills(old, new) && keeps_characters(old, new)
}

/// Whether the type stays the same, apart from a greater length or further options.
fn keeps_type(old: &Column, new: &Column) -> bool {
    let ((old_kind, old_type), (new_kind, new_type)) = (Kind::parse(&old.kind), Kind::parse(&new.kind));
    let is_long_enough = || {
        let ((old_rank, old_length), (new_rank, new_length)) = (size(&old_type), size(&new_type));
        old_rank <= new_rank && old_length <= new_length
    };
    match (&old_kind, &new_kind) {
        (Kind::Enum(old), Kind::Enum(new)) | (Kind::Set(old), Kind::Set(new)) => new.starts_with(old),
        (Kind::Text, Kind::Text) => new.charset.as_deref() != Some(BINARY) && is_long_enough(),
        (Kind::Bytes { length: 0 }, Kind::Bytes { length: 0 }) => is_long_enough(),
        (Kind::WideFloat | Kind::Double, _)
            if (old_type.length, old_type.scale) != (new_type.length, new_type.scale) =>
        {
            false
        }
        _ => old_kind == new_kind && !drops_sign(old, new),
    }
}

fn drops_sign(old: &Column, new: &Column) -> bool {
    !old.kind.contains("unsigned") && new.kind.contains("unsigned")
}

/// Whether the server replaces nulls, or numbers the rows that have a zero.
fn fills(old: &Column, new: &Column) -> bool {
    !old.is_required && new.is_required || !old.is_numbered && new.is_numbered
}

/// Whether the new character set has all characters of the old one.
fn keeps_characters(old: &Column, new: &Column) -> bool {
    match (old.charset.as_deref(), new.charset.as_deref()) {
        (_, None | Some("utf8mb4" | "utf16" | "utf16le" | "utf32"))
        | (None, Some(BINARY))
        | (Some("ascii"), Some("latin1"))
        | (Some("ascii" | "latin1" | "ucs2" | "utf8" | "utf8mb3"), Some("ucs2" | "utf8" | "utf8mb3")) => true,
        (old, new) => old == new,
    }
}

/// The rank and the length of a type of text or bytes. It holds all values of a type in which neither is greater.
fn size(SourceType { name, length, .. }: &SourceType) -> (u8, i32) {
    let (rank, usual_length) = match name.to_ascii_lowercase().as_str() {
        "char" => (1, 1),
        "varchar" | "varbinary" => (2, 0),
        "text" | "blob" => (3, i32::MAX),
        "mediumtext" | "mediumblob" => (4, i32::MAX),
        "longtext" | "longblob" => (5, i32::MAX),
        // The limit of the tiny types is in bytes, so it cannot be compared with a length.
        _ => (0, i32::MAX),
    };
    (rank, length.unwrap_or(usual_length))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Config;

    use super::super::ddl::Dialect;
    use super::*;

    /// Whether an alteration converts the key of a table with these columns, and whether it changes its rows.
    fn judge(columns: &str, alteration: &str, key_columns: &str) -> (bool, bool) {
        let config = Config::from([
            ("topic.prefix", "server"),
            ("database.hostname", "db"),
            ("database.user", "debezium"),
            ("column.exclude.list", r".*\.hidden"),
            ("message.key.columns", key_columns),
        ]);
        let (settings, mut tables) = (Settings::new(&config, "mysql").unwrap(), Tables::new("utf8mb4"));
        let read = |sql: String| Ddl::read(&sql, "shop", Dialect::default());
        tables.apply(read(format!("CREATE TABLE t ({columns})")));
        let ddl = read(format!("ALTER TABLE t {alteration}"));
        assert!(matches!(ddl, Ddl::Alter { .. }) && tables.iter().count() == 1, "{columns}: {alteration}");
        (converted_key(&ddl, &tables, &settings).unwrap().is_some(), table(&ddl, &tables, &settings).unwrap().is_some())
    }

    #[test]
    fn a_key_is_converted_unless_its_values_and_its_type_in_records_stay() {
        for (old, new, is_converted) in [
            ("INT(11)", "INT COMMENT 'a'", false),
            ("MEDIUMINT", "INT", false),
            ("INT UNSIGNED", "BIGINT", false),
            ("INT", "BIGINT", true),
            ("INT", "MEDIUMINT", true),
            ("INT UNSIGNED", "INT", true),
            ("SMALLINT", "MEDIUMINT UNSIGNED", true),
            ("INT", "VARCHAR(20)", true),
            ("INT", "INT AUTO_INCREMENT", true),
            ("INT AUTO_INCREMENT", "INT", false),
            ("INT", "INT AS (v + 1) STORED", true),
            ("DECIMAL(6,2)", "DECIMAL(6,1)", true),
            ("DECIMAL(6,2)", "DECIMAL(6,2) UNSIGNED", true),
            ("DOUBLE(6,2)", "DOUBLE(6,1)", true),
            ("DATETIME", "DATETIME(3)", false),
            ("DATETIME(3)", "DATETIME", true),
            ("DATETIME(3)", "DATETIME(6)", true),
            ("TIMESTAMP", "TIMESTAMP(3)", true),
            ("CHAR(5)", "VARCHAR(5)", false),
            ("CHAR(9)", "VARCHAR(5)", true),
            ("CHAR(9)", "CHAR", true),
            ("VARCHAR(5)", "CHAR(9)", true),
            ("VARCHAR(5)", "VARBINARY(20)", true),
            ("VARCHAR(5) CHARACTER SET latin1", "VARCHAR(9)", false),
            ("VARCHAR(5)", "VARCHAR(5) CHARACTER SET latin1", true),
            ("VARBINARY(5)", "VARBINARY(9)", false),
            ("VARBINARY(9)", "VARBINARY(5)", true),
            ("BINARY(5)", "BINARY(9)", true),
            ("ENUM('a')", "ENUM('a','b')", false),
            ("ENUM('a','b')", "ENUM('a')", true),
        ] {
            let judged = judge(&format!("id {old} PRIMARY KEY, v INT"), &format!("MODIFY id {new}"), "");
            assert_eq!(judged.0, is_converted, "{old} to {new}");
        }
    }

    #[test]
    fn only_the_columns_in_the_keys_of_records_count() {
        let columns = "id INT PRIMARY KEY, code VARCHAR(9), hidden INT";
        for (alteration, key_columns, expected) in [
            ("MODIFY code VARCHAR(5)", "", (false, true)),
            ("MODIFY code VARCHAR(5)", "shop.t:code", (true, true)),
            ("MODIFY code VARCHAR(9) NOT NULL", "shop.t:code", (true, true)),
            ("MODIFY id BIGINT", "shop.t:code", (false, true)),
            ("MODIFY id BIGINT", "shop.other:code", (true, true)),
            ("CHANGE ID number BIGINT", "", (true, true)),
            ("MODIFY hidden TINYINT", "shop.t:hidden", (true, false)),
            ("CONVERT TO CHARACTER SET latin1", "", (false, false)),
            ("CONVERT TO CHARACTER SET latin1", "shop.t:code", (true, false)),
            ("ADD n INT, ADD INDEX (code)", "shop.t:code", (false, false)),
        ] {
            assert_eq!(judge(columns, alteration, key_columns), expected, "{alteration} with {key_columns}");
        }
    }
}

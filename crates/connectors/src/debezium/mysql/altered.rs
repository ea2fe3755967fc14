//! Decides whether `ALTER TABLE` changes existing rows, which the binary log then lacks.

use ottla_connect_api::DataError;

use super::super::mapping::SourceType;
use super::super::names::TableId;
use super::ddl::{Alteration, Ddl};
use super::kind::Kind;
use super::settings::Settings;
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
    let ((old_kind, old_type), (new_kind, new_type)) = (Kind::parse(&old.kind), Kind::parse(&new.kind));
    let holds_all = match (&old_kind, &new_kind) {
        (Kind::Enum(old), Kind::Enum(new)) | (Kind::Set(old), Kind::Set(new)) => new.starts_with(old),
        (Kind::Text, Kind::Text) => {
            new.charset.as_deref() != Some(BINARY) && text_size(&old_type) <= text_size(&new_type)
        }
        _ => old_kind == new_kind,
    };
    holds_all && old.name == new.name && old.is_required >= new.is_required && old.is_numbered >= new.is_numbered
}

/// Orders the types of text, so that a greater one holds all values of a smaller one.
fn text_size(SourceType { name, length, .. }: &SourceType) -> (Option<usize>, Option<i32>) {
    let sizes = ["char", "varchar", "text", "mediumtext", "longtext"];
    (sizes.iter().position(|size| name.eq_ignore_ascii_case(size)), *length)
}

//! Lookups of Avro keys whose decimals have different types in the versions of the key schema.

use ottla_connect_api::SchemaStore;
use ottla_env::task;

use crate::catalog::Source;
use crate::formats::{FormatName, Part, Wrapping};
use crate::server::fault::Fault;
use crate::types::{Field, SqlType};

/// The key column of a lookup, and the earlier schemas for keys that do not fit the latest one.
pub(super) struct WideKey {
    /// Holds the decimals of all versions.
    pub(super) sql_type: SqlType,
    /// The schema IDs and key columns of versions that differ from the latest only in their decimals.
    pub(super) earlier: Vec<(i32, Field)>,
}

/// Returns `None` if the table's key column is wide enough for the schemas with these IDs. It may block.
pub(super) fn widen(table: &Source, ids: &[i32], schemas: &dyn SchemaStore) -> Result<Option<WideKey>, Fault> {
    let Some(latest) = table.schema.key().next() else { return Ok(None) };
    let mut wide = WideKey { sql_type: latest.sql_type.clone(), earlier: Vec::new() };
    for &id in ids {
        // A registry failure is an error, but a version that SQL cannot represent is skipped.
        task::wait(schemas.schema(id)).map_err(|error| Fault::server(error.message))?;
        let format = table.topic.key.format.clone().with_schema_id(id);
        let inferred = format.infer(Part::Key, Wrapping::of_key(FormatName::Avro, 1), &table.topic.name, schemas);
        let Some(column) = inferred.ok().and_then(|mut inferred| inferred.columns.pop()) else { continue };
        wide.sql_type = merge(&wide.sql_type, &column.sql_type, u32::max);
        let own = merge(&latest.sql_type, &column.sql_type, |_, digits| digits);
        if own != latest.sql_type && own.to_string().eq_ignore_ascii_case(&column.sql_type.to_string()) {
            wide.earlier.push((id, Field { name: latest.name.clone(), sql_type: own }));
        }
    }
    Ok((wide.sql_type != latest.sql_type).then_some(wide))
}

pub(super) fn has_decimal(sql_type: &SqlType) -> bool {
    match sql_type {
        SqlType::Decimal { .. } => true,
        SqlType::Array(element) => has_decimal(element),
        SqlType::Struct(fields) => fields.iter().any(|field| has_decimal(&field.sql_type)),
        _ => false,
    }
}

/// Returns `base`, with the numbers of integer and fractional digits that `pick` chooses for decimals in both types.
fn merge(base: &SqlType, other: &SqlType, pick: fn(u32, u32) -> u32) -> SqlType {
    match (base, other) {
        (SqlType::Decimal { precision, scale }, SqlType::Decimal { precision: digits, scale: fraction }) => {
            let whole = pick(precision.saturating_sub(*scale), digits.saturating_sub(*fraction));
            let scale = pick(*scale, *fraction);
            SqlType::Decimal { precision: whole.saturating_add(scale), scale }
        }
        (SqlType::Array(base), SqlType::Array(other)) => SqlType::array(merge(base, other, pick)),
        (SqlType::Struct(fields), SqlType::Struct(others)) => SqlType::structure(fields.iter().map(|field| {
            let other = others.iter().find(|other| other.name.eq_ignore_ascii_case(&field.name)).unwrap_or(field);
            (field.name.clone(), merge(&field.sql_type, &other.sql_type, pick))
        })),
        _ => base.clone(),
    }
}

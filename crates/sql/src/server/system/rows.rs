//! The rows of the system tables.

use super::relations::{Index, Kind, Relation};
use super::settings::FIXED;
use super::tables::SystemTable;
use super::types::{PgType, TYPES, WireType};
use super::{DATABASE, OWNER, identifier};
use crate::parser::{INFORMATION_SCHEMA, PG_CATALOG, PUBLIC, presented_among};
use crate::types::SqlType;
use crate::value::Value;

const SCHEMAS: [(&str, i32); 3] = [(PG_CATALOG, 11), (PUBLIC, 2200), (INFORMATION_SCHEMA, 13_000)];
const HEAP: i32 = 2;
const BTREE: i32 = 403;

/// What a column of a system table can hold.
trait Cell {
    fn value(self) -> Value;
}

macro_rules! cells {
    ($($type:ty: $convert:expr;)*) => {
        $(impl Cell for $type {
            fn value(self) -> Value {
                ($convert)(self)
            }
        })*
    };
}

cells! {
    bool: Value::Boolean;
    i32: Value::Integer;
    u32: |oid: u32| Value::Integer(oid.cast_signed());
    usize: |number: usize| Value::Integer(number as i32);
    &str: Value::string;
    String: Value::string;
}

impl<T: Cell> Cell for Option<T> {
    fn value(self) -> Value {
        self.map_or(Value::Null, T::value)
    }
}

impl<T: Cell> Cell for Vec<T> {
    fn value(self) -> Value {
        Value::Array(self.into_iter().map(T::value).collect())
    }
}

macro_rules! row {
    ($($column:ident: $value:expr),* $(,)?) => { vec![$((stringify!($column), Cell::value($value))),*] };
}

type Cells = Vec<(&'static str, Value)>;

pub(super) fn rows(table: &SystemTable, relations: &[Relation]) -> Vec<Vec<Value>> {
    let of_schemas = |row: fn(&'static str, i32) -> Cells| SCHEMAS.map(|(name, oid)| row(name, oid)).to_vec();
    let cells = match table.name {
        "pg_catalog.pg_am" => {
            vec![row!(oid: HEAP, amname: "heap", amtype: "t"), row!(oid: BTREE, amname: "btree", amtype: "i")]
        }
        "pg_catalog.pg_database" => vec![row!(datname: DATABASE)],
        "pg_catalog.pg_namespace" => of_schemas(|name, oid| row!(oid: oid, nspname: name)),
        "pg_catalog.pg_roles" => vec![row!(oid: 10, rolname: OWNER, rolcanlogin: false)],
        "pg_catalog.pg_settings" => FIXED.iter().map(|fixed| row!(name: fixed.name, setting: fixed.value)).collect(),
        "pg_catalog.pg_type" => TYPES.iter().flat_map(type_rows).collect(),
        "information_schema.schemata" => {
            of_schemas(|name, _| row!(catalog_name: DATABASE, schema_name: name, schema_owner: OWNER))
        }
        "pg_catalog.ottla_objects" => {
            let schemas = of_schemas(|name, oid| row!(object_oid: oid, object_kind: "schema", object_name: name));
            schemas.into_iter().chain(relations.iter().flat_map(object_rows)).collect()
        }
        name => relations.iter().flat_map(|relation| relation_rows(name, relation)).collect(),
    };
    cells.into_iter().map(|cells| table.row(cells)).collect()
}

/// The columns by which the rows of a relation's columns are selected.
pub(super) fn identity(table: &SystemTable, relation: &Relation) -> Option<Cells> {
    match table.name {
        "pg_catalog.pg_attribute" => Some(row!(attrelid: relation.oid)),
        "information_schema.columns" => Some(qualified(relation)),
        _ => None,
    }
}

fn qualified(relation: &Relation) -> Cells {
    row!(table_catalog: DATABASE, table_schema: relation.schema, table_name: &*relation.name)
}

fn type_rows(of: &PgType) -> [Cells; 2] {
    let (name, size) = (of.name, i32::from(of.size));
    [
        row!(oid: of.oid, typname: name, typlen: size, typcategory: of.category, typarray: of.array_oid, typinput: format!("{name}in")),
        row!(oid: of.array_oid, typname: format!("_{name}"), typlen: -1, typcategory: "A", typelem: of.oid, typinput: "array_in"),
    ]
}

fn object_rows(relation: &Relation) -> Vec<Cells> {
    let name = identifier(&relation.name);
    let shown =
        if relation.schema == INFORMATION_SCHEMA { format!("{INFORMATION_SCHEMA}.{name}") } else { name.clone() };
    let definition = relation.definition.as_ref().map(|query| format!("{query};"));
    let mut rows = vec![
        row!(object_oid: relation.oid, object_kind: "relation", object_name: shown, object_definition: definition),
    ];
    for index in &relation.indexes {
        let keys = Vec::from_iter(relation.column_names(index).iter().map(|key| identifier(key)));
        let (own, list, unique) =
            (identifier(&index.name), keys.join(", "), if index.is_primary { "UNIQUE " } else { "" });
        let create = format!("CREATE {unique}INDEX {own} ON public.{name} USING btree ({list})");
        rows.push(row!(object_oid: index.oid, object_kind: "relation", object_name: own, object_definition: create, object_keys: keys));
        if index.is_primary {
            rows.push(row!(object_oid: relation.constraint_oid(), object_kind: "constraint", object_definition: format!("PRIMARY KEY ({list})")));
        }
    }
    rows
}

/// The rows that a relation has in a table.
fn relation_rows(table: &str, relation: &Relation) -> Vec<Cells> {
    let Relation { oid, schema, ref kind, key_columns, .. } = *relation;
    let (name, definition, has_key) = (&*relation.name, relation.definition.as_deref(), key_columns > 0);
    let has_indexes = !relation.indexes.is_empty();
    let (is_view, key) = (definition.is_some(), || Vec::from_iter(1..=key_columns));
    let columns = || {
        (1_usize..)
            .zip(&relation.columns)
            .map(|(number, field)| (number, presented_among(&field.name, relation.columns.iter()), &field.sql_type))
    };
    let with = |cells: Cells| [qualified(relation), cells].concat();
    let constraint =
        |cells: Cells| with([row!(constraint_catalog: DATABASE, constraint_name: relation.key_name()), cells].concat());
    match table {
        "pg_catalog.pg_class" => {
            let (letter, method) = match kind {
                Kind::Table | Kind::Topic => ("r", HEAP),
                Kind::MaterializedView => ("m", HEAP),
                Kind::View(_) => ("v", 0),
            };
            let namespace = SCHEMAS.iter().find(|(name, _)| *name == schema).map(|(_, oid)| *oid);
            let own = row!(oid: oid, relname: name, relnamespace: namespace, relkind: letter, relam: method, relhasindex: has_indexes);
            let index = |index: &Index| row!(oid: index.oid, relname: &*index.name, relnamespace: namespace, relkind: "i", relam: BTREE);
            std::iter::once(own).chain(relation.indexes.iter().map(index)).collect()
        }
        "pg_catalog.pg_attribute" => Vec::from_iter(columns().map(|(number, column, sql_type)| {
            let of = WireType::of(sql_type);
            row!(
                attrelid: oid, attname: column, attnum: number, attnotnull: number <= key_columns, atttypid: of.oid(),
                attlen: i32::from(of.size()), atttypmod: of.modifier, attndims: i32::from(of.is_array),
            )
        })),
        "pg_catalog.pg_index" => Vec::from_iter(relation.indexes.iter().map(|index| {
            let (count, is_primary) = (index.columns.len(), index.is_primary);
            row!(
                indexrelid: index.oid, indrelid: oid, indnatts: count, indnkeyatts: count, indkey: index.columns.clone(),
                indisunique: is_primary, indisprimary: is_primary, indoption: vec![0; count], indclass: vec![0; count],
                indcollation: vec![0; count],
            )
        })),
        "pg_catalog.pg_constraint" if has_key => vec![row!(
            oid: relation.constraint_oid(), conname: relation.key_name(), conrelid: oid, conindid: relation.index_oid(), conkey: key(),
        )],
        "pg_catalog.pg_tables" if !is_view => {
            vec![row!(schemaname: schema, tablename: name, tableowner: OWNER, hasindexes: has_key)]
        }
        "pg_catalog.pg_views" if matches!(kind, Kind::View(_)) => {
            vec![row!(viewname: name, viewowner: OWNER, definition: definition)]
        }
        "pg_catalog.pg_matviews" if *kind == Kind::MaterializedView => {
            vec![row!(matviewname: name, matviewowner: OWNER, hasindexes: has_indexes, definition: definition)]
        }
        "information_schema.tables" => vec![with(row!(table_type: if is_view { "VIEW" } else { "BASE TABLE" }))],
        "information_schema.views" if is_view => vec![with(row!(view_definition: definition))],
        "information_schema.columns" => Vec::from_iter(columns().map(|(number, column, sql_type)| {
            let is_nullable = if number <= key_columns { "NO" } else { "YES" };
            with(
                [row!(column_name: column, ordinal_position: number, is_nullable: is_nullable), type_cells(sql_type)]
                    .concat(),
            )
        })),
        "information_schema.table_constraints" if has_key => vec![constraint(row!(constraint_type: "PRIMARY KEY"))],
        "information_schema.key_column_usage" => {
            let keys = columns().take(key_columns);
            keys.map(|(number, column, _)| constraint(row!(column_name: column, ordinal_position: number))).collect()
        }
        _ => Vec::new(),
    }
}

fn type_cells(sql_type: &SqlType) -> Cells {
    let WireType { base, is_array, .. } = WireType::of(sql_type);
    let (precision, radix, scale): (Option<u32>, Option<u32>, Option<u32>) = match *sql_type {
        SqlType::Integer => (Some(32), Some(2), Some(0)),
        SqlType::Bigint => (Some(64), Some(2), Some(0)),
        SqlType::Double => (Some(53), Some(2), None),
        SqlType::Decimal { precision, scale } => (Some(precision), Some(10), Some(scale)),
        SqlType::Numeric => (None, Some(10), None),
        _ => (None, None, None),
    };
    let digits = (matches!(base.category, "D" | "T") && !is_array).then_some(if base.name == "date" { 0 } else { 6 });
    row!(
        data_type: if is_array { "ARRAY" } else { base.title }, udt_catalog: DATABASE,
        udt_name: format!("{}{}", if is_array { "_" } else { "" }, base.name), numeric_precision: precision,
        numeric_precision_radix: radix, numeric_scale: scale, datetime_precision: digits,
    )
}

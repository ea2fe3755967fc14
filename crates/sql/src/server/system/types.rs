//! PostgreSQL's types, with their OIDs.

use crate::time::Interval;
use crate::types::SqlType;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PgType {
    pub(crate) name: &'static str,
    pub(crate) oid: u32,
    pub(crate) array_oid: u32,
    /// The size of a value in bytes; -1 if it varies.
    pub(crate) size: i16,
    pub(super) category: &'static str,
    /// Its name in SQL.
    pub(super) title: &'static str,
}

const fn of(
    name: &'static str,
    [oid, array_oid]: [u32; 2],
    size: i16,
    category: &'static str,
    title: &'static str,
) -> PgType {
    PgType { name, oid, array_oid, size, category, title }
}

/// The type of the lists of numbers in `pg_index`, which are arrays of integers within a query.
pub(crate) const INT2_VECTOR: &str = "int2vector";

/// The types of results, and the others that a parameter can have.
pub(super) static TYPES: [PgType; 23] = [
    of("json", [114, 199], -1, "U", "json"),
    of("bool", [16, 1000], 1, "B", "boolean"),
    of("bytea", [17, 1001], -1, "U", "bytea"),
    of("char", [18, 1002], 1, "Z", "\"char\""),
    of("name", [19, 1003], 64, "S", "name"),
    of("int8", [20, 1016], 8, "N", "bigint"),
    of("int2", [21, 1005], 2, "N", "smallint"),
    of(INT2_VECTOR, [22, 1006], -1, "A", INT2_VECTOR),
    of("int4", [23, 1007], 4, "N", "integer"),
    of("text", [25, 1009], -1, "S", "text"),
    of("oid", [26, 1028], 4, "N", "oid"),
    of("float4", [700, 1021], 4, "N", "real"),
    of("float8", [701, 1022], 8, "N", "double precision"),
    of("bpchar", [1042, 1014], -1, "S", "character"),
    of("varchar", [1043, 1015], -1, "S", "character varying"),
    of("date", [1082, 1182], 4, "D", "date"),
    of("time", [1083, 1183], 8, "D", "time without time zone"),
    of("timestamp", [1114, 1115], 8, "D", "timestamp without time zone"),
    of("timestamptz", [1184, 1185], 8, "D", "timestamp with time zone"),
    of("interval", [1186, 1187], 16, "T", "interval"),
    of("numeric", [1700, 1231], -1, "N", "numeric"),
    of("uuid", [2950, 2951], 16, "U", "uuid"),
    of("jsonb", [3802, 3807], -1, "U", "jsonb"),
];

/// A type, or an array of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WireType {
    pub(crate) base: &'static PgType,
    pub(crate) is_array: bool,
    /// The precision and scale of `numeric`; otherwise -1.
    pub(crate) modifier: i32,
}

impl WireType {
    /// What PostgreSQL lacks is JSON: maps, structs, and arrays of them or of arrays.
    pub(crate) fn of(sql_type: &SqlType) -> Self {
        let (element, is_array) = if let SqlType::Array(of) = sql_type { (&**of, true) } else { (sql_type, false) };
        let name = match element {
            _ if Interval::is_type(element) => "interval",
            SqlType::Array(_) => "json",
            plain => plain.name_in_postgres(),
        };
        let modifier = match *element {
            SqlType::Decimal { precision, scale } => (precision << 16 | scale).cast_signed() + 4,
            _ => -1,
        };
        let base = TYPES.iter().find(|known| known.name == name).unwrap_or(&TYPES[0]);
        Self { base, is_array: is_array && name != "json", modifier }
    }

    /// The type of a column in the result of a query that reads `pg_index`.
    pub(crate) fn in_pg_index(self, column: &str) -> Self {
        let is_vector = self.is_array && self.base.name == "int4" && matches!(column, "indkey" | "indoption");
        let vector = TYPES.iter().find(|known| is_vector && known.name == INT2_VECTOR);
        vector.map_or(self, |base| Self { base, is_array: false, modifier: -1 })
    }

    pub(crate) fn with_oid(oid: u32) -> Option<Self> {
        let base = TYPES.iter().find(|known| known.oid == oid || known.array_oid == oid)?;
        Some(Self { base, is_array: base.array_oid == oid, modifier: -1 })
    }

    pub(crate) fn oid(self) -> u32 {
        if self.is_array { self.base.array_oid } else { self.base.oid }
    }

    pub(crate) fn size(self) -> i16 {
        if self.is_array { -1 } else { self.base.size }
    }
}

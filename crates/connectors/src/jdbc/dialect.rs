//! [`Dialect`]: the SQL of a database.

use ottla_connect_api::DataError;
use ottla_connect_api::capture::NUMERIC;
use ottla_connect_api::data::{Logical, Schema, Type};

use super::table::TableName;
use super::value::{Cell, is_variable_decimal};

/// An expression that fails with error 1242 when it is evaluated. MySQL has no function that raises an error.
pub(super) const MYSQL_FAIL: &str = "(SELECT 1 UNION ALL SELECT 2)";

/// The bytes of a key in InnoDB, and an upper bound for a key column that is neither a string nor binary.
const MYSQL_KEY_BYTES: usize = 3_072;
const MYSQL_FIXED_BYTES: usize = 32;
/// The limits of MySQL's `DECIMAL`.
const MYSQL_PRECISION: i32 = 65;
const MYSQL_SCALE: i32 = 30;
/// SQLite stores a fraction as a double, which has this many reliable digits.
const SQLITE_PRECISION: i32 = 15;
const PRECISION: &str = "connect.decimal.precision";

/// The databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Postgres,
    /// MySQL and MariaDB.
    Mysql,
    Sqlite,
}

/// The SQL of a database, with names in quotes or without (`quote.sql.identifiers`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sql {
    pub(super) dialect: Dialect,
    pub(super) quotes: bool,
}

impl Sql {
    /// A name of a column.
    pub(super) fn name(self, name: &str) -> String {
        match self.dialect {
            _ if !self.quotes => name.to_owned(),
            Dialect::Mysql => format!("`{}`", name.replace('`', "``")),
            Dialect::Postgres | Dialect::Sqlite => format!("\"{}\"", name.replace('"', "\"\"")),
        }
    }

    /// A name of a table.
    pub(super) fn table(self, table: &TableName) -> String {
        let schema = table.schema.as_ref().map(|schema| format!("{}.", self.name(schema)));
        format!("{}{}", schema.unwrap_or_default(), self.name(&table.name))
    }

    /// The place of a value, from 1. MySQL's places have no numbers; the connection takes them away.
    pub(super) fn place(self, number: usize) -> String {
        match self.dialect {
            Dialect::Postgres => format!("${number}"),
            Dialect::Mysql | Dialect::Sqlite => format!("?{number}"),
        }
    }

    fn names(self, names: &[&str]) -> String {
        names.iter().map(|name| self.name(name)).collect::<Vec<_>>().join(",")
    }

    /// Assigns or compares values to columns, from a place on.
    pub(super) fn pairs(self, names: &[&str], first: usize, separator: &str) -> String {
        let pairs =
            names.iter().zip(first..).map(|(name, number)| format!("{}={}", self.name(name), self.place(number)));
        pairs.collect::<Vec<_>>().join(separator)
    }

    /// `INSERT`, with the values of the keys first.
    pub(super) fn insert(self, table: &TableName, keys: &[&str], others: &[&str]) -> String {
        let all = [keys, others].concat();
        let places: Vec<String> = (1..=all.len()).map(|number| self.place(number)).collect();
        format!("INSERT INTO {} ({}) VALUES ({})", self.table(table), self.names(&all), places.join(","))
    }

    /// `INSERT` or, if there is a row with these keys, a change of its other columns.
    /// In MySQL, the statement fails if the existing row does not meet `condition`.
    pub(super) fn upsert(self, table: &TableName, keys: &[&str], others: &[&str], condition: Option<&str>) -> String {
        if self.dialect == Dialect::Mysql {
            let changed = if others.is_empty() { keys } else { others };
            let set = changed.iter().enumerate().map(|(index, name)| match condition.filter(|_| index == 0) {
                Some(condition) => format!("{0}=IF(IF({condition},1,{MYSQL_FAIL}),VALUES({0}),NULL)", self.name(name)),
                None => format!("{0}=VALUES({0})", self.name(name)),
            });
            let set = set.collect::<Vec<_>>().join(",");
            return format!("{} ON DUPLICATE KEY UPDATE {set}", self.insert(table, keys, others));
        }
        let set = others.iter().map(|name| format!("{0}=EXCLUDED.{0}", self.name(name)));
        let set = set.collect::<Vec<_>>().join(",");
        let action = if set.is_empty() { "NOTHING".to_owned() } else { format!("UPDATE SET {set}") };
        format!("{} ON CONFLICT ({}) DO {action}", self.insert(table, keys, others), self.names(keys))
    }

    /// `UPDATE`, with the values of the keys first.
    pub(super) fn update(self, table: &TableName, keys: &[&str], others: &[&str]) -> String {
        let (set, condition) = (self.pairs(others, keys.len() + 1, ","), self.pairs(keys, 1, " AND "));
        format!("UPDATE {} SET {set} WHERE {condition}", self.table(table))
    }

    /// `UPDATE` that only shows whether the row exists, by assigning a column to itself.
    pub(super) fn touch(self, table: &TableName, keys: &[&str], column: &str) -> String {
        format!("UPDATE {} SET {1}={1} WHERE {2}", self.table(table), self.name(column), self.pairs(keys, 1, " AND "))
    }

    /// `CREATE TABLE` with columns and the keys among them.
    pub(super) fn create(
        self,
        table: &TableName,
        columns: &[(&str, &Schema)],
        keys: &[&str],
        key_collation: Option<&str>,
    ) -> Result<String, DataError> {
        let long = columns.iter().filter(|(name, schema)| keys.contains(name) && is_long_in_mysql(schema)).count();
        let key_bytes =
            MYSQL_KEY_BYTES.saturating_sub(keys.len().saturating_sub(long) * MYSQL_FIXED_BYTES) / long.max(1);
        let mut parts = columns
            .iter()
            .map(|(name, schema)| self.column(name, schema, keys.contains(name).then_some(key_bytes), key_collation))
            .collect::<Result<Vec<_>, _>>()?;
        if !keys.is_empty() {
            parts.push(format!("PRIMARY KEY({})", self.names(keys)));
        }
        Ok(format!("CREATE TABLE {} ({})", self.table(table), parts.join(", ")))
    }

    /// `ALTER TABLE` that adds a column.
    pub(super) fn add(self, table: &TableName, name: &str, schema: &Schema) -> Result<String, DataError> {
        Ok(format!("ALTER TABLE {} ADD COLUMN {}", self.table(table), self.column(name, schema, None, None)?))
    }

    /// A column as it is declared. `key_bytes` is set for a key column, and limits its length in MySQL.
    fn column(
        self,
        name: &str,
        schema: &Schema,
        key_bytes: Option<usize>,
        key_collation: Option<&str>,
    ) -> Result<String, DataError> {
        let is_key = key_bytes.is_some();
        let kind = self.kind(schema, key_bytes).map_err(|cause| DataError::new(format!("field {name}: {cause}")))?;
        let kind = match key_collation {
            Some(collation) if is_key && kind.starts_with("VARCHAR") => format!("{kind} COLLATE {collation}"),
            _ => kind,
        };
        let default = match &schema.default {
            Some(default) => Cell::of(schema, default)?,
            None => Cell::Null,
        };
        let default =
            if default == Cell::Null { String::new() } else { format!(" DEFAULT {}", self.literal(&default)) };
        let null = if schema.is_optional && !is_key { " NULL" } else { " NOT NULL" };
        Ok(format!("{} {kind}{default}{null}", self.name(name)))
    }

    fn literal(self, cell: &Cell) -> String {
        let text = match (self.dialect, cell) {
            (Dialect::Mysql | Dialect::Sqlite, Cell::Bytes(_)) => {
                let literal = format!("X'{}'", cell.text().trim_start_matches("\\x"));
                return if self.dialect == Dialect::Mysql { format!("({literal})") } else { literal };
            }
            (Dialect::Mysql | Dialect::Sqlite, Cell::Boolean(value)) => return i32::from(*value).to_string(),
            // Columns of the type TEXT have expressions as defaults, and no literals.
            (Dialect::Mysql, Cell::Text(text)) => {
                return format!("('{}')", text.replace('\\', "\\\\").replace('\'', "''"));
            }
            (Dialect::Mysql, Cell::Decimal(_)) => return format!("('{}')", cell.text()),
            (Dialect::Sqlite, Cell::Date(days)) => {
                return (i64::from(*days) * ottla_connect_api::data::DAY_MS).to_string();
            }
            (Dialect::Sqlite, Cell::Time(us) | Cell::Timestamp(us)) => return us.div_euclid(1_000).to_string(),
            _ => cell.text(),
        };
        format!("'{}'", text.replace('\'', "''"))
    }

    /// The type of a column that holds every value of a field.
    fn kind(self, schema: &Schema, key_bytes: Option<usize>) -> Result<String, DataError> {
        if self.dialect == Dialect::Mysql && is_long_in_mysql(schema) {
            // MySQL has no TEXT or BLOB in a primary key.
            return Ok(match (schema.kind == Type::Bytes && schema.logical().is_none(), key_bytes) {
                (true, Some(bytes)) => format!("VARBINARY({bytes})"),
                (true, None) => "LONGBLOB".to_owned(),
                (false, Some(bytes)) => format!("VARCHAR({}) CHARACTER SET utf8mb4", bytes / 4),
                (false, None) => "LONGTEXT CHARACTER SET utf8mb4".to_owned(),
            });
        }
        if let Some(logical) = schema.logical() {
            let [postgres, mysql] = match logical {
                Logical::Decimal { scale } if self.dialect == Dialect::Mysql => {
                    return Ok(format!("DECIMAL({MYSQL_PRECISION},{})", scale.max(0)));
                }
                Logical::Decimal { .. }
                    if self.dialect == Dialect::Sqlite
                        && precision(schema).is_none_or(|digits| digits > SQLITE_PRECISION) =>
                {
                    return Ok("TEXT".to_owned());
                }
                Logical::Decimal { .. } => ["DECIMAL"; 2],
                Logical::Date => ["DATE"; 2],
                Logical::Time => ["TIME", "TIME(3)"],
                Logical::Timestamp => ["TIMESTAMP", "DATETIME(3)"],
            };
            return Ok(self.choose(postgres, mysql, "NUMERIC").to_owned());
        }
        if let Some(kind) = type_of_view(schema).filter(|_| self.dialect == Dialect::Postgres) {
            return Ok(kind.to_owned());
        }
        let (postgres, mysql, sqlite) = match &schema.kind {
            Type::Int8 => ("SMALLINT", "TINYINT", "INTEGER"),
            Type::Int16 => ("SMALLINT", "SMALLINT", "INTEGER"),
            Type::Int32 => ("INT", "INT", "INTEGER"),
            Type::Int64 => ("BIGINT", "BIGINT", "INTEGER"),
            Type::Float32 => ("REAL", "FLOAT", "REAL"),
            Type::Float64 => ("DOUBLE PRECISION", "DOUBLE", "REAL"),
            Type::Boolean => ("BOOLEAN", "TINYINT", "INTEGER"),
            Type::String => ("TEXT", "LONGTEXT", "TEXT"),
            Type::Bytes => ("BYTEA", "LONGBLOB", "BLOB"),
            Type::Array(element) if self.dialect == Dialect::Postgres => {
                return Ok(format!("{}[]", self.kind(element, None)?));
            }
            Type::Struct(_) if is_variable_decimal(schema) => ("DECIMAL", "LONGTEXT", "TEXT"),
            Type::Array(_) | Type::Map(..) | Type::Struct(_) => {
                return Err(DataError::new(
                    "its type has no matching column type; use the Flatten transformation to flatten structs, or ReplaceField to exclude the field",
                ));
            }
        };
        Ok(self.choose(postgres, mysql, sqlite).to_owned())
    }

    fn choose(self, postgres: &'static str, mysql: &'static str, sqlite: &'static str) -> &'static str {
        match self.dialect {
            Dialect::Postgres => postgres,
            Dialect::Mysql => mysql,
            Dialect::Sqlite => sqlite,
        }
    }
}

/// PostgreSQL's type for a number or a timestamp that a materialized view writes as a string. Debezium's schemas of
/// these names have a version, and years that PostgreSQL does not parse.
fn type_of_view(schema: &Schema) -> Option<&'static str> {
    match (&schema.kind, schema.name.as_deref()?, schema.version) {
        (Type::String, NUMERIC, _) => Some("DECIMAL"),
        (Type::String, "io.debezium.time.IsoTimestamp", None) => Some("TIMESTAMP"),
        (Type::String, "io.debezium.time.ZonedTimestamp", None) => Some("TIMESTAMPTZ"),
        _ => None,
    }
}

fn precision(schema: &Schema) -> Option<i32> {
    schema.parameters.get(PRECISION)?.parse().ok()
}

/// Whether a field needs a string or binary column in MySQL, as a decimal does that exceeds `DECIMAL`.
fn is_long_in_mysql(schema: &Schema) -> bool {
    match schema.logical() {
        Some(Logical::Decimal { scale }) => {
            scale > MYSQL_SCALE
                || precision(schema).is_some_and(|digits| digits.saturating_sub(scale.min(0)) > MYSQL_PRECISION)
        }
        _ => matches!(schema.kind, Type::String | Type::Bytes) || is_variable_decimal(schema),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_connect_api::data::Value;

    use super::*;

    const POSTGRES: Sql = Sql { dialect: Dialect::Postgres, quotes: true };
    const MYSQL: Sql = Sql { dialect: Dialect::Mysql, quotes: true };
    const SQLITE: Sql = Sql { dialect: Dialect::Sqlite, quotes: false };

    #[test]
    fn statements_have_their_names_quoted_and_their_keys_first() {
        let table = TableName::parse("shop.orders");
        let upsert = POSTGRES.upsert(&table, &["id"], &["a\"b"], None);
        assert_eq!(
            upsert,
            r#"INSERT INTO "shop"."orders" ("id","a""b") VALUES ($1,$2) ON CONFLICT ("id") DO UPDATE SET "a""b"=EXCLUDED."a""b""#
        );
        assert!(POSTGRES.upsert(&table, &["id"], &[], None).ends_with("DO NOTHING"));
        assert_eq!(SQLITE.update(&table, &["a", "b"], &["c"]), "UPDATE shop.orders SET c=?3 WHERE a=?1 AND b=?2");
        assert_eq!(SQLITE.touch(&table, &["a"], "c"), "UPDATE shop.orders SET c=c WHERE a=?1");
    }

    #[test]
    fn mysql_changes_the_row_whose_key_is_there() {
        let table = TableName::parse("shop.orders");
        assert_eq!(
            MYSQL.upsert(&table, &["id"], &["a`b"], None),
            "INSERT INTO `shop`.`orders` (`id`,`a``b`) VALUES (?1,?2) ON DUPLICATE KEY UPDATE `a``b`=VALUES(`a``b`)"
        );
        assert!(MYSQL.upsert(&table, &["id"], &[], None).ends_with(" ON DUPLICATE KEY UPDATE `id`=VALUES(`id`)"));
    }

    #[test]
    fn columns_of_mysql_hold_every_value_of_their_fields() {
        let mut state = Schema::new(Type::String);
        state.default = Some(Value::String("a\\b".to_owned()));
        let (price, at) = (Logical::Decimal { scale: 2 }.schema(), Logical::Timestamp.schema().optional());
        let (id, raw) = (Schema::new(Type::String), Schema::new(Type::Bytes));
        let columns = [("id", &id), ("state", &state), ("price", &price), ("at", &at), ("raw", &raw)];
        assert_eq!(
            MYSQL.create(&TableName::parse("orders"), &columns, &["id"], None).unwrap(),
            "CREATE TABLE `orders` (`id` VARCHAR(768) CHARACTER SET utf8mb4 NOT NULL, \
             `state` LONGTEXT CHARACTER SET utf8mb4 DEFAULT ('a\\\\b') NOT NULL, \
             `price` DECIMAL(65,2) NOT NULL, `at` DATETIME(3) NULL, `raw` LONGBLOB NOT NULL, PRIMARY KEY(`id`))"
        );
    }

    #[test]
    fn the_numbers_and_timestamps_of_a_view_get_their_types_in_postgresql() {
        let string = |name: &str| Schema::new(Type::String).named(name);
        let (local, zoned) = (string("io.debezium.time.IsoTimestamp"), string("io.debezium.time.ZonedTimestamp"));
        let captured = Schema { version: Some(1), ..zoned.clone() };
        let kinds = [string(NUMERIC), local, zoned, captured].map(|schema| POSTGRES.kind(&schema, None).unwrap());
        assert_eq!(kinds, ["DECIMAL", "TIMESTAMP", "TIMESTAMPTZ", "TEXT"]);
    }

    #[test]
    fn columns_are_declared_with_type_default_and_null() {
        let mut state = Schema::new(Type::String).optional();
        state.default = Some(Value::String("it's new".to_owned()));
        let (id, tags) = (Schema::new(Type::Int64), Schema::new(Type::Array(Arc::new(Schema::new(Type::String)))));
        let columns = [("id", &id), ("state", &state), ("tags", &tags)];
        let table = TableName::parse("orders");
        assert_eq!(
            POSTGRES.create(&table, &columns, &["id"], None).unwrap(),
            r#"CREATE TABLE "orders" ("id" BIGINT NOT NULL, "state" TEXT DEFAULT 'it''s new' NULL, "tags" TEXT[] NOT NULL, PRIMARY KEY("id"))"#
        );
        assert!(SQLITE.create(&table, &columns, &["id"], None).unwrap_err().to_string().contains("field tags"));
        let at = Logical::Timestamp.schema().optional();
        assert_eq!(SQLITE.add(&table, "at", &at).unwrap(), "ALTER TABLE orders ADD COLUMN at NUMERIC NULL");
    }
}

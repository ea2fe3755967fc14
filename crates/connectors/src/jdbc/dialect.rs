//! [`Dialect`]: the SQL of a database.

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Logical, Schema, Type};

use super::table::TableName;
use super::value::Cell;

/// An expression that fails with error 1242 when it is evaluated. MySQL has no function that raises an error.
pub(super) const MYSQL_FAIL: &str = "(SELECT 1 UNION ALL SELECT 2)";

/// The session variable in which MySQL upserts count the rows of other keys that they overwrite.
pub(super) const MYSQL_OVERWRITES: &str = "@ottla_overwrites";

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

    /// `DELETE`.
    pub(super) fn delete(self, table: &TableName, keys: &[&str]) -> String {
        format!("DELETE FROM {} WHERE {}", self.table(table), self.pairs(keys, 1, " AND "))
    }

    /// `CREATE TABLE` with columns and the keys among them.
    pub(super) fn create(
        self,
        table: &TableName,
        columns: &[(&str, &Schema)],
        keys: &[&str],
        key_collation: Option<&str>,
    ) -> Result<String, DataError> {
        let mut parts = columns
            .iter()
            .map(|(name, schema)| self.column(name, schema, keys.contains(name), key_collation))
            .collect::<Result<Vec<_>, _>>()?;
        if !keys.is_empty() {
            parts.push(format!("PRIMARY KEY({})", self.names(keys)));
        }
        Ok(format!("CREATE TABLE {} ({})", self.table(table), parts.join(", ")))
    }

    /// `ALTER TABLE` that adds a column.
    pub(super) fn add(self, table: &TableName, name: &str, schema: &Schema) -> Result<String, DataError> {
        Ok(format!("ALTER TABLE {} ADD COLUMN {}", self.table(table), self.column(name, schema, false, None)?))
    }

    /// A column as it is declared.
    fn column(
        self,
        name: &str,
        schema: &Schema,
        is_key: bool,
        key_collation: Option<&str>,
    ) -> Result<String, DataError> {
        let kind = self.kind(schema, is_key).map_err(|cause| DataError::new(format!("field {name}: {cause}")))?;
        let kind = match key_collation {
            Some(collation) if is_key && schema.kind == Type::String => format!("{kind} COLLATE {collation}"),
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
                return format!("X'{}'", cell.text().trim_start_matches("\\x"));
            }
            (Dialect::Mysql | Dialect::Sqlite, Cell::Boolean(value)) => return i32::from(*value).to_string(),
            // Columns of the type TEXT have expressions as defaults, and no literals.
            (Dialect::Mysql, Cell::Text(text)) => {
                return format!("('{}')", text.replace('\\', "\\\\").replace('\'', "''"));
            }
            (Dialect::Sqlite, Cell::Date(days)) => {
                return (i64::from(*days) * ottla_connect_api::data::DAY_MS).to_string();
            }
            (Dialect::Sqlite, Cell::Time(us) | Cell::Timestamp(us)) => return us.div_euclid(1_000).to_string(),
            _ => cell.text(),
        };
        format!("'{}'", text.replace('\'', "''"))
    }

    /// The type of the column for a field.
    fn kind(self, schema: &Schema, is_key: bool) -> Result<String, DataError> {
        if let Some(logical) = schema.logical() {
            let [postgres, mysql] = match logical {
                Logical::Decimal { scale } if self.dialect == Dialect::Mysql => {
                    return Ok(format!("DECIMAL(65,{scale})"));
                }
                Logical::Decimal { .. } => ["DECIMAL"; 2],
                Logical::Date => ["DATE"; 2],
                Logical::Time => ["TIME", "TIME(3)"],
                Logical::Timestamp => ["TIMESTAMP", "DATETIME(3)"],
            };
            return Ok(self.choose(postgres, mysql, "NUMERIC").to_owned());
        }
        let (postgres, mysql, sqlite) = match &schema.kind {
            Type::Int8 => ("SMALLINT", "TINYINT", "INTEGER"),
            Type::Int16 => ("SMALLINT", "SMALLINT", "INTEGER"),
            Type::Int32 => ("INT", "INT", "INTEGER"),
            Type::Int64 => ("BIGINT", "BIGINT", "INTEGER"),
            Type::Float32 => ("REAL", "FLOAT", "REAL"),
            Type::Float64 => ("DOUBLE PRECISION", "DOUBLE", "REAL"),
            Type::Boolean => ("BOOLEAN", "TINYINT", "INTEGER"),
            // MySQL has no TEXT in a primary key.
            Type::String if is_key => ("TEXT", "VARCHAR(255)", "TEXT"),
            Type::String => ("TEXT", "TEXT", "TEXT"),
            Type::Bytes => ("BYTEA", "VARBINARY(1024)", "BLOB"),
            Type::Array(element) if self.dialect == Dialect::Postgres => {
                return Ok(format!("{}[]", self.kind(element, false)?));
            }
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
        assert_eq!(SQLITE.delete(&table, &["a"]), "DELETE FROM shop.orders WHERE a=?1");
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
    fn columns_of_mysql_have_the_types_that_confluents_connector_gives_them() {
        let mut state = Schema::new(Type::String);
        state.default = Some(Value::String("a\\b".to_owned()));
        let (price, at) = (Logical::Decimal { scale: 2 }.schema(), Logical::Timestamp.schema().optional());
        let (id, raw) = (Schema::new(Type::String), Schema::new(Type::Bytes));
        let columns = [("id", &id), ("state", &state), ("price", &price), ("at", &at), ("raw", &raw)];
        assert_eq!(
            MYSQL.create(&TableName::parse("orders"), &columns, &["id"], None).unwrap(),
            "CREATE TABLE `orders` (`id` VARCHAR(255) NOT NULL, `state` TEXT DEFAULT ('a\\\\b') NOT NULL, \
             `price` DECIMAL(65,2) NOT NULL, `at` DATETIME(3) NULL, `raw` VARBINARY(1024) NOT NULL, PRIMARY KEY(`id`))"
        );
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

//! `CREATE INDEX` and `DROP INDEX`.

use super::{Parser, Result};
use crate::ast::{CreateIndex, Statement};

impl Parser<'_> {
    /// What follows `CREATE`.
    pub(super) fn create_index(&mut self) -> Result<Statement> {
        if self.is(0, "UNIQUE") {
            return Err(self.invalid("UNIQUE is not supported: an index cannot reject the rows of a view"));
        }
        self.want("INDEX")?;
        // Building an index never blocks a query.
        self.take("CONCURRENTLY");
        let if_not_exists = self.take_all(&["IF", "NOT", "EXISTS"]);
        let name = if self.is(0, "ON") { None } else { Some(self.name()?) };
        self.want("ON")?;
        let view = self.source_name()?;
        self.take_all(&["USING", "BTREE"]);
        self.want("(")?;
        let columns = self.list(Self::name)?;
        if !self.take(")") || !self.is(0, ";") {
            return Err(self.invalid("An index supports only a list of columns, without expressions, order or WHERE"));
        }
        let name = name.unwrap_or_else(|| format!("{view}_{}_IDX", columns.join("_")).to_uppercase());
        Ok(Statement::CreateIndex(CreateIndex { if_not_exists, name, view, columns }))
    }

    /// What follows `DROP INDEX`.
    pub(super) fn drop_index(&mut self) -> Result<Statement> {
        self.take("CONCURRENTLY");
        let if_exists = self.take_all(&["IF", "EXISTS"]);
        self.take_all(&["PUBLIC", "."]);
        Ok(Statement::DropIndex { if_exists, name: self.name()? })
    }
}

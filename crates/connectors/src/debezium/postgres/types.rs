//! [`Types`]: the types of a database by their numbers, as its catalog has them.

use std::collections::BTreeMap;

use ottla_connect_api::DataError;

use super::lists::array;
use super::session::{Session, text};

/// Types with smaller numbers are PostgreSQL's own, and never change.
const FIRST_OF_USERS: u32 = 16_384;
/// How often types refer to others that are not known.
const MAX_ROUNDS: usize = 32;

/// What a type is made of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Make {
    /// A type of its own.
    Base,
    /// One of some texts.
    Enum(Vec<String>),
    /// Elements of another type.
    Array(u32),
    /// Another type with a modifier, and with conditions that do not matter here.
    Domain(u32, i32),
    /// Amounts of money with so many digits after the point.
    Money(i32),
}

/// A type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Type {
    pub(super) name: String,
    pub(super) make: Make,
}

/// The types of a database by their numbers, as its catalog has them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Types(BTreeMap<u32, Type>);

impl Types {
    pub(super) fn get(&self, id: u32) -> Option<&Type> {
        self.0.get(&id)
    }

    /// Forgets types that users can change.
    pub(super) fn forget_changeable(&mut self) {
        self.0.split_off(&FIRST_OF_USERS);
    }

    /// Reads types that are not known yet, and those that they are made of.
    pub(super) async fn learn(&mut self, session: &mut Session, ids: &[u32]) -> Result<(), DataError> {
        let mut wanted = ids.to_vec();
        for _ in 0..MAX_ROUNDS {
            wanted.retain(|id| !self.0.contains_key(id));
            if wanted.is_empty() {
                return Ok(());
            }
            let ids: Vec<String> = wanted.iter().map(ToString::to_string).collect();
            let sql = format!(
                "SELECT t.oid, typname, typtype, CASE typcategory WHEN 'A' THEN typelem ELSE 0 END, typbasetype, typtypmod, \
                 (SELECT array_agg(enumlabel::text ORDER BY enumsortorder) FROM pg_catalog.pg_enum WHERE enumtypid = t.oid) \
                 FROM pg_catalog.pg_type t WHERE t.oid IN ({})",
                ids.join(",")
            );
            wanted.clear();
            for row in session.rows(&sql).await? {
                let number =
                    |place| text(&row, place).and_then(|number| number.parse::<u32>().ok()).unwrap_or_default();
                let (element, base) = (number(3), number(4));
                let make = match text(&row, 2) {
                    Some("e") => {
                        let labels = text(&row, 6).and_then(array).unwrap_or_default();
                        Make::Enum(labels.into_iter().flatten().collect())
                    }
                    Some("d") => {
                        let modifier = text(&row, 5).and_then(|modifier| modifier.parse().ok());
                        Make::Domain(base, modifier.unwrap_or(-1))
                    }
                    _ if element != 0 => Make::Array(element),
                    _ if text(&row, 1) == Some("money") => Make::Money(session.money_digits().await?),
                    _ => Make::Base,
                };
                wanted.extend([element, base].into_iter().filter(|id| *id != 0));
                let name = text(&row, 1).unwrap_or_default().to_owned();
                self.0.insert(number(0), Type { name, make });
            }
        }
        Ok(())
    }

    /// Adds a type without a database.
    #[cfg(test)]
    pub(super) fn add(&mut self, id: u32, name: &str, make: Make) {
        self.0.insert(id, Type { name: name.to_owned(), make });
    }
}

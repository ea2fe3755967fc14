//! The former interface of [`ottla_admin::redrive`]. It cannot be an alias, because its error type is [`Fault`].
#![allow(deprecated)]

use std::time::Duration;

use ottla_actions::Fault;
pub use ottla_admin::redrive::{Clients, Counted, Redriven, Tally};

/// As [`ottla_admin::redrive::Redrive`], which documents the fields.
#[deprecated(note = "use `ottla_admin::redrive::Redrive`")]
#[derive(Debug, Clone, Default)]
#[allow(missing_docs, reason = "documented in the admin crate")]
pub struct Redrive {
    pub topic: String,
    pub to: Option<String>,
    pub origin: Option<String>,
    pub cause: Option<String>,
    pub group: Option<String>,
    pub from_beginning: bool,
    pub budget: Option<Duration>,
}

impl Redrive {
    fn operation(&self) -> ottla_admin::redrive::Redrive {
        let Self { topic, to, origin, cause, group, from_beginning, budget } = self.clone();
        ottla_admin::redrive::Redrive { topic, to, origin, cause, group, from_beginning, budget, extent: None }
    }

    /// See [`ottla_admin::redrive::Redrive::count`].
    pub async fn count(&self, clients: &Clients) -> Result<Redriven, Fault> {
        Ok(self.operation().count(clients).await?)
    }

    /// See [`ottla_admin::redrive::Redrive::execute`].
    pub async fn execute(&self, clients: &Clients, note: &mut (dyn FnMut(&str) + Send)) -> Result<Redriven, Fault> {
        Ok(self.operation().execute(clients, note).await?)
    }
}

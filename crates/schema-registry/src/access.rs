//! [`Access`]: what the sender of a request may do with subjects, by the ACLs of the cluster.
//!
//! ```text
//!   read a subject, its configuration, its mode      Read or Write on its topic
//!   change one of them, try a schema                 Write on its topic
//!   change the settings of a context or of all       Alter on the cluster
//! ```
//!
//! The topic of a subject is the one whose records have its schemas: `orders` of `orders-key` and `orders-value`.
//! Another subject counts as a topic of its own name. Producers read schemas as well: those that do not register theirs
//! look up its id.

use ottla_client::rights::{Actor, Operation};

use crate::content::Reference;
use crate::fault::Fault;
use crate::state::{Place, State, referred};
use crate::subject::Subject;

/// What the sender of a request may do with subjects, by the ACLs of the cluster.
#[derive(Debug, Clone)]
pub(crate) struct Access(pub(crate) Actor);

/// The topic whose records have the schemas of a subject.
fn topic(subject: &Subject) -> &str {
    let name = subject.name();
    name.strip_suffix("-key").or_else(|| name.strip_suffix("-value")).unwrap_or(name)
}

impl Access {
    /// Refuses what the sender may not do with a subject. One that stands for a context, or for all of them, may be
    /// read by everybody.
    pub(crate) fn check(&self, operation: Operation, subject: &Subject) -> Result<(), Fault> {
        let is_allowed = match (subject.is_context(), operation) {
            (true, Operation::Read) => true,
            (true, _) => self.0.may_to_cluster(Operation::Alter),
            (false, Operation::Read) => self.sees(subject) || self.0.may(operation, topic(subject)),
            (false, operation) => self.0.may(operation, topic(subject)),
        };
        match (is_allowed, subject.is_context()) {
            (true, _) => Ok(()),
            (false, true) => Err(Fault::denied(Operation::Alter, "Cluster")),
            (false, false) => Err(Fault::denied(operation, format_args!("Subject: {subject}"))),
        }
    }

    /// Whether a list has a subject.
    pub(crate) fn sees(&self, subject: &Subject) -> bool {
        [Operation::Read, Operation::Write].into_iter().any(|operation| self.0.sees(operation, topic(subject)))
    }

    /// Refuses a schema that the sender may read under none of its subjects.
    pub(crate) fn check_uses(&self, uses: &[Place], schema: impl std::fmt::Display) -> Result<(), Fault> {
        match uses.iter().any(|(subject, _)| self.sees(subject)) {
            true => Ok(()),
            false => Err(Fault::denied(Operation::Read, format_args!("Schema: {schema}"))),
        }
    }

    /// Refuses a schema that refers to others which the sender may not read: with it he would.
    pub(crate) fn check_references(&self, subject: &Subject, references: &[Reference]) -> Result<(), Fault> {
        let mut subjects = references.iter().map(|reference| referred(subject, &reference.subject));
        subjects.try_for_each(|referred| self.check(Operation::Read, &referred))
    }

    /// The subject that a request for this one means, if the sender may do this to both.
    pub(crate) fn subject(&self, state: &State, operation: Operation, subject: &Subject) -> Result<Subject, Fault> {
        self.check(operation, subject)?;
        let Some(alias) = alias_of(state, subject) else { return Ok(subject.clone()) };
        self.check(operation, &alias)?;
        Ok(alias)
    }
}

/// The subject for which this one is an alias.
pub(crate) fn alias_of(state: &State, subject: &Subject) -> Option<Subject> {
    state.configs.get(subject)?.alias.as_deref().map(Subject::parse)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use ottla_client::rights::{self, Rights};

    use super::*;

    /// Lets producers write to orders, and nobody do anything else.
    #[derive(Debug)]
    struct Producers;

    impl Rights for Producers {
        fn allows(&self, access: &rights::Access<'_>) -> bool {
            (access.operation, access.resource) == (Operation::Write, "orders")
        }

        fn log_denied(&self, _: &rights::Access<'_>) {}
    }

    #[test]
    fn a_producer_reads_the_schemas_of_its_topic() {
        let rights: Arc<dyn Rights> = Arc::new(Producers);
        let producer = Access(Actor::new(Some(&rights), Some((Some("shop"), Ipv4Addr::LOCALHOST.into()))));
        let (own, other) = (Subject::parse("orders-value"), Subject::parse("payments-value"));
        for operation in [Operation::Read, Operation::Write] {
            assert!(producer.check(operation, &own).is_ok() && producer.check(operation, &other).is_err());
        }
        assert!(producer.sees(&own) && !producer.sees(&other));
        assert!(producer.check_uses(&[(other.clone(), 1), (own, 1)], 7).is_ok());
        assert!(producer.check_uses(&[(other, 1)], 7).is_err());
    }

    #[test]
    fn a_subject_has_the_topic_of_its_records() {
        for (subject, expected) in [
            ("orders-value", "orders"),
            ("orders-key", "orders"),
            (":.staging:orders-value", "orders"),
            ("shop.Order", "shop.Order"),
            ("orders-shop.Order", "orders-shop.Order"),
        ] {
            assert_eq!(topic(&Subject::parse(subject)), expected);
        }
    }
}

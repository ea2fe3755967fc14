//! Authorizes the operations of a request, and reports the decisions.

use std::sync::atomic::Ordering;

use ottla_audit::{Action, Kind, OTHERS, Outcome};
use ottla_protocol::api::ApiKey;

use super::{RequestContext, server_name};
use crate::security::authorizer::{Operation, Resource};
use crate::security::decision::{self, Decision};

/// Denials of one request that are reported with their resource. One more event stands for the rest.
const MAX_DENIALS: u32 = 1_000;

impl RequestContext {
    /// Whether the connection's principal may do this. A denial is logged and audited.
    #[must_use]
    pub fn authorized(&self, operation: Operation, resource: Resource<'_>) -> bool {
        if !self.permits(operation, resource) {
            self.reject(operation, resource);
            return false;
        }
        if self.server.has_authorizer()
            && let (ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch, Resource::Topic(topic)) = (self.api, resource)
        {
            let client = &self.connection;
            self.server.audit.count_access(&client.principal.name, client.peer, operation == Operation::Write, topic);
        }
        true
    }

    /// As [`Self::authorized`], for a filter or a list of authorized operations: the client did not ask to do this.
    #[must_use]
    pub fn permits(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let requester = self.connection.requester();
        self.connection.with_groups(|groups| {
            let is_allowed = self.server.authorizer.allows_member(requester, groups, operation, resource);
            if self.server.has_authorizer() && decision::is_verbose() {
                Decision { requester, groups, operation, resource, api: self.api.name(), is_allowed }.log(&self.server);
            }
            is_allowed
        })
    }

    /// Whether the connection's principal may do this to at least one topic.
    #[must_use]
    pub fn permits_any_topic(&self, operation: Operation) -> bool {
        let requester = self.connection.requester();
        self.connection
            .with_groups(|groups| self.server.authorizer.allows_member_any_topic(requester, groups, operation))
    }

    /// Logs and audits a denial.
    #[cold]
    pub(crate) fn reject(&self, operation: Operation, resource: Resource<'_>) {
        let (client, api) = (&self.connection, self.api.name());
        match self.denials.fetch_add(1, Ordering::Relaxed) {
            ..MAX_DENIALS => client.with_groups(|groups| {
                Decision { requester: client.requester(), groups, operation, resource, api, is_allowed: false }
                    .reject(&self.server, server_name(&client.listener));
            }),
            MAX_DENIALS => {
                let action = Action::new(operation.name(), resource.kind().name(), OTHERS);
                self.server.audit.record(client.event(Kind::Denial, action).with(Outcome::Denied, None));
            }
            _ => {}
        }
    }
}

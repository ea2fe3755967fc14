//! Principals, authentication and authorization.

pub mod acl_index;
pub mod authorizer;
mod bearer;
#[doc(hidden)]
pub mod decision;
pub(crate) mod groups;
pub(crate) mod listener_security;
mod logins;
pub mod node_security;
mod reloading;
pub mod sasl_session;
mod self_check;
pub mod standard_authorizer;
mod state;
mod tls;
mod token_credentials;

pub use ottla_metadata::acl_ruling as ruling;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// The authenticated identity of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// Principal type: `User` unless a custom principal builder sets another one.
    pub kind: Arc<str>,
    /// Name.
    pub name: Arc<str>,
}

impl Principal {
    /// The principal of connections without authentication.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// The principal of an authenticated user.
    #[must_use]
    pub fn user(name: &str) -> Self {
        Self { kind: Arc::from("User"), name: Arc::from(name) }
    }

    /// The principal of a group in a token.
    #[doc(hidden)]
    #[must_use]
    pub fn group(name: &str) -> Self {
        Self { kind: Arc::from("Group"), name: Arc::from(name) }
    }
}

/// How a client has proven who it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    /// Not at all: its principal is `User:ANONYMOUS`.
    None,
    /// With a certificate or by SASL.
    Credentials,
    /// By SASL with a delegation token. The client may do what the owner of the token may, but not manage tokens.
    DelegationToken,
}

/// A text is not a principal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a principal such as User:alice")]
pub struct NotAPrincipal(pub String);

impl FromStr for Principal {
    type Err = NotAPrincipal;

    /// Parses a text such as `User:alice`. A name may contain colons, a type may not.
    fn from_str(text: &str) -> Result<Self, NotAPrincipal> {
        let (kind, name) = text.split_once(':').ok_or_else(|| NotAPrincipal(text.to_owned()))?;
        Ok(Self { kind: kind.into(), name: name.into() })
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

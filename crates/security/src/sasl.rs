//! SASL: the messages of both sides for each mechanism, as state machines without sockets.
//!
//! ```text
//!   client                          server
//!   SaslClient::first     ──────>   SaslServer::respond ── Step::Continue
//!   SaslClient::respond   <──────
//!                         ──────>   SaslServer::respond ── Step::Done { user, … }
//! ```

mod bearer;
mod client;
pub mod delegation_token;
pub mod jaas;
pub mod jwt;
pub mod kerberos;
pub mod login_file;
pub mod provider_keys;
pub mod scram;
mod server;
pub mod token_source;
#[doc(hidden)]
pub mod token_verifier;

use std::fmt;

pub use client::{Login, SaslClient};
pub use server::{Authenticated, Credentials, SaslServer, Step, TokenCredential};

use scram::ScramMechanism;

/// A mechanism that is supported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// User and password.
    Plain,
    /// A proof that the client knows the password (RFC 5802).
    Scram(ScramMechanism),
    /// A token of an identity provider (RFC 7628).
    OAuthBearer,
    /// A Kerberos ticket (RFC 4752).
    Gssapi,
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Self; 5] = [
        Self::Plain,
        Self::Scram(ScramMechanism::Sha256),
        Self::Scram(ScramMechanism::Sha512),
        Self::OAuthBearer,
        Self::Gssapi,
    ];

    /// The registered name, such as `SCRAM-SHA-256`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(mechanism) => mechanism.name(),
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }

    /// The name of its login module in Java, without the package.
    #[must_use]
    pub fn login_module(self) -> &'static str {
        match self {
            Self::Plain => "PlainLoginModule",
            Self::Scram(_) => "ScramLoginModule",
            Self::OAuthBearer => "OAuthBearerLoginModule",
            Self::Gssapi => "Krb5LoginModule",
        }
    }

    /// The mechanism with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An authentication failed. No variant says whether a user exists.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SaslError {
    /// Unknown user or wrong password.
    #[error("Authentication failed: Invalid username or password")]
    InvalidCredentials,
    /// The same with SCRAM, for which Apache Kafka has a sentence of its own.
    #[error(
        "Authentication failed during authentication due to invalid credentials with SASL mechanism {}",
        .0.name()
    )]
    InvalidScramCredentials(ScramMechanism),
    /// The token was refused. [`Step::Refused`] has the reason.
    #[error("{}", bearer::INVALID_TOKEN)]
    InvalidToken,
    /// The message is malformed, or comes at the wrong time.
    #[error("Invalid SASL message: {0}")]
    Malformed(&'static str),
    /// The server did not prove that it knows the password.
    #[error("The server does not know the password")]
    UntrustedServer,
    /// The Kerberos library refuses a ticket, or gets none.
    #[error("{cause}")]
    Kerberos {
        /// Its sentence.
        cause: String,
        /// Whether the same client may succeed soon.
        is_transient: bool,
    },
    /// The other side names a reason.
    #[error("{0}")]
    Refused(String),
}

impl SaslError {
    /// The sentence that Apache Kafka sends to the client, which may have authenticated before. It explains neither a
    /// malformed message nor a refused ticket.
    #[must_use]
    pub fn for_client(&self, mechanism: Mechanism, is_again: bool) -> String {
        let during = if is_again { "re-authentication" } else { "authentication" };
        match self {
            Self::Malformed(_) | Self::Kerberos { .. } => format!(
                "Authentication failed during {during} due to invalid credentials with SASL mechanism {mechanism}"
            ),
            explained => explained.to_string(),
        }
    }
}

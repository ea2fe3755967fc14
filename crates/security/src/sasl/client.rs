//! The client's side of an authentication.

use std::collections::BTreeMap;

use super::jaas::JaasConfig;
use super::kerberos::KerberosExchange;
use super::scram::ScramClient;
use super::{Mechanism, SaslError, bearer};
use crate::secret::Secret;

/// How a client authenticates with a name and a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// Mechanism.
    pub mechanism: Mechanism,
    /// User, or id of a delegation token; empty for OAUTHBEARER.
    pub user: String,
    /// Password, HMAC of a delegation token, or token of an identity provider.
    pub password: Secret,
    /// Whether it is a delegation token.
    pub is_token: bool,
}

impl Login {
    /// Reads user and password from the options of a login module.
    #[must_use]
    pub fn from_jaas(mechanism: Mechanism, jaas: &JaasConfig) -> Option<Self> {
        let is_token = jaas.option("tokenauth").is_some_and(|value| value.reveal().eq_ignore_ascii_case("true"));
        Some(Self {
            mechanism,
            user: jaas.option("username")?.reveal().to_owned(),
            password: jaas.option("password")?.clone(),
            is_token,
        })
    }
}

/// One authentication.
#[derive(Debug)]
pub struct SaslClient {
    mechanism: Mechanism,
    exchange: Exchange,
}

#[derive(Debug)]
enum Exchange {
    /// PLAIN, with its only message.
    Plain(Secret),
    Scram(ScramClient),
    /// OAUTHBEARER, with the first message.
    Bearer(Secret),
    /// AWS_MSK_IAM, with its only message.
    MskIam(Secret),
    Kerberos(KerberosExchange),
}

impl SaslClient {
    /// Begins an authentication with a name and a secret.
    #[must_use]
    pub fn new(login: &Login) -> Self {
        let Login { mechanism, user, password, is_token } = login;
        let exchange = match mechanism {
            Mechanism::Plain => Exchange::Plain(format!("\0{user}\0{}", password.reveal()).into()),
            Mechanism::Scram(mechanism) => Exchange::Scram(ScramClient::new(*mechanism, user, password, *is_token)),
            Mechanism::OAuthBearer => Exchange::Bearer(bearer::first(password.reveal(), &BTreeMap::new())),
            // It needs a ticket: see `kerberos`.
            Mechanism::Gssapi => Exchange::Kerberos(KerberosExchange::default()),
        };
        Self { mechanism: *mechanism, exchange }
    }

    /// Begins an authentication with a ticket.
    pub(crate) fn kerberos(exchange: KerberosExchange) -> Self {
        Self { mechanism: Mechanism::Gssapi, exchange: Exchange::Kerberos(exchange) }
    }

    /// Begins an authentication with a token and SASL extensions.
    pub(crate) fn bearer(token: &str, extensions: &BTreeMap<String, Secret>) -> Self {
        Self { mechanism: Mechanism::OAuthBearer, exchange: Exchange::Bearer(bearer::first(token, extensions)) }
    }

    /// Begins an authentication with the signed message of AWS_MSK_IAM.
    pub(crate) fn msk_iam(message: Secret) -> Self {
        Self { mechanism: Mechanism::OAuthBearer, exchange: Exchange::MskIam(message) }
    }

    /// The name of the mechanism in SaslHandshake.
    #[must_use]
    pub fn mechanism_name(&self) -> &'static str {
        match self.exchange {
            Exchange::MskIam(_) => crate::aws::MECHANISM,
            _ => self.mechanism.name(),
        }
    }

    /// The mechanism. AWS_MSK_IAM, which only clients support, counts as OAUTHBEARER: see [`Self::mechanism_name`].
    #[must_use]
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// The first message.
    ///
    /// # Errors
    /// If there is no ticket for the server.
    pub async fn first(&mut self) -> Result<Vec<u8>, SaslError> {
        Ok(match &mut self.exchange {
            Exchange::Plain(message) | Exchange::Bearer(message) | Exchange::MskIam(message) => {
                message.reveal().as_bytes().to_vec()
            }
            Exchange::Scram(exchange) => exchange.first(),
            Exchange::Kerberos(exchange) => exchange.respond(&[]).await?.unwrap_or_default(),
        })
    }

    /// Answers a message of the server; `None` when the authentication is complete.
    ///
    /// # Errors
    /// [`SaslError`].
    pub async fn respond(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, SaslError> {
        match &mut self.exchange {
            Exchange::Plain(_) | Exchange::MskIam(_) => Ok(None),
            Exchange::Scram(exchange) => exchange.respond(message),
            // The server names an error, and expects an acknowledgement before the authentication fails.
            Exchange::Bearer(_) => Ok((!message.is_empty()).then(|| bearer::ACKNOWLEDGEMENT.to_vec())),
            Exchange::Kerberos(exchange) => exchange.respond(message).await,
        }
    }
}

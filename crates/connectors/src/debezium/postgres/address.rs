//! [`Address`]: where the database is, and who reads it.

use std::io;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_security::{Secret, Transport};

use super::properties::{DATABASE, HOST, PASSWORD, PORT, SSL_CERT, SSL_KEY, SSL_MODE, SSL_ROOT_CERT, USER};
use crate::database::socket::Tls;

/// Longest wait for a connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Properties with the names that the driver's URL gives them.
const TLS: [(&ConfigKey, &str); 4] =
    [(&SSL_MODE, "sslmode"), (&SSL_ROOT_CERT, "sslrootcert"), (&SSL_CERT, "sslcert"), (&SSL_KEY, "sslkey")];

/// Where the database is, and who reads it.
#[derive(Debug)]
pub(super) struct Address {
    host: String,
    port: u16,
    pub(super) user: String,
    pub(super) password: Secret,
    pub(super) database: String,
    tls: Tls,
}

impl Address {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let given = TLS.iter().filter(|(key, _)| config.get(key).is_some_and(|value| !value.trim().is_empty()));
        let parameters = given.map(|(key, name)| Ok(((*name).to_owned(), config.string(key)?)));
        let tls = Tls::new(&parameters.collect::<Result<_, InvalidConfig>>()?);
        Ok(Self {
            host: config.string(&HOST)?,
            port: u16::try_from(config.int(&PORT)?).map_err(|_| config.invalid(&PORT, "not a valid port"))?,
            user: config.string(&USER)?,
            password: config.string(&PASSWORD)?.into(),
            database: config.string(&DATABASE)?,
            tls: tls.map_err(|error| config.invalid(&SSL_ROOT_CERT, error.to_string()))?,
        })
    }

    pub(super) async fn socket(&self) -> io::Result<Transport> {
        self.tls.connect(&self.host, self.port).await
    }

    /// The error of a connection with the name of the server.
    pub(super) fn named(&self, error: DataError) -> DataError {
        let message = format!("cannot connect to PostgreSQL at {}:{}: {}", self.host, self.port, error.message);
        DataError { message, ..error }
    }
}

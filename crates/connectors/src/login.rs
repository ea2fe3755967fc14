//! What connectors share to try the login of a configuration before the worker takes it.

use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_connect_api::connector::Guard;
use ottla_connect_api::{DataError, Work};
use ottla_env::time;

/// The longest wait for an answer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);

/// Allows only the servers that a configuration names. The worker's own guard is not available during validation.
#[derive(Debug)]
pub(crate) struct NamedOnly;

impl Guard for NamedOnly {
    fn check<'a>(&'a self, host: &'a str, port: u16) -> Work<'a, Result<(), DataError>> {
        Box::pin(async move { Err(DataError::new(format!("{host}:{port} is not allowed"))) })
    }
}

/// Waits for the outcome of a login. A timeout is a retriable error.
pub(crate) async fn tried<T>(login: impl Future<Output = Result<T, DataError>>) -> Option<DataError> {
    let outcome = time::timeout(PATIENCE, login).await;
    outcome.unwrap_or_else(|_| Err(DataError::retriable(format!("no response within {PATIENCE:?}")))).err()
}

/// A failure to connect or to log in.
#[derive(Debug)]
pub(crate) struct LoginError {
    pub(crate) cause: DataError,
    /// Whether the server rejected the credentials, or requires some.
    pub(crate) is_authentication: bool,
}

impl From<DataError> for LoginError {
    fn from(cause: DataError) -> Self {
        Self { cause, is_authentication: false }
    }
}

impl From<std::io::Error> for LoginError {
    fn from(error: std::io::Error) -> Self {
        DataError::from(error).into()
    }
}

impl From<LoginError> for DataError {
    fn from(error: LoginError) -> Self {
        error.cause
    }
}

/// Reports a permanent login failure for the property with the password or for the one with the address.
pub(crate) async fn refusals<T>(
    config: &Config,
    (address, password): (ConfigKey, ConfigKey),
    login: impl Future<Output = Result<T, LoginError>>,
) -> Vec<InvalidConfig> {
    match time::timeout(PATIENCE, login).await {
        Ok(Err(LoginError { cause, is_authentication })) if !cause.is_retriable() => {
            vec![refused(config, if is_authentication { &password } else { &address }, cause)]
        }
        _ => Vec::new(),
    }
}

/// The report that a system refuses the login. The property may have a password.
pub(crate) fn refused(config: &Config, key: &ConfigKey, cause: impl ToString) -> InvalidConfig {
    InvalidConfig { value: Some("[hidden]".to_owned()), ..config.invalid(key, cause.to_string()) }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn a_system_that_is_silent_refuses_nothing_for_good() {
        Runtime::new(1).unwrap().block_on(async {
            assert_eq!(tried(async { Ok(()) }).await, None);
            let wrong = DataError::needs_operator("wrong password");
            assert_eq!(tried::<()>(async { Err(wrong.clone()) }).await, Some(wrong.clone()));
            assert!(tried(std::future::pending::<Result<(), _>>()).await.unwrap().is_retriable());
        });
    }
}

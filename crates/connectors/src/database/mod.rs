//! What connectors for databases and brokers share: sockets with TLS, the errors of servers, and value checks.

pub(crate) mod conversions;
pub(crate) mod mysql;
pub(crate) mod postgres;
pub(crate) mod precision;
pub(crate) mod socket;
pub(crate) mod wire;

use ottla_connect_api::{DataError, ErrorClass};

/// An error that is not about one record.
pub(crate) fn server_error(is_retriable: bool, cause: impl std::fmt::Display) -> DataError {
    DataError::with_class(if is_retriable { ErrorClass::Retriable } else { ErrorClass::NeedsOperator }, cause)
}

//! TLS: configurations from `ssl.*` properties, trust, and the principal of a client certificate.

#[doc(hidden)]
pub mod anchors;
pub mod config;
#[doc(hidden)]
pub mod expiry;
#[doc(hidden)]
pub mod kafka_keys;
mod name_constraints;
mod path;
pub mod principal;
pub(crate) mod rejection;
#[doc(hidden)]
pub mod reloadable;
#[doc(hidden)]
pub mod renewal;
mod restrictions;
#[doc(hidden)]
pub mod served;
mod trust;

pub use config::{CertificateNames, ClientAuth, SslConfig, SslError};
pub use principal::PrincipalMapper;

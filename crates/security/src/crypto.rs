//! Digests, HMACs and comparisons in constant time: those of AWS-LC, or with the same names those of the crates `sha2`
//! and `hmac`, which need no C compiler.

#[cfg(feature = "client-tls")]
pub(crate) use aws_lc_rs::{constant_time, digest, hmac, pbkdf2};

// A dependency cannot depend on the absence of a feature, and Cargo would report these two as unused.
#[cfg(feature = "client-tls")]
use {::hmac as _, ::pbkdf2 as _};

#[cfg(not(feature = "client-tls"))]
pub(crate) use in_rust::{constant_time, digest, hmac, pbkdf2};

#[cfg(any(test, not(feature = "client-tls")))]
mod in_rust;

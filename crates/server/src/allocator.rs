//! The memory allocator of the process.

use std::ffi::{c_int, c_long};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay`, for which the bindings have no constant: how long freed pages stay resident.
const PURGE_DELAY: c_int = 15;
const SHORT_DELAY_MS: c_long = 5;
#[cfg(any(feature = "connect", feature = "sql"))]
const SERVICE_DELAY_MS: c_long = 100;
const SMALL_LIMIT_BYTES: u64 = 1 << 30;

// SAFETY: These are the declarations of `mimalloc.h`. The functions check the option's number, and access one integer.
#[allow(unsafe_code, reason = "declares functions of mimalloc")]
unsafe extern "C" {
    safe fn mi_option_set_default(option: c_int, value: c_long);
    #[cfg(test)]
    safe fn mi_option_get(option: c_int) -> c_long;
}

/// Returns freed pages to the kernel sooner if a process with SQL queries has little memory. With the default delay,
/// the pages that busy queries have freed can double the resident size.
pub(crate) fn fit_queries(limit_bytes: u64) {
    if limit_bytes <= SMALL_LIMIT_BYTES {
        mi_option_set_default(PURGE_DELAY, SHORT_DELAY_MS);
    }
}

/// Shortens the delay of a SQL server once it runs a materialized view. Other queries would only lose speed by that.
#[cfg(feature = "sql")]
pub(crate) fn fit_views(limit_bytes: Option<u64>) {
    if limit_bytes.is_none_or(|bytes| bytes > SMALL_LIMIT_BYTES) {
        ottla_sql::server::BEFORE_VIEW.get_or_init(|| fit_service);
    }
}

/// Returns freed pages to the kernel sooner in a process whose buffers are large and short-lived.
#[cfg(any(feature = "connect", feature = "sql"))]
pub(crate) fn fit_service() {
    mi_option_set_default(PURGE_DELAY, SERVICE_DELAY_MS);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_small_limit_shortens_the_purge_delay() {
        for (limit_bytes, delay_ms) in [(2 << 30, 1_000), (512 << 20, SHORT_DELAY_MS)] {
            fit_queries(limit_bytes);
            assert_eq!(mi_option_get(PURGE_DELAY), delay_ms);
        }
    }
}

//! The memory allocator of the process.

use std::ffi::c_long;

use mimalloc::sys::{mi_option_arena_purge_mult, mi_option_purge_delay, mi_option_t};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SHORT_DELAY_MS: c_long = 5;
#[cfg(any(feature = "connect", feature = "sql"))]
const SERVICE_DELAY_MS: c_long = 100;
const SMALL_LIMIT_BYTES: u64 = 1 << 30;

/// Makes the purge delay the time for which freed pages stay resident. By default, mimalloc multiplies it by four.
pub(crate) fn configure() {
    set_default(mi_option_arena_purge_mult, "MIMALLOC_ARENA_PURGE_MULT", 1);
}

fn set_purge_delay(delay_ms: c_long) {
    set_default(mi_option_purge_delay, "MIMALLOC_PURGE_DELAY", delay_ms);
}

/// Sets an option, unless the operator has set its environment variable.
fn set_default(option: mi_option_t, variable: &str, value: c_long) {
    if std::env::var_os(variable).is_none() {
        mimalloc::option_set(option, value);
    }
}

/// Returns freed pages to the kernel sooner if a process with SQL queries has little memory. With the default delay,
/// the pages that busy queries have freed can double the resident size.
pub(crate) fn fit_queries(limit_bytes: u64) {
    if limit_bytes <= SMALL_LIMIT_BYTES {
        set_purge_delay(SHORT_DELAY_MS);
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
    set_purge_delay(SERVICE_DELAY_MS);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_small_limit_shortens_the_purge_delay() {
        configure();
        for (limit_bytes, delay_ms) in [(2 << 30, 1_000), (512 << 20, SHORT_DELAY_MS)] {
            fit_queries(limit_bytes);
            let factor = mimalloc::option_get(mi_option_arena_purge_mult);
            assert_eq!(factor * mimalloc::option_get(mi_option_purge_delay), delay_ms);
        }
    }
}

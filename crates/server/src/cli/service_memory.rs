//! Fits the memory budgets of a standalone server to the memory of its machine or container.

use ottla_client::config::ConfigError;
use ottla_env::memory;
use ottla_http::Budget;

use crate::serve::memory::{MIN_BUDGET, limit};

/// The memory for what a server keeps for its clients: results, rows and schemas.
pub(super) const MEMORY_MAX: &str = "memory.max.bytes";
/// With less memory than this, the default sizes of client buffers and of the delay index are reduced in proportion.
const FULL_SIZE_LIMIT: u64 = 1 << 30;

/// Sets the defaults. To be called before the server is configured.
pub(super) fn fit() {
    let Some(limit_bytes) = limit() else { return };
    set_listener_memory(limit_bytes / 2);
    let percent = (limit_bytes.saturating_mul(100) / FULL_SIZE_LIMIT).clamp(1, 100);
    if percent < 100 {
        tracing::info!(event = "memory_budgets_reduced", percent, limit_bytes, "reduced the default memory budgets");
        memory::set_budget_percent(percent as usize);
    }
}

/// Leaves memory for the state of SQL queries. Returns its default limit with a state directory, and without one.
#[cfg(feature = "sql")]
pub(super) fn fit_sql() -> Option<(u64, u64)> {
    let limit_bytes = limit();
    crate::allocator::fit_views(limit_bytes);
    let limit_bytes = limit_bytes?;
    crate::allocator::fit_queries(limit_bytes);
    set_listener_memory(limit_bytes / 4);
    Some((limit_bytes / 2, limit_bytes / 3 * 2))
}

/// Sets [`MEMORY_MAX`].
pub(super) fn set(value: &str) -> Result<(), ConfigError> {
    let invalid =
        || ConfigError::Conflict(format!("`{MEMORY_MAX}={value}`: expected a number of bytes, at least {MIN_BUDGET}"));
    value.trim().parse().ok().filter(|bytes| *bytes >= MIN_BUDGET).map(set_listener_memory).ok_or_else(invalid)
}

fn set_listener_memory(bytes: u64) {
    Budget::set_standalone_memory(usize::try_from(bytes.max(MIN_BUDGET)).unwrap_or(usize::MAX));
}

//! Opens the audit log of a node.

use std::path::Path;

use anyhow::Context as _;
use ottla_audit::AuditLog;
use ottla_metadata::config::{BrokerConfig, broker};

/// Opens the log, and starts its writer.
pub(crate) fn open(config: &BrokerConfig) -> anyhow::Result<AuditLog> {
    let value = |name: &str| {
        let given = config.settings.get(name).map(|setting| setting.value.trim()).filter(|value| !value.is_empty());
        given.or_else(|| broker::row(name)?.default)
    };
    let dir = value("ottla.audit.log.dir").unwrap_or(&config.metadata_log_dir);
    if value("ottla.audit.log.enable").is_some_and(|value| value.eq_ignore_ascii_case("false")) {
        return Ok(AuditLog::disabled(Path::new(dir)));
    }
    let max_bytes =
        value("ottla.audit.log.max.bytes").unwrap_or_default().parse().context("ottla.audit.log.max.bytes")?;
    AuditLog::open(config.node_id, Path::new(dir), max_bytes)
        .with_context(|| format!("cannot open the audit log in {dir} (ottla.audit.log.dir)"))
}

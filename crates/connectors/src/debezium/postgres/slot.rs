//! The replication slot: it keeps the log that the connector has not read.

use ottla_connect_api::DataError;
use ottla_env::random;
use postgres_protocol::escape::{escape_identifier, escape_literal};

use super::address::Address;
use super::frames::Frames;
use super::lsn::Lsn;
use super::replication::Replication;
use super::session::{Session, text};
use super::settings::Settings;

const PLUGIN: &str = "pgoutput";
/// From this version on, slots can be on standby servers too.
const FAILOVER_VERSION: u32 = 170_000;
/// From this version on, the plugin decodes messages.
const MESSAGES_VERSION: u32 = 140_000;

/// A snapshot of the database, and the position from which the log has all later changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Exported {
    pub(super) start: Lsn,
    pub(super) snapshot: String,
}

/// What a slot keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Kept {
    /// The position from which the slot has transactions.
    pub(super) confirmed: Lsn,
    /// The position from which the server has the log; `None` if it has dropped the log that the slot needs.
    pub(super) restart: Option<Lsn>,
}

/// Reads the state of the replication slot. Returns `None` if the slot does not exist.
pub(super) async fn kept(session: &mut Session, settings: &Settings) -> Result<Option<Kept>, DataError> {
    let sql = format!(
        "SELECT plugin, database, confirmed_flush_lsn, restart_lsn FROM pg_catalog.pg_replication_slots WHERE slot_name = {}",
        escape_literal(&settings.slot)
    );
    let rows = session.rows(&sql).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let (plugin, database) = (text(row, 0), text(row, 1));
    if plugin != Some(PLUGIN) || database != Some(&settings.address.database) {
        let cause = format!(
            "the replication slot {} uses the plugin {} and belongs to the database {}. Specify a different \
             slot.name. A new slot starts at the current position, so changes that only this slot retains are lost \
             to the connector",
            settings.slot,
            plugin.unwrap_or("none"),
            database.unwrap_or("none")
        );
        return Err(DataError::needs_operator(cause));
    }
    let lsn = |place| text(row, place).and_then(|lsn| lsn.parse().ok());
    // While the server makes a slot, it has no position.
    let making = || DataError::retriable(format!("the replication slot {} is being created", settings.slot));
    Ok(Some(Kept { confirmed: lsn(2).ok_or_else(making)?, restart: lsn(3) }))
}

async fn version(session: &mut Session) -> Result<u32, DataError> {
    let version = session.value("SELECT current_setting('server_version_num')").await?;
    Ok(version.and_then(|version| version.parse().ok()).unwrap_or_default())
}

/// Makes the slot. The snapshot is there until the next command of the connection.
pub(super) async fn create(
    replication: &mut Replication,
    session: &mut Session,
    settings: &Settings,
) -> Result<Exported, DataError> {
    let has_failover = settings.has_failover && version(session).await? >= FAILOVER_VERSION;
    let options = if has_failover { " (FAILOVER)" } else { "" };
    let slot = escape_identifier(&settings.slot);
    tracing::info!(slot = settings.slot, "creating the replication slot");
    export(replication, &format!("CREATE_REPLICATION_SLOT {slot} LOGICAL {PLUGIN}{options}")).await
}

/// A snapshot beside a slot that exists: a second slot, which ends with the connection, tells its position.
pub(super) async fn export_beside(replication: &mut Replication) -> Result<Exported, DataError> {
    let name = format!("ottla_{:016x}", random::next_u64());
    export(replication, &format!("CREATE_REPLICATION_SLOT {name} TEMPORARY LOGICAL {PLUGIN}")).await
}

async fn export(replication: &mut Replication, command: &str) -> Result<Exported, DataError> {
    let rows = replication.query(command).await?;
    let exported = rows
        .first()
        .and_then(|row| Some(Exported { start: text(row, 1)?.parse().ok()?, snapshot: text(row, 2)?.to_owned() }));
    exported.ok_or_else(|| DataError::needs_operator("the server created a replication slot without a snapshot"))
}

/// Starts the stream of the slot. Transactions that were committed before a position are left out.
pub(super) async fn start(
    replication: Replication,
    session: &mut Session,
    settings: &Settings,
    from: Lsn,
) -> Result<Frames, DataError> {
    let option =
        |(name, value): &(String, String)| format!("{} {}", escape_identifier(name), escape_literal(value).trim());
    let options: Vec<String> = options(session, settings).await?.iter().map(option).collect();
    let slot = escape_identifier(&settings.slot);
    replication.start(&format!("START_REPLICATION SLOT {slot} LOGICAL {from} ({})", options.join(", "))).await
}

/// The options of the output plugin.
pub(super) async fn options(session: &mut Session, settings: &Settings) -> Result<Vec<(String, String)>, DataError> {
    let mut options = vec![
        ("proto_version".to_owned(), "1".to_owned()),
        ("publication_names".to_owned(), escape_identifier(&settings.publication)),
    ];
    if version(session).await? >= MESSAGES_VERSION {
        options.push(("messages".to_owned(), "true".to_owned()));
    }
    options.extend_from_slice(&settings.parameters);
    Ok(options)
}

/// Drops the slot once no connection uses it.
pub(super) async fn drop_slot(address: &Address, slot: &str) -> Result<(), DataError> {
    let mut replication = Replication::connect(address).await?;
    replication.query(&format!("DROP_REPLICATION_SLOT {} WAIT", escape_identifier(slot))).await.map(drop)
}

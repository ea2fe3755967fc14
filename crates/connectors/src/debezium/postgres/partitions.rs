//! Detects captured tables with rows that are hidden, not published, or published under the name of another table.

use std::collections::{BTreeMap, BTreeSet};

use ottla_connect_api::DataError;
use postgres_protocol::escape::{escape_identifier, escape_literal};

use super::super::names::TableId;
use super::super::shape::Operation;
use super::error::CaptureError;
use super::publication::captured;
use super::session::{Row, Session, text};
use super::settings::Settings;
use crate::warnings;

fn table(row: &Row, place: usize) -> Option<TableId> {
    Some(TableId { schema: text(row, place)?.to_owned(), table: text(row, place + 1)?.to_owned() })
}

/// The partitions that match a condition, paired with each of their ancestors.
async fn ancestors(session: &mut Session, condition: &str) -> Result<Vec<(TableId, TableId)>, DataError> {
    let sql = format!(
        "WITH RECURSIVE tree (child, parent) AS (SELECT inhrelid, inhparent FROM pg_catalog.pg_inherits WHERE {condition} \
         UNION ALL SELECT child, inhparent FROM tree JOIN pg_catalog.pg_inherits ON inhrelid = parent) \
         SELECT cn.nspname, c.relname, pn.nspname, p.relname FROM tree \
         JOIN pg_catalog.pg_class c ON c.oid = child JOIN pg_catalog.pg_namespace cn ON cn.oid = c.relnamespace \
         JOIN pg_catalog.pg_class p ON p.oid = parent JOIN pg_catalog.pg_namespace pn ON pn.oid = p.relnamespace \
         WHERE p.relkind = 'p'"
    );
    Ok(session.rows(&sql).await?.iter().filter_map(|row| table(row, 0).zip(table(row, 2))).collect())
}

/// Runs [`check`] if a table that is not captured is a partition of one that is. It may have been created recently.
pub(super) async fn check_ignored(session: &mut Session, settings: &Settings, oid: u32) -> Result<(), CaptureError> {
    for (_, parent) in ancestors(session, &format!("inhrelid = {oid}")).await? {
        if settings.captures(&parent)? {
            return check(session, settings).await;
        }
    }
    Ok(())
}

/// Warns of captured tables whose rows a policy can hide from snapshots.
pub(super) async fn check_row_security(session: &mut Session, settings: &Settings) -> Result<(), CaptureError> {
    let sql = "SELECT nspname, relname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
               WHERE relrowsecurity AND pg_catalog.row_security_active(c.oid)";
    for id in session.rows(sql).await?.iter().filter_map(|row| table(row, 0)) {
        if settings.captures(&id)? {
            warnings::ROW_SECURITY.report_and_log(&id.to_string());
        }
    }
    Ok(())
}

/// Reports the captured tables that would get a snapshot but no changes.
pub(super) async fn check(session: &mut Session, settings: &Settings) -> Result<(), CaptureError> {
    let publication = &settings.publication;
    let sql = format!(
        "SELECT schemaname, tablename FROM pg_catalog.pg_publication_tables WHERE pubname = {}",
        escape_literal(publication)
    );
    let published: BTreeSet<TableId> = session.rows(&sql).await?.iter().filter_map(|row| table(row, 0)).collect();
    let captured: BTreeSet<TableId> = captured(session, settings).await?.into_iter().collect();
    let sql = format!(
        "SELECT pubinsert, pubupdate, pubdelete, pubtruncate FROM pg_catalog.pg_publication WHERE pubname = {}",
        escape_literal(publication)
    );
    for row in session.rows(&sql).await? {
        let operations = [Operation::Create, Operation::Update, Operation::Delete, Operation::Truncate];
        for (place, operation) in operations.into_iter().enumerate() {
            if text(&row, place) == Some("f") && !settings.common.ignores(operation) {
                tracing::warn!(
                    publication,
                    ?operation,
                    "the publication omits an operation; add it to its publish option"
                );
                warnings::OPERATION_UNPUBLISHED.report(publication);
            }
        }
    }
    let sql = "SELECT nspname, relname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
               WHERE relkind = 'r' AND relhassubclass";
    for id in session.rows(sql).await?.iter().filter_map(|row| table(row, 0)).filter(|id| captured.contains(id)) {
        warnings::INHERITANCE.report_and_log(&id.to_string());
    }
    let pairs = ancestors(session, "true").await?;
    // For each table, the published tables that contain its changes, and whether they are its partitions.
    let mut relatives: BTreeMap<&TableId, Vec<(&TableId, bool)>> = BTreeMap::new();
    for (child, parent) in &pairs {
        relatives.entry(parent).or_default().extend(published.get(child).map(|id| (id, true)));
        relatives.entry(child).or_default().extend(published.get(parent).map(|id| (id, false)));
    }
    let parents: BTreeSet<&TableId> = pairs.iter().map(|(_, parent)| parent).collect();
    for id in captured.intersection(&published).filter(|id| parents.contains(id)) {
        warnings::PARTITIONED.report_and_log(&id.to_string());
    }
    for id in captured.difference(&published) {
        let relatives = relatives.get(id).map_or(&[][..], Vec::as_slice);
        if relatives.is_empty() {
            warnings::TABLE_UNPUBLISHED.report_and_log(&id.to_string());
        }
        let Some((other, is_partition)) = relatives.iter().find(|(other, _)| !captured.contains(other)) else {
            continue;
        };
        if *is_partition
            && settings.tables.is_explicit()
            && relatives.iter().all(|(other, _)| !captured.contains(other))
        {
            return Err(DataError::needs_operator(format!(
                "changes of table {id} are published under the names of its partitions, such as {other}, which are not \
                 captured. Add them to table.include.list, or run ALTER PUBLICATION {} SET \
                 (publish_via_partition_root = true) and take a snapshot of the table. \
                 publish.via.partition.root=true sets this option for a new publication",
                escape_identifier(publication)
            ))
            .into());
        }
        tracing::warn!(table = %id, published_as = %other, "changes are published for a table that is not captured; see publish.via.partition.root");
        warnings::PUBLISHED_AS_OTHER.report(&id.to_string());
    }
    Ok(())
}

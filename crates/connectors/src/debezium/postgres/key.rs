//! The key of a table at the time of a change. The catalog only has the current key, with the current column names.

use ottla_connect_api::DataError;

use super::decode::Relation;
use super::session::Session;
use super::table::{Declaration, Declared};

/// Adapts the key and its columns to a relation in the log. `previous` is the result for the table's last relation.
pub(super) fn rewind(now: &mut Declaration, relation: &Relation, previous: Option<&Declaration>) {
    let is_logged = |name: &String| relation.columns.iter().any(|column| column.name == *name);
    let renamed: Vec<(String, String)> = now
        .key
        .iter()
        .filter(|name| !is_logged(name))
        .filter_map(|name| Some((name.clone(), former_name(now, name, relation)?)))
        .collect();
    for name in now.key.iter_mut().chain(now.columns.iter_mut().map(|declared| &mut declared.column.name)) {
        if let Some((_, former)) = renamed.iter().find(|(current, _)| current == name) {
            name.clone_from(former);
        }
    }
    let fits = |key: &[String]| match relation.has_default_identity && !relation.key.is_empty() {
        true => key.len() == relation.key.len() && key.iter().all(|name| relation.key.contains(name)),
        false => key.iter().all(is_logged),
    };
    let is_dropped = now.columns.is_empty();
    // The log omits generated columns, even in a key.
    let is_omitted = |declared: &Declared| {
        declared.is_generated && now.key.contains(&declared.column.name) && !is_logged(&declared.column.name)
    };
    if !is_dropped && (fits(&now.key) || now.columns.iter().any(is_omitted)) {
        return;
    }
    if let Some(previous) = previous.filter(|previous| !previous.key.is_empty() && fits(&previous.key)) {
        now.key.clone_from(&previous.key);
        let is_key = |declared: &Declared| previous.key.contains(&declared.column.name);
        now.columns.retain(|declared| !is_key(declared));
        now.columns.extend(previous.columns.iter().filter(|declared| is_key(declared)).cloned());
    } else if relation.has_default_identity || !relation.key.is_empty() {
        now.key.clone_from(&relation.key);
        // The columns of a replica identity are NOT NULL.
        for column in relation.columns.iter().filter(|column| relation.key.contains(&column.name)) {
            match now.columns.iter_mut().find(|declared| declared.column.name == column.name) {
                Some(declared) => declared.is_required = true,
                None => now.columns.push(Declared {
                    column: column.clone(),
                    is_required: true,
                    default: None,
                    number: 0,
                    is_generated: false,
                }),
            }
        }
    }
}

/// Whether a table's primary key may be newer than a transaction. A key that was created with its table is not.
pub(super) async fn is_newer(session: &mut Session, table: u32, xid: u64) -> Result<bool, DataError> {
    // The row type of a table is created with it, and is rarely updated.
    let sql = format!(
        "SELECT 1 FROM pg_catalog.pg_constraint k JOIN pg_catalog.pg_class c ON c.oid = conrelid \
         JOIN pg_catalog.pg_type t ON t.oid = reltype WHERE conrelid = {table} AND contype = 'p' \
         AND NOT k.xmin = t.xmin AND age(k.xmin) BETWEEN 0 AND age('{xid}'::xid)"
    );
    Ok(session.value(&sql).await?.is_some())
}

/// The name of a renamed column in the log. Columns never move, but dropped columns before it may still be logged.
fn former_name(now: &Declaration, name: &str, relation: &Relation) -> Option<String> {
    let mut columns = now.columns.iter().filter(|declared| !declared.is_generated).enumerate();
    let (first, declared) = columns.find(|(_, declared)| declared.column.name == name)?;
    let candidates = relation.columns.iter().take(declared.number).skip(first);
    let candidates: Vec<&String> = candidates
        .map(|column| &column.name)
        .filter(|name| now.columns.iter().all(|declared| declared.column.name != **name))
        .collect();
    let [former] = candidates[..] else { return None };
    // Otherwise, the candidate may have been dropped and the column added.
    let has_existed = declared.number <= relation.columns.len()
        || relation.key.contains(former)
        || columns.any(|(_, later)| relation.columns.iter().any(|column| column.name == later.column.name));
    has_existed.then(|| former.clone())
}

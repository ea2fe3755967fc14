//! Names the users that a copy lacks. No request returns their credentials.

use std::collections::BTreeSet;

use ottla_client::Admin;

use super::{Acl, Note};

/// Limit of the names in a note.
const MAX_NAMES: usize = 1000;

/// The users with SCRAM credentials, if the cluster discloses them.
pub async fn read_users(admin: &Admin) -> Option<BTreeSet<String>> {
    Some(admin.scram_users().await.ok()?.into_keys().collect())
}

/// Reports the source's `users` that the target lacks. If they are unknown, the principals of the ACLs stand for them.
pub async fn note_missing_users(target: &Admin, users: Option<&BTreeSet<String>>, acls: &[Acl]) -> Option<Note> {
    let principals = acls.iter().filter_map(|acl| acl.0.principal.strip_prefix("User:"));
    let (mut names, what): (BTreeSet<&str>, _) = match users {
        Some(users) => (users.iter().map(String::as_str).collect(), "create these SCRAM users again"),
        None => (
            principals.filter(|name| !["*", "ANONYMOUS"].contains(name)).collect(),
            "these users have ACLs, but no SCRAM password here",
        ),
    };
    names.first()?;
    let own = read_users(target).await.unwrap_or_default();
    names.retain(|name| !own.contains(*name));
    names.first()?;
    let more = if names.len() > MAX_NAMES { format!(" and {} more", names.len() - MAX_NAMES) } else { String::new() };
    let names = Vec::from_iter(names.into_iter().take(MAX_NAMES)).join(", ");
    Some(Note::skipped("users", format!("passwords are not copied; {what}: {names}{more}")))
}

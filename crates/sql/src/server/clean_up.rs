//! Deletes the internal topics, schemas and groups of terminated queries.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::{Admin, ErrorCode};
use ottla_connect_api::SchemaStore;

use super::schemas::delete_internal;

/// Cleans up after ended queries that still have topics or groups.
pub(super) async fn clean_up_all(
    admin: &Admin,
    schemas: Option<&dyn SchemaStore>,
    ended: &BTreeMap<String, String>,
) -> Result<(), ottla_client::Error> {
    if ended.is_empty() {
        return Ok(());
    }
    let topics: BTreeSet<String> = admin.list_topics().await?.iter().map(|topic| topic.name.to_string()).collect();
    let groups: BTreeSet<String> = admin.available_groups().await?.into_iter().map(|group| group.id).collect();
    let mut outcome = Ok(());
    for application in leftovers(ended, &topics, &groups) {
        tracing::info!(application, "deleting the internal topics of a terminated query");
        outcome = clean_up(admin, schemas, application).await.and(outcome);
    }
    outcome
}

/// The applications of ended queries that have internal topics or a group.
fn leftovers<'e>(
    ended: &'e BTreeMap<String, String>,
    topics: &BTreeSet<String>,
    groups: &BTreeSet<String>,
) -> Vec<&'e String> {
    let has_topics = |application: &String| {
        let prefix = format!("{application}-");
        topics.range(prefix.clone()..).next().is_some_and(|name| name.starts_with(&prefix))
    };
    ended.values().filter(|application| groups.contains(*application) || has_topics(application)).collect()
}

/// Deletes the internal topics of an application with their schemas, and its group.
pub(super) async fn clean_up(
    admin: &Admin,
    schemas: Option<&dyn SchemaStore>,
    application: &str,
) -> Result<(), ottla_client::Error> {
    let prefix = format!("{application}-");
    let topics = admin.list_topics().await?;
    let names: Vec<String> =
        topics.iter().map(|topic| topic.name.to_string()).filter(|name| name.starts_with(&prefix)).collect();
    if !names.is_empty() {
        admin.delete_topics(&names).await?;
        if let Some(schemas) = schemas
            && let Err(error) = delete_internal(schemas, &names).await
        {
            tracing::warn!(%error, application, "cannot delete the schemas of the internal topics of a terminated query");
        }
    }
    match admin.delete_group(application).await {
        // Another server has deleted it.
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(()),
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ended_queries_with_topics_or_a_group_leave_something() {
        let ended: BTreeMap<String, String> =
            ["a_1", "a_2", "a_3"].map(|id| (id.to_owned(), format!("app_{id}"))).into();
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
        let topics = names(&["app_a_1-stock-changelog", "app_a_22-stock-changelog", "orders"]);
        assert_eq!(leftovers(&ended, &topics, &names(&["app_a_3", "app_a"])), ["app_a_1", "app_a_3"]);
    }
}

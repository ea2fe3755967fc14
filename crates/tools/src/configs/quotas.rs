//! Quotas of users, client ids and addresses.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use ottla_client::{Admin, Error, ErrorCode};
use ottla_protocol::java;
use ottla_protocol::messages::describe_client_quotas_request::{ComponentData, DescribeClientQuotasRequest};

use super::entities::{Entity, EntityType};
use crate::text::{join, print};

/// Match types of DescribeClientQuotas.
const BY_NAME: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

/// The entity type of a quota, and how messages name it.
fn names(kind: EntityType) -> (&'static str, &'static str) {
    match kind {
        EntityType::Users => ("user", "user-principal"),
        EntityType::Clients => ("client-id", "client-id"),
        _ => ("ip", "ip"),
    }
}

pub(super) async fn describe(admin: &Admin, entities: &[Entity]) -> anyhow::Result<()> {
    let component = |entity: &'_ Entity| {
        let match_type = match entity.name.as_deref() {
            None => ANY,
            Some("") => DEFAULT,
            Some(_) => BY_NAME,
        };
        (names(entity.kind).0, match_type, entity.name.clone().filter(|name| !name.is_empty()))
    };
    let components: Vec<_> = entities.iter().map(component).collect();
    let components = components.iter().map(|(entity_type, match_type, name)| ComponentData {
        entity_type,
        match_type: *match_type,
        match_: name.as_deref(),
        ..Default::default()
    });
    let request = DescribeClientQuotasRequest { components: components.collect(), strict: true, ..Default::default() };
    let response = admin.cluster().any_broker().await?.send(&request).await?;
    let decoded = response.decode()?;
    check(decoded.error_code, decoded.error_message)?;
    let mut lines = Vec::new();
    for entry in decoded.entries.iter().flatten() {
        let part = |entity: &EntityType| {
            let (name, shown) = names(*entity);
            let part = entry.entity.iter().find(|part| part.entity_type == name)?;
            Some(part.entity_name.map_or_else(|| format!("the default {shown}"), |name| format!("{shown} '{name}'")))
        };
        let parts = [EntityType::Users, EntityType::Clients, EntityType::Ips].iter().filter_map(part);
        let values = entry.values.iter().map(|value| format!("{}={}", value.key, java::double(value.value)));
        lines.push(format!("Quota configs for {} are {}\n", join(parts, ", "), join(values, ", ")));
    }
    lines.sort();
    print(&lines.concat())
}

fn check(code: i16, message: Option<&str>) -> anyhow::Result<()> {
    ensure!(code == ErrorCode::None.code(), Error::broker("the quotas", code, message));
    Ok(())
}

pub(super) async fn alter(
    admin: &Admin,
    entities: &[Entity],
    added: &[(String, String)],
    deleted: &[String],
) -> anyhow::Result<()> {
    let part = |entity: &Entity| (names(entity.kind).0.to_owned(), entity.name.clone().filter(|name| !name.is_empty()));
    let mut changes: BTreeMap<_, _> = deleted.iter().map(|key| (key.clone(), None)).collect();
    for (key, value) in added {
        let value =
            value.parse().with_context(|| format!("Cannot parse quota configuration value for {key}: {value}"))?;
        ensure!(changes.insert(key.clone(), Some(value)).is_none(), "Duplicate quota key {key}");
    }
    Ok(ottla_admin::security::alter_quotas(admin, &entities.iter().map(part).collect(), &changes).await?)
}

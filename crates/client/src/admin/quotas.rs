//! Client quotas: list and change (KIP-546).

use std::collections::BTreeMap;

use ottla_protocol::messages::alter_client_quotas_request::{self as alter, AlterClientQuotasRequest};
use ottla_protocol::messages::describe_client_quotas_request::DescribeClientQuotasRequest;

use super::{Admin, check_controller, check_results};
use crate::error::{Error, check};

/// A quota entity: names by entity type (`user`, `client-id`, `ip`); `None` is the default of the type.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

impl Admin {
    /// All client quotas, by entity and name.
    ///
    /// # Errors
    /// When the principal may not describe them, or no broker answers.
    pub async fn describe_client_quotas(&self) -> Result<BTreeMap<QuotaEntity, BTreeMap<String, f64>>, Error> {
        self.retrying("describing client quotas", || async {
            let response = self.ask_any(&DescribeClientQuotasRequest::default()).await?;
            let decoded = response.decode()?;
            check(decoded.error_code, || "the client quotas".to_owned(), decoded.error_message)?;
            let entries = decoded.entries.iter().flatten().map(|entry| {
                let parts = entry.entity.iter();
                let entity = parts.map(|part| (part.entity_type.to_owned(), part.entity_name.map(str::to_owned)));
                (entity.collect(), entry.values.iter().map(|value| (value.key.to_owned(), value.value)).collect())
            });
            Ok(entries.collect())
        })
        .await
    }

    /// Sets quotas of an entity, or removes those that are `None`. Its other quotas keep their values.
    ///
    /// # Errors
    /// When the cluster refuses a change. It then applies none of them.
    pub async fn alter_client_quotas(
        &self,
        entity: &QuotaEntity,
        changes: &BTreeMap<String, Option<f64>>,
    ) -> Result<(), Error> {
        let entry = alter::EntryData {
            entity: entity
                .iter()
                .map(|(entity_type, name)| alter::EntityData {
                    entity_type,
                    entity_name: name.as_deref(),
                    ..Default::default()
                })
                .collect(),
            ops: changes
                .iter()
                .map(|(key, value)| alter::OpData {
                    key,
                    value: value.unwrap_or_default(),
                    remove: value.is_none(),
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        };
        let request = AlterClientQuotasRequest { entries: vec![entry], ..Default::default() };
        let response = self
            .change("altering client quotas", || async {
                let response = self.controller().await?.send(&request).await?;
                check_controller(response.decode()?.entries.iter().map(|entry| entry.error_code))?;
                Ok(response)
            })
            .await?;
        let entries = response.decode()?.entries;
        check_results(entries.len(), 1, "client quotas")?;
        entries.iter().try_for_each(|e| check(e.error_code, || "the client quotas".to_owned(), e.error_message))
    }
}

//! AlterClientQuotas (49): quotas of users, client ids and addresses in the metadata log (KIP-546). Kafka class:
//! `ClientQuotaControlManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ottla_metadata::image::QuotaEntity;
use ottla_metadata::quota::{
    CLIENT_ID, CONNECTION_CREATION_RATE, CONSUMER_BYTE_RATE, CONTROLLER_MUTATION_RATE, IP, PRODUCER_BYTE_RATE,
    REQUEST_PERCENTAGE, USER,
};
use ottla_metadata::records::{ClientQuotaRecord, EntityData, MetadataRecord};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::messages::alter_client_quotas_request::{self as request, AlterClientQuotasRequest};
use ottla_protocol::messages::alter_client_quotas_response::{self as response, AlterClientQuotasResponse};
use ottla_protocol::writer::EncodeError;

use crate::decision::{Decision, RECORDS_PER_REQUEST_MAX, Refusal, View};

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

/// Sets and removes quotas. The changes of an entity are applied together or not at all.
pub(crate) fn alter(
    view: &View<'_>,
    request: &AlterClientQuotasRequest<'_>,
    version: i16,
) -> Result<Decision, EncodeError> {
    let mut records: Vec<MetadataRecord> = Vec::new();
    let mut seen: BTreeSet<QuotaEntity> = BTreeSet::new();
    let mut outcomes: Vec<Option<Refusal>> = Vec::with_capacity(request.entries.len());
    for entry in &request.entries {
        let changes = entity(&entry.entity).and_then(|entity| {
            if !seen.insert(entity.clone()) {
                return Err(invalid(format!("Ignoring duplicate entity {}", described(&entity))));
            }
            changes(view, &entity, &entry.ops)
        });
        outcomes.push(changes.map(|changes| records.extend(changes)).err());
    }
    if records.len() > RECORDS_PER_REQUEST_MAX {
        outcomes.fill(Some(Refusal::too_many_records("client quotas", records.len())));
        records.clear();
    }
    if request.validate_only {
        records.clear();
    }
    let entries = request.entries.iter().zip(&outcomes).map(|(entry, refusal)| response::EntryData {
        error_code: refusal.as_ref().map_or(0, |refusal| refusal.error.code()),
        error_message: refusal.as_ref().map(|refusal| refusal.message.as_str()),
        entity: sorted(&entry.entity),
        ..Default::default()
    });
    Decision::new(records, &AlterClientQuotasResponse { entries: entries.collect(), ..Default::default() }, version)
}

/// The parts of an entity in the order of Kafka's response: `client-id` before `user`.
fn sorted<'a>(parts: &[request::EntityData<'a>]) -> Vec<response::EntityData<'a>> {
    let mut parts: Vec<_> = parts.iter().map(echo).collect();
    parts.sort_by_key(|part| part.entity_type);
    parts
}

fn echo<'a>(part: &request::EntityData<'a>) -> response::EntityData<'a> {
    response::EntityData { entity_type: part.entity_type, entity_name: part.entity_name, ..Default::default() }
}

fn described(entity: &QuotaEntity) -> String {
    let part = |(kind, name): (&String, &Option<String>)| format!("{kind}={}", name.as_deref().unwrap_or("<default>"));
    entity.iter().map(part).collect::<Vec<_>>().join(", ")
}

/// Checks the parts of an entity.
fn entity(parts: &[request::EntityData<'_>]) -> Result<QuotaEntity, Refusal> {
    let mut entity = QuotaEntity::new();
    for part in parts {
        let kind = part.entity_type;
        if !matches!(kind, USER | CLIENT_ID | IP) {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        }
        if part.entity_name == Some("") {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
        if entity.insert(kind.to_owned(), part.entity_name.map(str::to_owned)).is_some() {
            return Err(invalid(format!("Invalid client quota entity, duplicate entity entry {kind}")));
        }
    }
    match entity.get(IP) {
        _ if entity.is_empty() => Err(invalid("Invalid empty client quota entity")),
        Some(_) if entity.len() > 1 => {
            Err(invalid("Invalid quota entity combination, IP entity should not be combined with User or ClientId"))
        }
        // Kafka also resolves host names.
        Some(Some(address)) if address.parse::<IpAddr>().is_err() => {
            Err(invalid(format!("{address} is not a valid IP address.")))
        }
        _ => Ok(entity),
    }
}

/// The records of the changes that have an effect.
fn changes(view: &View<'_>, entity: &QuotaEntity, ops: &[request::OpData<'_>]) -> Result<Vec<MetadataRecord>, Refusal> {
    let mut wanted: BTreeMap<&str, Option<f64>> = BTreeMap::new();
    for op in ops {
        if wanted.insert(op.key, (!op.remove).then_some(op.value)).is_some() {
            let (key, entity) = (op.key, described(entity));
            return Err(invalid(format!("Duplicate quota key {key} not updating quota for this entity {entity}")));
        }
    }
    let current = view.image.client_quotas.of(entity);
    let mut records = Vec::new();
    for (key, value) in wanted {
        if let Some(value) = value {
            check(key, value, entity.contains_key(IP))?;
        }
        if current.and_then(|quotas| quotas.get(key)).copied() != value {
            records.push(record(entity, key, value));
        }
    }
    Ok(records)
}

fn check(key: &str, value: f64, is_of_address: bool) -> Result<(), Refusal> {
    // The largest value, and whether fractions are allowed.
    let (max, is_whole, what) = match (key, is_of_address) {
        (CONNECTION_CREATION_RATE, true) => (f64::from(i32::MAX), true, "an INT"),
        (PRODUCER_BYTE_RATE | CONSUMER_BYTE_RATE, false) => (i64::MAX as f64, true, "a LONG"),
        (REQUEST_PERCENTAGE | CONTROLLER_MUTATION_RATE, false) => (f64::MAX, false, "a DOUBLE"),
        _ => return Err(invalid(format!("Invalid configuration key {key}"))),
    };
    if !value.is_finite() {
        return Err(invalid(format!("Quota {key} must be a finite number")));
    }
    if value <= 0.0 {
        return Err(invalid(format!("Quota {key} must be greater than 0")));
    }
    if value > max {
        return Err(invalid(format!("Proposed value for {key} is too large for {what}.")));
    }
    if is_whole && (value - value.round()).abs() > 1e-6 {
        return Err(invalid(format!("{key} cannot be a fractional value.")));
    }
    Ok(())
}

fn record(entity: &QuotaEntity, key: &str, value: Option<f64>) -> MetadataRecord {
    let part =
        |(kind, name): (&String, &Option<String>)| EntityData { entity_type: kind.clone(), entity_name: name.clone() };
    let record = ClientQuotaRecord {
        entity: entity.iter().map(part).collect(),
        key: key.to_owned(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
    };
    record.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Cluster, decode};

    type Parts<'a> = &'a [(&'a str, Option<&'a str>)];

    /// Alters one entity. Returns the error message, if it is refused, and the number of records.
    fn alter_one(cluster: &mut Cluster, parts: Parts<'_>, ops: &[(&str, Option<f64>)]) -> (Option<String>, usize) {
        let entry = request::EntryData {
            entity: parts
                .iter()
                .map(|(entity_type, entity_name)| request::EntityData {
                    entity_type,
                    entity_name: *entity_name,
                    ..Default::default()
                })
                .collect(),
            ops: ops
                .iter()
                .map(|(key, value)| request::OpData {
                    key,
                    value: value.unwrap_or_default(),
                    remove: value.is_none(),
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        };
        let request = AlterClientQuotasRequest { entries: vec![entry], ..Default::default() };
        let (body, records) = cluster.run(|view| alter(view, &request, 1));
        let response: AlterClientQuotasResponse<'_> = decode(&body, 1);
        let entry = &response.entries[0];
        assert_eq!(entry.error_code != 0, entry.error_message.is_some());
        (entry.error_message.map(str::to_owned), records.len())
    }

    const ALICE: Parts<'_> = &[(USER, Some("alice"))];

    #[test]
    fn only_changes_are_written() {
        let mut cluster = Cluster::new(1);
        let both = [(PRODUCER_BYTE_RATE, Some(1024.0)), (REQUEST_PERCENTAGE, Some(12.5))];
        assert_eq!(alter_one(&mut cluster, ALICE, &both), (None, 2));
        assert_eq!(alter_one(&mut cluster, ALICE, &both), (None, 0), "the same again");
        let other = [(PRODUCER_BYTE_RATE, None), (CONSUMER_BYTE_RATE, None)];
        assert_eq!(alter_one(&mut cluster, ALICE, &other), (None, 1), "there was no other quota");
        assert_eq!(cluster.image.client_quotas.iter().count(), 1);
    }

    #[test]
    fn invalid_quotas_are_refused_with_kafkas_words() {
        let mut cluster = Cluster::new(1);
        let rate = |value| [(PRODUCER_BYTE_RATE, Some(value))];
        type Case<'a> = (Parts<'a>, [(&'a str, Option<f64>); 1], &'a str);
        let cases: [Case<'_>; 11] = [
            (&[], rate(1.0), "Invalid empty client quota entity"),
            (&[("group", None)], rate(1.0), "Unhandled client quota entity type: group"),
            (&[(USER, Some(""))], rate(1.0), "Empty user not supported"),
            (&[(IP, None), (USER, None)], rate(1.0), "Invalid quota entity combination"),
            (&[(IP, Some("nowhere"))], rate(1.0), "nowhere is not a valid IP"),
            (&[(IP, None)], rate(1.0), "Invalid configuration key producer_byte_rate"),
            (ALICE, [(CONNECTION_CREATION_RATE, Some(1.0))], "Invalid configuration key connection_creation_rate"),
            (ALICE, rate(0.0), "Quota producer_byte_rate must be greater than 0"),
            (ALICE, rate(f64::NAN), "Quota producer_byte_rate must be a finite number"),
            (ALICE, rate(1.5), "producer_byte_rate cannot be a fractional value."),
            (ALICE, rate(1e30), "Proposed value for producer_byte_rate is too large for a LONG."),
        ];
        for (entity, ops, expected) in cases {
            let (message, records) = alter_one(&mut cluster, entity, &ops);
            assert!(message.as_ref().is_some_and(|m| m.starts_with(expected)), "{expected}: {message:?}");
            assert_eq!(records, 0);
        }
    }
}

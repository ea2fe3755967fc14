//! AlterUserScramCredentials (51): sets and removes the SCRAM credentials of users (KIP-554). The log holds keys that
//! verify a password, never the password. Kafka class: `ScramControlManager`.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::records::{Bytes, MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use ottla_protocol::messages::alter_user_scram_credentials_response::{
    AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
use ottla_protocol::writer::EncodeError;
use ottla_security::sasl::scram::{ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential, ScramMechanism};

use crate::decision::{Decision, RECORDS_PER_REQUEST_MAX, Refusal, View};
use crate::features::{METADATA_VERSION, SCRAM_SINCE};

/// Changes the credentials of each user. All changes of a user succeed, or none.
pub(crate) fn alter(
    view: &View<'_>,
    request: &AlterUserScramCredentialsRequest<'_>,
    version: i16,
) -> Result<Decision, EncodeError> {
    let count = request.deletions.len().saturating_add(request.upsertions.len());
    let mut changes: BTreeMap<&str, Result<Vec<MetadataRecord>, Refusal>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let deletions = request.deletions.iter().map(|d| (d.name, d.mechanism, None));
    let upsertions = request.upsertions.iter().map(|u| (u.name, u.mechanism, Some(u)));
    for (user, mechanism, upsertion) in deletions.chain(upsertions) {
        let changed = if count > RECORDS_PER_REQUEST_MAX {
            Err(Refusal::too_many_records("credentials", count))
        } else if !seen.insert((user, mechanism)) {
            Err(Refusal::new(
                ErrorCode::DuplicateResource,
                "A user credential cannot be altered twice in the same request",
            ))
        } else {
            change(view, user, mechanism, upsertion)
        };
        match (changes.entry(user).or_insert_with(|| Ok(Vec::new())), changed) {
            (Ok(records), Ok(record)) => records.push(record),
            (of_user @ Ok(_), Err(refusal)) => *of_user = Err(refusal),
            (Err(_), _) => {}
        }
    }
    let result = |(user, outcome): (&&'_ str, &Result<Vec<MetadataRecord>, Refusal>)| {
        let refusal = outcome.as_ref().err();
        (user.to_string(), refusal.map_or(ErrorCode::None, |r| r.error) as i16, refusal.map(|r| r.message.clone()))
    };
    let results: Vec<(String, i16, Option<String>)> = changes.iter().map(result).collect();
    let response = AlterUserScramCredentialsResponse {
        results: results
            .iter()
            .map(|(user, error_code, message)| AlterUserScramCredentialsResult {
                user,
                error_code: *error_code,
                error_message: message.as_deref(),
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    };
    Decision::new(changes.into_values().flatten().flatten().collect(), &response, version)
}

/// The record of one change; without an upsertion the credential is removed.
fn change(
    view: &View<'_>,
    user: &str,
    mechanism: i8,
    upsertion: Option<&ScramCredentialUpsertion<'_>>,
) -> Result<MetadataRecord, Refusal> {
    let unacceptable = |why: &str| Err(Refusal::new(ErrorCode::UnacceptableCredential, why));
    if view.image.features.level(METADATA_VERSION) < SCRAM_SINCE {
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, "The current metadata.version does not support SCRAM"));
    }
    if user.is_empty() {
        return unacceptable("Username must not be empty");
    }
    let Some(scram) = ScramMechanism::from_code(mechanism) else {
        return Err(Refusal::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"));
    };
    let name = user.to_owned();
    match upsertion {
        None if view.image.scram.get(mechanism, user).is_none() => {
            Err(Refusal::new(ErrorCode::ResourceNotFound, "Attempt to delete a user credential that does not exist"))
        }
        None => Ok(RemoveUserScramCredentialRecord { name, mechanism }.into()),
        Some(wanted) if wanted.iterations < ITERATIONS_MIN => unacceptable("Too few iterations"),
        Some(wanted) if wanted.iterations > ITERATIONS_MAX => unacceptable("Too many iterations"),
        Some(wanted) if wanted.salt.is_empty() || wanted.salted_password.is_empty() => {
            unacceptable("Salt and salted password must not be empty")
        }
        Some(wanted) => {
            let credential = ScramCredential::of_salted(scram, wanted.salt, wanted.salted_password, wanted.iterations);
            Ok(record(name, scram, credential).into())
        }
    }
}

/// The record of a credential.
#[must_use]
pub fn record(name: String, mechanism: ScramMechanism, credential: ScramCredential) -> UserScramCredentialRecord {
    UserScramCredentialRecord {
        name,
        mechanism: mechanism.code(),
        salt: Bytes(credential.salt),
        stored_key: Bytes(credential.stored_key),
        server_key: Bytes(credential.server_key),
        iterations: credential.iterations,
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;

    use super::*;
    use crate::testing::{Cluster, decode};

    fn alter_in(cluster: &mut Cluster, deleted: &[(&str, i8)], set: &[(&str, i8, i32)]) -> Vec<(String, i16)> {
        let request = AlterUserScramCredentialsRequest {
            deletions: deleted
                .iter()
                .map(|(name, mechanism)| ScramCredentialDeletion { name, mechanism: *mechanism, ..Default::default() })
                .collect(),
            upsertions: set
                .iter()
                .map(|(name, mechanism, iterations)| ScramCredentialUpsertion {
                    name,
                    mechanism: *mechanism,
                    iterations: *iterations,
                    salt: b"salt",
                    salted_password: b"salted",
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        };
        let (body, _) = cluster.run(|view| alter(view, &request, 0));
        let response: AlterUserScramCredentialsResponse<'_> = decode(&body, 0);
        response.results.iter().map(|result| (result.user.to_owned(), result.error_code)).collect()
    }

    #[test]
    fn credentials_are_set_and_removed() {
        let mut cluster = Cluster::new(1);
        let ok = |user: &str| (user.to_owned(), 0);
        assert_eq!(alter_in(&mut cluster, &[], &[("a", 1, 4096), ("a", 2, 8192), ("b", 1, 4096)]), [ok("a"), ok("b")]);
        assert_eq!(cluster.image.scram.get(2, "a").map(|c| (c.iterations, c.stored_key.len())), Some((8192, 64)));
        assert_eq!(alter_in(&mut cluster, &[("a", 1)], &[]), [ok("a")]);
        assert!(cluster.image.scram.get(1, "a").is_none() && cluster.image.scram.get(2, "a").is_some());
    }

    #[test]
    fn a_refused_change_leaves_the_user_as_it_was() {
        let mut cluster = Cluster::new(1);
        for (deleted, set, code) in [
            (&[("a", 1)][..], &[][..], ErrorCode::ResourceNotFound),
            (&[], &[("a", 1, 4095)], ErrorCode::UnacceptableCredential),
            (&[], &[("a", 1, 16_385)], ErrorCode::UnacceptableCredential),
            (&[], &[("a", 3, 4096)], ErrorCode::UnsupportedSaslMechanism),
            (&[], &[("", 1, 4096)], ErrorCode::UnacceptableCredential),
            (&[], &[("a", 1, 4096), ("a", 1, 5000)], ErrorCode::DuplicateResource),
            (&[], &[("a", 1, 4096), ("a", 2, 1)], ErrorCode::UnacceptableCredential),
        ] {
            let codes: Vec<i16> = alter_in(&mut cluster, deleted, set).into_iter().map(|(_, code)| code).collect();
            assert_eq!(codes, [code as i16], "{deleted:?} {set:?}");
            assert_eq!(cluster.image.scram.iter().count(), 0);
        }
    }
}

//! Users with SCRAM credentials (KIP-554).

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use ottla_env::random;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_protocol::messages::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest;
use ottla_security::Secret;
use ottla_security::sasl::scram::{SALT_BYTES, ScramMechanism};

use super::{Admin, check_results};
use crate::error::{Error, check};

/// Mechanisms and iterations of a user's credentials.
pub type UserCredentials = Vec<(ScramMechanism, i32)>;

impl Admin {
    /// All users that have SCRAM credentials.
    ///
    /// # Errors
    /// When the cluster cannot be reached, or refuses.
    pub async fn scram_users(&self) -> Result<BTreeMap<String, UserCredentials>, Error> {
        self.retrying("listing users", || async {
            let response = self.ask_any(&DescribeUserScramCredentialsRequest::default()).await?;
            let decoded = response.decode()?;
            check(decoded.error_code, || "users".to_owned(), decoded.error_message)?;
            let mut users = BTreeMap::new();
            for user in &decoded.results {
                check(user.error_code, || format!("user {}", user.user), user.error_message)?;
                let known = |mechanism, iterations| Some((ScramMechanism::from_code(mechanism)?, iterations));
                let credentials =
                    user.credential_infos.iter().filter_map(|info| known(info.mechanism, info.iterations));
                users.insert(user.user.to_owned(), credentials.collect());
            }
            Ok(users)
        })
        .await
    }

    /// Sets the password of a user for some mechanisms. The password itself does not leave this process.
    ///
    /// # Errors
    /// When the cluster cannot be reached, or refuses.
    pub async fn set_password(
        &self,
        user: &str,
        password: &Secret,
        mechanisms: &[ScramMechanism],
        iterations: i32,
    ) -> Result<(), Error> {
        let set: Vec<_> = mechanisms.iter().map(|mechanism| (*mechanism, iterations, password.clone())).collect();
        self.alter_credentials(user, &set, &[]).await
    }

    /// Removes credentials of a user.
    ///
    /// # Errors
    /// RESOURCE_NOT_FOUND when the user has no credential for one of the mechanisms; otherwise as
    /// [`Self::set_password`].
    pub async fn remove_credentials(&self, user: &str, mechanisms: &[ScramMechanism]) -> Result<(), Error> {
        self.alter_credentials(user, &[], mechanisms).await
    }

    /// Sets credentials, each with its iterations and password, and removes others. If a mechanism is named more than
    /// once, its last password applies, and it is not removed.
    ///
    /// Ottla applies all changes or none. Apache Kafka accepts only one change for a user in a request, so it gets
    /// them one by one, the removals last.
    #[doc(hidden)]
    pub async fn alter_credentials(
        &self,
        user: &str,
        set: &[(ScramMechanism, i32, Secret)],
        remove: &[ScramMechanism],
    ) -> Result<(), Error> {
        let changes = changes(set, remove);
        let mut what = format!("user {user}");
        match self.send_credentials(&what, user, &changes).await {
            Err(error) if error.code() == Some(ErrorCode::DuplicateResource) => {}
            outcome => return outcome,
        }
        for (done, one) in (1..).zip(changes.chunks(1)) {
            self.send_credentials(&what, user, one).await.map_err(|error| match error.code() {
                None if done > 1 => Error::IllegalState(format!("{what}: {error}")),
                _ => error,
            })?;
            what = format!("user {user}, after {done} of {} credentials were changed", changes.len());
        }
        Ok(())
    }

    async fn send_credentials(&self, what: &str, name: &str, changes: &[Change]) -> Result<(), Error> {
        let mut request = AlterUserScramCredentialsRequest::default();
        for change in changes {
            match change {
                Change::Set { mechanism, iterations, salt, salted_password } => {
                    request.upsertions.push(ScramCredentialUpsertion {
                        name,
                        mechanism: mechanism.code(),
                        iterations: *iterations,
                        salt,
                        salted_password,
                        ..Default::default()
                    });
                }
                Change::Remove(mechanism) => {
                    let mechanism = mechanism.code();
                    request.deletions.push(ScramCredentialDeletion { name, mechanism, ..Default::default() });
                }
            }
        }
        let response = self.controller().await?.send(&request).await?;
        let results = response.decode()?.results;
        check_results(results.len(), changes.len().min(1), "credentials")?;
        results.iter().try_for_each(|result| check(result.error_code, || what.to_owned(), result.error_message))
    }
}

/// A change of one credential. It has no `Debug`, because a salted password is enough to log in.
enum Change {
    Set { mechanism: ScramMechanism, iterations: i32, salt: [u8; SALT_BYTES], salted_password: Vec<u8> },
    Remove(ScramMechanism),
}

/// At most one change for each mechanism, the removals last.
fn changes(set: &[(ScramMechanism, i32, Secret)], remove: &[ScramMechanism]) -> Vec<Change> {
    let set: BTreeMap<i8, _> = set.iter().map(|credential| (credential.0.code(), credential)).collect();
    let mut remove: BTreeMap<i8, _> = remove.iter().map(|mechanism| (mechanism.code(), *mechanism)).collect();
    remove.retain(|code, _| !set.contains_key(code));
    let set = set.into_values().map(|(mechanism, iterations, password)| {
        let rounds = u32::try_from(*iterations).ok().and_then(NonZeroU32::new).unwrap_or(NonZeroU32::MIN);
        let mut salt = [0; SALT_BYTES];
        random::fill(&mut salt);
        let salted_password = mechanism.salt(password, &salt, rounds);
        Change::Set { mechanism: *mechanism, iterations: *iterations, salt, salted_password }
    });
    set.chain(remove.into_values().map(Change::Remove)).collect()
}

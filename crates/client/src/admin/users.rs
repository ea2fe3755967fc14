//! Users with SCRAM credentials (KIP-554).

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use ottla_env::random;
use ottla_protocol::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_protocol::messages::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest;
use ottla_security::Secret;
use ottla_security::sasl::scram::{SALT_BYTES, ScramMechanism};

use super::Admin;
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
        let rounds = u32::try_from(iterations).ok().and_then(NonZeroU32::new).unwrap_or(NonZeroU32::MIN);
        let salted = mechanisms.iter().map(|mechanism| {
            let mut salt = [0; SALT_BYTES];
            random::fill(&mut salt);
            (mechanism.code(), salt, mechanism.salt(password, &salt, rounds))
        });
        let salted: Vec<(i8, [u8; SALT_BYTES], Vec<u8>)> = salted.collect();
        let upsertions = salted.iter().map(|(mechanism, salt, salted_password)| ScramCredentialUpsertion {
            name: user,
            mechanism: *mechanism,
            iterations,
            salt,
            salted_password,
            ..Default::default()
        });
        let request = AlterUserScramCredentialsRequest { upsertions: upsertions.collect(), ..Default::default() };
        self.alter_users(&request).await
    }

    /// Removes credentials of a user.
    ///
    /// # Errors
    /// RESOURCE_NOT_FOUND when the user has no credential for one of the mechanisms; otherwise as
    /// [`Self::set_password`].
    pub async fn remove_credentials(&self, user: &str, mechanisms: &[ScramMechanism]) -> Result<(), Error> {
        let deletion = |mechanism: &ScramMechanism| ScramCredentialDeletion {
            name: user,
            mechanism: mechanism.code(),
            ..Default::default()
        };
        let deletions = mechanisms.iter().map(deletion).collect();
        self.alter_users(&AlterUserScramCredentialsRequest { deletions, ..Default::default() }).await
    }

    async fn alter_users(&self, request: &AlterUserScramCredentialsRequest<'_>) -> Result<(), Error> {
        let response = self.controller().await?.send(request).await?;
        for result in &response.decode()?.results {
            check(result.error_code, || format!("user {}", result.user), result.error_message)?;
        }
        Ok(())
    }
}

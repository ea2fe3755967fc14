//! [`TokenVerifier`]: verifies the bearer tokens of Kafka listeners and HTTP servers, and reads their groups.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_env::time;
use serde_json::Value;

use super::jwt::{TokenError, TokenIdentity, TokenPolicy};
use super::provider_keys::ProviderKeys;

/// Verifies tokens with the current keys of an identity provider.
#[derive(Debug)]
pub struct TokenVerifier {
    pub policy: TokenPolicy,
    pub keys: Arc<ProviderKeys>,
    /// The name or path of the claim with the groups; `None` to ignore groups.
    pub groups_claim: Option<String>,
}

impl TokenVerifier {
    /// Returns the user and the sorted groups of a token.
    ///
    /// # Errors
    /// If the token is invalid, or its groups are unknown: an ACL might deny one of them.
    pub fn verify(&self, token: &str) -> Result<(TokenIdentity, Arc<[String]>), TokenError> {
        let verified = self.policy.verify_with_claims(token, &self.keys.current(), time::wall_clock_ms());
        if matches!(verified, Err(TokenError::UnknownKey)) {
            self.keys.want();
        }
        let (identity, claims) = verified?;
        let Some(name) = &self.groups_claim else { return Ok((identity, Arc::default())) };
        Ok((identity, groups(&claims, name).ok_or_else(|| TokenError::Claim(name.clone()))?))
    }

    /// Fetches the keys and renews them, until the future is dropped. `listener` is for the log.
    pub fn fetch_keys(&self, listener: String) -> impl Future<Output = ()> + Send + use<> {
        Arc::clone(&self.keys).run(move |error| {
            tracing::error!(event = "keys_unavailable", listener, %error, "cannot fetch the identity provider's keys; retrying");
        })
    }
}

/// Finds a claim by its name, or by a path such as `realm_access.roles`. Names may contain dots themselves.
#[must_use]
pub fn find<'c>(claims: &'c Value, path: &str) -> Option<&'c Value> {
    let nested = |(at, _): (usize, &str)| find(claims.get(path.get(..at)?)?, path.get(at + 1..)?);
    claims.get(path).filter(|value| !value.is_null()).or_else(|| path.match_indices('.').find_map(nested))
}

/// Whether the provider has omitted a claim because of its size, as Entra ID does with long lists of groups.
#[must_use]
pub fn is_omitted(claims: &Value, name: &str) -> bool {
    claims["_claim_names"].get(name).is_some() || claims["hasgroups"] == true
}

/// The groups in a claim; `None` if they are unknown. Providers omit the claim of a user without groups.
fn groups(claims: &Value, name: &str) -> Option<Arc<[String]>> {
    let names: BTreeSet<&str> = match find(claims, name) {
        Some(Value::Array(all)) => all.iter().map(Value::as_str).collect::<Option<_>>()?,
        Some(one) => [one.as_str()?].into(),
        None if is_omitted(claims, name) => return None,
        None => BTreeSet::new(),
    };
    Some(names.into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn groups_are_exact_names_or_unknown() {
        for (claims, name, expected) in [
            (json!({ "groups": ["b", " a", "b"] }), "groups", Some(" a|b")),
            (json!({ "groups": "CN=a,OU=b" }), "groups", Some("CN=a,OU=b")),
            (json!({ "realm_access": { "roles": ["a"] } }), "realm_access.roles", Some("a")),
            (json!({ "https://example.com/roles": ["a"] }), "https://example.com/roles", Some("a")),
            (json!({}), "groups", Some("")),
            (json!({ "groups": ["a", 1] }), "groups", None),
            (json!({ "groups": { "a": true } }), "groups", None),
            (json!({ "_claim_names": { "groups": "src1" } }), "groups", None),
            (json!({ "hasgroups": true }), "groups", None),
        ] {
            assert_eq!(groups(&claims, name).map(|names| names.join("|")).as_deref(), expected, "{claims}");
        }
    }
}

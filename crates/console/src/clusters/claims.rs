//! [`ClaimNames`]: reads the name and the groups of a user from OpenID Connect claims.

use ottla_security::sasl::token_verifier::{find, is_omitted};
use serde_json::Value;

/// Claims that say whether `email` is verified. Entra ID uses `xms_edov`.
const VERIFICATIONS: [&str; 2] = ["email_verified", "xms_edov"];

/// `oidc.user.claim` and `oidc.groups.claim`.
pub(super) struct ClaimNames {
    pub(super) user: String,
    pub(super) groups: String,
}

/// Whether the provider has verified `email`. False always counts, and true only next to an address.
fn is_verified(claims: &Value) -> Option<bool> {
    let flags = VERIFICATIONS.iter().filter_map(|name| find(claims, name));
    // Some providers send a string.
    let all = flags.map(|flag| *flag == true || *flag == "true").min();
    all.filter(|all| !all || find(claims, "email").is_some())
}

/// Adds the claims of a UserInfo response that the ID token lacks.
pub(super) fn merge(claims: &mut Value, mut info: Value) -> Result<(), String> {
    // `email_verified` refers to the address in the same response.
    let has_other_email = find(claims, "email").zip(find(&info, "email")).is_some_and(|(own, other)| own != other);
    if info["sub"] != claims["sub"] || has_other_email {
        return Err("the UserInfo response belongs to another user".to_owned());
    }
    let verified = is_verified(claims).into_iter().chain(is_verified(&info)).min();
    for (name, value) in claims.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        info[name] = value.clone();
    }
    for name in VERIFICATIONS {
        if let Some(flag) = info.get_mut(name) {
            *flag = verified.into();
        }
    }
    *claims = info;
    Ok(())
}

impl ClaimNames {
    fn uses_email(&self) -> bool {
        self.user == "email" || self.groups == "email"
    }

    /// Whether roles depend on an address of which the claims do not say whether it is verified.
    pub(super) fn lacks_verification(&self, claims: &Value) -> bool {
        self.uses_email() && is_verified(claims).is_none()
    }

    /// The name of the user.
    pub(super) fn user(&self, claims: &Value) -> Result<String, String> {
        if self.uses_email() && is_verified(claims) == Some(false) {
            return Err("the identity provider has not verified the email address".to_owned());
        }
        let name = find(claims, &self.user).and_then(Value::as_str).map(str::trim).filter(|name| !name.is_empty());
        let missing = || format!("the identity provider sent no claim {} (oidc.user.claim)", self.user);
        name.map(str::to_owned).ok_or_else(missing)
    }

    /// The groups of the user, or why they are unknown.
    pub(super) fn groups(&self, claims: &Value) -> Result<Vec<String>, String> {
        let name = &self.groups;
        match find(claims, name) {
            Some(Value::String(one)) => Ok(vec![one.clone()]),
            Some(Value::Array(all)) => Ok(all.iter().filter_map(Value::as_str).map(str::to_owned).collect()),
            Some(_) => Err(format!("the claim {name} is neither a string nor a list")),
            None if name.is_empty() => Ok(Vec::new()),
            None if is_omitted(claims, name) => {
                Err("the user has too many groups for a token: send only the groups of this application".to_owned())
            }
            None => {
                let sent: Vec<_> = claims.as_object().into_iter().flatten().map(|(name, _)| name.as_str()).collect();
                Err(format!("no claim {name} among {}: check oidc.groups.claim and oidc.scopes", sent.join(", ")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn names(user: &str, groups: &str) -> ClaimNames {
        ClaimNames { user: user.to_owned(), groups: groups.to_owned() }
    }

    #[test]
    fn an_unverified_address_is_no_user_name() {
        for (flag, is_valid) in
            [(json!(true), true), (json!("true"), true), (json!(false), false), (json!("false"), false)]
        {
            for claim in ["email_verified", "xms_edov"] {
                let claims = json!({ "sub": "7", "email": "ada@example.com", claim: flag });
                assert_eq!(names("email", "").user(&claims).is_ok(), is_valid, "{claims}");
                assert_eq!(names("sub", "").user(&claims).unwrap(), "7");
            }
        }
    }

    #[test]
    fn verification_comes_with_the_address_and_any_false_refuses() {
        for (one, other, expected) in [
            (json!({ "email_verified": true }), json!({ "email": "a", "email_verified": false }), Some(false)),
            (json!({ "email": "a", "email_verified": true }), json!({ "email_verified": false }), Some(false)),
            (json!({ "email": "a", "email_verified": true, "xms_edov": false }), json!({}), Some(false)),
            (json!({ "email_verified": true }), json!({ "email": "a" }), None),
            (json!({ "email": "a" }), json!({ "email": "a", "email_verified": true }), Some(true)),
        ] {
            for (mut claims, info) in [(one.clone(), other.clone()), (other, one)] {
                merge(&mut claims, info).unwrap();
                assert_eq!(is_verified(&claims), expected, "{claims}");
                assert_eq!(names("email", "").user(&claims).is_err(), expected == Some(false), "{claims}");
            }
        }
    }

    #[test]
    fn groups_are_found_by_name_or_path() {
        let claims = json!({
            "hd": "a", "https://example.com/roles": ["a"], "realm_access": { "roles": ["a"] },
            "resource_access": { "my.app": { "roles": ["a"] } }, "_claim_names": { "groups": "src1" },
        });
        let groups = |claim| names("sub", claim).groups(&claims);
        for claim in ["hd", "https://example.com/roles", "realm_access.roles", "resource_access.my.app.roles"] {
            assert_eq!(groups(claim).unwrap(), ["a"], "{claim}");
        }
        for (claim, cause) in [("groups", "too many"), ("roles", "realm_access"), ("realm_access", "neither")] {
            assert!(groups(claim).unwrap_err().contains(cause), "{claim}");
        }
    }

    #[test]
    fn user_info_only_adds_claims_of_the_same_user() {
        let mut claims = json!({ "sub": "7", "email": "a", "name": "ada" });
        for other in [json!({ "sub": "8" }), json!([]), json!({ "sub": "7", "email": "b", "email_verified": true })] {
            assert!(merge(&mut claims, other).is_err());
        }
        merge(&mut claims, json!({ "sub": "7", "name": "bob", "groups": [] })).unwrap();
        assert_eq!(claims, json!({ "sub": "7", "email": "a", "name": "ada", "groups": [] }));
    }
}

//! [`Environment`]: the `AWS_*` and proxy variables of the process.

use std::collections::BTreeMap;

use crate::http::HttpsProxy;
use crate::sasl::login_file::java_option;

/// Java system properties in `KAFKA_OPTS`, with the variables that they override.
const SYSTEM_PROPERTIES: [(&str, &str); 2] = [("aws.profile", "AWS_PROFILE"), ("aws.region", "AWS_REGION")];
/// System properties with keys. They apply only if the environment has no key.
const KEY_PROPERTIES: [(&str, &str); 3] = [
    ("aws.accessKeyId", "AWS_ACCESS_KEY_ID"),
    ("aws.secretAccessKey", "AWS_SECRET_ACCESS_KEY"),
    ("aws.sessionToken", "AWS_SESSION_TOKEN"),
];

#[derive(Clone)]
pub(super) struct Environment(pub(super) BTreeMap<String, String>);

impl Environment {
    pub(super) fn of_process() -> Self {
        let all =
            std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let is_used = |name: &str| name.starts_with("AWS_") || name.to_ascii_uppercase().ends_with("_PROXY");
        let mut environment = Self(all.filter(|(name, _)| is_used(name)).collect());
        let keys = if environment.get("AWS_ACCESS_KEY_ID").is_some() { &[][..] } else { &KEY_PROPERTIES };
        for (property, variable) in SYSTEM_PROPERTIES.iter().chain(keys) {
            environment.0.extend(java_option(property).map(|value| ((*variable).to_owned(), value)));
        }
        environment
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    pub(super) fn https_proxy(&self) -> Option<HttpsProxy> {
        let url = self.get("https_proxy").or(self.get("HTTPS_PROXY"))?;
        let exceptions = self.get("no_proxy").or(self.get("NO_PROXY")).unwrap_or_default();
        Some(HttpsProxy { url: url.into(), exceptions: exceptions.to_owned() })
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}

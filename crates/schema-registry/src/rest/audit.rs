//! Describes the requests that change the registry, for the audit log.

use ottla_audit::Action;
use serde_json::{Value, json};

use super::Call;

/// The change that a request makes, if any. A registration is recorded by its handler, because most change nothing.
pub(super) fn action(call: &Call<'_>) -> Option<Action> {
    let of = |operation, subject: Option<&&str>| {
        let name = call.params.subject(subject.copied().unwrap_or_default()).to_string();
        Action::new(operation, if subject.is_some() { "Subject" } else { "Registry" }, &name)
    };
    let setting = |name: &str| json!({ name: call.read::<Value>().unwrap_or_default()[name].as_str() });
    let permanent = call.params.is("permanent");
    Some(match (call.method.as_str(), call.path) {
        ("DELETE", ["subjects", name]) => of("DeleteSubject", Some(name)).with(json!({ "permanent": permanent })),
        ("DELETE", ["subjects", name, "versions", version]) => {
            of("DeleteSchema", Some(name)).with(json!({ "version": version, "permanent": permanent }))
        }
        ("PUT", ["config", rest @ ..]) => of("UpdateConfig", rest.first()).with(setting("compatibility")),
        ("DELETE", ["config", rest @ ..]) => of("DeleteConfig", rest.first()),
        ("PUT", ["mode", rest @ ..]) => of("UpdateMode", rest.first()).with(setting("mode")),
        ("DELETE", ["mode", rest @ ..]) => of("DeleteMode", rest.first()),
        ("DELETE", ["contexts", name]) => Action::new("DeleteContext", "Context", name),
        _ => return None,
    })
}

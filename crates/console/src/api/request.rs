//! Matches a request with the route of an action, and reads its arguments.

use ottla_actions::Fault;
use ottla_actions::catalog::Action;
use ottla_actions::parameters::{Arguments, Kind};
use serde_json::{Value, json};

/// The parameters in the path, if the path is that of the action.
pub(super) fn matches<'p>(action: &Action, method: &str, path: &[&'p str]) -> Option<Vec<(&'static str, &'p str)>> {
    let (own_method, own_path) = action.method_and_path()?;
    let mut parts = own_path.split('/').filter(|part| !part.is_empty());
    let mut named = Vec::new();
    if own_method != method {
        return None;
    }
    for given in path {
        let part = parts.next()?;
        match part.strip_prefix('{').and_then(|name| name.strip_suffix('}')) {
            Some(name) => named.push((name, unescaped(given))),
            None if part == *given => {}
            None => return None,
        }
    }
    parts.next().is_none().then_some(named)
}

/// Browsers remove the segments `.` and `..` from a path, even if they are percent-encoded. Such a name is therefore
/// written with a leading tilde, and so is a name that looks like the result.
fn unescaped(segment: &str) -> &str {
    let is_dots = |name: &&str| matches!(name.trim_start_matches('~'), "." | "..");
    segment.strip_prefix('~').filter(is_dots).unwrap_or(segment)
}

/// Checks arguments from the path of a request, and from its query or its body.
pub(super) fn arguments(action: &Action, path: &[(&str, &str)], rest: Given<'_>) -> Result<Arguments, Fault> {
    let in_path = |name: &str| path.iter().find(|(of, _)| *of == name).map(|(_, value)| (*value).to_owned());
    let read = match rest {
        Given::Query(query) => Arguments::of_texts(action.parameters, |name| match in_path(name) {
            Some(value) => vec![value],
            None => query.all(name).map(str::to_owned).collect(),
        }),
        Given::Body(body) => {
            let mut body: Value = match body.is_empty() {
                true => json!({}),
                false => serde_json::from_slice(body).map_err(|error| Fault::invalid(error.to_string()))?,
            };
            for (name, value) in path {
                let fields =
                    body.as_object_mut().ok_or_else(|| Fault::invalid("the request body must be an object"))?;
                let parameter = action.parameters.iter().find(|parameter| parameter.name() == *name);
                let is_number = parameter.is_some_and(|parameter| matches!(parameter.kind(), Kind::Number(..)));
                let number = if is_number { value.parse::<i64>().ok() } else { None };
                fields.insert((*name).to_owned(), number.map_or_else(|| Value::from(*value), Value::from));
            }
            Arguments::read(action.parameters, &body)
        }
    };
    read.map_err(Fault::invalid)
}

/// The arguments of a request that are not in its path.
#[derive(Debug, Clone, Copy)]
pub(super) enum Given<'r> {
    Query(&'r ottla_http::Query),
    Body(&'r [u8]),
}

#[cfg(test)]
mod tests {
    use ottla_actions::catalog::{all, find};

    use super::*;

    #[test]
    fn an_address_finds_its_action() {
        let found = |method, path: &[&str]| {
            let matching = all().find_map(|action| Some((action.name, matches(action, method, path)?)));
            matching.map(|(name, named)| (name, named.len()))
        };
        assert_eq!(found("GET", &["topics"]), Some(("list_topics", 0)));
        assert_eq!(found("GET", &["topics", "topics"]), Some(("describe_topic", 1)));
        assert_eq!(found("POST", &["topics", "a", "delete"]), Some(("delete_topic", 1)));
        assert_eq!((found("GET", &["topics", "a", "b", "c"]), found("GET", &["nix"])), (None, None));
    }

    #[test]
    fn a_name_of_dots_has_a_tilde() {
        assert_eq!(["~.", "~..", "~~..", "..", "~a", "~..."].map(unescaped), [".", "..", "~..", "..", "~a", "~..."]);
    }

    #[test]
    fn numbers_of_a_path_are_numbers() {
        let action = find("describe_broker_config").unwrap();
        assert!(matches!(action.parameters[0].kind(), Kind::Number(..)));
        let parsed = arguments(action, &[("broker", "7")], Given::Body(b"")).unwrap();
        assert_eq!(parsed.number("broker"), Some(7));
        assert!(arguments(action, &[("broker", "x")], Given::Body(b"")).is_err());
        let body = json!({ "set": { "a": "b" } }).to_string();
        let refused = arguments(action, &[("broker", "7")], Given::Body(body.as_bytes())).unwrap_err();
        assert!(refused.to_string().contains("unknown argument `set`"), "{refused}");
    }
}

//! [`Given`]: properties as users write them in JSON.

use std::collections::BTreeMap;

use ottla_connect_api::config::Config;
use serde::Deserialize;
use serde_json::Value;

/// Properties as users write them in JSON. Values are text, numbers or booleans; null leaves a property out.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "BTreeMap<String, Value>")]
pub(crate) struct Given(pub(crate) BTreeMap<String, Option<String>>);

impl TryFrom<BTreeMap<String, Value>> for Given {
    type Error = String;

    fn try_from(properties: BTreeMap<String, Value>) -> Result<Self, String> {
        let text = |(name, value): (String, Value)| match value {
            Value::Null => Ok((name, None)),
            Value::String(text) => Ok((name, Some(text))),
            Value::Number(_) | Value::Bool(_) => Ok((name, Some(value.to_string()))),
            Value::Array(_) | Value::Object(_) => Err(format!("the value of {name} is a list or an object")),
        };
        properties.into_iter().map(text).collect::<Result<_, _>>().map(Self)
    }
}

impl Given {
    /// The properties that have a value.
    pub(crate) fn into_config(self) -> Config {
        Config(self.0.into_iter().filter_map(|(name, value)| Some((name, value?))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_text_numbers_or_booleans() {
        let given: Given = serde_json::from_str(r#"{"a":"x","b":1,"c":true,"d":null,"e":-0.5}"#).unwrap();
        let expected = [("a", "x"), ("b", "1"), ("c", "true"), ("e", "-0.5")];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(given.into_config(), Config(expected.into()));
        for refused in [r#"{"a":[]}"#, r#"{"a":{}}"#, "[]", "1"] {
            assert!(serde_json::from_str::<Given>(refused).is_err(), "{refused}");
        }
    }
}

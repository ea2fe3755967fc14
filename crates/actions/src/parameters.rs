//! [`Parameter`]: an argument of an action. The form of the console, the flags of the command line, the JSON Schema for
//! assistants and the validation are generated from it.

mod quantities;

use ottla_protocol::iso8601;
use serde_json::{Map, Value, json};

/// The values of a parameter.
#[derive(Debug, Clone, Copy)]
pub enum Kind {
    /// A text.
    Text,
    /// A text of several lines, such as a schema.
    Document,
    /// A secret text, such as a password.
    Secret,
    /// A whole number between two others.
    Number(i64, i64),
    /// True or false.
    Flag,
    /// One of these texts.
    OneOf(&'static [&'static str]),
    /// A list of texts.
    Texts,
    /// Texts by name.
    Map,
    /// A list of at most so many objects.
    Objects(&'static [Parameter], usize),
}

/// An argument of an action.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    name: &'static str,
    kind: Kind,
    is_required: bool,
    doc: &'static str,
}

/// A parameter that may be left out.
#[must_use]
pub const fn may(name: &'static str, kind: Kind, doc: &'static str) -> Parameter {
    Parameter { name, kind, is_required: false, doc }
}

/// A parameter that must be there.
#[must_use]
pub const fn must(name: &'static str, kind: Kind, doc: &'static str) -> Parameter {
    Parameter { name, kind, is_required: true, doc }
}

/// The JSON Schema of an object with these parameters.
#[must_use]
pub fn schema(parameters: &[Parameter]) -> Value {
    let property = |parameter: &Parameter| {
        let mut schema = match parameter.kind {
            _ if quantities::is_time(parameter.name) => json!({ "type": "string" }),
            Kind::Text | Kind::Document => json!({ "type": "string" }),
            Kind::Secret => json!({ "type": "string", "format": "password" }),
            Kind::Number(least, most) => {
                let mut schema = json!({ "type": "integer" });
                if least > i64::MIN {
                    schema["minimum"] = least.into();
                }
                if most < i64::MAX {
                    schema["maximum"] = most.into();
                }
                schema
            }
            Kind::Flag => json!({ "type": "boolean" }),
            Kind::OneOf(values) => json!({ "type": "string", "enum": values }),
            Kind::Texts => json!({ "type": "array", "items": { "type": "string" } }),
            Kind::Map => json!({ "type": "object", "additionalProperties": { "type": "string" } }),
            Kind::Objects(of, most) => json!({ "type": "array", "items": self::schema(of), "maxItems": most }),
        };
        schema["description"] = parameter.doc.into();
        (parameter.name.to_owned(), schema)
    };
    let required: Vec<&str> = parameters.iter().filter(|p| p.is_required).map(|p| p.name).collect();
    let properties: Map<String, Value> = parameters.iter().map(property).collect();
    let mut schema = json!({ "type": "object", "properties": properties, "additionalProperties": false });
    if !required.is_empty() {
        schema["required"] = required.into();
    }
    schema
}

/// Checked arguments of a call.
#[derive(Clone, Default)]
pub struct Arguments(Map<String, Value>);

/// A text. Assistants write some as numbers.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

/// A number, or the time of a date.
fn number(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| iso8601::parse(value.as_str()?))
}

impl std::fmt::Debug for Arguments {
    /// Prints names only, because values may be secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Arguments {
    /// Reads arguments that are texts, as a query and a command line have them. `given` returns all texts of a
    /// parameter: several for a list, `NAME=VALUE` for a map.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn of_texts(parameters: &[Parameter], given: impl Fn(&str) -> Vec<String>) -> Result<Self, String> {
        let mut arguments = Map::new();
        for parameter in parameters {
            let texts = given(parameter.name);
            let value = parameter.value_of(texts).map_err(|expected| format!("`{}`: {expected}", parameter.name))?;
            arguments.extend(value.map(|value| (parameter.name.to_owned(), value)));
        }
        Self::read(parameters, &Value::Object(arguments))
    }

    /// Checks arguments, and converts their times, durations and sizes.
    ///
    /// # Errors
    /// A sentence about the first one that is wrong.
    pub fn read(parameters: &[Parameter], arguments: &Value) -> Result<Self, String> {
        let given = match arguments {
            Value::Null => Map::new(),
            Value::Object(given) => given.clone(),
            _ => return Err("the arguments must be an object".to_owned()),
        };
        // Null is the same as no argument.
        let mut given: Map<String, Value> = given.into_iter().filter(|(_, value)| !value.is_null()).collect();
        for (name, value) in &mut given {
            let known = parameters.iter().find(|parameter| parameter.name == *name);
            let names = || parameters.iter().map(|parameter| parameter.name).collect::<Vec<_>>().join(", ");
            let known = known.ok_or_else(|| format!("unknown argument `{name}`; valid arguments: {}", names()))?;
            let checked = quantities::normalize(name, value).and_then(|()| known.check(value));
            checked.map_err(|expected| format!("`{name}`: {expected}"))?;
        }
        match parameters.iter().find(|parameter| parameter.is_required && !given.contains_key(parameter.name)) {
            Some(missing) => Err(format!("the argument `{}` is missing: {}", missing.name, missing.doc)),
            None => Ok(Self(given)),
        }
    }

    /// All arguments by name.
    #[doc(hidden)]
    pub fn values(&self) -> &Map<String, Value> {
        &self.0
    }

    /// A text.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<String> {
        self.0.get(name).and_then(text)
    }

    /// A text that [`must`] be there.
    #[must_use]
    pub fn required(&self, name: &str) -> String {
        self.text(name).unwrap_or_default()
    }

    /// A number, or a time in milliseconds since 1970.
    #[must_use]
    pub fn number(&self, name: &str) -> Option<i64> {
        self.0.get(name).and_then(number)
    }

    /// A number that cannot be negative.
    #[must_use]
    pub fn count(&self, name: &str, default: usize) -> usize {
        self.number(name).and_then(|number| usize::try_from(number).ok()).unwrap_or(default)
    }

    /// The argument `partition`.
    #[must_use]
    pub fn partition(&self) -> Option<i32> {
        self.number("partition").and_then(|number| i32::try_from(number).ok())
    }

    /// Whether a flag is set.
    #[must_use]
    pub fn flag(&self, name: &str) -> bool {
        self.0.get(name).and_then(Value::as_bool).unwrap_or_default()
    }

    /// Whether a flag is set; `None` if the argument is missing or no flag.
    pub(crate) fn given_flag(&self, name: &str) -> Option<bool> {
        self.0.get(name).and_then(Value::as_bool)
    }

    /// A list of texts.
    #[must_use]
    pub fn texts(&self, name: &str) -> Vec<String> {
        self.0.get(name).and_then(Value::as_array).into_iter().flatten().filter_map(text).collect()
    }

    /// Texts by name.
    #[must_use]
    pub fn map(&self, name: &str) -> Vec<(String, String)> {
        let entries = self.0.get(name).and_then(Value::as_object).into_iter().flatten();
        entries.filter_map(|(name, value)| Some((name.clone(), text(value)?))).collect()
    }

    /// A list of objects as JSON; `None` if the argument is missing or something else.
    pub(crate) fn objects_text(&self, name: &str) -> Option<String> {
        let value = self.0.get(name)?;
        let list = value.as_array()?;
        (!list.is_empty() && list.iter().all(Value::is_object)).then(|| value.to_string())
    }

    /// A list of objects.
    #[must_use]
    pub fn objects(&self, name: &str) -> Vec<Self> {
        let objects = self.0.get(name).and_then(Value::as_array).into_iter().flatten();
        objects.filter_map(Value::as_object).map(|object| Self(object.clone())).collect()
    }
}

impl Parameter {
    /// Its name.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Its values.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        self.kind
    }

    /// Whether the parameter is required.
    #[must_use]
    pub const fn is_required(&self) -> bool {
        self.is_required
    }

    /// Description of the parameter.
    #[must_use]
    pub const fn doc(&self) -> &'static str {
        self.doc
    }

    /// The parameter for the forms of the console.
    pub(crate) fn describe(&self) -> Value {
        let (kind, values) = match self.kind {
            _ if quantities::is_time(self.name) => ("time", Value::Null),
            Kind::Text => ("text", Value::Null),
            Kind::Document => ("document", Value::Null),
            Kind::Secret => ("secret", Value::Null),
            Kind::Number(least, most) => {
                // Larger numbers are not exact in a browser.
                let exact = |number: i64| (number.unsigned_abs() <= 1 << 53).then_some(number);
                ("number", json!([exact(least), exact(most)]))
            }
            Kind::Flag => ("flag", Value::Null),
            Kind::OneOf(values) => ("one-of", json!(values)),
            Kind::Texts => ("texts", Value::Null),
            Kind::Map => ("map", Value::Null),
            Kind::Objects(..) => ("objects", Value::Null),
        };
        json!({ "name": self.name, "kind": kind, "values": values, "required": self.is_required, "doc": self.doc })
    }

    /// Converts texts to a value; `None` without a text. [`Self::check`] refuses invalid values.
    fn value_of(&self, texts: Vec<String>) -> Result<Option<Value>, String> {
        let Some(last) = texts.last().cloned() else { return Ok(None) };
        Ok(match self.kind {
            Kind::Flag => Some(match last.as_str() {
                "" | "1" | "true" => true.into(),
                "0" | "false" => false.into(),
                _ => last.into(),
            }),
            _ if last.is_empty() => None,
            Kind::Number(..) => Some(last.parse::<i64>().map_or_else(|_| last.into(), Value::from)),
            Kind::Texts => Some(texts.into()),
            Kind::Map => {
                let entry = |text: String| {
                    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
                    Ok::<_, String>((name.to_owned(), Value::from(value)))
                };
                Some(Value::Object(texts.into_iter().map(entry).collect::<Result<_, _>>()?))
            }
            Kind::Objects(..) => Some(serde_json::from_str(&last).map_err(|error| format!("no JSON: {error}"))?),
            Kind::Text | Kind::Document | Kind::Secret | Kind::OneOf(_) => Some(last.into()),
        })
    }

    /// Whether a value fits, or what is expected.
    fn check(&self, value: &Value) -> Result<(), String> {
        let expect = |fits: bool, expected: &str| if fits { Ok(()) } else { Err(format!("expected {expected}")) };
        match self.kind {
            Kind::Text | Kind::Document | Kind::Secret => expect(text(value).is_some(), "a string"),
            Kind::Number(least, most) => {
                let given = if quantities::is_time(self.name) { number(value) } else { value.as_i64() };
                let fits = given.is_some_and(|number| (least..=most).contains(&number));
                expect(fits, &format!("an integer from {least} to {most}"))
            }
            Kind::Flag => expect(value.is_boolean(), "true or false"),
            Kind::OneOf(values) => {
                let fits = value.as_str().is_some_and(|value| values.contains(&value));
                expect(fits, &format!("one of {}", values.join(", ")))
            }
            Kind::Texts => {
                let fits = value.as_array().is_some_and(|list| list.iter().all(|value| text(value).is_some()));
                expect(fits, "a list of strings")
            }
            Kind::Map => {
                let fits = value.as_object().is_some_and(|map| map.values().all(|value| text(value).is_some()));
                expect(fits, "an object with string values")
            }
            Kind::Objects(of, most) => {
                let list = value.as_array().filter(|list| (1..=most).contains(&list.len()));
                let list = list.ok_or_else(|| format!("expected a list of 1 to {most} objects"))?;
                list.iter().try_for_each(|object| Arguments::read(of, object).map(drop))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: &[Parameter] = &[must("value", Kind::Text, "Value")];
    const PARAMETERS: &[Parameter] = &[
        must("topic", Kind::Text, "Name"),
        may("limit", Kind::Number(1, 9), "Most"),
        may("set", Kind::Map, "Properties"),
        may("records", Kind::Objects(RECORD, 2), "Records"),
    ];

    #[test]
    fn arguments_that_fit_the_schema_are_read() {
        let given = json!({ "topic": "t", "limit": 3, "set": { "a.ms": 5, "b": "x" }, "records": [{ "value": "v" }] });
        let read = Arguments::read(PARAMETERS, &given).unwrap();
        assert_eq!((read.required("topic").as_str(), read.count("limit", 7)), ("t", 3));
        assert_eq!(read.map("set"), [("a.ms".to_owned(), "5".to_owned()), ("b".to_owned(), "x".to_owned())]);
        assert_eq!(read.objects("records")[0].required("value"), "v");
        let schema = schema(PARAMETERS);
        assert_eq!((&schema["required"], &schema["properties"]["limit"]["maximum"]), (&json!(["topic"]), &json!(9)));
    }

    #[test]
    fn texts_become_what_the_parameters_say() {
        let read = |given: &[(&str, &str)]| {
            let all =
                |name: &str| given.iter().filter(|(of, _)| *of == name).map(|(_, text)| (*text).to_owned()).collect();
            Arguments::of_texts(PARAMETERS, all)
        };
        let arguments =
            read(&[("topic", "7"), ("limit", "3"), ("set", "a=b=c"), ("set", "d="), ("other", "x")]).unwrap();
        assert_eq!((arguments.required("topic").as_str(), arguments.number("limit")), ("7", Some(3)));
        let set = [("a".to_owned(), "b=c".to_owned()), ("d".to_owned(), String::new())];
        assert_eq!(arguments.map("set"), set);
        assert_eq!(format!("{arguments:?}"), r#"{"limit", "set", "topic"}"#, "no value, which may be a secret");
        assert_eq!(read(&[("topic", "t"), ("limit", "x")]).unwrap_err(), "`limit`: expected an integer from 1 to 9");
        assert_eq!(read(&[("topic", "t"), ("set", "x")]).unwrap_err(), "`set`: expected NAME=VALUE");
        assert!(read(&[("topic", "")]).is_err(), "an empty text is none");
    }

    #[test]
    fn an_argument_that_does_not_fit_is_named() {
        for (given, cause) in [
            (json!([]), "the arguments must be an object"),
            (json!({}), "the argument `topic` is missing: Name"),
            (json!({ "topic": null }), "the argument `topic` is missing: Name"),
            (json!({ "topic": {} }), "`topic`: expected a string"),
            (json!({ "topic": "t", "limit": 10 }), "`limit`: expected an integer from 1 to 9"),
            (
                json!({ "topic": "t", "limits": 1 }),
                "unknown argument `limits`; valid arguments: topic, limit, set, records",
            ),
            (json!({ "topic": "t", "records": [] }), "`records`: expected a list of 1 to 2 objects"),
            (json!({ "topic": "t", "records": [{}] }), "`records`: the argument `value` is missing: Value"),
        ] {
            assert_eq!(Arguments::read(PARAMETERS, &given).unwrap_err(), cause);
        }
    }
}

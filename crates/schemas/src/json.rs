//! [`Json`]: a JSON value whose objects keep the order of their members.

#[doc(hidden)]
pub mod node;
#[doc(hidden)]
pub mod reader;
#[doc(hidden)]
pub mod writer;

use std::fmt;

use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::ser::{SerializeMap as _, SerializeSeq as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A JSON value whose objects keep the order of their members.
#[derive(Debug, Clone, PartialEq)]
pub enum Json {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number.
    Number(serde_json::Number),
    /// A string.
    String(String),
    /// An array.
    Array(Vec<Json>),
    /// An object. A repeated key has replaced the value of the earlier one.
    Object(Vec<(String, Json)>),
}

impl Json {
    /// Reads a text.
    ///
    /// # Errors
    /// When it is not JSON, or nested too deeply.
    pub fn parse(text: &str) -> serde_json::Result<Self> {
        serde_json::from_str(text)
    }

    /// A member of an object.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.as_object()?.iter().find(|(name, _)| name == key).map(|(_, value)| value)
    }

    /// The members of an object.
    #[must_use]
    pub fn as_object(&self) -> Option<&[(String, Self)]> {
        if let Self::Object(members) = self { Some(members) } else { None }
    }

    /// The elements of an array.
    #[must_use]
    pub fn as_array(&self) -> Option<&[Self]> {
        if let Self::Array(elements) = self { Some(elements) } else { None }
    }

    /// The text of a string.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }
}

/// Writes compact JSON.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Number(number) => number.serialize(serializer),
            Self::String(text) => serializer.serialize_str(text),
            Self::Array(elements) => {
                let mut array = serializer.serialize_seq(Some(elements.len()))?;
                for element in elements {
                    array.serialize_element(element)?;
                }
                array.end()
            }
            Self::Object(members) => {
                let mut object = serializer.serialize_map(Some(members.len()))?;
                for (key, value) in members {
                    object.serialize_entry(key, value)?;
                }
                object.end()
            }
        }
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(InOrder)
    }
}

struct InOrder;

impl<'de> Visitor<'de> for InOrder {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Json, E> {
        Ok(Json::Number(value.into()))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Json, E> {
        Ok(Json::Number(value.into()))
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Json, E> {
        serde_json::Number::from_f64(value).map(Json::Number).ok_or_else(|| E::custom("a number is not finite"))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Json, E> {
        Ok(Json::String(text.to_owned()))
    }

    fn visit_string<E: de::Error>(self, text: String) -> Result<Json, E> {
        Ok(Json::String(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Json, A::Error> {
        let mut elements = Vec::new();
        while let Some(element) = array.next_element()? {
            elements.push(element);
        }
        Ok(Json::Array(elements))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Json, A::Error> {
        let mut members: Vec<(String, Json)> = Vec::new();
        let mut places = std::collections::HashMap::<String, usize>::new();
        while let Some((key, value)) = object.next_entry::<String, Json>()? {
            match places.get(&key) {
                Some(&place) => members[place].1 = value,
                None => {
                    places.insert(key.clone(), members.len());
                    members.push((key, value));
                }
            }
        }
        match members.as_slice() {
            [(name, Json::String(digits))] if name == NUMBER_TOKEN && has_arbitrary_precision() => {
                self.visit_digits(digits)
            }
            _ => Ok(Json::Object(members)),
        }
    }
}

/// With its feature `arbitrary_precision`, `serde_json` passes a number as a map or struct with this one name.
#[doc(hidden)]
pub const NUMBER_TOKEN: &str = "$serde_json::private::Number";

/// Any dependency of an application can enable the feature, so only its effect shows it.
fn has_arbitrary_precision() -> bool {
    "1.50".parse::<serde_json::Number>().is_ok_and(|number| number.to_string() == "1.50")
}

impl InOrder {
    /// Reads a number as `serde_json` does without `arbitrary_precision`.
    fn visit_digits<E: de::Error>(self, digits: &str) -> Result<Json, E> {
        match (digits.parse(), digits.parse()) {
            (Ok(unsigned), _) => self.visit_u64(unsigned),
            (_, Ok(signed)) => self.visit_i64(signed),
            _ => self.visit_f64(digits.parse().map_err(E::custom)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_keep_their_order_and_the_last_of_two_values_counts() {
        let json = Json::parse(r#" {"z": 1, "a": [true, null, 2.5, -3], "z": "é\n", "b": {}} "#).unwrap();
        assert_eq!(json.to_string(), r#"{"z":"é\n","a":[true,null,2.5,-3],"b":{}}"#);
        assert_eq!(json.get("z").and_then(Json::as_str), Some("é\n"));
    }

    /// Holds the feature `float_roundtrip` of `serde_json`, for every reader of JSON in the workspace.
    #[test]
    fn a_double_keeps_its_last_digit() {
        for text in ["9.991111111111111e+39", "0.21291890726713458", "985.6906946328695", "2.2250738585072011e-308"] {
            let Ok(Json::Number(read)) = Json::parse(text) else { panic!("{text} is a number") };
            assert_eq!(read.as_f64(), text.parse().ok(), "{text}");
        }
    }

    #[test]
    fn deep_nesting_is_refused() {
        assert!(Json::parse(&"[".repeat(100_000)).is_err());
    }
}

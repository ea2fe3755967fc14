//! A [`Value`] as a serde deserializer.

use std::borrow::Cow;

use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, Visitor};

use super::logical::{fixed_text, time_text, without_zeros};
use super::{Invalid, Name, Value, closest};

impl<'de> IntoDeserializer<'de, Invalid> for Value<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl Value<'_> {
    /// The value of a union, for a type that does not need the name of the branch.
    fn without_branch(self) -> Self {
        match self {
            Self::Branch(_, value) | Self::Named(_, value) => *value,
            value => value,
        }
    }

    fn integer<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        match self.without_branch() {
            Self::Decimal(digits) => match without_zeros(&digits).parse::<i128>() {
                Ok(number) => Self::Integer(number).deserialize_any(visitor),
                Err(_) => Err(Invalid::new("the decimal has a fraction, or is too large for an integer")),
            },
            value => value.deserialize_any(visitor),
        }
    }
}

/// Defines methods of the deserializer that call another method.
macro_rules! forward {
    ($target:ident: $($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
            self.$target(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Value<'_> {
    type Error = Invalid;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        match self {
            Self::Null => visitor.visit_unit(),
            Self::Bool(value) => visitor.visit_bool(value),
            Self::Int(number) => visitor.visit_i32(number),
            // serde's visitors check the range.
            Self::Integer(number) => match i64::try_from(number) {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => visitor.visit_i128(number),
            },
            Self::Time(number, _) => visitor.visit_i64(number),
            Self::Float(number) => visitor.visit_f32(number),
            Self::Double(number) => visitor.visit_f64(number),
            Self::Bytes(bytes) | Self::Fixed(bytes, _) => visitor.visit_bytes(&bytes),
            Self::String(Cow::Borrowed(text)) | Self::UnitVariant(text) => visitor.visit_str(text),
            Self::String(Cow::Owned(text)) | Self::Decimal(text) => visitor.visit_string(text),
            Self::Array(items) => SeqDeserializer::<_, Invalid>::new(items.into_iter()).deserialize_any(visitor),
            Self::Map(entries) | Self::Struct(entries) => {
                visitor.visit_map(Entries { rest: entries.into_iter(), current: None })
            }
            Self::Branch(_, value) | Self::Named(_, value) => (*value).deserialize_any(visitor),
        }
    }

    forward!(integer: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128);
    forward!(integer: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128);
    forward!(deserialize_any: deserialize_bool deserialize_char deserialize_bytes deserialize_byte_buf);
    forward!(deserialize_any: deserialize_map deserialize_identifier);
    forward!(deserialize_str: deserialize_string);

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        visitor.visit_f32(self.without_branch().to_float()?)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        visitor.visit_f64(self.without_branch().to_double()?)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        match self.without_branch() {
            Self::Time(number, logical) => visitor.visit_string(time_text(number, logical)?),
            Self::Fixed(bytes, logical) => visitor.visit_string(fixed_text(&bytes, logical)?),
            value => value.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        if matches!(self, Self::Null) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        match self.without_branch() {
            // A unit variant reads a record without fields.
            Self::Map(entries) if entries.is_empty() => visitor.visit_unit(),
            value => value.deserialize_any(visitor),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        match self.without_branch() {
            Self::Bytes(bytes) | Self::Fixed(bytes, _) => {
                SeqDeserializer::<_, Invalid>::new(bytes.iter().copied()).deserialize_any(visitor)
            }
            value => value.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Invalid> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Invalid> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Invalid> {
        self.deserialize_any(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Invalid> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Invalid> {
        match self.without_branch() {
            // A derived visitor would assign the items to the fields by position.
            value @ Self::Array(_) => Err(value.unexpected("a record")),
            value => value.deserialize_any(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Invalid> {
        match self {
            Self::String(symbol) => visitor.visit_enum(serde::de::value::StrDeserializer::<Invalid>::new(&symbol)),
            Self::Null => Self::Branch(Name::NULL, Box::new(Self::Null)).deserialize_enum(name, variants, visitor),
            Self::Named(branch, value) => {
                // The variant `Null` stands for the other branch, and not for a string.
                let is_null = |text: &str| branch.name == "string" && Name::new(text).distance(Name::NULL).is_some();
                let is_symbol = matches!(&*value, Self::String(text) if variants.contains(&&**text) && !is_null(text));
                let value = if is_symbol { *value } else { Self::Branch(branch, value) };
                value.deserialize_enum(name, variants, visitor)
            }
            Self::Branch(branch, value) => {
                let mut matching = closest(
                    variants.iter().filter_map(|variant| Some((Name::new(variant).distance(branch)?, *variant))),
                );
                match (matching.next(), matching.next()) {
                    (Some(first), Some(second)) => {
                        Err(Invalid::new(format!("the branch {branch} matches both {first} and {second} of {name}")))
                    }
                    (Some(variant), None) => {
                        let entry = MapDeserializer::<_, Invalid>::new(std::iter::once((variant, *value)));
                        visitor.visit_enum(MapAccessDeserializer::new(entry))
                    }
                    _ if matches!(*value, Self::String(_)) => (*value).deserialize_enum(name, variants, visitor),
                    _ => Err(Invalid::new(format!("{name} has no variant for the branch {branch}"))),
                }
            }
            value => Err(value.unexpected("an enum, a string or a union")),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        visitor.visit_unit()
    }
}

/// The entries of a map or record. An error names the entry.
struct Entries<'a> {
    rest: std::vec::IntoIter<(Value<'a>, Value<'a>)>,
    current: Option<(Value<'a>, Value<'a>)>,
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = Invalid;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Invalid> {
        self.current = self.rest.next();
        self.current.as_ref().map(|(key, _)| seed.deserialize(key.clone())).transpose()
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Invalid> {
        let (key, value) = self.current.take().ok_or_else(|| Invalid::new("a value was requested before its key"))?;
        seed.deserialize(value).map_err(|error| if let Value::String(key) = &key { error.within(key) } else { error })
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.rest.len())
    }
}

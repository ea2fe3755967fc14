//! A serde serializer that builds a [`Value`].

use std::borrow::Cow;

use ottla_schemas::json::NUMBER_TOKEN;
use serde::ser::{self, Serialize, Serializer};

use super::{Invalid, Name, Value};

type Built = Result<Value<'static>, Invalid>;

pub(crate) fn to_value<T: Serialize + ?Sized>(value: &T) -> Built {
    value.serialize(Builder)
}

struct Builder;

macro_rules! integers {
    ($kind:ident; $($method:ident: $integer:ty),*) => {$(
        fn $method(self, number: $integer) -> Built {
            Ok(Value::$kind(number.into()))
        }
    )*};
}

impl Serializer for Builder {
    type Ok = Value<'static>;
    type Error = Invalid;
    type SerializeSeq = Items;
    type SerializeTuple = Items;
    type SerializeTupleStruct = Items;
    type SerializeTupleVariant = Items;
    type SerializeMap = Entries;
    type SerializeStruct = Entries;
    type SerializeStructVariant = Entries;

    integers!(Int; serialize_i8: i8, serialize_i16: i16, serialize_u8: u8, serialize_u16: u16);
    integers!(Integer; serialize_i64: i64, serialize_u32: u32, serialize_u64: u64);

    fn serialize_i32(self, number: i32) -> Built {
        Ok(Value::Int(number))
    }

    fn serialize_i128(self, number: i128) -> Built {
        Ok(Value::Integer(number))
    }

    fn serialize_u128(self, number: u128) -> Built {
        i128::try_from(number).map(Value::Integer).map_err(Invalid::new)
    }

    fn serialize_bool(self, value: bool) -> Built {
        Ok(Value::Bool(value))
    }

    fn serialize_f32(self, number: f32) -> Built {
        Ok(Value::Float(number))
    }

    fn serialize_f64(self, number: f64) -> Built {
        Ok(Value::Double(number))
    }

    fn serialize_char(self, character: char) -> Built {
        Ok(Value::String(Cow::Owned(character.to_string())))
    }

    fn serialize_str(self, text: &str) -> Built {
        Ok(Value::String(Cow::Owned(text.to_owned())))
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Built {
        Ok(Value::Bytes(Cow::Owned(bytes.to_vec())))
    }

    fn serialize_none(self) -> Built {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Built {
        to_value(value)
    }

    fn serialize_unit(self) -> Built {
        Ok(Value::Null)
    }

    fn serialize_unit_struct(self, name: &'static str) -> Built {
        Ok(Value::Named(Name::new(name), Box::new(Value::Null)))
    }

    fn serialize_unit_variant(self, name: &'static str, _: u32, variant: &'static str) -> Built {
        Ok(Value::Named(Name::new(name), Box::new(Value::UnitVariant(variant))))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Built {
        Ok(match to_value(value)? {
            // These select their own branch of a union.
            value @ (Value::Null | Value::Branch(..)) => value,
            value => Value::Named(Name::new(name), Box::new(value)),
        })
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Built {
        Ok(in_variant(Some(variant), to_value(value)?))
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Items, Invalid> {
        Ok(Items { variant: None, items: Vec::with_capacity(length.unwrap_or(0)) })
    }

    fn serialize_tuple(self, length: usize) -> Result<Items, Invalid> {
        self.serialize_seq(Some(length))
    }

    fn serialize_tuple_struct(self, _: &'static str, length: usize) -> Result<Items, Invalid> {
        self.serialize_seq(Some(length))
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Items, Invalid> {
        Ok(Items { variant: Some(variant), items: Vec::new() })
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Entries, Invalid> {
        Ok(Entries { name: None, variant: None, entries: Vec::with_capacity(length.unwrap_or(0)) })
    }

    fn serialize_struct(self, name: &'static str, length: usize) -> Result<Entries, Invalid> {
        Ok(Entries { name: Some(name), variant: None, entries: Vec::with_capacity(length) })
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Entries, Invalid> {
        Ok(Entries { name: None, variant: Some(variant), entries: Vec::new() })
    }
}

fn in_variant(variant: Option<&'static str>, value: Value<'static>) -> Value<'static> {
    match variant {
        Some(variant) => Value::Branch(Name::new(variant), Box::new(value)),
        None => value,
    }
}

struct Items {
    variant: Option<&'static str>,
    items: Vec<Value<'static>>,
}

macro_rules! items {
    ($($name:ident: $method:ident),*) => {$(
        impl ser::$name for Items {
            type Ok = Value<'static>;
            type Error = Invalid;

            fn $method<T: Serialize + ?Sized>(&mut self, item: &T) -> Result<(), Invalid> {
                self.items.push(to_value(item)?);
                Ok(())
            }

            fn end(self) -> Built {
                Ok(in_variant(self.variant, Value::Array(self.items)))
            }
        }
    )*};
}

items!(SerializeSeq: serialize_element, SerializeTuple: serialize_element);
items!(SerializeTupleStruct: serialize_field, SerializeTupleVariant: serialize_field);

struct Entries {
    /// The name of a struct.
    name: Option<&'static str>,
    variant: Option<&'static str>,
    entries: Vec<(Value<'static>, Value<'static>)>,
}

impl ser::SerializeMap for Entries {
    type Ok = Value<'static>;
    type Error = Invalid;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Invalid> {
        self.entries.push((to_value(key)?, Value::Null));
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Invalid> {
        let entry = self.entries.last_mut().ok_or_else(|| Invalid::new("a value was written before its key"))?;
        entry.1 = to_value(value)?;
        Ok(())
    }

    fn end(self) -> Built {
        Ok(Value::Map(self.entries))
    }
}

macro_rules! fields {
    ($($name:ident),*) => {$(
        impl ser::$name for Entries {
            type Ok = Value<'static>;
            type Error = Invalid;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Invalid> {
                self.entries.push((Value::text(name), to_value(value).map_err(|error| error.within(name))?));
                Ok(())
            }

            fn end(self) -> Built {
                if let (Some(NUMBER_TOKEN), [(_, Value::String(digits))]) = (self.name, self.entries.as_slice()) {
                    return digits.parse().map(Value::Integer).or_else(|_| digits.parse().map(Value::Double)).map_err(Invalid::new);
                }
                let fields = Value::Struct(self.entries);
                Ok(match self.name {
                    Some(name) => Value::Named(Name::new(name), Box::new(fields)),
                    None => in_variant(self.variant, fields),
                })
            }
        }
    )*};
}

fields!(SerializeStruct, SerializeStructVariant);

//! [`Avro`]: Avro's binary encoding.

mod defaults;
mod read;
#[cfg(test)]
mod tests;
mod union;
mod write;

use ottla_schemas::SchemaType;
use ottla_schemas::avro::types::{Kind, Primitive, Type};
use ottla_schemas::avro::{Fault, Schema};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::schema::Parsed;
use crate::value::{Invalid, Name, Value, to_value};
use crate::{Decode, Encode, Error, Format};

/// How deeply values may contain each other. A union counts as a level.
const MAX_DEPTH: usize = 128;
/// The maximum number of values in a record.
const MAX_VALUES: usize = 4_000_000;

/// Avro's binary encoding.
///
/// | Avro | Rust |
/// |---|---|
/// | `null`, `boolean`, `string` | `()`, `bool`, `String` |
/// | `int`, `long`, `float`, `double` | any integer or floating-point type that holds the value exactly |
/// | `bytes`, `fixed` | `Vec<u8>`, `[u8; N]` |
/// | `record` | a struct |
/// | `enum` | an enum with unit variants named like the symbols, or `String` |
/// | `array`, `map` | `Vec`, or a map with string keys |
/// | a union with `null` | `Option` |
/// | other unions | an enum with variants such as `Long(i64)` or `Refund(Refund)`, or an untagged enum |
/// | `decimal`, `big-decimal` | `String` such as `"12.50"`, a type that serializes as one, or an exact number |
/// | `uuid` | `String` with hyphens, or a type that serializes as one; on `fixed`, also `[u8; 16]` |
/// | `duration` | `[u8; 12]` |
/// | `date`, `time-*`, `timestamp-*` | an integer in the schema's unit, or ISO 8601 (`String`, `chrono`, `jiff`) |
///
/// Reading matches fields by name, and ignores those that the struct lacks. A field that the record lacks must be an
/// `Option`, have `#[serde(default)]`, or have a default in the serde's schema. With such a schema, Avro's rules for
/// schema resolution apply, and times are converted to its units.
/// Writing fails on a field that the schema lacks, and uses the default of a field that the struct lacks.
/// Writing truncates a time to the unit of the schema.
/// Other values that do not fit are errors. The only rounding is Avro's promotion of a written `int` or `long` to a
/// `float` or `double` in the serde's schema. `#[serde(flatten)]` and untagged enums bypass the conversions of times,
/// UUIDs and bytes, and the check of floating-point numbers, when they are read.
///
/// In a union, a value selects its branch by name, or else by kind. Ambiguity is an error: the order of the branches
/// never decides. To resolve it, use an enum with a variant for each branch.
///
/// 1. A variant with data selects the branch of its name, in any case. Another value selects the record, enum or fixed
///    type that is named like its Rust type. The namespace is optional, but a full name such as
///    `#[serde(rename = "shop.Cancelled")]` is matched first.
/// 2. Otherwise, the branches of the value's kind are considered. For a struct, these are the records. For a map, they
///    are the `map` and the records, because serde presents a struct with `#[serde(flatten)]` as a map without a name.
///    For a unit variant, they are the enums, and the `null` or empty record of its name. An integer prefers `int` if
///    its Rust type fits one, and otherwise `long`.
/// 3. Only if the union has no branch of that kind are the others considered, such as `string` for a unit variant.
///
/// Exactly one of the considered branches must accept the value. Reading selects a variant by the same names, but an
/// `Option` takes `null` first. A struct reads any record that has its fields, so use an enum to tell records apart.
/// It must not be untagged: serde then ignores names, and takes the first variant whose fields match.
///
/// A record is limited to 128 levels of nesting and 4 million values and names, a decimal to 2,000 digits, and ISO 8601
/// to the years -9999 to 9999.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Avro;

impl<T> Format<T> for Avro {
    const TYPE: SchemaType = SchemaType::Avro;

    fn record_name(schema: Option<&Parsed>) -> Option<String> {
        let schema = schema?.avro()?;
        let Kind::Named(id) = schema.root().kind else { return None };
        Some(schema.named_type(id).name.to_string())
    }
}

impl<T: Serialize> Encode<T> for Avro {
    fn encode(schema: &Parsed, value: &T, _: bool, out: &mut Vec<u8>) -> Result<(), Error> {
        let schema = schema.avro().ok_or_else(|| Error::value(schema.mismatch(SchemaType::Avro)))?;
        to_value(value).and_then(|value| write::write(schema, &value, out)).map_err(Error::value)
    }
}

impl<T: DeserializeOwned> Decode<T> for Avro {
    fn decode(writer: &Parsed, reader: Option<&Parsed>, _: bool, data: &[u8]) -> Result<T, Error> {
        let writer = writer.avro().ok_or_else(|| Error::mismatch(writer.mismatch(SchemaType::Avro)))?;
        let classify = |error| match is_malformed(writer, data) {
            true => Error::malformed(error),
            false => Error::mismatch(error),
        };
        let read = || read::read(writer, reader.and_then(Parsed::avro), data).map_err(classify);
        // serde does not tell which variants have data. A nullable string that equals the name of a variant is first
        // read as that variant, and then as the content of the variant `String`.
        match T::deserialize(read()?) {
            Ok(value) => Ok(value),
            Err(error) => T::deserialize(read()?.with_branches()).map_err(|_| Error::mismatch(error)),
        }
    }
}

/// Whether the data does not begin with a value of its own schema. Other readers ignore bytes after the value.
fn is_malformed(writer: &Schema, mut data: &[u8]) -> bool {
    writer.root().kind != Kind::Primitive(Primitive::Bytes) && ottla_schemas::avro::decode(writer, &mut data).is_err()
}

/// Limits the work for one record. Values such as `null` take no bytes, so its length is no limit.
struct Budget {
    values: usize,
    depth: usize,
}

impl Budget {
    fn new(values: usize) -> Self {
        Self { values: values.min(MAX_VALUES), depth: 0 }
    }

    /// Counts a value, and `bytes` that do not come from the record.
    fn spend(&mut self, bytes: usize) -> Result<(), Invalid> {
        self.values = self.values.checked_sub(1 + bytes / 64).ok_or_else(|| Invalid::new(Fault::TooManyValues))?;
        Ok(())
    }

    /// Counts a value, whose parts are one level deeper until [`Self::leave`].
    fn enter(&mut self) -> Result<(), Invalid> {
        if self.depth == MAX_DEPTH {
            return Err(Invalid::new(Fault::TooDeep));
        }
        self.spend(0)?;
        self.depth += 1;
        Ok(())
    }

    fn leave<T>(&mut self, result: T) -> T {
        self.depth -= 1;
        result
    }
}

fn is_null(schema_type: &Type) -> bool {
    schema_type.kind == Kind::Primitive(Primitive::Null)
}

/// The name of a type without its namespace.
fn type_name<'a>(schema: &'a Schema, schema_type: &Type) -> &'a str {
    match &schema_type.kind {
        Kind::Primitive(primitive) => primitive.name(),
        Kind::Array(_) => "array",
        Kind::Map(_) => "map",
        Kind::Union(_) => "union",
        Kind::Named(id) => &schema.named_type(*id).name.name,
    }
}

/// The name of a type with its namespace.
fn full_name<'a>(schema: &'a Schema, schema_type: &Type) -> Name<'a> {
    let namespace =
        if let Kind::Named(id) = &schema_type.kind { schema.named_type(*id).name.namespace.as_str() } else { "" };
    Name { namespace, name: type_name(schema, schema_type) }
}

/// Whether a union offers more than one type beside `null`.
fn has_choice(branches: &[Type]) -> bool {
    branches.iter().filter(|branch| !is_null(branch)).nth(1).is_some()
}

/// Adds the name of the branch to the value of a union.
fn in_branch<'a>(schema: &'a Schema, branches: &[Type], branch: &Type, value: Value<'a>) -> Value<'a> {
    if is_null(branch) {
        return value;
    }
    let (name, value) = (full_name(schema, branch), Box::new(value));
    if has_choice(branches) { Value::Branch(name, value) } else { Value::Named(name, value) }
}

//! [`Protobuf`]: messages of `prost`.

use std::collections::BTreeSet;

use ottla_protocol::varint;
use ottla_schemas::protobuf::{self, Codec, read_message_indexes, write_message_indexes};
use ottla_schemas::{Schema, SchemaType};
use prost::Name;

use crate::schema::Parsed;
use crate::{Decode, Encode, Error, Format};

/// The maximum number of different fields and magnitudes of large integers in a record.
const MAX_PROBES: usize = 10_000;

/// Protobuf messages that implement [`prost::Name`]; `prost-build` generates that with `enable_type_names`.
///
/// The schema is the text of the `.proto` file that declares the message, which may be nested.
/// Reading fails on another message type, and on an integer that its field would truncate.
/// Writing fails on a field that is set, but that the schema lacks or declares with another encoding.
///
/// ```
/// use ottla_serde::{ProtobufSerde, SchemaRegistry};
///
/// #[derive(prost::Message)]
/// struct Order {
///     #[prost(int64, tag = "1")]
///     amount: i64,
/// }
///
/// impl prost::Name for Order {
///     const NAME: &'static str = "Order";
///     const PACKAGE: &'static str = "shop";
/// }
///
/// let registry = SchemaRegistry::new([("schema.registry.url", "http://localhost:8081")])?;
/// let orders = ProtobufSerde::<Order>::for_values(&registry)
///     .with_schema(r#"syntax = "proto3"; package shop; message Order { int64 amount = 1; }"#)?;
/// # Ok::<(), ottla_serde::Error>(())
/// ```
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Protobuf;

impl<T: Name> Format<T> for Protobuf {
    const TYPE: SchemaType = SchemaType::Protobuf;

    fn record_name(_: Option<&Parsed>) -> Option<String> {
        Some(T::full_name())
    }
}

impl<T: Name> Encode<T> for Protobuf {
    fn encode(schema: &Parsed, value: &T, _: bool, out: &mut Vec<u8>) -> Result<(), Error> {
        let (file, messages) = parts(schema).ok_or_else(|| Error::value(schema.mismatch(SchemaType::Protobuf)))?;
        let name = T::full_name();
        let indexes = file.message_indexes(&name).filter(|indexes| file.message_name(indexes).as_ref() == Some(&name));
        let indexes = indexes.ok_or_else(|| Error::config(format!("the schema has no message {name}")))?;
        out.extend(write_message_indexes(&indexes));
        let start = out.len();
        value.encode(&mut *out).map_err(Error::value)?;
        messages.walk(&name, &out[start..], true, &mut |_, _| {}).map_err(Error::value)
    }
}

impl<T: Name + Default> Decode<T> for Protobuf {
    fn decode(writer: &Parsed, _: Option<&Parsed>, _: bool, mut data: &[u8]) -> Result<T, Error> {
        let (file, messages) = parts(writer).ok_or_else(|| Error::mismatch(writer.mismatch(SchemaType::Protobuf)))?;
        let name = read_message_indexes(&mut data).and_then(|indexes| file.message_name(&indexes));
        let name = name.ok_or_else(|| Error::malformed("the message indexes do not match the schema"))?;
        if name != T::full_name() {
            return Err(Error::mismatch(format!(
                "the message has the type {name}, but {} is expected",
                T::full_name()
            )));
        }
        check_integers::<T>(messages, &name, data)?;
        T::decode(data).map_err(Error::mismatch)
    }
}

fn parts(parsed: &Parsed) -> Option<(&protobuf::Schema, &Codec)> {
    let Schema::Protobuf(file) = &parsed.schema else { return None };
    Some((file, parsed.messages.as_ref()?))
}

/// `prost` truncates an integer that is too large for its field, and does not describe the fields of a type.
/// Each large integer is therefore tried in a message of its own, once per field and magnitude.
fn check_integers<T: Name + Default>(messages: &Codec, name: &str, data: &[u8]) -> Result<(), Error> {
    let (mut tried, mut failure) = (BTreeSet::new(), None);
    let mut check = |path: &[u32], number: u64| {
        if i32::try_from(number).is_ok()
            || failure.is_some()
            || !tried.insert((path.to_vec(), number.leading_zeros(), number.leading_ones()))
        {
            return;
        }
        if tried.len() > MAX_PROBES {
            failure = Some(Error::mismatch("the message has large integers in too many different fields"));
        } else if truncates::<T>(messages, name, path, number) {
            failure = Some(Error::mismatch(format!("the integer in the field {path:?} does not fit its Rust type")));
        }
    };
    messages.walk(name, data, false, &mut check).map_err(Error::malformed)?;
    failure.map_or(Ok(()), Err)
}

fn truncates<T: Name + Default>(messages: &Codec, name: &str, path: &[u32], number: u64) -> bool {
    // An odd number is not truncated to zero, which would be left out like an unknown field.
    let number = number | 1;
    let mut probe = Vec::new();
    varint::write_unsigned(&mut probe, number);
    for (depth, field) in path.iter().rev().enumerate() {
        let mut outer = Vec::new();
        varint::write_unsigned(&mut outer, (u64::from(*field) << 3) | if depth == 0 { 0 } else { 2 });
        if depth > 0 {
            varint::write_unsigned(&mut outer, probe.len() as u64);
        }
        outer.append(&mut probe);
        probe = outer;
    }
    let Ok(message) = T::decode(&probe[..]) else { return false };
    let mut has_changed = false;
    let mut compare = |found: &[u32], kept: u64| has_changed |= found == path && kept != number;
    messages.walk(name, &message.encode_to_vec(), false, &mut compare).is_err() || has_changed
}

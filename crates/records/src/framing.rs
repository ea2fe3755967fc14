//! Reads and writes the schema id of a record: before the data, or in a header. The forms are in
//! [`ottla_protocol::schema_id`].

pub(crate) use ottla_connect_api::framing::{
    Located, SchemaKey, is_avro_value, schema_of, verified_schema, verified_schema_of,
};
pub use ottla_protocol::schema_id::{SchemaId, Side};

/// The bytes with the id before the data.
pub(crate) fn join(id: i32, data: &[u8]) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], data].concat()
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::*;

    type Header<'r> = (&'r [u8], Option<&'r [u8]>);

    #[test]
    fn a_schema_is_named_before_the_data_or_in_a_header() {
        let guid: Vec<u8> = [&[1][..], &[0xab; 16]].concat();
        let with_indexes = [&guid[..], &[2, 4]].concat();
        let value = |bytes| schema_of(Side::Value, bytes, std::iter::empty());
        let framed = join(7, b"data");
        assert_eq!(value(&framed), Some((SchemaId::Id(7), Cow::Borrowed(&b"data"[..]))));
        assert_eq!(value(&guid), Some((SchemaId::Guid([0xab; 16]), Cow::Borrowed(&b""[..]))));
        assert_eq!((value(b"\0\0\0"), value(b"{}"), value(b"")), (None, None, None));
        let headers: [Header<'_>; 2] =
            [(b"__key_schema_id", Some(&framed)), (b"__value_schema_id", Some(&with_indexes))];
        let (id, data) = schema_of(Side::Value, b"data", headers.into_iter()).unwrap();
        assert_eq!((id.to_string().as_str(), &*data), ("abababab-abab-abab-abab-abababababab", &b"\x02\x04data"[..]));
    }
}

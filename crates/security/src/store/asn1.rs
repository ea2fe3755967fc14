//! Decodes the ASN.1 structures of keystores.

use der::{Any, DecodeOwned, Encode as _, Length};
use x509_parser::asn1_rs::{self, FromBer as _};

use super::encryption::Refusal;

const MAX_DEPTH: usize = 32;

impl From<der::Error> for Refusal {
    fn from(_: der::Error) -> Self {
        Self::Malformed
    }
}

/// Decodes the first element. PKCS #12 allows the padded lengths of BER, which the `der` crate rejects.
pub(super) fn decode<T: DecodeOwned<Error = der::Error>>(mut bytes: &[u8]) -> Result<T, Refusal> {
    Ok(T::from_der(&with_minimal_lengths(&mut bytes, MAX_DEPTH).ok_or(Refusal::Malformed)?)?)
}

/// Decodes a field whose type depends on an object identifier.
pub(super) fn field<T: DecodeOwned<Error = der::Error>>(value: Option<&Any>) -> Result<T, Refusal> {
    Ok(T::from_der(&value.ok_or(Refusal::Malformed)?.to_der()?)?)
}

fn with_minimal_lengths(bytes: &mut &[u8], depth: usize) -> Option<Vec<u8>> {
    let tag = *bytes.first()?;
    let (rest, element) = asn1_rs::Any::from_ber(bytes).ok()?;
    let (mut unread, mut content) = (element.data, Vec::new());
    while element.header.is_constructed() && !unread.is_empty() {
        content.extend(with_minimal_lengths(&mut unread, depth.checked_sub(1)?)?);
    }
    content.extend(unread);
    *bytes = rest;
    Some([vec![tag], Length::try_from(content.len()).ok()?.to_der().ok()?, content].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padded_lengths_and_trailing_bytes_are_accepted_but_deep_nesting_is_not() {
        assert_eq!(decode::<Vec<u32>>(&[0x30, 0x82, 0, 4, 2, 0x81, 1, 5, b'\n']), Ok(vec![5]));
        let nested = (0..40).fold(Vec::new(), |inner, _| [vec![0x30, inner.len() as u8], inner].concat());
        assert_eq!(decode::<Any>(&nested), Err(Refusal::Malformed));
    }
}

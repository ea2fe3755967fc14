//! X.509 certificates: host names, and distinguished names in Java's format. `x509-parser` decodes them.

use std::net::IpAddr;
use std::ops::Deref;
use std::sync::OnceLock;

use x509_parser::asn1_rs::{Any, FromBer as _, FromDer as _, Tag, ToDer as _};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::OID_X509_EXT_SUBJECT_ALT_NAME;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use crate::log_text::printable;

/// The value of a certificate's extension, by its variant of `ParsedExtension`.
macro_rules! extension {
    ($certificate:expr, $variant:ident) => {
        $certificate.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            x509_parser::extensions::ParsedExtension::$variant(value) => Some(value),
            _ => None,
        })
    };
}
pub(crate) use extension;

/// The result of [`canonical`].
pub(crate) type CanonicalName = Vec<Vec<String>>;

/// A decoded certificate. Its names are formatted at most once, because a peer chooses their size.
#[derive(Debug, Clone)]
pub(crate) struct Certificate<'a> {
    decoded: X509Certificate<'a>,
    label: OnceLock<String>,
    canonical_subject: OnceLock<CanonicalName>,
    canonical_issuer: OnceLock<CanonicalName>,
}

impl<'a> Deref for Certificate<'a> {
    type Target = X509Certificate<'a>;

    fn deref(&self) -> &Self::Target {
        &self.decoded
    }
}

impl<'a> Certificate<'a> {
    /// Returns `None` if the certificate is malformed.
    pub(crate) fn parse(encoded: &'a [u8]) -> Option<Self> {
        let (_, decoded) = X509Certificate::from_der(encoded).ok()?;
        (is_complete(&decoded.subject) && is_complete(&decoded.issuer)).then(|| Self {
            decoded,
            label: OnceLock::new(),
            canonical_subject: OnceLock::new(),
            canonical_issuer: OnceLock::new(),
        })
    }

    /// The subject, for messages.
    pub(crate) fn label(&self) -> String {
        self.label.get_or_init(|| printable(&distinguished_name(&self.subject))).clone()
    }

    pub(crate) fn canonical_subject(&self) -> &CanonicalName {
        self.canonical_subject.get_or_init(|| canonical(&self.subject))
    }

    pub(crate) fn canonical_issuer(&self) -> &CanonicalName {
        self.canonical_issuer.get_or_init(|| canonical(&self.issuer))
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        self.canonical_subject() == self.canonical_issuer()
    }

    pub(crate) fn alternative_names(&self) -> &[GeneralName<'a>] {
        extension!(self, SubjectAlternativeName).map_or(&[], |names| &names.general_names)
    }

    /// The subject alternative names as tag and content.
    pub(crate) fn encoded_alternative_names(&self) -> impl Iterator<Item = (u8, Vec<u8>)> {
        let extension = self.get_extension_unique(&OID_X509_EXT_SUBJECT_ALT_NAME).ok().flatten();
        let names = fields(extension.map_or(&[], |extension| extension.value));
        names.filter_map(|name| Some((u8::try_from(name.tag().0).ok()?, name.data.to_vec())))
    }

    /// The most specific common name of the subject.
    pub(crate) fn common_name(&self) -> Option<String> {
        text(self.subject.iter_common_name().last()?.attr_value())
    }

    /// The content of the signature's AlgorithmIdentifier, by which rustls identifies algorithms.
    pub(crate) fn signature_algorithm_id(&self) -> &[u8] {
        fields(self.as_raw()).nth(1).map_or(&[], |field| field.data)
    }

    /// The content of the public key's AlgorithmIdentifier.
    pub(crate) fn key_algorithm_id(&self) -> &[u8] {
        fields(self.subject_pki.raw).next().map_or(&[], |field| field.data)
    }

    /// Whether the certificate belongs to a host: by its alternative names, or by its common name if it has no DNS name
    /// among them. Java's clients do the same for `ssl.endpoint.identification.algorithm=https`.
    pub(crate) fn is_for_host(&self, host: &str) -> bool {
        const DNS: u8 = 2;
        let names = self.alternative_names();
        if let Some(address) = octets(host) {
            return names.contains(&GeneralName::IPAddress(&address));
        }
        if !self.encoded_alternative_names().any(|(tag, _)| tag == DNS) {
            return self.common_name().is_some_and(|name| matches_host(&name, host));
        }
        names.iter().any(|name| matches!(name, GeneralName::DNSName(name) if matches_host(name, host)))
    }
}

/// The fields of an encoded SEQUENCE, up to the first malformed one.
pub(crate) fn fields(sequence: &[u8]) -> impl Iterator<Item = Any<'_>> {
    let mut rest = Any::from_der(sequence).map_or(&[][..], |(_, sequence)| sequence.data);
    std::iter::from_fn(move || {
        let (after, field) = Any::from_ber(rest).ok()?;
        rest = after;
        Some(field)
    })
}

/// Splits the content of a SEQUENCE or SET. Returns `None` if any bytes are left over.
pub(crate) fn elements(mut content: &[u8]) -> Option<Vec<Any<'_>>> {
    let mut all = Vec::new();
    while !content.is_empty() {
        let (rest, element) = Any::from_der(content).ok()?;
        all.push(element);
        content = rest;
    }
    Some(all)
}

/// Whether every byte of a name was decoded. The parser stops at a malformed element without an error.
pub(crate) fn is_complete(name: &X509Name<'_>) -> bool {
    fn exactly<'a>(len: usize, parent: &Any<'a>) -> Option<Vec<Any<'a>>> {
        elements(parent.data).filter(|all| all.len() == len)
    }
    let sets = Any::from_der(name.as_raw()).ok().and_then(|(_, sequence)| exactly(name.iter().count(), &sequence));
    let Some(sets) = sets else { return false };
    sets.iter().zip(name.iter()).all(|(set, part)| {
        exactly(part.iter().count(), set).is_some_and(|pairs| pairs.iter().all(|pair| exactly(2, pair).is_some()))
    })
}

/// The bytes of an IP address; `None` for any other text.
pub(crate) fn octets(host: &str) -> Option<Vec<u8>> {
    Some(match host.parse().ok()? {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    })
}

/// Whether a name of a certificate stands for a host. `*` may be the first label, and stands for one label.
fn matches_host(name: &str, host: &str) -> bool {
    let host = host.trim_end_matches('.');
    match name.strip_prefix("*.") {
        Some(domain) if domain.contains('.') => {
            host.split_once('.').is_some_and(|(label, rest)| !label.is_empty() && rest.eq_ignore_ascii_case(domain))
        }
        _ => name.eq_ignore_ascii_case(host),
    }
}

/// Decodes the string types of a name.
fn text(value: &Any<'_>) -> Option<String> {
    match value.tag() {
        Tag::Utf8String => String::from_utf8(value.data.to_vec()).ok(),
        Tag::PrintableString | Tag::T61String | Tag::Ia5String | Tag::GeneralString => {
            Some(value.data.iter().copied().map(char::from).collect())
        }
        Tag::BmpString => {
            let (units, []) = value.data.as_chunks() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes)).collect::<Result<_, _>>().ok()
        }
        _ => None,
    }
}

/// The keywords of RFC 2253. Java writes other types as numbers, with the encoded value in hexadecimal digits.
const KEYWORDS: [(&[u8], &str); 9] = [
    (&[0x55, 4, 3], "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
];

/// A distinguished name as `X500Principal.getName` of Java writes it: RFC 2253, the last element first.
pub(crate) fn distinguished_name(name: &X509Name<'_>) -> String {
    let mut parts: Vec<_> = name.iter().map(|part| part.iter().map(written).collect::<Vec<_>>().join("+")).collect();
    parts.reverse();
    parts.join(",")
}

/// The elements of a distinguished name in a form for comparisons, which ignore case and extra spaces.
pub(crate) fn canonical(name: &X509Name<'_>) -> CanonicalName {
    let attribute = |attribute: &AttributeTypeAndValue<'_>| {
        let value = attribute.attr_value();
        let text = text(value).filter(|_| matches!(value.tag(), Tag::Utf8String | Tag::PrintableString));
        let Some(text) = text else { return format!("{}#{}", attribute.attr_type(), hexadecimal(value)) };
        let words: Vec<_> = text.split(' ').filter(|word| !word.is_empty()).collect();
        format!("{}={}", attribute.attr_type(), words.join(" ").to_uppercase().to_lowercase())
    };
    let mut parts: Vec<Vec<_>> = name.iter().map(|part| part.iter().map(attribute).collect()).collect();
    parts.iter_mut().for_each(|part| part.sort());
    parts
}

fn written(attribute: &AttributeTypeAndValue<'_>) -> String {
    let (oid, value) = (attribute.attr_type(), attribute.attr_value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid.as_bytes()).map(|(_, keyword)| *keyword);
    // Java 17.0.15 reads every string type as UTF-8, which gives different subjects the same principal.
    match (keyword, text(value)) {
        (Some(keyword), Some(text)) => format!("{keyword}={}", escaped(&text)),
        (keyword, _) => {
            format!("{}=#{}", keyword.map_or_else(|| oid.to_id_string(), str::to_owned), hexadecimal(value))
        }
    }
}

fn hexadecimal(value: &Any<'_>) -> String {
    value.to_der_vec().unwrap_or_default().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn escaped(text: &str) -> String {
    const PADDING: [char; 2] = [' ', '\r'];
    let inner = text.len() - text.trim_start_matches(PADDING).len()..text.trim_end_matches(PADDING).len();
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            '\0' => out.push_str("\\00"),
            _ if ",=+<>#;\"\\".contains(c) || !inner.contains(&at) => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
    }

    /// Names that Java encoded, and what it writes for them.
    #[test]
    fn distinguished_names_are_written_as_java_writes_them() {
        let all = bytes(
            "3081cf3112301006035504030c09c3a93c3e2b3b5c272a310a30080603550405130135310e300c060355040c13057469746c6531\
             0a300806035504091301733111300f060a0992268993f22c6401191601643111300f060a0992268993f22c640101130175311430\
             1206092a864886f70d01090116056140622e63310b3009060355040613025553310a30080603550408130171310b300906035504\
             070c02233131133011060355040a130a41636d652c20496e632e310c300a060355040b1303783d79310c300a0603550403130361\
             2062",
        );
        let name = distinguished_name(&X509Name::from_der(&all).unwrap().1);
        let expected = r"CN=a b,OU=x\=y,O=Acme\, Inc.,L=\#1,ST=q,C=US,1.2.840.113549.1.9.1=#16056140622e63,UID=u,DC=d,STREET=s,2.5.4.12=#13057469746c65,2.5.4.5=#130135,CN=é\<\>\+\;\\'*";
        assert_eq!(name, expected);
        let joined = bytes("3022310a3008060355040a1301633114300806035504031301613008060355040b130162");
        assert_eq!(distinguished_name(&X509Name::from_der(&joined).unwrap().1), "CN=a+OU=b,O=c");
    }

    #[test]
    fn a_star_stands_for_one_label() {
        assert!(matches_host("*.example.com", "a.example.com") && matches_host("Broker-1", "broker-1"));
        for (name, host) in [("*.example.com", "a.b.example.com"), ("*.example.com", "example.com"), ("*.com", "a.com")]
        {
            assert!(!matches_host(name, host), "{name} {host}");
        }
    }
}

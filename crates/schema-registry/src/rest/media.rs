//! Content types, request ids, and requests that web pages send.

use std::borrow::Cow;

use ottla_http::{Method, Request, accepted_types, header, header_text};

use crate::fault::Fault;

/// The content type of responses, unless the client wants another.
pub(super) const CURRENT: &str = "application/vnd.schemaregistry.v1+json";
const UNVERSIONED: &str = "application/vnd.schemaregistry+json";
const JSON: &str = "application/json";

/// The types of a response, the preferred first.
const OFFERED: [(&str, f32); 3] = [(CURRENT, 1.0), (UNVERSIONED, 0.9), (JSON, 0.5)];
/// The types of a request.
const TAKEN: [&str; 4] = [CURRENT, UNVERSIONED, JSON, "application/octet-stream"];

/// Refuses a body of another type.
pub(super) fn check_content_type<B>(request: &Request<B>) -> Result<(), Fault> {
    let has_body = matches!(*request.method(), Method::POST | Method::PUT);
    let content_type = header_text(request, header::CONTENT_TYPE).filter(|_| has_body);
    let bare = content_type.and_then(|content_type| content_type.split(';').next()).map(str::trim);
    match bare {
        Some(bare) if !TAKEN.iter().any(|taken| taken.eq_ignore_ascii_case(bare)) => {
            Err(Fault::new(415, "HTTP 415 Unsupported Media Type"))
        }
        _ => Ok(()),
    }
}

/// JSON in UTF-8. A body in UTF-16 begins with a byte order mark.
pub(super) fn decoded(body: &[u8]) -> Cow<'_, [u8]> {
    let (bytes, read): (_, fn([u8; 2]) -> u16) = match body {
        [0xef, 0xbb, 0xbf, rest @ ..] => return Cow::Borrowed(rest),
        [0xff, 0xfe, rest @ ..] => (rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => (rest, u16::from_be_bytes),
        _ => return Cow::Borrowed(body),
    };
    let units = bytes.as_chunks().0.iter().copied().map(read);
    Cow::Owned(char::decode_utf16(units).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect::<String>().into())
}

/// The type of the response that the client wants most; `None` if it accepts none.
pub(super) fn negotiate<B>(request: &Request<B>) -> Option<&'static str> {
    let fits = |range: &str, offered: &str| {
        matches!(range, "*" | "*/*" | "application/*")
            || range == offered
            || (range.starts_with("*/") && offered == CURRENT)
    };
    let mut best = None;
    for (range, quality) in accepted_types(request) {
        for (offered, preference) in OFFERED.iter().filter(|(offered, _)| fits(&range, offered)) {
            let score = quality * preference;
            if best.is_none_or(|(known, _)| score > known) {
                best = Some((score, *offered));
            }
        }
    }
    best.map(|(_, offered)| offered)
}

/// The id that the client gave to its request.
pub(super) fn request_id<B>(request: &Request<B>) -> Option<String> {
    let mut ids = request.headers().get_all("x-request-id").iter();
    let id = ids.next()?.to_str().ok()?.trim();
    (ids.next().is_none() && !id.is_empty()).then(|| id.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_type_of_the_response_is_the_clients_choice() {
        for (accept, chosen) in [
            ("*/*", Some(CURRENT)),
            ("application/json", Some(JSON)),
            ("application/json, application/vnd.schemaregistry+json", Some(UNVERSIONED)),
            (
                "application/vnd.schemaregistry.v1+json, application/vnd.schemaregistry+json, application/json",
                Some(CURRENT),
            ),
            ("application/vnd.schemaregistry.v1+json;q=0.1, application/json", Some(JSON)),
            ("text/html, */*;q=0.8", Some(CURRENT)),
            ("text/*", None),
            ("application/vnd.schemaregistry.v2+json", None),
        ] {
            let request = Request::builder().header(header::ACCEPT, accept).body(()).unwrap();
            assert_eq!(negotiate(&request), chosen, "{accept}");
        }
    }

    #[test]
    fn a_body_may_have_a_byte_order_mark() {
        let utf_16 = |order: fn(u16) -> [u8; 2]| "\u{feff}{\"é\"}".encode_utf16().flat_map(order).collect::<Vec<u8>>();
        for body in [utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes), "\u{feff}{\"é\"}".into(), "{\"é\"}".into()] {
            assert_eq!(&*decoded(&body), "{\"é\"}".as_bytes());
        }
    }
}

//! What MQTT 5 adds for a publisher: the limits in CONNACK, and reason codes.

use bytes::{Buf as _, Bytes};
use ottla_connect_api::DataError;

use crate::database::server_error;

/// Reason codes from this one on are errors.
pub(super) const FIRST_ERROR: u8 = 0x80;
pub(super) const UNSUPPORTED_VERSION: u8 = 0x84;

/// The properties of CONNACK that a publisher must obey.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Limits {
    /// The most unacknowledged messages.
    pub(super) receive_maximum: Option<u16>,
    pub(super) keepalive_seconds: Option<u16>,
    /// The broker closes the connection after a larger packet.
    pub(super) maximum_packet_size: Option<u32>,
}

impl Limits {
    /// Reads the properties of CONNACK. `None` if they are malformed.
    pub(super) fn read(mut rest: Bytes) -> Option<Self> {
        // The properties end with the packet, so their length is not needed.
        while rest.try_get_u8().is_ok_and(|byte| byte >= 0x80) {}
        let mut limits = Self::default();
        while let Ok(id) = rest.try_get_u8() {
            match id {
                0x13 => limits.keepalive_seconds = Some(rest.try_get_u16().ok()?).filter(|seconds| *seconds > 0),
                0x21 => limits.receive_maximum = Some(rest.try_get_u16().ok().filter(|maximum| *maximum > 0)?),
                0x24 | 0x25 | 0x28..=0x2A => _ = rest.try_get_u8().ok()?,
                0x22 => _ = rest.try_get_u16().ok()?,
                0x27 => limits.maximum_packet_size = Some(rest.try_get_u32().ok().filter(|size| *size > 0)?),
                0x11 => _ = rest.try_get_u32().ok()?,
                0x12 | 0x15 | 0x16 | 0x1A | 0x1C | 0x1F => skip_string(&mut rest)?,
                0x26 => skip_string(&mut rest).and_then(|()| skip_string(&mut rest))?,
                _ => return None,
            }
        }
        Some(limits)
    }
}

fn skip_string(bytes: &mut Bytes) -> Option<()> {
    let length = usize::from(bytes.try_get_u16().ok()?);
    (length <= bytes.len()).then(|| bytes.advance(length))
}

/// The error for a reason code. `action` is what the broker did.
pub(super) fn error(action: &str, code: u8) -> DataError {
    let (reason, is_retriable) = match code {
        0x87 => ("not authorized", false),
        0x88 | 0x89 | 0x8B => ("server unavailable", true),
        0x8A => ("banned", false),
        0x8E => ("another client has the same ID", true),
        0x90 => ("invalid topic name", false),
        0x95 => ("packet too large", false),
        0x96 | 0x97 | 0x9F => ("quota exceeded", true),
        0x99 => ("invalid payload format", false),
        0x9A => ("retained messages are not supported", false),
        0x9B => ("the QoS is not supported", false),
        _ => ("error", true),
    };
    server_error(is_retriable, format!("the broker {action}: {reason} (reason code {code:#04x})"))
}

/// The error for the reason code with which the broker has rejected one message.
pub(super) fn rejection(topic: &str, code: u8) -> DataError {
    let error = error(&format!("rejected a message for topic {topic}"), code);
    // Other codes concern the client or the topic.
    if matches!(code, 0x95 | 0x99) { DataError::invalid_record(error) } else { error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_found_among_other_properties() {
        let read = |bytes: &'static [u8]| Limits::read(Bytes::from_static(bytes));
        let limits = read(b"\x0F\x26\0\x01a\0\x01b\x21\0\x14\x24\x01\x13\0\x0A");
        assert_eq!(
            limits,
            Some(Limits { receive_maximum: Some(20), keepalive_seconds: Some(10), maximum_packet_size: None })
        );
        for malformed in [&b"\x03\x21\0\0"[..], b"\x03\x1F\0\x09", b"\x01\x7F"] {
            assert_eq!(read(malformed), None);
        }
    }

    #[test]
    fn only_the_size_or_the_format_of_a_message_rejects_its_record() {
        use ottla_connect_api::ErrorClass::{InvalidRecord, NeedsOperator, Retriable};
        for (codes, class) in [([0x95, 0x99], InvalidRecord), ([0x87, 0x90], NeedsOperator), ([0x80, 0x97], Retriable)]
        {
            assert_eq!(codes.map(|code| rejection("t", code).class), [class; 2]);
            assert!(codes.iter().all(|code| !error("closed the connection", *code).is_invalid_record()));
        }
    }
}

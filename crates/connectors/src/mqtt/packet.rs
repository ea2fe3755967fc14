//! The packets of MQTT 3.1.1 that a client sends and gets, and those of MQTT 5 for a publisher.
//!
//! ```text
//!   packet    type and flags (1 byte), length (1 to 4 bytes), body
//!   QoS 1     PUBLISH ──> PUBACK
//!   QoS 2     PUBLISH ──> PUBREC ──> PUBREL ──> PUBCOMP
//! ```

use std::io::{self, ErrorKind};

use bytes::{Buf as _, Bytes, BytesMut};

use super::v5::{FIRST_ERROR, Limits};

/// The longest body.
pub(super) const MAX_BODY: usize = (1 << 28) - 1;
/// The longest text, such as a topic.
pub(super) const MAX_TEXT: usize = u16::MAX as usize;
const PROTOCOL: &[u8] = b"\0\x04MQTT";

const CONNECT: u8 = 0x10;
const PUBLISH: u8 = 0x30;
const PUBACK: u8 = 0x40;
const PUBREC: u8 = 0x50;
/// With the flag that the protocol wants.
const PUBREL: u8 = 0x62;
const PUBCOMP: u8 = 0x70;
const SUBSCRIBE: u8 = 0x82;
/// Asks for a sign of life.
pub(super) const PINGREQ: &[u8] = &[0xC0, 0];
/// The client leaves.
pub(super) const DISCONNECT: &[u8] = &[0xE0, 0];

/// The protocol version of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    V311 = 4,
    V5 = 5,
}

impl Version {
    /// An empty list of properties.
    fn properties(self) -> &'static [u8] {
        if self == Self::V5 { &[0] } else { &[] }
    }
}

/// A message on its way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) topic: String,
    pub(super) payload: Bytes,
    /// 0 to 2.
    pub(super) qos: u8,
    pub(super) is_retained: bool,
    pub(super) is_duplicate: bool,
    /// Names the message in acknowledgments; 0 with QoS 0.
    pub(super) id: u16,
}

/// What a broker sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Packet {
    /// The answer to a login, and whether the broker remembers the client.
    Connected {
        code: u8,
        has_session: bool,
        /// `None` in MQTT 3.1.1.
        limits: Option<Limits>,
    },
    Publish(Message),
    /// PUBACK: the broker has a message of QoS 1.
    Acknowledged(u16),
    /// PUBREC: the broker has a message of QoS 2.
    Received(u16),
    /// PUBREL: the broker forgets the id of a message of QoS 2.
    Released(u16),
    /// PUBCOMP: a message of QoS 2 is done.
    Completed(u16),
    /// The QoS of each subscription, or 128 if it is refused.
    Subscribed(Vec<u8>),
    Pong,
    /// PUBACK or PUBREC with an error code: the broker has discarded the message.
    Rejected {
        id: u16,
        code: u8,
    },
    /// DISCONNECT, with its reason code.
    Disconnected(u8),
}

/// The login of a client.
#[derive(Debug)]
pub(super) struct Login<'l> {
    pub(super) version: Version,
    pub(super) client_id: &'l str,
    /// Whether the broker forgets the client when it leaves.
    pub(super) is_clean: bool,
    pub(super) keepalive_seconds: u16,
    pub(super) user: Option<&'l str>,
    pub(super) password: Option<&'l str>,
}

/// Appends a packet of a type with a body.
fn packet(out: &mut Vec<u8>, kind: u8, body: &[&[u8]]) {
    out.push(kind);
    let mut length: usize = body.iter().map(|part| part.len()).sum();
    loop {
        let low = (length & 0x7F) as u8;
        length >>= 7;
        out.push(if length > 0 { low | 0x80 } else { low });
        if length == 0 {
            break;
        }
    }
    body.iter().for_each(|part| out.extend_from_slice(part));
}

/// A text with its length before it. Longer ones than [`MAX_TEXT`] are cut.
fn text(out: &mut Vec<u8>, text: &str) {
    let bytes = text.as_bytes().get(..MAX_TEXT).unwrap_or(text.as_bytes());
    out.extend_from_slice(&(bytes.len() as u16).to_be_bytes());
    out.extend_from_slice(bytes);
}

/// Appends a login.
pub(super) fn connect(out: &mut Vec<u8>, login: &Login<'_>) {
    let flag = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
    let flags = flag(login.is_clean, 2) | flag(login.password.is_some(), 0x40) | flag(login.user.is_some(), 0x80);
    let mut body =
        [PROTOCOL, &[login.version as u8, flags], &login.keepalive_seconds.to_be_bytes(), login.version.properties()]
            .concat();
    text(&mut body, login.client_id);
    [login.user, login.password].into_iter().flatten().for_each(|part| text(&mut body, part));
    packet(out, CONNECT, &[&body]);
}

/// Appends a message.
pub(super) fn publish(out: &mut Vec<u8>, message: &Message, version: Version) {
    let flags = u8::from(message.is_duplicate) << 3 | message.qos << 1 | u8::from(message.is_retained);
    let mut head = Vec::new();
    text(&mut head, &message.topic);
    if message.qos > 0 {
        head.extend_from_slice(&message.id.to_be_bytes());
    }
    packet(out, PUBLISH | flags, &[&head, version.properties(), &message.payload]);
}

/// Appends the acknowledgment of a message: PUBACK, or PUBREC for one of QoS 2.
pub(super) fn acknowledge(out: &mut Vec<u8>, qos: u8, id: u16) {
    packet(out, if qos == 2 { PUBREC } else { PUBACK }, &[&id.to_be_bytes()]);
}

/// Appends PUBREL, after the broker has a message of QoS 2.
pub(super) fn release(out: &mut Vec<u8>, id: u16) {
    packet(out, PUBREL, &[&id.to_be_bytes()]);
}

/// Appends PUBCOMP, the answer to PUBREL.
pub(super) fn complete(out: &mut Vec<u8>, id: u16) {
    packet(out, PUBCOMP, &[&id.to_be_bytes()]);
}

/// Appends subscriptions to all topics that fit the filters.
pub(super) fn subscribe(out: &mut Vec<u8>, id: u16, filters: &[String], qos: u8) {
    let mut body = id.to_be_bytes().to_vec();
    for filter in filters {
        text(&mut body, filter);
        body.push(qos);
    }
    packet(out, SUBSCRIBE, &[&body]);
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("the broker sent an invalid MQTT packet: {what}"))
}

/// Takes a whole packet off the front of what has arrived.
pub(super) fn take(bytes: &mut BytesMut) -> io::Result<Option<Packet>> {
    let Some(kind) = bytes.first().copied() else { return Ok(None) };
    let (mut length, mut head) = (0_usize, 1);
    loop {
        let Some(byte) = bytes.get(head).copied() else { return Ok(None) };
        length |= usize::from(byte & 0x7F) << (7 * (head - 1));
        head += 1;
        if byte & 0x80 == 0 {
            break;
        }
        if head > 4 {
            return Err(malformed("its length field is too long"));
        }
    }
    if bytes.len() < head + length {
        return Ok(None);
    }
    let mut body = bytes.split_to(head + length).freeze();
    body.advance(head);
    read(kind, body).map(Some)
}

fn number(body: &mut Bytes) -> io::Result<u16> {
    body.try_get_u16().map_err(|_| malformed("it is too short"))
}

fn read(kind: u8, mut body: Bytes) -> io::Result<Packet> {
    Ok(match kind & 0xF0 {
        0x20 => {
            let [flags, code] = number(&mut body)?.to_be_bytes();
            let limits = (!body.is_empty())
                .then(|| Limits::read(body).ok_or_else(|| malformed("its properties are invalid")))
                .transpose()?;
            Packet::Connected { code, has_session: flags & 1 == 1, limits }
        }
        PUBLISH => {
            let length = usize::from(number(&mut body)?);
            if body.len() < length {
                return Err(malformed("its topic is truncated"));
            }
            let topic = String::from_utf8_lossy(&body.split_to(length)).into_owned();
            let qos = kind >> 1 & 3;
            let id = match qos {
                0 => 0,
                3 => return Err(malformed("its QoS is 3")),
                _ => number(&mut body)?,
            };
            let (is_retained, is_duplicate) = (kind & 1 == 1, kind & 8 == 8);
            Packet::Publish(Message { topic, payload: body, qos, is_retained, is_duplicate, id })
        }
        PUBACK | PUBREC if body.get(2).is_some_and(|code| *code >= FIRST_ERROR) => {
            Packet::Rejected { id: number(&mut body)?, code: body.get_u8() }
        }
        PUBACK => Packet::Acknowledged(number(&mut body)?),
        PUBREC => Packet::Received(number(&mut body)?),
        0x60 => Packet::Released(number(&mut body)?),
        PUBCOMP => Packet::Completed(number(&mut body)?),
        0x90 => {
            number(&mut body)?;
            Packet::Subscribed(body.to_vec())
        }
        0xD0 => Packet::Pong,
        0xE0 => Packet::Disconnected(body.first().copied().unwrap_or_default()),
        _ => return Err(malformed("its type is not valid for a client to receive")),
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::edited::{cases, edited, in_time};

    /// All packets in bytes that arrive in pieces of this size.
    fn read_all(bytes: &[u8], piece: usize) -> io::Result<Vec<Packet>> {
        let (mut arrived, mut packets) = (BytesMut::new(), Vec::new());
        for piece in bytes.chunks(piece.max(1)) {
            arrived.extend_from_slice(piece);
            while let Some(packet) = take(&mut arrived)? {
                packets.push(packet);
            }
        }
        Ok(packets)
    }

    fn message(qos: u8, payload: &[u8]) -> Message {
        Message {
            topic: "a/ü".to_owned(),
            payload: Bytes::copy_from_slice(payload),
            qos,
            is_retained: qos == 1,
            is_duplicate: qos == 2,
            id: if qos > 0 { 513 } else { 0 },
        }
    }

    #[test]
    fn a_login_has_the_bytes_of_the_standard() {
        let login = Login {
            version: Version::V311,
            client_id: "c",
            is_clean: true,
            keepalive_seconds: 60,
            user: Some("u"),
            password: Some("p"),
        };
        let mut out = Vec::new();
        connect(&mut out, &login);
        assert_eq!(out, b"\x10\x13\0\x04MQTT\x04\xC2\0\x3C\0\x01c\0\x01u\0\x01p");
        out.clear();
        subscribe(&mut out, 1, &["a/#".to_owned()], 1);
        assert_eq!(out, b"\x82\x08\0\x01\0\x03a/#\x01");
    }

    #[test]
    fn answers_are_read() {
        let bytes =
            b"\x20\x02\x01\x00\x90\x04\0\x01\x01\x80\x40\x02\0\x07\x50\x02\0\x07\x62\x02\0\x07\x70\x02\0\x07\xD0\0";
        let expected = [
            Packet::Connected { code: 0, has_session: true, limits: None },
            Packet::Subscribed(vec![1, 128]),
            Packet::Acknowledged(7),
            Packet::Received(7),
            Packet::Released(7),
            Packet::Completed(7),
            Packet::Pong,
        ];
        assert_eq!(read_all(bytes, 3).unwrap(), expected);
        for bytes in [&b"\x36\x02\0\0"[..], b"\x30\x01\0", b"\x30\x02\0\x05", b"\x10\0", b"\x30\xFF\xFF\xFF\xFF\x01"] {
            assert!(read_all(bytes, 99).is_err(), "{bytes:?}");
        }
    }

    proptest! {
        #![proptest_config(cases(500))]

        #[test]
        fn messages_are_read_as_they_were_written(qos in 0..3_u8, length in 0..40_000_usize, piece in 1..9_000_usize) {
            let message = message(qos, &vec![7; length]);
            let mut out = Vec::new();
            publish(&mut out, &message, Version::V311);
            publish(&mut out, &message, Version::V311);
            prop_assert_eq!(read_all(&out, piece).unwrap(), vec![Packet::Publish(message.clone()), Packet::Publish(message)]);
        }

        #[test]
        fn any_bytes_end_with_packets_or_an_error(bytes in edited({
            let mut sample = Vec::new();
            (0..3).for_each(|qos| publish(&mut sample, &message(qos, b"payload"), Version::V311));
            subscribe(&mut sample, 1, &["a".to_owned()], 1);
            vec![sample, b"\x20\x02\x01\x00\x90\x04\0\x01\x01\x80\xD0\0".to_vec()]
        })) {
            let _ = in_time(&bytes, || read_all(&bytes, 7));
        }
    }
}

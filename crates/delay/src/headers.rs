//! Interprets the headers of a waiting record.
//!
//! A checkpoint identifies delivered records by their due times. The result for a given record must therefore never
//! change, unless the version of the checkpoint changes too.

use ottla_client::{ConsumerRecord, RecordView};
use ottla_protocol::header_value::number;
use sha2::{Digest as _, Sha256};

use crate::checkpoint::{Differences, Rules};
use crate::forwarding::{self, Applied, Header};
use crate::times;

/// A number that is further before its record is probably a duration, or a date such as `202612311225`.
const MAX_PAST_MS: i64 = 365 * 86_400_000;
/// A number with 13 digits is neither, so it is a time however old it is.
const MIN_UNAMBIGUOUS_MS: f64 = 1e12;
/// Maximum number of bytes of a header that an error quotes.
const MAX_QUOTED: usize = 64;

/// How the records of a partition are interpreted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Interpretation {
    pub(crate) rules: Rules,
    /// Records before this offset keep the meaning that they had with version 1 of the checkpoint.
    pub(crate) version_1_end: i64,
    /// The same for version 2, in which an old time with 13 digits was invalid.
    pub(crate) version_2_end: i64,
}

impl Interpretation {
    /// The earlier versions that would give a record another meaning than `request`.
    pub(crate) fn differences(&self, record: &RecordView<'_>, request: &Request) -> Differences {
        let RecordView { key, headers, timestamp_ms, offset, .. } = *record;
        let differs = |how: Self| Request::of(key, headers, timestamp_ms, offset, &how) != *request;
        let is_forwarded = { headers }.any(|(name, _)| name.eq_ignore_ascii_case(forwarding::HEADER.as_bytes()));
        Differences {
            from_version_1: (is_forwarded || matches!(request, Request::Invalid(_)))
                && differs(Self { version_1_end: i64::MAX, ..*self }),
            from_version_2: request.replaces_at(timestamp_ms) && differs(Self { version_2_end: i64::MAX, ..*self }),
        }
    }
}

/// A digest of a record's key and ID.
pub(crate) type Id = [u8; 12];

/// What a record requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    /// Deliver this record, instead of a waiting one with the same ID.
    Deliver { due_ms: i64, id: Option<Id> },
    /// Do not deliver the waiting record with this ID.
    Cancel(Id),
    /// The record goes to the dead-letter topic with this reason.
    Invalid(String),
}

impl Request {
    /// Interprets a record that was appended at `appended_ms`.
    pub(crate) fn of<'a>(
        key: Option<&[u8]>,
        headers: impl Iterator<Item = Header<'a>> + Clone,
        appended_ms: i64,
        offset: i64,
        how: &Interpretation,
    ) -> Self {
        let with =
            |version| interpret(key, headers.clone(), appended_ms, &how.rules, version).unwrap_or_else(Self::Invalid);
        if offset < how.version_1_end {
            return with(1);
        }
        // An overdue record has the same slot as an invalid one, so version 2 matters only if it replaces another.
        let request = with(3);
        if offset < how.version_2_end && request.replaces_at(appended_ms) { with(2) } else { request }
    }

    /// Whether the record has an ID and is due at this time.
    fn replaces_at(&self, time_ms: i64) -> bool {
        matches!(self, Self::Deliver { due_ms, id: Some(_) } if *due_ms == time_ms)
    }
}

/// When a record of a waiting topic is due under these rules; `None` for a cancellation or an invalid record.
#[must_use]
pub fn due_ms(record: &ConsumerRecord, rules: &Rules) -> Option<i64> {
    let headers = record.headers.iter().map(|(name, value)| (&**name, value.as_deref()));
    let how = Interpretation { rules: *rules, version_1_end: 0, version_2_end: 0 };
    match Request::of(record.key.as_deref(), headers, record.timestamp_ms, record.offset, &how) {
        Request::Deliver { due_ms, .. } => Some(due_ms),
        Request::Cancel(_) | Request::Invalid(_) => None,
    }
}

fn interpret<'a>(
    key: Option<&[u8]>,
    headers: impl Iterator<Item = Header<'a>> + Clone,
    appended_ms: i64,
    rules: &Rules,
    version: u32,
) -> Result<Request, String> {
    let mut applied = if version == 1 { Applied::default() } else { Applied::of(headers.clone()) };
    let (mut delay_ms, mut previous_delay_ms, mut id, mut cancel) = (None, None, None, None);
    for (name, value) in headers {
        let Some(suffix) = forwarding::suffix(name) else { continue };
        let value = value.unwrap_or_default();
        let invalid = |expected| format!("Invalid {} `{}`: expected {expected}.", quote(name), quote(value));
        if applied.take(suffix, value) {
            // A worker that keeps headers in a map may have set the same delay again.
            if suffix.eq_ignore_ascii_case(b"after") {
                previous_delay_ms = times::duration_ms(value);
            } else if suffix.eq_ignore_ascii_case(b"at") {
                previous_delay_ms.get_or_insert(0);
            }
        } else if suffix.eq_ignore_ascii_case(b"at") {
            let delay = times::time_ms(value).map(|at| at.saturating_sub(appended_ms));
            let is_time = || number(value).is_none_or(|number| version > 2 && number >= MIN_UNAMBIGUOUS_MS);
            let delay = delay.filter(|ms| version == 1 || *ms >= -MAX_PAST_MS || is_time());
            delay_ms = Some(delay.ok_or_else(|| {
                invalid("Unix time in milliseconds, in seconds at most a year ago, or a time with a UTC offset")
            }));
        } else if suffix.eq_ignore_ascii_case(b"after") {
            delay_ms =
                Some(times::duration_ms(value).ok_or_else(|| invalid("milliseconds, or a duration such as 30m")));
        } else if suffix.eq_ignore_ascii_case(b"id") {
            id = Some(value);
        } else if suffix.eq_ignore_ascii_case(b"cancel") {
            cancel = Some(value);
        } else {
            return Err(format!("Unknown header {}: expected ottla-deliver-at, -after, -id or -cancel.", quote(name)));
        }
    }
    if let Some(cancel) = cancel {
        return match id {
            Some(id) if id != cancel => {
                Err("ottla-deliver-cancel must be the ID to cancel, without a different ottla-deliver-id.".to_owned())
            }
            _ => digest(key, cancel).map(Request::Cancel),
        };
    }
    let delay_ms = delay_ms.or(previous_delay_ms.max(rules.default_delay_ms).map(Ok));
    let delay_ms = delay_ms.ok_or("No ottla-deliver-at or ottla-deliver-after header, and no default delay.")??;
    if delay_ms > rules.max_delay_ms {
        return Err(format!("The delay exceeds the maximum of {} ms.", rules.max_delay_ms));
    }
    let id = id.map(|id| digest(key, id)).transpose()?;
    Ok(Request::Deliver { due_ms: appended_ms.saturating_add(delay_ms.max(0)), id })
}

fn digest(key: Option<&[u8]>, id: &[u8]) -> Result<Id, String> {
    let key = key.ok_or("An ID requires a record key, so that its cancellation reaches the same partition.")?;
    if id.is_empty() {
        return Err("The ID must not be empty.".to_owned());
    }
    let hash = Sha256::new().chain_update((key.len() as u64).to_be_bytes()).chain_update(key).chain_update(id);
    Ok(*hash.finalize().first_chunk().expect("SHA-256 has 32 bytes"))
}

fn quote(bytes: &[u8]) -> impl std::fmt::Display {
    bytes.get(..MAX_QUOTED).unwrap_or(bytes).escape_ascii()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_767_225_600_000;

    fn pairs(headers: &str) -> impl Iterator<Item = Header<'_>> + Clone {
        let pairs = headers.split(' ').filter_map(|header| header.split_once('='));
        pairs.map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())))
    }

    fn request(key: Option<&str>, headers: &str, default_delay_ms: Option<i64>) -> Request {
        let how = Interpretation {
            rules: Rules { default_delay_ms, ..Rules::default() },
            version_1_end: 5,
            version_2_end: 5,
        };
        Request::of(key.map(str::as_bytes), pairs(headers), NOW, 5, &how)
    }

    /// The headers of a record after its delivery.
    fn delivered(headers: &str) -> String {
        format!("{headers} ottla-delivered={}", forwarding::header_value(pairs(headers)).unwrap())
    }

    #[test]
    fn a_forwarded_record_has_its_new_delay_and_no_id_in_any_order_of_headers() {
        for (old, new, default, delay) in [
            ("ottla-deliver-at=1767225500000", "ottla-deliver-after=10m", None, 600_000),
            ("ottla-deliver-at=1767225500000", "", Some(7), 7),
            ("ottla-deliver-at=1767225500000", "", None, 0),
            ("ottla-deliver-after=1h", "ottla-deliver-at=1767225600500", None, 500),
            ("ottla-deliver-after=1s", "ottla-deliver-after=1s", Some(9000), 1000),
            ("ottla-deliver-after=1s", "", Some(9000), 9000),
            ("ottla-deliver-after=1s ottla-deliver-at=1767225500000", "", Some(7), 1000),
        ] {
            let headers = format!("{} {new}", delivered(&format!("ottla-deliver-id=x {old}")));
            let mut headers: Vec<_> = headers.split(' ').collect();
            for _ in 0..headers.len() {
                headers.rotate_left(1);
                let found = request(Some("k"), &headers.join(" "), default);
                assert_eq!(found, Request::Deliver { due_ms: NOW + delay, id: None }, "{headers:?}");
            }
        }
        let id = "ottla-deliver-id=x";
        assert_eq!(request(Some("k"), &format!("{} {id}", delivered(id)), Some(1)), request(Some("k"), id, Some(1)));
    }

    #[test]
    fn stored_records_keep_their_meaning() {
        assert_eq!(delivered("ottla-deliver-id=x"), "ottla-deliver-id=x ottla-delivered=a25b1ac3");
        let how = Interpretation { rules: Rules::default(), version_1_end: 5, version_2_end: 5 };
        let headers = format!("{} ottla-deliver-at=1209600000", delivered("ottla-deliver-id=x"));
        let found = Request::of(Some(b"k"), pairs(&headers), NOW, 4, &how);
        assert!(matches!(found, Request::Deliver { due_ms: NOW, id: Some(_) }), "{found:?}");
    }

    #[test]
    fn a_dead_letter_of_version_2_does_not_replace_a_waiting_record_after_an_upgrade() {
        let how = Interpretation { rules: Rules::default(), version_1_end: 5, version_2_end: 7 };
        let at = |headers, offset| Request::of(Some(b"k"), pairs(headers), NOW, offset, &how);
        let replaces = |offset| at("ottla-deliver-id=x ottla-deliver-at=1700000000000", offset).replaces_at(NOW);
        assert_eq!([4, 5, 6, 7].map(replaces), [true, false, false, true]);
        assert_eq!(at("ottla-deliver-at=1700000000000", 6), Request::Deliver { due_ms: NOW, id: None });
    }

    #[test]
    fn the_last_header_takes_precedence_and_the_past_is_due_at_once() {
        for (headers, delay) in [
            ("trace=1", 7),
            ("Ottla-Deliver-After=2s", 2000),
            ("ottla-deliver-at=1767225600500", 500),
            ("ottla-deliver-at=bad ottla-deliver-after=1s ottla-deliver-after=4s", 4000),
            ("ottla-deliver-at=2020-01-01T00:00:00Z", 0),
            ("ottla-deliver-at=1700000000000", 0),
        ] {
            assert_eq!(
                request(None, headers, Some(7)),
                Request::Deliver { due_ms: NOW + delay, id: None },
                "{headers}"
            );
        }
    }

    #[test]
    fn an_id_belongs_to_its_key() {
        let Request::Deliver { id: Some(id), .. } = request(Some("a"), "ottla-deliver-id=bc", Some(1)) else {
            panic!()
        };
        assert_eq!(request(Some("a"), "ottla-deliver-cancel=bc", None), Request::Cancel(id));
        assert_ne!(request(Some("ab"), "ottla-deliver-cancel=c", None), Request::Cancel(id));
    }

    #[test]
    fn an_invalid_record_has_a_reason() {
        for (key, headers, expected) in [
            (None, "", "no default delay"),
            (None, "ottla-deliver-after=soon", "Invalid ottla-deliver-after `soon`"),
            (None, "ottla-deliver-at=1209600000", "at most a year ago"),
            (None, "ottla-deliver-at=202612311225", "at most a year ago"),
            (None, "ottla-deliver-in=1s", "Unknown header ottla-deliver-in"),
            (None, "ottla-deliver-at=1767225600000000", "exceeds the maximum"),
            (None, "ottla-deliver-after=1e300", "exceeds the maximum"),
            (None, "ottla-deliver-cancel=x", "requires a record key"),
            (Some("k"), "ottla-deliver-after=1 ottla-deliver-id=", "must not be empty"),
            (Some("k"), "ottla-deliver-id=x ottla-deliver-cancel=true", "must be the ID"),
        ] {
            let found = request(key, headers, None);
            assert!(matches!(&found, Request::Invalid(reason) if reason.contains(expected)), "{headers}: {found:?}");
        }
    }
}

//! [`TraceContext`]: the `traceparent` and `tracestate` headers of W3C Trace Context.

use bytes::Bytes;

pub(crate) const TRACEPARENT: &str = "traceparent";
pub(crate) const TRACESTATE: &str = "tracestate";

/// The flags that have a meaning: "sampled" and "random trace ID". All others must be sent as zero.
const KNOWN_FLAGS: u8 = 0b11;
/// A `tracestate` with more members is invalid.
const MAX_MEMBERS: usize = 32;
/// The longest key, and the longest value, of a member.
const MAX_PART_BYTES: usize = 256;
/// A longer `tracestate` is truncated.
const MAX_STATE_BYTES: usize = 512;
/// Truncation removes members above this size first.
const LARGE_MEMBER_BYTES: usize = 128;

/// The identity of a span across processes, as defined by [W3C Trace Context](https://www.w3.org/TR/trace-context/).
///
/// ```
/// use ottla_client::trace::TraceContext;
///
/// let header = "00-000102030405060708090a0b0c0d0e0f-00000000000000ff-01";
/// let context = TraceContext::parse(header).unwrap().with_state("shop=1, bank=2");
/// assert_eq!(context.span_id(), [0, 0, 0, 0, 0, 0, 0, 255]);
/// assert_eq!(context.traceparent(), header);
/// assert_eq!(context.state(), "shop=1,bank=2");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceContext {
    trace_id: [u8; 16],
    span_id: [u8; 8],
    flags: u8,
    state: String,
}

impl TraceContext {
    /// Returns a context without state, or `None` if an ID is all zeros. Clears the flags that are not defined.
    #[must_use]
    pub fn new(trace_id: [u8; 16], span_id: [u8; 8], flags: u8) -> Option<Self> {
        let is_valid = trace_id != [0; 16] && span_id != [0; 8];
        is_valid.then(|| Self { trace_id, span_id, flags: flags & KNOWN_FLAGS, state: String::new() })
    }

    /// Parses a `traceparent` header; `None` if it is invalid. The additional fields of later versions are ignored.
    #[must_use]
    pub fn parse(traceparent: impl AsRef<[u8]>) -> Option<Self> {
        let mut fields = traceparent.as_ref().trim_ascii().split(|byte| *byte == b'-');
        let [version] = hex::<1>(fields.next()?)?;
        let (trace_id, span_id) = (hex::<16>(fields.next()?)?, hex::<8>(fields.next()?)?);
        let [flags] = hex::<1>(fields.next()?)?;
        if version == 0xff || (version == 0 && fields.next().is_some()) {
            return None;
        }
        Self::new(trace_id, span_id, flags)
    }

    /// Replaces the state with a `tracestate` header. An invalid one, such as one with more than 32 members, leaves the
    /// state empty. One above 512 bytes loses whole members: first those above 128 bytes, then the last ones.
    #[must_use]
    pub fn with_state(self, tracestate: &str) -> Self {
        Self { state: state(std::iter::once(tracestate.as_bytes())).unwrap_or_default(), ..self }
    }

    /// Reads the last `traceparent` and all `tracestate` headers of a record. Names are case-insensitive.
    pub(crate) fn from_headers(headers: &[(Bytes, Option<Bytes>)]) -> Option<Self> {
        let context = Self::parse(values(headers, TRACEPARENT).next_back()?)?;
        Some(Self { state: state(values(headers, TRACESTATE)).unwrap_or_default(), ..context })
    }

    /// The ID of the trace.
    #[must_use]
    pub fn trace_id(&self) -> [u8; 16] {
        self.trace_id
    }

    /// The ID of the span, which the header calls `parent-id`.
    #[must_use]
    pub fn span_id(&self) -> [u8; 8] {
        self.span_id
    }

    /// The flags: 1 means that the span is sampled, and 2 that the trace ID is random.
    #[must_use]
    pub fn flags(&self) -> u8 {
        self.flags
    }

    /// The value of the `tracestate` header, which may be empty.
    #[must_use]
    pub fn state(&self) -> &str {
        &self.state
    }

    /// The value of the `traceparent` header, in version 00.
    #[must_use]
    pub fn traceparent(&self) -> String {
        let (trace_id, span_id) = (u128::from_be_bytes(self.trace_id), u64::from_be_bytes(self.span_id));
        format!("00-{trace_id:032x}-{span_id:016x}-{:02x}", self.flags)
    }
}

/// The values of the headers with a name. A null value is empty.
fn values<'a>(headers: &'a [(Bytes, Option<Bytes>)], name: &'static str) -> impl DoubleEndedIterator<Item = &'a [u8]> {
    let named = headers.iter().filter(move |(key, _)| key.eq_ignore_ascii_case(name.as_bytes()));
    named.map(|(_, value)| value.as_deref().unwrap_or_default())
}

/// Decodes exactly `N` bytes from lowercase hexadecimal digits.
fn hex<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    if text.len() != 2 * N {
        return None;
    }
    let mut bytes = [0_u8; N];
    for (index, digit) in text.iter().copied().enumerate() {
        let value = match digit {
            b'0'..=b'9' => digit - b'0',
            b'a'..=b'f' => digit - b'a' + 10,
            _ => return None,
        };
        let byte = bytes.get_mut(index / 2)?;
        *byte = (*byte << 4) | value;
    }
    Some(bytes)
}

/// Combines `tracestate` headers into one of bounded size; `None` if they are invalid.
fn state<'a>(headers: impl Iterator<Item = &'a [u8]>) -> Option<String> {
    let mut members: Vec<&str> = Vec::new();
    for header in headers {
        let all = std::str::from_utf8(header).ok()?.split(',').map(|member| member.trim_matches([' ', '\t']));
        for member in all.filter(|member| !member.is_empty()) {
            let key = key_of(member)?;
            if members.len() == MAX_MEMBERS || members.iter().any(|earlier| earlier.split('=').next() == Some(key)) {
                return None;
            }
            members.push(member);
        }
    }
    // Each member but the last is followed by a comma.
    while members.iter().map(|member| member.len() + 1).sum::<usize>() > MAX_STATE_BYTES + 1 {
        let large = members.iter().rposition(|member| member.len() > LARGE_MEMBER_BYTES);
        members.remove(large.unwrap_or(members.len() - 1));
    }
    Some(members.join(","))
}

/// The key of a `key=value` member; `None` if the member is invalid.
fn key_of(member: &str) -> Option<&str> {
    let (key, value) = member.split_once('=')?;
    let is_valid = [key, value].iter().all(|part| (1..=MAX_PART_BYTES).contains(&part.len()))
        && key.starts_with(|c: char| c.is_ascii_alphanumeric())
        && key.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'*' | b'/' | b'@'))
        && value.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'=');
    is_valid.then_some(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "0123456789abcdef0011223344556677";
    const SPAN: &str = "8899aabbccddeeff";

    fn valid() -> String {
        format!("00-{TRACE}-{SPAN}-01")
    }

    fn state_of(tracestate: &str) -> String {
        TraceContext::parse(valid()).unwrap().with_state(tracestate).state().to_owned()
    }

    fn of_headers(headers: &[(&str, &str)]) -> Option<TraceContext> {
        let own = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        TraceContext::from_headers(&Vec::from_iter(headers.iter().map(|&(key, value)| (own(key), Some(own(value))))))
    }

    #[test]
    fn an_invalid_traceparent_is_ignored() {
        for header in [
            format!("ff-{TRACE}-{SPAN}-01"),
            format!("0-{TRACE}-{SPAN}-01"),
            format!("00-{}-{SPAN}-01", "0".repeat(32)),
            format!("00-{TRACE}-{}-01", "0".repeat(16)),
            format!("00-{}-{SPAN}-01", TRACE.to_uppercase()),
            format!("00-{TRACE}0-{SPAN}-01"),
            format!("00-{TRACE}-{SPAN}-+1"),
            format!("00-{TRACE}-{SPAN}-01-"),
            format!("01-{TRACE}-{SPAN}-01x"),
        ] {
            assert_eq!(TraceContext::parse(&header), None, "{header}");
        }
    }

    #[test]
    fn a_later_version_is_read_as_version_zero() {
        let context = TraceContext::parse(format!("7e-{TRACE}-{SPAN}-fd-more-fields")).unwrap();
        assert_eq!(context.traceparent(), valid());
    }

    #[test]
    fn a_changed_traceparent_is_rejected_or_keeps_its_ids() {
        let header = valid().into_bytes();
        for (at, original) in header.iter().enumerate() {
            assert_eq!(TraceContext::parse(&header[..at]), None);
            for byte in 0..=u8::MAX {
                let mut changed = header.clone();
                changed[at] = byte;
                let is_digit = matches!(byte, b'0'..=b'9' | b'a'..=b'f');
                let is_valid = if *original == b'-' { byte == b'-' } else { is_digit };
                let ids = TraceContext::parse(&changed).map(|context| context.traceparent().as_bytes()[3..52].to_vec());
                assert_eq!(ids, is_valid.then(|| changed[3..52].to_vec()), "{byte} at {at}");
            }
        }
    }

    #[test]
    fn an_invalid_tracestate_is_dropped() {
        assert_eq!(state_of(" a=1 ,,\t7b@c= x y"), "a=1,7b@c= x y");
        let (long_key, long_value) = (format!("{}=1", "k".repeat(257)), format!("k={}", "v".repeat(257)));
        for member in ["b", "b=", "=1", "B=1", "_b=1", "b=1=2", "b=\u{e9}", "a=2", &long_key, &long_value] {
            assert_eq!(state_of(&format!("a=1,{member}")), "", "{member}");
        }
    }

    #[test]
    fn a_tracestate_has_at_most_32_members() {
        let members = |count: usize| Vec::from_iter((0..count).map(|n| format!("k{n}=v"))).join(",");
        assert_eq!(state_of(&members(32)), members(32));
        assert_eq!(state_of(&members(33)), "");
    }

    #[test]
    fn a_long_tracestate_loses_large_members_and_then_the_last_ones() {
        let member = |key: char, bytes: usize| format!("{key}={}", "v".repeat(bytes - 2));
        let fits = [member('a', 128), member('b', 127), member('c', 127), member('d', 127)].join(",");
        assert_eq!(fits.len(), 512);
        assert_eq!(state_of(&fits), fits);
        assert_eq!(state_of(&format!("{fits},e=1")), fits);
        assert_eq!(state_of(&format!("{},{fits}", member('e', 129))), fits);
    }

    #[test]
    fn the_last_traceparent_and_all_tracestates_of_a_record_apply() {
        let (older, newer) = (format!("00-{TRACE}-1111111111111111-00"), valid());
        let (older, newer) = (older.as_str(), newer.as_str());
        let headers = [("traceparent", older), ("tracestate", "a=1"), ("TraceParent", newer), ("TRACESTATE", "b=2")];
        let context = of_headers(&headers).unwrap();
        assert_eq!(context.traceparent(), newer);
        assert_eq!(context.state(), "a=1,b=2");
        assert_eq!(of_headers(&[("tracestate", "a=1")]), None);
        assert_eq!(of_headers(&[("traceparent", newer), ("tracestate", "?")]), TraceContext::parse(newer));
    }
}

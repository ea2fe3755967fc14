//! The `ottla-delivered` header, which identifies the `ottla-deliver-*` headers that have already been applied.
//!
//! A worker that retries a record usually copies its headers, and may reorder them or keep only one for each name.
//! The value is therefore a list of digests, and does not depend on positions.

use std::collections::BTreeMap;

use ottla_protocol::header_value::text;
use sha2::{Digest as _, Sha256};

/// The name of the header.
pub const HEADER: &str = "ottla-delivered";
const PREFIX: &[u8] = b"ottla-deliver-";

/// A header's name and value.
pub type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// The rest of the name of an `ottla-deliver-*` header.
pub(crate) fn suffix(name: &[u8]) -> Option<&[u8]> {
    let (prefix, suffix) = name.split_at_checked(PREFIX.len())?;
    prefix.eq_ignore_ascii_case(PREFIX).then_some(suffix)
}

/// The value of [`HEADER`] for a record that is being delivered; `None` if it needs none.
pub fn header_value<'a>(headers: impl Iterator<Item = Header<'a>>) -> Option<String> {
    let digests = headers.filter_map(|(name, value)| Some(digest(suffix(name)?, value.unwrap_or_default())));
    let digests: Vec<_> = digests.map(|digest| format!("{digest:08x}")).collect();
    (!digests.is_empty()).then(|| digests.join(","))
}

/// Ignores the case of the name and quotes around the value, which header mappers can change.
fn digest(suffix: &[u8], value: &[u8]) -> u32 {
    let value = text(value).map_or(value, str::as_bytes);
    let hash = Sha256::new().chain_update(suffix.to_ascii_lowercase()).chain_update("=").chain_update(value);
    u32::from_be_bytes(*hash.finalize().first_chunk().expect("SHA-256 has 32 bytes"))
}

/// How often each header occurred in the previous delivery of a record.
#[derive(Debug, Default)]
pub(crate) struct Applied(BTreeMap<u32, u32>);

impl Applied {
    pub(crate) fn of<'a>(headers: impl Iterator<Item = Header<'a>>) -> Self {
        let mut applied = Self::default();
        let last = headers.filter(|(name, _)| name.eq_ignore_ascii_case(HEADER.as_bytes())).last();
        let digests = last.and_then(|(_, value)| text(value?)).unwrap_or_default().split(',');
        for digest in digests.filter_map(|digest| u32::from_str_radix(digest, 16).ok()) {
            *applied.0.entry(digest).or_default() += 1;
        }
        applied
    }

    /// Whether a header is from the previous delivery. Each digest matches once, so an appended duplicate is new.
    pub(crate) fn take(&mut self, suffix: &[u8], value: &[u8]) -> bool {
        let count = if self.0.is_empty() { None } else { self.0.get_mut(&digest(suffix, value)) };
        let Some(count @ 1..) = count else { return false };
        *count -= 1;
        true
    }
}

//! Makes text from an unauthenticated peer safe to log.

const MAX_CHARS: usize = 256;

/// Truncates the text, and replaces control characters.
pub(crate) fn printable(text: &str) -> String {
    text.chars().take(MAX_CHARS).map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c }).collect()
}

//! [`Causes`]: counts skipped records or errors by cause.

use ottla_env::diagnostic::Diagnostic;

/// The codes of the warnings.
pub(crate) const RECORDS_SKIPPED: &str = "records_skipped";
pub(crate) const PROCESSING_ERROR: &str = "processing_error";
/// The number of causes that are counted separately.
const MAX_CAUSES: usize = 10;
/// The length at which a message is cut.
const MAX_BYTES: usize = 240;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cause {
    /// The message of the first occurrence.
    pub(crate) message: String,
    pub(crate) count: u64,
    /// The partition and offset of the first occurrence.
    pub(crate) first: Option<(i32, i64)>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Causes(pub(crate) Vec<Cause>);

/// A message without its numbers, such as positions. Digits within names are kept.
fn words(message: &str) -> impl Iterator<Item = &str> {
    message
        .split(' ')
        .filter(|word| !word.trim_start_matches(['-', '"', '\'']).starts_with(|first: char| first.is_ascii_digit()))
}

impl Causes {
    pub(crate) fn add(&mut self, message: &str, first: Option<(i32, i64)>) {
        let message = &message[..message.floor_char_boundary(MAX_BYTES)];
        let known =
            self.0.iter().position(|cause| cause.message == message || words(&cause.message).eq(words(message)));
        if let Some(cause) = self.0.get_mut(known.unwrap_or(MAX_CAUSES)) {
            cause.count += 1;
        } else {
            let message = if self.0.len() < MAX_CAUSES { message } else { "Other causes" };
            self.0.push(Cause { message: message.to_owned(), count: 1, first });
        }
    }

    /// Appends the causes of another source.
    pub(crate) fn merge(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    pub(crate) fn total(&self) -> u64 {
        self.0.iter().map(|cause| cause.count).sum()
    }

    /// A warning for each cause of skipped records.
    pub(crate) fn skip_warnings(&self) -> Vec<Diagnostic> {
        self.warnings(RECORDS_SKIPPED, "record was skipped", "records were skipped")
    }

    /// A warning for each cause of errors.
    pub(crate) fn error_warnings(&self) -> Vec<Diagnostic> {
        self.warnings(PROCESSING_ERROR, "processing error", "processing errors")
    }

    fn warnings(&self, code: &'static str, singular: &str, plural: &str) -> Vec<Diagnostic> {
        let warning = |Cause { message, count, first }: &Cause| {
            let first = first.map(|(partition, offset)| format!(" (first at partition {partition}, offset {offset})"));
            let noun = if *count == 1 { singular } else { plural };
            Diagnostic::warning(code, "", format!("{count} {noun}: {message}{}", first.unwrap_or_default()))
                .with_count(*count)
        };
        self.0.iter().map(warning).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_is_cut_between_characters() {
        let mut causes = Causes::default();
        causes.add(&format!("x{}", "é".repeat(MAX_BYTES)), None);
        assert_eq!(causes.0[0].message.len(), MAX_BYTES - 1);
    }

    #[test]
    fn causes_beyond_the_limit_are_counted_together() {
        let mut causes = Causes::default();
        (0..100).for_each(|n| causes.add(&format!("C{} at {n}", n % 20), None));
        let warnings = Vec::from_iter(causes.skip_warnings().iter().map(Diagnostic::to_string));
        assert_eq!(warnings[0], "5 records were skipped: C0 at 0");
        assert_eq!(warnings[MAX_CAUSES..], ["50 records were skipped: Other causes"]);
    }
}

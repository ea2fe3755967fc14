//! `kafka-consumer-groups --validate-regex`: whether a subscription may have a regular expression (KIP-848).

use crate::text::print;

/// Ends of our messages, each with what Apache Kafka's tool says of such an expression.
const CAUSES: [(&str, &str); 15] = [
    ("unclosed group", "missing closing )"),
    ("unopened group", "regexp/syntax: internal error"),
    ("unclosed character class", "missing closing ]"),
    ("repetition operator missing expression", "missing argument to repetition operator"),
    ("invalid repetition count range, the start must be <= the end", "invalid repeat count"),
    ("the start must be <= the end", "invalid character class range"),
    ("incomplete escape sequence, reached end of pattern prematurely", "trailing backslash at end of expression"),
    ("unrecognized escape sequence", "invalid escape sequence"),
    ("Unicode property not found", "invalid character class range"),
    ("unclosed capture group name", "invalid named capture"),
    ("invalid capture group character", "invalid named capture"),
    ("empty capture group name", "invalid named capture"),
    ("duplicate capture group name", "duplicate capture group name"),
    ("unrecognized flag", "invalid or unsupported Perl syntax"),
    ("look-around, including look-ahead and look-behind, is not supported", "invalid or unsupported Perl syntax"),
];

/// Prints whether the expression is valid.
pub(crate) fn validate(pattern: &str) -> anyhow::Result<()> {
    let outcome = match ottla_pattern::whole(pattern) {
        Ok(_) => "valid".to_owned(),
        Err(error) => format!("invalid: {}", cause(&error)),
    };
    print(&format!("The regular expression `{pattern}` is {outcome}.\n"))
}

fn cause(error: &ottla_pattern::Error) -> String {
    let text = error.to_string();
    let last = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
    let known = CAUSES.iter().find(|(ours, _)| last.contains(ours)).map(|(_, kafkas)| *kafkas);
    known.unwrap_or(last).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Answers of Apache Kafka 4.3.1.
    #[test]
    fn causes_are_those_of_kafkas_tool() {
        for (pattern, expected) in [
            ("a(", "missing closing )"),
            (")", "regexp/syntax: internal error"),
            ("[a", "missing closing ]"),
            ("*a", "missing argument to repetition operator"),
            ("a{2,1}", "invalid repeat count"),
            ("[b-a]", "invalid character class range"),
            ("\\", "trailing backslash at end of expression"),
            ("\\y", "invalid escape sequence"),
            ("\\p{X}", "invalid character class range"),
            ("(?P<n", "invalid named capture"),
            ("(?P<n>a)(?P<n>b)", "duplicate capture group name"),
            ("(?z)", "invalid or unsupported Perl syntax"),
            ("(?=a)", "invalid or unsupported Perl syntax"),
        ] {
            let error = ottla_pattern::whole(pattern).expect_err(pattern);
            assert_eq!(cause(&error), expected, "{pattern}: {error}");
        }
    }
}

//! Validation of topic names (`org.apache.kafka.common.internals.Topic`).

/// Maximum length of a topic name in bytes. A directory name needs room for `-partition` and a suffix.
pub const MAX_BYTES: usize = 249;

/// The topic with the metadata of remote segments. As in Apache Kafka, Metadata responses do not mark it as internal.
#[doc(hidden)]
pub const REMOTE_LOG_METADATA: &str = "__remote_log_metadata";

/// A topic name is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TopicNameError {
    /// The name is empty.
    #[error("a topic name must not be empty")]
    Empty,
    /// The name is `.` or `..`.
    #[error("a topic name must not be `.` or `..`")]
    Dots,
    /// The name is longer than [`MAX_BYTES`].
    #[error("a topic name must be at most {MAX_BYTES} bytes long, but this name is {0} bytes long")]
    TooLong(usize),
    /// The name has an invalid character.
    #[error("a topic name can contain only ASCII letters, digits, `.`, `_` and `-`, not {0:?}")]
    Character(char),
}

/// Checks a name.
///
/// # Errors
/// [`TopicNameError`].
pub fn check(name: &str) -> Result<(), TopicNameError> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    match name {
        "" => Err(TopicNameError::Empty),
        "." | ".." => Err(TopicNameError::Dots),
        _ if name.len() > MAX_BYTES => Err(TopicNameError::TooLong(name.len())),
        _ => name.chars().find(|c| !allowed(*c)).map_or(Ok(()), |c| Err(TopicNameError::Character(c))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_what_kafka_takes() {
        for good in ["a", "A.b_c-9", "...", "__consumer_offsets", &"x".repeat(249)] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        assert_eq!(check(""), Err(TopicNameError::Empty));
        assert_eq!(check(".."), Err(TopicNameError::Dots));
        assert_eq!(check(&"x".repeat(250)), Err(TopicNameError::TooLong(250)));
        assert_eq!(check("a b"), Err(TopicNameError::Character(' ')));
        assert_eq!(check("ä"), Err(TopicNameError::Character('ä')));
    }
}

//! [`Patterns`]: the compiled values of `pattern` and `patternProperties`.

use std::collections::HashMap;

use ottla_pattern::{Budget, Classes, Error, Regex};

/// Most bytes of a small pattern.
const MAX_SMALL: usize = 1 << 20;
/// Most bytes of a large pattern. A larger one is not checked.
const MAX_LARGE: usize = 8 << 20;
/// Most bytes of all small patterns of a schema or of a comparison, and as many of all large ones.
const MAX_ALL: usize = 32 << 20;

/// Patterns by their text.
#[derive(Debug, Clone)]
pub(super) struct Patterns {
    /// `None` stands for a pattern that is too large, or that cannot run in linear time.
    compiled: HashMap<String, Option<Regex>>,
    small: Budget,
    /// Large patterns beyond it are not checked.
    large: Budget,
}

impl Patterns {
    pub(super) fn new() -> Self {
        Self {
            compiled: HashMap::new(),
            small: Budget::new(MAX_SMALL, MAX_ALL),
            large: Budget::new(MAX_LARGE, MAX_ALL),
        }
    }

    /// Compiles a pattern, unless it is known or the patterns are too large together.
    pub(super) fn add(&mut self, pattern: &str) {
        if !self.compiled.contains_key(pattern) && !self.are_too_large() {
            let regex = self.small.matcher(pattern, Classes::Ascii).or_else(|error| match error {
                Error::CompiledTooBig(MAX_SMALL) => self.large.matcher(pattern, Classes::Ascii),
                error => Err(error),
            });
            self.compiled.insert(pattern.to_owned(), regex.ok());
        }
    }

    /// Whether the small patterns together exceed their limit. Some of them are missing then.
    pub(super) fn are_too_large(&self) -> bool {
        self.small.is_exceeded()
    }

    /// Bytes of memory that the compiled patterns take, about.
    pub(super) fn memory_bytes(&self) -> usize {
        self.small.spent().min(MAX_ALL) + self.large.spent().min(MAX_ALL)
    }

    /// Whether a part of a text matches. `None` if the pattern is not checked.
    pub(super) fn matches(&self, pattern: &str, text: &str) -> Option<bool> {
        Some(self.compiled.get(pattern)?.as_ref()?.is_match(text))
    }
}

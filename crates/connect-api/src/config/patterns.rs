//! [`Patterns`]: regular expressions between commas, for the names that a property includes or excludes.

use ottla_pattern::Budget;
use ottla_pattern::java::{Options, Pattern};

use crate::DataError;

/// Regular expressions between commas, for the names that a property includes or excludes. An expression matches a
/// whole name in any case of letters. A comma with a backslash before it
/// belongs to its expression.
#[derive(Debug, Clone, Default)]
pub struct Patterns(JavaPatterns);

impl Patterns {
    /// Reads the expressions.
    ///
    /// # Errors
    /// The first text that is no regular expression, in a sentence.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::linear(JavaPatterns::parse(text)?)
    }

    /// Compiles expressions that match names in their own case of letters only.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn exact(expressions: &[String]) -> Result<Self, String> {
        Self::linear(JavaPatterns::exact(expressions)?)
    }

    /// Refuses expressions whose matches can fail, since [`Self::matches`] returns no error.
    fn linear(patterns: JavaPatterns) -> Result<Self, String> {
        if patterns.0.iter().any(Pattern::backtracks) {
            return Err(
                "this property does not support lookaround, backreferences or possessive quantifiers".to_owned()
            );
        }
        Ok(Self(patterns))
    }

    /// Whether there is no expression.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether an expression matches a name.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        self.position(name).is_some()
    }

    /// The place of the first expression that matches a name.
    #[must_use]
    pub fn position(&self, name: &str) -> Option<usize> {
        self.0.position(name).ok().flatten()
    }
}

/// As [`Patterns`], with look-around, back references and possessive quantifiers. A match that exceeds its limits is an
/// error.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct JavaPatterns(Vec<Pattern>);

impl JavaPatterns {
    /// As [`Patterns::parse`].
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::compile(&split(text), true, &mut Budget::of_property())
    }

    /// As [`Patterns::exact`].
    pub fn exact(expressions: &[String]) -> Result<Self, String> {
        Self::compile(expressions, false, &mut Budget::of_property())
    }

    /// Compiles expressions within a budget that they may share with others.
    pub fn compile(expressions: &[String], ignores_case: bool, budget: &mut Budget) -> Result<Self, String> {
        let options = Options { is_whole: true, ignores_case, ..Options::default() };
        let patterns = expressions.iter().map(|text| Pattern::with(text, options, budget));
        Ok(Self(patterns.collect::<Result<_, _>>()?))
    }

    /// Whether there is no expression.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether an expression matches a name.
    pub fn matches(&self, name: &str) -> Result<bool, DataError> {
        Ok(self.position(name)?.is_some())
    }

    /// The index of the first expression that matches a name.
    pub fn position(&self, name: &str) -> Result<Option<usize>, DataError> {
        for (index, pattern) in self.0.iter().enumerate() {
            if pattern.is_match(name).map_err(DataError::new)? {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }
}

/// The texts between commas, without those that are empty.
fn split(text: &str) -> Vec<String> {
    let (mut texts, mut current) = (Vec::new(), String::new());
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match letter {
            ',' => texts.push(std::mem::take(&mut current)),
            '\\' => match letters.next() {
                Some(',') => current.push(','),
                next => current.extend([letter].into_iter().chain(next)),
            },
            _ => current.push(letter),
        }
    }
    texts.push(current);
    texts.iter().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_match_whole_names_in_any_case() {
        let patterns = Patterns::parse(r"public\.orders , shop\.x{1\,2},").unwrap();
        let cases = [("public.orders", Some(0)), ("PUBLIC.Orders", Some(0)), ("shop.xx", Some(1)), ("shop.xxx", None)];
        for (name, place) in cases {
            assert_eq!(patterns.position(name), place, "{name}");
        }
        assert!(!patterns.matches("a.public.orders") && !patterns.matches("publicXorders"));
        assert!(Patterns::parse(" , ").unwrap().is_empty());
        assert!(Patterns::parse("(?!a).*").unwrap_err().contains("lookaround"));
        assert!(Patterns::parse(r"a\").is_err());
    }
}

//! [`Patterns`]: regular expressions between commas, for the names that a property includes or excludes.

use ottla_pattern::{Budget, Classes, Error, Regex};

/// Regular expressions between commas, for the names that a property includes or excludes. An expression matches a
/// whole name in any case of letters. A comma with a backslash before it
/// belongs to its expression.
#[derive(Debug, Clone, Default)]
pub struct Patterns(Vec<Regex>);

impl Patterns {
    /// Reads the expressions.
    ///
    /// # Errors
    /// The first text that is no regular expression, in a sentence.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::compile(&split(text), true)
    }

    /// Compiles expressions that match names in their own case of letters only.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn exact(expressions: &[String]) -> Result<Self, String> {
        Self::compile(expressions, false)
    }

    fn compile(expressions: &[String], ignores_case: bool) -> Result<Self, String> {
        let (mut budget, flags) = (Budget::of_property(), if ignores_case { "i" } else { "" });
        let compile = |expression: &String| {
            let whole = budget.matcher(&format!(r"\A(?{flags}:{expression})\z"), Classes::Unicode);
            whole.map_err(|error| match error {
                Error::CompiledTooBig(most) => format!("with {expression} the regular expressions exceed {most} bytes"),
                _ => format!("{expression} is no regular expression of this program, which has no look-around"),
            })
        };
        expressions.iter().map(compile).collect::<Result<_, _>>().map(Self)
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
        self.0.iter().position(|expression| expression.is_match(name))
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
        assert!(Patterns::parse("(?!a).*").unwrap_err().contains("look-around"));
        assert!(Patterns::parse(r"a\").is_err());
    }
}

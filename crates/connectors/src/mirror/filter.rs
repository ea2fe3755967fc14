//! [`Filter`]: the names that a list of regular expressions selects, without those of another list.

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey};
use ottla_pattern::Regex;

/// The names that a list of regular expressions selects, without those of another list. Expressions match whole names.
#[derive(Debug, Clone)]
pub(super) struct Filter {
    included: Option<Regex>,
    excluded: Option<Regex>,
}

impl Filter {
    /// The filter of two properties.
    pub(super) fn new(config: &Config, included: &ConfigKey, excluded: &ConfigKey) -> Result<Self, DataError> {
        Ok(Self { included: any_of(config, included)?, excluded: any_of(config, excluded)? })
    }

    /// The filter that selects all but the names of a property.
    pub(super) fn all_but(config: &Config, excluded: &ConfigKey) -> Result<Self, DataError> {
        let all = ottla_pattern::matcher("").map_err(|e| DataError::new(e.to_string()))?;
        Ok(Self { included: Some(all), excluded: any_of(config, excluded)? })
    }

    pub(super) fn selects(&self, name: &str) -> bool {
        let matches = |regex: &Option<Regex>| regex.as_ref().is_some_and(|regex| regex.is_match(name));
        matches(&self.included) && !matches(&self.excluded)
    }
}

/// An expression for the whole names in a list; `None` if the list is empty.
fn any_of(config: &Config, key: &ConfigKey) -> Result<Option<Regex>, DataError> {
    let list = config.list(key)?;
    let regex = ottla_pattern::matcher(&format!("^(?:{})$", list.join("|")));
    let regex = regex.map_err(|_| config.invalid(key, "the value is no regular expression"))?;
    Ok((!list.is_empty()).then_some(regex))
}

#[cfg(test)]
mod tests {
    use super::super::properties as p;
    use super::*;

    #[test]
    fn names_are_matched_whole_and_excluded_first() {
        let config = |topics: &str| Config([("topics".to_owned(), topics.to_owned())].into());
        let selects =
            |topics: &str, name| Filter::new(&config(topics), &p::TOPICS, &p::TOPICS_EXCLUDE).unwrap().selects(name);
        assert!(selects("a, b.*", "a") && selects("a, b.*", "bx") && !selects("a, b.*", "ax"));
        assert!(selects(".*", "orders") && !selects(".*", "__consumer_offsets") && !selects(".*", "x.replica"));
        assert!(!selects("", "a") && !selects("", ""));
        assert!(Filter::new(&config("("), &p::TOPICS, &p::TOPICS_EXCLUDE).is_err());
    }
}

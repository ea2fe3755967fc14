//! Topics selected by a regular expression, as Kafka's tools take it: a comma means "or", and the whole name has to
//! match.

use anyhow::Context as _;
use ottla_pattern::Regex;

/// A filter of topic names.
#[derive(Debug)]
pub(crate) struct TopicFilter(Regex);

impl TopicFilter {
    /// Parses a filter.
    pub(crate) fn parse(text: &str) -> anyhow::Result<Self> {
        let quotes = ['"', '\''];
        let pattern = text.trim().replace(',', "|").replace(' ', "");
        let pattern = pattern.trim_start_matches(quotes).trim_end_matches(quotes);
        let whole = ottla_pattern::matcher(&format!("^(?:{pattern})$"));
        Ok(Self(whole.with_context(|| format!("{pattern} is an invalid regex."))?))
    }

    /// Whether the name matches.
    pub(crate) fn allows(&self, topic: &str) -> bool {
        self.0.is_match(topic)
    }
}

#[cfg(test)]
mod tests {
    use super::TopicFilter;

    #[test]
    fn a_whole_name_has_to_match_one_of_the_expressions() {
        let filter = TopicFilter::parse("'orders, pay.*'").expect("valid");
        assert!(filter.allows("orders") && filter.allows("payments"));
        assert!(!filter.allows("orders-eu") && !filter.allows("repay"));
        assert!(TopicFilter::parse("(").is_err());
    }
}

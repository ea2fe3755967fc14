//! [`RegexRouter`]: sends records to a topic whose name is made of the old one by a regular expression.

use ottla_pattern::Budget;
use ottla_pattern::java::{Captures, Pattern, Regex};

use crate::config::{Config, ConfigKey, ConfigType, Importance, InvalidConfig, Valid};
use crate::data::Record;
use crate::{DataError, Transformation};

const REGEX: ConfigKey = ConfigKey {
    name: "regex",
    kind: ConfigType::String,
    default: None,
    valid: Valid::Regex,
    importance: Importance::High,
    doc: "The regular expression that the entire topic name must match.",
};

const REPLACEMENT: ConfigKey = ConfigKey {
    name: "replacement",
    valid: Valid::Any,
    doc: "The new topic name. $1 and ${name} refer to capture groups of the regular expression.",
    ..REGEX
};

pub(super) const PROPERTIES: &[ConfigKey] = &[REGEX, REPLACEMENT];

/// Sends records to a topic whose name is made of the old one by a regular expression.
#[derive(Debug)]
pub(super) struct RegexRouter {
    whole: Pattern,
    /// Finds the part to replace, which an alternative may make shorter than the name.
    part: Pattern,
    replacement: Vec<Piece>,
}

/// A piece of the replacement.
#[derive(Debug)]
enum Piece {
    Text(char),
    Group(usize),
    Named(String),
}

/// Reads a regular expression that a whole text must match.
pub(super) fn whole(config: &Config, key: &ConfigKey) -> Result<Pattern, InvalidConfig> {
    let text = config.string(key)?;
    Pattern::whole(&text, &mut Budget::of_property()).map_err(|error| config.invalid(key, error.to_string()))
}

impl RegexRouter {
    /// Reads the properties.
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let part = Pattern::new(&config.string(&REGEX)?, &mut Budget::of_property())
            .map_err(|error| config.invalid(&REGEX, error.to_string()))?;
        let replacement = pieces(&config.string(&REPLACEMENT)?, &part).ok_or_else(|| {
            config.invalid(&REPLACEMENT, "$ must be followed by a capture group of the regular expression")
        })?;
        Ok(Self { whole: whole(config, &REGEX)?, part, replacement })
    }

    fn name(&self, groups: &Captures<'_>) -> String {
        let mut name = String::new();
        for piece in &self.replacement {
            match piece {
                Piece::Text(letter) => name.push(*letter),
                Piece::Group(number) => name.push_str(groups.get(*number).map_or("", |group| group.as_str())),
                Piece::Named(group) => name.push_str(groups.name(group).map_or("", |group| group.as_str())),
            }
        }
        name
    }
}

/// Reads a replacement in Java's syntax: a number goes on as long as there is such a group, and a backslash takes the
/// meaning from what follows.
fn pieces(text: &str, regex: &Pattern) -> Option<Vec<Piece>> {
    let mut pieces = Vec::new();
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        pieces.push(match letter {
            '\\' => Piece::Text(letters.next()?),
            '$' if letters.next_if_eq(&'{').is_some() => {
                let name: String = letters.by_ref().take_while(|letter| *letter != '}').collect();
                Piece::Named(regex.groups().flatten().find(|group| *group == name)?.to_owned())
            }
            '$' => {
                let exists = |number: &usize| *number < regex.groups().count();
                let digit = |letter: &char| letter.to_digit(10).map(|digit| digit as usize);
                let mut number = digit(&letters.next()?).filter(exists)?;
                while let Some(longer) = letters.peek().and_then(digit).map(|digit| number * 10 + digit).filter(exists)
                {
                    number = longer;
                    letters.next();
                }
                Piece::Group(number)
            }
            letter => Piece::Text(letter),
        });
    }
    Some(pieces)
}

impl Transformation for RegexRouter {
    fn apply(&mut self, mut record: Record, _: Option<i64>) -> Result<Option<Record>, DataError> {
        if self.whole.is_match(&record.topic).map_err(DataError::new)?
            && let Some(groups) = self.part.search(&record.topic, Regex::captures).map_err(DataError::new)?
            && let Some(found) = groups.get(0)
        {
            let mut topic = record.topic.clone();
            topic.replace_range(found.range(), &self.name(&groups));
            record.topic = topic;
        }
        Ok(Some(record))
    }
}

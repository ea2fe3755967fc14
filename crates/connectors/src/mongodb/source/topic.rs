//! [`Topics`]: the topic of an event, by database and collection.

use std::collections::BTreeMap;

use ottla_connect_api::DataError;
use ottla_pattern::java::Pattern;

use crate::mongodb::bson::{Bson, Document};

/// The variables in the name of a topic.
const VARIABLES: [&str; 6] = ["db", "sep", "coll", "sep_coll", "coll_sep", "sep_coll_sep"];

/// The topic of an event, by database and collection.
#[derive(Debug, Clone)]
pub(super) struct Topics {
    pub(super) separator: String,
    pub(super) prefix: String,
    pub(super) suffix: String,
    /// Names by `DATABASE` and `DATABASE.COLLECTION`.
    by_name: BTreeMap<String, String>,
    /// Names with variables, in order.
    by_regex: Vec<(Pattern, String)>,
    /// The name for all others.
    other: Option<String>,
}

impl Topics {
    /// Reads `topic.namespace.map`.
    pub(super) fn new(map: &str) -> Result<Self, String> {
        let map = if map.trim().is_empty() { "{}" } else { map };
        // Backslashes that JSON does not know stand for themselves.
        let map = Document::from_json(map).or_else(|_| Document::from_json(&map.replace('\\', "\\\\")));
        let mut topics = Self {
            separator: String::new(),
            prefix: String::new(),
            suffix: String::new(),
            by_name: BTreeMap::new(),
            by_regex: Vec::new(),
            other: None,
        };
        let mut budget = ottla_pattern::Budget::of_property();
        for (pattern, topic) in map.map_err(|error| error.to_string())?.0 {
            let Bson::String(topic) = topic else { return Err(format!("the topic for {pattern} is not a string")) };
            if let Some(regex) = pattern.strip_prefix('/') {
                check(&topic)?;
                topics.by_regex.push((Pattern::whole(regex, &mut budget)?, topic));
            } else if pattern.contains('/') {
                return Err(format!(
                    "{pattern} contains a slash, which is allowed only at the start of a regular expression"
                ));
            } else if pattern == "*" {
                topics.other = Some(topic);
            } else {
                topics.by_name.insert(pattern, topic);
            }
        }
        topics.by_name.retain(|_, topic| !topic.is_empty());
        topics.by_regex.retain(|(_, topic)| !topic.is_empty());
        topics.other = topics.other.filter(|topic| !topic.is_empty());
        Ok(topics)
    }

    /// The topic of an event; `None` for one without a database, such as the end of a stream.
    pub(super) fn of(&self, event: &Document) -> Result<Option<String>, DataError> {
        let text = |path| event.look_up(path).and_then(Bson::as_str).filter(|text| !text.is_empty());
        let (Some(database), collection) = (text("ns.db"), text("ns.coll")) else { return Ok(None) };
        let joined = |first: &str| match collection {
            Some(collection) => format!("{first}{}{collection}", self.separator),
            None => first.to_owned(),
        };
        let namespace = collection.map_or_else(|| database.to_owned(), |name| format!("{database}.{name}"));
        let mut name = match self.by_name.get(&namespace) {
            Some(topic) => Some(topic.clone()),
            None => self.by_name.get(database).map(|topic| joined(topic)),
        };
        for (regex, topic) in &self.by_regex {
            if name.is_none() && regex.is_match(&namespace).map_err(DataError::new)? {
                name = Some(self.filled(topic, database, collection));
            }
        }
        let name = name.or_else(|| self.other.clone()).unwrap_or_else(|| joined(database));
        let part = |text: &str, is_first| match (text.is_empty(), is_first) {
            (true, _) => String::new(),
            (false, true) => format!("{text}{}", self.separator),
            (false, false) => format!("{}{text}", self.separator),
        };
        Ok(Some(format!("{}{name}{}", part(&self.prefix, true), part(&self.suffix, false))))
    }

    /// Puts database and collection into a name.
    fn filled(&self, topic: &str, database: &str, collection: Option<&str>) -> String {
        let (separator, name) = (self.separator.as_str(), collection.unwrap_or_default());
        let around = if collection.is_some() { separator } else { "" };
        let mut out = String::new();
        for (place, part) in topic.split(['{', '}']).enumerate() {
            match part {
                "db" if place % 2 == 1 => out.push_str(database),
                "sep" if place % 2 == 1 => out.push_str(separator),
                "coll" if place % 2 == 1 => out.push_str(name),
                "sep_coll" if place % 2 == 1 => out.extend([around, name]),
                "coll_sep" if place % 2 == 1 => out.extend([name, around]),
                "sep_coll_sep" if place % 2 == 1 => out.extend([around, name, around]),
                text => out.push_str(text),
            }
        }
        out
    }
}

/// Refuses a name whose variables are unknown or do not end.
fn check(topic: &str) -> Result<(), String> {
    let wrong = || format!("invalid topic {topic}: the supported variables are {}, in braces", VARIABLES.join(", "));
    let mut rest = topic;
    while let Some(at) = rest.find(['{', '}']) {
        let variable = rest.get(at..).and_then(|rest| rest.strip_prefix('{')).and_then(|rest| rest.split_once('}'));
        let (_, after) = variable.filter(|(name, _)| VARIABLES.contains(name)).ok_or_else(wrong)?;
        rest = after;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(map: &str, namespace: &str) -> Option<String> {
        let mut topics = Topics::new(map).unwrap();
        "-".clone_into(&mut topics.separator);
        topics.of(&Document::from_json(&format!("{{ns: {namespace}}}")).unwrap()).unwrap()
    }

    #[test]
    fn a_map_names_topics() {
        let (orders, users, shop) = ("{db: 'shop', coll: 'orders'}", "{db: 'shop', coll: 'users'}", "{db: 'shop'}");
        let cases = [
            ("", orders, "shop-orders"),
            ("", shop, "shop"),
            (r#"{"shop": "two", "shop.orders": "one"}"#, orders, "one"),
            (r#"{"shop": "two", "shop.orders": "one"}"#, users, "two-users"),
            (r#"{"/shop(?:\\..*)?": "two{sep_coll}", "*": "three"}"#, users, "two-users"),
            (r#"{"/shop(?:\..*)?": "two{sep_coll}", "*": "three"}"#, shop, "two"),
            (r#"{"/other": "two", "*": "three"}"#, users, "three"),
            (r#"{"/.*": "{db}{sep}x{sep_coll_sep}y"}"#, users, "shop-x-users-y"),
        ];
        for (map, namespace, expected) in cases {
            assert_eq!(topic(map, namespace).as_deref(), Some(expected), "{map} {namespace}");
        }
        assert_eq!(topic("", "{}"), None);
        let mut topics = Topics::new("").unwrap();
        (topics.separator, topics.prefix, topics.suffix) = (".".to_owned(), "a".to_owned(), "z".to_owned());
        assert_eq!(topics.of(&Document::from_json("{ns: {db: 'd', coll: 'c'}}").unwrap()).unwrap().unwrap(), "a.d.c.z");
    }

    #[test]
    fn other_maps_are_refused() {
        for map in [
            "[]",
            r#"{"a": 1}"#,
            r#"{"a/b": "x"}"#,
            r#"{"/(": "x"}"#,
            r#"{"/a": "{x}"}"#,
            r#"{"/a": "{db"}"#,
            r#"{"/a": "db}"}"#,
        ] {
            assert!(Topics::new(map).is_err(), "{map}");
        }
    }
}

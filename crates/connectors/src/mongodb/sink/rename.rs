//! [`Renames`]: new names for fields of key and value.

use std::collections::BTreeMap;

use ottla_connect_api::DataError;
use ottla_pattern::java::Pattern;

use super::document::SinkDocument;
use crate::mongodb::bson::{Bson, Document};

/// New names for fields of key and value. The paths begin with `key.` or `value.`.
#[derive(Debug, Clone)]
pub(super) enum Renames {
    /// New names by path.
    ByPath(BTreeMap<String, String>),
    /// For paths that match the first expression, the second finds what is replaced in the name.
    ByRegex(Vec<(Pattern, Pattern, String)>),
}

impl Renames {
    /// Reads `field.renamer.mapping`.
    pub(super) fn by_path(text: &str) -> Result<Self, String> {
        let rename = |entry: &Document| Some((text_of(entry, "oldName")?, text_of(entry, "newName")?));
        let renames = entries(text)?.iter().map(rename).collect::<Option<_>>();
        renames.map(Self::ByPath).ok_or_else(|| "each element requires oldName and newName".to_owned())
    }

    /// Reads `field.renamer.regexp`.
    pub(super) fn by_regex(text: &str) -> Result<Self, String> {
        let mut budget = ottla_pattern::Budget::of_property();
        let rename = |entry: &Document| {
            let texts = (text_of(entry, "regexp"), text_of(entry, "pattern"), text_of(entry, "replace"));
            let (Some(path), Some(pattern), Some(replacement)) = texts else {
                return Err("each element requires regexp, pattern and replace".to_owned());
            };
            Ok((
                Pattern::whole(&path, &mut budget)?,
                Pattern::new(&pattern, &mut budget)?,
                replacement_of(&replacement),
            ))
        };
        entries(text)?.iter().map(rename).collect::<Result<_, _>>().map(Self::ByRegex)
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::ByPath(renames) => renames.is_empty(),
            Self::ByRegex(renames) => renames.is_empty(),
        }
    }

    pub(super) fn apply(&self, document: &mut SinkDocument) -> Result<(), DataError> {
        if self.is_empty() {
            return Ok(());
        }
        if let Some(key) = document.key()? {
            self.rename("key", key)?;
        }
        document.value()?.map_or(Ok(()), |value| self.rename("value", value))
    }

    fn name(&self, path: &str, name: &str) -> Result<String, DataError> {
        let path = format!("{path}.{name}");
        Ok(match self {
            Self::ByPath(renames) => renames.get(&path).cloned().unwrap_or_else(|| name.to_owned()),
            Self::ByRegex(renames) => {
                let mut name = name.to_owned();
                for (paths, part, new) in renames {
                    if paths.is_match(&path).map_err(DataError::new)? {
                        name = part
                            .search(&name, |regex, name| regex.try_replacen(name, 0, new.as_str()))
                            .map_err(DataError::new)?
                            .into_owned();
                    }
                }
                name
            }
        })
    }

    /// Fields with new names go to the end.
    fn rename(&self, path: &str, document: &mut Document) -> Result<(), DataError> {
        let (mut kept, mut renamed) = (Vec::with_capacity(document.0.len()), Vec::new());
        for (name, mut value) in std::mem::take(&mut document.0) {
            let new = self.name(path, &name)?;
            if let Bson::Document(inner) = &mut value {
                self.rename(&format!("{path}.{new}"), inner)?;
            }
            if new == name { kept.push((name, value)) } else { renamed.push((new, value)) }
        }
        *document = Document(kept);
        for (name, value) in renamed {
            if document.has(&name) {
                return Err(DataError::new(format!("two fields in {path} would be named {name}")));
            }
            document.0.push((name, value));
        }
        Ok(())
    }
}

/// The documents of a list in JSON. Backslashes that JSON does not know stand for themselves.
fn entries(text: &str) -> Result<Vec<Document>, String> {
    let text = if text.trim().is_empty() { "[]" } else { text };
    let value = Bson::from_json(text).or_else(|_| Bson::from_json(&text.replace('\\', "\\\\")));
    let value = value.map_err(|error| error.to_string())?;
    let elements = value.as_array().and_then(|all| all.iter().map(|one| one.as_document().cloned()).collect());
    elements.ok_or_else(|| "expected a list of documents".to_owned())
}

fn text_of(entry: &Document, name: &str) -> Option<String> {
    entry.get(name).and_then(Bson::as_str).map(str::to_owned)
}

/// A replacement of Java, whose groups have numbers of one digit here, and whose backslashes take the meaning of what
/// follows.
fn replacement_of(java: &str) -> String {
    let (mut out, mut letters) = (String::new(), java.chars().peekable());
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => match letters.next() {
                Some('$') => out.push_str("$$"),
                Some(other) => out.push(other),
                None => {}
            },
            '$' => match letters.next_if(char::is_ascii_digit) {
                Some(digit) => out.push_str(&format!("${{{digit}}}")),
                None => out.push('$'),
            },
            _ => out.push(letter),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Data, Value};

    use super::*;
    use crate::mongodb::bson::Style;

    fn renamed(renames: &Renames, value: &str) -> Result<String, DataError> {
        let data = |text: &str| Data { schema: None, value: Value::String(text.to_owned()) };
        let mut document = SinkDocument::new(data("{a: 1}"), data(value));
        renames.apply(&mut document)?;
        Ok(document.value()?.unwrap().to_json(Style::Relaxed))
    }

    #[test]
    fn fields_get_new_names() {
        let mapping = r#"[{"oldName": "value.a", "newName": "b"}, {"oldName": "value.b.c", "newName": "d"}]"#;
        let by_path = Renames::by_path(mapping).unwrap();
        assert_eq!(renamed(&by_path, "{a: {c: 1}, x: 2}"), Ok(r#"{"x": 2, "b": {"d": 1}}"#.to_owned()));
        assert!(renamed(&by_path, "{a: 1, b: 2}").unwrap_err().message.contains("named b"), "no field is lost");
        let regex = r#"[{"regexp": "^value\..*my.*$", "pattern": "my(.)", "replace": "$1_\$"}]"#;
        let by_regex = Renames::by_regex(regex).unwrap();
        assert_eq!(renamed(&by_regex, "{myA: 1, other: 2}"), Ok(r#"{"other": 2, "A_$": 1}"#.to_owned()));
    }

    #[test]
    fn other_texts_are_refused() {
        assert!(Renames::by_path("{}").is_err());
        assert!(Renames::by_path("[{oldName: 'a'}]").is_err());
        assert!(Renames::by_regex("[{regexp: '(', pattern: 'a', replace: 'b'}]").is_err());
        assert!(Renames::by_path("").unwrap().is_empty());
    }
}

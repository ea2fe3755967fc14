//! [`FieldSpellings`]: how JSON records spell the nested fields that a result has in upper case.

use std::collections::BTreeMap;

/// Limits what the spellings add to the header of a response.
const MAX_FIELDS: usize = 1_000;

/// The spelling of each field by its name in upper case; `None` if it has several.
#[derive(Debug, Clone, Default)]
pub(crate) struct FieldSpellings(BTreeMap<String, Option<String>>);

impl FieldSpellings {
    pub(super) fn add(&mut self, upper: &str, spelling: &str) {
        if let Some(known) = self.0.get_mut(upper) {
            known.take_if(|known| known != spelling);
        } else if self.0.len() < MAX_FIELDS {
            self.0.insert(upper.to_owned(), Some(spelling.to_owned()));
        }
    }

    /// The spelling of a field that has one.
    pub(crate) fn get(&self, upper: &str) -> Option<&str> {
        self.0.get(upper)?.as_deref()
    }

    /// An object with a member for each field that has one spelling.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        self.0.iter().filter_map(|(upper, spelling)| Some((upper.as_str(), spelling.as_deref()?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_list_takes_no_new_field_but_notices_a_second_spelling() {
        let mut spellings = FieldSpellings::default();
        (0..=MAX_FIELDS).for_each(|n| spellings.add(&format!("F{n}"), &format!("f{n}")));
        spellings.add("F0", "F0");
        let json = spellings.to_json();
        assert_eq!(json.as_object().map(serde_json::Map::len), Some(MAX_FIELDS - 1));
        assert_eq!([json.get("F0"), json.get(format!("F{MAX_FIELDS}"))], [None, None]);
        assert_eq!(json["F1"], "f1");
    }
}

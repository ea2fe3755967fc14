//! How the names of Rust types and variants match the names of branches.

use std::fmt;

/// The name of a branch, a Rust type or a variant. Displayed as the full name.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Name<'a> {
    /// Empty if there is none.
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
}

impl<'a> Name<'a> {
    pub(crate) const NULL: Name<'static> = Name { namespace: "", name: "null" };

    pub(crate) fn new(full_name: &'a str) -> Self {
        let (namespace, name) = full_name.rsplit_once('.').unwrap_or(("", full_name));
        Self { namespace, name }
    }

    /// Whether this name of a variant matches a branch: 0 for its full name, 1 without the namespace, and 2 more if
    /// the case differs.
    pub(crate) fn distance(self, branch: Name<'_>) -> Option<u8> {
        let is_full = self.namespace == branch.namespace;
        let is_match = (is_full || self.namespace.is_empty()) && self.name.eq_ignore_ascii_case(branch.name);
        is_match.then(|| u8::from(!is_full) + 2 * u8::from(self.name != branch.name))
    }
}

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.namespace.is_empty() { "" } else { "." };
        write!(f, "{:.100}{dot}{:.100}", self.namespace, self.name)
    }
}

/// The items that have the lowest distance.
pub(crate) fn closest<T>(items: impl Iterator<Item = (u8, T)> + Clone) -> impl Iterator<Item = T> {
    let lowest = items.clone().map(|(distance, _)| distance).min();
    items.filter(move |(distance, _)| Some(*distance) == lowest).map(|(_, item)| item)
}

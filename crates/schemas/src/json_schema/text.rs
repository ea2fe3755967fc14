//! The text of a schema without white space. Numbers keep their digits, which a parsed number may lose.

use crate::json::Json;
use crate::json::node::{Node, last_of_each_key};
use crate::json::reader::{self, STANDARD};

/// The order of an object's members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// As in the text.
    Kept,
    /// By name.
    Sorted,
}

/// Writes a text again that [`Json::parse`] has read, which also bounds its nesting.
pub(super) fn compact(text: &str, order: Order) -> String {
    let Ok(mut node) = reader::parse::<Node<'_>, STANDARD>(text) else { return text.to_owned() };
    arrange(&mut node, order);
    let mut out = String::with_capacity(text.len());
    node.write(&mut out);
    out
}

/// The text of a value with sorted members: equal for equal values.
pub(super) fn sorted(value: &Json) -> String {
    compact(&value.to_string(), Order::Sorted)
}

/// Orders the members of each object. A repeated member has its last value.
fn arrange(node: &mut Node<'_>, order: Order) {
    match node {
        Node::Array(elements) => elements.iter_mut().for_each(|element| arrange(element, order)),
        Node::Object(members) => {
            *members = last_of_each_key(std::mem::take(members));
            if order == Order::Sorted {
                members.sort_by(|(a, _), (b, _)| a.encode_utf16().cmp(b.encode_utf16()));
            }
            members.iter_mut().for_each(|(_, value)| arrange(value, order));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_loses_white_space_and_repeated_members_only() {
        let cases = [
            (r#" { "b" : 1.50 , "a" : [ 1 , { } , [ ] ] } "#, r#"{"b":1.50,"a":[1,{},[]]}"#),
            (r#"{"a": 1e400000000000000000000, "é\u00e9\/\"": "\\"}"#, r#"{"a":1e400000000000000000000,"éé/\"":"\\"}"#),
            (r#"{"a":1,"b":2,"a":123456789012345678901234567890}"#, r#"{"a":123456789012345678901234567890,"b":2}"#),
            (" true ", "true"),
            (r#""a b""#, r#""a b""#),
        ];
        for (text, expected) in cases {
            assert_eq!(compact(text, Order::Kept), expected);
        }
    }

    #[test]
    fn members_are_sorted_at_each_level() {
        let text = r#"{"b":{"d":1,"c":[{"z":0,"y":0}]},"a":0}"#;
        assert_eq!(compact(text, Order::Sorted), r#"{"a":0,"b":{"c":[{"y":0,"z":0}],"d":1}}"#);
    }
}

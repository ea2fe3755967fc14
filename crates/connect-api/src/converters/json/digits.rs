//! Finds the numbers in JSON without a schema whose digits a double cannot hold.

use std::io::{Cursor, Write as _};

use super::node::Node;
use crate::DataError;

/// Whether a number is anything other than a double, printed with some precision.
pub(super) fn is_inexact(text: &str, double: f64) -> bool {
    if text.len() <= f64::DIGITS as usize {
        return !double.is_finite();
    }
    // Most long numbers are doubles in their shortest form, which is recognized without an allocation.
    let mut shortest = Cursor::new([0; 32]);
    if write!(shortest, "{double:?}").is_ok()
        && shortest.get_ref().get(..shortest.position() as usize) == Some(text.as_bytes())
    {
        return false;
    }
    let digits = significant_digits(text);
    !digits.is_empty()
        && digits != significant_digits(&format!("{double:e}"))
        && digits != significant_digits(&format!("{double:.*e}", (digits.len() - 1).min(MAX_DIGITS)))
}

/// No double has more significant digits.
const MAX_DIGITS: usize = 767;

fn significant_digits(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa.replace(['-', '.'], "").trim_matches('0').to_owned()
}

/// Fails for the first such number, and names its field.
pub(super) fn check(node: &Node<'_>) -> Result<(), DataError> {
    match node {
        Node::Number(text) if text.contains(['.', 'e', 'E']) && text.parse().is_ok_and(|d| is_inexact(text, d)) => {
            Err(DataError::new(
                "a double cannot hold the digits of this number; write it as a string or with a schema, or set \
                 value.converter.allow.lossy.conversions=true, next to value.converter, to round it",
            ))
        }
        Node::Array(elements) => elements.iter().try_for_each(check),
        Node::Object(members) => members.iter().try_for_each(|(name, node)| check(node).map_err(|e| e.context(name))),
        _ => Ok(()),
    }
}

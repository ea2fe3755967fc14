//! Which branches of a union a value selects. [`Avro`](super::Avro) states the rule.

use ottla_schemas::avro::types::{Definition, Kind, Primitive, Type};
use ottla_schemas::avro::{Fault, Schema};

use super::{full_name, is_null};
use crate::value::{Invalid, Name, Value, closest};

#[derive(Clone, Copy)]
pub(super) struct Union<'a> {
    pub(super) schema: &'a Schema,
    pub(super) branches: &'a [Type],
}

impl<'a> Union<'a> {
    /// The branch that a variant with data names.
    pub(super) fn of_variant(self, variant: Name<'_>) -> Result<usize, Invalid> {
        self.named(variant, |_| true)?.ok_or_else(|| Invalid::new(Fault::UnknownName(variant.to_string())))
    }

    /// The record, enum or fixed type that has the name of a value's type. The outermost name comes first.
    pub(super) fn of_type(self, value: &Value<'_>) -> Result<Option<usize>, Invalid> {
        let Value::Named(name, inner) = value else { return Ok(None) };
        let is_unit = matches!(inner.unnamed(), Value::UnitVariant(_));
        let found = self.named(*name, |branch| {
            full_name(self.schema, branch).name == name.name
                && self.definition(branch).is_some_and(|of| !is_unit || matches!(of, Definition::Enum { .. }))
        })?;
        if found.is_some() { Ok(found) } else { self.of_type(inner) }
    }

    /// The `null` or the empty record that a unit variant names.
    pub(super) fn of_unit(self, value: &Value<'_>) -> Result<Option<usize>, Invalid> {
        let Value::UnitVariant(variant) = value.unnamed() else { return Ok(None) };
        self.named(Name::new(variant), |branch| {
            is_null(branch)
                || matches!(self.definition(branch), Some(Definition::Record { fields, .. }) if fields.is_empty())
        })
    }

    /// How far a branch is from the kind of a value: 0 for its own kind, 1 for another integer, 2 for a conversion.
    pub(super) fn distance(self, branch: &Type, value: &Value<'_>) -> Option<u8> {
        match (&branch.kind, self.definition(branch), value.unnamed()) {
            (Kind::Primitive(Primitive::Null), _, Value::Null)
            | (Kind::Primitive(Primitive::Int), _, Value::Int(_))
            | (Kind::Primitive(Primitive::Long), _, Value::Integer(_))
            | (Kind::Primitive(Primitive::Float), _, Value::Float(_))
            | (Kind::Primitive(Primitive::Double), _, Value::Double(_))
            | (Kind::Primitive(Primitive::String), _, Value::String(_))
            | (Kind::Primitive(Primitive::Bytes), _, Value::Bytes(_))
            | (Kind::Array(_), _, Value::Array(_))
            | (Kind::Map(_), _, Value::Map(_))
            | (_, Some(Definition::Record { .. }), Value::Struct(_) | Value::Map(_))
            | (_, Some(Definition::Enum { .. }), Value::UnitVariant(_)) => Some(0),
            (Kind::Primitive(Primitive::Int | Primitive::Long), _, Value::Int(_) | Value::Integer(_)) => Some(1),
            (Kind::Primitive(Primitive::Null), _, _) | (_, _, Value::Null) => None,
            _ => Some(2),
        }
    }

    pub(super) fn ambiguous(self, first: usize, second: usize) -> Invalid {
        let [first, second] = [first, second].map(|index| full_name(self.schema, &self.branches[index]));
        Invalid::new(format!("the value fits both {first} and {second}; use an enum variant named like one branch"))
    }

    /// The eligible branch that matches a name best.
    fn named(self, name: Name<'_>, is_eligible: impl Fn(&Type) -> bool) -> Result<Option<usize>, Invalid> {
        let mut matching = closest(self.branches.iter().enumerate().filter_map(|(index, branch)| {
            let distance = name.distance(full_name(self.schema, branch))?;
            is_eligible(branch).then_some((distance, index))
        }));
        match (matching.next(), matching.next()) {
            (Some(first), Some(second)) => Err(self.ambiguous(first, second)),
            (found, _) => Ok(found),
        }
    }

    fn definition(self, branch: &Type) -> Option<&'a Definition> {
        let Kind::Named(id) = &branch.kind else { return None };
        Some(&self.schema.named_type(*id).definition)
    }
}

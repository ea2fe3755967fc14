//! Connect's schema of a JSON Schema.

mod project;

use std::collections::HashSet;

use std::sync::Arc;

use ottla_schemas::json::Json;
use ottla_schemas::json_schema::{Criterion, Node, NodeId, ObjectRule, Rest, Rule, Schema as JsonSchema};

use self::project::{is_union, undeclared, untyped};
use super::options::{ENUM, NULL_SYMBOL, Options};
use crate::DataError;
use crate::converters::json::{ADDITIONAL, OMITTED, ONE_OF, ValueReader, parse_json};
use crate::converters::projection::{Target, column, element, projected_struct, unmatched};
use crate::converters::registry::Budget;
use crate::converters::registry::union_orders::UnionOrders;
use crate::data::{Field, Schema, Type};
use crate::warnings::{EMPTY_STRUCT, UNTYPED};

/// Reads one schema.
pub(super) struct Adopter<'a> {
    options: Options,
    values: ValueReader,
    json: &'a JsonSchema,
    budget: Budget,
    /// The schemas around the current one, with the addresses of their targets.
    open: Vec<(NodeId, Option<usize>)>,
    /// Whether a converter generated the schema. Then an object without properties is an empty struct.
    is_generated: bool,
    /// The name of the closest property around the current schema.
    property: &'a str,
    pub(super) orders: Option<&'a UnionOrders>,
    /// Whether the columns of a union's branches could depend on their order in another version.
    pub(super) needs_orders: bool,
    /// The branches of all unions.
    pub(super) branches: Vec<(Arc<Schema>, NodeId)>,
}

/// A member of an object, and whether the object requires it.
type Property<'a> = (&'a str, NodeId, bool);

impl<'a> Adopter<'a> {
    pub(super) fn new(options: Options, values: ValueReader, json: &'a JsonSchema) -> Self {
        let is_generated = json.canonical().contains("\"connect.index\"");
        Self {
            options,
            values,
            json,
            budget: Budget::default(),
            open: Vec::new(),
            is_generated,
            property: "",
            orders: None,
            needs_orders: false,
            branches: Vec::new(),
        }
    }

    pub(super) fn schema(&mut self, id: NodeId, target: Target<'_>) -> Result<Schema, DataError> {
        let id = self.json.follow(id);
        let key = (id, target.map(|target| std::ptr::from_ref(target) as usize));
        let is_recursive = self.open.contains(&key);
        self.budget.enter()?;
        self.open.push(key);
        let json = self.json;
        let node = json.node(id);
        let schema = match (&node.rule, target) {
            _ if is_recursive => Ok(untyped(target)),
            (Rule::Combined(Criterion::Any | Criterion::One, parts), _) => self.union(node, parts, target),
            (_, Some(target)) if is_union(target) && self.is_single_branch(id) => self.projected_union(&[id], target),
            (Rule::Combined(_, parts), _) => self.all(parts, target),
            (_, Some(target)) if !project::is_typed(node, target) => Ok(untyped(Some(target))),
            _ => self.plain(node, target),
        };
        self.open.pop();
        self.budget.leave();
        schema.and_then(|schema| self.budget.count(&schema).map(|()| schema))
    }

    fn plain(&mut self, node: &'a Node, target: Target<'_>) -> Result<Schema, DataError> {
        let connect_type = node.extension("connect.type").and_then(Json::as_str);
        let schema = match &node.rule {
            Rule::Boolean => Schema::new(Type::Boolean),
            Rule::Number(rule) => Schema::new(match connect_type {
                Some("int8") => Type::Int8,
                Some("int16") => Type::Int16,
                Some("int32") => Type::Int32,
                Some("float32") => Type::Float32,
                Some("bytes") => Type::Bytes,
                _ if rule.integer => Type::Int64,
                _ => Type::Float64,
            }),
            Rule::String(_) => Schema::new(if connect_type == Some("bytes") { Type::Bytes } else { Type::String }),
            Rule::Enum(values) => enumeration(values),
            Rule::Const(value) => enumeration(std::slice::from_ref(value)),
            Rule::Array(rule) => {
                // In a tuple, `items` describes only the remaining elements.
                let items = rule.items.filter(|_| rule.prefix.is_empty());
                Schema::new(match items.and_then(|items| self.entry(items)).filter(|_| connect_type == Some("map")) {
                    Some((key, value)) => Type::Map(self.schema(key, None)?.into(), self.element(Some(value), target)?),
                    None => Type::Array(self.element(items, target)?),
                })
            }
            Rule::Object(rule) => self.object(rule, connect_type == Some("map"), target)?,
            _ => return Ok(untyped(target)),
        };
        self.described(schema, node)
    }

    /// The schema of the elements of an array, or of the values of a map.
    fn element(&mut self, id: Option<NodeId>, target: Target<'_>) -> Result<Arc<Schema>, DataError> {
        let target = element(target);
        id.map_or_else(|| Ok(untyped(target)), |id| self.schema(id, target)).map(Arc::new)
    }

    /// Whether an object has only properties with arbitrary names.
    fn is_dictionary(&self, rule: &ObjectRule) -> bool {
        rule.properties.is_empty()
            && match rule.additional {
                Rest::Schema(_) => true,
                Rest::Open if !self.is_generated => true,
                _ => !rule.patterns.is_empty(),
            }
    }

    fn object(&mut self, rule: &'a ObjectRule, is_map: bool, target: Target<'_>) -> Result<Schema, DataError> {
        if !target.map_or(is_map || self.is_dictionary(rule), |target| matches!(target.kind, Type::Map(..))) {
            let is_open = rule.additional != Rest::Closed || !rule.patterns.is_empty();
            return self.record(properties(rule), is_open, target);
        }
        let values = match (rule.additional, rule.patterns.as_slice()) {
            (Rest::Schema(values), []) | (Rest::Closed, &[(_, values)]) => Some(values),
            _ => None,
        };
        let values = self.element(values.filter(|_| is_map || rule.properties.is_empty()), target)?;
        Ok(Schema::new(Type::Map(Arc::new(Schema::new(Type::String)), values)))
    }

    /// The schemas of key and value, if the items of an array are entries of a map.
    fn entry(&self, items: NodeId) -> Option<(NodeId, NodeId)> {
        let Rule::Object(rule) = &self.json.node(self.json.follow(items)).rule else { return None };
        let property = |name| rule.properties.iter().find(|(known, _)| known == name).map(|(_, id)| *id);
        Some((property("key")?, property("value")?))
    }

    /// A struct, with its fields in the order that `connect.index` gives.
    fn record(
        &mut self,
        properties: Vec<Property<'a>>,
        is_open: bool,
        target: Target<'_>,
    ) -> Result<Schema, DataError> {
        let names = properties.iter().map(|(name, ..)| *name);
        let additional = match target {
            Some(target) if is_open => unmatched(target, names).into_iter().map(undeclared).collect(),
            None if is_open && self.options.preserves_additional => {
                let map = Type::Map(Schema::new(Type::String).into(), untyped(None).into());
                vec![Field { name: ADDITIONAL.to_owned(), schema: Schema::new(map).optional().into() }]
            }
            _ => Vec::new(),
        };
        let (mut fields, mut unread) = (Vec::with_capacity(properties.len()), Vec::new());
        for (place, (name, id, is_required)) in properties.into_iter().enumerate() {
            if self.options.preserves_additional && name == ADDITIONAL {
                return Err(DataError::new(format!(
                    "preserve.additional.properties reserves the property name {name}"
                )));
            }
            let target = match target.map(|target| column(target, name)) {
                Some(None) => {
                    unread.push(name);
                    continue;
                }
                column => column.flatten().map(|column| &*column.schema),
            };
            let outer = std::mem::replace(&mut self.property, name);
            if !self.is_generated && target.is_some_and(project::has_empty_struct) {
                EMPTY_STRUCT.report(name);
            }
            let index = match self.json.node(id).extension("connect.index") {
                Some(Json::Number(index)) => index.as_u64().and_then(|index| usize::try_from(index).ok()),
                _ => None,
            };
            let mut schema = self.schema(id, target).map_err(|error| error.context(name))?;
            self.property = outer;
            if target.is_none() && project::is_text(&schema) {
                UNTYPED.report(name);
            }
            schema.is_optional |= self.options.has_optional_members && !is_required;
            if self.options.omits_nulls && !is_required && !schema.is_optional && schema.default.is_none() {
                schema.is_optional = true;
                schema.parameters.insert(OMITTED.to_owned(), String::new());
            }
            fields.push((index.unwrap_or(place), Field { name: name.to_owned(), schema: schema.into() }));
        }
        fields.sort_by_key(|(index, _)| *index);
        Ok(projected_struct(fields.into_iter().map(|(_, field)| field).chain(additional).collect(), &unread, target))
    }

    /// An optional schema for `null` and one other schema, or a struct with a field for each branch.
    fn union(&mut self, node: &'a Node, parts: &'a [NodeId], target: Target<'_>) -> Result<Schema, DataError> {
        let json = self.json;
        let is_null = |id: &NodeId| matches!(json.node(json.follow(*id)).rule, Rule::Null);
        match parts {
            [only] if self.options.flattens_singletons => return self.schema(*only, target),
            [null, other] | [other, null] if is_null(null) && !is_null(other) => {
                return self.schema(*other, target).map(Schema::optional);
            }
            _ => {}
        }
        let branches: Vec<NodeId> = parts.iter().copied().filter(|part| !is_null(part)).collect();
        let mut schema = match target {
            Some(target) if is_union(target) => self.projected_union(&branches, target)?,
            Some(_) => return Ok(untyped(target)),
            None => {
                let mut fields = Vec::with_capacity(branches.len());
                for id in branches {
                    let schema = self.schema(id, None)?;
                    fields.push(self.branch(branch_name(fields.len()), schema, id));
                }
                Schema::new(Type::Struct(fields)).named(ONE_OF)
            }
        };
        schema.is_optional = parts.iter().any(is_null);
        self.described(schema, node)
    }

    fn branch(&mut self, name: String, schema: Schema, id: NodeId) -> Field {
        let schema = Arc::new(schema.optional());
        self.branches.push((Arc::clone(&schema), id));
        Field { name, schema }
    }

    /// A struct with the members of all parts. Without members, the part that says the most counts.
    fn all(&mut self, parts: &'a [NodeId], target: Target<'_>) -> Result<Schema, DataError> {
        let found = self.collect(parts);
        if !found.is_empty() {
            if target.is_some_and(|target| !matches!(target.kind, Type::Struct(_))) {
                return Ok(untyped(target));
            }
            return self.record(found, true, target);
        }
        self.main_part(parts).map_or_else(|| Ok(untyped(target)), |part| self.schema(part, target))
    }

    /// The part of an `allOf` that determines its type.
    fn main_part(&self, parts: &[NodeId]) -> Option<NodeId> {
        let json = self.json;
        let rule = |id: &NodeId| &json.node(json.follow(*id)).rule;
        let has_number = parts.iter().any(|part| matches!(rule(part), Rule::Number(_)));
        let rank = |id: &NodeId| match rule(id) {
            Rule::Combined(..) => 0,
            Rule::Number(_) => 1,
            // The constants of a number are no strings.
            Rule::Enum(_) if !has_number => 2,
            Rule::String(_) => 3,
            Rule::Boolean | Rule::Array(_) | Rule::Object(_) => 4,
            _ => 5,
        };
        parts.iter().copied().min_by_key(rank)
    }

    /// The members of objects, also of those in references and in an `allOf`. A later one replaces an earlier one.
    /// A chain of references may be long, so this is no recursion.
    fn collect(&self, parts: &[NodeId]) -> Vec<Property<'a>> {
        let (mut found, mut seen) = (Vec::<Property<'a>>::new(), HashSet::new());
        let mut open: Vec<NodeId> = parts.iter().rev().copied().collect();
        while let Some(id) = open.pop().map(|part| self.json.follow(part)) {
            match &self.json.node(id).rule {
                _ if !seen.insert(id) => {}
                Rule::Combined(Criterion::All, parts) => open.extend(parts.iter().rev()),
                Rule::Object(rule) => {
                    for property in properties(rule) {
                        found.retain(|(name, ..)| *name != property.0);
                        found.push(property);
                    }
                }
                _ => {}
            }
        }
        found
    }

    fn described(&self, mut schema: Schema, node: &Node) -> Result<Schema, DataError> {
        schema.name = schema.name.or_else(|| node.title.clone());
        schema.doc.clone_from(&node.description);
        if let Some(Json::Number(version)) = node.extension("connect.version") {
            schema.version = version.as_i64().and_then(|version| i32::try_from(version).ok());
        }
        for (name, value) in node.extension("connect.parameters").and_then(Json::as_object).unwrap_or_default() {
            let value =
                value.as_str().ok_or_else(|| DataError::new("a value of connect.parameters is not a string"))?;
            schema.parameters.insert(name.clone(), value.to_owned());
        }
        if let Some(default) = node.default.as_ref().filter(|default| **default != Json::Null) {
            let text = default.to_string();
            // JSON Schema does not require a default to be valid.
            schema.default = self.values.value(Some(&schema), Some(&parse_json(&text)?)).ok();
        }
        Ok(schema)
    }
}

fn branch_name(index: usize) -> String {
    format!("{ONE_OF}.field.{index}")
}

fn properties(rule: &ObjectRule) -> Vec<Property<'_>> {
    let required: std::collections::HashSet<&str> = rule.required.iter().map(String::as_str).collect();
    rule.properties.iter().map(|(name, id)| (name.as_str(), *id, required.contains(name.as_str()))).collect()
}

/// A string whose parameters keep the values.
fn enumeration(values: &[Json]) -> Schema {
    if values.iter().any(|value| !matches!(value, Json::String(_) | Json::Null)) {
        return untyped(None);
    }
    let mut schema = Schema::new(Type::String);
    schema.is_optional = values.contains(&Json::Null);
    schema.parameters.insert(ENUM.to_owned(), String::new());
    for value in values {
        let symbol = match value {
            Json::Null => NULL_SYMBOL.to_owned(),
            Json::String(text) => text.clone(),
            other => other.to_string(),
        };
        schema.parameters.insert(format!("{ENUM}.{symbol}"), symbol);
    }
    schema
}

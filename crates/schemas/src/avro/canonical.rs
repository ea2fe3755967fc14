//! The writer of canonical texts: attributes in a fixed order, and each named type in full where it comes first.

use std::collections::HashSet;

use super::Schema;
use super::text::{write, write_string};
use super::types::{Definition, Field, Kind, Name, NamedId, NamedType, Order, Properties, Type};
use crate::json::Json;
use crate::json::reader::MAX_DEPTH;

/// Writes a schema. The named types in `known` are written as names only. `None` if the text is nested too deeply.
pub(super) fn text(schema: &Schema, known: &[NamedId]) -> Option<String> {
    let mut is_known = vec![false; schema.named.len()];
    for id in known {
        if let Some(is_known) = is_known.get_mut(id.0) {
            *is_known = true;
        }
    }
    let mut writer = Writer { schema, is_known, out: String::new(), nesting: 0, is_too_deep: false };
    writer.schema_type(&schema.root, "");
    (!writer.is_too_deep).then_some(writer.out)
}

struct Writer<'a> {
    schema: &'a Schema,
    is_known: Vec<bool>,
    out: String,
    nesting: usize,
    is_too_deep: bool,
}

impl<'a> Writer<'a> {
    fn schema_type(&mut self, schema_type: &'a Type, namespace: &str) {
        if self.nesting > MAX_DEPTH || self.is_too_deep {
            self.is_too_deep = true;
            return;
        }
        self.nesting += 1;
        match &schema_type.kind {
            Kind::Primitive(primitive) if schema_type.properties.is_empty() => {
                write_string(primitive.name(), &mut self.out)
            }
            Kind::Primitive(primitive) => {
                self.out.push_str("{\"type\":");
                write_string(primitive.name(), &mut self.out);
                self.close(&schema_type.properties);
            }
            Kind::Array(items) => {
                self.out.push_str("{\"type\":\"array\",\"items\":");
                self.schema_type(items, namespace);
                self.close(&schema_type.properties);
            }
            Kind::Map(values) => {
                self.out.push_str("{\"type\":\"map\",\"values\":");
                self.schema_type(values, namespace);
                self.close(&schema_type.properties);
            }
            Kind::Union(branches) => {
                self.list(branches, |writer, branch| writer.schema_type(branch, namespace));
            }
            Kind::Named(id) => self.named(*id, namespace),
        }
        self.nesting -= 1;
    }

    fn named(&mut self, id: NamedId, namespace: &str) {
        let named = self.schema.named_type(id);
        match self.is_known.get_mut(id.0) {
            Some(is_known) if !*is_known => {
                *is_known = true;
                // Each definition adds an object; each field adds an array and an object.
                self.nesting += 2;
                self.definition(named, namespace);
                self.nesting -= 2;
            }
            _ => write_string(&named.name.relative_to(namespace), &mut self.out),
        }
    }

    fn definition(&mut self, named: &'a NamedType, namespace: &str) {
        let own = &named.name.namespace;
        let kind = match &named.definition {
            Definition::Record { is_error: true, .. } => "error",
            definition => definition.kind_name(),
        };
        self.out.push_str("{\"type\":");
        write_string(kind, &mut self.out);
        self.string("name", &named.name.name);
        if own != namespace {
            self.string("namespace", own);
        }
        if let Some(doc) = &named.doc {
            self.string("doc", doc);
        }
        match &named.definition {
            Definition::Record { fields, .. } => {
                self.key("fields");
                self.list(fields, |writer, field| writer.field(field, own));
            }
            Definition::Enum { symbols, default } => {
                self.key("symbols");
                self.list(symbols, |writer, symbol| write_string(symbol, &mut writer.out));
                if let Some(default) = default {
                    self.string("default", default);
                }
            }
            Definition::Fixed { size } => {
                self.key("size");
                self.out.push_str(&size.to_string());
            }
        }
        self.properties(&named.properties);
        // A reader takes an alias without a namespace as one of the type's namespace.
        let alias = |alias: &Name| Name::new(&alias.to_string(), own).relative_to(own).into_owned();
        self.aliases(named.aliases.iter().map(alias));
        self.out.push('}');
    }

    fn field(&mut self, field: &'a Field, namespace: &str) {
        self.out.push_str("{\"name\":");
        write_string(&field.name, &mut self.out);
        self.key("type");
        self.schema_type(&field.field_type, namespace);
        if let Some(doc) = &field.doc {
            self.string("doc", doc);
        }
        if let Some(default) = &field.default {
            self.value("default", default);
        }
        if field.order != Order::Ascending {
            self.string("order", field.order.name());
        }
        self.aliases(field.aliases.iter().cloned());
        self.close(&field.properties);
    }

    /// Writes each alias once: `Old` and `n.Old` are one alias of a type in the namespace `n`.
    fn aliases(&mut self, mut aliases: impl Iterator<Item = String>) {
        let Some(first) = aliases.next() else { return };
        self.key("aliases");
        self.out.push('[');
        write_string(&first, &mut self.out);
        let mut written = HashSet::from([first]);
        for alias in aliases.filter(|alias| written.insert(alias.clone())) {
            self.out.push(',');
            write_string(&alias, &mut self.out);
        }
        self.out.push(']');
    }

    fn list<T>(&mut self, elements: &'a [T], mut write: impl FnMut(&mut Self, &'a T)) {
        self.out.push('[');
        for (i, element) in elements.iter().enumerate() {
            self.out.push_str(if i == 0 { "" } else { "," });
            write(self, element);
        }
        self.out.push(']');
    }

    fn properties(&mut self, properties: &Properties) {
        for (key, value) in properties {
            self.value(key, value);
        }
    }

    fn close(&mut self, properties: &Properties) {
        self.properties(properties);
        self.out.push('}');
    }

    fn key(&mut self, key: &str) {
        self.out.push(',');
        write_string(key, &mut self.out);
        self.out.push(':');
    }

    fn value(&mut self, key: &str, value: &Json) {
        self.key(key);
        write(value, &mut self.out);
    }

    fn string(&mut self, key: &str, text: &str) {
        self.key(key);
        write_string(text, &mut self.out);
    }
}

//! Connect's schema of a message, with the [`Shape`] of its values.

mod project;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_schemas::protobuf::Codec;
use ottla_schemas::protobuf::model::{
    Enum, Field as ProtobufField, FieldType, Label, Message, OptionSetting, OptionValue, Scalar,
};

use super::declarations::{Declaration, Declarations, wrapper};
use super::options::{ENTRY, ENUM, Options, PRECISION, TAG, TYPE, UNION};
use super::shape::{Member, Shape, Slot};
use crate::DataError;
use crate::converters::projection::{Target, element};
use crate::converters::registry::Budget;
use crate::converters::registry::renames::Renames;
use crate::data::{Field, Logical, SCALE, Schema, Type, Value};

/// Reads one schema.
pub(super) struct Adopter<'a> {
    options: Options,
    declarations: Declarations<'a>,
    budget: Budget,
    /// The names of the messages around the current one.
    open: Vec<String>,
    renames: &'a Renames,
    /// Whether a field without a column could be a column without a field under another name.
    pub(super) needs_renames: bool,
    /// The numbers of the fields that have columns, by message.
    pub(super) projected: BTreeMap<String, BTreeSet<i32>>,
    /// If set, the fields of a message get the values of an empty message as defaults.
    pub(super) defaults: Option<Codec>,
}

impl<'a> Adopter<'a> {
    pub(super) fn new(options: Options, declarations: Declarations<'a>, renames: &'a Renames) -> Self {
        Self {
            options,
            declarations,
            budget: Budget::default(),
            open: Vec::new(),
            renames,
            needs_renames: false,
            projected: BTreeMap::new(),
            defaults: None,
        }
    }

    /// The schema of a message. One of a message around a single value is that of the value.
    pub(super) fn adopt(&mut self, full_name: &str, target: Target<'_>) -> Result<(Schema, Shape), DataError> {
        if let Some(known) = wrapper(full_name) {
            return Ok(known_message(known, &[]));
        }
        match self.declarations.get(full_name) {
            Some(Declaration::Message(message)) => self.message(full_name, message, target),
            Some(Declaration::Known(known)) => Ok(known_message(known, &[])),
            _ => Err(DataError::new(format!("the schema has no message {full_name}"))),
        }
    }

    /// Counts the type of a field, and the types of its elements.
    fn count(&mut self, field: &Field) -> Result<(), DataError> {
        match &field.schema.kind {
            Type::Array(element) => self.budget.count(element)?,
            Type::Map(key, value) => self.budget.count(key).and_then(|()| self.budget.count(value))?,
            _ => {}
        }
        self.budget.count(&field.schema)
    }

    fn message(
        &mut self,
        full_name: &str,
        message: &'a Message,
        target: Target<'_>,
    ) -> Result<(Schema, Shape), DataError> {
        if let Some(target) = target {
            return self.projected_message(full_name, message, target);
        }
        if self.open.iter().any(|open| open == full_name) {
            return Err(DataError::new(format!("{full_name} is recursive, which Connect schemas do not support")));
        }
        self.budget.enter()?;
        self.open.push(full_name.to_owned());
        let (mut fields, mut slots) = (Vec::new(), Vec::new());
        for (index, oneof) in message.oneofs.iter().enumerate() {
            let (mut own_fields, mut members) = (Vec::new(), Vec::new());
            for field in &oneof.fields {
                let (field, member) = self.field(full_name, field, true, None)?;
                self.count(&field)?;
                own_fields.push(field);
                members.push(member);
            }
            if self.options.flattens_unions {
                fields.extend(own_fields);
                slots.extend(members.into_iter().map(Slot::Field));
                continue;
            }
            let scope = if self.options.is_enhanced { format!("{full_name}.") } else { String::new() };
            let schema =
                Schema::new(Type::Struct(own_fields)).named(format!("{UNION}{scope}{}", oneof.name)).optional();
            let name =
                if self.options.has_union_index { format!("{}_{index}", oneof.name) } else { oneof.name.clone() };
            self.budget.count(&schema)?;
            fields.push(Field { name, schema: schema.into() });
            slots.push(Slot::Oneof(members));
        }
        for field in &message.fields {
            let (field, member) = self.field(full_name, field, false, None)?;
            self.count(&field)?;
            fields.push(field);
            slots.push(Slot::Field(member));
        }
        self.open.pop();
        self.budget.leave();
        let mut schema = Schema::new(Type::Struct(fields)).named(self.schema_name(full_name));
        let shape = Shape::Message(slots);
        if let Some(empty) = self.defaults.as_ref().and_then(|codec| codec.decode(full_name, &[]).ok())
            && let Some(Value::Struct(values)) = super::read::value(&shape, &schema, Some(&empty), &self.budget.filling)
            && let Type::Struct(fields) = &mut schema.kind
        {
            for (field, value) in fields.iter_mut().zip(values).filter(|(_, value)| *value != Value::Null) {
                Arc::make_mut(&mut field.schema).default = Some(value);
            }
        }
        Ok((schema, shape))
    }

    fn field(
        &mut self,
        scope: &str,
        field: &'a ProtobufField,
        in_oneof: bool,
        target: Target<'_>,
    ) -> Result<(Field, Member), DataError> {
        let is_repeated = field.label == Some(Label::Repeated);
        let found = match &field.field_type {
            FieldType::Named(name) if is_repeated => self.entries(scope, name, element(target)),
            _ => Ok(None),
        };
        let found = match found.transpose() {
            Some(found) => found,
            None => self.typed(scope, field, element(target)).map(|(schema, shape)| match is_repeated {
                true => (Schema::new(Type::Array(schema.optional().into())).optional(), Shape::Array(shape.into())),
                false => (schema, shape),
            }),
        };
        let (schema, shape) = found.map_err(|error| error.context(&field.name))?;
        let schema = self.placed(schema, field.number, in_oneof, field.label == Some(Label::Optional));
        let json_name = json_name_of(field);
        self.budget.count_bytes(field.name.len() + json_name.len())?;
        let member = Member { name: field.name.clone(), json_name, shape };
        Ok((Field { name: field.name.clone(), schema: schema.into() }, member))
    }

    /// A schema as that of a field: with its number, and optional as the configuration says.
    fn placed(&self, mut schema: Schema, number: i32, in_oneof: bool, has_label: bool) -> Schema {
        schema.is_optional |= in_oneof || if self.options.has_labels { has_label } else { !self.options.has_wrappers };
        schema.parameters.insert(TAG.to_owned(), number.to_string());
        schema
    }

    /// The type of one value of a field.
    fn typed(
        &mut self,
        scope: &str,
        field: &'a ProtobufField,
        target: Target<'_>,
    ) -> Result<(Schema, Shape), DataError> {
        match &field.field_type {
            FieldType::Group(group) => {
                let (schema, shape) = self.message(&format!("{scope}.{}", group.name), group, target)?;
                Ok((schema.optional(), shape))
            }
            FieldType::Map(key, value) => {
                let keys = self.placed(scalar(*key, &[]), 1, false, false);
                let (values, shape) = self.plain(scope, value, &[], target)?;
                let values = self.placed(values, 2, false, false);
                let schema = Schema::new(Type::Map(keys.into(), values.into())).optional();
                let name = map_name(&json_name(&format!("_{}", field.name)));
                let scope = if self.options.is_enhanced { format!("{scope}.") } else { String::new() };
                Ok((schema.named(format!("{scope}{name}")), Shape::Map(shape.into())))
            }
            plain => self.plain(scope, plain, &meta(field), target),
        }
    }

    fn plain(
        &mut self,
        scope: &str,
        field_type: &'a FieldType,
        meta: &Meta<'_>,
        target: Target<'_>,
    ) -> Result<(Schema, Shape), DataError> {
        let name = match field_type {
            FieldType::Scalar(kind) => return Ok((scalar(*kind, meta), Shape::Scalar)),
            FieldType::Named(name) => name,
            FieldType::Map(..) | FieldType::Group(_) => return Err(DataError::new("map values cannot be maps")),
        };
        let (schema, shape) = match self.declarations.find(scope, name) {
            Some((full_name, Declaration::Message(message))) => self.message(&full_name, message, target)?,
            Some((full_name, Declaration::Enum(declared))) => (self.enumeration(&full_name, declared), Shape::Enum),
            Some((_, Declaration::Known(known))) => match known_message(known, meta) {
                (schema, Shape::Timestamp) if self.options.is_reader => (schema, Shape::ExactTimestamp),
                other => other,
            },
            None => return Err(DataError::new(format!("{name} cannot be converted to a Connect schema"))),
        };
        Ok((schema.optional(), shape))
    }

    /// A map, if the message of a repeated field is the entry of one.
    fn entries(&mut self, scope: &str, name: &str, target: Target<'_>) -> Result<Option<(Schema, Shape)>, DataError> {
        let Some((full_name, Declaration::Message(message))) = self.declarations.find(scope, name) else {
            return Ok(None);
        };
        let [key, value] = message.fields.as_slice() else { return Ok(None) };
        let is_part = |field: &ProtobufField, name: &str| field.name == name && field.label != Some(Label::Repeated);
        if !message.name.ends_with(ENTRY)
            || !message.oneofs.is_empty()
            || !is_part(key, "key")
            || !is_part(value, "value")
        {
            return Ok(None);
        }
        if target.is_none() && self.open.contains(&full_name) {
            return Err(DataError::new(format!("{full_name} is recursive, which Connect schemas do not support")));
        }
        self.budget.enter()?;
        if target.is_some() {
            self.projected.entry(full_name.clone()).or_default().extend([key.number, value.number]);
        }
        self.open.push(full_name.clone());
        let ((key, key_member), (value, value_member)) =
            (self.field(&full_name, key, false, target)?, self.field(&full_name, value, false, target)?);
        self.budget.leave();
        self.open.pop();
        let scope =
            full_name.rsplit_once('.').filter(|_| self.options.is_enhanced).map(|(scope, _)| format!("{scope}."));
        let name = format!("{}{}", scope.unwrap_or_default(), map_name(message.name.trim_end_matches(ENTRY)));
        let schema = Schema::new(Type::Map(key.schema, value.schema)).named(name).optional();
        // A schema that was registered as a descriptor spells out the entries of its maps.
        let shape = match message.map_entry() {
            Some(_) => Shape::Map(value_member.shape.into()),
            None => Shape::Entries(key_member.shape.into(), value_member.shape.into()),
        };
        Ok(Some((schema, shape)))
    }

    /// A string, or a number, whose parameters keep the constants.
    fn enumeration(&self, full_name: &str, declared: &Enum) -> Schema {
        let kind = if self.options.has_int_enums { Type::Int32 } else { Type::String };
        let mut schema = Schema::new(kind).named(self.schema_name(full_name));
        schema.parameters.insert(ENUM.to_owned(), declared.name.clone());
        let constants = declared.constants.iter();
        schema
            .parameters
            .extend(constants.map(|constant| (format!("{ENUM}.{}", constant.name), constant.number.to_string())));
        schema
    }

    fn schema_name(&self, full_name: &str) -> String {
        let simple = full_name.rsplit('.').next().unwrap_or(full_name);
        if self.options.is_enhanced { full_name.to_owned() } else { simple.to_owned() }
    }
}

/// The entries of `confluent.field_meta`.
type Meta<'a> = [(&'a [u8], &'a [u8])];

fn meta(field: &ProtobufField) -> Vec<(&[u8], &[u8])> {
    let is_meta = |option: &&OptionSetting| matches!(option.name.as_slice(), [part] if part.extension && part.name.ends_with("field_meta"));
    let Some(OptionValue::Map(parts)) = field.options.iter().find(is_meta).map(|option| &option.value) else {
        return Vec::new();
    };
    let parameters = parts.iter().filter(|(name, _)| name == "params").flat_map(|(_, value)| match value {
        OptionValue::List(entries) => entries.as_slice(),
        entry => std::slice::from_ref(entry),
    });
    parameters.filter_map(entry_of).collect()
}

fn entry_of(entry: &OptionValue) -> Option<(&[u8], &[u8])> {
    let OptionValue::Map(parts) = entry else { return None };
    let text = |name: &str| parts.iter().find(|(known, _)| known == name).map(|(_, value)| value);
    match (text("key")?, text("value")?) {
        (OptionValue::Text(key), OptionValue::Text(value)) => Some((key, value)),
        _ => None,
    }
}

fn parameter<'m>(meta: &Meta<'m>, name: &str) -> Option<&'m str> {
    let value = meta.iter().find(|(key, _)| *key == name.as_bytes()).map(|(_, value)| *value)?;
    std::str::from_utf8(value).ok()
}

fn scalar(kind: Scalar, meta: &Meta<'_>) -> Schema {
    let mut schema = Schema::new(match kind {
        Scalar::Int32 | Scalar::Sint32 | Scalar::Sfixed32 => match parameter(meta, "connect.type") {
            Some("int8") => return Schema::new(Type::Int8),
            Some("int16") => return Schema::new(Type::Int16),
            _ => Type::Int32,
        },
        Scalar::Float => Type::Float32,
        Scalar::Double => Type::Float64,
        Scalar::Bool => Type::Boolean,
        Scalar::String => Type::String,
        Scalar::Bytes => Type::Bytes,
        _ => Type::Int64,
    });
    if matches!(schema.kind, Type::Int32 | Type::Int64) && !matches!(kind, Scalar::Int32 | Scalar::Int64) {
        schema.parameters.insert(TYPE.to_owned(), kind.name().to_owned());
    }
    schema
}

/// A message that is a value of Connect.
fn known_message(name: &str, meta: &Meta<'_>) -> (Schema, Shape) {
    let number = |name| parameter(meta, name).and_then(|value| value.parse::<i32>().ok());
    let wrapped = |kind| (Schema::new(kind), Shape::Wrapped);
    match name {
        "confluent.type.Decimal" => {
            let mut schema = Logical::Decimal { scale: number(SCALE).unwrap_or_default() }.schema();
            let precision = number("precision").map(|precision| (PRECISION.to_owned(), precision.to_string()));
            schema.parameters.extend(precision);
            (schema, Shape::Decimal)
        }
        "google.type.Date" => (Logical::Date.schema(), Shape::Date),
        "google.type.TimeOfDay" => (Logical::Time.schema(), Shape::Time),
        "google.protobuf.Timestamp" => (Logical::Timestamp.schema(), Shape::Timestamp),
        "google.protobuf.DoubleValue" => wrapped(Type::Float64),
        "google.protobuf.FloatValue" => wrapped(Type::Float32),
        "google.protobuf.Int32Value" => wrapped(Type::Int32),
        "google.protobuf.BoolValue" => wrapped(Type::Boolean),
        "google.protobuf.StringValue" => wrapped(Type::String),
        "google.protobuf.BytesValue" => wrapped(Type::Bytes),
        _ => wrapped(Type::Int64),
    }
}

fn json_name_of(field: &ProtobufField) -> String {
    match field.option("json_name") {
        Some(OptionValue::Text(name)) => String::from_utf8_lossy(name).into_owned(),
        _ => json_name(&field.name),
    }
}

/// `line_items` becomes `lineItems`.
fn json_name(name: &str) -> String {
    let mut parts = name.split('_');
    let mut json = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let mut letters = part.chars();
        json.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        json.push_str(letters.as_str());
    }
    json
}

/// `LineItems` becomes `line_items`.
fn map_name(entry: &str) -> String {
    let mut name = String::with_capacity(entry.len() + 1);
    for letter in entry.chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

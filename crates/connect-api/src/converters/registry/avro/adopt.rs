//! Connect's schema of one in Avro.

use std::sync::Arc;

use ottla_schemas::avro::Schema as AvroSchema;
use ottla_schemas::avro::types::{
    Definition, Field as AvroField, Kind, NamedId, NamedType, Primitive, Properties, Type as AvroType,
};
use ottla_schemas::json::Json;

use super::options::{
    DEFAULT_NAME, DEFAULT_PRECISION, ENUM, ENUM_DEFAULT, ENUM_DOC, FIELD_DEFAULT, FIELD_DOC, FIXED_SIZE, MAP_ENTRY,
    NAMESPACE, Options, PRECISION, RECORD_DOC, UNION,
};
use super::project::Matcher;
use super::read::default_value;
use crate::DataError;
use crate::converters::projection::{ANY_BRANCH, Target, element, projected_struct, skipped};
use crate::converters::registry::budget::{Budget, ENTRY_BYTES};
use crate::converters::registry::renames::Renames;
use crate::data::{Field, Logical, Schema, Type};
use crate::warnings::UNREAD_BRANCH;

/// Reads one schema.
pub(super) struct Adopter<'a> {
    options: Options,
    avro: &'a AvroSchema,
    /// The named types around the current one.
    open: Vec<NamedId>,
    budget: Budget,
    matcher: Matcher<'a>,
}

impl<'a> Adopter<'a> {
    fn new(options: Options, avro: &'a AvroSchema, renames: &'a Renames) -> Self {
        let matcher = Matcher { options, avro, renames, needs_renames: false };
        Self { options, avro, open: Vec::new(), budget: Budget::default(), matcher }
    }

    pub(super) fn adopt(options: Options, avro: &AvroSchema) -> Result<Schema, DataError> {
        Adopter::new(options, avro, &Renames::default()).schema(avro.root(), None, None)
    }

    /// The schema of the fields that have columns, and whether other versions could provide more of them.
    pub(super) fn project(
        options: Options,
        avro: &'a AvroSchema,
        target: &Schema,
        renames: &'a Renames,
    ) -> Result<(Schema, bool), DataError> {
        let mut adopter = Self::new(options, avro, renames);
        Ok((adopter.schema(avro.root(), None, Some(target))?, adopter.matcher.needs_renames))
    }

    /// The schema of a type. `default` is that of the field.
    fn schema(&mut self, avro: &AvroType, default: Option<&Json>, target: Target<'_>) -> Result<Schema, DataError> {
        self.budget.enter()?;
        let schema = match (&avro.kind, target.and_then(|target| self.matcher.as_branch(avro, target))) {
            (_, Some(column)) => self.only_branch(avro, column),
            (Kind::Union(branches), _) => self.union(branches, default, target),
            (Kind::Named(id), _) => self.named(*id, default, target),
            _ => {
                let schema = self.unnamed(avro, element(target))?;
                self.with_attributes(schema, &avro.properties, default)
            }
        };
        self.budget.leave();
        schema.and_then(|schema| self.budget.count(&schema).map(|()| schema))
    }

    fn only_branch(&mut self, avro: &AvroType, column: &Field) -> Result<Schema, DataError> {
        let schema = self.schema(avro, None, Some(&column.schema))?.into();
        Ok(Schema::new(Type::Struct(vec![Field { name: column.name.clone(), schema }])).named(UNION))
    }

    fn unnamed(&mut self, avro: &AvroType, target: Target<'_>) -> Result<Schema, DataError> {
        let text = |name: &str| attribute(&avro.properties, name).and_then(Json::as_str);
        let logical = text("logicalType");
        Ok(match &avro.kind {
            Kind::Primitive(Primitive::Null) if target.is_some() => Schema::new(Type::Boolean).optional(),
            Kind::Primitive(Primitive::Null) => return Err(DataError::new("a null-only type has no Connect schema")),
            Kind::Primitive(Primitive::Boolean) => Schema::new(Type::Boolean),
            Kind::Primitive(Primitive::Int) => match (logical, text("connect.type")) {
                (Some("date"), _) => Logical::Date.schema(),
                (Some("time-millis"), _) => Logical::Time.schema(),
                (None, Some("int8")) => Schema::new(Type::Int8),
                (None, Some("int16")) => Schema::new(Type::Int16),
                _ => Schema::new(Type::Int32),
            },
            Kind::Primitive(Primitive::Long) if logical == Some("timestamp-millis") => Logical::Timestamp.schema(),
            // Connect has no logical types for other units, so SQL finds the unit in the name.
            Kind::Primitive(Primitive::Long) => {
                let unit = logical.filter(|_| target.is_some() || self.options.is_reader);
                Schema { name: unit.map(str::to_owned), ..Schema::new(Type::Int64) }
            }
            Kind::Primitive(Primitive::Float) => Schema::new(Type::Float32),
            Kind::Primitive(Primitive::Double) => Schema::new(Type::Float64),
            Kind::Primitive(Primitive::String) => Schema::new(Type::String),
            Kind::Primitive(Primitive::Bytes) => bytes(&avro.properties),
            Kind::Array(items) => match map_entry(self.avro, items) {
                Some([keys, values]) => Schema::new(Type::Map(
                    self.schema(&keys.field_type, None, target)?.into(),
                    self.schema(&values.field_type, None, target)?.into(),
                )),
                None => Schema::new(Type::Array(self.schema(items, None, target)?.into())),
            },
            Kind::Map(values) => {
                Schema::new(Type::Map(Arc::new(Schema::new(Type::String)), self.schema(values, None, target)?.into()))
            }
            Kind::Union(_) | Kind::Named(_) => return Err(DataError::new("unexpected named type or union")),
        })
    }

    /// An optional schema for `null` and one other type, or a struct with a field for each branch.
    fn union(
        &mut self,
        branches: &[AvroType],
        default: Option<&Json>,
        target: Target<'_>,
    ) -> Result<Schema, DataError> {
        let is_null = |branch: &AvroType| branch.kind == Kind::Primitive(Primitive::Null);
        let inherited = default.filter(|_| self.options.is_reader);
        match branches {
            [only] if self.options.flattens_singletons => return self.schema(only, inherited, target),
            [null, other] | [other, null] if is_null(null) && !is_null(other) => {
                return self.schema(other, inherited, target).map(Schema::optional);
            }
            _ => {}
        }
        if let Some(target) = target {
            return self.projected_union(&Vec::from_iter(branches.iter().filter(|branch| !is_null(branch))), target);
        }
        let mut fields: Vec<Field> = Vec::with_capacity(branches.len());
        for branch in branches.iter().filter(|branch| !is_null(branch)) {
            let name = self.options.branch_name(self.avro, branch);
            if fields.iter().any(|field| field.name == name) {
                return Err(DataError::new(format!("two union branches are named {name}")));
            }
            fields.push(Field { name, schema: self.schema(branch, None, None)?.optional().into() });
        }
        let mut schema = Schema::new(Type::Struct(fields)).named(UNION);
        schema.is_optional = branches.iter().any(is_null);
        self.with_attributes(schema, &Properties::new(), default)
    }

    fn projected_union(&mut self, branches: &[&AvroType], target: &Schema) -> Result<Schema, DataError> {
        let columns = self.matcher.branches(branches, target);
        let has_columns = columns.iter().any(Option::is_some);
        let mut fields = Vec::with_capacity(branches.len());
        for (branch, column) in branches.iter().zip(columns) {
            let (name, target) = match column {
                Some(column) => (column.name.clone(), &*column.schema),
                None if has_columns => {
                    UNREAD_BRANCH.report(&format!(
                        "{} in {}",
                        self.avro.branch_name(branch),
                        self.avro.branch_name(self.avro.root())
                    ));
                    fields.push(skipped());
                    continue;
                }
                None => (self.options.branch_name(self.avro, branch), target),
            };
            fields.push(Field { name, schema: self.schema(branch, None, Some(target))?.into() });
        }
        Ok(Schema::new(Type::Struct(fields)).named(if has_columns { UNION } else { ANY_BRANCH }))
    }

    fn projected_record(
        &mut self,
        named: &NamedType,
        avro_fields: &[AvroField],
        target: &Schema,
    ) -> Result<Schema, DataError> {
        let (mut fields, skipped) = (Vec::with_capacity(avro_fields.len()), skipped());
        let mut unread = Vec::new();
        for (field, column) in avro_fields.iter().zip(self.matcher.fields(&named.name.name, avro_fields, target)) {
            fields.push(match column {
                Some(Field { name, schema }) => {
                    Field { name: name.clone(), schema: self.schema(&field.field_type, None, Some(schema))?.into() }
                }
                None => {
                    unread.push(field.name.as_str());
                    skipped.clone()
                }
            });
        }
        Ok(projected_struct(fields, &unread, Some(target)))
    }

    fn named(&mut self, id: NamedId, default: Option<&Json>, target: Target<'_>) -> Result<Schema, DataError> {
        let named = self.avro.named_type(id);
        if let (Definition::Record { fields, .. }, Some(target)) = (&named.definition, target) {
            return self.projected_record(named, fields, target);
        }
        if self.open.contains(&id) {
            return Err(DataError::new(format!("{} is recursive, which Connect schemas do not support", named.name)));
        }
        self.open.push(id);
        let schema = match &named.definition {
            Definition::Record { fields, .. } => self.record(named, fields)?,
            Definition::Enum { symbols, default } => self.enumeration(named, symbols, default.as_ref()),
            Definition::Fixed { size } => {
                let mut schema = bytes(&named.properties);
                schema.parameters.insert(FIXED_SIZE.to_owned(), size.to_string());
                schema
            }
        };
        self.open.pop();
        let mut schema = self.with_attributes(schema, &named.properties, default)?;
        let name = named.name.to_string();
        if schema.name.is_none() && !name.starts_with(DEFAULT_NAME) {
            schema.name = Some(name);
        }
        Ok(schema)
    }

    fn record(&mut self, named: &NamedType, avro_fields: &[AvroField]) -> Result<Schema, DataError> {
        let mut fields = Vec::with_capacity(avro_fields.len());
        let mut docs: Vec<_> = named.doc.iter().map(|doc| (RECORD_DOC.to_owned(), doc.clone())).collect();
        for field in avro_fields {
            docs.extend(field.doc.as_ref().map(|doc| (format!("{FIELD_DOC}{}", field.name), doc.clone())));
            let schema = self
                .schema(&field.field_type, field.default.as_ref(), None)
                .map_err(|error| error.context(&field.name))?;
            let own = if self.options.has_meta_data { parameters(&field.properties)? } else { Vec::new() };
            self.budget.count_bytes(own.iter().map(|(name, value)| ENTRY_BYTES + name.len() + value.len()).sum())?;
            let mut schema = schema;
            schema.parameters.extend(own);
            fields.push(Field { name: field.name.clone(), schema: schema.into() });
        }
        let mut schema = Schema::new(Type::Struct(fields));
        schema.parameters.extend(docs.into_iter().filter(|_| self.options.has_meta_data));
        Ok(schema)
    }

    /// A string whose parameters keep the symbols.
    fn enumeration(&self, named: &NamedType, symbols: &[String], default: Option<&String>) -> Schema {
        let mut schema = Schema::new(Type::String);
        let simple = &named.name.name;
        if self.options.has_meta_data {
            schema.parameters.extend(named.doc.iter().map(|doc| (format!("{ENUM_DOC}{simple}"), doc.clone())));
            schema.parameters.extend(default.map(|default| (format!("{ENUM_DEFAULT}{simple}"), default.clone())));
        }
        schema.parameters.insert(ENUM.to_owned(), named.name.to_string());
        schema.parameters.extend(symbols.iter().map(|symbol| (format!("{ENUM}.{symbol}"), symbol.clone())));
        schema
    }

    /// Takes back what Connect's converter keeps in attributes.
    fn with_attributes(
        &self,
        mut schema: Schema,
        properties: &Properties,
        default: Option<&Json>,
    ) -> Result<Schema, DataError> {
        let text = |name: &str| attribute(properties, name).and_then(Json::as_str).map(str::to_owned);
        if self.options.has_meta_data {
            schema.doc = text("connect.doc");
            schema.parameters.extend(parameters(properties)?);
            if schema.logical().is_some() {
                schema
                    .parameters
                    .extend(self.options.scale(properties).map(|scale| ("scale".to_owned(), scale.to_string())));
            }
        }
        if let Some(Json::Number(version)) = attribute(properties, "connect.version") {
            schema.version = version.as_i64().and_then(|version| i32::try_from(version).ok());
        }
        let own = properties.iter().filter(|(name, _)| name.starts_with("avro"));
        schema.parameters.extend(
            own.map(|(name, value)| (name.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned))),
        );
        let connect_default = attribute(properties, "connect.default");
        if default.is_some() && connect_default.is_none() && self.options.has_meta_data {
            schema.parameters.insert(FIELD_DEFAULT.to_owned(), "true".to_owned());
        }
        // A default that does not fit is left out.
        schema.default = default
            .or(connect_default)
            .and_then(|default| default_value(self.options, &schema, default, &self.budget.filling));
        schema.name = text("connect.name").or(schema.name);
        Ok(schema)
    }
}

impl Options {
    /// The scale of a decimal type, for readers and writers.
    /// Avro's attribute takes precedence over Connect's copy, which is stale if someone has edited the schema.
    pub(super) fn scale(self, properties: &Properties) -> Option<i32> {
        let has = |name: &str, text: &str| attribute(properties, name).and_then(Json::as_str) == Some(text);
        let is_avro = has("logicalType", "decimal");
        if is_avro && let Some(Json::Number(scale)) = attribute(properties, "scale") {
            return i32::try_from(scale.as_i64()?).ok();
        }
        let is_decimal = is_avro || has("connect.name", "org.apache.kafka.connect.data.Decimal");
        let parameters = attribute(properties, "connect.parameters").filter(|_| is_decimal && self.has_meta_data);
        parameters.and_then(|all| all.get("scale")?.as_str()?.parse().ok()).or(is_avro.then_some(0))
    }

    /// The name of a field for a branch of a union.
    pub(super) fn branch_name(self, avro: &AvroSchema, branch: &AvroType) -> String {
        match &branch.kind {
            Kind::Named(id) if !self.is_enhanced => avro.named_type(*id).name.name.clone(),
            _ => avro.branch_name(branch).into_owned(),
        }
    }
}

fn attribute<'p>(properties: &'p Properties, name: &str) -> Option<&'p Json> {
    properties.iter().find(|(key, _)| key == name).map(|(_, value)| value)
}

fn parameters(properties: &Properties) -> Result<Vec<(String, String)>, DataError> {
    let members = attribute(properties, "connect.parameters").and_then(Json::as_object).unwrap_or_default();
    let parameter = |(name, value): &(String, Json)| Some((name.clone(), value.as_str()?.to_owned()));
    let parameters: Option<Vec<_>> = members.iter().map(parameter).collect();
    parameters.ok_or_else(|| DataError::new("connect.parameters has a value that is not a string"))
}

/// Bytes, or a decimal number.
fn bytes(properties: &Properties) -> Schema {
    if attribute(properties, "logicalType").and_then(Json::as_str) != Some("decimal") {
        return Schema::new(Type::Bytes);
    }
    let number = |name: &str| match attribute(properties, name) {
        Some(Json::Number(number)) => number.as_i64().and_then(|number| i32::try_from(number).ok()),
        _ => None,
    };
    let mut schema = Logical::Decimal { scale: number("scale").unwrap_or_default() }.schema();
    let precision = number("precision").filter(|precision| *precision != DEFAULT_PRECISION);
    schema.parameters.extend(precision.map(|precision| (PRECISION.to_owned(), precision.to_string())));
    schema
}

/// The fields of a map's entry, if the items of an array are that.
pub(super) fn map_entry<'a>(avro: &'a AvroSchema, items: &AvroType) -> Option<&'a [AvroField; 2]> {
    let Kind::Named(id) = &items.kind else { return None };
    let named = avro.named_type(*id);
    let Definition::Record { fields, .. } = &named.definition else { return None };
    let is_entry = (named.name.namespace == NAMESPACE && named.name.name == MAP_ENTRY)
        || attribute(&named.properties, "connect.internal.type").and_then(Json::as_str) == Some(MAP_ENTRY);
    fields.as_slice().try_into().ok().filter(|_| is_entry)
}

//! [`Schema`]: the columns of a table.

use ottla_connect_api::DataError;
use serde_json::{Value, json};

use super::malformed;
use super::types::{Field, Type};

/// The columns of a table.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Schema {
    pub(crate) id: i32,
    pub(crate) fields: Vec<Field>,
    /// The columns that identify a row.
    pub(crate) identifiers: Vec<i32>,
}

/// Gives fields new ids, those of a level before those below it.
pub(super) fn assign_ids(fields: Vec<&mut Field>, last: &mut i32) {
    let mut level = fields;
    for field in &mut level {
        *last += 1;
        field.id = *last;
    }
    for field in level {
        assign_ids(field.kind.parts_mut(), last);
    }
}

fn find<'f>(fields: Vec<&'f Field>, is_wanted: &dyn Fn(&Field) -> bool) -> Option<&'f Field> {
    fields
        .into_iter()
        .find_map(|field| if is_wanted(field) { Some(field) } else { find(field.kind.parts(), is_wanted) })
}

impl Schema {
    /// The schema of a new table. `identifiers` are names of columns, which become required.
    pub(crate) fn new(fields: Vec<Field>, identifiers: &[String]) -> Result<Self, DataError> {
        let mut schema = Self { id: 0, fields, identifiers: Vec::new() };
        assign_ids(schema.fields.iter_mut().collect(), &mut 0);
        for name in identifiers {
            let field = schema.fields.iter_mut().find(|field| field.name == *name);
            let field =
                field.ok_or_else(|| DataError::new(format!("the column {name} of id-columns does not exist")))?;
            if matches!(field.kind, Type::Float | Type::Double) || !field.kind.parts().is_empty() {
                let kind = field.kind.name();
                return Err(DataError::new(format!("the column {name} of id-columns has type {kind}")));
            }
            field.is_required = true;
            schema.identifiers.push(field.id);
        }
        schema.check_depth()?;
        Ok(schema)
    }

    /// Fails if the connector could not read the metadata of a table with this schema.
    pub(crate) fn check_depth(&self) -> Result<(), DataError> {
        // The JSON parser limits nesting. A catalog's response has five levels around a column.
        let is_unreadable =
            |field: &&Field| serde_json::from_str::<Value>(&format!("[[[[[{}]]]]]", field.to_json())).is_err();
        let Some(Field { name, .. }) = self.fields.iter().find(is_unreadable) else { return Ok(()) };
        Err(DataError::new(format!("{name} is nested too deeply: create it as a string column, which stores JSON")))
    }

    pub(crate) fn from_json(json: &Value) -> Result<Self, DataError> {
        let fields = json["fields"].as_array().ok_or_else(|| malformed("schema"))?;
        let identifiers = json["identifier-field-ids"].as_array().map(Vec::as_slice).unwrap_or_default();
        let identifiers = identifiers.iter().filter_map(|id| i32::try_from(id.as_i64()?).ok());
        Ok(Self {
            // The schema of a table of version 1 may have none.
            id: json["schema-id"].as_i64().and_then(|id| i32::try_from(id).ok()).unwrap_or_default(),
            fields: fields.iter().map(Field::from_json).collect::<Result<_, _>>()?,
            identifiers: identifiers.collect(),
        })
    }

    pub(crate) fn to_json(&self) -> Value {
        let fields: Vec<Value> = self.fields.iter().map(Field::to_json).collect();
        let mut json = json!({ "type": "struct", "schema-id": self.id, "fields": fields });
        if !self.identifiers.is_empty() {
            json["identifier-field-ids"] = json!(self.identifiers);
        }
        json
    }

    /// The field with an id, at any depth.
    pub(crate) fn field(&self, id: i32) -> Option<&Field> {
        find(self.fields.iter().collect(), &|field| field.id == id)
    }

    /// The field with a name such as `address.city`, and its place in the structs around it.
    pub(crate) fn find(&self, name: &str) -> Option<(&Field, Vec<usize>)> {
        let (mut fields, mut rest, mut places) = (&self.fields, name, Vec::new());
        loop {
            // The name of a column can have dots itself.
            let (place, field) = fields.iter().enumerate().find(|(_, field)| {
                rest.strip_prefix(field.name.as_str()).is_some_and(|more| more.is_empty() || more.starts_with('.'))
            })?;
            places.push(place);
            rest = rest.get(field.name.len()..)?.strip_prefix('.').unwrap_or_default();
            match &field.kind {
                _ if rest.is_empty() => return Some((field, places)),
                Type::Struct(inner) => fields = inner,
                _ => return None,
            }
        }
    }

    /// The place of a field in the structs around it. `None` for a part of a list or a map.
    pub(crate) fn place(&self, id: i32) -> Option<Vec<usize>> {
        fn below(fields: &[Field], id: i32) -> Option<Vec<usize>> {
            fields.iter().enumerate().find_map(|(place, field)| match &field.kind {
                _ if field.id == id => Some(vec![place]),
                Type::Struct(inner) => below(inner, id).map(|rest| [vec![place], rest].concat()),
                _ => None,
            })
        }
        below(&self.fields, id)
    }

    /// The highest id.
    pub(crate) fn last_id(&self) -> i32 {
        fn highest(fields: Vec<&Field>) -> i32 {
            fields.into_iter().map(|field| field.id.max(highest(field.kind.parts()))).max().unwrap_or_default()
        }
        highest(self.fields.iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_is_the_same_after_its_json() {
        let json = json!({ "type": "struct", "schema-id": 3, "identifier-field-ids": [1], "fields": [
            { "id": 1, "name": "id", "required": true, "type": "long", "doc": "key" },
            { "id": 2, "name": "price", "required": false, "type": "decimal(9, 2)" },
            { "id": 3, "name": "raw", "required": false, "type": "fixed[4]" },
            { "id": 4, "name": "tags", "required": false, "type":
                { "type": "list", "element-id": 5, "element-required": true, "element": "string" } },
            { "id": 6, "name": "at", "required": false, "type":
                { "type": "map", "key-id": 7, "key": "string", "value-id": 8, "value-required": false, "value":
                    { "type": "struct", "fields": [{ "id": 9, "name": "x.y", "required": false, "type": "timestamptz" }] } } },
            { "id": 10, "name": "a", "required": false, "type":
                { "type": "struct", "fields": [{ "id": 11, "name": "b", "required": false, "type": "date" }] } },
        ]});
        let schema = Schema::from_json(&json).unwrap();
        assert_eq!(schema.to_json(), json);
        assert_eq!(schema.last_id(), 11);
        assert_eq!(schema.field(9).unwrap().name, "x.y");
        assert_eq!(schema.find("a.b").map(|(field, places)| (field.id, places)), Some((11, vec![5, 0])));
        assert_eq!((schema.place(11), schema.place(9)), (Some(vec![5, 0]), None));
        for missing in ["b", "a.c", "id.x", "a.b.c", ""] {
            assert_eq!(schema.find(missing), None, "{missing}");
        }
    }

    #[test]
    fn a_type_that_is_not_known_is_named() {
        for (kind, cause) in [("geometry", "geometry"), ("decimal(39, 2)", "decimal(39, 2)"), ("fixed[x]", "fixed[x]")]
        {
            let json = json!({ "fields": [{ "id": 1, "name": "c", "required": false, "type": kind }] });
            assert_eq!(
                Schema::from_json(&json).unwrap_err().message,
                format!("c: the type {cause} is not supported by this connector")
            );
        }
    }

    #[test]
    fn the_columns_of_a_new_table_get_ids_level_by_level() {
        let inner = Type::Struct(vec![Field::new("x", false, Type::Int)]);
        let fields = vec![Field::new("s", false, inner), Field::new("id", false, Type::Long)];
        let schema = Schema::new(fields.clone(), &["id".to_owned()]).unwrap();
        assert_eq!((schema.find("s.x").unwrap().0.id, schema.identifiers.as_slice()), (3, &[2][..]));
        assert!(schema.find("id").unwrap().0.is_required);
        for (name, cause) in [("no", "does not exist"), ("s", "has type struct")] {
            assert!(Schema::new(fields.clone(), &[name.to_owned()]).unwrap_err().message.contains(cause));
        }
    }
}

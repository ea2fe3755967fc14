//! `ARRAY[…]`, `MAP(…)` and `STRUCT(…)`. In ksqlDB, an element that fails is null.

use super::coercion::{Shape, common_type};
use super::compiler::{Compiler, Typed, bounded};
use super::error::TypeError;
use super::node::Node;
use super::postgres::common_of;
use crate::ast::Expression;
use crate::functions::{FunctionError, limit};
use crate::types::SqlType;
use crate::value::Value;

/// Elements with a common type.
struct Elements<'e> {
    sql_type: Option<SqlType>,
    shapes: Vec<Shape<'e>>,
    nodes: Vec<Node>,
}

impl Compiler<'_> {
    fn elements<'e>(&self, elements: impl Iterator<Item = &'e Expression>) -> Result<Elements<'e>, TypeError> {
        let typed = elements.map(|element| self.compile(element)).collect::<Result<Vec<_>, _>>()?;
        let (mode, of_ksqldb) = (self.mode(), common_type(typed.iter().map(|element| &element.shape)));
        let is_standard = mode.is_postgres() || typed.iter().any(Typed::has_standard_type);
        let sql_type = match is_standard.then(|| common_of(&typed)) {
            None => of_ksqldb?,
            // Structs with different fields have a common type only in ksqlDB.
            Some(Err(_)) if matches!(of_ksqldb, Ok(Some(SqlType::Struct(_)))) => of_ksqldb?,
            Some(common) => Some(common?),
        };
        let shapes = typed.iter().map(|element| element.shape.clone()).collect();
        let convert = |element: Typed<'e>| match &sql_type {
            Some(sql_type) if is_standard => element.cast_to(sql_type).map(|cast| mode.forgiving(cast.node)),
            Some(sql_type) => element.converted(sql_type).map(|node| mode.forgiving(node)),
            None => Ok(element.node),
        };
        let nodes = typed.into_iter().map(convert).collect::<Result<_, _>>()?;
        Ok(Elements { sql_type, shapes, nodes })
    }

    pub(super) fn array<'e>(
        &self,
        expression: &'e Expression,
        elements: &'e [Expression],
    ) -> Result<Typed<'e>, TypeError> {
        if elements.is_empty() {
            return Err(TypeError::Empty("ARRAY requires at least one element"));
        }
        let elements = self.elements(elements.iter())?;
        let element = elements.sql_type.ok_or(TypeError::AllNull("every ARRAY element is NULL"))?;
        let nodes = elements.nodes;
        let node: Node = Box::new(move |context| {
            limit::made(Value::Array(nodes.iter().map(|element| element(context)).collect::<Result<_, _>>()?))
        });
        let shape = Shape { expression, sql_type: Some(bounded(SqlType::array(element))?), parts: elements.shapes };
        Ok(Typed { shape, node })
    }

    pub(super) fn map<'e>(
        &self,
        expression: &'e Expression,
        entries: &'e [(Expression, Expression)],
    ) -> Result<Typed<'e>, TypeError> {
        if entries.is_empty() {
            return Err(TypeError::Empty("MAP requires at least one entry"));
        }
        let keys = self.elements(entries.iter().map(|(key, _)| key))?;
        let values = self.elements(entries.iter().map(|(_, value)| value))?;
        let key = keys.sql_type.ok_or(TypeError::AllNull("every MAP key is NULL"))?;
        let value = values.sql_type.ok_or(TypeError::AllNull("every MAP value is NULL"))?;
        let nodes: Vec<(Node, Node)> = keys.nodes.into_iter().zip(values.nodes).collect();
        let node: Node = Box::new(move |context| {
            let entries: Result<Vec<_>, FunctionError> =
                nodes.iter().map(|(key, value)| Ok((key(context)?, value(context)?))).collect();
            limit::made(Value::map(entries?))
        });
        let parts = keys.shapes.into_iter().chain(values.shapes).collect();
        Ok(Typed { shape: Shape { expression, sql_type: Some(bounded(SqlType::map(key, value))?), parts }, node })
    }

    pub(super) fn structure<'e>(
        &self,
        expression: &'e Expression,
        fields: &'e [(String, Expression)],
    ) -> Result<Typed<'e>, TypeError> {
        let (mut types, mut nodes, mut parts) = (Vec::new(), Vec::new(), Vec::new());
        for (name, value) in fields {
            let typed = self.compile(value)?;
            if types.iter().any(|(other, _)| other == name) {
                return Err(TypeError::DuplicateField(name.clone()));
            }
            types.push((name.clone(), typed.sql_type().cloned().ok_or(TypeError::UntypedNull)?));
            parts.push(typed.shape);
            nodes.push(self.mode().forgiving(typed.node));
        }
        let node: Node = Box::new(move |context| {
            limit::made(Value::Struct(nodes.iter().map(|field| field(context)).collect::<Result<_, _>>()?))
        });
        Ok(Typed { shape: Shape { expression, sql_type: Some(bounded(SqlType::structure(types))?), parts }, node })
    }
}

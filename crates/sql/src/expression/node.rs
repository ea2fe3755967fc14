//! [`Node`]: a part of an expression that is ready for rows.

use crate::functions::FunctionError;
use crate::value::Value;

/// Computes a part of an expression.
pub(super) type Node = Box<dyn Fn(&Context<'_>) -> Result<Value, FunctionError> + Send + Sync>;

/// What a node sees.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    /// The columns.
    pub(super) row: &'a [Value],
    /// The arguments of the innermost lambda.
    pub(super) frame: Option<&'a Frame<'a>>,
    /// Gets the errors that make only a part of the value null.
    pub(super) report: &'a dyn Fn(&FunctionError),
}

/// The arguments of a lambda.
pub(super) struct Frame<'a> {
    /// The arguments.
    pub(super) values: &'a [Value],
    /// Those of the lambda around it.
    pub(super) outer: Option<&'a Frame<'a>>,
}

/// A node that always has the same value.
pub(super) fn constant(value: Value) -> Node {
    Box::new(move |_| Ok(value.clone()))
}

/// A node that is null where another fails.
pub(super) fn forgiving(node: Node) -> Node {
    Box::new(move |context| {
        node(context).or_else(|error| {
            (context.report)(&error);
            Ok(Value::Null)
        })
    })
}

/// A condition. Null is unknown if it is allowed, and otherwise an error.
pub(super) fn truth(node: &Node, context: &Context<'_>, allows_null: bool) -> Result<Option<bool>, FunctionError> {
    match node(context)? {
        Value::Boolean(value) => Ok(Some(value)),
        _ if allows_null => Ok(None),
        _ => Err(FunctionError::new("A condition is null")),
    }
}

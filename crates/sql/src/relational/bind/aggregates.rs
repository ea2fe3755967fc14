//! The aggregate functions: their arguments, their result types, and the [`Function`] that computes each.

use std::collections::BTreeMap;

use super::{Binder, Node, Purpose, is_same, when};
use crate::ast::relational::AggregateCall;
use crate::ast::{Expression, SortOrder};
use crate::functions::average::DecimalAverage;
use crate::functions::{Argument, canonical};
use crate::planner::columns;
use crate::relational::plan::{Call, Function, Kind, Sql};
use crate::relational::run::registered_aggregate;
use crate::relational::{Result, refuse};
use crate::time::Interval;
use crate::types::SqlType;
use crate::value::Value;

const ASCENDING: SortOrder = SortOrder { is_descending: false, nulls_first: false };

/// A function with the expressions that it reads.
struct Declared {
    function: Function,
    arguments: Vec<Expression>,
    constants: Vec<Expression>,
    order: Vec<(Expression, SortOrder)>,
    is_distinct: bool,
    result: SqlType,
}

/// Gives the other spellings of a call one form.
pub(super) fn normalized(mut call: AggregateCall) -> AggregateCall {
    call.name = canonical(&call.name);
    let name = match (call.name.as_str(), call.arguments.len(), call.order_by.len()) {
        ("COUNT", ..) if call.arguments == [Expression::Star] => {
            call.arguments.clear();
            return call;
        }
        ("COUNT_DISTINCT", ..) => {
            call.is_distinct = true;
            "COUNT"
        }
        ("MEDIAN", 1, 0) => {
            call.order_by
                .push((std::mem::replace(&mut call.arguments[0], Expression::Literal(Value::Double(0.5))), ASCENDING));
            "PERCENTILE_CONT"
        }
        ("PERCENTILE_CONT" | "PERCENTILE_DISC", 2, 0) | ("MODE", 1, 0) => {
            call.order_by.push((call.arguments.remove(0), ASCENDING));
            return call;
        }
        ("STDDEV" | "STDDEV_SAMPLE", ..) => "STDDEV_SAMP",
        ("CORRELATION", ..) => "CORR",
        ("EVERY", ..) => "BOOL_AND",
        _ => return call,
    };
    AggregateCall { name: name.to_owned(), ..call }
}

/// Whether the rows of a node come in the order in which they are read.
fn has_read_order(node: &Node) -> bool {
    !node.any(&|node| match &node.kind {
        Kind::Over(over) => !over.partition.is_empty() || !over.order.is_empty(),
        kind => matches!(kind, Kind::Join(_) | Kind::Union | Kind::Aggregate(_) | Kind::Session { .. }),
    })
}

/// A call, with the name and the type of its result.
type BoundCall = (Call, String, SqlType);

impl Binder<'_> {
    /// Computes the operands of some calls. Returns each with its name and the type of its result. `input_order` is
    /// that of a sorted subquery.
    pub(super) fn aggregate_calls(
        &mut self,
        node: Node,
        calls: Vec<AggregateCall>,
        input_order: &[(Expression, SortOrder)],
    ) -> Result<(Node, Vec<BoundCall>)> {
        let (mut operands, mut all) = (Vec::new(), Vec::new());
        for call in calls {
            let used = Vec::from_iter(call.operands().flat_map(columns));
            if !used.is_empty() && used.iter().all(|(_, id)| !node.has(id)) && !self.symbols.outer.is_empty() {
                return refuse(format!("{} in a subquery must use a column of that subquery.", call.name));
            }
            let mut declared = self.declare(&call)?;
            if declared.order.is_empty() && !declared.is_distinct && declared.function.depends_on_order() {
                declared.order = input_order.to_vec();
            }
            let is_read_in_order = self.purpose != Purpose::View && has_read_order(&node);
            if call.name.ends_with("_BY_OFFSET") && declared.order.is_empty() && !is_read_in_order {
                return refuse(format!(
                    "These rows have no order for {0}. Specify one, as in {0}(x ORDER BY ROWTIME, ROWOFFSET).",
                    call.name
                ));
            }
            declared.order.iter().try_for_each(|(by, _)| self.check_sortable("ORDER BY", by))?;
            call.filter.iter().try_for_each(|filter| self.symbols.check_condition("FILTER", filter))?;
            // An expression must not fail for a row that the filter rejects.
            let own = declared.arguments.iter().chain(declared.order.iter().map(|(by, _)| by));
            operands.extend(own.map(|operand| match (&call.filter, operand) {
                (None, _) | (_, Expression::Column { .. }) => operand.clone(),
                (Some(filter), _) => when(filter.clone(), operand.clone()),
            }));
            operands.extend(call.filter.clone());
            all.push((call, declared));
        }
        operands.iter().try_for_each(|operand| self.count_terms(operand))?;
        let (node, ids) = self.symbols.computed(node, "ARGUMENT", operands)?;
        let mut ids = ids.into_iter();
        let call = |(written, declared): (AggregateCall, Declared)| {
            let mut arguments = Vec::from_iter(ids.by_ref().take(declared.arguments.len())).into_iter();
            let call = Call {
                function: declared.function,
                argument: arguments.next().map(|id| self.symbols.get(&id)),
                is_distinct: declared.is_distinct,
                others: arguments.collect(),
                constants: declared.constants.into_iter().map(Sql).collect(),
                order: declared.order.iter().filter_map(|(_, order)| Some((ids.next()?, *order))).collect(),
                filter: written.filter.and_then(|_| ids.next()),
            };
            (call, written.name, declared.result)
        };
        Ok((node, all.into_iter().map(call).collect()))
    }

    fn declare(&self, call: &AggregateCall) -> Result<Declared> {
        let mut declared = match call.name.as_str() {
            "MODE" | "PERCENTILE_CONT" | "PERCENTILE_DISC" | "MEDIAN" => return self.ordered_set(call),
            _ => self.by_name(call)?,
        };
        declared.is_distinct = call.is_distinct && !matches!(declared.function, Function::Min | Function::Max);
        if declared.function.depends_on_order() {
            declared.order.clone_from(&call.order_by);
        }
        if declared.is_distinct {
            let is_argument = |by: &Expression| call.arguments.iter().any(|argument| is_same(argument, by));
            if !call.order_by.iter().all(|(by, _)| is_argument(by)) {
                return refuse(format!("With DISTINCT, {} can be ordered only by its arguments.", call.name));
            }
            declared.arguments =
                declared.arguments.into_iter().map(|one| self.symbols.key(one)).collect::<Result<_>>()?;
        }
        Ok(declared)
    }

    fn by_name(&self, call: &AggregateCall) -> Result<Declared> {
        use SqlType::{Bigint, Boolean, Decimal, Double, Integer, Numeric};
        let (name, mut arguments) = (call.name.as_str(), call.arguments.clone());
        let input = arguments.first().map(|first| self.symbols.type_of(first)).transpose()?.flatten();
        let input = input.unwrap_or(SqlType::String);
        let fraction = if input == Double { Double } else { Numeric };
        let variance = |is_sample, is_root| (Function::Variance { is_sample, is_root }, fraction.clone());
        let (function, result) = match (name, arguments.len(), &input) {
            ("COUNT", 0 | 1, _) => (Function::Count, Bigint),
            ("SUM" | "AVG" | "MIN" | "MAX", 1, _) if Interval::is_type(&input) => {
                return refuse(format!(
                    "{name} does not support intervals. Aggregate their seconds, as in EPOCH(b - a), or use DATE_DIFF."
                ));
            }
            ("SUM", 1, Integer) => (Function::Sum, Bigint),
            ("SUM", 1, Bigint) => (Function::Sum, Decimal { precision: 38, scale: 0 }),
            ("SUM", 1, &Decimal { precision, scale }) => {
                (Function::Sum, DecimalAverage { precision, scale }.sum_type())
            }
            ("SUM", 1, Double | Numeric) => (Function::Sum, input),
            ("AVG", 1, _) if input.is_number() => (Function::Avg, fraction),
            ("VAR_SAMP", 1, _) if input.is_number() => variance(true, false),
            ("VAR_POP", 1, _) if input.is_number() => variance(false, false),
            ("STDDEV_SAMP", 1, _) if input.is_number() => variance(true, true),
            ("STDDEV_POP", 1, _) if input.is_number() => variance(false, true),
            ("MIN", 1, _) | ("BOOL_AND", 1, Boolean) => {
                self.check_sortable(name, &arguments[0]).map(|()| (Function::Min, input))?
            }
            ("MAX", 1, _) | ("BOOL_OR", 1, Boolean) => {
                self.check_sortable(name, &arguments[0]).map(|()| (Function::Max, input))?
            }
            ("BIT_AND", 1, Integer | Bigint) => (Function::BitAnd, input),
            ("BIT_OR", 1, Integer | Bigint) => (Function::BitOr, input),
            ("BIT_XOR", 1, Integer | Bigint) => (Function::BitXor, input),
            ("ARRAY_AGG", 1, _) => (Function::ArrayAgg, SqlType::array(input)),
            ("STRING_AGG", 2, _) if input != SqlType::Bytes => {
                arguments =
                    arguments.into_iter().map(|one| self.symbols.cast(one, &SqlType::String)).collect::<Result<_>>()?;
                (Function::StringAgg, SqlType::String)
            }
            ("SUM" | "AVG" | "VAR_SAMP" | "VAR_POP" | "STDDEV_SAMP" | "STDDEV_POP", 1, _) => {
                return refuse(format!(
                    "{name} requires a number, not {}. TRY_CAST(x AS NUMERIC) converts text.",
                    input.base_name()
                ));
            }
            ("BOOL_AND" | "BOOL_OR", ..) => return refuse(format!("{name} requires one BOOLEAN.")),
            ("BIT_AND" | "BIT_OR" | "BIT_XOR", ..) => return refuse(format!("{name} requires one integer.")),
            ("STRING_AGG", ..) => return refuse("STRING_AGG requires a text and a separator."),
            ("COUNT" | "SUM" | "AVG" | "MIN" | "MAX" | "ARRAY_AGG", ..) | (_, 0, _) => {
                return refuse(format!("{name} requires exactly one argument."));
            }
            _ => return self.registered(call),
        };
        Ok(Declared { function, arguments, constants: Vec::new(), order: Vec::new(), is_distinct: false, result })
    }

    /// A function that reads the expression of `WITHIN GROUP`.
    fn ordered_set(&self, call: &AggregateCall) -> Result<Declared> {
        let name = call.name.as_str();
        let constants =
            Vec::from_iter(call.arguments.iter().map(|one| Expression::Cast(Box::new(one.clone()), SqlType::Double)));
        let is_valid = match Vec::from_iter(constants.iter().map(|one| self.symbols.constant(one)))[..] {
            [] => name == "MODE",
            [Some(Value::Double(0.0..=1.0) | Value::Null)] => name.starts_with("PERCENTILE"),
            _ => false,
        };
        let ([(value, order)], true) = (call.order_by.as_slice(), is_valid) else {
            return refuse(match name {
                "MEDIAN" => "MEDIAN requires one argument.".to_owned(),
                "MODE" => "Write MODE() WITHIN GROUP (ORDER BY x).".to_owned(),
                _ => format!("{name} requires a constant from 0 to 1, as in {name}(0.9) WITHIN GROUP (ORDER BY x)."),
            });
        };
        let (function, result) = match (name, self.symbols.type_of(value)?.unwrap_or(SqlType::String)) {
            ("MODE", input) => (Function::Mode, input),
            ("PERCENTILE_DISC", input) => (Function::PercentileDisc, input),
            (_, input) if input.is_number() => (Function::PercentileCont, SqlType::Double),
            (_, SqlType::Date | SqlType::TimestampMicros) => (Function::PercentileCont, SqlType::TimestampMicros),
            (_, SqlType::TimestampTz) => (Function::PercentileCont, SqlType::TimestampTz),
            // The median of numbers that were imported as text would be that of their alphabetical order.
            (_, input) => {
                return refuse(format!(
                    "MEDIAN and PERCENTILE_CONT cannot interpolate {input}. CAST the values, or use PERCENTILE_DISC."
                ));
            }
        };
        let value = self.symbols.cast(value.clone(), &result)?;
        let value = if call.is_distinct { self.symbols.key(value)? } else { value };
        let order = vec![(value.clone(), *order)];
        Ok(Declared { function, arguments: vec![value], constants, order, is_distinct: call.is_distinct, result })
    }

    /// One of ksqlDB's aggregates, whose last arguments can be constants.
    fn registered(&self, call: &AggregateCall) -> Result<Declared> {
        let (name, mut arguments) = (call.name.clone(), call.arguments.clone());
        let is_number = |one: &Expression| self.symbols.type_of(one).ok().flatten().is_some_and(|own| own.is_number());
        if name == "CORR" && arguments.iter().all(is_number) {
            arguments =
                arguments.into_iter().map(|one| self.symbols.cast(one, &SqlType::Double)).collect::<Result<_>>()?;
        }
        let type_of = |one: &Expression| Ok(self.symbols.type_of(one)?.unwrap_or(SqlType::String));
        let types = arguments.iter().map(type_of).collect::<Result<Vec<_>>>()?;
        let typed = Vec::from_iter(types.iter().cloned().map(Argument::Typed));
        let count = self.symbols.functions.aggregate(&name, &typed)?.overload.constants;
        let constants = arguments.split_off(arguments.len().saturating_sub(count));
        let Some(values) = constants.iter().map(|one| self.symbols.constant(one)).collect::<Option<Vec<_>>>() else {
            return refuse(format!("The last {count} arguments of {name} must be constants."));
        };
        let result =
            registered_aggregate(&name, &types, &values, self.symbols.functions, &BTreeMap::new())?.result_type();
        let function = Function::Registered(name);
        Ok(Declared { function, arguments, constants, order: Vec::new(), is_distinct: false, result })
    }
}

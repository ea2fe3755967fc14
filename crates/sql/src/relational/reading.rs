//! [`Reading`]: what a plan needs of the records of one input. A scan decodes no more, and chooses its access path by
//! it.

use super::bind::{chain, operands};
use super::plan::{JoinKind, Kind, Operator, OutputKey, Plan, Sql, VERSION_FIELDS};
use crate::ast::{Expression, Operator as Logic};
use crate::planner::{column, is_volatile, rewrite};

/// More conditions would make a deep expression.
const MAX_SCANS: usize = 8;

/// Its expressions have the names of the source's columns.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reading {
    /// The columns of the rows that the plan takes, without [`VERSION_FIELDS`].
    pub(crate) fields: Vec<String>,
    /// No other row affects the result. It is `None` for a view, which has to retract rows.
    pub(crate) filter: Option<Expression>,
    /// The expressions that read the columns. They show which fields of a struct are used.
    pub(crate) uses: Vec<Expression>,
    pub(crate) has_wildcard: bool,
    /// Whether a record counts as unreadable for a column or an event time that the plan does not use, as in version 1.
    pub(crate) checks_all: bool,
}

impl Reading {
    /// The operands of `AND` in its filter.
    pub(crate) fn conditions(self) -> Vec<Expression> {
        self.filter.into_iter().flat_map(|filter| operands(filter, Logic::And)).collect()
    }
}

/// The values of a field in the rows of an input that meet a condition.
#[derive(Debug)]
pub(crate) struct ValueSource {
    pub(crate) input: usize,
    pub(crate) field: String,
    pub(crate) filter: Option<Expression>,
}

impl Plan {
    /// For each scan of an input, the values among which a field must be for its row to pass the joins that follow.
    pub(crate) fn value_sources(&self, input: usize, field: &str) -> Vec<Vec<ValueSource>> {
        let consumers = self.consumers();
        let of_scan = |scan: usize| {
            let Operator { kind: Kind::Scan { fields, .. }, columns, .. } = &self.operators[scan] else { return None };
            let (id, mut sources) = (&columns[fields.iter().position(|own| own == field)?].0, Vec::new());
            for (index, side) in std::iter::successors(consumers[scan], |(index, _)| consumers[*index]) {
                match &self.operators[index].kind {
                    Kind::Join(join) if !join.kind.preserves(side) => {
                        let keys = join.keys.iter().filter(|key| key[side] == *id);
                        sources.extend(keys.filter_map(|key| self.value_source(&key[1 - side])));
                        // Without the row, an outer join has one with nulls, which later operators may count.
                        if join.kind != JoinKind::Inner {
                            break;
                        }
                    }
                    Kind::Join(join) if join.kind != JoinKind::Full => {}
                    Kind::Filter(_) | Kind::Project(_) => {}
                    _ => break,
                }
            }
            Some(sources)
        };
        self.scans(input).map(|scan| of_scan(scan).unwrap_or_default()).collect()
    }

    /// Where the values of a column come from, if a scan reads them.
    fn value_source(&self, id: &str) -> Option<ValueSource> {
        self.operators.iter().enumerate().find_map(|(scan, operator)| {
            let Kind::Scan { input, fields } = &operator.kind else { return None };
            let field = fields[operator.columns.iter().position(|own| own.0 == id)?].clone();
            Some(ValueSource { input: *input, field, filter: self.filter_of(scan) })
        })
    }

    /// An expression of the columns of a scan, with the names that these have in the source.
    fn with_field_names(&self, scan: usize, expression: &Expression) -> Expression {
        let Operator { kind: Kind::Scan { fields, .. }, columns, .. } = &self.operators[scan] else {
            return expression.clone();
        };
        rewrite(expression, &mut |part| match part {
            Expression::Column { name, .. } => {
                columns.iter().position(|own| own.0 == *name).map(|at| column(&fields[at]))
            }
            _ => None,
        })
    }

    fn filter_of(&self, scan: usize) -> Option<Expression> {
        chain(Logic::And, self.filters_after(scan).map(|(_, condition)| self.with_field_names(scan, condition)))
    }

    /// The indexes of the operators that read an input.
    fn scans(&self, wanted: usize) -> impl Iterator<Item = usize> {
        let is_scan = move |operator: &Operator| matches!(operator.kind, Kind::Scan { input, .. } if input == wanted);
        self.operators.iter().enumerate().filter(move |(_, operator)| is_scan(operator)).map(|(index, _)| index)
    }

    /// The filters that directly follow a scan, with their indexes.
    fn filters_after(&self, scan: usize) -> impl Iterator<Item = (usize, &Expression)> {
        (scan + 1..).map_while(|index| match self.operators.get(index)? {
            Operator { kind: Kind::Filter(Sql(condition)), inputs, .. } if *inputs == [index - 1] => {
                (!is_volatile(condition)).then_some((index, condition))
            }
            _ => None,
        })
    }

    /// The filters that need not run if the rows of each input meet its [`Reading::filter`].
    pub(super) fn applied_filters(&self, input: usize) -> Vec<usize> {
        match Vec::from_iter(self.scans(input))[..] {
            [only] => self.filters_after(only).map(|(index, _)| index).collect(),
            _ => Vec::new(),
        }
    }

    pub(crate) fn reading(&self, input: usize) -> Reading {
        let mut fields = Vec::from_iter(self.fields_of(input).into_iter().map(|field| field.name));
        fields.retain(|field| VERSION_FIELDS.iter().all(|(name, _)| name != field));
        let (consumers, mut filters, mut uses) = (self.consumers(), Vec::new(), Vec::new());
        for scan in self.scans(input) {
            let named = |expression: &Expression| self.with_field_names(scan, expression);
            filters.push(self.filter_of(scan));
            let (mut last, path) = (scan, std::iter::successors(consumers[scan], |(index, _)| consumers[*index]));
            // Any other operator may use all of each column that reaches it.
            for (index, _) in path {
                let Operator { kind: kind @ (Kind::Filter(_) | Kind::Project(_)), columns, .. } =
                    &self.operators[index]
                else {
                    break;
                };
                let is_copy =
                    |(at, sql): &(usize, &Sql)| matches!(kind, Kind::Project(_)) && sql.0 == column(&columns[*at].0);
                let computed = kind.expressions().into_iter().enumerate().filter(|one| !is_copy(one));
                uses.extend(computed.map(|(_, sql)| named(&sql.0)));
                last = index;
            }
            uses.extend(self.operators[last].columns.iter().map(|own| named(&column(&own.0))));
        }
        let filters = filters.into_iter().collect::<Option<Vec<_>>>().filter(|all| all.len() <= MAX_SCANS);
        let filter = filters.and_then(|all| chain(Logic::Or, all)).filter(|_| self.is_batch());
        if self.is_version_1 {
            uses = fields.iter().map(column).collect();
        }
        Reading { fields, filter, uses, has_wildcard: self.has_wildcard, checks_all: self.is_version_1 }
    }

    /// The first unique columns of a view, as far as its result has them.
    pub(crate) fn unique_columns(&self) -> Vec<String> {
        let Some(Kind::Output { columns, key: OutputKey::Ordered(key) | OutputKey::Unique(key) }) =
            self.operators.last().map(|output| &output.kind)
        else {
            return Vec::new();
        };
        key.iter().map_while(|id| self.names.get(columns.iter().position(|own| own == id)?)).cloned().collect()
    }

    /// Whether it reads one input once, and each row causes a bounded amount of work.
    pub(crate) fn is_linear(&self) -> bool {
        let is_linear = |operator: &Operator| {
            matches!(operator.kind, Kind::Filter(_) | Kind::Project(_) | Kind::Group(_) | Kind::Output { .. })
        };
        matches!(&self.operators[..], [Operator { kind: Kind::Scan { .. }, .. }, rest @ ..] if rest.iter().all(is_linear))
    }

    /// Whether it only filters and projects the rows of one input, as the pull queries of ksqlDB do.
    pub(crate) fn is_row_wise(&self) -> bool {
        let is_simple = |operator: &Operator| {
            matches!(operator.kind, Kind::Scan { .. } | Kind::Filter(_) | Kind::Project(_) | Kind::Output { .. })
        };
        self.order.is_empty() && self.page.0 == 0 && self.operators.iter().all(is_simple)
    }
}

//! [`Output`]: the `SELECT` list, `DISTINCT`, `ORDER BY`, `OFFSET` and `LIMIT`.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::sync::Arc;

use super::evaluate::Evaluator;
use super::key_set::KeySet;
use super::memory::{Memory, weight};
use crate::ast::SortOrder;
use crate::expression::{Compiled, ValueChecks};
use crate::planner::ScanPlan;
use crate::value::Value;

pub(super) struct Output {
    expressions: Vec<Compiled>,
    /// The number of columns without those that only serve for sorting.
    width: usize,
    distinct: Option<KeySet>,
    order: Vec<(usize, SortOrder)>,
    /// Set if a sort key is a string.
    checks: Option<Arc<ValueChecks>>,
    /// Rows until the limit, including those to skip.
    pub(super) left: usize,
    to_skip: u64,
    pub(super) is_subquery: bool,
    /// Rows to be sorted: at most twice the limit.
    candidates: Vec<Vec<Value>>,
    /// Whether the first `left` candidates are sorted, so that a new row must precede the last of them.
    has_cutoff: bool,
    /// The last of those candidates that has a number, a time or a date as text in a sort key.
    last_checked: Option<usize>,
    sorted: std::vec::IntoIter<Vec<Value>>,
    scratch: Vec<Value>,
    /// Rows for the client or the enclosing query.
    pub(super) ready: VecDeque<Vec<Value>>,
}

fn compare(order: &[(usize, SortOrder)], left: &[Value], right: &[Value]) -> Ordering {
    let by = |&(index, order): &(usize, SortOrder)| {
        let (left, right) = (&left[index], &right[index]);
        // Null is the smallest value.
        let is_reversed = if left.is_null() || right.is_null() { !order.nulls_first } else { order.is_descending };
        if is_reversed { right.cmp(left) } else { left.cmp(right) }
    };
    order.iter().map(by).find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
}

impl Output {
    pub(super) fn new(
        plan: &ScanPlan,
        expressions: Vec<Compiled>,
        order: Vec<(usize, SortOrder)>,
        checks: Option<Arc<ValueChecks>>,
    ) -> Self {
        Self {
            expressions,
            width: plan.names.len(),
            distinct: plan.is_distinct.then(KeySet::default),
            order,
            checks,
            left: plan
                .limit
                .and_then(|limit| usize::try_from(limit.saturating_add(plan.offset)).ok())
                .unwrap_or(usize::MAX),
            to_skip: plan.offset,
            is_subquery: false,
            candidates: Vec::new(),
            has_cutoff: false,
            last_checked: None,
            sorted: Vec::new().into_iter(),
            scratch: Vec::new(),
            ready: VecDeque::new(),
        }
    }

    pub(super) fn add(&mut self, row: &[Value], evaluator: &mut Evaluator, memory: &mut Memory) -> Result<(), String> {
        if self.left == 0 {
            return Ok(());
        }
        evaluator.values(&self.expressions, row, &mut self.scratch)?;
        if self.has_cutoff && compare(&self.order, &self.scratch, &self.candidates[self.left - 1]).is_ge() {
            if let Some(index) = self.last_checked {
                self.check_order(&self.scratch, &self.candidates[index]);
            }
            return Ok(());
        }
        if let Some(seen) = &mut self.distinct
            && !seen.insert(&self.scratch, memory, "distinct rows")?.1
        {
            return Ok(());
        }
        let row = self.scratch.split_off(0);
        if self.order.is_empty() {
            return self.emit(row, memory);
        }
        memory.grow(weight(&row), "sorted rows")?;
        self.candidates.push(row);
        if self.candidates.len() / 2 >= self.left {
            self.sort();
            self.has_cutoff = true;
            memory.shrink(self.candidates.drain(self.left..).map(|row| weight(&row)).sum());
            // The cutoff rejects the duplicates of the dropped rows.
            if let Some(seen) = &mut self.distinct {
                memory.shrink(std::mem::take(seen).bytes);
                for row in &self.candidates {
                    seen.insert(row, memory, "distinct rows")?;
                }
            }
        }
        Ok(())
    }

    fn sort(&mut self) {
        self.candidates.sort_by(|left, right| compare(&self.order, left, right));
        let Some(checks) = &self.checks else { return };
        // A sort key decides only among the rows whose earlier keys are equal.
        for (position, (index, _)) in self.order.iter().enumerate() {
            for tied in self.candidates.chunk_by(|left, right| compare(&self.order[..position], left, right).is_eq()) {
                checks.sorted(tied.iter().map(|row| &row[*index]));
            }
        }
        let mut kept = self.candidates.iter().take(self.left);
        self.last_checked =
            kept.rposition(|row| self.order.iter().any(|(index, _)| ValueChecks::applies_to(&row[*index])));
    }

    /// Checks the sort key that decides the order of two rows.
    fn check_order(&self, left: &[Value], right: &[Value]) {
        if let Some(checks) = &self.checks
            && let Some((index, _)) = self.order.iter().find(|(index, _)| left[*index] != right[*index])
        {
            checks.ordered(&left[*index], &right[*index]);
        }
    }

    fn emit(&mut self, row: Vec<Value>, memory: &mut Memory) -> Result<(), String> {
        self.left -= 1;
        if self.to_skip > 0 {
            self.to_skip -= 1;
        } else {
            if self.is_subquery {
                memory.grow(weight(&row), "subquery rows")
            } else {
                memory.grow_output(weight(&row))
            }?;
            self.ready.push_back(row);
        }
        Ok(())
    }

    /// Emits the next sorted row, after the end of the input. Returns false if there is none.
    pub(super) fn emit_sorted(&mut self, memory: &mut Memory) -> Result<bool, String> {
        if !self.candidates.is_empty() {
            self.sort();
            self.sorted = std::mem::take(&mut self.candidates).into_iter();
        }
        let Some(mut row) = self.sorted.next().filter(|_| self.left > 0) else { return Ok(false) };
        memory.shrink(weight(&row));
        row.truncate(self.width);
        self.emit(row, memory).map(|()| true)
    }
}

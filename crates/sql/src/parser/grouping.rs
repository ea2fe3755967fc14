//! The `GROUP BY` clause of standard SQL, which is expanded to its grouping sets.

use super::{Parser, Result};
use crate::ast::Expression;

const MAX_SETS: usize = 256;
/// Each grouping set has its own copy of its expressions, which can contain further copies.
const MAX_COPIED_TOKENS: usize = 100_000;

type Sets = Vec<Vec<Expression>>;

impl Parser<'_> {
    /// What follows `GROUP`.
    pub(super) fn grouping_sets(&mut self) -> Result<Sets> {
        self.want("BY")?;
        if self.take("ALL") {
            return Ok(vec![vec![Expression::Star]]);
        }
        let (start, mut product) = (self.size(), vec![Vec::new()]);
        loop {
            let sets = self.grouping_element(start)?;
            self.check_sets(product.len() * sets.len(), start)?;
            if let [only] = sets.as_slice() {
                product.iter_mut().for_each(|set| set.extend_from_slice(only));
            } else {
                product =
                    product.iter().flat_map(|set| sets.iter().map(move |more| [&set[..], more].concat())).collect();
            }
            if !self.take(",") {
                return self.count_copies(product.len() - 1, start).map(|()| product);
            }
        }
    }

    /// The number of tokens so far, including their copies.
    pub(super) fn size(&self) -> usize {
        self.position + self.copied
    }

    /// Counts copies of all that has been read since the [size](Self::size) was `start`.
    pub(super) fn count_copies(&mut self, copies: usize, start: usize) -> Result<()> {
        self.copied += copies * (self.size() - start);
        match self.copied > MAX_COPIED_TOKENS {
            true => Err(self.invalid("The query is too large: its grouping sets, ANY and ALL repeat too much of it")),
            false => Ok(()),
        }
    }

    fn check_sets(&self, count: usize, start: usize) -> Result<()> {
        if count > MAX_SETS || count > 1 && count * (self.size() - start) > MAX_COPIED_TOKENS {
            return Err(self.invalid(format!("GROUP BY is too large: it allows at most {MAX_SETS} grouping sets")));
        }
        Ok(())
    }

    fn grouping_element(&mut self, start: usize) -> Result<Sets> {
        if self.take_all(&["GROUPING", "SETS", "("]) {
            let mut sets = Vec::new();
            loop {
                sets.append(&mut self.nested(|parser| parser.grouping_element(start))?);
                self.check_sets(sets.len(), start)?;
                if !self.take(",") {
                    return self.want(")").map(|()| sets);
                }
            }
        }
        let is_cube = self.is(0, "CUBE");
        if !(self.is(1, "(") && (self.take("CUBE") || self.take("ROLLUP"))) {
            return Ok(vec![self.grouping_set()?]);
        }
        let units = self.parenthesized(Self::grouping_set)?;
        let count = if is_cube { 1 << units.len().min(16) } else { units.len() + 1 };
        self.check_sets(count, start)?;
        let set = |number: usize| {
            let is_kept =
                |index: usize| if is_cube { number >> (units.len() - 1 - index) & 1 == 1 } else { index < number };
            units.iter().enumerate().filter(|(index, _)| is_kept(*index)).flat_map(|(_, unit)| unit.clone()).collect()
        };
        Ok((0..count).rev().map(set).collect())
    }

    /// An expression, or any number of them in parentheses.
    fn grouping_set(&mut self) -> Result<Vec<Expression>> {
        if self.take_all(&["(", ")"]) {
            Ok(Vec::new())
        } else if self.is(0, "(") && !self.encloses_query(0) && self.has_comma_inside() {
            self.parenthesized(Self::expression)
        } else {
            Ok(vec![self.expression()?])
        }
    }
}

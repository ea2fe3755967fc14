//! [`Comparison`]: compares schemas pair by pair.
//!
//! A pair counts as compatible until a look at it shows otherwise. Then all pairs that relied on it are looked at
//! again. So recursive schemas need no recursion, and each pair changes once at most.

use std::collections::{BTreeSet, HashMap};

use super::change::Change;
use crate::json_schema::patterns::Patterns;
use crate::json_schema::{Node, NodeId, Schema};

/// Pairs of nodes that one comparison keeps.
const MAX_PAIRS: usize = 300_000;
/// Steps of one comparison: a pair, a property or an edge each.
const MAX_STEPS: usize = 5_000_000;

/// A node of one of the two schemas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Place {
    pub(super) in_reader: bool,
    pub(super) node: NodeId,
}

impl Place {
    /// Another node of the same schema.
    pub(super) fn with(self, node: NodeId) -> Self {
        Self { node, ..self }
    }
}

#[derive(Debug)]
struct Pair {
    from: Place,
    to: Place,
    compatible: bool,
    /// Pairs that relied on this one.
    dependents: Vec<usize>,
}

/// Compares schemas pair by pair.
#[derive(Debug)]
pub(super) struct Comparison<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    pairs: Vec<Pair>,
    known: HashMap<(Place, Place), usize>,
    /// Pairs to look at. The latest comes first, since earlier ones rely on it.
    waiting: BTreeSet<usize>,
    steps: usize,
    patterns: Patterns,
}

/// The number of the pair of both schemas.
pub(super) const ROOT: usize = 0;

impl<'a> Comparison<'a> {
    pub(super) fn new(reader: &'a Schema, writer: &'a Schema) -> Self {
        let mut comparison = Self {
            reader,
            writer,
            pairs: Vec::new(),
            known: HashMap::new(),
            waiting: BTreeSet::new(),
            steps: 0,
            patterns: Patterns::new(),
        };
        let from = Place { in_reader: false, node: writer.root() };
        comparison.pair(from, Place { in_reader: true, node: reader.root() });
        comparison
    }

    /// Looks at all pairs. False if there are too many.
    pub(super) fn solve(&mut self) -> bool {
        while let Some(index) = self.waiting.pop_last() {
            let compatible = self.look(index, false).compatible;
            if self.is_exhausted() {
                return false;
            }
            if let Some(pair) = self.pairs.get_mut(index).filter(|pair| pair.compatible && !compatible) {
                pair.compatible = false;
                self.waiting.extend(std::mem::take(&mut pair.dependents));
            }
        }
        true
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.steps > MAX_STEPS || self.pairs.len() > MAX_PAIRS || self.patterns.are_too_large()
    }

    pub(super) fn is_compatible(&self, pair: usize) -> bool {
        self.pairs.get(pair).is_some_and(|pair| pair.compatible)
    }

    /// Compares a pair, relying on what is known about the pairs inside.
    pub(super) fn look(&mut self, pair: usize, listing: bool) -> Look<'_, 'a> {
        let places = self.pairs.get(pair).map(|pair| (pair.from, pair.to));
        let mut look = Look { all: self, pair, compatible: true, listing, findings: Vec::new() };
        if let Some((from, to)) = places {
            look.nodes(from, to);
        }
        look
    }

    /// The number of a pair, behind all references.
    fn pair(&mut self, from: Place, to: Place) -> usize {
        let follow = |place: Place| place.with(self.schema(place).follow(place.node));
        let places = (follow(from), follow(to));
        let next = self.pairs.len();
        let pair = *self.known.entry(places).or_insert(next);
        if pair == next {
            self.pairs.push(Pair { from: places.0, to: places.1, compatible: true, dependents: Vec::new() });
            self.waiting.insert(pair);
        }
        pair
    }

    fn schema(&self, place: Place) -> &'a Schema {
        if place.in_reader { self.reader } else { self.writer }
    }
}

/// Something that a look at a pair finds, and where.
#[derive(Debug)]
pub(super) enum Finding {
    Change(String, Change),
    Pair(String, usize),
}

/// A look at one pair.
#[derive(Debug)]
pub(super) struct Look<'c, 'a> {
    all: &'c mut Comparison<'a>,
    pair: usize,
    pub(super) compatible: bool,
    /// Findings are listed. Otherwise only compatibility counts.
    pub(super) listing: bool,
    pub(super) findings: Vec<Finding>,
}

impl<'a> Look<'_, 'a> {
    /// Notes a change.
    pub(super) fn change(&mut self, path: &[&str], change: Change) {
        self.compatible &= change.is_compatible();
        if self.listing {
            self.findings.push(Finding::Change(path.join("/"), change));
        }
    }

    /// The pair of two schemas, and whether it is compatible as far as known. Nothing is noted.
    pub(super) fn probe(&mut self, from: Place, to: Place) -> (usize, bool) {
        self.steps(1);
        if self.all.is_exhausted() {
            return (self.pair, false);
        }
        let pair = self.all.pair(from, to);
        let own = self.pair;
        let compatible = match self.all.pairs.get_mut(pair) {
            Some(known) if known.compatible => {
                if !self.listing && known.dependents.last() != Some(&own) {
                    known.dependents.push(own);
                }
                true
            }
            _ => false,
        };
        (pair, compatible)
    }

    /// Notes all that differs in a pair.
    pub(super) fn nest(&mut self, path: &[&str], (pair, compatible): (usize, bool)) {
        self.compatible &= compatible;
        if self.listing {
            self.findings.push(Finding::Pair(path.join("/"), pair));
        }
    }

    /// Compares two schemas inside, of which either may be absent.
    pub(super) fn compare(&mut self, path: &[&str], from: Option<Place>, to: Option<Place>) {
        match (from, to) {
            (Some(from), Some(to)) => {
                let pair = self.probe(from, to);
                self.nest(path, pair);
            }
            (None, Some(_)) => self.change(path, Change::SchemaAdded),
            (Some(_), None) => self.change(path, Change::SchemaRemoved),
            (None, None) => {}
        }
    }

    /// Whether nothing that follows can change the result.
    pub(super) fn is_settled(&self) -> bool {
        !self.listing && !self.compatible
    }

    /// Counts steps.
    pub(super) fn steps(&mut self, count: usize) {
        self.all.steps += count;
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.all.is_exhausted()
    }

    pub(super) fn node(&self, place: Place) -> &'a Node {
        self.all.schema(place).node(place.node)
    }

    /// Whether a name has a part that fits the pattern. Patterns with features that cannot run in linear time fit
    /// nothing.
    pub(super) fn fits(&mut self, pattern: &str, name: &str) -> bool {
        self.steps(1);
        if self.is_exhausted() {
            return false;
        }
        self.all.patterns.add(pattern);
        self.all.patterns.matches(pattern, name) == Some(true)
    }
}

//! [`Merged`]: combines two sorted sequences of rows, from either end.

use std::cmp::Ordering;

use bytes::Bytes;

use crate::BoxError;

pub(super) type Change<V> = Result<(Bytes, V), BoxError>;

/// An iterator whose next items are seen from both ends.
struct Ends<I: Iterator> {
    rest: std::iter::Fuse<I>,
    first: Option<I::Item>,
    last: Option<I::Item>,
}

impl<I: DoubleEndedIterator> Ends<I> {
    fn new(items: I) -> Self {
        Self { rest: items.fuse(), first: None, last: None }
    }

    fn next(&mut self, from_end: bool) -> &mut Option<I::Item> {
        if from_end {
            self.last = self.last.take().or_else(|| self.rest.next_back()).or_else(|| self.first.take());
            &mut self.last
        } else {
            self.first = self.first.take().or_else(|| self.rest.next()).or_else(|| self.last.take());
            &mut self.first
        }
    }
}

/// A row of `newer` hides the row of `older` with the same key. An error comes before any further row.
pub(super) struct Merged<A: Iterator, B: Iterator> {
    newer: Ends<A>,
    older: Ends<B>,
}

impl<V, A: DoubleEndedIterator<Item = Change<V>>, B: DoubleEndedIterator<Item = Change<V>>> Merged<A, B> {
    pub(super) fn new(newer: A, older: B) -> Self {
        Self { newer: Ends::new(newer), older: Ends::new(older) }
    }

    fn step(&mut self, from_end: bool) -> Option<Change<V>> {
        let (newer, older) = (self.newer.next(from_end), self.older.next(from_end));
        let order = match (&newer, &older) {
            (Some(Ok((newer, _))), Some(Ok((older, _)))) if from_end => older.cmp(newer),
            (Some(Ok((newer, _))), Some(Ok((older, _)))) => newer.cmp(older),
            (None, _) | (_, Some(Err(_))) => Ordering::Greater,
            (Some(_), _) => Ordering::Less,
        };
        if order == Ordering::Equal {
            *older = None;
        }
        if order == Ordering::Greater { older.take() } else { newer.take() }
    }
}

impl<V, A: DoubleEndedIterator<Item = Change<V>>, B: DoubleEndedIterator<Item = Change<V>>> Iterator for Merged<A, B> {
    type Item = Change<V>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step(false)
    }
}

impl<V, A: DoubleEndedIterator<Item = Change<V>>, B: DoubleEndedIterator<Item = Change<V>>> DoubleEndedIterator
    for Merged<A, B>
{
    fn next_back(&mut self) -> Option<Self::Item> {
        self.step(true)
    }
}

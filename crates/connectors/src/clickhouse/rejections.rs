//! [`Rejections`]: the offsets that inserts have omitted, and whose dead letters may not have been written.
//!
//! A rejection can depend on the table at that time, so a new task cannot repeat the decision.

use std::collections::BTreeMap;

/// Limits the size of the stored text. It applies to the current insert, and to all completed inserts together.
const MAX_RANGES: usize = 1_000;

/// The first and last offset of each range of rejected records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rejections(BTreeMap<i64, i64>);

impl Rejections {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let range = |range: &str| {
            let (first, last) = range.split_once('-')?;
            first.parse::<i64>().ok().zip(last.parse::<i64>().ok())
        };
        text.split_whitespace().map(range).collect::<Option<_>>().map(Self)
    }

    pub(super) fn text(&self) -> String {
        self.0.iter().map(|(first, last)| format!(" {first}-{last}")).collect()
    }

    pub(super) fn contains(&self, offset: i64) -> bool {
        self.0.range(..=offset).next_back().is_some_and(|(_, last)| offset <= *last)
    }

    pub(super) fn insert(&mut self, offset: i64) {
        let previous = self.0.range(..=offset).next_back().filter(|(_, last)| offset - 1 <= **last);
        let (first, last) = previous.map_or((offset, offset), |(first, last)| (*first, offset.max(*last)));
        self.0.insert(first, last);
    }

    /// The offset before which an insert of these offsets must end, if they contain too many ranges.
    pub(super) fn limit(&self, first: i64, last: i64) -> Option<i64> {
        self.0.range(first..).nth(MAX_RANGES).map(|(start, _)| *start).filter(|start| *start <= last)
    }

    /// Joins the oldest ranges before an offset if there are too many. After a crash, the records between them become
    /// dead letters, so all valid records before the offset must be in the table.
    pub(super) fn join_before(&mut self, offset: i64) {
        for _ in MAX_RANGES..self.0.range(..offset).count() {
            if let (Some((first, _)), Some((_, last))) = (self.0.pop_first(), self.0.pop_first()) {
                self.0.insert(first, last);
            }
        }
    }

    /// Omits the offsets after this one.
    pub(super) fn through(&self, offset: i64) -> Self {
        Self(self.0.range(..=offset).map(|(first, last)| (*first, offset.min(*last))).collect())
    }

    /// The worker commits an offset only after the dead letters before it are written.
    pub(super) fn commit(&mut self, offset: i64) {
        self.0.retain(|_, last| *last >= offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_is_bounded_and_only_committed_offsets_are_removed() {
        let (mut rejections, is_rejected) = (Rejections::default(), |offset: &i64| offset % 3 != 0);
        (0..6_000).filter(is_rejected).for_each(|offset| rejections.insert(offset));
        assert_eq!((rejections.limit(0, 3_000), rejections.limit(0, 3_001)), (None, Some(3_001)));
        rejections.join_before(3_000);
        assert!((0..6_000).all(|offset| rejections.contains(offset) == is_rejected(&offset)));
        rejections.join_before(6_000);
        assert_eq!(rejections.0.len(), MAX_RANGES);
        let mut rejections = Rejections::parse(&rejections.text()).unwrap();
        assert!((0..6_000).filter(is_rejected).all(|offset| rejections.contains(offset)));
        rejections.commit(4_500);
        assert!((0..7_000).filter(|offset| rejections.contains(*offset)).eq((4_500..6_000).filter(is_rejected)));
    }
}

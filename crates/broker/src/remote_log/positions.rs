//! [`Positions`]: where recent remote reads ended, so that a consumer's next read downloads no batch twice.
//!
//! The offset index leads to the batch before the wanted one, and does not have the sizes of batches.

use ottla_env::collections::HashMap;
use ottla_protocol::Uuid;
use parking_lot::Mutex;

/// Entries of one generation. The two latest generations are kept.
const GENERATION: usize = 8_192;

/// Where a search for batches begins in a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) at: u64,
    /// The size of the batch there, or 0 if it is unknown.
    pub(super) batch_bytes: usize,
}

impl From<u64> for Position {
    fn from(at: u64) -> Self {
        Self { at, batch_bytes: 0 }
    }
}

/// Positions by segment ID and offset.
#[derive(Debug, Default)]
pub(super) struct Positions(Mutex<[HashMap<(Uuid, i64), Position>; 2]>);

impl Positions {
    pub(super) fn get(&self, segment: Uuid, offset: i64) -> Option<Position> {
        self.0.lock().iter().find_map(|generation| generation.get(&(segment, offset)).copied())
    }

    pub(super) fn insert(&self, segment: Uuid, offset: i64, position: Position) {
        let [current, previous] = &mut *self.0.lock();
        if current.len() >= GENERATION {
            *previous = std::mem::take(current);
        }
        current.insert((segment, offset), position);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_positions_are_kept() {
        let (positions, segment, count) = (Positions::default(), Uuid([1; 16]), 2 * GENERATION as i64);
        (0..=count).for_each(|offset| positions.insert(segment, offset, 7.into()));
        assert_eq!([0, count / 2].map(|offset| positions.get(segment, offset)), [None, Some(7.into())]);
    }
}

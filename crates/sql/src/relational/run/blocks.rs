//! [`Blocks`]: a growing table of rows of equal width.
//!
//! A single vector would need twice its size while it is reallocated, and so exceed the memory limit of a query.

const BLOCK_ROWS: usize = 1_024;

pub(super) struct Blocks<T> {
    width: usize,
    rows: usize,
    blocks: Vec<Vec<T>>,
}

impl<T> Default for Blocks<T> {
    fn default() -> Self {
        Self { width: 0, rows: 0, blocks: Vec::new() }
    }
}

impl<T> Blocks<T> {
    pub(super) fn push(&mut self, row: impl ExactSizeIterator<Item = T>) {
        assert!(self.rows == 0 || row.len() == self.width, "rows have different widths");
        self.width = row.len();
        match self.blocks.get_mut(self.rows / BLOCK_ROWS) {
            Some(block) => block.extend(row),
            None => {
                let mut block = Vec::with_capacity(self.width * self.rows.clamp(1, BLOCK_ROWS));
                block.extend(row);
                self.blocks.push(block);
            }
        }
        self.rows += 1;
    }

    pub(super) fn get(&self, row: usize) -> &[T] {
        &self.blocks[row / BLOCK_ROWS][row % BLOCK_ROWS * self.width..][..self.width]
    }

    pub(super) fn get_mut(&mut self, row: usize) -> &mut [T] {
        &mut self.blocks[row / BLOCK_ROWS][row % BLOCK_ROWS * self.width..][..self.width]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_keep_their_numbers_across_blocks() {
        for width in [0, 1, 3] {
            let mut blocks = Blocks::default();
            (0..3 * BLOCK_ROWS).for_each(|row| blocks.push(row..row + width));
            for row in 0..3 * BLOCK_ROWS {
                assert_eq!(blocks.get(row), Vec::from_iter(row..row + width));
                assert_eq!(blocks.get_mut(row), Vec::from_iter(row..row + width));
            }
        }
    }
}

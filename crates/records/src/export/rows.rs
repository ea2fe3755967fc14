//! [`Rows`]: rows of scalars in a temporary file.
//!
//! A row is its length and its cells. A cell is its kind, the length of its text, and the text.

use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write as _};

use crate::stream::FileStream;
use crate::tree::Tree;

const BUFFER_BYTES: usize = 64 << 10;
const NULL: u8 = 0;
const TEXT: u8 = 1;
const LITERAL: u8 = 2;

/// A stored scalar.
#[derive(Debug, Clone, Copy)]
pub(super) enum Cell<'r> {
    Null,
    Text(&'r str),
    /// A number or a boolean.
    Literal(&'r str),
}

#[derive(Debug)]
pub(super) struct Rows {
    file: BufWriter<FileStream>,
    row: Vec<u8>,
}

impl Rows {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { file: BufWriter::with_capacity(BUFFER_BYTES, FileStream::temporary()?), row: Vec::new() })
    }

    /// Adds a row without arrays and objects.
    pub(super) fn add(&mut self, cells: &[Tree]) -> io::Result<()> {
        self.row.clear();
        for cell in cells {
            let text = cell.scalar().unwrap_or_default();
            self.row.push(match cell {
                Tree::Null => NULL,
                Tree::Text(_) => TEXT,
                _ => LITERAL,
            });
            self.row.extend(length(text.len())?);
            self.row.extend_from_slice(text.as_bytes());
        }
        self.file.write_all(&length(self.row.len())?)?;
        self.file.write_all(&self.row)
    }

    /// Calls `visit` with each row, which nulls extend to `width` cells.
    pub(super) fn read(mut self, width: usize, visit: &mut dyn FnMut(&[Cell<'_>]) -> io::Result<()>) -> io::Result<()> {
        self.file.flush()?;
        let mut file = BufReader::with_capacity(BUFFER_BYTES, self.file.get_ref().rewound());
        while !file.fill_buf()?.is_empty() {
            let mut length = [0; 4];
            file.read_exact(&mut length)?;
            self.row.resize(u32::from_le_bytes(length) as usize, 0);
            file.read_exact(&mut self.row)?;
            visit(&cells(&self.row, width).ok_or_else(|| io::Error::other("the temporary file is corrupt"))?)?;
        }
        Ok(())
    }
}

fn length(bytes: usize) -> io::Result<[u8; 4]> {
    u32::try_from(bytes).map(u32::to_le_bytes).map_err(|_| io::Error::other("a row is larger than 4 GiB"))
}

fn cells(mut row: &[u8], width: usize) -> Option<Vec<Cell<'_>>> {
    let mut cells = Vec::with_capacity(width);
    while let Some((&[kind, ref length @ ..], rest)) = row.split_first_chunk::<5>() {
        let (text, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        let text = str::from_utf8(text).ok()?;
        cells.push(match kind {
            NULL => Cell::Null,
            TEXT => Cell::Text(text),
            _ => Cell::Literal(text),
        });
        row = rest;
    }
    cells.resize(width, Cell::Null);
    Some(cells)
}

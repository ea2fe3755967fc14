//! [`Source`]: the lines of `ottla produce`, from its arguments or from standard input.

use std::io::{self, Read};

use ottla_config::text::Lines;
use ottla_env::task;
use rustix::fs::{FileType, SeekFrom, fstat, seek, tell};
use tokio::sync::mpsc;

/// The size of a read, and the batches of lines that are read ahead.
const READ_BYTES: usize = 64 << 10;
const BATCHES_AHEAD: usize = 4;

/// Lines that have arrived together.
type Batch = io::Result<Vec<Vec<u8>>>;

/// The lines to write.
#[derive(Debug)]
pub(super) struct Source<'a> {
    arguments: &'a [String],
    /// The position and the length of standard input, if it is a regular file.
    file: Option<(u64, u64)>,
    is_text: bool,
}

impl<'a> Source<'a> {
    /// In text, a single CR ends a line too.
    pub(super) fn new(arguments: &'a [String], is_text: bool) -> Self {
        let stat =
            fstat(io::stdin()).ok().filter(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile);
        Self { arguments, file: tell(io::stdin()).ok().zip(stat.map(|stat| stat.st_size.unsigned_abs())), is_text }
    }

    /// Whether the lines can be read more than once.
    pub(super) fn is_repeatable(&self) -> bool {
        !self.arguments.is_empty() || self.file.is_some()
    }

    /// Reads the lines; an earlier read must have ended. Only repeatable text can be reversed.
    pub(super) fn lines(&self, is_reversed: bool) -> io::Result<mpsc::Receiver<Batch>> {
        let mut arguments = Vec::from_iter(self.arguments.iter().map(|line| line.clone().into_bytes()));
        if is_reversed {
            arguments.reverse();
        }
        let input = match self.file {
            _ if !arguments.is_empty() => return in_thread(std::iter::once(Ok(arguments))),
            Some((start, end)) if is_reversed => return in_thread(backwards(start, end)),
            Some((start, _)) => seek(io::stdin(), SeekFrom::Start(start)).map(|_| io::stdin())?,
            None => io::stdin(),
        };
        let input = io::BufReader::with_capacity(READ_BYTES, input);
        in_thread(if self.is_text { Lines::new(input) } else { Lines::of_bytes(input) }.batches())
    }
}

/// Reads lines in a thread, because a terminal can block for ever.
fn in_thread(batches: impl Iterator<Item = Batch> + Send + 'static) -> io::Result<mpsc::Receiver<Batch>> {
    let (sender, receiver) = mpsc::channel(BATCHES_AHEAD);
    task::thread("stdin", move || {
        for batch in batches {
            let failed = batch.is_err();
            if sender.blocking_send(batch).is_err() || failed {
                return;
            }
        }
    })?;
    Ok(receiver)
}

/// The lines of a part of standard input, the last one first.
fn backwards(start: u64, end: u64) -> impl Iterator<Item = Batch> {
    let lines = Lines::new(io::BufReader::with_capacity(READ_BYTES, Backwards { start, end, next: 0 }));
    lines.batches().enumerate().map(|(number, batch)| {
        let mut batch = batch?;
        // The final line end of the file comes first, and begins no line.
        if number == 0 && batch.first().is_some_and(Vec::is_empty) {
            batch.remove(0);
        }
        batch.iter_mut().for_each(|line| line.reverse());
        Ok(batch)
    })
}

/// The bytes of a part of standard input, the last one first. CRLF becomes a space and LF, so it stays one line end.
struct Backwards {
    start: u64,
    end: u64,
    /// The byte at `end`.
    next: u8,
}

impl Read for Backwards {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.end.saturating_sub(self.start).min(buffer.len() as u64);
        self.end -= length;
        let (part, _) = buffer.split_at_mut(length as usize);
        if rustix::io::pread(io::stdin(), &mut *part, self.end)? < part.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        part.reverse();
        for byte in part.iter_mut() {
            if std::mem::replace(&mut self.next, *byte) == b'\n' && *byte == b'\r' {
                *byte = b' ';
            }
        }
        Ok(part.len())
    }
}

//! [`Selection`]: the elements of the arrays at a path within JSON values, for `--records`.
//!
//! The rest of the file is validated and discarded, so only the current element is in memory.

use super::error::InvalidFile;
use super::options::{argument, quoted};
use super::scanner::{Scanner, Value, unquoted};
use crate::tree::MAX_DEPTH;

/// The maximum length of a path that is proposed.
pub(super) const MAX_PATH_BYTES: usize = 200;
/// The maximum number of skipped fields that a note names.
const MAX_NAMED: usize = 5;

/// An object or an array that is being read.
struct Container {
    kind: Kind,
    /// The number of bytes of the path that lead to it.
    matched: usize,
    is_first: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// An object on the path, and whether one of its fields continues the path.
    Object { has_field: bool },
    /// An array on the path. The path continues in each of its elements.
    Array,
    /// An array at the end of the path.
    Records,
}

/// One pass over a file.
pub(super) struct Selection {
    scanner: Scanner,
    /// Names that are separated by periods. A name can also contain periods.
    path: String,
    containers: Vec<Container>,
    /// The number of arrays at the end of the path.
    pub(super) arrays: u64,
    /// The line of the first value on the path that has contents, but does not continue the path.
    pub(super) missing: Option<u64>,
    /// The first names of skipped fields, with one more than [`MAX_NAMED`] if there are further ones.
    skipped: Vec<String>,
}

impl Selection {
    pub(super) fn new(scanner: Scanner, path: &str) -> Self {
        Self { scanner, path: path.to_owned(), containers: Vec::new(), arrays: 0, missing: None, skipped: Vec::new() }
    }

    /// The next element, or `None` at the end of a valid file.
    pub(super) fn read(&mut self) -> Result<Option<Value>, InvalidFile> {
        loop {
            let Some(Container { kind, matched, is_first }) = self.containers.last_mut() else {
                if !self.scanner.find_value()? {
                    return Ok(None);
                }
                self.enter(0)?;
                continue;
            };
            let (is_object, matched) = (matches!(kind, Kind::Object { .. }), *matched);
            let is_first = std::mem::take(is_first);
            if !self.scanner.find_item(if is_object { b'}' } else { b']' }, is_first)? {
                let lacks_field =
                    self.containers.pop().is_some_and(|ended| ended.kind == Kind::Object { has_field: false });
                if lacks_field && !is_first {
                    self.missing.get_or_insert(self.scanner.line);
                }
                continue;
            }
            match kind {
                Kind::Records => return self.scanner.read_value().map(Some),
                Kind::Array => self.enter(matched)?,
                Kind::Object { has_field } => {
                    let json = self.scanner.read_name()?;
                    let name = unquoted(&json);
                    match self.path[matched..].strip_prefix(&*name) {
                        Some("") => {
                            *has_field = true;
                            self.enter_records()?;
                        }
                        Some(rest) if rest.starts_with('.') => {
                            *has_field = true;
                            self.enter(matched + name.len() + 1)?;
                        }
                        _ => self.skip_field(quoted(&name))?,
                    }
                }
            }
        }
    }

    /// Starts to read a value on the path.
    fn enter(&mut self, matched: usize) -> Result<(), InvalidFile> {
        match self.scanner.skip_space()? {
            Some(b'{') => self.open(Kind::Object { has_field: false }, matched),
            Some(b'[') => self.open(Kind::Array, matched),
            Some(b'n') => self.scanner.skip_value(),
            _ => {
                self.missing.get_or_insert(self.scanner.line);
                self.scanner.skip_value()
            }
        }
    }

    fn enter_records(&mut self) -> Result<(), InvalidFile> {
        match self.scanner.skip_space()? {
            Some(b'[') => {
                self.arrays += 1;
                self.open(Kind::Records, self.path.len())
            }
            Some(b'n') | None => self.enter(0),
            Some(_) => Err(self.scanner.invalid(&format!("--records {} is not an array", argument(&self.path)))),
        }
    }

    fn open(&mut self, kind: Kind, matched: usize) -> Result<(), InvalidFile> {
        if self.containers.len() == MAX_DEPTH {
            return Err(self.scanner.invalid(&format!("a file can have at most {MAX_DEPTH} levels")));
        }
        self.scanner.skip_byte();
        self.containers.push(Container { kind, matched, is_first: true });
        Ok(())
    }

    fn skip_field(&mut self, name: String) -> Result<(), InvalidFile> {
        if self.skipped.len() <= MAX_NAMED && !self.skipped.contains(&name) {
            self.skipped.push(name);
        }
        self.scanner.skip_value()
    }

    /// Names the fields beside the path.
    pub(super) fn note(&self) -> Option<String> {
        let (named, more) = self.skipped.split_at(self.skipped.len().min(MAX_NAMED));
        let more = if more.is_empty() { "" } else { " and more" };
        (!named.is_empty()).then(|| format!("skipped the other fields: {}{more}", named.join(", ")))
    }
}

/// The path of the array with the most objects in the first value of a file, and their number.
pub(super) fn largest_array(mut scanner: Scanner) -> Option<(String, u64)> {
    let mut largest = None;
    (scanner.skip_separators().ok()? == Some(b'{')).then_some(())?;
    search(&mut scanner, "", &mut largest).ok()?;
    largest
}

/// Searches the object that starts at the next byte. `prefix` is empty or ends with a period.
fn search(scanner: &mut Scanner, prefix: &str, largest: &mut Option<(String, u64)>) -> Result<(), InvalidFile> {
    scanner.skip_byte();
    let mut is_first = true;
    while scanner.find_item(b'}', std::mem::take(&mut is_first))? {
        let path = format!("{prefix}{}", unquoted(&scanner.read_name()?));
        match scanner.skip_space()?.filter(|_| path.len() <= MAX_PATH_BYTES && !path.contains(char::is_control)) {
            Some(b'{') => search(scanner, &format!("{path}."), largest)?,
            Some(b'[') => {
                scanner.skip_byte();
                let (mut count, mut has_only_objects) = (0, true);
                while scanner.find_item(b']', count == 0)? {
                    has_only_objects &= scanner.skip_space()? == Some(b'{');
                    scanner.skip_value()?;
                    count += 1;
                }
                if has_only_objects && count > largest.as_ref().map_or(0, |(_, most)| *most) {
                    *largest = Some((path, count));
                }
            }
            _ => scanner.skip_value()?,
        }
    }
    Ok(())
}

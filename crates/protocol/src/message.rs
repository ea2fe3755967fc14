//! Common parts of the generated messages: the [`Message`] trait, record bytes as [`Records`], and unknown tagged
//! fields.

use crate::reader::{DecodeError, Reader};
use crate::writer::{EncodeError, Writer};

/// A message of Kafka's protocol or logs. Only generated types implement it.
pub trait Message<'a>: Sized + Default {
    /// Kafka's name of the message, such as `FetchRequest`.
    const NAME: &'static str;
    /// API key, metadata record id or coordinator record type.
    const API_KEY: Option<i16>;
    /// First valid version.
    const MIN_VERSION: i16;
    /// Last valid version, including unstable ones.
    const MAX_VERSION: i16;
    /// First version with compact lengths and tagged fields (KIP-482).
    const FIRST_FLEXIBLE: Option<i16>;

    /// Decodes the message. It borrows from the reader's bytes.
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes are not a valid message of this version.
    fn decode(r: &mut Reader<'a>, version: i16) -> Result<Self, DecodeError>;

    /// Encodes the message.
    ///
    /// # Errors
    /// [`EncodeError`] if the version is unknown, or if it lacks a field that is set and must not be dropped.
    fn encode(&self, w: &mut Writer, version: i16) -> Result<(), EncodeError>;
}

/// Record bytes in a message. Decoding borrows them from the frame. Encoding writes them, or leaves a hole for bytes
/// that the caller sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Records<'a> {
    /// Null.
    #[default]
    Null,
    /// Record batches.
    Bytes(&'a [u8]),
    /// A hole: the caller sends `len` bytes here, from its file range or buffer with number `index`.
    Hole {
        /// Number of bytes.
        len: u32,
        /// The caller's number of the range or buffer.
        index: u32,
    },
}

impl<'a> Records<'a> {
    /// The bytes; empty for null or a hole.
    #[must_use]
    pub fn bytes(self) -> &'a [u8] {
        match self {
            Self::Bytes(b) => b,
            Self::Null | Self::Hole { .. } => &[],
        }
    }
}

/// Tagged fields that Kafka 4.4 does not define. Encoding writes them again (KIP-482). Nearly always empty, so the type
/// has the size of one pointer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct UnknownTags<'a>(Option<Box<TagList<'a>>>);

/// Tags with their bytes.
type TagList<'a> = Vec<(u32, &'a [u8])>;

impl<'a> UnknownTags<'a> {
    /// Adds a field. Returns false if its tag is not above the previous one.
    #[must_use]
    pub fn push(&mut self, tag: u32, bytes: &'a [u8]) -> bool {
        let list = self.0.get_or_insert_default();
        if list.last().is_some_and(|(last, _)| *last >= tag) {
            return false;
        }
        list.push((tag, bytes));
        true
    }

    /// The bytes of a field.
    #[must_use]
    pub fn get(&self, tag: u32) -> Option<&'a [u8]> {
        self.0.as_ref()?.iter().find(|(known, _)| *known == tag).map(|(_, bytes)| *bytes)
    }

    /// Number of fields.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |l| l.len())
    }

    /// Whether there are no fields.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Iterates over the fields, ascending by tag.
    #[must_use]
    pub fn iter(&self) -> UnknownTagsIter<'_, 'a> {
        UnknownTagsIter(self.0.as_ref().map_or(&[][..], |l| l.as_slice()))
    }
}

/// Unknown tagged fields that remain to be written.
#[derive(Debug)]
pub struct UnknownTagsIter<'t, 'a>(&'t [(u32, &'a [u8])]);

impl UnknownTagsIter<'_, '_> {
    /// Writes the fields with a tag below `limit`, so that all tags ascend.
    pub(crate) fn write_below(&mut self, w: &mut Writer, limit: u32) {
        let (below, rest) = self.0.split_at(self.0.partition_point(|(tag, _)| *tag < limit));
        Self(below).write_rest(w);
        self.0 = rest;
    }

    /// Writes the fields that remain.
    pub(crate) fn write_rest(&mut self, w: &mut Writer) {
        for (tag, bytes) in std::mem::take(&mut self.0) {
            let start = w.begin_tag(*tag);
            w.raw(bytes);
            w.end_tag(start);
        }
    }
}

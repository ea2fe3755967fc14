//! A serialized Java `HashMap<byte[], byte[]>`: the format of `offset.storage.file.filename`.
//!
//! ```text
//!   stream   magic, version, HashMap object
//!   object   class description, load factor, threshold, block (buckets, entries), keys and values, end
//!   array    class description or a reference to the first one, length, bytes
//! ```

use std::collections::BTreeMap;

/// Magic and version of the stream, and the description of `java.util.HashMap` with its two fields.
const HEAD: &[u8] =
    b"\xac\xed\0\x05sr\0\x11java.util.HashMap\x05\x07\xda\xc1\xc3\x16`\xd1\x03\0\x02F\0\nloadFactorI\0\tthresholdxp";
/// The description of `byte[]`.
const ARRAY_CLASS: &[u8] = b"r\0\x02[B\xac\xf3\x17\xf8\x06\x08T\xe0\x02\0\0xp";
/// Handles in the order of the objects: the class `HashMap`, the map, the class `byte[]`, then the arrays.
const ARRAY_CLASS_HANDLE: u32 = 0x7e_0002;
const FIRST_ARRAY_HANDLE: u32 = 0x7e_0003;

const NULL: u8 = b'p';
const REFERENCE: u8 = b'q';
const ARRAY: u8 = b'u';
const BLOCK_OF_8: [u8; 2] = [b'w', 8];
const END: u8 = b'x';
/// A table is three quarters full at most.
const LOAD_FACTOR: f32 = 0.75;

type Entry = (Option<Vec<u8>>, Option<Vec<u8>>);

/// Reads the entries.
///
/// # Errors
/// When the bytes are no such map.
pub(super) fn decode(bytes: &[u8]) -> Result<Vec<Entry>, &'static str> {
    let mut reader = Reader { rest: bytes, arrays: Vec::new() };
    if reader.take(HEAD.len())? != HEAD {
        return Err("the file is not a Kafka Connect offsets file");
    }
    reader.take(8)?;
    if reader.take(2)? != BLOCK_OF_8 {
        return Err("the file has no entries");
    }
    reader.take(4)?;
    let count = reader.number()?;
    // Grows with the bytes that are there, not with what the file says.
    let mut entries = Vec::new();
    for _ in 0..count {
        entries.push((reader.array()?, reader.array()?));
    }
    Ok(entries)
}

struct Reader<'b> {
    rest: &'b [u8],
    arrays: Vec<&'b [u8]>,
}

impl<'b> Reader<'b> {
    fn take(&mut self, count: usize) -> Result<&'b [u8], &'static str> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or("unexpected end of file")?;
        self.rest = rest;
        Ok(taken)
    }

    fn number(&mut self) -> Result<u32, &'static str> {
        let bytes = self.take(4)?;
        Ok(bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte)))
    }

    fn array(&mut self) -> Result<Option<Vec<u8>>, &'static str> {
        match self.take(1)? {
            [NULL] => Ok(None),
            [REFERENCE] => {
                let handle =
                    self.number()?.checked_sub(FIRST_ARRAY_HANDLE).and_then(|index| usize::try_from(index).ok());
                let known =
                    handle.and_then(|index| self.arrays.get(index)).ok_or("an entry does not refer to an array")?;
                Ok(Some(known.to_vec()))
            }
            [ARRAY] => {
                if self.rest.first() == Some(&REFERENCE) {
                    self.take(5)?;
                } else if self.take(ARRAY_CLASS.len())? != ARRAY_CLASS {
                    return Err("an entry is not a byte array");
                }
                let len = self.number()?;
                let array = self.take(usize::try_from(len).map_err(|_| "an array is too long")?)?;
                self.arrays.push(array);
                Ok(Some(array.to_vec()))
            }
            _ => Err("an entry is not a byte array"),
        }
    }
}

/// Writes the entries.
pub(super) fn encode(entries: &BTreeMap<Vec<u8>, Vec<u8>>) -> Vec<u8> {
    let count = u32::try_from(entries.len()).unwrap_or(u32::MAX);
    let mut buckets = 16_u32;
    while count > buckets / 4 * 3 && buckets < 1 << 30 {
        buckets *= 2;
    }
    let mut bytes = HEAD.to_vec();
    bytes.extend_from_slice(&LOAD_FACTOR.to_be_bytes());
    bytes.extend_from_slice(&(buckets / 4 * 3).to_be_bytes());
    bytes.extend_from_slice(&BLOCK_OF_8);
    bytes.extend_from_slice(&buckets.to_be_bytes());
    bytes.extend_from_slice(&count.to_be_bytes());
    for (index, array) in entries.iter().flat_map(|(key, value)| [key, value]).enumerate() {
        bytes.push(ARRAY);
        if index == 0 {
            bytes.extend_from_slice(ARRAY_CLASS);
        } else {
            bytes.push(REFERENCE);
            bytes.extend_from_slice(&ARRAY_CLASS_HANDLE.to_be_bytes());
        }
        bytes.extend_from_slice(&u32::try_from(array.len()).unwrap_or(u32::MAX).to_be_bytes());
        bytes.extend_from_slice(array);
    }
    bytes.push(END);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file that Kafka's standalone worker has written.
    const WRITTEN: &[u8] = b"\xac\xed\0\x05sr\0\x11java.util.HashMap\x05\x07\xda\xc1\xc3\x16`\xd1\x03\0\x02F\0\nloadFactorI\0\tthresholdxp?@\0\0\0\0\0\x0cw\x08\0\0\0\x10\0\0\0\x01ur\0\x02[B\xac\xf3\x17\xf8\x06\x08T\xe0\x02\0\0xp\0\0\0\x17[\"a\",{\"filename\":\"/f\"}]uq\0~\0\x02\0\0\0\x0e{\"position\":4}x";

    #[test]
    fn the_file_is_that_of_kafkas_worker() {
        let entries = decode(WRITTEN).unwrap();
        let expected = (br#"["a",{"filename":"/f"}]"#.to_vec(), br#"{"position":4}"#.to_vec());
        assert_eq!(entries, [(Some(expected.0.clone()), Some(expected.1.clone()))]);
        assert_eq!(encode(&[expected].into()), WRITTEN);
    }

    #[test]
    fn maps_of_every_size_come_back() {
        for count in [0_usize, 1, 12, 13, 1_000] {
            let entries: BTreeMap<_, _> = (0..count).map(|n| (n.to_be_bytes().to_vec(), vec![7; n % 5])).collect();
            let read = decode(&encode(&entries)).unwrap();
            assert_eq!(read.into_iter().map(|(k, v)| (k.unwrap(), v.unwrap())).collect::<BTreeMap<_, _>>(), entries);
        }
    }

    #[test]
    fn a_damaged_file_is_refused() {
        assert!((0..WRITTEN.len() - 1).all(|len| decode(&WRITTEN[..len]).is_err()));
        assert!(decode(&[0; 200]).is_err());
        let mut endless = WRITTEN.to_vec();
        let count = HEAD.len() + 8 + 2 + 4;
        endless[count..count + 4].copy_from_slice(&[0xff; 4]);
        assert!(decode(&endless).is_err());
    }
}

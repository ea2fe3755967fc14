//! The formats of `COPY`.

use super::results::ResultColumn;
use super::values;
use crate::parser::{CopyFormat, CopyOptions};
use crate::value::Value;

/// The signature, no flags, and no extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
const BINARY_TRAILER: &[u8] = &[0xff, 0xff];

/// What precedes the rows, and what follows them.
pub(super) fn frame(columns: &[ResultColumn], options: &CopyOptions) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
    if options.format == CopyFormat::Binary {
        return (Some(BINARY_HEADER.to_vec()), Some(BINARY_TRAILER.to_vec()));
    }
    let (mut header, names) = (Vec::new(), columns.iter().map(|column| Some(column.name.clone().into_bytes())));
    write_line(names, &CopyOptions { quotes_all: false, ..options.clone() }, &mut header);
    (options.has_header.then_some(header), None)
}

pub(super) fn write_row(row: &[Value], columns: &[ResultColumn], options: &CopyOptions, out: &mut Vec<u8>) {
    if options.format == CopyFormat::Binary {
        out.extend((columns.len() as i16).to_be_bytes());
        return values::write_row(row, columns, &[1], out);
    }
    let text = |(value, column): (&Value, &ResultColumn)| {
        let mut text = Vec::new();
        (!value.is_null()).then(|| values::write_text(value, column, &mut text)).map(|()| text)
    };
    write_line(row.iter().zip(columns).map(text), options, out);
}

fn write_line(fields: impl Iterator<Item = Option<Vec<u8>>>, options: &CopyOptions, out: &mut Vec<u8>) {
    for (index, field) in fields.enumerate() {
        out.extend((index > 0).then_some(options.delimiter));
        match field {
            None => out.extend(options.null.bytes()),
            Some(text) if options.format == CopyFormat::Csv => write_csv(&text, options, out),
            Some(text) => {
                for byte in text {
                    match byte {
                        8..=13 => out.extend([b'\\', b"btnvfr"[usize::from(byte - 8)]]),
                        _ if byte == b'\\' || byte == options.delimiter => out.extend([b'\\', byte]),
                        _ => out.push(byte),
                    }
                }
            }
        }
    }
    out.push(b'\n');
}

/// Quotes also distinguish a value from null, and from the line that ends the data.
fn write_csv(text: &[u8], CopyOptions { delimiter, null, quote, quotes_all, .. }: &CopyOptions, out: &mut Vec<u8>) {
    let has_special = text.iter().any(|byte| [*delimiter, *quote, b'\n', b'\r'].contains(byte));
    if !(*quotes_all || has_special || text == null.as_bytes() || text == b"\\.") {
        return out.extend_from_slice(text);
    }
    out.push(*quote);
    text.iter().for_each(|byte| out.extend(std::iter::repeat_n(*byte, if byte == quote { 2 } else { 1 })));
    out.push(*quote);
}

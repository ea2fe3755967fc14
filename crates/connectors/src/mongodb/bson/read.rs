//! Documents of Extended JSON in all its versions, and of what MongoDB's shell reads.

use std::collections::HashMap;

use jiff::Timestamp as JiffTimestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use ottla_connect_api::data::from_base64;

use super::parser::Parser;
use super::{Binary, Bson, BsonError, Document, Timestamp, decimal};

impl Document {
    /// Reads a document.
    ///
    /// # Errors
    /// When the text is anything else.
    pub(in crate::mongodb) fn from_json(text: &str) -> Result<Self, BsonError> {
        match Bson::from_json(text)? {
            Bson::Document(document) => Ok(document),
            other => Err(BsonError::new(format!("expected a document, but found type {}", other.type_name()))),
        }
    }
}

impl Bson {
    /// Reads a value.
    ///
    /// # Errors
    /// When the text is anything else.
    pub(in crate::mongodb) fn from_json(text: &str) -> Result<Self, BsonError> {
        let mut parser = Parser::new(text);
        let value = value(&mut parser)?;
        parser.end()?;
        Ok(value)
    }

    /// Reads a date with or without a time, which is in UTC unless the text says more. `None` for another text.
    pub(in crate::mongodb) fn date_of(text: &str) -> Option<Self> {
        date_time(text).or_else(|| {
            let moment = text.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::UTC).ok()?;
            Some(Self::DateTime(moment.timestamp().as_millisecond()))
        })
    }
}

fn value(parser: &mut Parser<'_>) -> Result<Bson, BsonError> {
    match parser.peek() {
        Some('{') => {
            parser.enter()?;
            let document = document(parser)?;
            parser.leave();
            Ok(meant(&document)?.unwrap_or(Bson::Document(document)))
        }
        Some('[') => {
            parser.enter()?;
            parser.expect('[')?;
            let elements = elements(parser, ']')?;
            parser.leave();
            Ok(Bson::Array(elements))
        }
        Some('"' | '\'') => parser.string().map(Bson::String),
        Some('-' | '0'..='9') => number(parser),
        Some(_) => word(parser),
        None => Err(parser.error("a value is missing")),
    }
}

/// A name that occurs again has the last value.
fn document(parser: &mut Parser<'_>) -> Result<Document, BsonError> {
    // A search through all fields for each of them would take minutes in a record of 1 MiB.
    let (mut document, mut places) = (Document::default(), HashMap::new());
    parser.expect('{')?;
    while !parser.has('}') {
        let name = match parser.peek() {
            Some('"' | '\'') => parser.string()?,
            _ => match parser.word() {
                "" => return Err(parser.error("a name is missing")),
                name => name.to_owned(),
            },
        };
        parser.expect(':')?;
        let value = value(parser)?;
        let place = *places.entry(name.clone()).or_insert(document.0.len());
        match document.0.get_mut(place) {
            Some((_, known)) => *known = value,
            None => document.0.push((name, value)),
        }
        if !parser.has(',') {
            parser.expect('}')?;
            break;
        }
    }
    Ok(document)
}

/// Values up to a sign.
fn elements(parser: &mut Parser<'_>, end: char) -> Result<Vec<Bson>, BsonError> {
    let mut elements = Vec::new();
    while !parser.has(end) {
        elements.push(value(parser)?);
        if !parser.has(',') {
            parser.expect(end)?;
            break;
        }
    }
    Ok(elements)
}

fn number(parser: &mut Parser<'_>) -> Result<Bson, BsonError> {
    let text = parser.take_while(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter));
    if text == "-Infinity" {
        return Ok(Bson::Double(f64::NEG_INFINITY));
    }
    let is_whole = text.strip_prefix('-').unwrap_or(text).bytes().all(|digit| digit.is_ascii_digit());
    let number = if is_whole {
        text.parse().ok().map(whole)
    } else {
        let is_plain = text.ends_with(|last: char| last.is_ascii_digit());
        text.parse().ok().filter(|number: &f64| is_plain && number.is_finite()).map(Bson::Double)
    };
    number.ok_or_else(|| parser.error(&format!("{text} is not a number or is too large")))
}

/// The shorter type that has a number.
fn whole(number: i64) -> Bson {
    i32::try_from(number).map_or(Bson::Int64(number), Bson::Int32)
}

/// A constant, or a function of the shell.
fn word(parser: &mut Parser<'_>) -> Result<Bson, BsonError> {
    let mut name = parser.word();
    if name == "new" {
        parser.peek();
        name = parser.word();
    }
    match name {
        "true" => return Ok(Bson::Boolean(true)),
        "false" => return Ok(Bson::Boolean(false)),
        "null" => return Ok(Bson::Null),
        "undefined" => return Ok(Bson::Undefined),
        "NaN" => return Ok(Bson::Double(f64::NAN)),
        "Infinity" => return Ok(Bson::Double(f64::INFINITY)),
        "MinKey" | "MaxKey" => {
            if parser.has('(') {
                parser.expect(')')?;
            }
            return Ok(if name == "MinKey" { Bson::MinKey } else { Bson::MaxKey });
        }
        _ => {}
    }
    if name.is_empty() || !parser.has('(') {
        return Err(parser.error("a value is missing"));
    }
    parser.enter()?;
    let arguments = elements(parser, ')')?;
    parser.leave();
    let made = match (name, arguments.as_slice()) {
        ("ObjectId", [Bson::String(id)]) => object_id(id),
        ("ISODate" | "Date", [Bson::String(text)]) => date_time(text),
        ("Date", [number]) => number.as_i64().map(Bson::DateTime),
        ("NumberInt", [number]) => long(number).and_then(|number| i32::try_from(number).ok()).map(Bson::Int32),
        ("NumberLong", [number]) => long(number).map(Bson::Int64),
        ("NumberDecimal", [Bson::String(text)]) => decimal(text).map(Bson::Decimal128),
        ("UUID", [Bson::String(text)]) => uuid(text),
        ("Timestamp", [seconds, increment]) => timestamp(seconds, increment),
        ("BinData", [subtype, Bson::String(text)]) => {
            subtype.as_i64().and_then(|subtype| binary(text, u8::try_from(subtype).ok()?))
        }
        _ => None,
    };
    made.ok_or_else(|| parser.error(&format!("{name}(…) is invalid or not supported")))
}

/// The value that a document such as `{"$oid": "…"}` stands for; `None` if it stands for itself.
fn meant(document: &Document) -> Result<Option<Bson>, BsonError> {
    let fields: Vec<(&str, &Bson)> = document.0.iter().map(|(name, value)| (name.as_str(), value)).collect();
    let made = match fields.as_slice() {
        [("$oid", Bson::String(id))] => object_id(id),
        [("$date", Bson::String(text))] => date_time(text),
        [("$date", number)] => number.as_i64().map(Bson::DateTime),
        [("$numberInt", Bson::String(text))] => text.parse().ok().map(Bson::Int32),
        [("$numberLong", number)] => long(number).map(Bson::Int64),
        [("$numberDouble", Bson::String(text))] => text.parse().ok().map(Bson::Double),
        [("$numberDecimal", Bson::String(text))] => decimal(text).map(Bson::Decimal128),
        [("$uuid", Bson::String(text))] => uuid(text),
        [("$timestamp", Bson::Document(parts))] => match (parts.get("t"), parts.get("i")) {
            (Some(seconds), Some(increment)) => timestamp(seconds, increment),
            _ => None,
        },
        [("$binary", Bson::Document(parts))] => match (parts.get("base64"), parts.get("subType")) {
            (Some(Bson::String(text)), Some(subtype)) => hexadecimal(subtype).and_then(|subtype| binary(text, subtype)),
            _ => None,
        },
        [("$binary", Bson::String(text)), ("$type", subtype)]
        | [("$type", subtype), ("$binary", Bson::String(text))] => {
            hexadecimal(subtype).and_then(|subtype| binary(text, subtype))
        }
        [("$regex", Bson::String(pattern)), ("$options", Bson::String(options))]
        | [("$options", Bson::String(options)), ("$regex", Bson::String(pattern))] => Some(regex(pattern, options)),
        [("$regularExpression", Bson::Document(parts))] => match (parts.get("pattern"), parts.get("options")) {
            (Some(Bson::String(pattern)), Some(Bson::String(options))) => Some(regex(pattern, options)),
            _ => None,
        },
        [("$symbol", Bson::String(symbol))] => Some(Bson::Symbol(symbol.clone())),
        [("$code", Bson::String(code))] => Some(Bson::Code(code.clone())),
        [("$code", Bson::String(code)), ("$scope", Bson::Document(scope))] => {
            Some(Bson::CodeWithScope(code.clone(), scope.clone()))
        }
        [("$undefined", _)] => Some(Bson::Undefined),
        [("$minKey", _)] => Some(Bson::MinKey),
        [("$maxKey", _)] => Some(Bson::MaxKey),
        [("$dbPointer", Bson::Document(parts))] => match (parts.get("$ref"), parts.get("$id")) {
            (Some(Bson::String(namespace)), Some(Bson::ObjectId(id))) => {
                Some(Bson::DbPointer { namespace: namespace.clone(), id: *id })
            }
            _ => None,
        },
        _ => return Ok(None),
    };
    made.map(Some).ok_or_else(|| {
        let name = fields.first().map_or("", |(name, _)| *name);
        BsonError::new(format!("the value of {name} cannot be read"))
    })
}

fn object_id(text: &str) -> Option<Bson> {
    let bytes: Option<Vec<u8>> = (0..text.len())
        .step_by(2)
        .map(|at| {
            let digits = text.get(at..at + 2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
            u8::from_str_radix(digits?, 16).ok()
        })
        .collect();
    bytes?.try_into().ok().map(Bson::ObjectId)
}

/// A date with or without a time; `None` for another text.
fn date_time(text: &str) -> Option<Bson> {
    let moment = if text.len() == "1970-01-01".len() {
        text.parse::<Date>().ok()?.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp()
    } else {
        text.parse::<JiffTimestamp>().ok()?
    };
    Some(Bson::DateTime(moment.as_millisecond()))
}

fn long(number: &Bson) -> Option<i64> {
    number.as_str().map_or_else(|| number.as_i64(), |text| text.parse().ok())
}

fn uuid(text: &str) -> Option<Bson> {
    let uuid = uuid::Uuid::try_parse(text).ok()?;
    Some(Bson::Binary(Binary { subtype: Binary::UUID, bytes: uuid.as_bytes().to_vec() }))
}

fn timestamp(seconds: &Bson, increment: &Bson) -> Option<Bson> {
    let part = |number: &Bson| number.as_i64().and_then(|number| u32::try_from(number).ok());
    Some(Bson::Timestamp(Timestamp { seconds: part(seconds)?, increment: part(increment)? }))
}

fn binary(text: &str, subtype: u8) -> Option<Bson> {
    Some(Bson::Binary(Binary { subtype, bytes: from_base64(text)? }))
}

/// The kind of binary data: hexadecimal digits, or a number.
fn hexadecimal(subtype: &Bson) -> Option<u8> {
    match subtype {
        Bson::String(digits) => u8::from_str_radix(digits, 16).ok(),
        number => number.as_i64().and_then(|number| u8::try_from(number).ok()),
    }
}

fn regex(pattern: &str, options: &str) -> Bson {
    Bson::Regex { pattern: pattern.to_owned(), options: options.to_owned() }
}

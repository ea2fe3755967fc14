//! [`Formats`]: the formats that the keys or values of a topic can have. Each record rules some out.

use std::fmt;
use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_connect_api::converters::{Role, find};
use ottla_connect_api::data::java;
use ottla_connect_api::framing::{Headers, Side, schema_in};
use ottla_connect_api::{Converter, DataError, SchemaStore};
use ottla_schemas::SchemaType;

/// Windows of later times are taken for a part of the key.
const LAST_TIME_MS: i64 = 253_402_300_799_999;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Registered(SchemaType),
    Json,
    Integer,
    Bigint,
    Double,
    Text,
}

const FORMATS: [Format; 8] = [
    Format::Registered(SchemaType::Avro),
    Format::Registered(SchemaType::Protobuf),
    Format::Json,
    Format::Registered(SchemaType::Json),
    Format::Integer,
    Format::Bigint,
    Format::Double,
    Format::Text,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Windows {
    Session,
    Hopping,
    Tumbling,
    None,
}

/// The formats that the keys or values of a topic can have.
#[derive(Debug)]
pub(super) struct Formats {
    possible: Vec<(Windows, Format)>,
    has_data: bool,
    schemas: Option<Arc<dyn SchemaStore>>,
    role: Role,
}

impl fmt::Display for Formats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.has_data {
            return f.write_str("unknown (no data yet)");
        }
        if self.possible.is_empty() {
            return f.write_str("unknown (neither UTF-8 text nor a format that PRINT detects)");
        }
        for (index, (windows, format)) in self.possible.iter().enumerate() {
            f.write_str(if index > 0 { " or " } else { "" })?;
            let name = match format {
                Format::Registered(SchemaType::Avro) => "AVRO",
                Format::Registered(SchemaType::Protobuf) => "PROTOBUF",
                Format::Registered(SchemaType::Json) => "JSON_SR",
                Format::Json => "JSON",
                Format::Integer => "KAFKA_INT",
                Format::Bigint => "KAFKA_BIGINT",
                Format::Double => "KAFKA_DOUBLE",
                Format::Text => "KAFKA_STRING",
            };
            match windows {
                Windows::Session => write!(f, "SESSION({name})")?,
                Windows::Hopping => write!(f, "HOPPING({name})")?,
                Windows::Tumbling => write!(f, "TUMBLING({name})")?,
                Windows::None => f.write_str(name)?,
            }
        }
        Ok(())
    }
}

impl Formats {
    pub(super) fn new(is_key: bool, schemas: Option<Arc<dyn SchemaStore>>) -> Self {
        let all = [Windows::Session, Windows::Hopping, Windows::Tumbling, Windows::None];
        let windows = if is_key { &all[..] } else { &[Windows::None] };
        let possible = FORMATS.iter().flat_map(|format| windows.iter().map(|windows| (*windows, *format))).collect();
        Self { possible, has_data: false, schemas, role: if is_key { Role::Key } else { Role::Value } }
    }

    /// Drops the formats that these bytes do not have.
    pub(super) async fn narrow(&mut self, headers: &Headers, bytes: Option<&[u8]>) {
        let Some(bytes) = bytes else { return };
        self.has_data = true;
        let mut left = Vec::new();
        for (windows, format) in std::mem::take(&mut self.possible) {
            if self.read(windows, format, headers, bytes).await.is_some() {
                left.push((windows, format));
            }
        }
        self.possible = left;
    }

    /// The text of a key or value in the first format that is left.
    pub(super) async fn text(&self, headers: &Headers, bytes: Option<&[u8]>) -> String {
        let Some(bytes) = bytes else { return "<null>".to_owned() };
        let text = match self.possible.first() {
            Some((windows, format)) => self.read(*windows, *format, headers, bytes).await,
            None => None,
        };
        text.unwrap_or_else(|| bytes.iter().map(|byte| format!("\\x{byte:02X}")).collect())
    }

    async fn read(&self, windows: Windows, format: Format, headers: &Headers, bytes: &[u8]) -> Option<String> {
        let times = match windows {
            Windows::None => return self.read_plain(format, headers, bytes).await,
            Windows::Session => 2,
            Windows::Hopping | Windows::Tumbling => 1,
        };
        let (key, times) = bytes.split_at_checked(bytes.len().checked_sub(times * 8)?)?;
        let times: Vec<i64> = times.as_chunks().0.iter().copied().map(i64::from_be_bytes).collect();
        if times.iter().any(|time| !(0..=LAST_TIME_MS).contains(time)) || !times.is_sorted_by(|end, start| end >= start)
        {
            return None;
        }
        let key = self.read_plain(format, headers, key).await?;
        Some(match times.as_slice() {
            [end, start] => format!("[{key}@{start}/{end}]"),
            [start] => format!("[{key}@{start}/-]"),
            _ => return None,
        })
    }

    async fn read_plain(&self, format: Format, headers: &Headers, bytes: &[u8]) -> Option<String> {
        let text = || std::str::from_utf8(bytes).ok().filter(|text| !text.is_empty()).map(str::to_owned);
        match format {
            Format::Registered(schema_type) => self.registered(schema_type, headers, bytes).await,
            Format::Json => text().filter(|text| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()),
            Format::Integer => Some(i32::from_be_bytes(bytes.try_into().ok()?).to_string()),
            Format::Bigint => Some(i64::from_be_bytes(bytes.try_into().ok()?).to_string()),
            Format::Double => Some(java::double(f64::from_be_bytes(bytes.try_into().ok()?))),
            Format::Text => text(),
        }
    }

    /// Data with the id of a schema, as JSON.
    async fn registered(&self, schema_type: SchemaType, headers: &Headers, bytes: &[u8]) -> Option<String> {
        schema_in(if self.role == Role::Key { Side::Key } else { Side::Value }, bytes, headers)?;
        let schemas = self.schemas.clone()?;
        let class = match schema_type {
            SchemaType::Avro => "AvroConverter",
            SchemaType::Json => "JsonSchemaConverter",
            SchemaType::Protobuf => "ProtobufConverter",
        };
        let data =
            self.converter(class, Some(schemas)).ok()?.to_data_with_headers("", headers, Some(bytes)).await.ok()?;
        let text = self.converter("JsonConverter", None).ok()?.to_bytes("", &data).await.ok()?;
        Some(text.map_or_else(|| "null".to_owned(), |text| String::from_utf8_lossy(&text).into_owned()))
    }

    fn converter(&self, class: &str, schemas: Option<Arc<dyn SchemaStore>>) -> Result<Arc<dyn Converter>, DataError> {
        // The converter asks for an address, though it has the client.
        let config = [
            ("schema.registry.url", "http://schema-registry"),
            ("schemas.enable", "false"),
            ("preserve.additional.properties", "false"),
        ];
        let config = Config(config.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        find(class).ok_or_else(|| DataError::new("the converter is unknown"))?.make(&config, self.role, schemas)
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task;

    use super::*;

    fn narrowed(is_key: bool, all: &[&[u8]]) -> (String, Vec<String>) {
        task::wait(async {
            let mut formats = Formats::new(is_key, None);
            for bytes in all {
                formats.narrow(&[], Some(bytes)).await;
            }
            let mut texts = Vec::new();
            for bytes in all {
                texts.push(formats.text(&[], Some(bytes)).await);
            }
            (formats.to_string(), texts)
        })
    }

    #[test]
    fn each_value_rules_formats_out() {
        assert_eq!(
            narrowed(false, &[b"{\"a\": 1}", b"7"]),
            ("JSON or KAFKA_STRING".into(), vec!["{\"a\": 1}".into(), "7".into()])
        );
        assert_eq!(narrowed(false, &[b"{\"a\": 1}", b"tea"]).0, "KAFKA_STRING");
        assert_eq!(narrowed(false, &[&[0, 0, 0, 7]]), ("KAFKA_INT or KAFKA_STRING".into(), vec!["7".into()]));
        let (name, texts) = narrowed(false, &[&[0xFF, 1]]);
        assert!(name.starts_with("unknown (neither UTF-8"), "{name}");
        assert_eq!(texts, ["\\xFF\\x01"]);
        assert_eq!(Formats::new(false, None).to_string(), "unknown (no data yet)");
    }

    #[test]
    fn keys_can_have_windows() {
        let key = [&b"tea"[..], &1_000_i64.to_be_bytes()].concat();
        let (name, texts) = narrowed(true, &[&key]);
        assert!(name.starts_with("HOPPING(KAFKA_STRING) or TUMBLING(KAFKA_STRING)"), "{name}");
        assert_eq!(texts, ["[tea@1000/-]"]);
        // A long text does not end with a time.
        assert_eq!(narrowed(true, &[b"a long name of a customer"]).0, "KAFKA_STRING");
    }
}

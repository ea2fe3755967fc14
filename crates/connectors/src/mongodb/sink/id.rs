//! [`Id`]: where the `_id` of a document comes from.

use ottla_connect_api::DataError;
use ottla_env::{random, time};
use uuid::Uuid;

use super::document::SinkDocument;
use super::projection::Projection;
use crate::mongodb::bson::{Binary, Bson, Document};

/// The field.
pub(super) const ID: &str = "_id";
/// Kinds of binary data that are UUIDs.
const UUIDS: [u8; 2] = [3, Binary::UUID];

/// The place of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

/// The part of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Key,
    Value,
}

/// Where the `_id` of a document comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Id {
    /// A new id of MongoDB.
    Object,
    /// A new UUID, as a text or as bytes.
    Uuid {
        is_text: bool,
    },
    /// Topic, partition and offset.
    Place,
    FullKey,
    /// Some fields of a part.
    Partial(Part, Projection),
    /// The `_id` of a part.
    Provided(Part),
    /// The same as a UUID.
    ProvidedUuid(Part),
}

impl Id {
    /// Whether documents are found by this id again when only the key of their record is known.
    pub(super) fn is_of_key(&self) -> bool {
        matches!(
            self,
            Self::FullKey | Self::Partial(Part::Key, _) | Self::Provided(Part::Key) | Self::ProvidedUuid(Part::Key)
        )
    }

    /// Whether the id has some fields of a part.
    pub(super) fn is_partial(&self) -> bool {
        matches!(self, Self::Partial(..))
    }

    pub(super) fn of(&self, document: &mut SinkDocument, place: &Place) -> Result<Bson, DataError> {
        Ok(match self {
            Self::Object => Bson::ObjectId(new_object_id()),
            Self::Uuid { is_text } => {
                let bytes = random::uuid_v4();
                if *is_text { Uuid::from_bytes(bytes).to_string().into() } else { uuid(bytes) }
            }
            Self::Place => format!("{}#{}#{}", place.topic, place.partition, place.offset).into(),
            Self::FullKey => document.key()?.cloned().unwrap_or_default().into(),
            Self::Partial(part, projection) => {
                let fields = match part {
                    Part::Key => document.key()?,
                    Part::Value => document.value()?,
                };
                let mut fields = fields.cloned().unwrap_or_default();
                projection.apply(&mut fields);
                fields.into()
            }
            Self::Provided(part) => provided(document, *part)?,
            Self::ProvidedUuid(part) => match provided(document, *part)? {
                Bson::Binary(binary) if UUIDS.contains(&binary.subtype) => Bson::Binary(binary),
                Bson::String(text) if [32, 36].contains(&text.len()) => {
                    let found = Uuid::try_parse(&text).map_err(|_| DataError::new("_id is not a UUID"))?;
                    uuid(found.into_bytes())
                }
                _ => return Err(DataError::new("_id is not a UUID")),
            },
        })
    }
}

fn uuid(bytes: [u8; 16]) -> Bson {
    Bson::Binary(Binary { subtype: Binary::UUID, bytes: bytes.to_vec() })
}

fn provided(document: &mut SinkDocument, part: Part) -> Result<Bson, DataError> {
    let (fields, name): (Option<&mut Document>, _) = match part {
        Part::Key => (document.key()?, "key"),
        Part::Value => (document.value()?, "value"),
    };
    let id = fields.and_then(|fields| fields.get(ID).cloned()).filter(|id| *id != Bson::Null);
    id.ok_or_else(|| DataError::new(format!("the record's {name} has no _id, which document.id.strategy requires")))
}

/// The seconds since the Unix epoch, and random bytes.
fn new_object_id() -> [u8; 12] {
    let mut id = [0; 12];
    random::fill(&mut id);
    let seconds = u32::try_from(time::wall_clock_ms() / 1_000).unwrap_or(u32::MAX);
    id[..4].copy_from_slice(&seconds.to_be_bytes());
    id
}

//! [`Shape`]: the form that values of a schema have in the JSON of Protobuf.

/// The form that values of a schema have in the JSON of Protobuf.
#[derive(Debug, Clone)]
pub(super) enum Shape {
    /// A string, a number or a boolean.
    Scalar,
    /// The same in a message of its own, as `value`.
    Wrapped,
    /// The name of a constant.
    Enum,
    /// `confluent.type.Decimal`.
    Decimal,
    /// `google.type.Date`.
    Date,
    /// `google.type.TimeOfDay`.
    Time,
    /// `google.protobuf.Timestamp`, which is text.
    Timestamp,
    /// The same for SQL, which gets the text itself if that has more digits than milliseconds.
    ExactTimestamp,
    /// An array.
    Array(Box<Shape>),
    /// A map: an object whose keys are strings.
    Map(Box<Shape>),
    /// A map as repeated messages with `key` and `value`.
    Entries(Box<Shape>, Box<Shape>),
    /// An object, with a slot for each field of the struct.
    Message(Vec<Slot>),
}

/// What a field of a struct stands for.
#[derive(Debug, Clone)]
pub(super) enum Slot {
    /// A field of the message.
    Field(Member),
    /// A oneof. Its members are beside the other fields.
    Oneof(Vec<Member>),
}

/// A field of a message.
#[derive(Debug, Clone)]
pub(super) struct Member {
    /// The name in the schema.
    pub(super) name: String,
    /// The name in JSON.
    pub(super) json_name: String,
    pub(super) shape: Shape,
}

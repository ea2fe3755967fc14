//! Schemas of Protobuf: their texts, their descriptors and their compatibility.
#![allow(clippy::unwrap_used)]

#[path = "../../../protocol/tests/every_message/allocation.rs"]
mod allocation;
mod any_bytes;
mod codec;
mod compatibility;
mod descriptors;
#[path = "../../../../fuzz/src/edited.rs"]
mod edited;
mod indexes;
mod invalid;
mod limits;
mod round_trip;
#[path = "../../../../fuzz/src/schemas.rs"]
#[allow(dead_code, unreachable_pub, reason = "there it is a crate, and each test uses a part of it")]
mod targets;
mod texts;

use ottla_schemas::Import;
use ottla_schemas::protobuf::Schema;

#[global_allocator]
static ALLOCATOR: allocation::Counting = allocation::Counting;

fn schema(text: &str) -> Schema {
    Schema::parse(text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn import(name: &str, text: &str) -> Import {
    Import { name: name.to_owned(), text: text.to_owned() }
}

/// A text in canonical form.
fn text(lines: &[&str]) -> String {
    lines.join("\n") + "\n"
}

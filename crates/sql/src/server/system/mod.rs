//! PostgreSQL's system catalog: the tables of `pg_catalog` and `information_schema`, which a pull query reads like any
//! other source, and the functions that describe their objects.

mod functions;
mod read;
mod relations;
mod rows;
mod settings;
mod tables;
mod types;

pub(super) use functions::definition;
pub(super) use settings::FIXED;
pub(super) use tables::SystemTable;
pub(super) use types::{INT2_VECTOR, WireType};

/// The only database, whichever one a client asks for.
const DATABASE: &str = "ottla";
/// The owner of all objects.
const OWNER: &str = "ottla";

/// A name in double quotes, if PostgreSQL needs them.
fn identifier(name: &str) -> String {
    let is_plain = name.starts_with(|first: char| first.is_ascii_lowercase() || first == '_')
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && !functions::KEYWORDS.split(' ').any(|keyword| keyword == name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

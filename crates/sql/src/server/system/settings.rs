//! PostgreSQL's settings whose values are the same in every session.

pub(crate) struct Fixed {
    pub(crate) name: &'static str,
    pub(crate) value: &'static str,
    /// Other spellings that `SET` accepts, and values with which the server would do the same.
    pub(crate) accepted: &'static [&'static str],
    /// Whether the server sends it in a `ParameterStatus` message at the start of a session.
    pub(crate) is_reported: bool,
}

const fn fixed(name: &'static str, value: &'static str, accepted: &'static [&'static str]) -> Fixed {
    Fixed { name, value, accepted, is_reported: false }
}

const fn reported(name: &'static str, value: &'static str, accepted: &'static [&'static str]) -> Fixed {
    Fixed { name, value, accepted, is_reported: true }
}

const TRUE: &[&str] = &["true", "1", "yes"];
const ANY_TRUTH: &[&str] = &["on", "true", "1", "yes", "false", "0", "no"];

/// The version of PostgreSQL whose system tables the server has.
pub(super) const VERSION: &str = concat!("15.0 (Ottla ", env!("CARGO_PKG_VERSION"), ")");

pub(crate) const FIXED: &[Fixed] = &[
    fixed("bytea_output", "hex", &[]),
    // Without a conversion, PostgreSQL also sends UTF-8 to a client that asks for SQL_ASCII.
    reported("client_encoding", "UTF8", &["utf-8", "'utf-8'", "'utf8'", "unicode", "sql_ascii"]),
    reported("DateStyle", "ISO, MDY", &["iso", "iso,mdy"]),
    fixed("default_transaction_isolation", "read committed", &["read uncommitted"]),
    fixed("extra_float_digits", "1", &["2", "3"]),
    reported("integer_datetimes", "on", &[]),
    reported("IntervalStyle", "postgres", &[]),
    reported("is_superuser", "off", &[]),
    fixed("jit", "off", ANY_TRUTH),
    fixed("max_identifier_length", "63", &[]),
    fixed("max_index_keys", "32", &[]),
    fixed(
        "search_path",
        "\"$user\", public",
        &["public", "$user, public", "\"$user\",public", "pg_catalog, public", "public, pg_catalog"],
    ),
    reported("server_encoding", "UTF8", &[]),
    reported("server_version", VERSION, &[]),
    fixed("server_version_num", "150000", &[]),
    reported("standard_conforming_strings", "on", TRUE),
    reported("TimeZone", "UTC", &["etc/utc", "gmt", "etc/gmt", "z", "0", "+00", "+00:00", "utc+00:00", "gmt+00:00"]),
    fixed("transaction_isolation", "read committed", &["read uncommitted"]),
];

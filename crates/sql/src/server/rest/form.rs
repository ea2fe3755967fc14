//! [`Form`]: how a client wants the rows of a query, by its header `Accept`. [`Writer`] writes them so.

use ottla_env::diagnostic::Diagnostic;
use ottla_http::ApiError as _;
use ottla_streams::runtime::work_memory;
use serde_json::json;

use super::protobuf::Messages;
use super::query::{End, Extensions, Item, Rows};
use super::value;
use crate::catalog::Column;
use crate::catalog::schema::retyped;
use crate::json::Text;
use crate::server::fault::Fault;
use crate::server::waiting::Peak;
use crate::server::warnings::{added_to, members};
use crate::types::SqlType;

/// The member of a header for [`Rows::confirms_partitions`]. Earlier releases ignore a request for partitions.
pub(crate) const PARTITIONS_CONFIRMED: &str = "partitionsConfirmed";
/// The query of a request for warnings with their codes. Servers of earlier releases expect only the texts.
pub(crate) const WITH_DIAGNOSTICS: &str = "diagnostics";

/// The form of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// `application/vnd.ksqlapi.delimited.v1`: a line each for the header and the rows.
    Delimited,
    /// `application/json` of `/query-stream`: the same as an array.
    Array,
    /// `application/vnd.ksql.v1+json`: an array of objects.
    Objects,
    /// `application/vnd.ksql.v1+protobuf`: an array of objects, whose rows are messages of Protobuf.
    Protobuf,
}

impl Form {
    /// The form that a client accepts.
    pub(super) fn of(accept: Option<&str>, default: Self) -> Self {
        match accept.unwrap_or_default() {
            accept if accept.contains(Self::Delimited.media()) => Self::Delimited,
            accept if accept.contains(Self::Objects.media()) => Self::Objects,
            accept if accept.contains(Self::Protobuf.media()) => Self::Protobuf,
            accept if accept.contains(Self::Array.media()) && default == Self::Delimited => Self::Array,
            _ => default,
        }
    }

    pub(crate) fn media(self) -> &'static str {
        match self {
            Self::Delimited => "application/vnd.ksqlapi.delimited.v1",
            Self::Array => "application/json",
            Self::Objects => "application/vnd.ksql.v1+json",
            Self::Protobuf => "application/vnd.ksql.v1+protobuf",
        }
    }
}

/// Writes the rows of a query in the form that the client wants.
pub(super) struct Writer {
    pub(super) form: Form,
    columns: Vec<Column>,
    /// For [`Form::Protobuf`].
    messages: Option<Messages>,
    /// What precedes the header in the forms that are arrays.
    opening: &'static str,
    /// Warnings that are appended to the final message, which ksqlDB's CLI prints.
    pub(super) final_warnings: String,
}

impl Writer {
    pub(super) fn new(form: Form, columns: &[Column]) -> Result<Self, Fault> {
        let messages = if form == Form::Protobuf { Some(Messages::new(columns)?) } else { None };
        Ok(Self { form, columns: columns.to_vec(), messages, opening: "[", final_warnings: String::new() })
    }

    /// For a response that already has elements, the last of which is followed by a separator.
    pub(super) fn continuing(self) -> Self {
        Self { opening: "", ..self }
    }

    /// The beginning of a response.
    pub(super) fn header(&self, rows: &Rows, extensions: Extensions) -> String {
        let id = rows.id.as_deref();
        let with_warnings = |mut header: serde_json::Value| {
            if extensions.progress && !rows.labels.is_empty() {
                header["columnLabels"] = rows.labels.as_slice().into();
            }
            if extensions.progress && !self.columns.iter().all(|column| column.field.sql_type.is_of_ksqldb()) {
                header["standardTypes"] = self.columns.iter().map(|column| column.field.sql_type.to_string()).collect();
            }
            if extensions.spellings {
                header["fieldSpellings"] = rows.spellings.to_json();
            }
            if extensions.progress && rows.is_pull {
                header["summary"] = true.into();
            }
            if rows.confirms_partitions {
                header[PARTITIONS_CONFIRMED] = true.into();
            }
            added_to(&header, &rows.warnings)
        };
        // The clients of ksqlDB parse these types.
        let columns = retyped(&self.columns, SqlType::in_ksqldb);
        if matches!(self.form, Form::Objects | Form::Protobuf) {
            let schema: Vec<String> = columns.iter().map(ToString::to_string).collect();
            let mut header = json!({ "queryId": id.unwrap_or_default(), "schema": schema.join(", ") });
            if let Some(messages) = &self.messages {
                header["protoSchema"] = messages.schema().into();
            }
            return format!("{}{{\"header\":{}}}", self.opening, with_warnings(header));
        }
        let names: Vec<&str> = self.columns.iter().map(|column| column.field.name.as_str()).collect();
        let types: Vec<String> = columns.iter().map(|column| column.field.sql_type.to_string()).collect();
        let header = with_warnings(json!({ "queryId": id, "columnNames": names, "columnTypes": types }));
        if self.form == Form::Delimited { format!("{header}\n") } else { format!("{}{header}", self.opening) }
    }

    /// Adds an item to a response.
    ///
    /// # Errors
    /// A sentence for the client, if the server has no memory for the item.
    pub(super) fn item(&self, item: &Item, response: &mut Vec<u8>, peak: &mut Peak) -> Result<(), String> {
        let (separator, end) = if self.form == Form::Delimited { ("", "\n") } else { (",\n", "") };
        if matches!(self.form, Form::Objects | Form::Protobuf) {
            return self.object(item, separator, response, peak);
        }
        if matches!(item, Item::End(_)) {
            return Ok(());
        }
        peak.append(response, |text| {
            text.push(separator);
            self.plain(item, text);
            text.push(end);
        })
    }

    /// Adds an item as an object, after a separator. Fails as [`Self::item`] does.
    pub(super) fn object(&self, item: &Item, separator: &str, to: &mut Vec<u8>, peak: &mut Peak) -> Result<(), String> {
        // The writer keeps the reservation for a large Protobuf message until it has written the message as JSON.
        work_memory::scope(|| {
            // A tombstone is JSON in each form.
            let message = match (item, &self.messages) {
                (Item::Row(values), Some(messages)) => Some(messages.row(values)),
                _ => None,
            };
            peak.append(to, |text| {
                text.push(separator);
                match (item, &message) {
                    (Item::Warning(_) | Item::Status(_), _) => self.plain(item, text),
                    (Item::End(end), _) => {
                        let reason = if *end == End::Limit { "Limit Reached" } else { "Query Completed" };
                        text.show(json!({ "finalMessage": format!("{reason}{}", self.final_warnings) }));
                    }
                    (Item::Error(cause), _) | (_, Some(Err(cause))) => {
                        text.show(json!({ "errorMessage": Fault::server(cause).to_json() }));
                    }
                    (_, Some(Ok(message))) => self.row(item, text, |text| text.base64(message)),
                    (_, None) => self.row(item, text, |text| self.plain(item, text)),
                }
            })
        })
    }

    /// Moves warnings into the object at the end of a response. ksqlDB's clients ignore unknown members, but reject
    /// an object that has only warnings. Rows that are arrays have no place for them.
    pub(super) fn attach(&self, warnings: &mut Vec<Diagnostic>, response: &mut Vec<u8>) {
        if !warnings.is_empty() && matches!(self.form, Form::Objects | Form::Protobuf) {
            let member = format!(",{}}}", members(&std::mem::take(warnings)));
            response.pop();
            response.reserve_exact(member.len());
            response.extend(member.into_bytes());
        }
    }

    /// Writes the object of a row. `content` writes its columns.
    fn row(&self, item: &Item, text: &mut Text<'_>, content: impl FnOnce(&mut Text<'_>)) {
        let is_lost = matches!(item, Item::Tombstone(_));
        let name = if self.messages.is_some() && !is_lost { "protobufBytes" } else { "columns" };
        text.show(format_args!("{{\"row\":{{\"{name}\":"));
        content(text);
        text.push(if is_lost { ",\"tombstone\":true}}" } else { "}}" });
    }

    /// Writes an item without an object around it.
    fn plain(&self, item: &Item, text: &mut Text<'_>) {
        match item {
            Item::Row(values) | Item::Tombstone(values) => value::row(values, &self.columns, text),
            Item::Text(json) | Item::Status(json) => text.push(json),
            Item::End(_) => {}
            Item::Warning(warning) => text.push(&added_to(&json!({}), std::slice::from_ref(warning))),
            Item::Error(message) => text.show(Fault::server(message).to_json()),
        }
    }

    /// The end of a response.
    pub(super) fn end(&self) -> &'static str {
        if self.form == Form::Delimited { "" } else { "]\n" }
    }
}

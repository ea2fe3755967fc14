//! [`Declaration`]: the columns and the key of a table: as the server has them now, or as they were when the log was
//! written.

use mysql_async::Conn;
use mysql_async::binlog::events::{OptionalMetaExtractor, OptionalMetadataField, TableMapEvent};
use mysql_async::consts::ColumnType;

use super::super::mapping::SourceType;
use super::super::names::TableId;
use super::catalog;
use super::charset::{Charset, Charsets};
use super::defaults::DefaultValue;
use super::error::CaptureError;
use super::kind::Kind;
use super::server::Server;
use super::tables::Layout;

/// The columns at the end of the rows of a table whose earlier rows MariaDB keeps: since when, and until when a row is
/// valid.
const VALIDITY: [&str; 2] = ["row_start", "row_end"];
/// MariaDB implements a unique index on long values with a hidden column, whose name has this prefix.
const HASH: &str = "DB_ROW_HASH_";
/// The character set of bytes.
const BINARY: u16 = 63;

/// A column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Declared {
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) origin: SourceType,
    pub(super) charset: Charset,
    pub(super) is_required: bool,
    pub(super) default: Option<DefaultValue>,
}

/// The columns and the key of a table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Declaration {
    pub(super) columns: Vec<Declared>,
    /// The columns of the primary key, or of the first unique index whose columns are never null.
    pub(super) key: Vec<String>,
    /// Whether rows of the log have the columns of [`VALIDITY`] at their end.
    pub(super) is_versioned: bool,
}

impl Declaration {
    /// The columns of a table, with the letters of their character sets.
    pub(super) async fn new(layout: &Layout, charsets: &mut Charsets, server: &Server) -> Result<Self, CaptureError> {
        let mut columns = Vec::with_capacity(layout.columns.len());
        for column in &layout.columns {
            let (kind, origin) = Kind::parse(&column.kind);
            let charset = match &column.charset {
                Some(name) => charsets.get(server, name).await?,
                None => Charset::Utf8,
            };
            let (name, default, is_required) = (column.name.clone(), column.default.clone(), column.is_required);
            columns.push(Declared { name, kind, origin, charset, is_required, default });
        }
        Ok(Self { columns, key: layout.key(), is_versioned: layout.is_versioned })
    }

    /// The table as the server has it now. Without columns, it is missing.
    ///
    /// Defaults are part of the key schema, and the catalog can spell them differently from statements. They are taken
    /// from `streamed`, the definition that decodes the log, so that a snapshot produces the same keys.
    pub(super) async fn read(
        connection: &mut Conn,
        id: &TableId,
        streamed: Option<&Layout>,
        charsets: &mut Charsets,
        server: &Server,
    ) -> Result<Self, CaptureError> {
        let layout = catalog::layout(connection, id, server.dialect).await?;
        let mut declaration = Self::new(&layout.unwrap_or_default(), charsets, server).await?;
        for known in streamed.iter().flat_map(|layout| &layout.columns) {
            let is_same =
                |column: &&mut Declared| column.name == known.name && column.kind == Kind::parse(&known.kind).0;
            if let Some(column) = declaration.columns.iter_mut().find(is_same) {
                column.default.clone_from(&known.default);
            }
        }
        Ok(declaration)
    }

    /// Replaces options that were recorded with `?` for some characters with those of the current table.
    pub(super) fn complete_options(&mut self, now: &Layout) {
        for column in &mut self.columns {
            let (Kind::Enum(options) | Kind::Set(options)) = &mut column.kind else { continue };
            let exact = now.columns.iter().find(|now| now.name == column.name).and_then(|now| now.options());
            for (option, exact) in options.iter_mut().zip(exact.unwrap_or_default()) {
                if *option == catalog::as_shown(&exact) {
                    *option = exact;
                }
            }
        }
    }

    /// Whether the log was written with these columns, followed by at most `hashes` hidden hash columns.
    pub(super) fn fits(&self, map: &TableMapEvent<'_>, hashes: usize) -> Result<bool, CaptureError> {
        let names = names(map)?;
        let hidden: &[&str] = if self.is_versioned { &VALIDITY } else { &[] };
        let own = self.columns.iter().map(|column| column.name.as_str()).chain(hidden.iter().copied());
        let (count, logged) = (own.clone().count(), usize::try_from(map.columns_count()).unwrap_or_default());
        let is_hash = |place: usize| {
            map.get_column_type(place) == Ok(Some(ColumnType::MYSQL_TYPE_LONGLONG))
                && names.get(place).is_none_or(|name| name.starts_with(HASH))
        };
        let has_count = (count..=count + hashes).contains(&logged) && (count..logged).all(is_hash);
        let has_names = names.is_empty() || names.iter().take(count).map(String::as_str).eq(own);
        let fits = |(place, column): (usize, &Declared)| {
            let kind = map.get_column_type(place).ok().flatten();
            kind.is_some_and(|kind| column.kind.fits(kind, map.get_column_metadata(place).unwrap_or_default()))
        };
        Ok(has_count && has_names && self.columns.iter().enumerate().all(fits))
    }

    /// Corrects what the log tells for certain: whether columns may be null, their options, and in MySQL their
    /// character sets.
    pub(super) async fn refined(
        mut self,
        map: &TableMapEvent<'_>,
        charsets: &mut Charsets,
        server: &Server,
    ) -> Result<Self, CaptureError> {
        let mut collations = Described::read(map)?.collations.into_iter();
        let mut options = options(map, charsets, server).await?.into_iter();
        for (place, column) in self.columns.iter_mut().enumerate() {
            if let Some(may_be_null) = map.null_bitmask().get(place) {
                column.is_required = !*may_be_null;
            }
            let kind = map.get_column_type(place).ok().flatten();
            if kind.is_some_and(|kind| kind.is_enum_or_set_type())
                && let Some(logged) = options.next()
            {
                column.kind = logged;
            }
            let collation = kind.filter(|kind| kind.is_character_type()).and_then(|_| collations.next());
            if let Some(collation) = collation.filter(|collation| *collation != BINARY && column.kind == Kind::Text)
                && !server.is_mariadb
            {
                column.charset = charsets.of_collation(server, collation).await?;
            }
        }
        Ok(self)
    }

    /// The columns as the log describes them, if it has their names. What it does not tell of a column is as the server
    /// has it now.
    pub(super) async fn of_log(
        &self,
        server: &Server,
        id: &TableId,
        map: &TableMapEvent<'_>,
        charsets: &mut Charsets,
    ) -> Result<Self, CaptureError> {
        let Described { mut names, signs, collations, key } = Described::read(map)?;
        let is_hash = |name: &String| name.starts_with(HASH) && self.columns.iter().all(|column| column.name != *name);
        while server.is_mariadb && names.last().is_some_and(is_hash) {
            names.pop();
        }
        let is_declared = self.columns.iter().any(|column| VALIDITY.contains(&column.name.as_str()));
        let is_versioned = server.is_mariadb && !is_declared && names.ends_with(&VALIDITY.map(str::to_owned));
        if is_versioned {
            names.truncate(names.len() - VALIDITY.len());
        }
        let (mut signs, mut collations) = (signs.into_iter(), collations.into_iter());
        let mut options = options(map, charsets, server).await?.into_iter();
        let mut columns = Vec::with_capacity(names.len());
        for (place, name) in names.into_iter().enumerate() {
            let Some(column) = map.get_column_type(place).ok().flatten() else {
                return Err(CaptureError::data(format!(
                    "column {name} of table {id} has an unknown type; exclude the table"
                )));
            };
            let bytes = map.get_column_metadata(place).unwrap_or_default();
            let is_unsigned = column.is_numeric_type() && signs.next().unwrap_or_default();
            let has_collation = column.is_character_type() || (server.is_mariadb && column.is_geometry_type());
            let collation = if has_collation { collations.next().unwrap_or_default() } else { 0 };
            let own_options = if column.is_enum_or_set_type() { options.next() } else { None };
            let now = self.columns.iter().find(|now| now.name == name && now.kind.fits(column, bytes));
            let logged = own_options.unwrap_or_else(|| Kind::of_log(column, bytes, is_unsigned, collation == BINARY));
            let kind = match (now.map(|now| &now.kind), logged) {
                (_, logged @ (Kind::Enum(_) | Kind::Set(_) | Kind::Whole { .. } | Kind::Text))
                | (None | Some(Kind::Text), logged) => logged,
                // The log does not distinguish, for example, a UUID from other bytes.
                (Some(now), _) => now.clone(),
            };
            let charset = match kind {
                Kind::Text => charsets.of_collation(server, collation).await?,
                _ => Charset::Utf8,
            };
            let is_required = map.null_bitmask().get(place).is_some_and(|may_be_null| !*may_be_null);
            let origin = SourceType { is_text: kind == Kind::Text, ..SourceType::default() };
            let (origin, default) = now.map_or((origin, None), |now| (now.origin.clone(), now.default.clone()));
            columns.push(Declared { name, kind, origin, charset, is_required, default });
        }
        let key = key.into_iter().filter_map(|place| columns.get(place)).map(|column| column.name.clone()).collect();
        Ok(Self { columns, key, is_versioned })
    }
}

/// What the log tells of columns beside their types: only with `binlog_row_metadata=FULL`.
struct Described {
    names: Vec<String>,
    /// Whether numbers have no sign.
    signs: Vec<bool>,
    /// Of columns with text.
    collations: Vec<u16>,
    /// The places of the primary key.
    key: Vec<usize>,
}

impl Described {
    fn read(map: &TableMapEvent<'_>) -> Result<Self, CaptureError> {
        let about = OptionalMetaExtractor::new(map.iter_optional_meta())?;
        let count = usize::try_from(map.columns_count()).unwrap_or_default();
        let key =
            about.iter_primary_key().filter_map(|place| place.map(|place| usize::try_from(place).ok()).transpose());
        Ok(Self {
            names: names(map)?,
            signs: about.iter_signedness().collect(),
            // One collation counts for all columns that follow.
            collations: about.iter_charset().take(count).collect::<std::io::Result<_>>()?,
            key: key.collect::<std::io::Result<_>>()?,
        })
    }
}

/// The names of columns; none if the log has none.
pub(super) fn names(map: &TableMapEvent<'_>) -> Result<Vec<String>, CaptureError> {
    for about in map.iter_optional_meta() {
        if let OptionalMetadataField::ColumnName(names) = about? {
            return Ok(names.iter_names().map(|name| Ok(name?.name().into_owned())).collect::<std::io::Result<_>>()?);
        }
    }
    Ok(Vec::new())
}

/// The types of the columns with options, in their order.
async fn options(map: &TableMapEvent<'_>, charsets: &mut Charsets, server: &Server) -> Result<Vec<Kind>, CaptureError> {
    let (mut enums, mut sets) = (Vec::new(), Vec::new());
    for about in map.iter_optional_meta() {
        match about? {
            OptionalMetadataField::EnumStrValue(values) => {
                for values in values.iter_values() {
                    enums.push(values?.values().iter().map(|value| value.value_raw().to_vec()).collect::<Vec<_>>());
                }
            }
            OptionalMetadataField::SetStrValue(values) => {
                for values in values.iter_values() {
                    sets.push(values?.values().iter().map(|value| value.value_raw().to_vec()).collect::<Vec<_>>());
                }
            }
            _ => {}
        }
    }
    let (mut enums, mut sets) = (enums.into_iter(), sets.into_iter());
    let count = usize::try_from(map.columns_count()).unwrap_or_default();
    let columns = (0..count).filter_map(|place| map.get_column_type(place).ok().flatten());
    let columns: Vec<ColumnType> = columns.filter(ColumnType::is_enum_or_set_type).collect();
    let collations: Vec<u16> = {
        let about = OptionalMetaExtractor::new(map.iter_optional_meta())?;
        about.iter_enum_and_set_charset().take(columns.len()).collect::<std::io::Result<_>>()?
    };
    let mut kinds = Vec::new();
    for (place, column) in columns.into_iter().enumerate() {
        let Some(options) = (if column.is_enum_type() { enums.next() } else { sets.next() }) else { break };
        let charset = charsets.of_collation(server, collations.get(place).copied().unwrap_or(BINARY)).await?;
        let decode = |bytes: Vec<u8>| {
            charset.decode(bytes.clone()).unwrap_or_else(|| String::from_utf8_lossy(&bytes).into_owned())
        };
        let options = options.into_iter().map(decode).collect();
        kinds.push(if column.is_enum_type() { Kind::Enum(options) } else { Kind::Set(options) });
    }
    Ok(kinds)
}

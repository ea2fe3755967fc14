//! [`open`]: finds the table of a record, or makes it with the columns of the record.

use ottla_connect_api::DataError;
use ottla_connect_api::data::Data;

use super::catalog::{Catalog, CatalogError, NewTable, Table, TableName};
use super::data::infer;
use super::error::TableError;
use super::format::schema::Schema;
use super::format::spec::Spec;
use super::format::types::{Field, Type};
use super::settings::Settings;

pub(super) const NO_TABLE: &str = "the table does not exist; iceberg.tables.auto-create-enabled=true creates it";

/// Finds the table of a record, or makes it with the columns of the record. `None` if the record names a table
/// that is missing.
pub(super) async fn open(
    catalog: &mut Catalog,
    settings: &Settings,
    name: &TableName,
    data: &Data,
) -> Result<Option<Table>, TableError> {
    if let Some(cause) = settings.refuses(name) {
        return Err(TableError::invalid_record(DataError::new(cause)));
    }
    match (catalog.load(name).await, &settings.creates) {
        (Ok(table), _) => Ok(Some(table)),
        (Err(CatalogError::Missing), Some(properties)) => {
            // A schemaless record may lack a column that others have. A schema shows that the properties are wrong.
            let mismatch =
                |cause: DataError| if data.schema.is_some() { cause.into() } else { TableError::invalid_record(cause) };
            let schema = Schema::new(columns(settings, data)?, &settings.id_columns(name)).map_err(mismatch)?;
            let spec = Spec::new(&schema, &settings.partition_by(name)).map_err(mismatch)?;
            let created = catalog.create(name, &NewTable { schema: &schema, spec: &spec, properties }).await;
            match created {
                Err(CatalogError::Exists) => Ok(Some(catalog.load(name).await?)),
                created => Ok(Some(created?)),
            }
        }
        (Err(CatalogError::Missing), None) if settings.routes.is_dynamic() => Ok(None),
        (Err(CatalogError::Missing), None) => Err(DataError::new(NO_TABLE).into()),
        (Err(error), _) => Err(error.into()),
    }
}

/// The columns of a new table.
fn columns(settings: &Settings, data: &Data) -> Result<Vec<Field>, TableError> {
    let columns = match &data.schema {
        Some(schema) => infer::fields(schema, settings.forces_optional),
        None => match infer::of_value(&data.value) {
            Some(Type::Struct(columns)) => columns,
            _ => Vec::new(),
        },
    };
    if columns.is_empty() {
        return Err(TableError::invalid_record(DataError::new("cannot create a table from a record without fields")));
    }
    Ok(columns)
}

//! The columns of the system tables.
//!
//! A column is written as `name:type`, or as `name:type=value` if most rows have that value instead of null. The
//! types are `i` for integers and OIDs, `t` for text, `b` for booleans and `f` for doubles, and in upper case their
//! arrays. A table without rows describes objects that the server does not have; clients join it nevertheless.

use std::sync::{Arc, LazyLock};

use crate::ast::SourceKind;
use crate::catalog::{Coding, Schema, Source, Topic};
use crate::expression::standard_conversion;
use crate::formats::{FormatName, Wrapping};
use crate::relational::Input;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// Each with its OID.
const DEFINITIONS: &[(&str, i32, &str)] = &[
    ("pg_catalog.pg_am", 2601, "oid:i amname:t amhandler:t amtype:t"),
    ("pg_catalog.pg_attrdef", 2604, "oid:i adrelid:i adnum:i adbin:t"),
    (
        "pg_catalog.pg_attribute",
        1249,
        "attrelid:i attname:t atttypid:i attstattarget:i=-1 attlen:i attnum:i attndims:i atttypmod:i attbyval:b=f \
         attalign:t=i attstorage:t=p attcompression:t= attnotnull:b atthasdef:b=f atthasmissing:b=f attidentity:t= \
         attgenerated:t= attisdropped:b=f attislocal:b=t attinhcount:i=0 attcollation:i=0 attacl:T attoptions:T \
         attfdwoptions:T",
    ),
    ("pg_catalog.pg_auth_members", 1261, "roleid:i member:i grantor:i admin_option:b"),
    (
        "pg_catalog.pg_class",
        1259,
        "oid:i relname:t relnamespace:i reltype:i=0 reloftype:i=0 relowner:i=10 relam:i relfilenode:i=0 \
         reltablespace:i=0 relpages:i=0 reltuples:f=-1 relallvisible:i=0 reltoastrelid:i=0 relhasindex:b=f \
         relisshared:b=f relpersistence:t=p relkind:t relchecks:i=0 relhasrules:b=f relhastriggers:b=f \
         relhassubclass:b=f relrowsecurity:b=f relforcerowsecurity:b=f relispopulated:b=t relreplident:t=d \
         relispartition:b=f relacl:T reloptions:T relpartbound:t",
    ),
    ("pg_catalog.pg_collation", 3456, "oid:i collname:t collnamespace:i collowner:i collencoding:i"),
    (
        "pg_catalog.pg_constraint",
        2606,
        "oid:i conname:t connamespace:i=2200 contype:t=p condeferrable:b=f condeferred:b=f convalidated:b=t conrelid:i \
         contypid:i=0 conindid:i conparentid:i=0 confrelid:i=0 confupdtype:t confdeltype:t confmatchtype:t \
         conislocal:b=t coninhcount:i=0 connoinherit:b=t conkey:I confkey:I conbin:t",
    ),
    (
        "pg_catalog.pg_database",
        1262,
        "oid:i=5 datname:t datdba:i=10 encoding:i=6 datlocprovider:t=c datistemplate:b=f datallowconn:b=t \
         datconnlimit:i=-1 dattablespace:i=0 datcollate:t=C datctype:t=C daticulocale:t datacl:T",
    ),
    ("pg_catalog.pg_depend", 2608, "classid:i objid:i objsubid:i refclassid:i refobjid:i refobjsubid:i deptype:t"),
    ("pg_catalog.pg_description", 2609, "objoid:i classoid:i objsubid:i description:t"),
    ("pg_catalog.pg_enum", 3501, "oid:i enumtypid:i enumsortorder:f enumlabel:t"),
    ("pg_catalog.pg_extension", 3079, "oid:i extname:t extowner:i extnamespace:i extversion:t"),
    (
        "pg_catalog.pg_index",
        2610,
        "indexrelid:i indrelid:i indnatts:i indnkeyatts:i indisunique:b indnullsnotdistinct:b=f indisprimary:b \
         indisexclusion:b=f indimmediate:b=t indisclustered:b=f indisvalid:b=t indisready:b=t indislive:b=t \
         indisreplident:b=f indkey:I indcollation:I indclass:I indoption:I indexprs:t indpred:t",
    ),
    ("pg_catalog.pg_inherits", 2611, "inhrelid:i inhparent:i inhseqno:i inhdetachpending:b"),
    (
        "pg_catalog.pg_matviews",
        12001,
        "schemaname:t=public matviewname:t matviewowner:t tablespace:t hasindexes:b ispopulated:b=t definition:t",
    ),
    ("pg_catalog.pg_namespace", 2615, "oid:i nspname:t nspowner:i=10 nspacl:T"),
    ("pg_catalog.pg_opclass", 2616, "oid:i opcmethod:i opcname:t opcnamespace:i opcintype:i opcdefault:b"),
    (
        "pg_catalog.pg_policy",
        3256,
        "oid:i polname:t polrelid:i polcmd:t polpermissive:b polroles:I polqual:t polwithcheck:t",
    ),
    (
        "pg_catalog.pg_proc",
        1255,
        "oid:i proname:t pronamespace:i proowner:i prolang:i prokind:t proretset:b prorettype:i proargtypes:I \
         proallargtypes:I proargmodes:T proargnames:T prosrc:t",
    ),
    ("pg_catalog.pg_publication", 6104, "oid:i pubname:t pubowner:i puballtables:b"),
    ("pg_catalog.pg_publication_namespace", 6237, "oid:i pnpubid:i pnnspid:i"),
    ("pg_catalog.pg_publication_rel", 6106, "oid:i prpubid:i prrelid:i prqual:t prattrs:I"),
    ("pg_catalog.pg_range", 3541, "rngtypid:i rngsubtype:i rngmultitypid:i"),
    (
        "pg_catalog.pg_roles",
        12002,
        "rolname:t rolsuper:b=f rolinherit:b=t rolcreaterole:b=f rolcreatedb:b=f rolcanlogin:b rolreplication:b=f \
         rolconnlimit:i=-1 rolvaliduntil:t rolbypassrls:b=f oid:i",
    ),
    (
        "pg_catalog.pg_sequence",
        2224,
        "seqrelid:i seqtypid:i seqstart:i seqincrement:i seqmax:i seqmin:i seqcache:i seqcycle:b",
    ),
    ("pg_catalog.pg_settings", 12003, "name:t setting:t"),
    ("pg_catalog.pg_stat_user_tables", 12004, "relid:i schemaname:t relname:t n_live_tup:i"),
    (
        "pg_catalog.pg_statistic_ext",
        3381,
        "oid:i stxrelid:i stxname:t stxnamespace:i stxowner:i stxstattarget:i stxkeys:I stxkind:T",
    ),
    (
        "pg_catalog.pg_tables",
        12005,
        "schemaname:t=public tablename:t tableowner:t tablespace:t hasindexes:b hasrules:b=f hastriggers:b=f \
         rowsecurity:b=f",
    ),
    ("pg_catalog.pg_tablespace", 1213, "oid:i spcname:t spcowner:i"),
    (
        "pg_catalog.pg_type",
        1247,
        "oid:i typname:t typnamespace:i=11 typowner:i=10 typlen:i typtype:t=b typcategory:t typisdefined:b=t \
         typdelim:t=, typrelid:i=0 typelem:i=0 typarray:i=0 typinput:t typnotnull:b=f typbasetype:i=0 typtypmod:i=-1 \
         typndims:i=0 typcollation:i=0 typdefaultbin:t typdefault:t",
    ),
    ("pg_catalog.pg_views", 12006, "schemaname:t=public viewname:t viewowner:t definition:t"),
    // The system functions read it. No other table has these names, so they cannot hide those in an argument.
    ("pg_catalog.ottla_objects", 12007, "object_oid:i object_kind:t object_name:t object_definition:t object_keys:T"),
    (
        "information_schema.columns",
        13001,
        "table_catalog:t table_schema:t table_name:t column_name:t ordinal_position:i column_default:t is_nullable:t \
         data_type:t character_maximum_length:i character_octet_length:i numeric_precision:i numeric_precision_radix:i \
         numeric_scale:i datetime_precision:i collation_name:t domain_name:t udt_catalog:t udt_schema:t=pg_catalog \
         udt_name:t is_identity:t=NO identity_generation:t is_generated:t=NEVER is_updatable:t=NO",
    ),
    (
        "information_schema.key_column_usage",
        13002,
        "constraint_catalog:t constraint_schema:t=public constraint_name:t table_catalog:t table_schema:t=public \
         table_name:t column_name:t ordinal_position:i position_in_unique_constraint:i",
    ),
    ("information_schema.schemata", 13003, "catalog_name:t schema_name:t schema_owner:t"),
    (
        "information_schema.table_constraints",
        13004,
        "constraint_catalog:t constraint_schema:t=public constraint_name:t table_catalog:t table_schema:t=public \
         table_name:t constraint_type:t is_deferrable:t=NO initially_deferred:t=NO",
    ),
    (
        "information_schema.tables",
        13005,
        "table_catalog:t table_schema:t table_name:t table_type:t is_insertable_into:t=NO is_typed:t=NO",
    ),
    (
        "information_schema.views",
        13006,
        "table_catalog:t table_schema:t=public table_name:t view_definition:t is_updatable:t=NO",
    ),
];

pub(super) static TABLES: LazyLock<Vec<SystemTable>> =
    LazyLock::new(|| DEFINITIONS.iter().map(SystemTable::new).collect());

#[derive(Debug)]
pub(crate) struct SystemTable {
    /// With its schema.
    pub(super) name: &'static str,
    pub(crate) oid: i32,
    pub(super) fields: Vec<Field>,
    defaults: Vec<Value>,
}

impl SystemTable {
    fn new(&(name, oid, columns): &(&'static str, i32, &str)) -> Self {
        let column = |text: &str| {
            let (text, default) = text.split_once('=').map_or((text, None), |(text, default)| (text, Some(default)));
            let (name, letter) = text.split_once(':').unwrap_or((text, "t"));
            let element = match letter {
                "i" | "I" => SqlType::Integer,
                "b" => SqlType::Boolean,
                "f" => SqlType::Double,
                _ => SqlType::String,
            };
            let sql_type = if matches!(letter, "I" | "T") { SqlType::array(element) } else { element };
            let value =
                default.and_then(|text| standard_conversion(&SqlType::String, &sql_type)?(&Value::string(text)).ok());
            (Field { name: name.to_uppercase(), sql_type }, value.unwrap_or(Value::Null))
        };
        let (fields, defaults) = columns.split_whitespace().map(column).unzip();
        Self { name, oid, fields, defaults }
    }

    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        TABLES.iter().find(|table| table.name == name)
    }

    /// The table as the planner sees it.
    pub(crate) fn input(&self) -> Input {
        let coding = Coding { format: FormatName::Json.into(), wrapping: Wrapping::Default };
        let source = Source {
            name: self.name.to_owned(),
            kind: SourceKind::Stream,
            schema: Schema::of(Vec::new(), self.fields.clone()),
            topic: Topic { name: self.name.to_owned(), key: coding.clone(), value: coding, window: None },
            timestamp: None,
            is_query_result: false,
            is_read_only: true,
            text: String::new(),
        };
        Input::declared(&Arc::new(source))
    }

    pub(super) fn position(&self, column: &str) -> Option<usize> {
        self.fields.iter().position(|field| field.name.eq_ignore_ascii_case(column))
    }

    /// A row with some values, and the usual ones in its other columns.
    pub(super) fn row(&self, values: Vec<(&str, Value)>) -> Vec<Value> {
        let mut row = self.defaults.clone();
        for (column, value) in values {
            debug_assert!(self.position(column).is_some(), "{} has no column {column}", self.name);
            self.position(column).into_iter().for_each(|index| row[index] = value.clone());
        }
        row
    }
}

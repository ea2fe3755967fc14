//! The system functions, each defined by an expression in which `$1` is its first argument.

use super::settings::VERSION;
use super::types::TYPES;
use super::{DATABASE, OWNER};
use crate::ast::Expression;
use crate::value::Value;

const NULL_TEXT: &str = "CAST(NULL AS TEXT)";
/// The name of a type with its modifier, such as `numeric(10,2)`.
const MODIFIER: &str = "CASE WHEN $1 IN (1700, 1231) AND $2 >= 4 THEN 'numeric(' || (($2 - 4) / 65536)::TEXT || ',' || \
    (($2 - 4) % 65536)::TEXT || ')' || CASE WHEN $1 = 1231 THEN '[]' ELSE '' END ELSE REGTYPEOUT($1) END";
const QUOTE_IDENT: &str = r#"CASE WHEN $1 ~ '^[a-z_][a-z0-9_]*\z' AND NOT ARRAY_CONTAINS(KEYWORDS(), $1) THEN $1
    ELSE '"' || REPLACE($1, '"', '""') || '"' END"#;
/// PostgreSQL's reserved words.
pub(super) const KEYWORDS: &str = "all analyse analyze and any array as asc asymmetric both case cast check collate column \
    constraint create current_catalog current_date current_role current_time current_timestamp current_user default \
    deferrable desc distinct do else end except false fetch for foreign from full grant group having in initially inner \
    intersect into is join lateral leading left like limit localtime localtimestamp natural not null offset on only or \
    order outer placing primary references returning right select session_user some symmetric table then to trailing \
    true union unique user using variadic when where window with";

fn text(value: &str) -> String {
    Expression::Literal(Value::string(value)).to_string().replace("$${", "${")
}

fn object(column: &str, condition: &str) -> String {
    format!("(SELECT {column} FROM pg_catalog.ottla_objects WHERE {condition})")
}

/// The OID of the object that a name in SQL's syntax refers to.
fn named(kind: &str) -> String {
    let name = r#"REGEXP_REPLACE($1, '^"?(public|pg_catalog)"?\.', '', '')"#;
    let bare = |name: &str| format!("REPLACE({name}, '\"', '')");
    let folded = format!("CASE WHEN $1 LIKE '%\"' THEN {} ELSE LOWER({name}) END", bare(name));
    object("MIN(object_oid)", &format!("object_kind = '{kind}' AND {} = {folded}", bare("object_name")))
}

fn of_types(operand: &str, branches: impl Fn(&super::types::PgType) -> String) -> String {
    format!("CASE {operand} {} END", String::from_iter(TYPES.iter().map(branches)))
}

/// The definition of a function for a user. `settings` has the names and values of the session's settings.
pub(crate) fn definition(
    name: &str,
    arguments: usize,
    user: &str,
    settings: &dyn Fn() -> Vec<(String, String)>,
) -> Option<String> {
    Some(match (name, arguments) {
        ("VERSION", 0) => text(&format!("PostgreSQL {VERSION}")),
        ("CURRENT_DATABASE" | "CURRENT_CATALOG", 0) => text(DATABASE),
        ("CURRENT_USER" | "SESSION_USER" | "CURRENT_ROLE", 0) => text(user),
        ("CURRENT_SCHEMA", 0) => text("public"),
        ("CURRENT_SCHEMAS", 1) => "CASE WHEN $1 THEN ARRAY['pg_catalog', 'public'] ELSE ARRAY['public'] END".to_owned(),
        ("CURRENT_SETTING", 1 | 2) => {
            let branch =
                |(name, value): &(String, String)| format!("WHEN {} THEN {} ", text(&name.to_lowercase()), text(value));
            format!("CASE LOWER($1) {} END", String::from_iter(settings().iter().map(branch)))
        }
        // Pools call it for each connection that is returned. There are no advisory locks.
        ("PG_ADVISORY_UNLOCK_ALL", 0) => text(""),
        ("PG_IS_IN_RECOVERY", 0) => "FALSE".to_owned(),
        ("PG_MY_TEMP_SCHEMA", 0) => "0".to_owned(),
        ("PG_ENCODING_TO_CHAR", 1) => "CASE WHEN $1 = 6 THEN 'UTF8' ELSE '' END".to_owned(),
        ("PG_GET_USERBYID", 1) => format!("CASE WHEN $1 = 10 THEN {} END", text(OWNER)),
        // Only `information_schema` is outside the search path.
        ("PG_TABLE_IS_VISIBLE" | "PG_TYPE_IS_VISIBLE" | "PG_FUNCTION_IS_VISIBLE" | "PG_COLLATION_IS_VISIBLE", 1) => {
            "CAST($1 AS INTEGER) NOT BETWEEN 13000 AND 13999".to_owned()
        }
        // The server does not know the sizes of the logs.
        ("PG_TABLE_SIZE" | "PG_RELATION_SIZE" | "PG_TOTAL_RELATION_SIZE", 1) => "CAST(NULL AS BIGINT)".to_owned(),
        ("PG_SIZE_PRETTY", 1) => "CAST($1 AS TEXT) || ' bytes'".to_owned(),
        ("PG_RELATION_IS_PUBLISHABLE", 1) => "FALSE".to_owned(),
        // There are no comments, defaults, sequences, statistics or partitions.
        ("OBJ_DESCRIPTION", 1 | 2)
        | ("COL_DESCRIPTION" | "SHOBJ_DESCRIPTION" | "PG_GET_SERIAL_SEQUENCE", 2)
        | ("PG_GET_EXPR", 2 | 3)
        | (
            "PG_GET_STATISTICSOBJDEF_COLUMNS"
            | "PG_GET_PARTKEYDEF"
            | "PG_GET_FUNCTION_RESULT"
            | "PG_GET_FUNCTION_ARGUMENTS",
            1,
        ) => NULL_TEXT.to_owned(),
        ("PG_GET_VIEWDEF" | "PG_GET_CONSTRAINTDEF", 1 | 2) | ("PG_GET_INDEXDEF", 1) => {
            object("object_definition", "object_oid = $1")
        }
        ("PG_GET_INDEXDEF", 3) => {
            let [whole, keys] = ["object_definition", "object_keys"].map(|column| object(column, "object_oid = $1"));
            format!("CASE WHEN $2 = 0 THEN {whole} ELSE {keys}[CAST($2 AS INTEGER)] END")
        }
        ("TO_REGCLASS", 1) => named("relation"),
        ("TO_REGNAMESPACE", 1) => named("schema"),
        ("REGCLASSOUT" | "REGNAMESPACEOUT", 1) => object("object_name", "object_oid = $1"),
        // `pg_type` names its functions instead of numbering them.
        ("TO_REGPROC", 1) => "REPLACE($1, 'pg_catalog.', '')".to_owned(),
        ("TO_REGTYPE", 1) => {
            of_types("LOWER($1)", |of| format!("WHEN '{}' THEN {2} WHEN '{}' THEN {2} ", of.name, of.title, of.oid))
        }
        ("REGTYPEOUT", 1) => {
            of_types("$1", |of| format!("WHEN {} THEN '{2}' WHEN {} THEN '{2}[]' ", of.oid, of.array_oid, of.title))
        }
        ("FORMAT_TYPE", 2) => MODIFIER.replace("$2", "CAST($2 AS INTEGER)"),
        ("QUOTE_IDENT", 1) => QUOTE_IDENT.replace("KEYWORDS()", &format!("SPLIT('{KEYWORDS}', ' ')")),
        ("ARRAY_LOWER", 2) => "CASE WHEN ARRAY_LENGTH($1, $2) > 0 THEN 1 END".to_owned(),
        ("ARRAY_UPPER", 2) => "ARRAY_LENGTH($1, $2)".to_owned(),
        ("_PG_EXPANDARRAY", 1) => "STRUCT(x := UNNEST($1), n := GENERATE_SUBSCRIPTS($1, 1))".to_owned(),
        ("JSON_BUILD_OBJECT", 2..) if arguments.is_multiple_of(2) => {
            let member = |at: usize| format!("TO_JSON_STRING(${at}) || ' : ' || TO_JSON_STRING(${})", at + 1);
            format!("'{{' || {} || '}}'", Vec::from_iter((1..arguments).step_by(2).map(member)).join(" || ', ' || "))
        }
        _ => return None,
    })
}

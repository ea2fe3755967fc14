//! Aliases of functions, and the suggestion for an unknown name.

use super::{AGGREGATES, SCALARS, TABLES};

/// Names in PostgreSQL or DuckDB, each with the function that has the same meaning.
#[rustfmt::skip]
pub(super) const ALIASES: [(&str, &str); 23] = [
    ("CEILING", "CEIL"), ("CHARACTER_LENGTH", "LEN"), ("CHAR_LENGTH", "LEN"),
    ("CURRENT_TIMESTAMP", "NOW"), ("DATEDIFF", "DATE_DIFF"), ("DATEPART", "DATE_PART"), ("DATETRUNC", "DATE_TRUNC"),
    ("DAYOFMONTH", "DAY"),
    ("EXTRACT", "DATE_PART"), ("LENGTH", "LEN"), ("LOCALTIMESTAMP", "NOW"), ("LOWER", "LCASE"), ("POW", "POWER"),
    ("QUANTILE_CONT", "PERCENTILE_CONT"), ("QUANTILE_DISC", "PERCENTILE_DISC"), ("REGEXP_MATCHES", "REGEXP_LIKE"),
    ("STRING_SPLIT", "SPLIT"), ("STRLEN", "OCTET_LENGTH"), ("TODAY", "CURRENT_DATE"),
    ("UNNEST", "EXPLODE"), ("UPPER", "UCASE"), ("VARIANCE", "VAR_SAMP"), ("WEEKDAY", "DAYOFWEEK"),
];

/// Functions of other systems whose nearest equivalent has a dissimilar name.
#[rustfmt::skip]
const RELATED: [(&str, &str); 14] = [
    ("AGE", "DATE_DIFF"), ("TIMESTAMPDIFF", "DATE_DIFF"), ("ARRAY_AGG", "COLLECT_LIST"), ("LIST", "COLLECT_LIST"),
    ("GROUP_CONCAT", "STRING_AGG"), ("FIRST", "EARLIEST_BY_OFFSET"), ("ANY_VALUE", "EARLIEST_BY_OFFSET"),
    ("LAST", "LATEST_BY_OFFSET"), ("NVL", "COALESCE"), ("IF", "CASE WHEN"), ("COUNT_IF", "COUNT(*) FILTER (WHERE …)"),
    ("DATE_FORMAT", "STRFTIME"), ("TIME_BUCKET", "DATE_TRUNC"), ("MEAN", "AVG"),
];

/// The name in uppercase, or the function that it is an alias for.
pub(crate) fn canonical(name: &str) -> String {
    ALIASES.iter().find(|(alias, _)| alias.eq_ignore_ascii_case(name)).map_or(name, |(_, name)| name).to_uppercase()
}

/// The error message for an unknown function.
pub(crate) fn unknown(name: &str) -> String {
    let wanted = format!("{name:.100}").to_uppercase();
    let scalars = SCALARS.iter().chain(TABLES).copied().flatten().map(|function| function.name);
    let aggregates = AGGREGATES.iter().copied().flatten().map(|function| function.name);
    let all =
        scalars.chain(aggregates).chain(ALIASES.map(|(alias, _)| alias)).map(|known| (known, known)).chain(RELATED);
    let scored = all.map(|(known, meant)| {
        (strsim::jaro_winkler(known, &wanted) + strsim::normalized_damerau_levenshtein(known, &wanted), meant)
    });
    let nearest = scored.max_by(|a, b| a.0.total_cmp(&b.0)).filter(|(score, meant)| *score > 1.3 && *meant != wanted);
    let suggestion = nearest.map(|(_, meant)| format!(" Did you mean {meant}?")).unwrap_or_default();
    format!("Function '{name}' is not defined.{suggestion} SHOW FUNCTIONS lists all functions.")
}

//! [`Warning`]: how converters, transformations and connectors report changed data to their task or query.

use std::sync::LazyLock;

use ottla_env::diagnostic::{Diagnostic, Diagnostics};

/// The diagnostics of the running task or query. Other callers share a collection that only logs.
#[must_use]
pub fn diagnostics() -> Diagnostics {
    static UNSCOPED: LazyLock<Diagnostics> =
        LazyLock::new(|| Diagnostics::on_first(|first| ottla_env::log_diagnostic!(first)));
    Diagnostics::current().unwrap_or_else(|| UNSCOPED.clone())
}

/// The constant parts of a diagnostic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Warning {
    /// A stable name in snake case.
    pub code: &'static str,
    /// What happens to the subject.
    pub message: &'static str,
    /// How to prevent it.
    pub remedy: &'static str,
}

pub(crate) const UNDECLARED: Warning = Warning {
    code: "json_property_dropped",
    message: "dropped a JSON property that the schema does not declare",
    remedy: "set preserve.additional.properties=true",
};
pub(crate) const EMPTY_STRUCT: Warning = Warning {
    code: "json_property_dropped",
    message: "dropped the entries of a JSON object",
    remedy: "declare the column as a MAP instead of STRUCT<>",
};
pub(crate) const RENAMED: Warning = Warning {
    code: "protobuf_field_renamed",
    message: "matched a field with a column by its number",
    remedy: "if the field is unrelated, create the source again without the column",
};
pub(crate) const PARTIAL_DATE: Warning = Warning {
    code: "partial_date",
    message: "a google.type.Date is not a complete date, so it is NULL, or fails its record where NULL is not allowed",
    remedy: "use another Protobuf type for dates that lack a year, month or day",
};
pub(crate) const UNREAD_BRANCH: Warning = Warning {
    code: "union_branch_ignored",
    message: "the values of a union branch are read as NULL",
    remedy: "create the source again with a column for the branch",
};
pub(crate) const UNION_REORDERED: Warning = Warning {
    code: "union_branches_reordered",
    message: "versions order a union differently, so branches with the same property names are matched by position",
    remedy: "keep the order of the branches in all versions of the subject",
};
pub(crate) const UNION_SEARCH: Warning = Warning {
    code: "union_search_incomplete",
    message: "a version has too many subschemas, so union branches with the same property names may be matched by position",
    remedy: "add new branches only at the end of a union",
};
pub(crate) const VERSIONS_OMITTED: Warning = Warning {
    code: "schema_versions_omitted",
    message: "some versions of the subject were not read, so columns of renamed fields can be NULL",
    remedy: "see the server's log for the cause",
};
pub(crate) const UNTYPED: Warning = Warning {
    code: "json_read_as_text",
    message: "untyped JSON values are read as strings",
    remedy: "give the property a type that is not recursive",
};
pub(crate) const PROTOBUF_NULL: Warning = Warning {
    code: "null_written_as_zero",
    message: "readers see NULL as zero, false or an empty value",
    remedy: "set optional.for.nullables=true, or VALUE_PROTOBUF_NULLABLE_REPRESENTATION in SQL; arrays and maps cannot be NULL",
};
pub(crate) const ROUNDED: Warning = Warning {
    code: "json_integer_rounded",
    message: "rounded an integer to a double",
    remedy: "declare the property as an integer or a string",
};
pub(crate) const CACHE_FULL: Warning = Warning {
    code: "schema_cache_full",
    message: "a schema is parsed for each record",
    remedy: "terminate other queries, or run `ottla sql-server`",
};

impl Warning {
    /// Counts one occurrence for a field, column or table, or for the whole task if `subject` is empty.
    pub fn report(&self, subject: &str) {
        self.report_many(subject, 1);
    }

    /// Counts several occurrences.
    pub fn report_many(&self, subject: &str, count: u64) {
        diagnostics().report_many(self.code, subject, count, |first| self.describe(first));
    }

    /// Counts an occurrence that requires its own repair, and logs it even if it is not the first.
    pub fn report_and_log(&self, subject: &str) {
        if !diagnostics().report(self.code, subject, |first| self.describe(first)) {
            ottla_env::log_diagnostic!(&self.describe(Diagnostic::warning(self.code, subject, "")));
        }
    }

    fn describe(&self, diagnostic: Diagnostic) -> Diagnostic {
        let separator = if diagnostic.subject.is_empty() { "" } else { ": " };
        let message = [diagnostic.subject.as_str(), separator, self.message].concat();
        diagnostic.with_message(message).with_remedy(self.remedy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::converters::JsonConverter;

    fn count<T>(warning: Warning, call: impl FnOnce() -> T) -> u64 {
        let task = Diagnostics::default();
        task.sync_scope(call);
        task.count(warning.code)
    }

    #[test]
    fn an_integer_is_logged_only_if_a_double_rounds_it() {
        for (number, is_rounded) in [("9007199254740992", false), ("9007199254740993", true)] {
            let schema = format!(r#"{{"type":"struct","fields":[{{"field":"{number}","type":"double"}}]}}"#);
            let record = format!(r#"{{"schema":{schema},"payload":{{"{number}":{number}}}}}"#);
            let read = || JsonConverter::new(&Config::default()).unwrap().read(record.as_bytes()).unwrap();
            assert_eq!(count(ROUNDED, read), u64::from(is_rounded));
        }
    }
}

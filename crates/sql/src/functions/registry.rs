//! [`Registry`]: finds the overload that a call means, and describes the functions.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::names::{ALIASES, unknown};
use super::signature::{Argument, Pattern, Signature, SignatureError, Variables};
use super::{AGGREGATES, Aggregate, AggregateOverload, Function, Overload, Rules, SCALARS, TABLES, postgres};
use crate::ast::cast_target;
use crate::time::Zone;

/// Functions whose times are in the zone of the server, unless a third argument names another one.
const LOCAL: [&str; 2] = ["STRINGTOTIMESTAMP", "TIMESTAMPTOSTRING"];

/// All functions by their name, with signatures that are read once. Names are looked up in any case.
#[derive(Debug)]
pub struct Registry {
    scalars: Functions<Overload>,
    tables: Functions<Overload>,
    aggregates: Functions<AggregateOverload>,
    zone: Option<Zone>,
    rules: Rules,
    /// The scalar and table functions that take precedence under [`Rules::Standard`].
    of_postgres: Arc<[Functions<Overload>; 2]>,
    /// The results of [`Self::with_rules`].
    variants: [OnceLock<Box<Self>>; Rules::ALL.len()],
}

type Functions<O> = BTreeMap<&'static str, Entry<O>>;

#[derive(Debug, Clone)]
struct Entry<O: 'static> {
    category: &'static str,
    description: &'static str,
    overloads: Vec<(Signature, &'static O)>,
}

/// The overload that a call means.
#[derive(Debug)]
pub struct Match<'a, O: 'static> {
    /// Its signature.
    pub signature: &'a Signature,
    /// The function.
    pub overload: &'static O,
    /// What the variables of the signature stand for. Results of lambdas are missing.
    pub variables: Variables,
}

/// What `SHOW FUNCTIONS` and `DESCRIBE FUNCTION` tell of a function.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Described<'a> {
    /// Name in upper case.
    pub name: &'static str,
    /// `SCALAR`, `TABLE` or `AGGREGATE`.
    pub kind: &'static str,
    /// Category, such as `STRING`.
    pub category: &'static str,
    /// What it does.
    pub description: &'static str,
    /// Signatures.
    pub signatures: Vec<&'a Signature>,
}

/// A call that no function can serve.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// No function has the name.
    #[error("{}", unknown(.0))]
    Unknown(String),
    /// No signature has such parameters.
    #[error("Function '{name}' has no signature for ({arguments}).\nIts signatures are:\n{alternatives}")]
    Mismatch {
        /// Name of the function in lower case.
        name: String,
        /// Types of the arguments.
        arguments: String,
        /// Signatures, one a line.
        alternatives: String,
    },
    /// Several signatures would do after a conversion.
    #[error(
        "Several signatures of function '{name}' match ({arguments}).\nCAST the arguments to select one \
         of:\n{alternatives}"
    )]
    Ambiguous {
        /// Name of the function in lower case.
        name: String,
        /// Types of the arguments.
        arguments: String,
        /// Signatures, one a line.
        alternatives: String,
    },
}

impl Registry {
    /// The functions in the box.
    pub fn standard() -> Result<Self, SignatureError> {
        let mut registry = Self::new(SCALARS, TABLES, AGGREGATES)?;
        add_aliases(&mut registry.scalars);
        add_aliases(&mut registry.tables);
        add_aliases(&mut registry.aggregates);
        let mut scalars = functions(postgres::SCALARS)?;
        add_aliases(&mut scalars);
        registry.of_postgres = Arc::new([scalars, functions(postgres::TABLES)?]);
        Ok(registry)
    }

    /// Functions of some lists.
    pub fn new(
        scalars: &[&'static [Function]],
        tables: &[&'static [Function]],
        aggregates: &[&'static [Aggregate]],
    ) -> Result<Self, SignatureError> {
        let aggregates = aggregates.iter().copied().flatten().map(|function| {
            let overloads = read(function.overloads, |overload| overload.signature)?;
            Ok((function.name, Entry { category: "AGGREGATE", description: function.description, overloads }))
        });
        Ok(Self {
            scalars: functions(scalars)?,
            tables: functions(tables)?,
            aggregates: aggregates.collect::<Result<_, _>>()?,
            zone: None,
            rules: Rules::Latest,
            of_postgres: Arc::default(),
            variants: Default::default(),
        })
    }

    /// Sets the time zone for times without a zone, instead of UTC. As in ksqlDB it holds for `TIMESTAMP_FORMAT`,
    /// `STRINGTOTIMESTAMP` and `TIMESTAMPTOSTRING`.
    #[must_use]
    pub fn with_time_zone(self, zone: Option<Zone>) -> Self {
        Self { zone, variants: Default::default(), ..self }
    }

    /// The same functions, for expressions that follow `rules`.
    pub(crate) fn with_rules(&self, rules: Rules) -> &Self {
        if rules == self.rules {
            return self;
        }
        self.variants[rules as usize].get_or_init(|| {
            Box::new(Self {
                scalars: self.scalars.clone(),
                tables: self.tables.clone(),
                aggregates: self.aggregates.clone(),
                zone: self.zone.clone(),
                rules,
                of_postgres: Arc::clone(&self.of_postgres),
                variants: Default::default(),
            })
        })
    }

    /// The scalar or the table functions in which a name is looked up.
    fn list(&self, name: &str, is_table: bool) -> &Functions<Overload> {
        let of_postgres = &self.of_postgres[usize::from(is_table)];
        match is_table {
            _ if self.rules == Rules::Standard && of_postgres.contains_key(name.to_uppercase().as_str()) => of_postgres,
            true => &self.tables,
            false => &self.scalars,
        }
    }

    /// Whether a signature of a scalar function has a parameter.
    pub(crate) fn takes(&self, name: &str, parameter: &Pattern) -> bool {
        let entry = self.list(name, false).get(name.to_uppercase().as_str());
        entry.is_some_and(|entry| entry.overloads.iter().any(|(signature, _)| signature.parameters.contains(parameter)))
    }

    pub(crate) fn rules(&self) -> Rules {
        self.rules
    }

    /// The time zone for times without a zone.
    #[must_use]
    pub fn time_zone(&self) -> Option<&Zone> {
        self.zone.as_ref()
    }

    /// The time zone for a function call without one.
    pub(crate) fn missing_zone(&self, name: &str, arguments: usize) -> Option<&Zone> {
        let is_local = arguments == 2 && LOCAL.iter().any(|local| name.eq_ignore_ascii_case(local));
        self.zone.as_ref().filter(|_| is_local)
    }

    /// Whether a function has the name.
    #[must_use]
    pub fn is_known(&self, name: &str) -> bool {
        self.describe(name).is_some() || cast_target(name).is_some()
    }

    /// Whether a table function has the name.
    #[must_use]
    pub fn is_table_function(&self, name: &str) -> bool {
        self.list(name, true).contains_key(name.to_uppercase().as_str())
    }

    /// Whether an aggregate function has the name.
    #[must_use]
    pub fn is_aggregate(&self, name: &str) -> bool {
        self.aggregates.contains_key(name.to_uppercase().as_str())
    }

    /// The scalar function that a call means.
    pub fn scalar(&self, name: &str, arguments: &[Argument]) -> Result<Match<'_, Overload>, CallError> {
        find(self.list(name, false), name, arguments, true, self.rules)
    }

    /// The table function that a call means. Its signature has the type of a row, its body returns an array of them.
    pub fn table(&self, name: &str, arguments: &[Argument]) -> Result<Match<'_, Overload>, CallError> {
        find(self.list(name, true), name, arguments, true, self.rules)
    }

    /// The aggregate function that a call means. It converts no arguments.
    pub fn aggregate(&self, name: &str, arguments: &[Argument]) -> Result<Match<'_, AggregateOverload>, CallError> {
        find(&self.aggregates, name, arguments, false, self.rules)
    }

    /// Describes a function.
    #[must_use]
    pub fn describe(&self, name: &str) -> Option<Described<'_>> {
        let name = name.to_uppercase();
        self.functions().find(|function| function.name == name)
    }

    /// All functions in the order of their names, those of a kind together.
    pub fn functions(&self) -> impl Iterator<Item = Described<'_>> {
        let scalars = self.scalars.iter().map(|(name, entry)| entry.describe(name, "SCALAR"));
        let tables = self.tables.iter().map(|(name, entry)| entry.describe(name, "TABLE"));
        let aggregates = self.aggregates.iter().map(|(name, entry)| entry.describe(name, "AGGREGATE"));
        scalars.chain(tables).chain(aggregates)
    }
}

impl<O> Entry<O> {
    fn describe(&self, name: &'static str, kind: &'static str) -> Described<'_> {
        let signatures = self.overloads.iter().map(|(signature, _)| signature).collect();
        Described { name, kind, category: self.category, description: self.description, signatures }
    }

    /// The signatures for an error, one a line.
    fn alternatives(&self, name: &str) -> String {
        let signatures = self.overloads.iter().map(|(signature, _)| format!("{}({signature})", name.to_uppercase()));
        signatures.collect::<Vec<_>>().join("\n")
    }
}

fn add_aliases<O: Clone>(functions: &mut Functions<O>) {
    for (alias, name) in ALIASES {
        if let Some(entry) = functions.get(name).cloned() {
            functions.entry(alias).or_insert(entry);
        }
    }
}

fn functions(lists: &[&'static [Function]]) -> Result<Functions<Overload>, SignatureError> {
    let entries = lists.iter().copied().flatten().map(|function| {
        let overloads = read(function.overloads, |overload| overload.signature)?;
        Ok((function.name, Entry { category: function.category, description: function.description, overloads }))
    });
    entries.collect()
}

fn read<O>(
    overloads: &'static [O],
    words: impl Fn(&'static O) -> &'static str,
) -> Result<Vec<(Signature, &'static O)>, SignatureError> {
    overloads.iter().map(|overload| Ok((words(overload).parse()?, overload))).collect()
}

/// Signatures that need no conversion go first, then the more precise ones. In standard SQL, the first of
/// equally precise ones is chosen.
fn find<'a, O>(
    functions: &'a Functions<O>,
    name: &str,
    arguments: &[Argument],
    converts: bool,
    rules: Rules,
) -> Result<Match<'a, O>, CallError> {
    let entry = functions.get(name.to_uppercase().as_str()).ok_or_else(|| CallError::Unknown(name.to_owned()))?;
    let accepting = |with_conversion| {
        let overloads = entry.overloads.iter().rev().filter_map(|(signature, overload)| {
            let variables = signature.accept(arguments, with_conversion)?;
            Some(Match { signature, overload: *overload, variables })
        });
        let mut found: Vec<Match<'a, O>> = overloads.collect();
        found.sort_by_key(|found| found.signature.precision());
        found
    };
    let mut found = accepting(false);
    if found.is_empty() && converts {
        found = accepting(true);
    }
    let (name, texts) = (name.to_lowercase(), |argument: &Argument| argument.to_string());
    let arguments = || arguments.iter().map(texts).collect::<Vec<_>>().join(", ");
    let Some(best) = found.pop() else {
        let (arguments, mut alternatives) = (arguments(), entry.alternatives(&name));
        if arguments.contains("STRING") && !alternatives.contains("STRING") {
            alternatives.push_str("\nTRY_CAST(text AS type) converts a STRING, and returns NULL where that fails.");
        }
        return Err(CallError::Mismatch { arguments, alternatives, name });
    };
    if rules != Rules::Standard
        && found.last().is_some_and(|next| next.signature.precision() == best.signature.precision())
    {
        return Err(CallError::Ambiguous { arguments: arguments(), alternatives: entry.alternatives(&name), name });
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::SqlType;
    use crate::value::Value;

    const fn overload(signature: &'static str) -> Overload {
        Overload::new(signature, |_| Ok(Value::Null))
    }

    const FUNCTIONS: &[Function] = &[Function {
        name: "F",
        category: "STRING",
        description: "Tests.",
        overloads: &[
            overload("STRING, STRING... -> STRING"),
            overload("STRING, STRING -> STRING"),
            overload("STRING, T -> STRING"),
            overload("INTEGER -> INTEGER"),
            overload("BIGINT -> BIGINT"),
            overload("DOUBLE -> DOUBLE"),
        ],
    }];

    fn typed(types: &[SqlType]) -> Vec<Argument> {
        types.iter().cloned().map(Argument::Typed).collect()
    }

    #[test]
    fn the_most_precise_overload_is_meant() {
        let registry = Registry::new(&[FUNCTIONS], &[], &[]).unwrap();
        let found = |arguments: &[Argument]| {
            registry.scalar("f", arguments).map(|found| found.overload.signature).map_err(|error| error.to_string())
        };
        use SqlType::{Boolean, Integer, String};
        assert_eq!(found(&typed(&[String])).unwrap(), "STRING, STRING... -> STRING");
        assert_eq!(found(&typed(&[String, String])).unwrap(), "STRING, STRING -> STRING");
        assert_eq!(found(&typed(&[String, String, String])).unwrap(), "STRING, STRING... -> STRING");
        assert_eq!(found(&typed(&[String, Boolean])).unwrap(), "STRING, T -> STRING");
        assert_eq!(found(&typed(&[Integer])).unwrap(), "INTEGER -> INTEGER");
        assert_eq!(found(&typed(&[SqlType::Decimal { precision: 3, scale: 1 }])).unwrap(), "DOUBLE -> DOUBLE");
        let error = found(&[Argument::Null]).unwrap_err();
        assert!(error.starts_with("Several signatures of function 'f' match (null).\n"));
        let error = found(&typed(&[Boolean])).unwrap_err();
        assert!(error.starts_with("Function 'f' has no signature for (BOOLEAN).\nIts signatures are:\nF(STRING, "));
    }

    #[test]
    fn every_function_in_the_box_has_signatures_and_a_name_of_its_own() {
        let registry = Registry::standard().unwrap();
        let names: Vec<&str> = registry.functions().map(|function| function.name).collect();
        let all = SCALARS.iter().chain(TABLES).map(|list| list.len()).sum::<usize>();
        assert_eq!(names.len(), ALIASES.len() + all + AGGREGATES.iter().map(|list| list.len()).sum::<usize>());
        assert!(registry.functions().all(|function| !function.signatures.is_empty()));
        assert!(registry.is_known("count") && registry.is_aggregate("Count") && !registry.is_table_function("COUNT"));
        assert_eq!(
            registry.scalar("NONE", &[]).unwrap_err().to_string(),
            "Function 'NONE' is not defined. SHOW FUNCTIONS lists all functions."
        );
    }
}

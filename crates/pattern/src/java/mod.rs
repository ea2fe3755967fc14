//! [`Pattern`]: a regular expression in the syntax of `java.util.regex`, compiled and matched within a budget.

mod syntax;

use std::fmt::{self, Display};

use fancy_regex::{Assertion, CompileError, Expr, LookAround, RegexBuilder};
pub use fancy_regex::{Error as SearchError, Regex};

use crate::{Budget, Cost};

/// Most bytes that a search keeps for its ways back.
const MAX_SAVED: usize = 256 << 20;
/// Ways back at which `fancy-regex` gives up.
const MAX_WAYS: usize = 1_000_000;
/// Bytes of a position that a way back restores.
const SAVE_BYTES: usize = 16;
/// Bytes that `fancy-regex` may cache for a look-behind of variable length.
const LOOK_BEHIND_BYTES: usize = 2 << 20;

/// A match with its groups.
pub type Captures<'t> = fancy_regex::Captures<'t, str>;

/// An expression is invalid or too large, or a match exceeded its limits. The message names the cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PatternError(String);

impl Display for PatternError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for PatternError {}

impl From<PatternError> for String {
    fn from(error: PatternError) -> Self {
        error.0
    }
}

/// How an expression is compiled.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// It must match the whole text, as with `Matcher.matches`. The caller does not read its groups.
    pub is_whole: bool,
    /// As the flag `(?i)`.
    pub ignores_case: bool,
    /// A `{` that starts no repetition is a literal. Java refuses it.
    pub allows_braces: bool,
    /// Called with the bytes that the compilation or a search is about to need.
    pub reserve: Option<fn(usize)>,
}

/// A compiled expression.
#[derive(Debug, Clone)]
pub struct Pattern {
    text: String,
    regex: Regex,
    cost: Cost,
    reserve: fn(usize),
    backtracks: bool,
    /// Positions that backtracking may have to restore. A search in linear time has none.
    saves: usize,
    /// The same, each as often as repetitions write it out.
    all_saves: usize,
}

impl Pattern {
    /// Compiles an expression that may match any part of a text.
    ///
    /// # Errors
    /// As [`Self::with`].
    pub fn new(text: &str, budget: &mut Budget) -> Result<Self, PatternError> {
        Self::with(text, Options::default(), budget)
    }

    /// Compiles an expression that tests whole texts.
    ///
    /// # Errors
    /// As [`Self::with`].
    pub fn whole(text: &str, budget: &mut Budget) -> Result<Self, PatternError> {
        Self::with(text, Options { is_whole: true, ..Options::default() }, budget)
    }

    /// Compiles an expression with options.
    ///
    /// # Errors
    /// When the expression is invalid or does not fit the budget.
    pub fn with(text: &str, options: Options, budget: &mut Budget) -> Result<Self, PatternError> {
        Self::compile(text, options, false, budget)
    }

    /// Compiles an expression that decides an identity, with Java's defaults: `\w`, `\d`, `\s` and `(?i)` are ASCII,
    /// and `.` and `$` recognize all of Java's line terminators.
    ///
    /// # Errors
    /// As [`Self::with`].
    pub fn exact(text: &str, is_whole: bool, budget: &mut Budget) -> Result<Self, PatternError> {
        Self::compile(text, Options { is_whole, ..Options::default() }, true, budget)
    }

    fn compile(text: &str, options: Options, is_exact: bool, budget: &mut Budget) -> Result<Self, PatternError> {
        let invalid =
            |cause: &dyn Display| PatternError(format!("Cannot compile the regular expression {text}: {cause}"));
        budget.parsable(text).map_err(|error| invalid(&error))?;
        let translated = syntax::translate(text, options, is_exact).map_err(|cause| invalid(&cause))?;
        budget.parsable(&translated).map_err(|error| invalid(&error))?;
        let tree = Expr::parse_tree(&translated).map_err(|error| invalid(&cause(&error)))?.expr;
        // The library copies a group for each call, 19 levels deep.
        if tree.has_descendant_or_self(|part| matches!(part, Expr::SubroutineCall(_))) {
            return Err(invalid(&"Java does not support subroutine calls"));
        }
        let backtracks = tree.has_descendant_or_self(|part| !is_linear(part));
        let programs = if backtracks { 1 + sum(&tree, programs) } else { 1 };
        let cost = cost(&tree).map_err(|error| invalid(&last_line(&error)))?;
        let cost = cost + std::iter::repeat_n(Cost::PROGRAM, programs).sum();
        budget.pay(cost).map_err(|error| invalid(&error))?;
        let reserve = options.reserve.unwrap_or(|_| ());
        reserve(cost.bytes());
        let mut builder = RegexBuilder::new(&translated);
        builder.delegate_size_limit(cost.bytes()).delegate_dfa_size_limit(cost.cache_bytes() / programs);
        let regex = builder.build().map_err(|error| invalid(&cause(&error)))?;
        let saves = if backtracks { sum(&tree, saves) } else { 0 };
        Ok(Self { text: text.to_owned(), regex, cost, reserve, backtracks, saves, all_saves: all_saves(&tree) })
    }

    /// Its estimated memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.cost.bytes()
    }

    /// Whether a match needs backtracking. Only such a match can fail.
    #[must_use]
    pub fn backtracks(&self) -> bool {
        self.backtracks
    }

    /// The name of each group, if it has one. Group 0 is the whole match.
    pub fn groups(&self) -> impl Iterator<Item = Option<&str>> {
        self.regex.capture_names()
    }

    /// Whether the expression matches.
    ///
    /// # Errors
    /// As [`Self::search`].
    pub fn is_match(&self, text: &str) -> Result<bool, PatternError> {
        self.search(text, Regex::is_match)
    }

    /// Runs a search in a text.
    ///
    /// # Errors
    /// When the search exceeds the limit of memory or of backtracking.
    pub fn search<'t, T>(
        &self,
        text: &'t str,
        search: impl FnOnce(&Regex, &'t str) -> Result<T, SearchError>,
    ) -> Result<T, PatternError> {
        search(self.for_text(text)?, text).map_err(|error| {
            PatternError(format!("Cannot match the regular expression {}: {}", self.text, cause(&error)))
        })
    }

    /// The expression for a search in a text.
    ///
    /// # Errors
    /// When the search could need too much memory.
    pub fn for_text(&self, text: &str) -> Result<&Regex, PatternError> {
        // One way through the text passes each part once at most for each character.
        let saved = self.saves.saturating_mul(MAX_WAYS).min(self.all_saves.saturating_mul(text.len() + 1));
        if saved > MAX_SAVED / SAVE_BYTES {
            let bytes = text.len();
            return Err(PatternError(format!(
                "The regular expression has too many groups for a string of {bytes} bytes"
            )));
        }
        (self.reserve)(self.bytes() + saved * SAVE_BYTES);
        Ok(&self.regex)
    }
}

/// The cause of an error without its position, which refers to the translated expression.
fn cause(error: &SearchError) -> String {
    match error {
        SearchError::ParseError(_, cause) => cause.to_string(),
        SearchError::RuntimeError(cause) => cause.to_string(),
        SearchError::CompileError(cause) => match &**cause {
            CompileError::InnerError(inner) => inner.syntax_error().map_or_else(|| inner.to_string(), last_line),
            other => other.to_string(),
        },
        other => other.to_string(),
    }
}

/// `regex` prints the expression, and then the cause in the last line.
fn last_line(error: &impl Display) -> String {
    error.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
}

/// Whether `fancy-regex` hands a part to the automata of `regex`, unless a part of it needs ways back.
fn is_linear(part: &Expr) -> bool {
    match part {
        Expr::Assertion(assertion) => !matches!(
            assertion,
            Assertion::LeftWordHalfBoundary
                | Assertion::RightWordHalfBoundary
                | Assertion::EndTextIgnoreTrailingNewlines { .. }
                | Assertion::StartLineOniguruma { .. }
        ),
        Expr::Empty | Expr::Any { .. } | Expr::Literal { .. } | Expr::Delegate { .. } => true,
        Expr::Concat(_) | Expr::Alt(_) | Expr::Group(_) | Expr::Repeat { .. } => true,
        _ => false,
    }
}

/// The cost of a tree as one automaton. The parser has bounded its depth.
fn cost(tree: &Expr) -> Result<Cost, crate::Error> {
    let parts = tree.children_iter().map(cost).sum::<Result<Cost, _>>()?;
    Ok(match tree {
        Expr::Delegate { inner, casei } => Cost::of(inner, *casei)?,
        Expr::Literal { val, casei } => val.chars().map(|character| Cost::of_character(character, *casei)).sum(),
        Expr::Any { .. } => Cost::ANY,
        Expr::Group(_) => Cost::GROUP + parts,
        Expr::LookAround(inner, LookAround::LookBehind | LookAround::LookBehindNeg) if has_variable_length(inner) => {
            Cost::of_work(LOOK_BEHIND_BYTES) + parts
        }
        Expr::Repeat { lo, hi, .. } => parts.times(copies(*lo, *hi)),
        _ => Cost::STATE + parts,
    })
}

/// Whether a look-behind may need an automaton that reads backwards. Its outermost branches are compiled one by one.
fn has_variable_length(tree: &Expr) -> bool {
    tree.has_descendant(|part| matches!(part, Expr::Alt(_)))
        || tree.has_descendant_or_self(|part| matches!(part, Expr::Repeat { lo, hi, .. } if lo != hi))
}

/// The sum of a count over all parts of a tree.
fn sum(tree: &Expr, count: fn(&Expr) -> usize) -> usize {
    count(tree) + tree.children_iter().map(|part| sum(part, count)).sum::<usize>()
}

/// Automata that a part may add to an expression with ways back: one for each branch, and those around a look-around.
fn programs(part: &Expr) -> usize {
    match part {
        Expr::Alt(branches) => branches.len(),
        Expr::Any { .. } | Expr::Delegate { .. } => 1,
        _ => 2 * usize::from(!is_linear(part)),
    }
}

/// Positions that a search keeps for a tree whose repetitions are written out.
fn all_saves(tree: &Expr) -> usize {
    let parts = tree.children_iter().map(all_saves).fold(saves(tree), usize::saturating_add);
    match tree {
        // Each round of a single character or class moves on in the text.
        Expr::Repeat { child, .. }
            if matches!(**child, Expr::Any { .. } | Expr::Literal { .. } | Expr::Delegate { .. }) =>
        {
            parts
        }
        Expr::Repeat { lo, hi, .. } => parts.saturating_mul(copies(*lo, *hi)),
        _ => parts,
    }
}

/// How often a repetition is written out.
fn copies(least: usize, most: usize) -> usize {
    if most == usize::MAX { least.max(1) } else { most }
}

/// Positions that a search keeps for a part.
fn saves(part: &Expr) -> usize {
    match part {
        Expr::Group(_) => 2,
        Expr::Repeat { lo: 0 | 1, hi: 1 | usize::MAX, child, .. } if child.is_leaf_node() => 0,
        Expr::Repeat { .. } => 2,
        _ => usize::from(!part.is_leaf_node() && !is_linear(part)),
    }
}

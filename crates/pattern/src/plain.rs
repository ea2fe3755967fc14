//! Rewrites a regular expression that only tests a text: no group captures, and its [`Classes`] may become ASCII.

use std::convert::Infallible;
use std::ops::Range;

use regex_syntax::ast::{self, AssertionKind, Ast, ClassPerl, ClassPerlKind, ClassSetItem, Span, Visitor};

use crate::{Error, parse};

/// What `\w`, `\d`, `\s` and `\b` stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Classes {
    /// Characters of ASCII, as in Java and in RE2.
    Ascii,
    /// Characters of all languages, as in `regex`. Then `\w{1,64}` takes 3 MB.
    Unicode,
}

/// Returns the expression without groups that capture.
pub(crate) fn plain(text: &str, classes: Classes) -> Result<String, Error> {
    let Ok(edits) = ast::visit(&parse(text)?, Edits { all: Vec::new(), classes });
    let (mut rewritten, mut kept) = (String::with_capacity(text.len()), 0);
    for (old, new) in edits {
        rewritten.push_str(text.get(kept..old.start).unwrap_or_default());
        rewritten.push_str(&new);
        kept = old.end;
    }
    rewritten.push_str(text.get(kept..).unwrap_or_default());
    Ok(rewritten)
}

struct Edits {
    /// Bytes of the expression and their replacements, from left to right.
    all: Vec<(Range<usize>, String)>,
    classes: Classes,
}

impl Edits {
    fn replace(&mut self, old: &Span, new: impl Into<String>) {
        self.all.push((old.start.offset..old.end.offset, new.into()));
    }
}

impl Visitor for Edits {
    type Output = Vec<(Range<usize>, String)>;
    type Err = Infallible;

    fn finish(self) -> Result<Self::Output, Infallible> {
        Ok(self.all)
    }

    fn visit_pre(&mut self, tree: &Ast) -> Result<(), Infallible> {
        match tree {
            Ast::Group(group) if group.is_capturing() => {
                self.replace(&group.span.with_end(group.ast.span().start), "(?:")
            }
            _ if self.classes == Classes::Unicode => {}
            Ast::ClassPerl(class) => {
                let (sign, name) = posix(class);
                self.replace(&class.span, format!("[{sign}[:{name}:]]"));
            }
            Ast::Assertion(place) if place.kind == AssertionKind::WordBoundary => {
                self.replace(&place.span, r"(?-u:\b)")
            }
            Ast::Assertion(place) if place.kind == AssertionKind::NotWordBoundary => {
                self.replace(&place.span, r"(?-u:\B)")
            }
            _ => {}
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), Infallible> {
        if let (ClassSetItem::Perl(class), Classes::Ascii) = (item, self.classes) {
            let (sign, name) = posix(class);
            self.replace(&class.span, format!("[:{sign}{name}:]"));
        }
        Ok(())
    }
}

/// The sign of negation and the POSIX name of a class.
fn posix(class: &ClassPerl) -> (&'static str, &'static str) {
    let name = match class.kind {
        ClassPerlKind::Digit => "digit",
        ClassPerlKind::Space => "space",
        ClassPerlKind::Word => "word",
    };
    (if class.negated { "^" } else { "" }, name)
}

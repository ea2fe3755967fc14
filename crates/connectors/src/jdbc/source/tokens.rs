//! [`Tokens`]: the parts of a user's SQL that are outside of parentheses.

use std::ops::Range;

use super::super::dialect::Dialect;

/// SQL to which more can be appended, and its top-level tokens. A string, a quoted name and a pair of parentheses with
/// their content are one token each.
#[derive(Debug)]
pub(super) struct Tokens {
    text: String,
    ranges: Vec<Range<usize>>,
}

impl Tokens {
    /// Removes final semicolons, and ends each line comment with a line break.
    pub(super) fn new(sql: &str, dialect: Dialect) -> Self {
        Self::scan(sql, dialect, true)
    }

    /// Like [`Self::new`], but parentheses and their content are separate tokens.
    pub(super) fn flat(sql: &str, dialect: Dialect) -> Self {
        Self::scan(sql, dialect, false)
    }

    fn scan(sql: &str, dialect: Dialect, groups: bool) -> Self {
        let (mut text, mut ranges) = (String::new(), Vec::<Range<usize>>::new());
        let (mut rest, mut depth) = (sql, 0_usize);
        while let Some(first) = rest.chars().next() {
            let comment = comment_length(rest, dialect);
            let (part, later) = rest.split_at(comment.unwrap_or_else(|| token_length(rest, first, dialect)));
            let start = text.len();
            rest = later;
            if comment.is_some() {
                // The MySQL connection looks for quotes and parameters in comments too.
                let is_plain = dialect == Dialect::Mysql && !["/*!", "/*M!", "/*+"].iter().any(|s| part.starts_with(s));
                text.extend(part.chars().map(|c| if is_plain && "'\"`?".contains(c) { ' ' } else { c }));
                text.push_str(if part.starts_with("/*") { "" } else { "\n" });
                continue;
            }
            text.push_str(part);
            match ranges.last_mut() {
                _ if first.is_whitespace() => {}
                Some(group) if groups && depth > 0 => group.end = text.len(),
                _ => ranges.push(start..text.len()),
            }
            depth = (depth + usize::from(first == '(')).saturating_sub(usize::from(first == ')'));
        }
        while let Some(last) = ranges.pop_if(|last| text.get(last.clone()) == Some(";")) {
            text.replace_range(last, " ");
        }
        Self { text, ranges }
    }

    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    /// A token, or an empty string after the last one.
    pub(super) fn get(&self, index: usize) -> &str {
        self.ranges.get(index).and_then(|range| self.text.get(range.clone())).unwrap_or_default()
    }

    /// Whether the tokens from `index` on are these keywords, which are separated by spaces.
    pub(super) fn has(&self, index: usize, keywords: &str) -> bool {
        let is_qualified = index > 0 && self.get(index - 1) == ".";
        !is_qualified
            && keywords.split(' ').zip(index..).all(|(word, index)| self.get(index).eq_ignore_ascii_case(word))
    }

    /// The first index from `from` on at which one of the phrases begins.
    pub(super) fn find(&self, from: usize, phrases: &[&str]) -> Option<usize> {
        (from..self.len()).find(|index| phrases.iter().any(|phrase| self.has(*index, phrase)))
    }

    /// The text of a range of tokens, with the comments that follow them.
    pub(super) fn text(&self, tokens: Range<usize>) -> &str {
        let start = |index: usize| self.ranges.get(index).map_or(self.text.len(), |range| range.start);
        self.text.get(start(tokens.start)..start(tokens.end)).unwrap_or_default()
    }

    /// The whole text before a token.
    pub(super) fn before(&self, index: usize) -> &str {
        self.ranges.get(index).and_then(|range| self.text.get(..range.start)).unwrap_or(&self.text)
    }
}

fn comment_length(sql: &str, dialect: Dialect) -> Option<usize> {
    let is_mysql = dialect == Dialect::Mysql;
    let has_dashes =
        sql.strip_prefix("--").is_some_and(|rest| !is_mysql || rest.chars().next().is_none_or(char::is_whitespace));
    if has_dashes || is_mysql && sql.starts_with('#') {
        return Some(sql.find('\n').unwrap_or(sql.len()));
    }
    sql.strip_prefix("/*")?;
    let (mut depth, mut index) = (1, 2);
    while let Some(pair) = sql.as_bytes().get(index..index + 2) {
        match pair {
            b"*/" if depth == 1 => return Some(index + 2),
            b"*/" => (depth, index) = (depth - 1, index + 2),
            b"/*" if dialect == Dialect::Postgres => (depth, index) = (depth + 1, index + 2),
            _ => index += 1,
        }
    }
    Some(sql.len())
}

fn token_length(sql: &str, first: char, dialect: Dialect) -> usize {
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_' || letter == '$';
    let word = sql.find(|letter| !is_word(letter)).unwrap_or(sql.len());
    match (first, dialect) {
        ('\'' | '"', _) => quoted_length(sql, 1, first, dialect == Dialect::Mysql),
        ('`', Dialect::Mysql | Dialect::Sqlite) => quoted_length(sql, 1, first, false),
        ('[', Dialect::Sqlite) => quoted_length(sql, 1, ']', false),
        ('e' | 'E', Dialect::Postgres) if sql.get(1..2) == Some("'") => quoted_length(sql, 2, '\'', true),
        ('$', Dialect::Postgres) => {
            let tag = sql.get(1..word).and_then(|name| sql.get(..name.find('$')? + 2));
            tag.and_then(|tag| Some(sql.get(tag.len()..)?.find(tag)? + 2 * tag.len())).unwrap_or(word)
        }
        _ => word.max(first.len_utf8()),
    }
}

/// The length up to the closing quote. A doubled quote does not close.
fn quoted_length(sql: &str, opening: usize, quote: char, has_escapes: bool) -> usize {
    let mut letters = sql.char_indices().skip(opening).peekable();
    while let Some((index, letter)) = letters.next() {
        if has_escapes && letter == '\\' {
            letters.next();
        } else if letter == quote && letters.next_if(|(_, next)| *next == quote).is_none() {
            return index + 1;
        }
    }
    sql.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keywords_in_strings_names_comments_and_parentheses_are_not_found() {
        for (dialect, hidden) in [
            (Dialect::Postgres, r#"'it''s where' "a"" where" E'\' where' $x$ $$ where $x$ /* /* */ where */ '\'"#),
            (Dialect::Mysql, "'\\' where' `where` \"where\" # where\n -- where\n 1--2 /* /* where */"),
            (Dialect::Sqlite, "[where] `where` (')' where (where)) t.where --where\n é"),
        ] {
            let tokens = Tokens::new(&format!("{hidden} WHERE a; ; -- end"), dialect);
            assert_eq!(tokens.find(0, &["where"]), Some(tokens.len() - 2), "{tokens:?}");
            assert_eq!(tokens.text(tokens.len() - 1..tokens.len()), "a    -- end\n");
            for (end, _) in hidden.char_indices() {
                let unfinished = Tokens::new(&hidden[..end], dialect);
                assert!(unfinished.before(unfinished.len()).len() >= end);
            }
        }
    }
}

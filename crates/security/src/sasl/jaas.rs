//! The value of `sasl.jaas.config`: a login module of Java with its options.
//!
//! ```text
//!   org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="…" user_alice="…";
//! ```

use std::collections::BTreeMap;
use std::str::Chars;

use crate::secret::Secret;

const QUOTES: [char; 2] = ['"', '\''];
const FILE_SIGNS: &str = ";={}";
const NEEDS_QUOTES: JaasError =
    JaasError("an unquoted value contains a slash; put the value in quotes, or a space before a comment");
const HASH_COMMENT: JaasError = JaasError("a comment starts with //, not with #");

/// The text is not a login module with options. The message has no part of the text, which contains passwords.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected `LoginModule required key=\"value\" …;`: {0}")]
pub struct JaasError(&'static str);

/// A login module with its options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JaasConfig {
    /// Name of the class, such as `org.apache.kafka.common.security.plain.PlainLoginModule`.
    pub module: String,
    options: BTreeMap<String, Secret>,
}

impl JaasConfig {
    /// Parses the value of the property.
    ///
    /// # Errors
    /// [`JaasError`].
    pub fn parse(text: &str) -> Result<Self, JaasError> {
        read(text, ";=", |tokens| Self::only(Self::all(tokens.into_iter())?))
    }

    fn only(mut modules: Vec<Self>) -> Result<Self, JaasError> {
        match (modules.pop(), modules.is_empty()) {
            (Some(module), true) => Ok(module),
            (Some(_), false) => Err(JaasError("more than one login module")),
            (None, _) => Err(JaasError("the login module is missing")),
        }
    }

    fn all(mut tokens: impl Iterator<Item = Token>) -> Result<Vec<Self>, JaasError> {
        let mut modules = Vec::new();
        while let Some(first) = tokens.next() {
            let Token::Word(module) = first else { return Err(JaasError("the login module is missing")) };
            modules.push(Self { module, options: options(&mut tokens)? });
        }
        Ok(modules)
    }

    /// Reads the only login module in a section of a login configuration file:
    /// `NAME { LoginModule required key="value" …; };`. `None` if it has no such section.
    ///
    /// # Errors
    /// [`JaasError`].
    pub fn section(text: &str, name: &str) -> Result<Option<Self>, JaasError> {
        Self::modules(text, name)?.map(Self::only).transpose()
    }

    /// Reads all login modules in a section of a login configuration file.
    ///
    /// # Errors
    /// [`JaasError`].
    pub fn modules(text: &str, name: &str) -> Result<Option<Vec<Self>>, JaasError> {
        let find = |tokens: Vec<Token>| {
            let mut tokens = tokens.into_iter();
            let mut is_wanted = false;
            while let Some(token) = tokens.next() {
                if token == Token::Sign('{') {
                    let len = tokens.as_slice().iter().position(|token| *token == Token::Sign('}'));
                    let body = tokens.by_ref().take(len.ok_or(JaasError("a section is not closed"))?);
                    if is_wanted {
                        return Self::all(body).map(Some);
                    }
                    body.for_each(drop);
                }
                is_wanted = matches!(token, Token::Word(word) if word == name);
            }
            Ok(None)
        };
        match read(text, FILE_SIGNS, find) {
            Ok(None) => scan(text, Syntax::Extended, FILE_SIGNS).and_then(|all| find(all.tokens)).or(Ok(None)),
            found => found,
        }
    }

    /// The value of an option.
    #[must_use]
    pub fn option(&self, name: &str) -> Option<&Secret> {
        self.options.get(name)
    }

    /// All options.
    #[doc(hidden)]
    pub fn options(&self) -> impl Iterator<Item = (&str, &Secret)> {
        self.options.iter().map(|(name, value)| (name.as_str(), value))
    }

    pub(super) fn map_values(&mut self, map: impl Fn(&str) -> String) {
        self.options.values_mut().for_each(|value| *value = Secret::from(map(value.reveal())));
    }

    /// The users of PlainLoginModule: an option `user_alice` has the password of alice.
    pub fn users(&self) -> impl Iterator<Item = (&str, &Secret)> {
        self.options.iter().filter_map(|(key, password)| Some((key.strip_prefix("user_")?, password)))
    }

    /// The name of the class without its package.
    #[must_use]
    pub fn simple_module(&self) -> &str {
        self.module.rsplit('.').next().unwrap_or_default()
    }
}

/// Reads what follows the name of a login module, up to the semicolon.
fn options(tokens: &mut impl Iterator<Item = Token>) -> Result<BTreeMap<String, Secret>, JaasError> {
    let flags = ["required", "requisite", "sufficient", "optional"];
    match tokens.next() {
        Some(Token::Word(flag)) if flags.iter().any(|known| known.eq_ignore_ascii_case(&flag)) => {}
        _ => return Err(JaasError("`required` is missing after the login module")),
    }
    let mut options = BTreeMap::new();
    loop {
        match tokens.next() {
            Some(Token::Sign(';')) => return Ok(options),
            Some(Token::Word(key)) => {
                let (Some(Token::Sign('=')), Some(Token::Word(value))) = (tokens.next(), tokens.next()) else {
                    return Err(JaasError("an option is not key=\"value\""));
                };
                options.insert(key, Secret::from(value));
            }
            Some(Token::Sign(_)) => return Err(JaasError("an option has no name")),
            None => return Err(JaasError("the terminating semicolon is missing")),
        }
    }
}

#[derive(PartialEq, Eq)]
enum Token {
    Word(String),
    Sign(char),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    /// As Java's `StreamTokenizer`: even a single slash starts a comment, and a line break ends a quoted value.
    Java,
    /// For text that Java rejects: an unquoted value can be a path or URL, and a quoted value can span lines.
    Extended,
}

/// Parses a text with Java's syntax, or else with the extended one. An unquoted value is never truncated.
fn read<T>(text: &str, signs: &str, parse: impl Fn(Vec<Token>) -> Result<T, JaasError>) -> Result<T, JaasError> {
    if let Ok(java) = scan(text, Syntax::Java, signs)
        && let Ok(parsed) = parse(java.tokens)
    {
        if !java.truncates_value {
            return Ok(parsed);
        }
        if java.has_only_java_words {
            if java.may_hide_comment {
                return Err(NEEDS_QUOTES);
            }
            tracing::warn!(
                "a login module has an unquoted value that Apache Kafka truncates at a slash; put it in quotes"
            );
        }
    }
    parse(scan(text, Syntax::Extended, signs)?.tokens)
}

struct Scanned {
    tokens: Vec<Token>,
    /// A slash in an unquoted value started a comment.
    truncates_value: bool,
    /// The text after such a slash is more than the rest of one word, so it may be an intended comment.
    may_hide_comment: bool,
    /// Kafka does not start if any unquoted word is a number or contains other punctuation.
    has_only_java_words: bool,
}

fn is_java_word(word: &str) -> bool {
    !word.starts_with(|c: char| c.is_ascii_digit() || ".-".contains(c))
        && word.chars().all(|c| c.is_ascii_alphanumeric() || !c.is_ascii() || "._-$*".contains(c))
}

/// Whether a part of an unquoted value was probably meant as a comment.
fn has_comment(value: &str, is_in_file: bool) -> bool {
    ["//", "/*"]
        .iter()
        .any(|start| value.ends_with(start) || (is_in_file && value.contains(start) && !value.contains("://")))
}

/// Whether the first line of a text is a single word, such as `/b`, without `//` or `/*`.
fn is_rest_of_value(text: &str) -> bool {
    let line = text.split(['\n', '\r']).next().unwrap_or_default().trim_end();
    !line.contains(|c: char| c <= ' ' || c.is_whitespace() || FILE_SIGNS.contains(c) || QUOTES.contains(&c))
        && !line.contains("//")
        && !line.contains("/*")
}

/// Checks the tokens from a `#` to the end of its line. The `#` becomes part of an option's name, which disables that
/// option. Anything else on the line would stay in effect although it looks like a comment.
fn check_disabled(tokens: &[Token]) -> Result<(), JaasError> {
    match tokens {
        [_, Token::Sign('='), Token::Word(_), rest @ ..]
            if rest.iter().all(|token| matches!(token, Token::Sign(';' | '}'))) =>
        {
            tracing::warn!("a login module has an option after #, which Apache Kafka rejects; remove the option");
            Ok(())
        }
        _ => Err(HASH_COMMENT),
    }
}

/// Splits a text into words and the given signs, without comments.
fn scan(text: &str, syntax: Syntax, signs: &str) -> Result<Scanned, JaasError> {
    let (mut truncates_value, mut may_hide_comment, mut has_only_java_words) = (false, false, true);
    let mut disabled_from = None;
    let is_space = |c: char| c <= ' ' || (syntax == Syntax::Extended && c.is_whitespace());
    let (mut tokens, mut rest) = (Vec::new(), text);
    while let Some(first) = rest.chars().next() {
        let is_value = tokens.last() == Some(&Token::Sign('='));
        let starts_comment = |c: char| c == '/' && (syntax == Syntax::Java || !is_value);
        let after = &rest[first.len_utf8()..];
        let is_hash = first == '#' && !is_value;
        if is_hash || first == '\n' || first == '\r' {
            disabled_from.map_or(Ok(()), |from: usize| check_disabled(&tokens[from..]))?;
            disabled_from = is_hash.then_some(tokens.len());
        }
        rest = if is_space(first) {
            after
        } else if let Some(comment) = rest.strip_prefix("/*") {
            comment.split_once("*/").map_or("", |(_, after)| after)
        } else if starts_comment(first) {
            truncates_value |= is_value && !after.starts_with('/');
            may_hide_comment |= is_value && !after.starts_with('/');
            rest.trim_start_matches(|c| c != '\n' && c != '\r')
        } else if signs.contains(first) {
            tokens.push(Token::Sign(first));
            after
        } else if QUOTES.contains(&first) {
            let mut chars = after.chars();
            let word = quoted(&mut chars, first, syntax).ok_or(JaasError("a quotation mark is not closed"))?;
            tokens.push(Token::Word(word));
            chars.as_str()
        } else {
            let ends = |c: char| is_space(c) || signs.contains(c) || QUOTES.contains(&c) || starts_comment(c);
            let (word, after) = rest.split_at(rest.find(ends).unwrap_or(rest.len()));
            if has_comment(word, signs == FILE_SIGNS) {
                return Err(NEEDS_QUOTES);
            }
            truncates_value |= is_value && after.starts_with('/');
            may_hide_comment |= is_value && after.starts_with('/') && !is_rest_of_value(after);
            has_only_java_words &= is_hash || is_java_word(word);
            tokens.push(Token::Word(word.to_owned()));
            after
        };
    }
    disabled_from.map_or(Ok(()), |from| check_disabled(&tokens[from..]))?;
    Ok(Scanned { tokens, truncates_value, may_hide_comment, has_only_java_words })
}

fn quoted(chars: &mut Chars<'_>, quote: char, syntax: Syntax) -> Option<String> {
    let mut word = String::new();
    loop {
        match chars.next()? {
            c if c == quote => return Some(word),
            '\n' | '\r' if syntax == Syntax::Java => return Some(word),
            '\\' => word.push(escape(chars)?),
            c => word.push(c),
        }
    }
}

/// Reads what follows a backslash.
fn escape(chars: &mut Chars<'_>) -> Option<char> {
    let text = chars.as_str();
    Some(match chars.next()? {
        '0'..='7' => {
            let (len, code) =
                (1..=3).rev().find_map(|len| Some((len, u8::from_str_radix(text.get(..len)?, 8).ok()?)))?;
            *chars = text[len..].chars();
            char::from(code)
        }
        'a' => '\x07',
        'b' => '\x08',
        't' => '\t',
        'n' => '\n',
        'v' => '\x0b',
        'f' => '\x0c',
        'r' => '\r',
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_module_is_read_as_people_write_it() {
        let text = "org.apache.kafka.common.security.plain.PlainLoginModule required \n username=\"admin\"\n  \
                    password='a \\\"b\\\\;' user_admin=\"x=y\" user_alice=plain ;";
        let config = JaasConfig::parse(text).unwrap();
        assert_eq!(config.simple_module(), "PlainLoginModule");
        assert_eq!(config.option("password").unwrap().reveal(), "a \"b\\;");
        let users: Vec<_> = config.users().map(|(user, password)| (user, password.reveal())).collect();
        assert_eq!(users, [("admin", "x=y"), ("alice", "plain")]);
    }

    #[test]
    fn a_file_has_a_section_for_each_realm() {
        let text = "// a; { comment\nA { M required a=\"}\\\"{\"; };\n\"B\" {\n  N optional\n  file='/x';\n};";
        let module = |name| JaasConfig::section(text, name).unwrap();
        assert_eq!(module("A").unwrap().option("a").unwrap().reveal(), "}\"{");
        assert_eq!(module("B").unwrap().module, "N");
        assert_eq!(module("C"), None);
        assert!(JaasConfig::section("A { M required;", "A").is_err());
    }

    #[test]
    fn a_section_has_a_module_for_each_mechanism() {
        let text = "KafkaServer { /* SCRAM: */ M required a=\"//x\"; // }\n N required b='/*';\n};";
        let modules = JaasConfig::modules(text, "KafkaServer").unwrap().unwrap();
        let values = modules.iter().zip(["a", "b"]).map(|(module, name)| module.option(name).unwrap().reveal());
        assert_eq!(values.collect::<Vec<_>>(), ["//x", "/*"]);
        assert!(JaasConfig::section(text, "KafkaServer").is_err());
    }

    #[test]
    fn a_hash_or_slash_is_accepted_unless_it_may_hide_a_user() {
        let users = |options: &str| {
            let config = JaasConfig::parse(&format!("M required {options};"))?;
            Ok(config.users().map(|(user, password)| [user, "=", password.reveal()].concat()).collect::<String>())
        };
        for (options, expected) in [
            ("user_a=x #user_b=\"y\"", Ok("a=x")),
            ("#user_b=y #user_c=z\n user_a=x", Ok("a=x")),
            ("user_a=x/y\n", Ok("a=x/y")),
            ("#user_b=y user_c=z\n", Err(HASH_COMMENT)),
            ("# user_b=y\n", Err(HASH_COMMENT)),
            ("user_a=x/y user_b=z\n", Err(NEEDS_QUOTES)),
            ("user_a=x//y\n", Err(NEEDS_QUOTES)),
        ] {
            assert_eq!(users(options), expected.map(str::to_owned), "{options}");
        }
        assert_eq!(JaasConfig::section("# A {\n M required; };", "A"), Err(HASH_COMMENT));
    }

    #[test]
    fn an_error_does_not_show_the_text() {
        for bad in [
            "",
            "M",
            "M a=b;",
            "M required a=secret",
            "M required a \"secret\";",
            "M required a=\"secret;",
            "M required; N required;",
        ] {
            let error = JaasConfig::parse(bad).unwrap_err();
            assert!(!error.to_string().contains("secret"), "{bad}");
        }
    }
}

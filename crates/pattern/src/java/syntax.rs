//! Translates the syntax of `java.util.regex` into that of `fancy-regex`. What both share is copied.

use super::Options;
use crate::MAX_NESTING;

const HORIZONTAL_SPACE: &str = r"\t\p{Zs}\x{180e}";
const VERTICAL_SPACE: &str = r"\n-\r\x{85}\x{2028}\x{2029}";

/// The POSIX classes, and their characters with the flag `U`. Without it they are ASCII.
const POSIX: [(&str, &str); 13] = [
    ("Lower", r"\p{Lowercase}"),
    ("Upper", r"\p{Uppercase}"),
    ("ASCII", "[:ascii:]"),
    ("Alpha", r"\p{Alphabetic}"),
    ("Digit", r"\d"),
    ("Alnum", r"\p{Alphabetic}\d"),
    ("Punct", r"\p{P}"),
    ("Graph", r"[^\s\p{Cc}\p{Cn}]"),
    ("Print", r"[^\s\p{Cc}\p{Cn}]\p{Zs}"),
    ("Blank", r"\t\p{Zs}"),
    ("Cntrl", r"\p{Cc}"),
    ("XDigit", r"\d\p{Hex_Digit}"),
    ("Space", r"\s"),
];

/// Returns the translation, or the cause for which the expression is invalid.
pub(super) fn translate(text: &str, options: Options, is_exact: bool) -> Result<String, String> {
    let text = unquoted(text);
    let mut escapes = text.split('\\').skip(1);
    let has_references = escapes.any(|after| after.starts_with(|next| matches!(next, '1'..='9' | 'k')));
    let mut reader = Reader { rest: &text, options, is_exact, has_references, ..Reader::default() };
    reader.sequence(0)?;
    let (flags, out) = (if options.ignores_case { "(?i)" } else { "" }, reader.out);
    Ok(if options.is_whole { format!(r"{flags}\A(?:{out})\z") } else { format!("{flags}{out}") })
}

/// Replaces `\Q…\E` with escaped characters.
fn unquoted(text: &str) -> String {
    let (mut out, mut characters) = (String::new(), text.chars());
    while let Some(character) = characters.next() {
        if character != '\\' {
            out.push(character);
        } else if let Some(rest) = characters.as_str().strip_prefix('Q') {
            let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
            out.extend(quoted.chars().map(literal));
            characters = rest.chars();
        } else {
            out.push(character);
            out.extend(characters.next());
        }
    }
    out
}

/// A character in a form that has no special meaning anywhere.
fn literal(character: char) -> String {
    if character.is_alphabetic() || !character.is_ascii() {
        character.to_string()
    } else {
        format!(r"\x{{{:x}}}", u32::from(character))
    }
}

fn bracketed(characters: &str, is_negated: bool) -> Item {
    Item::Other(format!("[{}{characters}]", if is_negated { "^" } else { "" }))
}

/// The meaning of an escape sequence.
enum Item {
    Character(char),
    /// A class or an assertion, translated.
    Other(String),
}

impl Item {
    fn text(self) -> String {
        match self {
            Self::Character(character) => literal(character),
            Self::Other(text) => text,
        }
    }
}

/// The flags that the translation applies itself.
#[derive(Clone, Copy, Default)]
struct Flags {
    comments: bool,
    unicode_classes: bool,
    // Only an exact translation sets the following flags.
    ignores_case: bool,
    unicode_case: bool,
    dot_all: bool,
    multiline: bool,
    unix_lines: bool,
}

impl Flags {
    /// The items that a class needs to also match the ASCII letters of a range in their other case.
    fn other_case(self, first: char, last: char) -> String {
        let letters = (first..=last.min('z')).filter(|letter| self.ignores_case && letter.is_ascii_alphabetic());
        letters.flat_map(|letter| [letter.to_ascii_lowercase(), letter.to_ascii_uppercase()]).collect()
    }

    /// Applies `(?iu)` to a character or class.
    fn folded(self, text: String) -> String {
        if self.ignores_case && self.unicode_case { format!("(?i:{text})") } else { text }
    }

    fn letter(self, letter: char) -> String {
        self.folded(format!("[{letter}{}]", self.other_case(letter, letter)))
    }

    /// Translates `.`, `^` or `$`.
    fn line_sign(self, sign: char) -> String {
        let (ends, pair, outside_pair) = match self.unix_lines {
            true => (r"\n", "", ""),
            false => (r"\n\r\x{85}\x{2028}\x{2029}", r"\r\n|", r"(?!(?<=\r)\n)"),
        };
        match sign {
            '.' if self.dot_all => "(?s:.)".to_owned(),
            '.' => format!("[^{ends}]"),
            '^' if self.multiline => format!(r"(?:(?<![^{ends}])(?!\z){outside_pair})"),
            '^' => r"\A".to_owned(),
            _ if self.multiline => format!("(?:(?![^{ends}]){outside_pair})"),
            _ => format!(r"(?:(?=(?:{pair}[{ends}])?\z){outside_pair})"),
        }
    }
}

#[derive(Default)]
struct Reader<'t> {
    rest: &'t str,
    out: String,
    options: Options,
    /// See `Pattern::exact`.
    is_exact: bool,
    flags: Flags,
    /// `fancy-regex` refuses numbered references next to named groups, so with references every group gets a name.
    has_references: bool,
    /// The names of the groups so far.
    groups: Vec<String>,
}

impl<'t> Reader<'t> {
    fn character(&mut self) -> Option<char> {
        let mut characters = self.rest.chars();
        let next = characters.next();
        self.rest = characters.as_str();
        next
    }

    /// The next character that is neither white space nor a comment under the flag `x`.
    fn significant(&mut self) -> Option<char> {
        loop {
            match self.character()? {
                '#' if self.flags.comments => {
                    self.rest = self.rest.trim_start_matches(|next| next != '\n' && next != '\r')
                }
                ' ' | '\t'..='\r' if self.flags.comments => {}
                other => return Some(other),
            }
        }
    }

    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn until(&mut self, end: char) -> Result<&'t str, String> {
        let (before, rest) = self.rest.split_once(end).ok_or_else(|| format!("a closing {end} is missing"))?;
        self.rest = rest;
        Ok(before)
    }

    /// Reads to the end of a group, or at depth 0 of the expression.
    fn sequence(&mut self, depth: u32) -> Result<(), String> {
        loop {
            match self.significant() {
                None if depth == 0 => return Ok(()),
                None => return Err("a closing ) is missing".to_owned()),
                Some(')') if depth == 0 => return Err("unmatched closing )".to_owned()),
                Some(')') => return Ok(()),
                Some('(') => self.group(deeper(depth)?)?,
                Some('[') => {
                    let start = self.out.len();
                    self.class(deeper(depth)?)?;
                    let class = self.flags.folded(self.out.split_off(start));
                    self.out.push_str(&class);
                }
                Some(sign @ ('.' | '^' | '$')) if self.is_exact => self.out.push_str(&self.flags.line_sign(sign)),
                Some(letter) if self.flags.ignores_case && letter.is_alphabetic() => {
                    self.out.push_str(&self.flags.letter(letter));
                }
                Some('{') if !self.options.allows_braces => self.repetition()?,
                Some('\\') => {
                    let text = match self.escape()? {
                        Item::Character(letter) if self.flags.ignores_case && letter.is_alphabetic() => {
                            self.flags.letter(letter)
                        }
                        item => item.text(),
                    };
                    self.out.push_str(&text);
                }
                Some(sign @ ('*' | '+' | '?')) if self.out.is_empty() => {
                    return Err(format!("{sign} has nothing to repeat"));
                }
                Some(other) => self.out.push(other),
            }
        }
    }

    fn repetition(&mut self) -> Result<(), String> {
        let counts = self.until('}')?.replace(' ', "");
        let (least, most) = counts.split_once(',').unwrap_or((&counts, ""));
        let is_valid = least
            .parse::<u32>()
            .is_ok_and(|least| most.is_empty() || most.parse().is_ok_and(|most: u32| least <= most));
        if !is_valid || self.rest.starts_with('{') {
            return Err(format!("invalid repetition {{{counts}}}"));
        }
        self.out.extend(["{", &counts, "}"]);
        Ok(())
    }

    fn group(&mut self, depth: u32) -> Result<(), String> {
        let outer = self.flags;
        let letters = self.rest.strip_prefix('?').map(|rest| rest.trim_start_matches(|next| "idmsuxU-".contains(next)));
        let opening = if letters.is_some_and(|after| after.starts_with([':', ')'])) {
            let (flags, is_group) = self.read_flags();
            if !is_group {
                if !flags.is_empty() {
                    self.out.extend(["(?", &flags, ")"]);
                }
                return Ok(());
            }
            format!("(?{flags}:")
        } else if let Some(kind) = ["?=", "?!", "?<=", "?<!", "?>"].into_iter().find(|kind| self.eat(kind)) {
            format!("({kind}")
        } else if self.eat("?<") || self.eat("?P<") {
            let name = self.until('>')?;
            self.capture(Some(name))
        } else if self.rest.starts_with(['?', '*']) {
            // The library accepts the construct, or names the fault.
            self.out.push('(');
            self.sequence(depth)?;
            self.out.push(')');
            return Ok(());
        } else {
            self.capture(None)
        };
        let start = self.out.len();
        self.sequence(depth)?;
        // In `fancy-regex`, only a non-capturing group is certain to end the flags that are set in it.
        let sets_flags = ["(?i", "(?m", "(?s", "(?-"].iter().any(|flag| self.out[start..].contains(flag));
        self.out.insert_str(start, &if sets_flags { opening + "(?:" } else { opening });
        self.out.push_str(if sets_flags { "))" } else { ")" });
        self.flags = outer;
        Ok(())
    }

    /// Returns the flags that `fancy-regex` applies, and whether they open a group.
    fn read_flags(&mut self) -> (String, bool) {
        let (mut kept, mut is_on) = (String::new(), true);
        loop {
            match self.character() {
                Some('x') => self.flags.comments = is_on,
                Some('U') if self.is_exact => (self.flags.unicode_classes, self.flags.unicode_case) = (is_on, is_on),
                Some('U') => self.flags.unicode_classes = is_on,
                Some('i') if self.is_exact => self.flags.ignores_case = is_on,
                Some('u') if self.is_exact => self.flags.unicode_case = is_on,
                Some('s') if self.is_exact => self.flags.dot_all = is_on,
                Some('m') if self.is_exact => self.flags.multiline = is_on,
                Some('d') if self.is_exact => self.flags.unix_lines = is_on,
                // Case folding is always Unicode, and only `\n` ends a line.
                Some('?' | 'u' | 'd') => {}
                Some(flag @ ('i' | 'm' | 's' | '-')) => {
                    is_on &= flag != '-';
                    kept.push(flag);
                }
                end => return (kept.trim_end_matches('-').to_owned(), end == Some(':')),
            }
        }
    }

    /// Returns the opening of a capturing group. Groups multiply the cost, so those that nothing reads are dropped.
    fn capture(&mut self, name: Option<&str>) -> String {
        let own = name.map_or_else(|| format!("__{}", self.groups.len() + 1), str::to_owned);
        let opening = match (self.has_references, self.options.is_whole, name) {
            (false, true, _) => "(?:".to_owned(),
            (false, false, None) => "(".to_owned(),
            _ => format!("(?<{own}>"),
        };
        self.groups.push(own);
        opening
    }

    fn class(&mut self, depth: u32) -> Result<(), String> {
        let opening = if self.eat("^") { "[^" } else { "[" };
        self.out.push_str(opening);
        let start = self.out.len();
        // Java has no `[:alpha:]`. A second colon keeps the library from reading it as a named class.
        if self.is_exact && self.rest.starts_with(':') {
            self.out.push(':');
        }
        loop {
            let after_name = self
                .rest
                .strip_prefix("[:")
                .map(|rest| rest.trim_start_matches(|next| matches!(next, 'a'..='z' | '^')));
            let text = match self.significant().ok_or("a closing ] is missing")? {
                ']' if self.out.len() > start => break,
                '[' if !self.is_exact && after_name.is_some_and(|rest| rest.starts_with(":]")) => {
                    format!("[{}]", self.until(']')?)
                }
                '[' => {
                    self.class(deeper(depth)?)?;
                    continue;
                }
                '&' if self.eat("&") => "&&".to_owned(),
                first => self.range(first)?,
            };
            self.out.push_str(&text);
        }
        self.out.push(']');
        Ok(())
    }

    /// Reads an item of a class. A `-` makes a range only between two characters.
    fn range(&mut self, first: char) -> Result<String, String> {
        let first = if first == '\\' { self.escape()? } else { Item::Character(first) };
        let Item::Character(first) = first else { return Ok(first.text()) };
        if self.rest.starts_with("-]") || self.rest.starts_with("-[") || !self.eat("-") {
            return Ok(literal(first) + &self.flags.other_case(first, first));
        }
        let last = self.significant().ok_or("a closing ] is missing")?;
        match if last == '\\' { self.escape()? } else { Item::Character(last) } {
            Item::Character(last) if first <= last => {
                Ok(format!("{}-{}{}", literal(first), literal(last), self.flags.other_case(first, last)))
            }
            _ => Err(format!("invalid character range after {first}")),
        }
    }

    fn escape(&mut self) -> Result<Item, String> {
        let letter = self.character().ok_or("the expression ends with a backslash")?;
        let is_ascii = self.is_exact && !self.flags.unicode_classes;
        let code = match letter {
            'a' => Some(0x07),
            't' => Some(0x09),
            'n' => Some(0x0a),
            'f' => Some(0x0c),
            'r' => Some(0x0d),
            'e' => Some(0x1b),
            'c' => self.character().map(|control| u32::from(control) ^ 0x40),
            '0' => (1..=3).rev().find_map(|digits| self.number(digits, 8, 0xff)),
            'x' | 'u' if self.eat("{") => u32::from_str_radix(self.until('}')?, 16).ok(),
            'x' => self.number(2, 16, 0xff),
            'u' => self.utf16(),
            'h' | 'H' => return Ok(bracketed(HORIZONTAL_SPACE, letter == 'H')),
            'v' | 'V' => return Ok(bracketed(VERTICAL_SPACE, letter == 'V')),
            'w' | 'W' if is_ascii => return Ok(bracketed("0-9A-Za-z_", letter == 'W')),
            'd' | 'D' if is_ascii => return Ok(bracketed("0-9", letter == 'D')),
            's' | 'S' if is_ascii => return Ok(bracketed(r"\t-\r\x{20}", letter == 'S')),
            'Z' if self.is_exact => return Ok(Item::Other(Flags { multiline: false, ..self.flags }.line_sign('$'))),
            '1'..='9' | 'k' if self.flags.ignores_case => {
                return Err("a back reference is not supported with (?i)".to_owned());
            }
            'G' if self.is_exact => return Err(r"\G is not supported".to_owned()),
            'p' | 'P' => return self.property(letter),
            '1'..='9' => return Ok(self.reference(letter as usize - '0' as usize)),
            'X' => return Err(r"\X is not supported".to_owned()),
            'N' if self.rest.starts_with('{') => return Err(r"\N{name} is not supported".to_owned()),
            _ if letter.is_ascii_alphabetic() => return Ok(Item::Other(format!(r"\{letter}"))),
            _ => Some(u32::from(letter)),
        };
        code.and_then(char::from_u32).map(Item::Character).ok_or_else(|| format!(r"invalid escape sequence \{letter}"))
    }

    fn number(&mut self, digits: usize, radix: u32, most: u32) -> Option<u32> {
        let (text, rest) = self.rest.split_at_checked(digits).filter(|(text, _)| !text.starts_with('+'))?;
        let number = u32::from_str_radix(text, radix).ok().filter(|number| *number <= most)?;
        self.rest = rest;
        Some(number)
    }

    /// Reads a code unit of UTF-16, or a surrogate pair.
    fn utf16(&mut self) -> Option<u32> {
        let high = self.number(4, 16, 0xffff)?;
        if !(0xd800..0xdc00).contains(&high) || !self.eat(r"\u") {
            return Some(high);
        }
        Some(0x1_0000 + ((high - 0xd800) << 10) + self.number(4, 16, 0xdfff)?.checked_sub(0xdc00)?)
    }

    /// A further digit belongs to a back reference if there is a group with that number.
    fn reference(&mut self, mut group: usize) -> Item {
        while let Some(digit) = self.rest.chars().next().and_then(|digit| digit.to_digit(10))
            && group * 10 + digit as usize <= self.groups.len()
        {
            group = group * 10 + digit as usize;
            self.character();
        }
        Item::Other(
            self.groups.get(group - 1).map_or_else(|| format!(r"\k<__{group}>"), |name| format!(r"\k<{name:.64}>")),
        )
    }

    fn property(&mut self, letter: char) -> Result<Item, String> {
        let name: String =
            if self.eat("{") { self.until('}')?.to_owned() } else { self.character().into_iter().collect() };
        let bare = name.strip_prefix("Is").unwrap_or(&name);
        if self.flags.ignores_case
            && ["Lower", "Upper", "Title", "Ll", "Lu", "Lt"].iter().any(|case| bare.contains(case))
        {
            return Err(format!(r"\{letter}{{{name}}} is not supported with (?i)"));
        }
        let characters = match (POSIX.iter().find(|(posix, _)| *posix == bare), bare) {
            (Some((_, unicode)), _) if self.flags.unicode_classes || bare != name => *unicode,
            (Some(_), _) => return Ok(bracketed(&format!("[:{}:]", bare.to_lowercase()), letter == 'P')),
            (None, "javaLetterOrDigit" | "LD") => r"\p{L}\d",
            (None, "javaDigit") => r"\d",
            (None, "javaWhitespace") => r"[\s\x{1c}-\x{1f}&&[^\x{85}\x{a0}\x{2007}\x{202f}]]",
            (None, _) => {
                return Ok(Item::Other(format!(r"\{letter}{{{}}}", bare.strip_prefix("java").unwrap_or(bare))));
            }
        };
        Ok(bracketed(characters, letter == 'P'))
    }
}

fn deeper(depth: u32) -> Result<u32, String> {
    if depth < MAX_NESTING { Ok(depth + 1) } else { Err("groups or classes are nested too deeply".to_owned()) }
}

//! Regular expressions in the syntax of Go (RE2).

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::CharIndices;
use std::sync::Arc;

use regex::{Regex, RegexBuilder};

/// The length of an expression in bytes. Its syntax tree can be a thousand times as large.
const LENGTH_MAX: usize = 16 << 10;
/// The size of a compiled expression.
pub const COMPILED_BYTES_MAX: usize = 10 << 20;
/// The size that each expression counts at least.
const COMPILED_BYTES_MIN: usize = 10 << 10;

/// Checks the length of an expression that a client has sent.
///
/// # Errors
/// It is too long.
pub fn check_length(text: &str) -> Result<(), String> {
    match text.len() > LENGTH_MAX {
        true => Err(format!("a regular expression must have at most {LENGTH_MAX} bytes")),
        false => Ok(()),
    }
}

/// The expressions of a schema. Generated schemas repeat a few of them thousands of times.
#[derive(Default)]
pub struct Patterns {
    known: BTreeMap<String, Result<Pattern, String>>,
    bytes: usize,
}

impl Patterns {
    /// Compiles an expression unless it is known.
    ///
    /// # Errors
    /// As for [`Pattern::new`].
    pub fn compile(&mut self, text: &str) -> Result<Pattern, String> {
        let known = self.known.entry(text.to_string()).or_insert_with(|| {
            let (compiled, bytes) = compile(text);
            self.bytes += bytes;
            compiled
        });
        known.clone()
    }

    /// Returns an upper bound of the size of all compiled expressions, and of the failed attempts.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Compiles an expression with a growing limit of its size, since the crate does not report the size.
fn compile(text: &str) -> (Result<Pattern, String>, usize) {
    let mut builder = RegexBuilder::new(&translate(text));
    let mut bytes = COMPILED_BYTES_MIN;
    loop {
        match builder.size_limit(bytes).build() {
            Ok(regex) => {
                return (Ok(Pattern { text: text.to_string(), regex: regex.into(), bytes }), bytes);
            }
            Err(regex::Error::CompiledTooBig(_)) if bytes < COMPILED_BYTES_MAX => bytes *= 4,
            Err(error) => return (Err(error.to_string()), bytes),
        }
    }
}

/// A regular expression with the text from which it comes.
#[derive(Clone, Debug)]
pub struct Pattern {
    /// The text.
    pub text: String,
    regex: Arc<Regex>,
    #[cfg_attr(not(feature = "cel"), expect(dead_code))]
    bytes: usize,
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Pattern {
    /// Compiles an expression.
    ///
    /// # Errors
    /// The text is no regular expression.
    pub fn new(text: &str) -> Result<Self, String> {
        compile(text).0
    }

    /// Returns an upper bound of the size of the compiled expression.
    #[cfg(feature = "cel")]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the parts of a text that match.
    #[cfg(feature = "cel")]
    pub fn find_all<'a>(&'a self, text: &'a str) -> impl Iterator<Item = &'a str> {
        self.regex.find_iter(text).map(|found| found.as_str())
    }

    /// Whether any part of a text matches.
    pub fn matches(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }
}

/// Translates an expression from Go's syntax to that of the crate `regex`, where `\d` also matches
/// digits outside of ASCII, and some characters are operators that Go takes literally.
fn translate(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 16);
    let mut chars = text.char_indices().peekable();
    let mut is_in_class = false;
    while let Some((at, c)) = chars.next() {
        match c {
            '\\' => escape(&mut chars, is_in_class, &mut out),
            '[' if is_in_class && !text[at..].starts_with("[:") => out.push_str("\\["),
            '[' if is_in_class => {
                let end = text[at..].find(":]").map_or(text.len(), |end| at + end + 2);
                out.push_str(&text[at..end]);
                while chars.next_if(|(at, _)| *at < end).is_some() {}
            }
            '[' => {
                is_in_class = true;
                out.push('[');
                if chars.next_if(|(_, c)| *c == '^').is_some() {
                    out.push('^');
                }
                // A bracket at the beginning is a member.
                if chars.next_if(|(_, c)| *c == ']').is_some() {
                    out.push_str("\\]");
                }
            }
            ']' => {
                is_in_class = false;
                out.push(']');
            }
            '&' | '~' if is_in_class => out.extend(['\\', c]),
            '{' if !is_in_class && !is_repetition(&text[at + 1..]) => out.push_str("\\{"),
            c => out.push(c),
        }
    }
    out
}

fn escape(chars: &mut Peekable<CharIndices<'_>>, is_in_class: bool, out: &mut String) {
    let Some((_, c)) = chars.next() else {
        out.push('\\');
        return;
    };
    match c {
        'd' | 'w' | 's' | 'D' | 'W' | 'S' => {
            let members = match c.to_ascii_lowercase() {
                'd' => "0-9",
                'w' => "0-9A-Za-z_",
                _ => "\\t\\n\\f\\r ",
            };
            let not = if c.is_ascii_uppercase() { "^" } else { "" };
            match is_in_class && not.is_empty() {
                true => out.push_str(members),
                false => out.push_str(&format!("[{not}{members}]")),
            }
        }
        'b' | 'B' if !is_in_class => out.push_str(&format!("(?-u:\\{c})")),
        '<' | '>' => out.push(c),
        'p' | 'P' | 'x' if chars.next_if(|(_, c)| *c == '{').is_some() => {
            let is_negated = c != 'x' && chars.next_if(|(_, c)| *c == '^').is_some();
            let other = if c == 'p' { 'P' } else { 'p' };
            out.extend(['\\', if is_negated { other } else { c }, '{']);
        }
        'Q' => {
            while let Some((_, c)) = chars.next() {
                if c == '\\' && chars.next_if(|(_, c)| *c == 'E').is_some() {
                    break;
                }
                out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4])));
            }
        }
        c => out.extend(['\\', c]),
    }
}

/// Whether a repetition such as `2}` or `1,3}` follows a brace.
fn is_repetition(rest: &str) -> bool {
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != ',');
    let Some(bounds) = end.filter(|end| rest[*end..].starts_with('}')).map(|end| &rest[..end])
    else {
        return false;
    };
    let (min, max) = bounds.split_once(',').unwrap_or((bounds, ""));
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    !min.is_empty() && is_number(min) && is_number(max)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn expressions_match_what_they_match_in_go() {
        for (pattern, yes, no) in [
            (r"^\d+$", "12", "١٢"),
            (r"^[\w-]+$", "a-b", "é"),
            (r"^\${[a-z]+}$", "${a}", "$a"),
            (r"^[[a]$", "[", "b"),
            (r"^[]a]$", "]", "["),
            (r"^[&&a]$", "&", "b"),
            (r"^[[:alpha:]]{2}$", "ab", "a1"),
            (r"^[\p{L}\x{2F}]\p{^Lu}\z", "éa", "éA"),
            (r"^\Qa.*\Eb$", "a.*b", "axb"),
            (r"^a\/b$", "a/b", "ab"),
            (r"(?i)^x{1,2}$", "XX", "xxx"),
        ] {
            let compiled = Pattern::new(pattern).expect(pattern);
            assert!(compiled.matches(yes) && !compiled.matches(no), "{pattern}");
        }
        assert!(Pattern::new("a(").is_err());
    }

    proptest! {
        #[test]
        fn compiler_never_panics(text in "[a\\[\\]\\\\(){}:^&~dwsbB0-9,|*+?.-]{0,20}") {
            let _ = Pattern::new(&text);
        }
    }
}

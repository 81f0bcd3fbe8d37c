//! Regular expressions in the syntax of Go (RE2).

mod alphabet;
mod translate;

use std::collections::BTreeMap;
use std::sync::Arc;

use regex::{Regex, RegexBuilder};

use alphabet::Alphabet;
use translate::translate;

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

/// Returns the error of Go for an expression that compiles here. Stored definitions can have one.
pub fn fault_in_go(text: &str) -> Option<String> {
    translate(text).1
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
    let (expression, _) = translate(text);
    let has_large_class = expression.contains("\\p") || expression.contains("\\P");
    let (alphabet, reduced) =
        has_large_class.then(|| Alphabet::reduce(&expression)).flatten().unzip();
    let mut builder = RegexBuilder::new(&reduced.unwrap_or(expression));
    let mut bytes = COMPILED_BYTES_MIN;
    loop {
        match builder.size_limit(bytes).build() {
            Ok(regex) => {
                let (text, alphabet) = (text.to_string(), alphabet.map(Arc::new));
                return (Ok(Pattern { text, regex: regex.into(), alphabet, bytes }), bytes);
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
    /// The alphabet of `regex`, unless it has all characters.
    alphabet: Option<Arc<Alphabet>>,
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
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns a copy that shares no search cache with this pattern.
    pub(super) fn with_own_cache(&self) -> Self {
        Pattern { regex: Arc::new(Regex::clone(&self.regex)), ..self.clone() }
    }

    /// Returns the parts of a text that match.
    pub fn find_all<'a>(&'a self, text: &'a str) -> impl Iterator<Item = &'a str> {
        let mut found: Box<dyn Iterator<Item = &str>> =
            Box::new(self.regex.find_iter(text).map(|found| found.as_str()));
        if let Some(alphabet) = self.alphabet.as_ref().filter(|_| !text.is_ascii()) {
            let spelled = alphabet.spell(text);
            let [own, theirs] = [text, &spelled].map(|text| {
                text.char_indices().map(|(at, _)| at).chain([text.len()]).collect::<Vec<_>>()
            });
            let place = |at: usize| own[theirs.partition_point(|other| *other < at)];
            let parts =
                self.regex.find_iter(&spelled).map(|it| &text[place(it.start())..place(it.end())]);
            found = Box::new(parts.collect::<Vec<_>>().into_iter());
        }
        found
    }

    /// Whether any part of a text matches.
    pub fn matches(&self, text: &str) -> bool {
        match &self.alphabet {
            Some(alphabet) if !text.is_ascii() => self.regex.is_match(&alphabet.spell(text)),
            _ => self.regex.is_match(text),
        }
    }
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

    #[test]
    fn repeated_class_of_unicode_is_small() {
        let (pattern, bytes) = compile(r"^[\p{L}\p{N} ]{1,256}$");
        assert!(pattern.expect("it is valid").matches("Köln 東京"));
        assert!(bytes < 1 << 20, "{bytes}");
    }

    proptest! {
        #[test]
        fn reduced_alphabet_finds_the_same_parts(
            pattern in r"(\(\?i\))?\\p[LN]\?((\\P\{Lu\}|é|\[\^д-я\]|\.|\\b|k)[*+|]?){0,3}",
            text in "[aKéÉдЯ٣€東\u{212a} ]{0,8}",
        ) {
            let whole = Regex::new(&translate(&pattern).0).expect("it is valid");
            let reduced = Pattern::new(&pattern).expect("it is valid");
            let expected: Vec<&str> = whole.find_iter(&text).map(|it| it.as_str()).collect();
            prop_assert_eq!(reduced.find_all(&text).collect::<Vec<_>>(), expected);
        }

        #[test]
        fn compiler_never_panics(text in "[a\\[\\]\\\\(){}:^&~dwsbBpxuQé0-9,|*+?.-]{0,20}") {
            let _ = Pattern::new(&text);
        }
    }
}

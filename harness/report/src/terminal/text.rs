//! Styles, line breaks and formats of numbers.
//!
//! These functions escape their text for a terminal, so it must contain no styles.

use std::fmt::Write as _;

use anstyle::{AnsiColor, Style};
use harness_scenario::escape;
use textwrap::core::{Word, display_width};
use textwrap::wrap_algorithms::wrap_first_fit;

pub use harness_scenario::describe_duration as duration;

/// The styles of a page.
pub struct Paint;

impl Paint {
    /// A heading.
    pub const HEAD: Style = Style::new().bold();
    /// Secondary text.
    pub const DIM: Style = Style::new().dimmed();
    /// A good result.
    pub const GOOD: Style = AnsiColor::Green.on_default();
    /// A warning.
    pub const WARN: Style = AnsiColor::Yellow.on_default();
    /// A bad result.
    pub const BAD: Style = AnsiColor::Red.on_default();
    /// An actor.
    pub const ACTOR: Style = AnsiColor::Cyan.on_default();
}

/// Returns `text` in `style`.
pub fn paint(style: Style, text: &str) -> String {
    let lines: Vec<String> = text.split('\n').map(escape::terminal).collect();
    format!("{style}{}{style:#}", lines.join("\n"))
}

/// Adds a heading with a line to the right margin.
pub fn heading(page: &mut String, text: &str) {
    let text = escape::terminal(text);
    let rule = "─".repeat(super::width().saturating_sub(display_width(&text) + 4));
    let text = paint(Paint::HEAD, &text);
    let rule = paint(Paint::DIM, &rule);
    let _ = writeln!(page, "{} {text} {rule}", paint(Paint::DIM, "──"));
}

/// Breaks `text` into lines of at most `width` columns, between words.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    fill(escape::terminal(text).split_whitespace(), width)
}

/// Joins words into lines. A word is never split, so that a path or an argument can be copied.
fn fill<'a>(words: impl Iterator<Item = &'a str>, width: usize) -> Vec<String> {
    let spaced: Vec<String> = words.map(|word| format!("{word} ")).collect();
    let words: Vec<Word<'_>> = spaced.iter().map(|word| Word::from(word)).collect();
    let lines = wrap_first_fit(&words, &[width as f64]).into_iter().filter(|line| !line.is_empty());
    lines.map(|line| Vec::from_iter(line.iter().map(|word| word.word)).join(" ")).collect()
}

/// Adds a wrapped paragraph. The first line begins with `first`, which must be `indent` columns
/// wide; the others are indented.
pub fn paragraph(page: &mut String, first: &str, indent: usize, text: &str) {
    let lines = wrap(text, super::width().saturating_sub(indent).max(20));
    for (n, line) in lines.iter().enumerate() {
        let _ = match n {
            0 => writeln!(page, "{first}{line}"),
            _ => writeln!(page, "{:indent$}{line}", ""),
        };
    }
}

/// Adds a command, wrapped with backslashes.
pub fn command(page: &mut String, indent: usize, text: &str) {
    // A line break inside quotes would become a part of the argument.
    let (mut quote, mut is_escaped) = (None, false);
    let ends_word = |c: char| {
        match quote {
            _ if is_escaped => {}
            None => quote = Some(c).filter(|c| matches!(c, '\'' | '"')),
            Some(_) => _ = quote.take_if(|quote| *quote == c),
        }
        is_escaped = c == '\\' && !is_escaped && quote != Some('\'');
        c == ' ' && quote.is_none()
    };
    let text = escape::terminal(text);
    let lines =
        fill(text.split(ends_word).filter(|word| !word.is_empty()), super::width() - indent - 4);
    for (n, line) in lines.iter().enumerate() {
        let (more, end) = (if n > 0 { 2 } else { 0 }, if n + 1 < lines.len() { " \\" } else { "" });
        let _ = writeln!(page, "{:1$}{line}{end}", "", indent + more);
    }
}

/// Formats a number with commas: `5,700`.
pub fn thousands(n: u64) -> String {
    harness_explore::story::thousands(n)
}

/// Formats a count with a noun that has a regular plural: `1 run`, `5,700 runs`.
pub fn counted(count: usize, noun: &str) -> String {
    format!("{} {noun}{}", thousands(count as u64), if count == 1 { "" } else { "s" })
}

/// Formats a multiple of real time, with two significant digits if it is below 1: `17×`, `0.042×`.
pub fn speedup(factor: f64) -> String {
    let places = if factor > 0.0 && factor < 1.0 { 1.0 - factor.log10().floor() } else { 0.0 };
    format!("{factor:.0$}×", places as usize)
}

/// Formats a p-value: `p = 0.012`. A few dozen runs cannot distinguish values below 0.001.
pub fn p_value(p: f64) -> String {
    match p < 0.001 {
        true => "p < 0.001".to_owned(),
        false => format!("p = {p:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lines_break_between_words_by_their_columns() {
        assert_eq!(wrap("ab  cd e a-long-word f", 5), ["ab cd", "e", "a-long-word", "f"]);
        assert_eq!(
            wrap("注文 決済 e\u{301}e\u{301}e\u{301}", 8),
            ["注文", "決済 e\u{301}e\u{301}e\u{301}"]
        );
        assert!(wrap(" ", 5).is_empty());
    }

    proptest! {
        #[test]
        fn sh_reads_a_wrapped_command_as_it_was(
            words in prop::collection::vec("[ '\"\\\\$0-9]{0,40}", 1..12),
        ) {
            let quoted: Vec<String> = words.iter().map(|word| escape::shell(word)).collect();
            let mut page = String::new();
            command(&mut page, 4, &format!("printf '%s\\0' {}", quoted.join(" ")));
            let output = std::process::Command::new("sh").args(["-c", &page]).output();
            let output = String::from_utf8(output.expect("sh runs").stdout).expect("UTF-8");
            prop_assert_eq!(output.split_terminator('\0').collect::<Vec<_>>(), words);
        }
    }
}

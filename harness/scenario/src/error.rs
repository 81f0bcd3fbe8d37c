//! A mistake in a scenario file, with its position.

use std::borrow::Cow;
use std::ops::Range;

use annotate_snippets::{AnnotationKind, Level, Renderer, Snippet};

use super::{escape, suggest};

/// The longest line that is quoted whole, in bytes.
const LINE_MAX: usize = 200;
/// The longest message, in bytes. Messages quote values of the file.
const MESSAGE_MAX: usize = 500;

/// The first mistake in a scenario file.
#[derive(Debug, thiserror::Error)]
#[error("{file}, line {line}: {message}")]
pub struct Error {
    file: String,
    line: usize,
    message: String,
    text: String,
    span: Range<usize>,
    help: Option<String>,
}

impl Error {
    /// Returns the line, counted from 1.
    pub fn line(&self) -> usize {
        self.line
    }

    pub(super) fn into_message(self) -> String {
        self.message
    }

    /// Says with which setting the mistake occurs.
    pub(super) fn with_setting(mut self: Box<Self>, given: &str) -> Box<Self> {
        self.message = format!("with {}: {}", escape::terminal(given), self.message);
        self
    }

    /// Returns the allowed values, if they are known.
    pub fn allowed(&self) -> Option<&str> {
        self.help.as_deref()
    }

    /// The message with the line of the file, a mark below the mistake, and the help text.
    ///
    /// It contains terminal styles, which `anstream` removes where they are not wanted.
    pub fn render(&self) -> String {
        let title = self.to_string();
        let (text, first_line, span) = self.excerpt();
        let mark = AnnotationKind::Primary.span(span).label("here");
        let snippet =
            Snippet::source(text.as_ref()).line_start(first_line).path(&self.file).annotation(mark);
        let help = self.help.iter().map(|help| Level::HELP.message(help));
        let snippet = (!self.is_in_secret()).then_some(snippet);
        let report = [Level::ERROR.primary_title(title).elements(snippet).elements(help)];
        format!("{}\n", Renderer::styled().render(&report))
    }

    /// Whether the mistake is in a manifest of a Secret, whose lines must stay out of CI logs. The manifest can be
    /// invalid YAML, so this looks only at its text.
    fn is_in_secret(&self) -> bool {
        const BOUNDARIES: [&str; 3] = ["\n---", "\"\"\"", "'''"];
        let (before, after) = self.text.split_at(self.span.start);
        let start = BOUNDARIES.iter().filter_map(|mark| before.rfind(mark)).max().unwrap_or(0);
        let length = BOUNDARIES.iter().filter_map(|mark| after.find(mark)).min();
        let document = &self.text[start..before.len() + length.unwrap_or(after.len())];
        document.replace([' ', '\t', '"', '\''], "").contains("kind:Secret")
    }

    /// Returns the text to quote, the number of its first line, and the position of the mistake in
    /// it. A very long line is cut on both sides of the mistake.
    fn excerpt(&self) -> (Cow<'_, str>, usize, Range<usize>) {
        let start = self.text[..self.span.start].rfind('\n').map_or(0, |newline| newline + 1);
        let end = self.text[start..].find('\n').map_or(self.text.len(), |newline| start + newline);
        if end - start <= LINE_MAX {
            return (Cow::Borrowed(&self.text), 1, self.span.clone());
        }
        let from =
            self.text.floor_char_boundary(self.span.start.saturating_sub(LINE_MAX / 4)).max(start);
        let to = self.text.floor_char_boundary(from + LINE_MAX).min(end);
        let head = if from > start { "… " } else { "" };
        let tail = if to < end { " …" } else { "" };
        let text = format!("{head}{}{tail}", &self.text[from..to]);
        let at = |position: usize| position.clamp(from, to) - from + head.len();
        (Cow::Owned(text), self.line, at(self.span.start)..at(self.span.end))
    }
}

/// A mistake with its byte range in the text.
#[derive(Debug)]
pub(super) struct Problem {
    pub span: Range<usize>,
    pub message: String,
    pub help: Option<String>,
}

/// Returns a problem without help.
pub(super) fn problem(span: Range<usize>, message: impl Into<String>) -> Problem {
    Problem { span, message: message.into(), help: None }
}

/// Returns the problem that `found` is not one of `allowed`.
pub(super) fn not_among<'a>(
    span: Range<usize>,
    what: &str,
    found: &str,
    allowed: impl IntoIterator<Item = &'a str>,
) -> Problem {
    let help = suggest::allowed(found, allowed);
    Problem { span, message: format!("{what} `{found}` is unknown"), help: Some(help) }
}

impl Problem {
    /// Converts an error of toml or serde.
    pub(super) fn from_toml(error: &toml::de::Error) -> Self {
        let message = error.message().replace('\n', ", ");
        Problem {
            span: error.span().unwrap_or(0..0),
            help: suggest::from_expectation(&message),
            message,
        }
    }

    /// Adds the file and the line.
    pub(super) fn into_error(self, file: &str, text: &str) -> Error {
        let start = text.floor_char_boundary(self.span.start);
        let end = text.floor_char_boundary(self.span.end.max(start));
        // Mark only the first line of a table.
        let end = text[start..end].find('\n').map_or(end, |newline| start + newline);
        let mut message = self.message;
        if message.len() > MESSAGE_MAX {
            message.truncate(message.floor_char_boundary(MESSAGE_MAX));
            message.push('…');
        }
        Error {
            file: escape::terminal(file),
            line: text[..start].matches('\n').count() + 1,
            message: escape::terminal(&message),
            text: text.to_owned(),
            span: start..end,
            help: self.help.as_deref().map(escape::terminal),
        }
    }
}

#[test]
fn line_of_a_secret_is_not_quoted() {
    let secret = "kind: Secret\ndata: {a: hush}\n";
    for (text, is_quoted) in [
        (secret.to_owned(), false),
        ("data:\n  a: @hush\nkind: 'Secret'\n".to_owned(), false),
        (r#"{"items": [{"kind": "Secret", "data": {"a": "hush"}}]}"#.to_owned(), false),
        (format!("manifests = '''\nkind: Service\n---\n{secret}'''"), false),
        ("kind: Secret\n---\nkind: ConfigMap\ndata: {a: hush}\n".to_owned(), true),
        ("manifests = '''\nkind: Secret\n'''\ntitle = hush".to_owned(), true),
    ] {
        let start = text.find("hush").expect("the value");
        let page = problem(start..start + 4, "wrong").into_error("a", &text).render();
        assert_eq!(page.contains("hush"), is_quoted, "{page}");
    }
}

//! The story of a run, with what each sentence rests on.

use super::text::{Paint, heading, paint, paragraph};
use harness_explore::story::{Basis, Sentence};

/// Renders the story; empty if it has no sentence.
pub(super) fn story(sentences: &[Sentence]) -> String {
    let mut page = String::new();
    if !sentences.is_empty() {
        heading(&mut page, "Story");
    }
    for sentence in sentences {
        let style = match sentence.basis {
            Basis::Tested => Paint::GOOD,
            Basis::Untested => Paint::WARN,
            _ => Paint::DIM,
        };
        let mark = format!("  {}", paint(style, &format!("{:14}", sentence.mark())));
        paragraph(&mut page, &mark, 16, &sentence.text);
    }
    page
}

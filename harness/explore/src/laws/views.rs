//! Checks the rendered views of a story against its lines: the same order, and no refuted step.

use harness_scenario::{Outcome, Scenario};

use crate::counterfactual::Explanation;
use crate::line::Line;

/// The name of the whole page that `run` prints.
pub const SCREEN: &str = "the summary screen";
/// The same with `--verbose`.
pub const VERBOSE: &str = "the verbose page";
/// The name of the whole post-mortem.
pub const MARKDOWN: &str = "the Markdown post-mortem";
/// The name of the whole HTML page.
pub const HTML: &str = "the HTML report";

/// A part of a view that is read in order, such as a timeline or one sentence.
pub struct Passage {
    /// The name of the view.
    pub view: &'static str,
    /// Its text, with single spaces between words.
    pub text: String,
}

/// Renders every view of a run, with its explanation if there is one.
pub type Render = fn(&Scenario, &Outcome, Option<&Explanation>) -> Vec<Passage>;

impl Passage {
    /// Whether it is a whole page, which tells the story in several orders.
    pub(super) fn is_page(&self) -> bool {
        [SCREEN, VERBOSE, MARKDOWN, HTML].contains(&self.view)
    }

    /// `refuted` has the texts of the refuted steps. A text that several lines share is not checked.
    pub(super) fn check(&self, lines: &[Line], refuted: &[String]) -> Result<(), String> {
        let Passage { view, text } = self;
        let lines_with = |part: &str| lines.iter().filter(|it| it.text.contains(part)).count();
        if let Some(step) = refuted.iter().find(|it| lines_with(it) == 0 && text.contains(*it)) {
            return Err(format!("{view} has a refuted step: {step}"));
        }
        let unique = lines.iter().filter(|it| lines_with(&it.text) == 1);
        if !unique.filter_map(|it| text.find(&it.text)).is_sorted() {
            return Err(format!("{view} is not in the story's order: {text}"));
        }
        Ok(())
    }
}

#[test]
fn passage_fails_with_another_order_or_a_refuted_step() {
    use crate::story::{Basis, LineKind};
    let lines = ["ops drains a", "web is down"]
        .map(|it| Line::new(LineKind::State, None, 0, it.to_owned(), Basis::Observed));
    for (text, is_true) in [
        ("ops drains a → web is down", true),
        ("web is down", true),
        ("web is down; then ops drains a", false),
        ("ops scales mail → web is down", false),
    ] {
        let passage = Passage { view: "the screen", text: text.to_owned() };
        assert_eq!(
            passage.check(&lines, &["ops scales mail".to_owned()]).is_ok(),
            is_true,
            "{text}"
        );
    }
}

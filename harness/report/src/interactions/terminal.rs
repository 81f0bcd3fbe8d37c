//! Renders the top pairs and the list of candidates for a terminal.

use harness_explore::interactions::{Interactions, Selection};

use super::wording;
use crate::terminal::text::{command, paint, paragraph};
use crate::terminal::{Paint, Table};

/// Renders the top pairs with their mechanisms, and what the search left out.
pub fn terminal(found: &Interactions) -> String {
    let mut page = paint(Paint::HEAD, &wording::headline(found)) + "\n";
    paragraph(&mut page, "", 0, &wording::method(found));
    for (finding, rank) in found.findings.iter().zip(1..) {
        page += &format!("\n{rank:<2} {}\n", paint(Paint::BAD, &wording::pair(&finding.cell)));
        for line in wording::details(found, finding) {
            paragraph(&mut page, "   ", 5, &line);
        }
        command(&mut page, 3, &finding.replay);
    }
    page.push('\n');
    for (label, text) in wording::gaps(found) {
        paragraph(&mut page, &paint(Paint::DIM, &format!("{label:14}")), 14, &text);
    }
    page
}

/// Renders the candidates with their steps.
pub fn candidates(selection: &Selection) -> String {
    let mut table = Table::new(&["candidate", "steps"]);
    selection.candidates.iter().for_each(|it| table.row([it.name(), it.describe()]));
    let mut page = table.text();
    if !selection.over_limit.is_empty() {
        let text = format!("Beyond --targets: {}", wording::list(selection.over_limit.clone()));
        paragraph(&mut page, "\n", 0, &text);
    }
    page
}

#[test]
fn page_has_the_findings_and_what_was_left_out() {
    use harness_explore::fixtures::interactions::{loss, search};

    let page = terminal(&search(loss, |it| it.budget = Some(22)).expect("a result"));
    let page = anstream::adapter::strip_str(&page).to_string();
    for line in [
        "ordinary-day: 1 interaction confirmed",
        "1  scale-down:feed, then surge:app-feed",
        "   repeats with 3 of 3 fresh seeds; the excess in reverse order is 0 s",
        "unconfirmed   1 pair: rollout:feed then surge:app-feed (0 of 3 fresh seeds)",
        "not paired    1 candidate caused an outage or a violation alone: mesh-restart",
        "not tried     8 pairs beyond --budget; every pair of kinds was tried with some targets",
    ] {
        assert!(page.lines().any(|it| it == line), "{line}\n{page}");
    }
}

//! The one-screen summaries that `run`, `replay` and `explain` print by default.
//!
//! Each has a headline, the success curve ([`curve`]), one story line per link ([`links`]), and the
//! next command. It omits detail, but never a warning. Scripts read the severity, `digest` and
//! `replay` lines, so these come from the same code as on the long pages.

mod curve;
mod explanation;
mod links;
#[cfg(test)]
mod tests;

pub use explanation::explanation_screen;

use std::fmt::Write as _;

use super::text::{Paint, paint, paragraph, wrap};
use super::verdict::{self, listed};
use super::{WIDTH, header, real_programs};
use crate::headline::{self, Headline};
use crate::{figures, storyline};
use curve::Curve;
use harness_explore::runs::RunSummary;
use harness_explore::story::{Line, LineKind, summarize};
use harness_scenario::internal::lists::distinct;
use harness_scenario::outcome::{Severity, command};
use harness_scenario::{Outcome, Scenario, escape};

/// The number of downtimes, and of violations per checker. The rest are only counted.
const REPEATS_MAX: usize = 3;

/// Renders the summary of a run.
pub fn run_screen(scenario: &Scenario, outcome: &Outcome) -> String {
    let mut page = replay_screen(scenario, outcome);
    verdict::digest(&mut page, outcome);
    verdict::replay(&mut page, scenario, outcome);
    page
}

/// Renders the summary of a run without its digest and replay command, which the user has just typed.
pub fn replay_screen(scenario: &Scenario, outcome: &Outcome) -> String {
    let run = summarize(scenario, outcome);
    let lines = storyline::lines(scenario, &run, None);
    let has_states = lines.iter().any(|it| it.kind == LineKind::State);
    let title = wrap(&format!("{} · seed {}", scenario.title, outcome.seed), WIDTH).join("\n");
    let mut page = paint(Paint::DIM, &title) + "\n" + &overview(scenario, &run, &lines);
    page += &real_programs::log_tails(scenario, outcome);

    let first = headline::reasons(outcome).into_iter();
    let count = if Headline::of(outcome) == Headline::Inconclusive { usize::MAX } else { 1 };
    verdict::lead(&mut page, outcome, distinct(first.take(count).chain(outcome.caveats(scenario))));
    if !has_states && outcome.severity != Severity::Ok {
        listed(&mut page, "failures", Paint::BAD, &figures::failures(scenario, outcome, 2));
    }
    verdict::downtimes(&mut page, scenario, outcome, REPEATS_MAX);
    lost_quota(&mut page, scenario, outcome);
    verdict::findings(&mut page, scenario, outcome, REPEATS_MAX);
    for (label, style, text) in header::inputs(scenario, outcome) {
        listed(&mut page, label, style, &[text]);
    }
    let next = escape::terminal(&next_command(scenario, outcome));
    let _ = writeln!(page, "  {}{next}", paint(Paint::HEAD, &format!("{:12}", "next")));
    listed(
        &mut page,
        "more",
        Paint::DIM,
        &["--verbose prints the timeline and metrics".to_owned()],
    );
    page
}

/// Renders the headline, the curve and the story, followed by an empty line.
fn overview(scenario: &Scenario, run: &RunSummary, lines: &[Line]) -> String {
    let (mut page, headline) = (String::new(), Headline::of_summary(run));
    let title = headline.title().to_uppercase() + "  ";
    let mut first = paint(verdict::headline_style(headline), &title);
    for loss in headline::losses(scenario, run) {
        paragraph(&mut page, &first, title.len(), &loss);
        first = " ".repeat(title.len());
    }
    let curve = Curve::of(scenario, run);
    let mut rows = storyline::rows(scenario, run, lines, 1, |at| curve.column_at(at));
    // The `violations` lines have the full text, so only a violation with a link is repeated.
    let mut next_depths = Vec::from_iter(rows.iter().skip(1).map(|it| it.line.depth)).into_iter();
    rows.retain(|it| {
        next_depths.next().unwrap_or(0) + it.line.depth > 0 || it.line.kind != LineKind::Violation
    });
    page += &curve.render(&scenario.calendar, &rows);
    page + &links::render(&rows) + "\n"
}

fn lost_quota(page: &mut String, scenario: &Scenario, outcome: &Outcome) {
    let pools =
        distinct(outcome.stuck_pools().map(|it| format!("{} on {}", it.resource, it.apiserver)));
    if !pools.is_empty() {
        let why = match scenario.directed_race(&outcome.settings) {
            Some(_) => "`race=directed` forces the race",
            None => "the real race is far rarer",
        };
        listed(page, "lost quota", Paint::WARN, &[format!("{} ({why})", pools.join(", "))]);
    }
}

/// Suggests `explain` if it has something to test and accepts the run, and otherwise the report.
fn next_command(scenario: &Scenario, outcome: &Outcome) -> String {
    let has_failed = outcome.severity != Severity::Ok || !outcome.violations.is_empty();
    let can_vary = scenario.acts.iter().any(|act| !act.steps.is_empty())
        || scenario.factors.iter().any(|factor| factor.levels.len() > 1);
    let mut recipe = outcome.settings.recipe(scenario).into_iter().flatten();
    if has_failed && can_vary && recipe.all(|change| change.is_luck()) {
        return outcome.explain_command(scenario);
    }
    let report = command("report", scenario, &outcome.settings, outcome.seed);
    let until = outcome.until.as_deref().map(|act| format!(" --until {}", escape::shell(act)));
    format!("{report}{} --open", until.unwrap_or_default())
}

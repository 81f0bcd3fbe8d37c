//! The one-screen summaries that `run`, `replay` and `explain` print by default.
//!
//! Each has a headline, the success curve ([`curve`]), the timeline ([`links`]), and the
//! next command. It omits detail, but never a warning. Scripts read the severity, `digest` and
//! `replay` lines, so these come from the same code as on the long pages.

mod curve;
mod explanation;
mod links;
#[cfg(test)]
mod tests;

pub use explanation::explanation_screen;

use std::fmt::Write as _;

use super::text::{Paint, counted, paint, paragraph, wrap};
use super::verdict::{self, listed};
use super::{header, real_programs, width};
use crate::headline::{self, Headline};
use crate::story_rows::{self, Item, Timeline};
use crate::{figures, storyline};
use curve::Curve;
use harness_explore::runs::{RunSummary, conditioned_seeds};
use harness_explore::story::{Line, LineKind, summarize};
use harness_scenario::lists::distinct;
use harness_scenario::outcome::{Period, Severity, command};
use harness_scenario::{BUILT_IN, Outcome, Scenario, escape};

/// The number of downtimes, and of violations per checker. The rest are only counted.
const REPEATS_MAX: usize = 3;
/// The widest column for the titles of causes.
const TITLE_MAX: usize = 24;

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
    let mut title = wrap(&scenario.title, width()).join("\n");
    let seed = format!(" · seed {}", outcome.seed);
    let used = title.lines().next_back().unwrap_or_default().chars().count();
    title += &if used + seed.len() > width() { format!("\nseed {}", outcome.seed) } else { seed };
    let mut page = paint(Paint::DIM, &title) + "\n";
    page += &top_lines(scenario, &run, &headline::summary(scenario, &run));
    page += &overview(scenario, &run, &lines, headline::periods(&run));
    page += &real_programs::log_tails(scenario, outcome);

    let first = headline::reasons(outcome).into_iter();
    let count = if Headline::of(outcome) == Headline::Inconclusive { usize::MAX } else { 1 };
    verdict::lead(&mut page, outcome, distinct(first.take(count).chain(outcome.caveats(scenario))));
    if !has_states && outcome.severity != Severity::Ok {
        listed(&mut page, "failures", Paint::BAD, &figures::failures(scenario, outcome, 2));
    }
    verdict::downtimes(&mut page, scenario, outcome, REPEATS_MAX);
    missed_rare_event(&mut page, scenario, outcome, &run);
    verdict::findings(&mut page, scenario, outcome, REPEATS_MAX);
    listed(&mut page, "inputs", Paint::WARN, &[inputs(scenario, outcome).join("; ")]);
    for (label, style, text) in header::inputs(scenario, outcome) {
        listed(&mut page, label, style, &[text]);
    }
    let next = escape::terminal(&next_command(scenario, outcome));
    let _ = writeln!(page, "  {}{next}", paint(Paint::HEAD, &format!("{:12}", "next")));
    let more = match outcome.assumptions.len() {
        0 => "--verbose prints the timeline and metrics".to_owned(),
        count => format!(
            "--verbose prints the timeline, metrics and {}",
            counted(count, "assumed setting")
        ),
    };
    listed(&mut page, "more", Paint::DIM, &[more]);
    page
}

/// Renders the headline with these lines, and the causes that the author names.
pub(super) fn top_lines(scenario: &Scenario, run: &RunSummary, lines: &[String]) -> String {
    let title = headline::title(run).to_uppercase() + "  ";
    let mut page = String::new();
    let mut first = paint(verdict::headline_style(Headline::of_summary(run)), &title);
    for line in lines {
        paragraph(&mut page, &first, title.len(), line);
        first = " ".repeat(title.len());
    }
    let causes = headline::causes(scenario, run);
    let Some(widest) = causes.iter().map(|cause| cause.title.chars().count()).max() else {
        return page;
    };
    let label = "ROOT CAUSES ";
    paragraph(&mut page, &paint(Paint::HEAD, label), label.len(), headline::CAUSES_NOTE);
    for cause in causes {
        if widest > TITLE_MAX {
            let _ = writeln!(page, "  {}", paint(Paint::WARN, &escape::terminal(&cause.title)));
            paragraph(&mut page, "    ", 4, &cause.text);
        } else {
            let title = format!("  {:widest$}  ", escape::terminal(&cause.title));
            paragraph(&mut page, &paint(Paint::WARN, &title), widest + 4, &cause.text);
        }
    }
    page
}

/// Renders the curve, the legend and the timeline, followed by an empty line.
pub(crate) fn overview(
    scenario: &Scenario,
    run: &RunSummary,
    lines: &[Line],
    periods: &[Period],
) -> String {
    let Timeline { legend, mut items } = story_rows::timeline(scenario, run, lines, periods);
    // The `violations` lines have the full text.
    items.retain(|it| !matches!(it, Item::Row(row) if row.line.kind == LineKind::Violation));
    let mut page = Curve::of(scenario, run).render(scenario, run, periods);
    for line in wrap(&legend, width() - 2) {
        let _ = writeln!(page, "  {}", paint(Paint::DIM, &line));
    }
    page + &links::render(items) + "\n"
}

/// Lists what the scenario sets, and a reader could take for a result.
fn inputs(scenario: &Scenario, outcome: &Outcome) -> Vec<String> {
    let mut all = Vec::new();
    if !scenario.references.is_empty() || !scenario.phases.is_empty() {
        all.push("step times".to_owned());
        let sizes =
            scenario.numbers.iter().filter(|it| ["services", "workers"].contains(&&*it.name));
        all.extend(sizes.map(|it| format!("{} {}", outcome.settings.number(&it.name), it.name)));
    }
    if outcome.stuck_pools().next().is_some() {
        all.push(match scenario.directed_race(&outcome.settings) {
            Some(_) => "`race=directed` forces the gRPC race".to_owned(),
            None => "a gRPC race made far likelier than in production".to_owned(),
        });
    }
    all
}

/// Says that the rare event did not occur, and how to direct it.
fn missed_rare_event(page: &mut String, scenario: &Scenario, outcome: &Outcome, run: &RunSummary) {
    let Some(event) = &scenario.rare_event else { return };
    let act = run.acts.iter().position(|it| it.name == event.act);
    let is_whole = outcome.until.as_ref().is_none_or(|it| *it == event.act);
    let has_ended = act.is_some_and(|n| is_whole || n + 1 < run.acts.len());
    if conditioned_seeds::occurred(event, run) || !has_ended {
        return;
    }
    let is_directed = scenario.directed_race(&outcome.settings).is_some();
    let when = if is_directed {
        "even though it was directed"
    } else {
        "with this seed and these settings"
    };
    listed(page, "rare event", Paint::WARN, &[format!("the race did not occur {when}")]);
    let mut directed = outcome.settings.clone();
    if !is_directed && directed.set(scenario, "race=directed").is_ok() {
        let command = escape::terminal(&command("run", scenario, &directed, outcome.seed));
        let _ = writeln!(page, "  {:12}{command}", "direct it");
    }
}

/// Returns the arguments that explain the `-short` version of an unchanged built-in scenario.
fn shorter_explanation(scenario: &Scenario, outcome: &Outcome) -> Option<String> {
    let short = format!("{}-short", scenario.found_by);
    let applies = outcome.severity != Severity::Ok
        && outcome.settings.non_defaults(scenario).next().is_none()
        && BUILT_IN.iter().any(|(name, _)| *name == short);
    applies.then(|| format!("explain {short} --seed {}", outcome.seed))
}

/// Suggests `explain` if it has something to test and accepts the run, and otherwise the report.
fn next_command(scenario: &Scenario, outcome: &Outcome) -> String {
    if let Some(arguments) = shorter_explanation(scenario, outcome) {
        return format!("anatomy {arguments}  # this incident, shortened");
    }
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

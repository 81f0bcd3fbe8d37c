//! Renders runs and analyses as pages of text.
//!
//! Pages contain ANSI styles, which [`anstream`] removes if the output is not a terminal. Lines
//! have at most [`WIDTH`] columns, except for long words and commands.

mod apiservers;
mod comparison;
mod cutsets;
pub(crate) mod evidence;
mod explanation;
mod fidelity;
mod fuzz;
mod header;
mod inconclusive;
mod odds;
pub(crate) mod phases;
mod real_programs;
mod recovery_map;
mod screen;
pub(crate) mod sealing;
mod sparkline;
mod story;
mod sweep;
mod table;
pub(crate) mod text;
mod timeline;
mod verdict;

#[cfg(test)]
mod tests;

pub use comparison::comparison;
pub use cutsets::cut_sets;
pub use explanation::explained;
pub use fidelity::fidelity_table;
pub use fuzz::{fuzz_results, lasting_results};
pub use inconclusive::inconclusive_runs;
pub use odds::odds;
pub use recovery_map::recovery_maps;
pub(crate) use screen::overview;
pub use screen::{explanation_screen, replay_screen, run_screen};
pub use sealing::sealing;
pub use sweep::summary;
pub use table::Table;
pub use text::counted;
pub use text::speedup;
pub use text::{Paint, duration, p_value, thousands, wrap};
pub(crate) use verdict::SPED_UP;
pub use verdict::{causal_chain, severity_style};

use crate::{figures, headline};
use harness_explore::story::{story as tell, summarize};
use harness_scenario::{Outcome, Scenario};

/// The width of a page in columns.
pub const WIDTH: usize = 100;
/// Tables and curves need this many columns.
const WIDTH_MIN: usize = 60;

thread_local! {
    static COLUMNS: std::cell::Cell<usize> = const { std::cell::Cell::new(WIDTH) };
}

/// Fits the pages that this thread renders to a narrower terminal.
pub fn set_width(columns: usize) {
    COLUMNS.set(columns.clamp(WIDTH_MIN, WIDTH));
}

/// Returns the number of columns at which lines wrap.
pub fn width() -> usize {
    COLUMNS.get()
}

/// Renders a run. Similar entries of its timeline are folded into one.
pub fn render_run(scenario: &Scenario, outcome: &Outcome) -> String {
    render(scenario, outcome, true)
}

/// As [`render_run`], with every entry of the timeline.
pub fn render_run_in_full(scenario: &Scenario, outcome: &Outcome) -> String {
    render(scenario, outcome, false)
}

/// Renders the figures of the services; empty without any.
fn services(outcome: &Outcome) -> String {
    let (mut page, mut table) = (String::new(), Table::new(&figures::SERVICE_HEADS));
    figures::services(outcome).into_iter().for_each(|row| table.row(row));
    if !table.is_empty() {
        text::heading(&mut page, "Services: latency, and per-pod queue and memory");
        page += &table.text();
    }
    page
}

fn render(scenario: &Scenario, outcome: &Outcome, folds: bool) -> String {
    let run = summarize(scenario, outcome);
    let parts = [
        header::header(scenario, outcome),
        screen::top_lines(scenario, &run, &headline::outages(scenario, &run)),
        story::story(&tell(scenario, &run, None)),
        timeline::timeline(scenario, outcome, folds),
        phases::phases(scenario, outcome),
        sparkline::sparklines(scenario, outcome),
        services(outcome),
        apiservers::overloads(&scenario.calendar, outcome.states.as_deref().unwrap_or_default()),
        verdict::verdict(scenario, outcome),
    ];
    let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    parts.join("\n")
}

/// Returns the name of a factor, with a star if it is an assumption.
fn mark_assumption(scenario: &Scenario, factor: &str) -> String {
    let known = scenario.factors.iter().find(|known| known.name == factor);
    let star = if known.is_some_and(|known| known.assumption) { " *" } else { "" };
    format!("{factor}{star}")
}

/// Adds the legend for the stars of [`mark_assumption`].
fn assumption_legend(page: &mut String, scenario: &Scenario) {
    if scenario.factors.iter().any(|factor| factor.assumption) {
        let dim = Paint::DIM;
        *page += &format!("  {dim}* assumed by the scenario's author{dim:#}\n");
    }
}

/// Lists the runs that constraints exclude from an analysis.
fn skipped(page: &mut String, skipped: &[String]) {
    if skipped.is_empty() {
        return;
    }
    text::heading(page, "Excluded by constraints");
    for one in skipped {
        text::paragraph(page, "  ", 2, one);
    }
    page.push('\n');
}

/// Renders only the verdict on a run.
pub fn render_verdict(scenario: &Scenario, outcome: &Outcome) -> String {
    verdict::verdict(scenario, outcome)
}

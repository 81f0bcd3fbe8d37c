//! The story as each view tells it, for `verify --random`.

use anstream::adapter::strip_str;
use harness_explore::counterfactual::Explanation;
use harness_explore::laws::views::{HTML, MARKDOWN, Passage, SCREEN, VERBOSE};
use harness_explore::story::{Basis, step_line, story, summarize};
use harness_scenario::{Outcome, Scenario};

use super::{Analyses, Report, cause_links, opening, timeline_arrows};
use crate::{headline, storyline, terminal};

/// Renders the story for the screen, `--verbose`, and the three places in the HTML report. The
/// last four passages are whole pages.
pub fn passages(
    scenario: &Scenario,
    outcome: &Outcome,
    found: Option<&Explanation>,
) -> Vec<Passage> {
    let analyses = &Analyses { explanation: found.cloned(), ..Analyses::default() };
    let report = &Report { scenario, outcome, events: &[], analyses, build: "" };
    let run = &summarize(scenario, outcome);
    let screen = terminal::overview(
        scenario,
        run,
        &storyline::lines(scenario, run, found),
        headline::periods(run),
    );
    let rows =
        String::from_iter(opening::opening(report).links.into_iter().map(|it| it.text + "\n"));
    let mut all = vec![passage("the screen", &screen), passage("the report's summary", &rows)];
    let sentences = found.map_or_else(|| story(scenario, run, None), |it| it.story.clone());
    all.extend(sentences.iter().map(|it| passage("the verbose story", &it.text)));
    all.extend(
        cause_links::graph(report).0.iter().map(|it| passage("the report's graph", &it.text)),
    );
    for arrow in timeline_arrows::causal_links(report).iter().filter(|it| !it.is_evidence) {
        let steps = [arrow.from, arrow.to].into_iter().filter_map(|n| outcome.timeline[n].step);
        let lines = steps.filter_map(|n| step_line(scenario, run, n, Basis::Observed));
        all.extend(lines.map(|it| passage("an arrow on the report's timeline", &it.text)));
    }
    all.extend(pages(report));
    all
}

/// Renders the whole of each view, without the data that the HTML embeds.
fn pages(report: &Report) -> [Passage; 4] {
    let Report { scenario, outcome, .. } = report;
    let html = report.html(None, &[]);
    let pages = [
        (SCREEN, terminal::run_screen(scenario, outcome)),
        (VERBOSE, terminal::render_run(scenario, outcome)),
        (MARKDOWN, report.markdown(&[])),
        (HTML, html.split("<script").next().unwrap_or_default().to_owned()),
    ];
    pages.map(|(view, text)| passage(view, &strip_str(&text).to_string()))
}

fn passage(view: &'static str, text: &str) -> Passage {
    Passage { view, text: Vec::from_iter(text.split_whitespace()).join(" ") }
}

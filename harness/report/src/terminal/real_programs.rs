//! Renders what a run has recorded about its real programs.

use std::fmt::Write as _;

use super::text::heading;
use harness_scenario::{Outcome, Scenario, escape};

/// The length in characters at which a line of a program is cut. `--json` has the whole line.
const LINE_MAX: usize = 200;

/// Renders the output of the programs that have crashed or failed.
pub(super) fn logs(scenario: &Scenario, outcome: &Outcome) -> String {
    render(scenario, outcome, usize::MAX, usize::MAX)
}

/// Renders only the last lines of the first two logs.
pub(super) fn log_tails(scenario: &Scenario, outcome: &Outcome) -> String {
    render(scenario, outcome, 2, 4)
}

fn render(scenario: &Scenario, outcome: &Outcome, logs_max: usize, lines_max: usize) -> String {
    let mut page = String::new();
    let logs = outcome.real_programs.iter().flat_map(|it| &it.logs);
    for log in logs.filter(|log| !log.lines.is_empty()).take(logs_max) {
        let skipped = log.lines.len().saturating_sub(lines_max);
        let title = if skipped > 0 { "Last output" } else { "Output" };
        heading(&mut page, &format!("{title} of {}", escape::terminal(&log.of)));
        for (at, line) in &log.lines[skipped..] {
            let time = scenario.calendar.precise_time(*at);
            let shown: String = line.replace('\t', "    ").chars().take(LINE_MAX).collect();
            let _ = writeln!(page, "  {time}  {}", escape::terminal(&shown));
        }
        page.push('\n');
    }
    page
}

//! Lists the runs that an analysis could not use as evidence.

use super::text::{command, counted, heading, paragraph};
use harness_explore::runs::InconclusiveRun;
use harness_scenario::lists::group_by;

/// The number of runs that are shown.
const SHOWN_MAX: usize = 3;

/// Renders a section to append to a page; empty without any runs.
pub fn inconclusive_runs(runs: &[InconclusiveRun]) -> String {
    if runs.is_empty() {
        return String::new();
    }
    let mut page = "\n".to_owned();
    let count = counted(runs.len(), "inconclusive run");
    heading(&mut page, &format!("{count}, counted as neither pass nor failure"));
    for same in group_by(runs.iter().take(SHOWN_MAX), |one, other| one.reasons == other.reasons) {
        paragraph(&mut page, "  ", 2, &same[0].reasons.join("; "));
        same.iter().for_each(|run| command(&mut page, 4, &run.replay));
    }
    if runs.len() > SHOWN_MAX {
        page += &format!("  and {} more; --json lists all\n", runs.len() - SHOWN_MAX);
    }
    page
}

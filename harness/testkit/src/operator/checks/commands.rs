//! Checks that the program executes its commands in pods after faults too.
//!
//! The effect of `pods/exec` is in no object, so the end state cannot show that a command was lost. A command counts
//! only if the program also executes it with another seed and after a late start: the others depend on random values,
//! or on a step that the program may never see.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::check::Check;
use super::evidence::{Baseline, Purpose, TimedOut, Timing};
use crate::search::{Basis, Entry, Violation};
use crate::text::abridge;

pub(crate) const NAME: &str = "commands";
pub(super) const RULE: &str =
    "With `--image`, the operator runs every pod exec command that it runs in the baseline.";

const SUBRESOURCE: &str = "/exec";
/// The number of characters of a command that a report shows.
const LENGTH_MAX: usize = 120;

/// Commands, each with the first pod that has executed it.
type Executed = BTreeMap<String, String>;

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Commands {
    /// The commands that every run has to execute.
    expected: Executed,
}

impl Check for Commands {
    fn learn(&mut self, baseline: &Baseline<'_>) {
        if !baseline.case.hosting.is_deployed() || !baseline.case.has(NAME) {
            return;
        }
        self.expected = collect(&baseline.runs[0].result.history);
        // A slow operator can lose a command because of the very bug that this check looks for.
        for run in baseline.runs.iter().filter(|it| it.purpose != Purpose::Variation(Timing::Slow))
        {
            let own = collect(&run.result.history);
            self.expected.retain(|command, _| own.contains_key(command));
        }
    }

    fn is_pending(&self, history: &[Entry]) -> bool {
        find_lost(&self.expected, history).is_some()
    }

    fn at_timeout(&self, run: &TimedOut<'_>) -> Option<Violation> {
        if run.is_strict { find_lost(&self.expected, run.history) } else { None }
    }
}

impl Commands {
    /// Makes the first execution of each expected command a write, so that a report aligns it with the other run.
    pub fn annotate(&self, history: &mut [Entry]) {
        let mut open = self.expected.clone();
        for entry in history {
            if let Some((command, _)) = started(entry).and_then(|it| open.remove_entry(&it.0)) {
                entry.changes = Some([("command".to_owned(), Some(command))].into());
            }
        }
    }
}

/// Returns the command that a request has started, and its pod. A word with a digit can be an address, a time or the
/// name of another pod, and is `*`.
fn started(entry: &Entry) -> Option<(String, &str)> {
    let pod = entry.moment.object.strip_suffix(SUBRESOURCE)?;
    let api = entry.api().filter(|_| entry.request().is_some_and(|it| it.status == Some(101)))?;
    let query = form_urlencoded::parse(api.uri.split_once('?')?.1.as_bytes());
    let arguments = Vec::from_iter(query.filter(|(key, _)| key == "command").map(|it| it.1));
    let words = arguments.iter().flat_map(|it| it.split_whitespace());
    let words = words.map(|it| if it.contains(|c: char| c.is_ascii_digit()) { "*" } else { it });
    Some((Vec::from_iter(words).join(" "), pod))
}

/// Returns the commands of a run.
fn collect(history: &[Entry]) -> Executed {
    let all = history.iter().rev().filter_map(started);
    all.map(|(command, pod)| (command, pod.to_owned())).collect()
}

/// Finds the expected commands that a run lacks.
fn find_lost(expected: &Executed, history: &[Entry]) -> Option<Violation> {
    expected.first_key_value()?;
    let actual = collect(history);
    let lost = Vec::from_iter(expected.iter().filter(|it| !actual.contains_key(it.0)));
    let line = |command: &str| format!("`{}` is never executed", abridge(command, LENGTH_MAX));
    let title = "the operator skips a pod exec command that it runs in the baseline";
    let details = lost.iter().map(|(command, pod)| format!("{pod}: {}", line(command)));
    let violation = Violation {
        symptoms: lost.iter().map(|(command, _)| line(command)).collect(),
        subjects: lost.iter().map(|(_, pod)| format!("{pod}{SUBRESOURCE}")).collect(),
        basis: Basis::Value,
        ..Violation::new(NAME, title, details.collect())
    };
    (!lost.is_empty()).then(|| violation.skippable(true))
}

//! The reasons for which a search can say nothing about a test.

use super::Task;
use crate::model::outcome::inconclusive;
use crate::model::suite_tally::remedies;
use crate::model::wording::Phrase;
use crate::search::driver::summary::Search;

pub(super) enum Problem<'a> {
    NothingInjected(&'a Search),
    NoRivals,
    OutOfTime,
    Stuck,
    /// With the reason why its warm runs cannot be trusted.
    Discarded(&'a str),
    /// The run of a pin has this excuse.
    Excused(&'a str),
    /// The suite cannot fail.
    Blind,
    Breakdown(std::io::Error),
}

impl Task {
    pub(super) fn explain(&self, problem: Problem<'_>) -> String {
        let [limit, choose_faults, check] =
            [Phrase::RealTimeLimit, Phrase::ChooseFaults, Phrase::Check]
                .map(|it| self.wording.say(it));
        match problem {
            Problem::NothingInjected(summary) => format!(
                "the search injected no fault that had an effect. {choose_faults}, and allow at least 2 runs{}",
                summary.describe_gaps(self.wording)
            ),
            Problem::NoRivals => inconclusive(
                "no thread could be stalled, because none has passed a point while its program had another thread or process",
            ),
            Problem::OutOfTime => inconclusive(&format!(
                "the search was stopped early by {limit}, before a fault had an effect; raise it"
            )),
            Problem::Stuck => inconclusive(
                "a run got stuck after a fault had stopped a `spawn_blocking` job, which keeps its locks. \
                 Run its host with `Program::function`",
            ),
            Problem::Discarded(reason) => inconclusive(&format!(
                "the search has discarded its runs, because {reason}, and {limit} has left no time to repeat them; set ANATOMY_WARM=off"
            )),
            Problem::Excused(excuse) => inconclusive(&format!(
                "this run has judged nothing, because its failure is excused: {excuse}\n{}",
                remedies(self.wording)
            )),
            Problem::Blind => inconclusive(&format!(
                "the suite cannot fail: it also passes if every HTTP request gets the status 500. Make it exit with \
                 an error, as `set -e` and `curl -f` do in a script, or add a {check}"
            )),
            Problem::Breakdown(error) => format!(
                "cannot execute the runs: {error}. If {} is full, make room there, or set TMPDIR",
                std::env::temp_dir().display()
            ),
        }
    }
}

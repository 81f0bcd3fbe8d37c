//! The part of a search that is outside a run: it plans schedules, executes them and reports.
//!
//! | module | content |
//! |---|---|
//! | `plan` | turns recorded points into schedules, most promising first |
//! | `stages`, `shrink` | the search itself, and the schedule that it reports |
//! | `shares`, `budget` | the runs of each stage; those that are left, and those of one shard |
//! | `summary`, `progress`, `replay` | what it prints |
//! | `trial`, `isolation` | execute runs, each in its own process where possible |
//! | `pool`, `process` | those processes, and which of them start from a snapshot |

mod budget;
pub(crate) mod isolation;
mod plan;
mod pool;
mod process;
mod progress;
pub(crate) mod replay;
mod shares;
mod shrink;
mod stages;
pub(crate) mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod trial;

use harness_sim::chance;

use self::isolation::Subject;
use self::replay::Replay;
use self::stages::{Outcome, Task};
use self::summary::Search;
use crate::model::config::Config;
use crate::model::outcome::Failure;
use crate::model::schedule::Schedule;
use crate::runner::settings::{first_seed, shard, test_name, warm_starts};
use crate::runner::terminal::{print_uncaptured, print_unmet, print_warnings};
use crate::search::shared::durations::Durations;

#[track_caller]
pub(crate) fn search(
    config: &Config,
    subject: &Subject<'_>,
    replay: &Replay,
) -> Result<Search, Failure> {
    let seed = Some(first_seed(config)).filter(|seed| *seed != config.seed);
    let task = Task {
        pinned: replay
            .requested()
            .or(config.schedule.clone().map(|pinned| Schedule { seed, ..pinned })),
        baseline: Schedule { seed, ..Schedule::default() },
        seed: first_seed(config),
        budget: config.budget,
        shard: shard(),
        warm_starts: warm_starts(),
        durations: Durations::of(config),
        keeps_going: config.keeps_going,
        real_time_limit: config.real_time_limit,
    };
    let Outcome { summary, findings, warnings, output, .. } =
        chance::ignore(|| isolation::search(&task, subject));
    print_warnings(&warnings);
    eprint!("{output}");
    let mut failures =
        findings.into_iter().map(|finding| finding.into_failure(config.seed, replay));
    let Some(mut failure) = failures.next() else {
        if task.pinned.is_none() {
            let name = test_name().unwrap_or("search".to_owned());
            print_uncaptured(&format!("{name}: {summary}"));
        } else {
            print_unmet(&summary.tally);
        }
        return Ok(summary);
    };
    failure.others = failures.collect();
    if config.keeps_going && summary.singles.tried + summary.inputs > 0 {
        let count = failure.others.len() + 1;
        let last = failure.others.last_mut().map_or(&mut failure.details, |last| &mut last.details);
        *last += &format!(
            "\n\ndistinct failures in {} runs: {count}{}",
            summary.runs,
            summary.describe_coverage()
        );
    }
    Err(failure)
}

//! The part of a search that is outside a run: it plans schedules, executes them and reports.
//!
//! | module | content |
//! |---|---|
//! | `plan` | turns recorded points into schedules, most promising first |
//! | `stages`, `shrink` | the search itself, and the schedule that it reports |
//! | `shares`, `part` | the runs of each stage, and those of one shard |
//! | `summary`, `coverage`, `finding`, `progress`, `replay` | what it prints |
//! | `trial`, `isolation` | execute runs, each in its own process where possible |
//! | `controls` | the runs that confirm or excuse the failure of a suite |
//! | `study` | sweeps and cut sets over the levels of factors |
//! | `command` | the same search for `anatomy search` |
//! | `pool`, `process` | those processes, and which of them start from a snapshot |

#[cfg(feature = "images")]
pub(crate) mod command;
mod controls;
mod coverage;
mod finding;
pub(crate) mod isolation;
mod part;
mod plan;
mod pool;
mod process;
mod progress;
pub(crate) mod replay;
mod shares;
mod shrink;
mod stages;
pub(crate) mod study;
pub(crate) mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod trial;

use harness_sim::chance;

use self::isolation::Subject;
use self::replay::{Replay, pin_line};
pub(crate) use self::stages::Job;
use self::stages::{Outcome, Task};
use self::summary::Search;
use crate::model::config::Config;
use crate::model::outcome::Failure;
use crate::runner::settings::{first_seed, shard, test_name};
use crate::runner::terminal::{print_uncaptured, print_unmet, print_warnings};

#[track_caller]
pub(crate) fn search(
    config: &Config,
    subject: &Subject<'_>,
    replay: &Replay,
    job: Job,
) -> Result<Search, Failure> {
    let mut task = Task { job, shard: shard(), ..Task::new(config, first_seed(config)) };
    task.pinned = replay.requested().or(task.pinned);
    let Outcome { summary, findings, warnings, output, .. } =
        chance::ignore(|| isolation::search(&task, subject));
    print_warnings(&warnings);
    eprint!("{output}");
    let mut failures = findings.into_iter().map(|finding| {
        let (pin, command) = (pin_line(&finding.schedule), replay.command(&finding.schedule));
        finding.into_failure(config, &pin, &command)
    });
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
            summary.describe_coverage(config.wording)
        );
    }
    Err(failure)
}

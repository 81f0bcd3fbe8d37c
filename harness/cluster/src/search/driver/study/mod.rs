//! The jobs of a [`Study`](crate::Study). A *cell* is one combination of levels.
//!
//! * `table` runs each cell with each seed.
//! * `finder` searches each cell, and tests what each failure needs. `cut_sets` folds those into the result.

mod cut_sets;
mod finder;
mod table;

pub use cut_sets::{Control, CutSet, CutSets};
pub(super) use finder::find_cut_sets;
pub(crate) use table::numbers;
pub(super) use table::sweep;
pub use table::{Row, Table};

use super::isolation::{self, Subject};
use super::stages::{Job, Outcome, Task};
use crate::model::config::Config;
use crate::model::schedule::Levels;
use crate::runner::settings::{first_seed, shard};
use crate::runner::terminal::print_warnings;

/// Returns the result of the job, and the default for the other one.
#[track_caller]
pub(crate) fn perform(config: &Config, subject: &Subject<'_>, job: Job) -> (Table, CutSets) {
    let (Job::Sweep(cells, _) | Job::CutSets(cells)) = &job else {
        unreachable!("a search has its own result")
    };
    let mut task = Task { pinned: None, shard: shard(), ..Task::new(config, first_seed(config)) };
    task.baseline.levels.clone_from(&cells[0]);
    // A date is no member of a cut set.
    let task = Task { job, keeps_going: true, varies_dates: false, ..task };
    let Outcome { table, cut_sets, warnings, .. } =
        harness_sim::chance::ignore(|| isolation::search(&task, subject));
    print_warnings(&warnings);
    (table.unwrap_or_default(), cut_sets.unwrap_or_default())
}

/// Puts the levels of a cell in front of a text.
fn remark(cell: &Levels, text: &str) -> String {
    let levels = Vec::from_iter(cell.iter().map(|(factor, level)| format!("{factor}={level}")));
    if levels.is_empty() { text.to_owned() } else { format!("{}: {text}", levels.join(", ")) }
}

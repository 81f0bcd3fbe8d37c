//! The stages of a search, and the share of the runs that each gets.
//!
//! The stages take turns, so a search begins much like one with a smaller budget. A stage without candidates passes
//! its turn on, so no number has to be exact. They are tuned on the benchmarks in `docs/contributors/benchmarks.md`.

/// A kind of run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Places,
    FollowUps,
    Inputs,
    Dates,
    Variations,
    Races,
    Singles,
    Contexts,
    Timeouts,
    Repeats,
    Pairs,
    Triples,
    Random,
}

/// The weight of each stage while a place lacks its first faults, and afterwards.
const SHARES: [(Stage, [u32; 2]); 13] = [
    // Most bugs need one crash, one lost reply or one held message, at the right place.
    (Stage::Places, [60, 10]),
    // Code that only a fault reaches has seldom run anywhere else.
    (Stage::FollowUps, [24, 16]),
    // A run without faults is cheap, and both finds bugs and shows new places.
    (Stage::Inputs, [12, 10]),
    // There are only a few, and each has to boot real programs again.
    (Stage::Dates, [5, 6]),
    // Split reads and yields change every connection at once, so a few runs show their bugs.
    (Stage::Variations, [0, 1]),
    // Only a simulated client with overlapping tasks has any. Most of them also test a crash at another moment.
    (Stage::Races, [20, 20]),
    // Other kinds and long durations, which also supply the points for pairs.
    (Stage::Singles, [0, 36]),
    // The same place after another request can meet another state.
    (Stage::Contexts, [0, 12]),
    // A long fault shows a few timeouts, and only the durations between them are new.
    (Stage::Timeouts, [0, 8]),
    // A large budget should try every call.
    (Stage::Repeats, [0, 10]),
    // Two routine faults can overlap, and there are far more pairs than runs.
    (Stage::Pairs, [0, 18]),
    // Few calls appear only after two faults.
    (Stage::Triples, [0, 4]),
    // Other seeds and up to seven faults find what no plan foresees.
    (Stage::Random, [0, 4]),
];

/// The search plans this many runs at once, or a quarter of those so far. It learns only between two rounds, so that
/// its result does not depend on the number of jobs.
pub(super) const ROUND_MIN: usize = 10;
/// These come before any fault.
pub(super) const FIRST_VARIATIONS: usize = 2;
pub(super) const FIRST_INPUTS: usize = 8;
/// The percentage of variations if no fault is possible, because they are then all that the search can try.
pub(super) const ONLY_VARIATIONS: usize = 20;
/// If each input has to boot real programs again, this percentage of the runs compares inputs without faults.
pub(super) const COLD_INPUTS: usize = 15;
/// Each of those that then get faults has this many runs.
pub(super) const RUNS_PER_COLD_INPUT: usize = 80;
/// Fewer runs than this all go to faults, or the search would inject none.
pub(super) const TINY_BUDGET: usize = 5;

/// Programs start in another way for stalls, so these come in two blocks. The first has the most promising points. It
/// begins after this many runs, and has as many.
pub(super) const FIRST_STALLS: usize = 20;
/// The percentage of the runs for both blocks, if a program has threads.
pub(super) const STALLS: usize = 18;
/// Of the first block, these percentages come before the first faults that show further points, and go to those.
pub(super) const LEADING_STALLS: usize = 50;
pub(super) const FAULTS_BEFORE_STALLS: usize = 15;

impl Stage {
    /// Returns the stages that have a share, with their weights.
    pub fn weights(has_bare_places: bool) -> impl Iterator<Item = (Stage, u32)> {
        let all = SHARES.map(|(stage, weights)| (stage, weights[usize::from(!has_bare_places)]));
        all.into_iter().filter(|(_, weight)| *weight > 0)
    }
}

pub(super) fn share(runs: usize, percent: usize) -> usize {
    (runs * percent).div_ceil(100)
}

//! The stages of a search, in their order, and the share of the budget that each gets.
//!
//! A share is a percentage of what the earlier stages have left, and a stage that runs out of candidates passes its
//! rest on. So no number has to be exact. They are tuned on the benchmarks in `docs/contributors/benchmarks.md`.

/// A batch of runs that is planned at once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Inputs,
    Variations,
    LeadingSingles,
    FirstMessages,
    Stalls,
    MessageTimeouts,
    Singles,
    LaterMessages,
    SingleTimeouts,
    Pairs,
    Triples,
    FurtherSingles,
    Random,
}

const SHARES: [(Stage, usize); 13] = [
    // A run without faults is cheap, and both finds bugs and shows which inputs deserve faults.
    (Stage::Inputs, 15),
    // Split reads and yields change every connection at once, so a few runs show their bugs.
    (Stage::Variations, 2),
    // This is a part of the share of `Singles`. Many bugs need only one of the first, so they need not wait.
    (Stage::LeadingSingles, 10),
    // Most bugs of a service with a database need no crash, only a held, lost or failed message.
    (Stage::FirstMessages, 25),
    // Only programs with threads get this. No other fault splits a check from its act, but few points are promising.
    (Stage::Stalls, 20),
    // A long fault shows a few timeouts, and only the durations between them are new.
    (Stage::MessageTimeouts, 7),
    // Most known bugs need one fault. Their runs also supply the points for all pairs.
    (Stage::Singles, 50),
    // Later messages mostly repeat a statement or a request that has had its fault.
    (Stage::LaterMessages, 8),
    // As for the messages.
    (Stage::SingleTimeouts, 7),
    // Only a second fault reaches recovery code, and there are far more pairs than runs.
    (Stage::Pairs, 55),
    // Few calls appear only after two faults.
    (Stage::Triples, 20),
    // A large budget should try every call, but leave some runs to chance.
    (Stage::FurtherSingles, 70),
    // Other seeds and up to seven faults find what no plan foresees.
    (Stage::Random, 100),
];

/// The share of variations if no fault is possible, because they are then all that the search can try.
pub(super) const ONLY_VARIATIONS: usize = 20;
/// Each variation has to boot real programs again, so the others wait until the faults have had their time.
pub(super) const EARLY_COLD_VARIATIONS: usize = 2;
/// Of the runs for stalls, these shares come before the first faults that show further points, and go to those.
pub(super) const LEADING_STALLS: usize = 50;
pub(super) const FAULTS_BEFORE_STALLS: usize = 15;
/// The faults of one input get at least this many runs, which lets each stage have some.
pub(super) const RUNS_PER_BASELINE: usize = 80;
/// Fewer runs than this all go to faults, or the search would inject none.
pub(super) const TINY_BUDGET: usize = 5;

impl Stage {
    pub fn all() -> impl Iterator<Item = Stage> {
        SHARES.into_iter().map(|(stage, _)| stage)
    }

    pub fn percent(self) -> usize {
        SHARES.iter().find(|(stage, _)| *stage == self).expect("each stage has a row").1
    }
}

//! Runs for the analyses: returns the summary of a run for given settings and a seed.
//!
//! A run is a function of the program, the text of the scenario, the settings and the seed. So its
//! summary is cached under these, and no run is executed twice. A summary also answers queries with
//! other settings if these would have produced the same run ([`equivalence`]), and a query for a
//! severity needs the run only until that severity is reached ([`Extent::UntilSeverity`]). Both are
//! exact. Runs with a common beginning share a worker, which executes it once (`families`).

pub mod conditioned_seeds;
pub mod equivalence;
pub mod executor;
mod families;
mod focus;
pub mod luck_search;
pub mod progress;
pub mod query;
pub(crate) mod run_cache;
pub mod seed_search;
pub mod summary;
mod verdict;

#[cfg(test)]
mod family_tests;
#[cfg(test)]
mod tests;

pub use conditioned_seeds::Seeds;
pub use executor::{Execute, ExecuteFamily, RunStats, Runs};
pub use focus::Focus;
pub(crate) use focus::Subject;
pub use progress::{Estimate, NoProgress, ProgressReporter, RunCounter};
pub use query::{Extent, RunQuery};
pub use run_cache::RunCache;
pub use summary::RunSummary;
pub use verdict::InconclusiveRun;
pub(crate) use verdict::PairedSeeds;

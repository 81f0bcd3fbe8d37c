//! What the driver needs from a kind of test. Operator tests and tests of programs implement it.

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::plan::EFFECTS;
use crate::search::record::change_coverage::ChangeCoverage;
use crate::search::record::history::Entry;
use crate::search::record::injection::{Fault, Injection, Schedule};
use crate::search::record::result::RunResult;
use crate::search::report::coverage::Coverage;
use crate::search::report::failure::Failure;
use crate::search::run::settings::Settings;

/// Returns the schedule of a run that has installed its manifests.
pub type Chooser = Box<dyn FnOnce() -> Schedule + Send>;
/// Returns the result of a schedule.
pub type Completion<'a> = Box<dyn FnOnce(&Settings, &Schedule) -> RunResult + 'a>;

/// The system under test in a fault search. Use this trait only as a bound; do not implement it outside this crate.
pub trait Subject: Sync {
    /// The baseline results. Other runs are compared with them.
    #[doc(hidden)]
    type Expected: Send + Sync + Serialize + DeserializeOwned;

    /// Executes the runs without faults that are needed to judge other runs.
    ///
    /// # Errors
    /// A run that violates a check.
    #[doc(hidden)]
    fn learn(&self, settings: &Settings) -> Result<Self::Expected, Box<RunResult>>;

    /// Executes a run.
    #[doc(hidden)]
    fn run(
        &self,
        settings: &Settings,
        schedule: &Schedule,
        expected: &Arc<Self::Expected>,
    ) -> RunResult;

    /// Begins a run, and calls the chooser where the process can fork. `then` is called on the thread of the run. A
    /// test that cannot fork calls neither.
    #[doc(hidden)]
    fn install(
        &self,
        _: &Settings,
        _: &Arc<Self::Expected>,
        _: Chooser,
        _then: &(dyn Fn(Completion<'_>) + Sync),
    ) {
    }

    /// Returns whether the test injects faults, and does not only change specs.
    #[doc(hidden)]
    fn has_faults(&self) -> bool {
        true
    }

    /// Returns whether a fault is possible.
    #[doc(hidden)]
    fn allows(&self, fault: Fault) -> bool;

    /// Returns the faults that fit each entry of the run without faults.
    #[doc(hidden)]
    fn faults(&self, _: &Settings, history: &[Entry]) -> Vec<Vec<Fault>> {
        history.iter().map(Entry::faults).collect()
    }

    /// Returns the spec changes and the upgrade that run before any fault, and their coverage so far.
    #[doc(hidden)]
    fn changes(&self, _: &Self::Expected) -> Result<(Vec<Injection>, ChangeCoverage), String> {
        Ok(Default::default())
    }

    /// Adds what is not compared, and what else the runs without faults have shown.
    #[doc(hidden)]
    fn describe(&self, _: &Self::Expected, _: &mut Coverage) {}

    /// Returns the signs that the program does not do its work even without faults.
    #[doc(hidden)]
    fn doubts(&self, _: &Self::Expected) -> Vec<String> {
        Vec::new()
    }

    /// Returns the findings of the runs without faults after which a search can go on.
    #[doc(hidden)]
    fn flaws(&self, _: &Self::Expected) -> Vec<Failure> {
        Vec::new()
    }

    /// Returns what tells this test from another one of the same program, for the cache.
    #[doc(hidden)]
    fn identity(&self) -> String;

    /// Returns whether two runs of a schedule must have the same packets.
    #[doc(hidden)]
    fn has_exact_digest(&self) -> bool {
        true
    }

    /// Returns whether a run can see the files that an earlier one has written.
    #[doc(hidden)]
    fn keeps_files(&self) -> bool {
        false
    }

    /// Returns whether the test has general checks that users can switch off.
    #[doc(hidden)]
    fn can_skip_checks(&self) -> bool {
        false
    }

    /// Returns whether a general check is on.
    #[doc(hidden)]
    fn has_check(&self, _name: &str) -> bool {
        true
    }

    /// Returns whether the test fails if no fault has an effect.
    #[doc(hidden)]
    fn needs_effect(&self) -> bool {
        self.can_skip_checks() && self.has_check(EFFECTS)
    }
}

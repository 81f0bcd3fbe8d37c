//! Compares a search with an earlier result, for `--against`.
//!
//! * `earlier` reads that result, or only the earlier manifests.
//! * `rerun` runs the earlier findings on the current manifests, which shows what is fixed.
//! * `base` runs the current findings on the earlier manifests, which shows what is new.
//!
//! A status comes from runs, never from comparing the two lists of findings.

mod base;
mod earlier;
mod rerun;

use harness_scenario::ResolvedTarget;
use serde::{Deserialize, Serialize};

use super::candidates::{self, Candidate};
use super::roles;
use super::stage::Stage;
use super::weakness::{Case, Fault};

pub(super) use base::Base;
pub use earlier::{Earlier, Input};
pub use rerun::Recheck;
pub(super) use rerun::rerun;

/// What a change to the manifests did to a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// It fails now, and passes on the earlier manifests.
    New,
    /// It fails on both.
    StillFailing,
    /// A check in one of its runs has no result.
    Inconclusive,
    /// It loses no requests, but its operation cannot finish.
    Blocked,
    /// Its target no longer exists.
    CannotRun,
    /// It passes with every seed.
    Fixed,
}

/// Returns the candidates of a finding on a stage, or says what is missing.
pub(super) fn candidates_of(stage: &Stage, case: &Case) -> Result<Vec<Candidate>, String> {
    let all = candidates::all(stage);
    case.faults.iter().map(|fault| resolve(stage, &all, fault)).collect()
}

/// Looks up a fault among all candidates of a stage, or says what is missing.
fn resolve(stage: &Stage, all: &[Candidate], fault: &Fault) -> Result<Candidate, String> {
    let found = all.iter().find(|it| it.name() == fault.candidate);
    let found = found.ok_or_else(|| format!("there is no candidate {}", fault.candidate))?;
    let Some(role) = &fault.role else { return Ok(found.clone()) };
    let service =
        ResolvedTarget::followed_service(role).ok_or_else(|| format!("unknown role `{role}`"))?;
    match stage.scenario.manifests.has_service(service) {
        true => Ok(roles::aim(stage, found, service)),
        false => Err(format!("there is no service {service}")),
    }
}

//! Tests standard manifest edits against a finding.
//!
//! * `workload` reads a workload's manifest, and `remedy` derives the edits that apply to it.
//! * `edit` applies them to a copy of the manifests.
//! * `search` finds the smallest set that removes most of the loss.
//! * `combination` tests the sets of all findings together.
//! * `files` saves the sets for kubectl and kustomize.

mod combination;
mod edit;
mod files;
mod remedy;
mod search;
mod workload;

#[cfg(test)]
mod tests;

use std::path::PathBuf;

use serde::Serialize;

use super::weakness::Point;

pub use combination::Combination;
pub(super) use combination::combine;
pub use edit::Edit;
pub use files::save_fixes;
pub(super) use remedy::risks;
pub(super) use search::find;
pub(super) use workload::{Workload, has_own_data};

/// What the standard edits achieve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FixVerdict {
    /// They remove most of the loss, and the finding passes with every seed.
    Fixed,
    /// They remove most of the loss, but the finding still fails.
    Reduced,
    /// They remove most of the loss, but the operation then cannot finish.
    Blocked,
    /// No set of edits removes most of the loss.
    None,
}

/// The best set of edits for a finding.
#[derive(Clone, Debug, Serialize)]
pub struct Fix {
    /// What it achieves.
    pub verdict: FixVerdict,
    /// The edits. Empty if the verdict is `None`.
    pub edits: Vec<Edit>,
    /// The loss with these edits, on the finding's fresh seeds.
    pub loss: Option<f64>,
    /// The title of the finding with the same weakness, whose edits these are.
    pub same_as: Option<String>,
    /// Why the operation gives up.
    pub blocked: Option<String>,
    /// The affected services that get no second replica, because they have their own data.
    pub stateful: Vec<String>,
    /// A clause on each affected database that loses its data with a pod. No edit hides that.
    pub data_loss: Vec<String>,
    /// The success ratio with these edits and the search's seed.
    pub curve: Vec<Point>,
    /// The sets that ran.
    pub tried: Vec<Attempt>,
    /// Where the edits are saved.
    pub directory: Option<PathBuf>,
}

/// A set of edits that was tried.
#[derive(Clone, Debug, Serialize)]
pub struct Attempt {
    /// The kinds of edits.
    pub remedies: Vec<remedy::Remedy>,
    /// The mean loss with the fresh seeds, if the runs completed.
    pub loss: Option<f64>,
    /// Why they did not, such as an extra replica that fits on no node.
    pub error: Option<String>,
}

//! What a run records about its real programs.

use serde::{Deserialize, Serialize};

/// The beginning of the error of a run whose real programs cannot run. That is wrong use, and no result.
pub const CANNOT_RUN: &str = "cannot run a real program";

/// The real programs of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RealPrograms {
    /// Why real time has decided something, so that the same seed can give another run; none if it has not.
    pub not_exact: Option<String>,
    /// What anatomy has set for them, and what it could not follow.
    pub notes: Vec<String>,
    /// The output of those that have crashed or failed.
    pub logs: Vec<ProgramLog>,
    /// The operations that clients have printed, as the text of `run --history`. A stored outcome lacks them.
    #[doc(hidden)]
    #[serde(skip)]
    pub history: String,
}

/// Lines of a program, each with its time in seconds from the scenario's zero.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProgramLog {
    /// The program and its machine.
    pub of: String,
    /// The lines.
    pub lines: Vec<(f64, String)>,
}

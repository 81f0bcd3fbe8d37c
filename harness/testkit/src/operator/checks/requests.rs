//! Checks that the operator uses the cluster at all.

use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::evidence::{Finished, Purpose};
use crate::search::{Entry, RunResult, Violation};

pub(crate) const NAME: &str = "requests";
pub(super) const RULE: &str = "The operator sends requests, and not all of them get status 404.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Requests;

impl Check for Requests {
    fn precedence(&self) -> Precedence {
        Precedence::Cause
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        if run.purpose == Purpose::First { find_silence(run.result) } else { None }
    }
}

/// Finds a program that has not used the cluster.
fn find_silence(run: &RunResult) -> Option<Violation> {
    let is_not_found = |entry: &&Entry| {
        entry.request().is_some_and(|it| it.api.is_some() && it.status == Some(404))
    };
    let title = match &Vec::from_iter(run.history.iter().filter(|it| it.request().is_some()))[..] {
        [] => "the program sends no requests in the baseline run, so there is nothing to test",
        all if all.iter().all(is_not_found) => {
            "every request in the baseline run gets status 404, so there is nothing to test"
        }
        _ => return None,
    };
    Some(Violation::new(NAME, title, run.warnings.iter().cloned().collect()).skippable(true))
}

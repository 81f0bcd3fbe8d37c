//! Checks that no real program goes on after a part of it has crashed. Some servers are meant to, and skip this.

use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::crashes;
use super::evidence::Finished;
use crate::search::Violation;

pub(super) const NAME: &str = "worker-crashes";
pub(super) const RULE: &str = "No binary survives [the crash of a subprocess or the panic of a \
    thread](real-programs/reference.md#crashes), even after a fault.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct WorkerCrashes;

impl Check for WorkerCrashes {
    fn precedence(&self) -> Precedence {
        Precedence::Leading
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        crashes::find(NAME, run, |crash| crash.is_of_worker)
    }
}

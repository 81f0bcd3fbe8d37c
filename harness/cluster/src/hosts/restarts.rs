//! Decides when a unit that has failed starts again.
//!
//! Starts are most of the cost of a run with real programs, and a crash loop only repeats itself while its cause lasts.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::sleep;

use super::disk_errors;
use super::unit::Unit;
use super::user_code::user_code;

const DELAY: Duration = Duration::from_secs(1);
/// The factor by which the delay grows in a crash loop.
const BACK_OFF: u32 = 4;

/// Counts the faults that chaos injects.
#[derive(Default)]
pub(crate) struct Restarts {
    started_faults: Cell<u64>,
    ended_faults: Cell<u64>,
}

impl Restarts {
    pub fn on_fault_start(&self) {
        self.started_faults.update(|count| count + 1);
    }

    pub fn on_fault_end(&self) {
        self.ended_faults.update(|count| count + 1);
        assert!(self.ended_faults <= self.started_faults, "a fault ends once");
    }

    /// Waits for a second, or ever longer while the unit's disk stays broken or a program's faults stay the same.
    pub(super) async fn delay(&self, unit: &Unit) {
        let ended = self.ended_faults.get();
        let is_program = user_code().drives_program(unit.process().id);
        let is_futile = || {
            let has_same_faults =
                self.ended_faults.get() == ended && self.started_faults.get() > ended;
            (is_program && has_same_faults) || disk_errors::is_broken(&unit.host)
        };
        let mut waited = Duration::ZERO;
        while waited.is_zero() || (waited < unit.patience.get() && is_futile()) {
            sleep(DELAY).await;
            waited += DELAY;
        }
        unit.patience.set(if is_futile() { waited * BACK_OFF } else { Duration::ZERO });
    }
}

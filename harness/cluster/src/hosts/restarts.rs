//! Decides when a unit that has failed starts again.
//!
//! Starts are most of the cost of a run with real programs, and a crash loop only repeats itself while its cause lasts.

use std::time::Duration;

use tokio::time::sleep;

use super::disk_errors;
use super::unit::Unit;
use super::user_code::user_code;
use crate::state::disturbance::disturbance;

const DELAY: Duration = Duration::from_secs(1);
/// The factor by which the delay grows in a crash loop.
const BACK_OFF: u32 = 4;

/// Waits for a second, or ever longer while the unit's disk stays broken or a program's faults stay the same.
pub(super) async fn delay(unit: &Unit) {
    let faults = disturbance();
    let ended = faults.borrow().ended;
    let is_program = user_code().drives_program(unit.process().id);
    let is_futile = || {
        let has_same_faults = faults.borrow().ended == ended && faults.borrow().is_active();
        (is_program && has_same_faults) || disk_errors::is_broken(&unit.host)
    };
    let mut waited = Duration::ZERO;
    while waited.is_zero() || (waited < unit.patience.get() && is_futile()) {
        sleep(DELAY).await;
        waited += DELAY;
    }
    unit.patience.set(if is_futile() { waited * BACK_OFF } else { Duration::ZERO });
}

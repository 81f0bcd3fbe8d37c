//! Records faults, and counts their effects.

use super::{State, current};
use crate::model::fault::{ActiveFault, Fault, FaultId, FaultReport};

impl State {
    /// Adds a fault to the report. A [`Fault::Point`] ends at once.
    pub fn record_fault(&mut self, fault: Fault, effects: u64) -> FaultId {
        let id = FaultId(self.faults.len() as u64);
        let now = self.now();
        let until = matches!(fault, Fault::Point(_)).then_some(now);
        let kind = fault.kind().to_owned();
        let began = self.wall(0).0;
        let wall = (began, until.map(|_| began));
        let (targets, cause) = (fault.targets(), current::cause());
        let report = FaultReport { id, kind, from: now, until, wall, targets, effects, cause };
        self.faults.insert(id, ActiveFault { fault, report });
        id
    }

    /// Adds to the number of effects of a fault.
    pub fn count_effects(&mut self, fault: FaultId, effects: u64) {
        if let Some(active) = self.faults.get_mut(&fault) {
            active.report.effects += effects;
        }
    }
}

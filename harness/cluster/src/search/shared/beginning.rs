//! Tells which runs are equal up to their first `chaos` call, and can therefore share a snapshot of that moment.

use serde::{Deserialize, Serialize};

use crate::model::schedule::Schedule;

/// The optional parts of a schedule that a run has read before its first `chaos` call.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Beginning {
    /// Whether real programs were running, which makes a cold start slow.
    pub has_programs: bool,
    pub has_inputs: bool,
    pub has_lost_power: bool,
}

impl Beginning {
    /// Returns whether a run of `other` would have begun like this run of `own`.
    pub fn is_shared(self, own: &Schedule, other: &Schedule) -> bool {
        let Schedule {
            faults: _,
            splits_reads,
            yields_at_locks,
            watches_threads: _,
            damage,
            seed,
            inputs,
            crossing,
            preemption,
            skipped: _,
            levels,
        } = own;
        *seed == other.seed
            && *crossing == other.crossing
            && *preemption == other.preemption
            && *levels == other.levels
            && *splits_reads == other.splits_reads
            && *yields_at_locks == other.yields_at_locks
            && own.has_two_processors() == other.has_two_processors()
            && (!self.has_inputs || *inputs == other.inputs)
            && (!self.has_lost_power || *damage == other.damage)
    }
}

#[test]
fn beginning_depends_only_on_what_it_has_read() {
    let plain = Beginning::default();
    let with_input = Beginning { has_inputs: true, ..plain };
    let with_power_loss = Beginning { has_lost_power: true, ..plain };
    for (schedule, expected) in [
        ("kill a at the start of chaos, for 1s", [true, true, true]),
        ("input seed 3", [true, false, true]),
        ("tear unsynced writes", [true, true, false]),
        ("seed 3", [false; 3]),
        ("reach 2028-01-01T00:00:00Z after 1s", [false; 3]),
        ("skip deploy", [true; 3]),
        ("preemption 50%", [false; 3]),
        ("with members=3", [false; 3]),
        ("split reads", [false; 3]),
        ("yield at locks", [false; 3]),
        ("stall a thread of a at its 1st write, for 1s", [false; 3]),
    ] {
        let other = schedule.parse().unwrap();
        let found = [plain, with_input, with_power_loss]
            .map(|beginning| beginning.is_shared(&Schedule::default(), &other));
        assert_eq!(found, expected, "{schedule}");
    }
}

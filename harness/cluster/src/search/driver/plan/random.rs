//! Plans the random schedules, and the runs that use other seeds.

use std::time::Duration;

use harness_env::Rng;

use super::candidate::Passed;
use super::{inputs, races};
use crate::model::inputs::Inputs;
use crate::model::kinds::Action;
use crate::model::schedule::{Damage, Fault, Moment, Schedule};
use crate::search::shared::durations::{Durations, is_instant, whole_millis};
use crate::search::shared::trace::Trace;

const RANDOM_FAULTS_MAX: u64 = 6;
/// With real programs, one random schedule in this many has another seed, because that has to boot them again.
/// The number is odd, so that those schedules also alternate between new inputs and the baseline's.
const SEED_PERIOD: u64 = 5;

/// Draws a schedule. With another seed, its run has similar points, although not exactly the same ones.
pub(crate) fn schedule(
    base: &Schedule,
    baseline: &Trace,
    durations: Durations,
    seed: u64,
) -> Schedule {
    let rng = &mut Rng::from_key(seed);
    let Durations { short, long } = durations;
    let points = &baseline.points;
    let points = &points[..points.partition_point(|point| !point.rank.is_repeat).max(1)];
    let mut faults = Vec::new();
    for _ in 0..=rng.below(RANDOM_FAULTS_MAX) {
        let point = rng.pick(points).expect("the baseline has points");
        let action = *rng.pick(&point.actions).expect("a point has actions");
        // A quarter each moves to a later call of that kind, into the previous fault, or to any time. The baseline has
        // no point for the retries, recoveries and timers that those meet.
        let moment = match (rng.below(4), &point.moment) {
            _ if baseline.is_narrowed => point.moment.clone(),
            (0, Moment::Call(nth, call)) => {
                Moment::Call(nth + rng.below((*nth).into()) as u32, call.clone())
            }
            _ if action == Action::LoseReply || action.traits().needs_message => {
                point.moment.clone()
            }
            (1, _) if !faults.is_empty() => Moment::DuringPrevious,
            (2, _) | (_, Moment::Time(_)) => {
                Moment::Time(whole_millis(rng.duration(Duration::ZERO..baseline.length)))
            }
            _ => point.moment.clone(),
        };
        // Timeouts spread over orders of magnitude. By default, these limits are 1, 5, 15 and 45 seconds.
        let longest = long / *rng.pick(&[45, 9, 3, 1]).expect("it is not empty");
        let steps = (longest.as_millis() / short.as_millis()).max(1);
        let duration = short * (1 + rng.below(steps as u64) as u32);
        let duration = if is_instant(point, action) { Duration::ZERO } else { duration };
        let peer = point.peers_of(action).and_then(|peers| rng.pick(peers)).cloned();
        faults.push(Fault { peer, ..Fault::new(action, point.victim.clone(), moment, duration) });
    }
    let has_power_loss = faults.iter().any(|fault| fault.action == Action::PowerOff);
    // Half of them draw new inputs from their seed.
    let keeps_inputs = seed.is_multiple_of(2);
    if let Some(beginning) = baseline.beginning.filter(|it| it.has_programs)
        && !seed.is_multiple_of(SEED_PERIOD)
    {
        let damage = rng.pick(&Damage::ALL).copied().filter(|_| has_power_loss);
        let can_draw = !baseline.observed.inputs.is_empty() && !beginning.has_inputs;
        let base =
            if can_draw && !keeps_inputs { inputs::with_seed(base, seed) } else { base.clone() };
        return Schedule { faults, damage, ..base };
    }
    Schedule {
        faults,
        splits_reads: rng.chance(0.3),
        yields_at_locks: rng.chance(0.5),
        watches_threads: false,
        crossing: None,
        // The seed itself can choose each other damage.
        damage: (has_power_loss && rng.chance(0.25)).then_some(Damage::Zeros),
        seed: Some(seed),
        inputs: if keeps_inputs { base.inputs.clone() } else { Inputs::default() },
        preemption: races::preemption(baseline, rng.bits() as usize),
        ..base.clone()
    }
}

/// Returns a run without faults, but with split reads, extra yields and preemption. The first one has the baseline's seed.
pub(crate) fn variation(
    Passed { schedule: base, trace, .. }: &Passed,
    seed: u64,
    index: usize,
) -> Schedule {
    let seed = if index == 0 { base.seed } else { Some(seed.wrapping_add(index as u64)) };
    let preemption = races::preemption(trace, index);
    Schedule { splits_reads: true, yields_at_locks: true, preemption, seed, ..base.clone() }
}

//! Plans the runs with other inputs, and finds those that have behaved most differently.

use std::collections::BTreeSet;

use super::candidate::Passed;
use crate::model::inputs::Inputs;
use crate::model::schedule::Schedule;
use crate::search::shared::counter::Counter;
use crate::search::shared::points::Class;
use crate::search::shared::trace::Trace;

/// Something that a run has done, and another may not have.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Behaviour {
    Condition(String),
    Call(Class),
    Pattern(u64),
    /// Of two runs that look alike, one with another input is still worth more than a repetition.
    Input(Vec<u32>),
}

impl Behaviour {
    fn of(trace: &Trace) -> BTreeSet<Behaviour> {
        let Trace { observed, points, .. } = trace;
        let input = Behaviour::Input(observed.inputs.iter().map(|input| input.checksum).collect());
        let mut all = BTreeSet::from([input]);
        all.extend(observed.met().map(|name| Behaviour::Condition(name.to_owned())));
        all.extend(points.iter().map(|point| Behaviour::Call(point.rank.class)));
        all.extend(observed.patterns.iter().copied().map(Behaviour::Pattern));
        all
    }
}

pub(crate) fn with_seed(base: &Schedule, seed: u64) -> Schedule {
    Schedule { inputs: Inputs { seed: Some(seed), ..Inputs::default() }, ..base.clone() }
}

/// Returns at most `count` runs. Each one adds the most to what the earlier ones have done: first the conditions of
/// `sometimes`, and then anything else. The fewer runs have done something, the more it counts.
pub(crate) fn most_different(runs: Vec<Passed>, count: usize) -> Vec<Passed> {
    let mut rest = Vec::from_iter(runs.into_iter().map(|run| (Behaviour::of(&run.trace), run)));
    let mut occurrences = Counter::default();
    rest.iter().flat_map(|(all, _)| all).for_each(|it| _ = occurrences.next(it.clone()));
    let gain = |new: &BTreeSet<Behaviour>| {
        let mut sums = [0_u64; 2];
        for behaviour in new {
            let is_other = !matches!(behaviour, Behaviour::Condition(_));
            sums[usize::from(is_other)] += u64::from(u32::MAX / occurrences.get(behaviour));
        }
        sums
    };
    let mut chosen = Vec::new();
    while chosen.len() < count
        && let Some(best) = (0..rest.len()).rev().max_by_key(|index| gain(&rest[*index].0))
    {
        let (covered, run) = rest.remove(best);
        chosen.push(run);
        rest.retain_mut(|(new, _)| {
            new.retain(|behaviour| !covered.contains(behaviour));
            !new.is_empty()
        });
    }
    chosen
}

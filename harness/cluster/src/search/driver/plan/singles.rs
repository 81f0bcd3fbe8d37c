//! Plans every fault at every point of the baselines, and ranks the classes lower whose runs show nothing new.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::candidate::{Candidate, Passed, Planned, action_cost};
use crate::model::kinds::Action;
use crate::model::schedule::Fault;
use crate::search::driver::part::Part;
use crate::search::shared::counter::Counter;
use crate::search::shared::durations::{Choice, Durations};
use crate::search::shared::points::{Class, Point, hash};

/// These make a client repeat its request, which is what a rare request most often gets wrong.
const FIRST_AT_A_REPEAT: [Action; 2] = [Action::LoseReply, Action::Kill];
/// The faults of a class of points are dealt to this many inputs. It costs this much more in each of the others.
const INPUTS_PER_CLASS: u32 = 4;
const OTHER_INPUT_COST: u32 = 3;
/// A family costs 1 more for each time that this many of its runs in a row have shown nothing new.
const STALE_RUNS: u32 = 2;

/// Faults that mostly have the same consequences.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Family {
    action: Action,
    victim: String,
    is_long: bool,
}

/// There are too many to keep a schedule for each.
struct Single {
    /// Its cost, and a hash that shuffles equal ones.
    order: (u32, u64),
    run: Rc<Passed>,
    point: usize,
    choice: usize,
}

/// The last of each family is its cheapest.
#[derive(Default)]
pub(super) struct Queue(BTreeMap<Family, Vec<Single>>);

pub(super) struct Singles {
    durations: Durations,
    distinct: Queue,
    /// Every one of these gets a fault before any gets a second.
    repeats: Queue,
    /// The number of baselines that have had each class.
    classes: Counter<Class>,
    behaviours: BTreeSet<u64>,
    stale_runs: BTreeMap<Family, u32>,
}

impl Singles {
    pub fn new(durations: Durations) -> Self {
        let (distinct, repeats, classes, behaviours, stale_runs) = Default::default();
        Singles { durations, distinct, repeats, classes, behaviours, stale_runs }
    }

    /// Adds a baseline. With `has_rivals`, other inputs will follow, and get some of its faults.
    pub fn add(&mut self, run: &Rc<Passed>, part: Part, has_rivals: bool) {
        let Passed { schedule, trace, .. } = &**run;
        let is_first = self.behaviours.is_empty();
        self.behaviours.insert(trace.behaviour);
        let classes = BTreeSet::from_iter(trace.points.iter().map(|point| point.rank.class));
        let turns = BTreeMap::from_iter(classes.into_iter().map(|it| (it, self.classes.next(it))));
        for (index, point) in trace.points.iter().enumerate() {
            let (class, turn) = (point.rank.class, turns[&point.rank.class]);
            if turn >= INPUTS_PER_CLASS || (point.rank.is_repeat && !is_first) {
                continue;
            }
            let choices = self.durations.choices(point, trace);
            let costs = self.costs(point, &choices);
            for (choice, (own, cost)) in choices.iter().zip(costs).enumerate() {
                let is_dealt = !has_rivals
                    || hash((class, choice)) % u64::from(INPUTS_PER_CLASS) == u64::from(turn);
                let cost = cost + if is_dealt { 0 } else { OTHER_INPUT_COST };
                let shuffle = hash((schedule.inputs.seed, index, choice));
                let candidate =
                    Candidate { base: schedule, point, choice: *own, cost, overlaps: false };
                if part.has_first_fault(|| candidate.plan(self.durations).schedule) {
                    let family = self.family(own.action, &point.victim, own.duration);
                    let queue =
                        if point.rank.is_repeat { &mut self.repeats } else { &mut self.distinct };
                    let single =
                        Single { order: (cost, shuffle), run: run.clone(), point: index, choice };
                    queue.0.entry(family).or_default().push(single);
                }
            }
        }
        for singles in self.distinct.0.values_mut().chain(self.repeats.0.values_mut()) {
            singles.sort_by_key(|single| std::cmp::Reverse(single.order));
        }
    }

    fn costs(&self, point: &Point, choices: &[Choice<'_>]) -> Vec<u32> {
        let own = |choice: &Choice<'_>| action_cost(choice.action, &point.moment);
        if !point.rank.is_repeat {
            return choices.iter().map(|choice| point.rank.level + own(choice)).collect();
        }
        let mut order = Vec::from_iter(0..choices.len());
        order.sort_by_key(|index| {
            let choice = &choices[*index];
            let priority = FIRST_AT_A_REPEAT.iter().position(|action| *action == choice.action);
            (own(choice), choice.duration > self.durations.short, priority.unwrap_or(usize::MAX))
        });
        let mut costs = vec![0; choices.len()];
        for (earlier, index) in (0..).zip(order) {
            costs[index] = earlier + u32::from(choices[index].action != FIRST_AT_A_REPEAT[0]);
        }
        costs
    }

    fn family(&self, action: Action, victim: &str, duration: std::time::Duration) -> Family {
        Family { action, victim: victim.to_owned(), is_long: duration > self.durations.short }
    }

    /// Takes the result of a run with this one fault.
    pub fn learn(&mut self, fault: &Fault, behaviour: u64) {
        // Equal messages do not mean equal files.
        let is_new = self.behaviours.insert(behaviour) || fault.action == Action::PowerOff;
        let stale = self
            .stale_runs
            .entry(self.family(fault.action, &fault.victim, fault.duration))
            .or_default();
        *stale = if is_new { 0 } else { *stale + 1 };
    }

    pub fn take_distinct(&mut self) -> Option<Planned> {
        let penalty = |family: &Family| self.stale_runs.get(family).map_or(0, |it| it / STALE_RUNS);
        self.distinct.take(penalty, self.durations)
    }

    /// Most faults at a repeat show nothing new, and that is no reason to skip the next one.
    pub fn take_repeat(&mut self) -> Option<Planned> {
        self.repeats.take(|_| 0, self.durations)
    }
}

impl Queue {
    fn take(&mut self, penalty: impl Fn(&Family) -> u32, durations: Durations) -> Option<Planned> {
        let heads = self.0.iter_mut().filter_map(|(family, singles)| {
            let (cost, shuffle) = singles.last()?.order;
            Some(((cost + penalty(family), shuffle), singles))
        });
        let Single { order: (cost, _), run, point, choice } =
            heads.min_by_key(|it| it.0)?.1.pop()?;
        let point = &run.trace.points[point];
        let choice = durations.choices(point, &run.trace)[choice];
        Some(
            Candidate { base: &run.schedule, point, choice, cost, overlaps: false }.plan(durations),
        )
    }
}

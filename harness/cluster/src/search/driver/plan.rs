//! Turns recorded points into schedules, most promising first.
//!
//! Each candidate has a cost, and cheaper ones run first. Equal costs are shuffled, so that a budget
//! that is too small still covers all victims and the whole run.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_env::Rng;

use crate::search::shared::durations::{Choice, Durations, is_instant};
use crate::search::shared::points::{Counter, Point, hash, log};
use crate::search::shared::schedule::{Action, Call, Fault, Moment, Schedule};
use crate::search::shared::trace::Trace;

const RANDOM_FAULTS_MAX: u64 = 6;
/// The cost of the first fault at a repeat. Each further one there costs one more.
const REPEAT_COST: u32 = 2;

/// The schedules of a stage that fit its budget.
pub(super) struct Plan {
    pub schedules: Vec<Schedule>,
    /// For each schedule, the cost of its last fault and the class of that fault's point.
    pub origins: Vec<Origin>,
    pub candidates: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Origin {
    cost: u32,
    class: u64,
}

/// A run with faults that passed.
pub(super) struct Passed {
    pub schedule: Schedule,
    pub origin: Origin,
    pub trace: Trace,
}

/// A fault that could be added to a schedule.
#[derive(Clone)]
struct Candidate<'a> {
    base: &'a Schedule,
    point: &'a Point,
    choice: Choice<'a>,
    cost: u32,
    /// Whether it starts during the last fault of `base`.
    overlaps: bool,
}

pub(super) struct Planner<'a> {
    base: &'a Schedule,
    baseline: &'a Trace,
    durations: Durations,
    /// The single faults that no stage has taken yet.
    singles: Vec<Candidate<'a>>,
}

impl<'a> Planner<'a> {
    pub fn new(base: &'a Schedule, baseline: &'a Trace, durations: Durations) -> Self {
        Planner { base, baseline, durations, singles: candidates(base, baseline, durations) }
    }

    /// Takes single faults at the points that are not repeats.
    pub fn singles(&mut self, budget: usize) -> Plan {
        let (repeats, mut first) =
            self.singles.drain(..).partition::<Vec<_>, _>(|single| single.point.rank.is_repeat);
        sort_by_cost(&mut first);
        include_each_action(&mut first, budget);
        let plan = take(&mut first, budget, self.durations);
        self.singles = [first, repeats].concat();
        plan
    }

    /// Takes from all remaining single faults. Every call gets one fault before any gets a second.
    pub fn further_singles(&mut self, budget: usize) -> Plan {
        Rng::from_key(0).shuffle(&mut self.singles);
        self.singles.sort_by_key(|Candidate { point, choice, .. }| {
            // These two repeat a request, which is what a rare request most often gets wrong.
            let priority = [Action::LoseReply, Action::Kill]
                .iter()
                .position(|action| *action == choice.action);
            (
                penalty(choice.action, &point.moment),
                choice.duration > self.durations.short,
                priority.unwrap_or(2),
            )
        });
        let mut earlier = Counter::default();
        for single in self.singles.iter_mut().filter(|single| single.point.rank.is_repeat) {
            let nth = earlier.next(hash((&single.point.victim, &single.point.moment)));
            single.cost = REPEAT_COST + nth + u32::from(single.choice.action != Action::LoseReply);
        }
        cheapest(&mut self.singles, budget, self.durations)
    }

    /// Prefers second faults at calls that only the first fault has caused, such as retries and recovery code,
    /// and a second kill at the call of the first one.
    pub fn pairs(&self, singles: &[Passed], budget: usize) -> Plan {
        let routine = classes(self.baseline);
        let mut similar = Counter::default();
        let mut all = Vec::new();
        let mut crash_loops = Vec::new();
        for Passed { schedule, origin, trace } in singles {
            let first = &schedule.faults[0];
            let same_effect =
                similar.next(hash((first.action, &first.victim, first.duration, classes(trace))));
            for mut second in self.successors(schedule, trace) {
                let Point { victim, moment, rank, .. } = second.point;
                let Choice { action, peer, duration } = second.choice;
                let is_crash_loop = [(first.action, first.duration), (action, duration)]
                    == [self.short_kill(); 2]
                    && rank.class == origin.class
                    && !second.overlaps;
                if is_crash_loop && similar.next(hash((victim, rank.class))) == 0 {
                    crash_loops.push(Candidate { cost: 0, ..second });
                    continue;
                }
                let pair = (
                    first.action,
                    &first.victim,
                    second.overlaps,
                    rank.class,
                    action,
                    peer,
                    duration,
                );
                let same_pair = similar.next(hash(pair));
                let is_routine = match moment {
                    Moment::DuringPrevious => *victim == first.victim,
                    _ => routine.contains(&rank.class),
                };
                second.cost += penalty(first.action, &first.moment)
                    + combination_penalty(first.action)
                    + combination_penalty(action)
                    + u32::from(is_routine)
                    + log(same_effect.max(same_pair));
                all.push(second);
            }
        }
        spread_over_combinations(&mut all);
        all.extend(crash_loops);
        cheapest(&mut all, budget, self.durations)
    }

    fn short_kill(&self) -> (Action, Duration) {
        (Action::Kill, self.durations.short)
    }

    /// Adds a third fault at calls that only the pair has caused. It also repeats the second fault
    /// where its call comes up again, as in a crash loop.
    pub fn triples(&self, singles: &[Passed], pairs: &[Passed], budget: usize) -> Plan {
        let mut known = classes(self.baseline);
        known.extend(singles.iter().flat_map(|single| classes(&single.trace)));
        let mut similar = Counter::default();
        let mut all = Vec::new();
        for Passed { schedule, origin, trace } in pairs {
            let second = &schedule.faults[1];
            for mut third in self.successors(schedule, trace) {
                let Choice { action, duration, .. } = third.choice;
                let class = third.point.rank.class;
                let is_again =
                    (class, action, duration) == (origin.class, second.action, second.duration);
                let first = &schedule.faults[0];
                // Three long outages in a row mostly test how long the test waits.
                let is_short = first.duration + second.duration + duration
                    <= 2 * self.durations.long + self.durations.short;
                if is_short && (is_again || !known.contains(&class)) {
                    third.cost += origin.cost / 2
                        + u32::from(first.action != action)
                        + u32::from(!is_again)
                        + log(similar.next(hash((class, action))));
                    all.push(third);
                }
            }
        }
        cheapest(&mut all, budget, self.durations)
    }

    /// Returns the faults that could follow the last one of a run.
    fn successors<'b>(&self, schedule: &'b Schedule, trace: &'b Trace) -> Vec<Candidate<'b>> {
        let Some((last, Some(start))) = schedule.faults.last().zip(trace.starts.last()) else {
            return Vec::new();
        };
        let mut all = candidates(schedule, trace, self.durations);
        for next in &mut all {
            next.overlaps = next.point.at < start.at + last.duration;
        }
        all.retain(|next| {
            !(next.overlaps
                && next.point.victim == last.victim
                && next.choice.action == last.action)
        });
        all
    }

    /// Draws a schedule for another seed. Its run has similar points, although not exactly the same ones.
    pub fn random(&self, seed: u64) -> Schedule {
        let rng = &mut Rng::from_key(seed);
        let Durations { short, long } = self.durations;
        let points = &self.baseline.points;
        let points = &points[..points.partition_point(|point| !point.rank.is_repeat).max(1)];
        let mut faults = Vec::new();
        for _ in 0..=rng.below(RANDOM_FAULTS_MAX) {
            let point = rng.pick(points).expect("the baseline has points");
            let action = *rng.pick(&point.actions).expect("a point has actions");
            let moment = match (rng.below(4), &point.moment) {
                (0, Moment::Call(nth, call)) => {
                    Moment::Call(nth + rng.below((*nth).into()) as u32, call.clone())
                }
                _ if action == Action::LoseReply => point.moment.clone(),
                (1, _) if !faults.is_empty() => Moment::DuringPrevious,
                (2, _) | (_, Moment::Time(_)) => {
                    Moment::Time(whole_millis(rng.duration(Duration::ZERO..self.baseline.length)))
                }
                _ => point.moment.clone(),
            };
            let longest = long / *rng.pick(&[45, 9, 3, 1]).expect("it is not empty");
            let steps = (longest.as_millis() / short.as_millis()).max(1);
            let duration = short * (1 + rng.below(steps as u64) as u32);
            let duration = if is_instant(point, action) { Duration::ZERO } else { duration };
            let peer = action.peer_word().and_then(|_| rng.pick(&point.peers)).cloned();
            faults.push(Fault {
                action,
                victim: point.victim.clone(),
                peer,
                moment,
                words: Vec::new(),
                duration,
            });
        }
        Schedule {
            faults,
            splits_reads: rng.chance(0.3),
            yields_at_locks: rng.chance(0.5),
            seed: Some(seed),
            ..self.base.clone()
        }
    }
}

/// Far more pairs look new than fit the budget, so each combination of victims and second fault gets its turn.
fn spread_over_combinations(pairs: &mut [Candidate<'_>]) {
    sort_by_cost(pairs);
    let mut earlier = Counter::default();
    for second in pairs {
        let first = &second.base.faults[0];
        let combination =
            hash((&first.victim, &second.point.victim, second.choice.action, second.overlaps));
        second.cost += log(earlier.next(combination));
    }
}

fn sort_by_cost(candidates: &mut [Candidate<'_>]) {
    Rng::from_key(0).shuffle(candidates);
    candidates.sort_by_key(|candidate| candidate.cost);
}

/// Runs without faults, but with split reads and extra yields. The first one has the baseline's seed.
pub(super) fn variations(base: &Schedule, seed: u64, count: usize) -> Vec<Schedule> {
    let seeds = [base.seed].into_iter().chain((1..).map(|offset| Some(seed.wrapping_add(offset))));
    let vary = |seed| Schedule { splits_reads: true, yields_at_locks: true, seed, ..base.clone() };
    seeds.take(count).map(vary).collect()
}

pub(super) fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

fn classes(trace: &Trace) -> BTreeSet<u64> {
    trace.points.iter().map(|point| point.rank.class).collect()
}

fn candidates<'a>(
    base: &'a Schedule,
    trace: &'a Trace,
    durations: Durations,
) -> Vec<Candidate<'a>> {
    let mut all = Vec::new();
    for point in &trace.points {
        for choice in durations.choices(point, trace.length) {
            let cost = point.rank.level + penalty(choice.action, &point.moment);
            all.push(Candidate { base, point, choice, cost, overlaps: false });
        }
    }
    all
}

/// Gradual faults depend less on the exact call.
fn penalty(action: Action, moment: &Moment) -> u32 {
    match (action, moment) {
        (_, Moment::Time(_)) => 0,
        _ if action.stops_programs() => 0,
        (Action::Isolate | Action::LoseReply | Action::Reset | Action::FailLookups, _) => 0,
        (Action::FillDisk, Moment::Call(_, Call::Sync | Call::FileChange)) => 0,
        (Action::Duplicate | Action::Reorder, Moment::Call(..)) => 0,
        (Action::Cut | Action::CutOutgoing | Action::CutIncoming, _) => 2,
        _ => 3,
    }
}

/// In a pair, these mostly lead to the same recovery as a kill, a partition or a lost reply.
fn combination_penalty(action: Action) -> u32 {
    match action {
        Action::Cut
        | Action::CutOutgoing
        | Action::CutIncoming
        | Action::Reset
        | Action::Terminate => 2,
        Action::ClockForward | Action::ClockBack | Action::DelayPackets | Action::DropPackets => 1,
        _ => 0,
    }
}

/// Gives up to a third of the budget, at its end, to the actions that would not get a run.
fn include_each_action(sorted: &mut [Candidate<'_>], budget: usize) {
    let mut earlier = Counter::default();
    let mut end = budget;
    for index in 0..sorted.len() {
        let is_first = earlier.next(hash(sorted[index].choice.action)) == 0;
        if is_first && index >= budget && end > budget - budget / 3 {
            // The run that makes room must not be the only one of its own action.
            let is_spare = |at: &usize| {
                sorted[..*at].iter().any(|other| other.choice.action == sorted[*at].choice.action)
            };
            let Some(spare) = (0..end).rfind(is_spare) else { return };
            sorted.swap(spare, index);
            end = spare;
        }
    }
}

fn cheapest(candidates: &mut Vec<Candidate<'_>>, budget: usize, durations: Durations) -> Plan {
    sort_by_cost(candidates);
    take(candidates, budget, durations)
}

/// Removes the first candidates, and returns their schedules.
fn take(candidates: &mut Vec<Candidate<'_>>, budget: usize, durations: Durations) -> Plan {
    let mut plan =
        Plan { schedules: Vec::new(), origins: Vec::new(), candidates: candidates.len() };
    for Candidate { base, point, choice, cost, .. } in
        candidates.drain(..budget.min(plan.candidates))
    {
        let Choice { action, peer, duration } = choice;
        let mut schedule = base.clone();
        // All these runs share a seed, which could happen to spare unsynced writes. The longer outages leave it to the seed.
        schedule.loses_all_writes |= action == Action::PowerOff && duration == durations.short;
        schedule.faults.push(Fault {
            action,
            victim: point.victim.clone(),
            peer: peer.cloned(),
            moment: point.moment.clone(),
            words: Vec::new(),
            duration,
        });
        plan.schedules.push(schedule);
        plan.origins.push(Origin { cost, class: point.rank.class });
    }
    plan
}

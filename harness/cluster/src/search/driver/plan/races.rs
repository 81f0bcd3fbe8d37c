//! Plans the runs that look for a race between the tasks of a simulated client.
//!
//! Such a race needs several tasks at once. The least tested ones are those that a client runs only to recover. So a
//! fault that provokes those is moved to where the recovery meets a *burst* of the client's routine work, and preemption
//! varies their order. Where that is allowed, a stall makes one task wait for the next burst.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_env::Rng;

use super::candidate::Passed;
use crate::model::kinds::Action;
use crate::model::schedule::{Call, Fault, Moment, Schedule, ZONE};
use crate::search::driver::part::Part;
use crate::search::shared::counter::{Counter, log};
use crate::search::shared::durations::{Durations, is_instant, whole_millis};
use crate::search::shared::races::{BURST, Visit};
use crate::search::shared::trace::Trace;

/// The faults that make a client connect again.
const PROVOKING: [Action; 4] = [Action::Terminate, Action::Kill, Action::PowerOff, Action::Reset];
/// In percent.
const PREEMPTIONS: [u8; 4] = [50, 25, 50, 10];
/// One run in this many has no fault.
const PLAIN_PERIOD: usize = 5;

/// A client and its point get their stalls once after each action on each victim.
type StallKey = (String, String, Option<(Action, String)>);

pub(super) struct Races {
    durations: Durations,
    /// The points that the baseline has passed, with their clients.
    routine: BTreeSet<(String, String)>,
    stalled: BTreeSet<StallKey>,
    /// The faults whose effect is not known yet, the next one last.
    untried: Vec<Fault>,
    /// Those that have led to other points, each with those clients and how long their recovery has taken.
    provoking: Vec<(Fault, Vec<(String, Duration)>)>,
    /// With their costs, the cheapest last.
    stalls: Vec<(u32, Schedule)>,
}

/// Returns the probability for the `nth` run that varies it, if the baseline has scheduling points.
pub(super) fn preemption(baseline: &Trace, nth: usize) -> Option<u8> {
    baseline.races.has_points.then_some(PREEMPTIONS[nth % PREEMPTIONS.len()])
}

impl Races {
    pub fn new(baseline: &Passed, durations: Durations, part: Part) -> Self {
        let Trace { points, races, .. } = &baseline.trace;
        let mut untried = Vec::new();
        for action in PROVOKING.into_iter().rev() {
            let mut victims = BTreeSet::new();
            let allowing = points.iter().filter(|it| it.actions.contains(&action));
            for point in
                allowing.filter(|it| !it.victim.starts_with(ZONE) && victims.insert(&it.victim))
            {
                let duration =
                    if is_instant(point, action) { Duration::ZERO } else { durations.short };
                untried.push(Fault::new(
                    action,
                    point.victim.clone(),
                    point.moment.clone(),
                    duration,
                ));
            }
        }
        // Only the places that the test has named may get a fault.
        untried.retain(|_| !baseline.trace.is_narrowed);
        let routine = races.visits.iter().map(|it| (it.client.clone(), it.point.clone())).collect();
        let (stalled, provoking, stalls) = Default::default();
        let mut own = Races { durations, routine, stalled, untried, provoking, stalls };
        own.add_stalls(baseline, &Vec::from_iter(&races.visits));
        own.stalls.retain(|(_, schedule)| part.has(schedule));
        own
    }

    /// Returns `None` if no client has tasks that overlap. `seed` is one that no other run has.
    pub fn take(&mut self, baseline: &Passed, turn: usize, seed: u64) -> Option<Schedule> {
        let Passed { schedule, trace, .. } = baseline;
        let (rng, bursts) = (&mut Rng::from_key(seed), &trace.races.bursts);
        if bursts.is_empty() {
            return None;
        } else if turn % 2 == 1
            && let Some((_, stall)) = self.stalls.pop()
        {
            return Some(stall);
        }
        let mut faults = Vec::new();
        if turn % PLAIN_PERIOD < PLAIN_PERIOD - 1 {
            let known =
                rng.pick(&self.provoking).filter(|_| self.untried.is_empty() || rng.chance(0.5));
            let aimed = known.and_then(|(fault, clients)| {
                let (client, recovery) = rng.pick(clients)?;
                let burst = *rng.pick(&bursts[client])?;
                Some((
                    fault.clone(),
                    burst.saturating_sub(rng.duration(Duration::ZERO..*recovery + BURST)),
                ))
            });
            let first_try = || Some((self.untried.pop()?, Duration::ZERO));
            faults.extend(
                aimed
                    .or_else(first_try)
                    .map(|(it, at)| it.moved_to(Moment::Time(whole_millis(at)))),
            );
        }
        // Another seed has to boot real programs again.
        let seed = if trace.boots_programs() { schedule.seed } else { Some(seed) };
        Some(Schedule { faults, seed, preemption: preemption(trace, turn), ..schedule.clone() })
    }

    /// Takes a run with one fault that has passed.
    pub fn learn(&mut self, baseline: &Trace, run: &Passed) {
        let ([fault], [Some(start)]) = (&run.schedule.faults[..], &run.trace.starts[..]) else {
            return;
        };
        let is_new = |it: &&Visit| !self.routine.contains(&(it.client.clone(), it.point.clone()));
        let new = Vec::from_iter(run.trace.races.visits.iter().filter(is_new));
        let is_known = |(known, _): &(Fault, _)| {
            (known.action, &known.victim) == (fault.action, &fault.victim)
        };
        if PROVOKING.contains(&fault.action)
            && !baseline.is_narrowed
            && !self.provoking.iter().any(is_known)
        {
            let recoveries = baseline.races.bursts.keys().filter_map(|client| {
                let last = new.iter().filter(|it| it.client == *client).map(|it| it.at).max()?;
                Some((client.clone(), last.saturating_sub(start.at)))
            });
            let clients = Vec::from_iter(recoveries);
            self.provoking.extend((!clients.is_empty()).then(|| (fault.clone(), clients)));
        }
        if fault.action != Action::Stall {
            self.add_stalls(run, &new);
        }
    }

    /// Adds a stall for each visit that a burst of its client follows.
    fn add_stalls(&mut self, run: &Passed, visits: &[&Visit]) {
        let cause = run.schedule.faults.first().map(|it| (it.action, it.victim.clone()));
        let key = |visit: &Visit| (visit.client.clone(), visit.point.clone(), cause.clone());
        let mut repeats = Counter::default();
        for visit in visits.iter().filter(|it| !self.stalled.contains(&key(it))) {
            let mut bursts = run.trace.races.bursts.get(&visit.client).into_iter().flatten();
            let next = bursts.find(|burst| **burst + BURST > visit.at);
            let Some(((victim, nth), burst)) = visit.stall.clone().zip(next) else { continue };
            let needed = *burst + BURST - visit.at;
            let duration =
                self.durations.rounds().find(|it| *it >= needed).unwrap_or(self.durations.long);
            let moment = Moment::Call(nth, Call::Point(visit.point.clone()));
            let mut schedule = run.schedule.clone();
            schedule.faults.push(Fault::new(Action::Stall, victim, moment, duration));
            let cost = log(repeats.next(key(visit))) + log(needed.as_secs() as u32);
            self.stalls.push((cost, schedule));
        }
        self.stalled.extend(visits.iter().map(|visit| key(visit)));
        self.stalls.sort_by_key(|(cost, _)| std::cmp::Reverse(*cost));
    }
}

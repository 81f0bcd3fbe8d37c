//! Turns recorded points into schedules, most promising first.
//!
//! Each candidate has a cost, and cheaper ones run first. Equal costs are shuffled, so that a budget
//! that is too small still covers all victims and the whole run.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_env::Rng;

use super::injector::Trace;
use super::points::{Counter, Point, hash, log};
use super::schedule::{Action, Fault, Moment, Schedule};

/// Shorter than typical election timeouts.
pub(super) const SHORT: Duration = Duration::from_millis(500);
/// As long as the longest random chaos, which outlasts typical leases.
const LONG: Duration = Duration::from_secs(45);
const RANDOM_FAULTS_MAX: u64 = 6;

/// The schedules of a stage that fit its budget.
pub(super) struct Plan {
    pub schedules: Vec<Schedule>,
    pub candidates: usize,
}

/// A fault that could be added to a schedule.
struct Candidate<'a> {
    base: &'a Schedule,
    point: &'a Point,
    action: Action,
    duration: Duration,
    cost: u32,
    /// Whether it starts during the fault of `base`.
    overlaps: bool,
}

/// A run with one fault that passed.
pub(super) struct Single {
    pub schedule: Schedule,
    pub trace: Trace,
}

pub(super) fn singles(base: &Schedule, baseline: &Trace, budget: usize) -> Plan {
    cheapest(candidates(base, baseline), budget)
}

/// Prefers second faults at calls that only the first fault has caused, such as retries and recovery code.
pub(super) fn pairs(baseline: &Trace, singles: &[Single], budget: usize) -> Plan {
    let routine = classes(baseline);
    let mut similar = Counter::default();
    let mut all = Vec::new();
    for Single { schedule, trace } in singles {
        let first = &schedule.faults[0];
        let Some(start) = trace.starts[0] else { continue };
        let same_effect =
            similar.next(hash((first.action, &first.victim, first.duration, classes(trace))));
        for mut second in candidates(schedule, trace) {
            let Point { victim, moment, rank, at, .. } = second.point;
            let is_during = *at < start + first.duration;
            let is_overlap = *moment == Moment::DuringPrevious;
            if is_during && *victim == first.victim && second.action == first.action {
                continue;
            }
            let same_pair = similar.next(hash((
                first.action,
                &first.victim,
                is_during,
                rank.class,
                second.action,
                second.duration,
            )));
            let is_routine =
                if is_overlap { *victim == first.victim } else { routine.contains(&rank.class) };
            second.cost += penalty(first.action, &first.moment)
                + u32::from(is_routine)
                + log(same_effect.max(same_pair));
            all.push(Candidate { overlaps: is_during, ..second });
        }
    }
    spread_over_combinations(&mut all);
    cheapest(all, budget)
}

/// Far more pairs look new than fit the budget, so each combination of victims and second fault gets its turn.
fn spread_over_combinations(pairs: &mut [Candidate<'_>]) {
    sort_by_cost(pairs);
    let mut earlier = Counter::default();
    for second in pairs {
        let first = &second.base.faults[0];
        let combination =
            hash((&first.victim, &second.point.victim, second.action, second.overlaps));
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
    seeds
        .take(count)
        .map(|seed| Schedule {
            faults: Vec::new(),
            splits_reads: true,
            yields_at_locks: true,
            seed,
        })
        .collect()
}

/// Draws a schedule for another seed. Its run has similar points, although not exactly the same ones.
pub(super) fn random(baseline: &Trace, seed: u64) -> Schedule {
    let rng = &mut Rng::from_key(seed);
    let mut faults = Vec::new();
    for _ in 0..=rng.below(RANDOM_FAULTS_MAX) {
        let point = rng.pick(&baseline.points).expect("the baseline has points");
        let action = *rng.pick(&point.actions).expect("a point has actions");
        let moment = match (rng.below(4), &point.moment) {
            (0, Moment::Call(nth, call)) => {
                Moment::Call(nth + rng.below((*nth).into()) as u32, call.clone())
            }
            _ if action == Action::LoseReply => point.moment.clone(),
            (1, _) if !faults.is_empty() => Moment::DuringPrevious,
            (2, _) | (_, Moment::Time(_)) => {
                Moment::Time(whole_millis(rng.duration(Duration::ZERO..baseline.length)))
            }
            _ => point.moment.clone(),
        };
        let longest = *rng.pick(&[1, 5, 15, LONG.as_secs()]).expect("it is not empty");
        let duration = SHORT * (1 + rng.below(2 * longest) as u32);
        let duration = if is_instant(point, action) { Duration::ZERO } else { duration };
        faults.push(Fault { action, victim: point.victim.clone(), moment, duration });
    }
    Schedule {
        faults,
        splits_reads: rng.chance(0.3),
        yields_at_locks: rng.chance(0.5),
        seed: Some(seed),
    }
}

pub(super) fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

fn classes(trace: &Trace) -> BTreeSet<u64> {
    trace.points.iter().map(|point| point.rank.class).collect()
}

fn candidates<'a>(base: &'a Schedule, trace: &'a Trace) -> Vec<Candidate<'a>> {
    let mut all = Vec::new();
    for point in &trace.points {
        for &action in &point.actions {
            let cost = point.rank.level + penalty(action, &point.moment);
            let durations = durations(point, action, trace.length.saturating_sub(point.at));
            all.extend(durations.into_iter().map(|duration| Candidate {
                base,
                point,
                action,
                duration,
                cost,
                overlaps: false,
            }));
        }
    }
    all
}

fn durations(point: &Point, action: Action, remaining: Duration) -> Vec<Duration> {
    // If the long fault would outlast the test, its recovery would never be seen.
    let fitting = Duration::from_secs(remaining.as_secs() * 2 / 3);
    match fitting.as_secs() {
        _ if is_instant(point, action) => vec![Duration::ZERO],
        2.. if remaining < LONG + LONG / 10 => vec![SHORT, fitting, LONG],
        _ => vec![SHORT, LONG],
    }
}

fn is_instant(point: &Point, action: Action) -> bool {
    point.is_pod && action == Action::Kill
}

/// Gradual faults depend less on the exact call.
fn penalty(action: Action, moment: &Moment) -> u32 {
    match (action, moment) {
        (Action::Kill | Action::Pause | Action::PowerOff, _) => 0,
        (Action::Isolate | Action::LoseReply, _) | (_, Moment::Time(_)) => 0,
        _ => 3,
    }
}

fn cheapest(mut candidates: Vec<Candidate<'_>>, budget: usize) -> Plan {
    sort_by_cost(&mut candidates);
    let schedules = candidates.iter().take(budget).map(
        |&Candidate { base, point, action, duration, .. }| {
            base.with(Fault {
                action,
                victim: point.victim.clone(),
                moment: point.moment.clone(),
                duration,
            })
        },
    );
    Plan { schedules: schedules.collect(), candidates: candidates.len() }
}

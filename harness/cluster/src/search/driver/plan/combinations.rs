//! Plans the runs with two and three faults.
//!
//! Far more of them exist than fit any budget. Each key below names one way in which candidates are
//! alike, and a candidate costs more for each doubling of the earlier ones with its key.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use super::candidate::{Candidate, Passed, action_cost, sort_by_cost};
use crate::model::kinds::Action;
use crate::model::schedule::Moment;
use crate::search::shared::counter::{Counter, log};
use crate::search::shared::durations::{Choice, Durations};
use crate::search::shared::points::{Class, Point};
use crate::search::shared::trace::Trace;

/// First faults of the same kind that have led to the same calls.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Recovery<'a> {
    action: Action,
    victim: &'a str,
    duration: Duration,
    calls: BTreeSet<Class>,
}

/// Pairs that differ only in when and for how long their first fault occurs.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SamePair<'a> {
    first_action: Action,
    first_victim: &'a str,
    overlaps: bool,
    call: Class,
    second: Choice<'a>,
}

/// Pairs that hit the same two victims, and the second one in the same way.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SameVictims<'a> {
    victims: [&'a str; 2],
    second_action: Action,
    overlaps: bool,
}

/// Third faults of the same kind at the same call.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SameThird {
    call: Class,
    action: Action,
}

/// Prefers second faults at calls that only the first fault has caused, such as retries and recovery
/// code, and first faults that have met a rare condition. One crash loop at each call comes first.
pub(super) fn pairs<'a>(
    baseline: &Trace,
    singles: &'a [Rc<Passed>],
    durations: Durations,
) -> Vec<Candidate<'a>> {
    let routine = classes(baseline);
    let mut recoveries = Counter::default();
    let mut same_pairs = Counter::default();
    let mut looping_calls = BTreeSet::new();
    let mut all = Vec::new();
    let mut crash_loops = Vec::new();
    for (single, rarity_cost) in singles.iter().zip(rarity_costs(baseline, singles)) {
        let [first] = &single.schedule.faults[..] else { panic!("a single has one fault") };
        let same_recovery = recoveries.next(Recovery {
            action: first.action,
            victim: &first.victim,
            duration: first.duration,
            calls: classes(&single.trace),
        });
        for mut second in successors(single, durations) {
            let call = second.point.rank.class;
            if is_crash_loop(single, &second, durations) && looping_calls.insert(call) {
                crash_loops.push(Candidate { cost: 0, ..second });
                continue;
            }
            let same_pair = same_pairs.next(SamePair {
                first_action: first.action,
                first_victim: &first.victim,
                overlaps: second.overlaps,
                call,
                second: second.choice,
            });
            let is_routine = match second.point.moment {
                Moment::DuringPrevious => second.point.victim == first.victim,
                _ => routine.contains(&call),
            };
            second.cost += action_cost(first.action, &first.moment);
            second.cost +=
                first.action.traits().pair_cost + second.choice.action.traits().pair_cost;
            second.cost += u32::from(is_routine) + rarity_cost;
            second.cost += log(same_recovery.max(same_pair));
            all.push(second);
        }
    }
    spread_over_victims(&mut all);
    all.extend(crash_loops);
    sort_by_cost(&mut all);
    all
}

/// Returns a cost for each run: 0 if it has met the rarest of the conditions that the baseline has not, and 2 more
/// for each doubling of the runs that share its own rarest one.
fn rarity_costs(baseline: &Trace, runs: &[Rc<Passed>]) -> Vec<u32> {
    let usual = BTreeSet::from_iter(baseline.observed.met());
    let mut meetings = Counter::default();
    runs.iter().flat_map(|run| run.trace.observed.met()).for_each(|name| _ = meetings.next(name));
    let sharing = Vec::from_iter(runs.iter().map(|run| {
        let rare = run.trace.observed.met().filter(|name| !usual.contains(name));
        log(rare.map(|name| meetings.get(&name)).min().unwrap_or(runs.len() as u32))
    }));
    let fewest = sharing.iter().copied().min().unwrap_or_default();
    sharing.iter().map(|own| 2 * (own - fewest)).collect()
}

/// Returns whether a program is killed briefly at a call, and again when it repeats that call.
fn is_crash_loop(single: &Passed, second: &Candidate<'_>, durations: Durations) -> bool {
    let first = &single.schedule.faults[0];
    let short_kill = (Action::Kill, durations.short);
    (first.action, first.duration) == short_kill
        && (second.choice.action, second.choice.duration) == short_kill
        && second.point.rank.class == single.origin.class
        && !second.overlaps
}

/// Many pairs look new, so each combination of victims and second fault gets its turn.
fn spread_over_victims(pairs: &mut [Candidate<'_>]) {
    sort_by_cost(pairs);
    let mut earlier = Counter::default();
    for second in pairs {
        second.cost += log(earlier.next(SameVictims {
            victims: [&second.base.faults[0].victim, &second.point.victim],
            second_action: second.choice.action,
            overlaps: second.overlaps,
        }));
    }
}

/// Adds a third fault at calls that only the pair has caused. It also repeats the second fault
/// where its call comes up again, as in a crash loop.
pub(super) fn triples<'a>(
    baseline: &Trace,
    singles: &[Rc<Passed>],
    pairs: &'a [Rc<Passed>],
    durations: Durations,
) -> Vec<Candidate<'a>> {
    let mut known = classes(baseline);
    known.extend(singles.iter().flat_map(|single| classes(&single.trace)));
    // Three long outages in a row mostly test how long the test waits.
    let total_max = 2 * durations.long + durations.short;
    let mut same_thirds = Counter::default();
    let mut all = Vec::new();
    for pair in pairs {
        let [first, second] = &pair.schedule.faults[..] else { panic!("a pair has two faults") };
        for mut third in successors(pair, durations) {
            let Choice { action, duration, .. } = third.choice;
            let call = third.point.rank.class;
            let is_again =
                (call, action, duration) == (pair.origin.class, second.action, second.duration);
            let is_short = first.duration + second.duration + duration <= total_max;
            if is_short && (is_again || !known.contains(&call)) {
                third.cost += pair.origin.cost / 2;
                third.cost += u32::from(first.action != action) + u32::from(!is_again);
                third.cost += log(same_thirds.next(SameThird { call, action }));
                all.push(third);
            }
        }
    }
    sort_by_cost(&mut all);
    all
}

/// Returns the faults that could follow the last one of a run.
fn successors(run: &Passed, durations: Durations) -> Vec<Candidate<'_>> {
    let points = run.trace.points.iter().filter(|point| !point.rank.is_repeat);
    let all = points.flat_map(|point| {
        durations.choices(point, &run.trace).into_iter().map(move |it| (point, it))
    });
    let plain =
        all.filter(|(_, choice)| !choice.action.traits().needs_message && choice.damage.is_none());
    let cost = |point: &Point, action| point.rank.level + action_cost(action, &point.moment);
    plain
        .filter_map(|(point, choice)| successor(run, point, choice, cost(point, choice.action)))
        .collect()
}

/// Returns `None` if the victim would have the same fault twice at once.
pub(super) fn successor<'a>(
    run: &'a Passed,
    point: &'a Point,
    choice: Choice<'a>,
    cost: u32,
) -> Option<Candidate<'a>> {
    let (last, start) = (run.schedule.faults.last()?, run.trace.starts.last()?.as_ref()?);
    let overlaps = point.at < start.at + last.duration;
    let doubles = overlaps && point.victim == last.victim && choice.action == last.action;
    (!doubles).then_some(Candidate { base: &run.schedule, point, choice, cost, overlaps })
}

fn classes(trace: &Trace) -> BTreeSet<Class> {
    trace.points.iter().map(|point| point.rank.class).collect()
}

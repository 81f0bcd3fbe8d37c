//! Orders the schedules of a search, so that a small budget goes to the faults that find most.
//!
//! After the [`opening`], the faults take turns, and those that have found most bugs get more of them. Each has a queue
//! of its moments: first one of each class, such as "a deletion of a StatefulSet", then the other objects, then repeated
//! requests. The faults that differ from another one only in their status come last.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_env::Rng;

use super::opening;
use crate::search::record::history::{Entry, Kind};
use crate::search::record::injection::{Fault, Injection, Schedule};

/// The pause before a write of a user with which another step begins.
const STEP_PAUSE: Duration = Duration::from_millis(500);
/// The number of steps whose moments count as different.
const STEPS_MAX: usize = 6;
/// The number of turns that a fault spends on a moment of little promise.
const MINOR_TURNS: usize = 3;

/// Returns the number of rounds from one turn of a fault to its next.
fn interval(fault: Fault) -> usize {
    use Fault::*;
    match fault {
        ServerError => 1,
        ExpiredLease | DelayedWatch | LaggingWatch | ResourceOutage | Downtime => 2,
        Kill | LostAnswer | StaleCache | SecondReplica | ExpiredWatch | Partition => 3,
        Pause | Conflict | SlowClock | DeletedChild | ReplacedChild | ChangedChild => 4,
        DroppedConnections | GroupOutage | BrokenGroup | ErrorAfterWrite | Terminate => 6,
        // These precede all faults, and take no turns.
        SetField | ChangeField | RemoveField | RepairField | RevertField | Upgrade => 1,
        ApiserverRestart | ClosedWatch | TooManyRequests | Unavailable | Timeout | Unauthorized
        | Forbidden | TimeoutAfterWrite | EvictedPod | CrashedPod | LostNode | WebhookOutage => 16,
    }
}

/// Returns the place of a fault among those for a request that has had none.
pub(crate) fn rank_at_new_request(fault: Fault) -> (usize, Fault) {
    (if fault == Fault::Kill { 0 } else { interval(fault) }, fault)
}

/// What similar moments have in common.
type Class<'a> = (&'a str, &'a str, Option<&'a str>, bool, usize);

pub(super) fn class(entry: &Entry) -> Class<'_> {
    let mut parts = entry.moment.object.split('/');
    // The resource of a request for discovery is empty, so all of them have one class.
    let (resource, subresource) = (parts.next().unwrap_or_default(), parts.nth(2));
    let is_special = match &entry.kind {
        Kind::Event { is_terminating } => *is_terminating,
        Kind::Request(request) => request.status.is_none_or(|status| status >= 400),
        Kind::User => false,
    };
    // A list has a shorter name than an object of its resource.
    let is_read = entry.moment.verb == "GET" && entry.api().is_some() && !resource.is_empty();
    let depth = if is_read { entry.moment.object.split('/').take(3).count() } else { 0 };
    (&entry.moment.verb, resource, subresource.filter(|_| !resource.is_empty()), is_special, depth)
}

/// Returns the step of the workload in which each entry lies, from 1; 0 before the first.
pub(crate) fn steps(history: &[Entry]) -> Vec<usize> {
    let (mut step, mut last) = (0, None);
    let of = |entry: &Entry| {
        if entry.kind == Kind::User {
            step +=
                usize::from(last.replace(entry.at).is_none_or(|it| entry.at >= it + STEP_PAUSE));
        }
        step
    };
    history.iter().map(of).collect()
}

/// Returns whether a fault tests the election of a leader.
fn concerns_leases(fault: Fault) -> bool {
    matches!(fault, Fault::ExpiredLease | Fault::SlowClock | Fault::Pause)
}

/// Returns the indices of the moments of one fault, the most promising first, and whether each promises little.
fn queue(
    history: &[Entry],
    steps: &[usize],
    indices: Vec<usize>,
    wants_leases: bool,
) -> Vec<(usize, bool)> {
    let has_api = history.iter().any(|it| it.api().is_some());
    let mut classes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut names = BTreeSet::new();
    for index in indices {
        let (entry, step) = (&history[index], steps[index].min(STEPS_MAX));
        let is_repeated = !names.insert((entry.kind_name(), class(entry), step));
        classes.entry((is_repeated, class(entry), step)).or_default().push(index);
    }
    let mut ranked = Vec::new();
    let mut earlier = BTreeMap::<_, usize>::new();
    for ((is_repeated, class, step), members) in classes {
        let count = earlier.entry((is_repeated, class, step == 0)).or_default();
        let mut members: Vec<_> = members.into_iter().enumerate().collect();
        // The first member, then the one in the middle, then those at the quarters, and so on.
        members.sort_by_key(|(number, _)| number.reverse_bits());
        for (rank, (_, index)) in members.into_iter().enumerate() {
            let entry = &history[index];
            // Deletions and writes to outside systems leave the least room for a second attempt. Libraries repeat
            // what fails at the start or in an election.
            let urgency = match &entry.kind {
                Kind::Event { is_terminating: true } => 0,
                _ if entry.moment.verb == "DELETE" => 0,
                _ if entry.is_lease() && !wants_leases => 4,
                _ if entry.is_report() && !entry.is_lease() => 5,
                _ if entry.is_accepted_write() && !entry.is_change() && !entry.is_lease() => 4,
                Kind::Request(request) if request.is_write => {
                    usize::from(request.api.is_some() || !has_api)
                }
                _ if step == 0 => 4,
                Kind::Event { .. } | Kind::User => 2,
                Kind::Request(_) => 3,
            };
            let rank = rank + usize::from(is_repeated) + usize::from(urgency >= 4);
            ranked.push((rank, is_repeated, (*count).min(1), urgency, index));
        }
        *count += 1;
    }
    ranked.sort_unstable();
    ranked
        .into_iter()
        .map(|(_, is_repeated, _, urgency, it)| (it, is_repeated || urgency >= 4))
        .collect()
}

/// Returns whether a fault differs from an earlier one only in its status.
fn is_alike(fault: Fault) -> bool {
    fault.refusal().or(fault.false_answer()).is_some_and(|status| status != 500)
}

/// Returns every offered fault at its moment, the most promising first. `offers` has the faults of each entry.
pub(crate) fn single_faults(history: &[Entry], offers: &[Vec<Fault>]) -> Vec<Injection> {
    let steps = steps(history);
    let opening = opening::choose(history, &steps, offers);
    let taken: BTreeSet<_> = opening.iter().copied().collect();
    let mut moments: BTreeMap<Fault, Vec<usize>> = BTreeMap::new();
    for (index, faults) in offers.iter().enumerate() {
        faults.iter().for_each(|fault| moments.entry(*fault).or_default().push(index));
    }
    let mut turns = Vec::new();
    for (fault, indices) in moments {
        let (queue, mut spent) = (queue(history, &steps, indices, concerns_leases(fault)), 0);
        for (index, is_minor) in queue.into_iter().filter(|it| !taken.contains(&(it.0, fault))) {
            // The first turn of a fault costs no more, so that every fault comes early.
            let cost = if is_minor && spent > 0 { MINOR_TURNS } else { 1 };
            turns.push(((2 * spent + cost) * interval(fault), fault, index));
            spent += cost;
        }
    }
    turns.sort_unstable_by_key(|turn| (is_alike(turn.1), *turn));
    let all = opening.into_iter().chain(turns.into_iter().map(|(_, fault, index)| (index, fault)));
    all.map(|(index, fault)| Injection { fault, moment: history[index].moment.clone() }).collect()
}

/// Gives every second place to a fault that delays events. Both kinds keep their order.
pub(crate) fn alternate_with_late_watches(all: Vec<Injection>) -> Vec<Injection> {
    let (late, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.fault.delays_events());
    let (mut all, mut others) = (Vec::new(), others.into_iter());
    late.into_iter().for_each(|it| all.extend([it].into_iter().chain(others.next())));
    all.extend(others);
    all
}

/// Draws up to `count` different pairs of faults at different moments.
pub(crate) fn pairs(all: &[Injection], rng: &mut Rng, count: usize) -> Vec<Schedule> {
    let mut at_moment = BTreeMap::<_, usize>::new();
    all.iter().for_each(|injection| *at_moment.entry(&injection.moment).or_default() += 1);
    let choose = |count: usize| count * count.saturating_sub(1) / 2;
    let possible = choose(all.len()) - at_moment.into_values().map(choose).sum::<usize>();
    let mut drawn = BTreeSet::new();
    let mut pairs = Vec::new();
    while pairs.len() < count.min(possible) {
        let pair = [0, 1].map(|_| rng.below(all.len() as u64) as usize);
        let (first, second) = (pair[0].min(pair[1]), pair[0].max(pair[1]));
        if all[first].moment != all[second].moment && drawn.insert((first, second)) {
            pairs.push(Schedule(vec![all[first].clone(), all[second].clone()]));
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::record::history::{History, Request, Sender};

    fn injections(writes: &[&str], faults: &[Fault]) -> Vec<Injection> {
        let mut history = History::default();
        for object in writes {
            let request = Request { is_write: true, status: Some(200), ..Request::default() };
            history.add(Duration::ZERO, Sender::default(), "PUT", object, Kind::Request(request));
        }
        single_faults(&history.entries, &vec![faults.to_vec(); writes.len()])
    }

    #[test]
    fn new_classes_come_first_and_repetitions_are_spread() {
        let mut writes = vec!["leases/d/l"; 9];
        writes.extend(["pods/d/a", "pods/d/b", "pods/d/a/status"]);
        let all = injections(&writes, &[Fault::Kill]);
        let moments: Vec<_> = all.iter().map(|it| it.moment.to_string()).collect();
        let first = ["pods/d/a", "pods/d/a/status", "pods/d/b", "leases/d/l"];
        let expected = first.into_iter().chain(["leases/d/l#2", "leases/d/l#6"]);
        assert_eq!(moments[..6], expected.map(|it| format!("PUT {it}")).collect::<Vec<_>>());
        assert_eq!(all.len(), writes.len());
    }

    #[test]
    fn other_status_codes_have_one_early_turn_and_then_come_last() {
        let all =
            injections(&["pods/d/p"; 20], &[Fault::Forbidden, Fault::ServerError, Fault::Pause]);
        let places = all.iter().enumerate().filter(|(_, it)| it.fault == Fault::Forbidden);
        assert_eq!(
            Vec::from_iter(places.map(|it| it.0)),
            Vec::from_iter([2].into_iter().chain(41..60))
        );
    }

    #[test]
    fn every_fault_has_a_turn_before_one_has_all_its_moments() {
        let all = injections(&["pods/d/p"; 50], Fault::ALL);
        let early: BTreeSet<_> = all[..100].iter().map(|it| it.fault).collect();
        assert_eq!(early.len(), Fault::ALL.len());
    }

    #[test]
    fn late_watches_take_every_second_place_while_they_last() {
        let given =
            "kill@PUT a, kill@PUT b, kill@PUT c, delayed-watch@ADDED a, lagging-watch@ADDED b";
        let all = alternate_with_late_watches(given.parse::<Schedule>().expect("a schedule").0);
        let expected =
            "delayed-watch@ADDED a, kill@PUT a, lagging-watch@ADDED b, kill@PUT b, kill@PUT c";
        assert_eq!(Schedule(all).to_string(), expected);
    }

    #[test]
    fn pairs_are_different_and_have_different_moments() {
        let all = injections(&["pods/d/p"; 3], &[Fault::Kill, Fault::LostAnswer]);
        let pairs = pairs(&all, &mut Rng::from_key(1), 100);
        // 6 faults have 15 pairs, 3 of them at the same moment.
        assert_eq!(pairs.len(), 12);
        assert!(pairs.iter().all(|pair| pair.0[0].moment != pair.0[1].moment));
    }
}

//! Orders the schedules of a search, so that a small budget goes to the faults that find most.
//!
//! 1. A kill after each distinct write that changes something: most bugs lie between two writes.
//! 2. One fault at each kind of request that has had none, and a downtime and a stale cache at each step of the user.
//!    These also get every fourth place among the kills, so that a small budget has several kinds of faults.
//! 3. An error at each distinct write after a deletion by the user: a cleanup that swallows it gets no second attempt.
//! 4. The faults take turns, and those that have found most bugs get more of them. Each has a queue of its moments: first
//!    one of each class, such as "a deletion of a StatefulSet", then the other objects, then repeated requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_env::Rng;

use super::history::{Entry, Kind};
use super::injection::{Fault, Injection, Schedule};

/// The pause before a write of a user with which another step begins.
const STEP_PAUSE: Duration = Duration::from_millis(500);
/// The number of steps, of steps with one write, and of objects of one class in a step, that come before all turns.
const STEPS_MAX: usize = 6;
const REPEATS_MAX: usize = 3;
const OBJECTS_MAX: usize = 4;
/// The number of kills between two other faults.
const KILLS_IN_A_ROW: usize = 3;
/// The number of turns that a fault spends on a moment of little promise.
const MINOR_TURNS: usize = 3;

/// Returns the number of rounds from one turn of a fault to its next.
fn interval(fault: Fault) -> usize {
    use Fault::*;
    match fault {
        ServerError => 1,
        ExpiredLease | DelayedWatch | ResourceOutage | Downtime => 2,
        Kill | LostAnswer | StaleCache | SecondReplica | ExpiredWatch | Partition => 3,
        Pause | Conflict | SlowClock | DeletedChild | ReplacedChild | ChangedChild => 4,
        DroppedConnections | GroupOutage | BrokenGroup | ErrorAfterWrite | Terminate => 6,
        _ => 16,
    }
}

/// Returns the place of a fault among those for a request that has had none.
pub(super) fn rank_at_new_request(fault: Fault) -> (usize, Fault) {
    (if fault == Fault::Kill { 0 } else { interval(fault) }, fault)
}

/// What similar moments have in common.
type Class<'a> = (&'a str, &'a str, Option<&'a str>, bool, usize);

fn class(entry: &Entry) -> Class<'_> {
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
fn steps(history: &[Entry]) -> Vec<usize> {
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

/// Returns the faults that come before all turns, each with the index of its entry.
fn opening(history: &[Entry], steps: &[usize], offers: &[Vec<Fault>]) -> Vec<(usize, Fault)> {
    let (mut kills, mut at_steps, mut at_requests) = (Vec::new(), Vec::new(), Vec::new());
    let (mut writes, mut objects) =
        (BTreeMap::<_, BTreeSet<_>>::new(), BTreeMap::<_, usize>::new());
    for (index, entry) in history.iter().enumerate() {
        if !offers[index].contains(&Fault::Kill) || entry.is_report() || !entry.is_change() {
            continue;
        }
        let seen = writes.entry(entry.kind_name()).or_default();
        let count = objects.entry((class(entry), steps[index])).or_default();
        if seen.len() < REPEATS_MAX && *count < OBJECTS_MAX && seen.insert(steps[index]) {
            *count += 1;
            kills.push((index, Fault::Kill));
        }
    }
    let mut struck: BTreeSet<_> = kills.iter().map(|(index, _)| class(&history[*index])).collect();
    let mut begun = BTreeSet::new();
    for (index, entry) in history.iter().enumerate() {
        if entry.kind == Kind::User && steps[index] <= STEPS_MAX && begun.insert(steps[index]) {
            // A cache that stops before the first step has nothing that a later one could contradict.
            let faults = [Fault::Downtime, Fault::StaleCache].into_iter().take(steps[index]);
            at_steps.extend(faults.filter(|it| offers[index].contains(it)).map(|it| (index, it)));
        }
    }
    let requests = (0..history.len()).filter(|index| history[*index].request().is_some());
    for (index, _) in queue(history, steps, requests.collect(), true) {
        let fault = offers[index].iter().copied().min_by_key(|it| (interval(*it), *it));
        at_requests
            .extend(fault.filter(|_| struck.insert(class(&history[index]))).map(|it| (index, it)));
    }
    let mut all = interleave(kills, KILLS_IN_A_ROW, interleave(at_requests, 1, at_steps));
    for error in cleanups(history).map(|index| (index, Fault::ServerError)) {
        if offers[error.0].contains(&error.1) && !all.contains(&error) {
            all.push(error);
        }
    }
    all
}

/// Returns the indices of the distinct writes that follow a deletion by the user.
fn cleanups(history: &[Entry]) -> impl Iterator<Item = usize> {
    let (mut is_deleting, mut names, mut objects) = (false, BTreeSet::new(), BTreeMap::new());
    (0..history.len()).filter(move |index| {
        let entry = &history[*index];
        if entry.kind == Kind::User {
            is_deleting = entry.moment.verb.ends_with("DELETE");
        }
        is_deleting
            && entry.is_change()
            && !entry.is_report()
            && names.insert(entry.kind_name())
            && {
                let count = objects.entry(class(entry)).or_insert(0);
                *count += 1;
                *count <= OBJECTS_MAX
            }
    })
}

/// Puts one of `others` after every `count` of `items`, and the rest at the end.
fn interleave<T: Copy>(items: Vec<T>, count: usize, others: Vec<T>) -> Vec<T> {
    let (mut all, mut others) = (Vec::new(), others.into_iter());
    for chunk in items.chunks(count) {
        all.extend(chunk.iter().copied().chain(others.next()));
    }
    all.extend(others);
    all
}

/// Returns every offered fault at its moment, the most promising first. `offers` has the faults of each entry.
pub(crate) fn single_faults(history: &[Entry], offers: &[Vec<Fault>]) -> Vec<Injection> {
    let steps = steps(history);
    let opening = opening(history, &steps, offers);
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
    turns.sort_unstable();
    let all = opening.into_iter().chain(turns.into_iter().map(|(_, fault, index)| (index, fault)));
    all.map(|(index, fault)| Injection { fault, moment: history[index].moment.clone() }).collect()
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
    use crate::search::{History, Request, Sender};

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
        let first = ["pods/d/a", "pods/d/b", "pods/d/a/status", "leases/d/l"];
        let expected = first.into_iter().chain(["leases/d/l#2", "leases/d/l#6"]);
        assert_eq!(moments[..6], expected.map(|it| format!("PUT {it}")).collect::<Vec<_>>());
        assert_eq!(all.len(), writes.len());
    }

    #[test]
    fn kills_come_first_then_steps_and_one_fault_for_each_kind_of_request() {
        let mut history = History::default();
        let moments =
            "GET pods, USER-PATCH a, PUT b, PUT b, USER-PATCH a, GET c/d/e, GET c/d/f, PUT b";
        for (second, moment) in (0..).zip(moments.split(", ")) {
            let (verb, object) = moment.split_once(' ').expect("a moment");
            let request =
                Request { is_write: verb == "PUT", status: Some(200), ..Request::default() };
            let kind = if verb == "USER-PATCH" { Kind::User } else { Kind::Request(request) };
            history.add(Duration::from_secs(second), Sender::default(), verb, object, kind);
        }
        let offers = Vec::from_iter(history.entries.iter().map(Entry::faults));
        let all = single_faults(&history.entries, &offers);
        let expected = "kill@PUT b, kill@PUT b#3, server-error@GET c/d/e, downtime@USER-PATCH a, \
                        server-error@GET pods, downtime@USER-PATCH a#2, stale-cache@USER-PATCH a#2";
        assert_eq!(Schedule(all[..7].to_vec()).to_string(), expected);
        assert_eq!(BTreeSet::from_iter(&all).len(), offers.concat().len());
    }

    #[test]
    fn small_budget_has_other_faults_and_no_kill_after_a_lock_or_a_write_without_effect() {
        let mut history = History::default();
        for object in ["lock", "same", "a", "b", "c", "d"] {
            let api = Some(Box::default());
            let request = Request { is_write: true, status: Some(200), api, ..Request::default() };
            let kind = Kind::Request(request);
            let (index, _) = history.add(Duration::ZERO, Sender::default(), "PUT", object, kind);
            history.entries[index].is_lock = object == "lock";
            history.entries[index].changes = (object != "same").then(BTreeMap::new);
        }
        let offers = Vec::from_iter(history.entries.iter().map(Entry::faults));
        let all = single_faults(&history.entries, &offers);
        let expected = "kill@PUT a, kill@PUT b, kill@PUT c, server-error@PUT lock, kill@PUT d, \
                        server-error@PUT same";
        assert_eq!(Schedule(all[..6].to_vec()).to_string(), expected);
    }

    #[test]
    fn list_and_each_write_of_a_deletion_get_an_error_before_all_turns() {
        let mut history = History::default();
        let moments = "USER-PATCH t/d/a, GET c/d/r, GET c/d, PUT c/d/r, PUT t/d/a, \
                       USER-DELETE t/d/a, PUT c/d/r, PUT t/d/a";
        for (second, moment) in (0..).zip(moments.split(", ")) {
            let (verb, object) = moment.split_once(' ').expect("a moment");
            let (is_write, api) = (verb == "PUT", Some(Box::default()));
            let request = Request { is_write, status: Some(200), api, ..Request::default() };
            let kind = if verb.starts_with("USER") { Kind::User } else { Kind::Request(request) };
            let at = Duration::from_secs(second);
            let (index, _) = history.add(at, Sender::default(), verb, object, kind);
            history.entries[index].changes = is_write.then(BTreeMap::new);
        }
        let offers = Vec::from_iter(history.entries.iter().map(Entry::faults));
        let first = opening(&history.entries, &steps(&history.entries), &offers);
        let errors = first.iter().filter(|it| it.1 == Fault::ServerError);
        let moments = Vec::from_iter(errors.map(|it| history.entries[it.0].moment.to_string()));
        assert_eq!(moments, ["GET c/d/r", "GET c/d", "PUT c/d/r#2", "PUT t/d/a#2"]);
    }

    #[test]
    fn every_fault_has_a_turn_before_one_has_all_its_moments() {
        let all = injections(&["pods/d/p"; 50], Fault::ALL);
        let early: BTreeSet<_> = all[..100].iter().map(|it| it.fault).collect();
        assert_eq!(early.len(), Fault::ALL.len());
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

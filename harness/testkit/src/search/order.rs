//! Orders the schedules of a search, so that a small budget goes to moments and faults unlike those already tried.
//!
//! Each fault has a queue of its moments: first one of each class, such as "a deletion of a StatefulSet", then the
//! other objects, then repeated requests, spread over the run. The faults take turns, and those that have found
//! most bugs get more of them.

use std::collections::{BTreeMap, BTreeSet};

use harness_env::Rng;

use super::history::{Entry, Kind};
use super::injection::{Fault, Injection, Schedule};

/// Returns the number of rounds from one turn of a fault to its next.
fn interval(fault: Fault) -> usize {
    use Fault::*;
    match fault {
        Kill | ServerError => 1,
        ExpiredLease => 2,
        LostAnswer | StaleCache | SecondReplica | Downtime | DelayedWatch | ExpiredWatch => 3,
        Pause | Conflict | SlowClock | DeletedChild | ReplacedChild | ChangedChild => 4,
        DroppedConnections | Partition | BrokenGroup | ErrorAfterWrite | Terminate => 6,
        _ => 10,
    }
}

/// Returns what similar moments have in common.
fn class(entry: &Entry) -> (&str, &str, Option<&str>, bool) {
    let mut parts = entry.moment.object.split('/');
    // The resource of a request for discovery is empty, so all of them have one class.
    let (resource, subresource) = (parts.next().unwrap_or_default(), parts.nth(2));
    let is_special = match &entry.kind {
        Kind::Event { is_terminating } => *is_terminating,
        Kind::Request(request) => request.status.is_none_or(|status| status >= 400),
    };
    (&entry.moment.verb, resource, subresource.filter(|_| !resource.is_empty()), is_special)
}

/// Returns the moments of one fault, the most promising first.
fn queue(entries: Vec<&Entry>) -> Vec<&Entry> {
    let mut classes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut names = BTreeSet::new();
    for (position, entry) in entries.into_iter().enumerate() {
        let is_repeated = !names.insert((entry.name(), class(entry)));
        classes.entry((is_repeated, class(entry))).or_default().push((position, entry));
    }
    let mut ranked = Vec::new();
    for ((is_repeated, _), members) in classes {
        let mut members: Vec<_> = members.into_iter().enumerate().collect();
        // The first member, then the one in the middle, then those at the quarters, and so on.
        members.sort_by_key(|(number, _)| number.reverse_bits());
        for (rank, (_, (position, entry))) in members.into_iter().enumerate() {
            // Deletions leave the least room for a second attempt, and reads the most.
            let urgency = match &entry.kind {
                Kind::Event { is_terminating } => usize::from(!is_terminating),
                Kind::Request(request) => 1 + usize::from(!request.is_write),
            };
            ranked.push(((rank + usize::from(is_repeated), is_repeated, urgency, position), entry));
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, entry)| entry).collect()
}

/// Returns every offered fault at its moment, the most promising first.
pub(crate) fn single_faults<'a>(
    offers: impl Iterator<Item = (&'a Entry, Fault)>,
) -> Vec<Injection> {
    let mut moments: BTreeMap<Fault, Vec<&Entry>> = BTreeMap::new();
    offers.for_each(|(entry, fault)| moments.entry(fault).or_default().push(entry));
    let mut turns = Vec::new();
    for (fault, entries) in moments {
        for (turn, entry) in queue(entries).into_iter().enumerate() {
            let injection = Injection { fault, moment: entry.moment.clone() };
            turns.push(((turn + 1) * interval(fault), injection));
        }
    }
    turns.sort();
    turns.into_iter().map(|(_, injection)| injection).collect()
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
    use std::time::Duration;

    use super::*;
    use crate::search::{History, Request, Sender};

    fn injections(writes: &[&str], faults: &[Fault]) -> Vec<Injection> {
        let mut history = History::default();
        for object in writes {
            let request = Request { is_write: true, status: Some(200), ..Request::default() };
            history.add(Duration::ZERO, Sender::default(), "PUT", object, Kind::Request(request));
        }
        single_faults(history.entries.iter().flat_map(|it| faults.iter().map(move |f| (it, *f))))
    }

    #[test]
    fn new_classes_come_first_and_repetitions_are_spread() {
        let mut writes = vec!["leases/d/l"; 9];
        writes.extend(["pods/d/a", "pods/d/b", "pods/d/a/status"]);
        let all = injections(&writes, &[Fault::Kill]);
        let moments: Vec<_> = all.iter().map(|it| it.moment.to_string()).collect();
        let first = ["leases/d/l", "pods/d/a", "pods/d/a/status", "pods/d/b"];
        let expected = first.into_iter().chain(["leases/d/l#2", "leases/d/l#6"]);
        assert_eq!(moments[..6], expected.map(|it| format!("PUT {it}")).collect::<Vec<_>>());
        assert_eq!(all.len(), writes.len());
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

//! Checks Raft's invariants (Ongaro 2014, figure 3.2) over random schedules with lost, late and
//! duplicated messages, partitions, crashes that lose unsaved data, snapshots and membership
//! changes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use mini_etcd::raft::{Config, Role, Storage};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::RngSeed;

use crate::raft_support::action::{Action, action, config};
use crate::raft_support::cluster::Cluster;
use crate::raft_support::member::Member;

/// The observations of all members.
#[derive(Default)]
struct Seen {
    /// The leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// The state after each applied index.
    states: BTreeMap<u64, u64>,
    /// The term of each applied entry.
    committed: BTreeMap<u64, u64>,
    /// The commit index of each running member.
    commits: BTreeMap<u64, u64>,
    /// The highest commit index of all members at the request of each read.
    reads: BTreeMap<u64, u64>,
    answered: usize,
}

impl Seen {
    fn check(&mut self, id: u64, member: &mut Member) {
        let status = member.raw.status();
        if status.role == Role::Leader {
            let led = *self.leaders.entry(status.term).or_insert(id);
            assert_eq!(led, id, "election safety: two leaders in term {}", status.term);
            self.leader_is_complete(status.term, member);
        }
        for (index, hash) in member.machine.history.drain(..) {
            let seen = *self.states.entry(index).or_insert(hash);
            assert_eq!(seen, hash, "state machine safety: {id:x} differs at index {index}");
            if let Ok(term) = member.storage.term(index) {
                let known = *self.committed.entry(index).or_insert(term);
                assert_eq!(known, term, "{id:x} applied another entry at {index}");
            }
        }
        let before = self.commits.insert(id, status.commit).unwrap_or(0);
        assert!(status.commit >= before, "{id:x} went back from commit {before}");
        for read in member.reads.drain(..) {
            let ctx = u64::from_be_bytes(read.ctx.as_ref().try_into().unwrap());
            let floor = self.reads[&ctx];
            assert!(read.index >= floor, "read {ctx} sees {}, {floor} was there", read.index);
            self.answered += 1;
        }
    }

    /// Leader completeness: the log of each leader contains all entries committed in earlier terms.
    fn leader_is_complete(&self, term: u64, leader: &Member) {
        let (first, last) = (leader.storage.first_index(), leader.storage.last_index());
        for (&index, &committed) in self.committed.range(first..) {
            if committed < term {
                assert!(index <= last, "leader of {term} lacks committed entry {index}");
                assert_eq!(leader.storage.term(index), Ok(committed), "entry {index}");
            }
        }
    }
}

/// Log matching: logs that agree on the term of an entry agree on all earlier entries.
fn logs_match(cluster: &Cluster<Member>) {
    let disks: Vec<_> = cluster.slots.values().map(|s| &s.disk).collect();
    for (n, a) in disks.iter().enumerate() {
        for b in &disks[n + 1..] {
            let lo = a.first_index().max(b.first_index());
            let hi = a.last_index().min(b.last_index());
            let agree = |&i: &u64| a.term(i) == b.term(i);
            if let Some(top) = (lo..=hi).rev().find(agree) {
                assert!((lo..top).all(|i| agree(&i)), "log matching broken below {top}");
            }
        }
    }
}

fn check(size: u64, config: Config, seed: u64, prompt: bool, schedule: &[Action]) -> Seen {
    let seen = Rc::new(RefCell::new(Seen::default()));
    let observer = Rc::clone(&seen);
    let after = Box::new(move |id: u64, m: &mut Member| observer.borrow_mut().check(id, m));
    let mut cluster: Cluster<Member> = Cluster::new(size, config, seed, after);
    cluster.prompt = prompt;
    let asked = Rc::clone(&seen);
    cluster.before_read = Box::new(move |ctx| {
        let mut seen = asked.borrow_mut();
        let floor = seen.states.keys().last().copied().unwrap_or(0);
        seen.reads.insert(ctx, floor);
    });
    for &action in schedule {
        cluster.run(action);
        let mut seen = seen.borrow_mut();
        let alive = cluster.alive();
        seen.commits.retain(|id, _| alive.contains(id)); // a crash may lose an unsaved commit
        drop(seen);
        logs_match(&cluster);
    }
    drop(cluster);
    Rc::try_unwrap(seen).ok().expect("the cluster is gone").into_inner()
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 400,
        rng_seed: RngSeed::Fixed(0x2017_1027),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "slow"]
    fn raft_invariants_hold_under_random_schedules(
        size in prop_oneof![Just(1u64), Just(3), Just(3), Just(5)],
        config in config(),
        seed in any::<u32>(),
        prompt in any::<bool>(),
        schedule in proptest::collection::vec(action(), 50..400),
    ) {
        check(size, config, seed.into(), prompt, &schedule);
    }
}

#[test]
fn random_schedules_reach_elections_commits_and_reads() {
    let mut runner = proptest::test_runner::TestRunner::new(ProptestConfig {
        rng_seed: RngSeed::Fixed(7),
        failure_persistence: None,
        ..ProptestConfig::default()
    });
    let schedules = proptest::collection::vec(action(), 300..301);
    let (mut terms, mut applied, mut reads) = (0, 0, 0);
    for seed in 0..20 {
        let schedule = schedules.new_tree(&mut runner).unwrap().current();
        let config = Config { election_tick: 5, ..Config::new(1) };
        let seen = check(3, config, seed, true, &schedule);
        terms += seen.leaders.len();
        applied += seen.states.len();
        reads += seen.answered;
    }
    assert!(terms > 40 && applied > 200 && reads > 20, "{terms} {applied} {reads}");
}

//! Leaders: election safety, leader completeness and commit.

use std::collections::BTreeSet;

use mini_etcd::raft::{Role, Status};

use super::{Checker, Invariant};

impl Checker {
    pub(super) fn advanced(&mut self, id: u64, status: &Status) {
        let leads = (status.role == Role::Leader).then_some(status.term);
        let member = self.members.entry(id).or_default();
        let before = std::mem::replace(&mut member.commit, status.commit);
        let led = std::mem::replace(&mut member.leads, leads);
        let mut counted = std::mem::take(&mut member.counted);
        if status.commit < before {
            let text =
                format!("commit index of member {id:x} fell from {before} to {}", status.commit);
            self.report_violation(Invariant::MonotonicCommit, text);
        }
        if leads.is_none() {
            return;
        }
        let leader = *self.leaders.entry(status.term).or_insert(id);
        if leader != id {
            let text = format!("{leader:x} and {id:x} both lead term {}", status.term);
            self.report_violation(Invariant::ElectionSafety, text);
        }
        if led != leads {
            self.check_completeness(id, status.term);
        }
        if status.commit > before {
            counted.push(status.voters.clone());
            self.check_commit(id, status, before, &counted);
        }
        let member = self.members.entry(id).or_default();
        member.counted = vec![status.voters.clone()];
    }

    fn check_completeness(&mut self, id: u64, term: u64) {
        let disk = &self.members[&id].disk;
        let lacks = self
            .committed
            .range(disk.snapshot.0 + 1..)
            .find(|(index, committed)| **committed < term && !disk.has(**index, **committed));
        if let Some((index, committed)) = lacks {
            let text =
                format!("leader {id:x} of term {term} lacks entry {index} of term {committed}");
            self.report_violation(Invariant::LeaderCompleteness, text);
        }
    }

    /// Checks the entries by which the commit index of a leader increased.
    fn check_commit(&mut self, id: u64, status: &Status, before: u64, counted: &[BTreeSet<u64>]) {
        let disk = &self.members[&id].disk;
        let commit = status.commit;
        let of_leader = disk.log.get(&commit).map(|entry| entry.term);
        let new: Vec<(u64, u64)> = disk
            .log
            .range(before + 1..=commit)
            .map(|(index, entry)| (*index, entry.term))
            .collect();
        if of_leader.is_some_and(|term| term != status.term) {
            let text = format!(
                "leader {id:x} of term {} committed entry {commit} of term {} by counting replicas",
                status.term,
                of_leader.unwrap_or_default()
            );
            self.report_violation(Invariant::CommitByQuorum, text);
        }
        let have = |voter: &&u64| {
            let disk = self.members.get(voter).map(|member| &member.disk);
            disk.is_some_and(|disk| disk.has(commit, status.term))
        };
        // The voters can have changed since the last observation.
        let is_quorum =
            |voters: &BTreeSet<u64>| voters.iter().filter(have).count() * 2 > voters.len();
        if of_leader == Some(status.term) && !counted.iter().any(is_quorum) {
            let voters = &status.voters;
            let text = format!(
                "leader {id:x} committed entry {commit} of term {}, which {} of {} voters have on \
                 disk",
                status.term,
                voters.iter().filter(have).count(),
                voters.len()
            );
            self.report_violation(Invariant::CommitByQuorum, text);
        }
        for (index, term) in new {
            self.commits(id, index, term);
        }
    }
}

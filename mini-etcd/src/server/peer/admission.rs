//! Keeps a member without data out of Raft until it is clear that it has not lost them.
//!
//! A member that has lost its disk must not vote or acknowledge entries: other members still count
//! on what it promised before. It cannot know that itself, so it asks in the handshake and waits
//! for the responses of a quorum. It also waits for members that accept connections without a
//! response, because a suspended member may be the only one that knows. It does not wait for members
//! that cannot be reached: a new cluster starts while some of its members are down.
//!
//! etcd asks too, but starts if the first response is missing, and never asks when it joins a
//! cluster (etcd 3.1–3.5 etcdserver/cluster_util.go `isMemberBootstrapped`).

use std::collections::{BTreeMap, BTreeSet};

use harness_env::Lock;

use crate::server::signal::Signal;

/// Whether this member takes part in Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// It has no data and waits for the other members.
    Waiting,
    Admitted,
    /// Another member knows that it took part before.
    Refused,
}

/// The result of the last attempt to connect to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Contact {
    /// It accepts connections without a response, or the first attempt has not ended.
    Silent,
    Unreachable,
    Welcome,
}

/// The admission of this member to Raft, and the members that this one does not admit again.
pub(crate) struct Admission {
    standing: Signal<Standing>,
    contacts: Lock<BTreeMap<u64, Contact>>,
    /// Members that have taken part in Raft, besides those that the state and the log show.
    participants: Lock<BTreeSet<u64>>,
}

impl Admission {
    /// Creates the state of a member that has data or is alone (`is_granted`), or that has to wait.
    pub fn new(is_granted: bool, participants: BTreeSet<u64>) -> Self {
        let standing = if is_granted { Standing::Admitted } else { Standing::Waiting };
        let (contacts, participants) = (Lock::default(), Lock::new(participants));
        Admission { standing: Signal::new(standing), contacts, participants }
    }

    pub fn is_granted(&self) -> bool {
        self.standing.get() == Standing::Admitted
    }

    pub async fn granted(&self) {
        self.standing.wait(|standing| standing == Standing::Admitted).await;
    }

    pub async fn refused(&self) {
        self.standing.wait(|standing| standing == Standing::Refused).await;
    }

    /// Keeps this member out of Raft, unless it was admitted while the response was on its way.
    pub(super) fn refuse(&self) {
        if self.standing.get() == Standing::Waiting {
            self.standing.set(Standing::Refused);
        }
    }

    pub(super) fn is_participant(&self, member: u64) -> bool {
        self.participants.lock().contains(&member)
    }

    pub(super) fn add_participant(&self, member: u64) {
        self.participants.lock().insert(member);
    }

    /// Waits for the response of this member, too.
    pub(super) fn expect(&self, member: u64) {
        self.contacts.lock().entry(member).or_insert(Contact::Silent);
    }

    pub(super) fn record(&self, member: u64, contact: Contact) {
        if self.standing.get() != Standing::Waiting {
            return;
        }
        if contact == Contact::Silent {
            tracing::info!(
                kind = "etcd.waiting",
                "this member has no data and waits for member {member:x}, which accepts connections \
                 without a response"
            );
        }
        let mut contacts = self.contacts.lock();
        contacts.insert(member, contact);
        let count = |which| contacts.values().filter(|contact| **contact == which).count();
        let is_quorum = (count(Contact::Welcome) + 1) * 2 > contacts.len() + 1;
        if is_quorum && count(Contact::Silent) == 0 {
            self.standing.set(Standing::Admitted);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a member without data is admitted after these contacts.
    fn is_admitted(contacts: &[Contact]) -> bool {
        let admission = Admission::new(false, BTreeSet::new());
        (0..).zip(contacts).for_each(|(member, _)| admission.expect(member));
        (0..).zip(contacts).for_each(|(member, contact)| admission.record(member, *contact));
        admission.is_granted()
    }

    #[test]
    fn member_without_data_needs_a_quorum_and_no_silent_member() {
        use Contact::{Silent, Unreachable, Welcome};
        let cases = [
            (&[Welcome, Welcome][..], true),
            (&[Welcome, Unreachable], true),
            (&[Unreachable, Unreachable], false),
            (&[Welcome, Silent], false),
            (&[Welcome, Welcome, Unreachable, Unreachable], true),
            (&[Welcome, Unreachable, Unreachable, Unreachable], false),
            (&[Welcome, Welcome, Welcome, Silent], false),
        ];
        for (contacts, admitted) in cases {
            assert_eq!(is_admitted(contacts), admitted, "{contacts:?}");
        }
    }

    #[test]
    fn refused_member_is_never_admitted() {
        let admission = Admission::new(false, BTreeSet::new());
        admission.refuse();
        admission.record(1, Contact::Welcome);
        assert!(!admission.is_granted());
    }
}

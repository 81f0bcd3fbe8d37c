//! Commands that an operator runs with `etcdctl`, if only etcd is simulated.

use crate::action::kind::ActionKind as Kind;
use crate::action::notation::{Parts, text};
use crate::action::target::Target;

/// An `etcdctl` command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EtcdctlAction {
    /// Removes a member and adds one on another machine.
    Replace(Target),
    /// Removes the members that do not answer. Adds one on another machine for each if the flag is
    /// set.
    RemoveUnresponsive(bool),
    /// Writes a key through one member.
    Put(Target),
    /// Reads all keys through one member; a serializable read if the flag is set.
    Get(Target, bool),
    /// Compares the store with all acknowledged writes.
    Audit,
}

impl EtcdctlAction {
    /// Returns its name in events and results.
    pub fn name(&self) -> &'static str {
        self.parts().0.event_name()
    }

    pub(super) fn parts(&self) -> Parts {
        match self {
            EtcdctlAction::Replace(on) => (Kind::EtcdReplace, vec![text(on.text())]),
            EtcdctlAction::RemoveUnresponsive(false) => (Kind::RemoveSilentMembers, vec![]),
            EtcdctlAction::RemoveUnresponsive(true) => (Kind::ReplaceSilentMembers, vec![]),
            EtcdctlAction::Put(member) => (Kind::Put, vec![text(member.text())]),
            EtcdctlAction::Get(member, serializable) => {
                (Kind::Get, vec![text(member.text()), Some((*serializable).into())])
            }
            EtcdctlAction::Audit => (Kind::Audit, vec![]),
        }
    }

    pub(super) fn target_mut(&mut self) -> Option<&mut Target> {
        match self {
            EtcdctlAction::Replace(on) | EtcdctlAction::Put(on) | EtcdctlAction::Get(on, _) => {
                Some(on)
            }
            EtcdctlAction::RemoveUnresponsive(_) | EtcdctlAction::Audit => None,
        }
    }
}

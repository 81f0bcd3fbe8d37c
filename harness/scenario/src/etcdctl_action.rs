//! Commands that an operator runs with `etcdctl`, if only etcd is simulated.

use super::arguments::{Arguments, Parts, event_name, text};
use super::error::Problem;
use super::target::Target;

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
        event_name(self.parts().0)
    }

    /// Whether the action called `name` can leave etcd with fewer members.
    pub(super) fn may_remove_members(name: &str) -> bool {
        ["etcd-replace", "remove-silent-members", "replace-silent-members", "chaos"].contains(&name)
    }

    pub(super) fn parts(&self) -> Parts {
        match self {
            EtcdctlAction::Replace(on) => ("etcd-replace", vec![("on", text(on.text()))]),
            EtcdctlAction::RemoveUnresponsive(false) => ("remove-silent-members", vec![]),
            EtcdctlAction::RemoveUnresponsive(true) => ("replace-silent-members", vec![]),
            EtcdctlAction::Put(member) => ("put", vec![("member", text(member.text()))]),
            EtcdctlAction::Get(member, serializable) => {
                let serializable = ("serializable", Some((*serializable).into()));
                ("get", vec![("member", text(member.text())), serializable])
            }
            EtcdctlAction::Audit => ("audit", vec![]),
        }
    }

    /// Returns the command called `name`, which must be one of `etcdctl`.
    pub(super) fn resolve(name: &str, args: &Arguments) -> Result<Self, Problem> {
        let step = args.step;
        let member = || args.target("member", &step.member);
        Ok(match name {
            "etcd-replace" => EtcdctlAction::Replace(args.target("on", &step.on)?),
            "remove-silent-members" => EtcdctlAction::RemoveUnresponsive(false),
            "replace-silent-members" => EtcdctlAction::RemoveUnresponsive(true),
            "put" => EtcdctlAction::Put(member()?),
            "get" => {
                let serializable = step.serializable.as_ref().is_some_and(|flag| *flag.get_ref());
                EtcdctlAction::Get(member()?, serializable)
            }
            _ => EtcdctlAction::Audit,
        })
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

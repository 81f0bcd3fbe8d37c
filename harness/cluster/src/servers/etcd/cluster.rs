//! The etcd members of a run.

use std::cell::RefCell;

use super::members::Etcd;
use crate::hosts::names::names;
use crate::hosts::units::units;
use crate::state::{self, world};

/// The name of the program, and of all its members together.
pub(super) const ETCD: &str = "etcd";

struct Members(RefCell<Etcd>);

/// Returns the current members.
#[track_caller]
pub(crate) fn members() -> Etcd {
    let advice = "this simulation has no etcd; add `.etcd(Etcd::members(3))`";
    state::require::<Members>(advice).0.borrow().clone()
}

pub(super) fn set_members(etcd: Etcd) {
    *state::get::<Members>().0.borrow_mut() = etcd;
}

pub(crate) fn start(etcd: &Etcd) {
    state::add(Members(etcd.clone().into()));
    (0..etcd.hosts().len()).for_each(|index| start_member(etcd, index));
    names().publish_program(ETCD);
}

/// A member keeps the flags of its first start, until a backup is restored.
pub(super) fn start_member(etcd: &Etcd, index: usize) {
    let (first, (host, _)) = (etcd.clone(), etcd.hosts().swap_remove(index));
    units().start(&host.clone(), ETCD, move || {
        let now = members();
        match now.hosts().iter().position(|(own, _)| *own == host) {
            Some(index) if now.restores > first.restores => now.start_member(world(), index),
            _ => first.start_member(world(), index),
        }
    });
}

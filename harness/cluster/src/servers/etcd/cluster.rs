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
    for (index, (host, _)) in etcd.hosts().into_iter().enumerate() {
        let etcd = etcd.clone();
        units().start(&host, ETCD, move || etcd.start_member(world(), index));
    }
    names().publish_program(ETCD);
}

//! The hosts of a run. The simulator needs all machines in advance, so a new host takes a spare one.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

use crate::model::naming::spare_host;
use crate::state::{self, config, world};

pub(crate) struct Machines {
    /// In the order of their creation.
    names: RefCell<Vec<String>>,
    spare: RefCell<Range<usize>>,
    /// Called when there is a new host or pod.
    pub(super) on_growth: fn(),
}

pub(crate) fn machines() -> Rc<Machines> {
    state::get()
}

impl Machines {
    pub fn new(names: Vec<String>, on_growth: fn()) -> Self {
        Machines { names: names.into(), spare: RefCell::new(0..config().max_hosts), on_growth }
    }

    pub fn names(&self) -> Vec<String> {
        self.names.borrow().clone()
    }

    pub fn contains(&self, host: &str) -> bool {
        self.names.borrow().iter().any(|name| name == host)
    }

    pub(super) fn zones(&self) -> BTreeSet<String> {
        let names = self.names.borrow();
        names.iter().map(|host| world().zone(host)).filter(|zone| !zone.is_empty()).collect()
    }

    #[track_caller]
    pub(super) fn add(&self, name: &str, zone: &str) {
        assert!(!self.contains(name), "the host {name} exists");
        let Some(spare) = self.spare.borrow_mut().next() else {
            panic!("the test adds more than {} hosts; raise `max_hosts`", config().max_hosts)
        };
        world().claim_machine(&spare_host(spare), name, zone);
        self.names.borrow_mut().push(name.to_owned());
        (self.on_growth)();
    }
}

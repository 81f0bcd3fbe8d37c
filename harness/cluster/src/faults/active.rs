//! The faults that last until they are ended.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use harness_sim::{Fate, FaultId};

use super::places::{Key, Scoped};
use crate::hosts::places::places_of;
use crate::hosts::target::Target;
use crate::state::observer::observer;
use crate::state::report::{Effect, EntryId, Shown, report};
use crate::state::transfer::Transfer;
use crate::state::{self, world};

/// Ends a fault.
pub(crate) type Undo = Box<dyn FnOnce()>;

/// A fault that lasts until [`end`](Self::end) or [`Sim::heal`](crate::Sim::heal). Dropping the handle
/// does not end it.
#[derive(Clone, Copy, Debug)]
pub struct ActiveFault {
    entry: EntryId,
}

impl ActiveFault {
    /// Ends the fault.
    pub fn end(self) {
        let was_active = faults().stop(self.entry);
        report().log_end(self.entry, was_active);
    }

    /// Narrows a [`chaos`](crate::Sim::chaos) call to the statements, requests and files whose names contain
    /// `pattern`, in any case. A `*` stands for any text, and each further call adds a pattern.
    ///
    /// A search's summary shows those names, such as `db: update stock set count = count - *` and `api: PUT /orders/*`.
    ///
    /// # Panics
    /// If this is any other fault, or has ended.
    #[track_caller]
    pub fn only_at(self, pattern: &str) -> Self {
        let faults = faults();
        let is_chaos = matches!(faults.active.borrow().get(&self.entry), Some(Lasting::Chaos(_)));
        assert!(is_chaos, "only a `chaos` call can be narrowed, until it ends");
        observer().evaluate(aim_condition(pattern), false);
        faults.aims.borrow_mut().entry(self.entry).or_default().push(pattern.to_owned());
        self
    }
}

/// A search fails if no run meets this, so a misspelt pattern cannot remove coverage.
fn aim_condition(pattern: &str) -> String {
    format!("a statement, request or file that matches {pattern:?}")
}

pub(crate) struct Faults {
    /// By the entry that announces each, so in the order of their starts.
    active: RefCell<BTreeMap<EntryId, Lasting>>,
    /// Called with the hosts that have just lost power.
    pub(super) on_power_loss: fn(&[String]),
    /// Begins the failover of a host. Returns whether it has such a server.
    pub(super) fail_over: fn(&str) -> bool,
    /// The patterns of the `chaos` calls that are narrowed.
    aims: RefCell<BTreeMap<EntryId, Vec<String>>>,
}

pub(crate) fn faults() -> Rc<Faults> {
    state::get()
}

pub(super) enum Lasting {
    Simulated {
        /// Returns the simulator's faults for the hosts and pods that exist now.
        expand: Box<dyn Fn() -> Vec<Scoped>>,
        begun: BTreeMap<Key, FaultId>,
    },
    Chaos(Undo),
    Dns(Target),
    Datagrams(Target, Fate),
}

impl Faults {
    pub fn new(on_power_loss: fn(&[String]), fail_over: fn(&str) -> bool) -> Self {
        Faults { active: RefCell::default(), on_power_loss, fail_over, aims: RefCell::default() }
    }

    pub fn is_narrowed(&self, chaos: EntryId) -> bool {
        self.aims.borrow().contains_key(&chaos)
    }

    pub fn any_is_narrowed(&self) -> bool {
        !self.aims.borrow().is_empty()
    }

    /// Returns whether a `chaos` call may start a fault at a call, or without one.
    pub fn aims_at(&self, chaos: EntryId, call: Option<&Transfer>) -> bool {
        let is_meant = |patterns: &Vec<String>| {
            let places = call.map_or_default(places_of);
            let matches = patterns.iter().filter(|it| places.iter().any(|place| place.matches(it)));
            matches.map(|pattern| observer().evaluate(aim_condition(pattern), true)).count() > 0
        };
        self.aims.borrow().get(&chaos).is_none_or(is_meant)
    }

    /// Starts a fault that the simulator applies.
    pub(super) fn begin(
        &self,
        shown: Shown,
        text: String,
        expand: impl Fn() -> Vec<Scoped> + 'static,
    ) -> ActiveFault {
        let entry = report().log(shown, text, Effect::Counted(Vec::new()));
        let fault = Lasting::Simulated { expand: Box::new(expand), begun: BTreeMap::new() };
        let active = self.activate(entry, fault);
        self.extend();
        active
    }

    /// Records a `chaos` call. `stop` ends it, with its current fault.
    pub fn add_chaos(&self, entry: EntryId, stop: Undo) -> ActiveFault {
        self.activate(entry, Lasting::Chaos(stop))
    }

    pub(super) fn activate(&self, entry: EntryId, fault: Lasting) -> ActiveFault {
        let earlier = self.active.borrow_mut().insert(entry, fault);
        assert!(earlier.is_none(), "an entry announces one fault");
        ActiveFault { entry }
    }

    /// Ends a fault without a log entry. Returns whether it was active.
    fn stop(&self, entry: EntryId) -> bool {
        let Some(fault) = self.active.borrow_mut().remove(&entry) else { return false };
        match fault {
            Lasting::Simulated { begun, .. } => begun.into_values().for_each(|id| world().end(id)),
            Lasting::Chaos(stop) => stop(),
            Lasting::Dns(_) => {}
            Lasting::Datagrams(..) => world().release_reordered(),
        }
        true
    }

    /// Returns whether any fault was active.
    pub(super) fn stop_all(&self) -> bool {
        let entries = Vec::from_iter(self.active.borrow().keys().copied());
        for entry in &entries {
            self.stop(*entry);
        }
        assert!(self.active.borrow().is_empty(), "the end of a fault starts no other");
        !entries.is_empty()
    }

    pub(super) fn is_active(&self, fault: ActiveFault) -> bool {
        self.active.borrow().contains_key(&fault.entry)
    }

    pub(super) fn lasts(&self, chaos: EntryId) -> bool {
        self.is_active(ActiveFault { entry: chaos })
    }

    pub(super) fn any_is_active(&self) -> bool {
        !self.active.borrow().is_empty()
    }

    /// Returns what `select` makes of each active fault, the oldest first.
    pub(super) fn matching<T>(&self, select: impl Fn(&Lasting) -> Option<T>) -> Vec<(EntryId, T)> {
        let active = self.active.borrow();
        active.iter().filter_map(|(entry, fault)| Some((*entry, select(fault)?))).collect()
    }

    /// Extends the active faults to everything that they select, so that a new host or pod cannot bypass them.
    pub fn extend(&self) {
        for (entry, fault) in self.active.borrow_mut().iter_mut() {
            let Lasting::Simulated { expand, begun } = fault else { continue };
            let mut outdated = std::mem::take(begun);
            for scoped in expand() {
                let key = scoped.key();
                let id = outdated.remove(&key).unwrap_or_else(|| begin_scoped(*entry, scoped));
                begun.insert(key, id);
            }
            // An outdated path would cut a new pod off from its own side. A host keeps its fault.
            for (key, id) in outdated {
                if key.is_path() {
                    world().end(id);
                } else {
                    begun.insert(key, id);
                }
            }
        }
    }
}

fn begin_scoped(entry: EntryId, scoped: Scoped) -> FaultId {
    let scope = scoped.scope();
    let id = world().begin_within(scoped.fault, scope);
    report().count_effects(entry, id);
    id
}

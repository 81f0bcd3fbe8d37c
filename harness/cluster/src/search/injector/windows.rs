//! A *window* is the time from a `chaos` call to its end. It says what may fail.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::faults::victim::Victim;
use crate::hosts::target::Target;
use crate::model::kinds::{Action, Chaos};
use crate::model::naming::TEST_HOST;
use crate::model::schedule::ordinal;
use crate::search::shared::counter::Counter;
use crate::search::shared::trace::Allowance;
use crate::state::report::EntryId;

/// The log entry of the `chaos` call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WindowId(pub EntryId);

#[derive(Default)]
pub(super) struct Windows {
    open: BTreeMap<WindowId, Window>,
    /// The number of windows so far for each target.
    targets: Counter<String>,
}

struct Window {
    target: Target,
    /// The target, and the number of the call if that is ambiguous.
    label: Rc<str>,
    kinds: Vec<Chaos>,
}

/// A victim, and what one window allows for it.
#[derive(Clone)]
pub(super) struct Exposure {
    pub window: WindowId,
    pub victim: Victim,
    label: Rc<str>,
    kinds: Vec<Chaos>,
}

impl Exposure {
    pub fn allowance(&self, action: Action) -> Option<Allowance> {
        action.kind().filter(|_| self.allows(action)).map(|kind| allowance(&self.label, kind))
    }

    pub fn allows(&self, action: Action) -> bool {
        if self.victim.is_zone && !matches!(action, Action::PowerOff | Action::Isolate) {
            return false;
        }
        // The test's own host has no programs, and cannot lose power.
        action.kind().is_none_or(|kind| self.kinds.contains(&kind))
            && !(action.traits().stops_programs && self.victim.host == TEST_HOST)
    }
}

/// By the victims' names. No list is empty.
pub(super) type Exposures = BTreeMap<String, Vec<Exposure>>;

impl Windows {
    pub fn open(&mut self, id: WindowId, target: Target, kinds: Vec<Chaos>) {
        let label = match self.targets.next(target.to_string()) {
            0 => target.to_string(),
            earlier => format!("{target} ({} `chaos` call)", ordinal(earlier + 1)),
        };
        let earlier = self.open.insert(id, Window { target, label: label.into(), kinds });
        assert!(earlier.is_none(), "a window opens once");
    }

    pub fn close(&mut self, id: WindowId) {
        self.open.remove(&id).expect("a window closes once");
    }

    pub fn any_is_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub fn allowance(&self, id: WindowId, kind: Chaos) -> Allowance {
        allowance(&self.open[&id].label, kind)
    }

    /// `victims` selects from the target of each open window.
    pub fn exposures(&self, victims: impl Fn(&Target) -> Vec<Victim>) -> Exposures {
        let mut exposures = Exposures::new();
        for (&window, Window { target, label, kinds }) in &self.open {
            for victim in victims(target) {
                let same = exposures.entry(victim.name()).or_default();
                same.push(Exposure { window, victim, label: label.clone(), kinds: kinds.clone() });
            }
        }
        exposures
    }

    pub fn all_exposures(&self) -> Exposures {
        self.exposures(|target| {
            let (hosts, zones) =
                (target.hosts(), target.whole_zones().into_iter().map(Victim::zone));
            hosts.iter().flat_map(|host| Victim::all_on(target, host)).chain(zones).collect()
        })
    }
}

fn allowance(label: &str, kind: Chaos) -> Allowance {
    Allowance { target: label.to_owned(), kind }
}

//! The registry of images, and the faults that make pulls fail.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use harness_containers::Selector;
use harness_env::Lock;

/// The images on each worker, and the active faults. Clones share them.
#[derive(Clone, Default)]
pub struct Registry(Arc<Lock<State>>);

#[derive(Default)]
struct State {
    pulled: BTreeMap<String, BTreeSet<String>>,
    /// The workers and the images of each fault.
    faults: BTreeMap<u64, (Vec<String>, Selector)>,
    next: u64,
}

impl Registry {
    /// Returns whether a worker gets an image. Unless `is_forced`, one that it has needs no pull.
    pub fn pull(&self, worker: &str, image: &str, is_forced: bool) -> bool {
        let State { pulled, faults, .. } = &mut *self.0.lock();
        let own = pulled.entry(worker.to_owned()).or_default();
        let mut faults =
            faults.values().filter(|(workers, _)| workers.iter().any(|it| it == worker));
        let fails = faults.any(|(_, selector)| selector.matches(image));
        if !fails && !own.contains(image) {
            own.insert(image.to_owned());
        }
        !fails || !is_forced && own.contains(image)
    }

    /// Forgets the images of a worker whose disk is new.
    pub fn forget(&self, worker: &str) {
        self.0.lock().pulled.remove(worker);
    }

    /// Begins a fault, and returns its number.
    pub fn begin_fault(&self, workers: Vec<String>, pattern: &str) -> u64 {
        let state = &mut *self.0.lock();
        state.next += 1;
        state.faults.insert(state.next, (workers, Selector(pattern.to_owned())));
        state.next
    }

    pub fn end_fault(&self, number: u64) {
        self.0.lock().faults.remove(&number);
    }

    pub fn has_faults(&self) -> bool {
        !self.0.lock().faults.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_spares_other_images_and_those_that_need_no_pull() {
        let registry = Registry::default();
        assert!(registry.pull("a", "team/web:1", false));
        let fault = registry.begin_fault(vec!["a".to_owned()], "web");
        let pulls =
            [("team/web:1", false), ("team/web:1", true), ("team/web:2", false), ("db", true)];
        assert_eq!(
            pulls.map(|(image, all)| registry.pull("a", image, all)),
            [true, false, false, true]
        );
        registry.forget("a");
        assert!(!registry.pull("a", "team/web:1", false) && registry.pull("b", "team/web:1", true));
        registry.end_fault(fault);
        assert!(registry.pull("a", "team/web:2", false));
    }
}

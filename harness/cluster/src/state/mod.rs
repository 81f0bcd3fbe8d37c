//! The state of a run, as one *part* for each type.
//!
//! A run has its own thread, so the parts are thread-local, and handles such as [`Sim`](crate::Sim) are
//! `Copy`. Each layer defines its own parts with private fields, and a function such as
//! [`report::report`] that returns them. `api::wiring` creates them.
//!
//! No part is borrowed across an `await` or a call into the user's code.

pub(crate) mod conversations;
pub(crate) mod directory;
pub(crate) mod disturbance;
mod folding;
pub(crate) mod journal;
mod messages;
pub(crate) mod observer;
pub(crate) mod report;
pub(crate) mod requests;
pub(crate) mod retry;
pub(crate) mod server_warnings;
pub(crate) mod timeline;
pub(crate) mod transfer;

use std::any::{Any, type_name};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

use harness_sim::World;

use crate::model::config::Config;
use harness_wire::Secrets;

const OUTSIDE: &str = "a Sim can only be used inside its run";

thread_local! {
    static PARTS: RefCell<Vec<Rc<dyn Any>>> = const { RefCell::new(Vec::new()) };
    /// It stays set after [`leave`], because the simulator then drops the tasks.
    static WORLD: Cell<Option<World>> = const { Cell::new(None) };
}

pub(crate) fn enter(world: World, config: Config) {
    assert!(!is_active(), "runs cannot be nested");
    WORLD.set(Some(world));
    let secrets = RefCell::new(config.secrets.clone());
    add(config);
    add(secrets);
}

/// Drops all parts. Their destructors already find the run inactive.
pub(crate) fn leave() {
    drop(PARTS.take());
}

pub(crate) fn is_active() -> bool {
    PARTS.with_borrow(|parts| !parts.is_empty())
}

pub(crate) fn add<T: Any>(part: T) {
    assert!(find::<T>().is_none(), "the run already has a {}", type_name::<T>());
    PARTS.with_borrow_mut(|parts| parts.push(Rc::new(part)));
}

pub(crate) fn replace<T: Any>(part: T) {
    let old = PARTS.with_borrow_mut(|parts| {
        let slot = parts.iter_mut().find(|old| old.is::<T>())?;
        Some(std::mem::replace(slot, Rc::new(part)))
    });
    let owners = old.as_ref().map(Rc::strong_count);
    assert_eq!(owners, Some(1), "nothing goes on with the old {}", type_name::<T>());
}

/// Returns `None` outside a run, or if the run has no such part.
pub(crate) fn find<T: Any>() -> Option<Rc<T>> {
    PARTS.with_borrow(|parts| parts.iter().find(|part| part.is::<T>())?.clone().downcast().ok())
}

/// Returns a part that every run has.
pub(crate) fn get<T: Any>() -> Rc<T> {
    find().expect(OUTSIDE)
}

/// Returns a part that the test has to ask for, or panics with `advice`.
#[cfg(feature = "etcd")]
#[track_caller]
pub(crate) fn require<T: Any>(advice: &str) -> Rc<T> {
    assert!(is_active(), "{OUTSIDE}");
    find().expect(advice)
}

pub(crate) fn world() -> World {
    WORLD.get().expect(OUTSIDE)
}

pub(crate) fn config() -> Rc<Config> {
    get()
}

/// Returns those that the run has seen so far.
pub(crate) fn secrets() -> Rc<RefCell<Secrets>> {
    get()
}

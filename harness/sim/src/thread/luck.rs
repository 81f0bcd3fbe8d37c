//! Changes the luck of a run, or of one part of it, from an instant on.
//!
//! A change gives random streams other keys. It does not affect values that were drawn before, the
//! order of `select!`, the entropy of libraries, or the sectors that a power loss tears.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use harness_env::luck::{Luck, Purpose};
use tokio::sync::Notify;

use crate::model::ids::MachineId;

/// The random streams that get other numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LuckScope {
    /// All streams.
    All,
    /// The jitter and the loss of packets.
    Network,
    /// The scheduling points of all processes.
    Preemption,
    /// The streams of [`World::rng`](crate::World::rng).
    Director,
    /// The streams of all present and future processes of this machine, with their scheduling points.
    Machine(String),
}

#[derive(Default)]
struct MachineLuck {
    program: Luck,
    preemption: Luck,
}

thread_local! {
    static NETWORK: Luck = Luck::default();
    static DIRECTOR: Luck = Luck::default();
    static DIRECTOR_CHANGED: Arc<Notify> = Arc::default();
    static MACHINES: RefCell<BTreeMap<MachineId, MachineLuck>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns the replacement key for a flow's stream.
#[inline]
pub(crate) fn flow_key(stream: u64) -> u64 {
    NETWORK.with(|luck| luck.key(stream))
}

pub(crate) fn of_director() -> Luck {
    DIRECTOR.with(Luck::clone)
}

pub(crate) fn of_machine(machine: MachineId, purpose: Purpose) -> Luck {
    MACHINES.with_borrow_mut(|machines| {
        let luck = machines.entry(machine).or_default();
        if purpose == Purpose::Preemption { luck.preemption.clone() } else { luck.program.clone() }
    })
}

/// Gives the streams of `scope` other numbers. `machines` are those that it covers.
pub(crate) fn change(scope: &LuckScope, machines: &[MachineId], number: u64) {
    for &machine in machines {
        of_machine(machine, Purpose::Preemption).change(number);
        if *scope != LuckScope::Preemption {
            of_machine(machine, Purpose::Program).change(number);
        }
    }
    if matches!(scope, LuckScope::All | LuckScope::Network) {
        NETWORK.with(|luck| luck.change(number));
    }
    if matches!(scope, LuckScope::All | LuckScope::Director) {
        of_director().change(number);
        DIRECTOR_CHANGED.with(|changed| changed.notify_waiters());
    }
}

pub(crate) async fn director_changed() {
    DIRECTOR_CHANGED.with(Arc::clone).notified().await;
}

//! [`Sim`], the test's handle, and the state behind it.
//!
//! A run has its own thread, so the state is a thread-local and the handle is `Copy`. No borrow of
//! the state is held across an `await` or a call into the user's code.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::future::pending;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use harness_env::Env;
use harness_sim::{Event, Process, World};
use tokio::sync::{Notify, oneshot};

use crate::faults::Lasting;
use crate::hosts::{TEST_HOST, Unit};
use crate::report::{Effect, Entry};
use crate::{Builder, Result};

thread_local! {
    static STATE: RefCell<Option<Rc<State>>> = const { RefCell::new(None) };
}

pub(crate) struct State {
    pub world: World,
    pub config: Builder,
    /// All host names, in the order of their creation.
    pub hosts: RefCell<Vec<String>>,
    pub spare_hosts: RefCell<std::ops::Range<usize>>,
    pub units: RefCell<Vec<Rc<Unit>>>,
    /// The names that are not hosts: `etcd`, `mesh` and Services.
    pub names: RefCell<BTreeMap<String, Vec<IpAddr>>>,
    /// The number of name lookups by each address, which keys their random order.
    pub lookups: RefCell<BTreeMap<IpAddr, u64>>,
    pub chaos_calls: Cell<u64>,
    pub entries: RefCell<Vec<Entry>>,
    /// The active faults, by the index of their entry.
    pub faults: RefCell<BTreeMap<usize, Lasting>>,
    #[cfg(feature = "kubernetes")]
    pub kubernetes: crate::kubernetes::State,
    /// By process ID. The test itself has none.
    pub envs: RefCell<BTreeMap<Option<usize>, Env>>,
    /// The host and process of each client whose result has not been asked for, by process ID.
    pub unawaited: RefCell<BTreeMap<usize, (String, Process)>>,
    failure: OnceCell<String>,
    has_failed: Notify,
}

/// A running simulation. It starts hosts, injects faults and takes notes.
///
/// The handle is `Copy`, and hosts can use it too. Its methods panic outside the run, and those
/// that take a [`Target`](crate::Target) panic on an unknown name.
#[derive(Clone, Copy)]
pub struct Sim {
    pub(crate) world: World,
    /// Keeps the entries made through this handle out of snapshots.
    pub(crate) is_detail: bool,
}

impl Sim {
    /// Returns the run's seed.
    pub fn seed(self) -> u64 {
        self.world.seed()
    }

    /// Returns the virtual time since the cluster began to start, as shown in log lines.
    pub fn elapsed(self) -> Duration {
        self.world.now()
    }

    /// Returns the caller's environment: the host `test` in the test itself, and otherwise the calling
    /// host or pod. [`get`](Self::get), [`etcd`](Self::etcd) and the other built-in clients send from there.
    pub fn env(self) -> Env {
        let state = self.state();
        let envs = state.envs.borrow();
        envs.get(&self.world.current_process()).unwrap_or(&envs[&None]).clone()
    }

    /// Adds the line `label: value` to the [run's log](crate::Run).
    pub fn note(self, label: &str, value: impl Debug) {
        self.log(format!("{label}: {value:?}"), Effect::Known(true));
    }

    /// Returns the `tracing` events at INFO and above so far, in order: all from the simulated
    /// servers, and the last 1,000 from your code.
    pub fn events(self) -> Vec<Event> {
        self.world.events()
    }

    pub(crate) fn enter(world: World, config: Builder) -> Sim {
        STATE.set(Some(Rc::new(State {
            world,
            hosts: RefCell::new(config.machines().iter().map(|it| it.name().to_owned()).collect()),
            spare_hosts: RefCell::new(0..config.max_hosts),
            config,
            units: RefCell::default(),
            names: RefCell::default(),
            lookups: RefCell::default(),
            chaos_calls: Cell::default(),
            entries: RefCell::default(),
            faults: RefCell::default(),
            #[cfg(feature = "kubernetes")]
            kubernetes: Default::default(),
            envs: RefCell::default(),
            unawaited: RefCell::default(),
            failure: OnceCell::new(),
            has_failed: Notify::new(),
        })));
        Sim { world, is_detail: false }
    }

    /// Drops the state while the simulator still runs, and returns the first failure.
    pub(crate) fn leave(self) -> Option<String> {
        self.refused_call().or(STATE.take()?.failure.get().cloned())
    }

    pub(crate) fn current() -> Option<Sim> {
        STATE.with_borrow(|state| Some(Sim { world: state.as_ref()?.world, is_detail: false }))
    }

    pub(crate) fn state(self) -> Rc<State> {
        STATE.with_borrow(Option::clone).expect("a Sim can only be used inside its run")
    }

    pub(crate) async fn start_cluster(self) -> Result {
        let (sender, env) = oneshot::channel();
        self.world.start(TEST_HOST, TEST_HOST, async |env| {
            _ = sender.send(env);
            pending().await
        });
        let env = env.await?;
        self.state().envs.borrow_mut().insert(None, env);
        self.start_etcd().await?;
        #[cfg(feature = "kubernetes")]
        self.start_kubernetes().await?;
        #[cfg(feature = "mesh")]
        self.start_mesh();
        Ok(())
    }

    /// Adds an entry and returns its index.
    pub(crate) fn log(self, text: String, effect: Effect) -> usize {
        let state = self.state();
        let mut entries = state.entries.borrow_mut();
        entries.push(Entry { at: self.elapsed(), text, effect, is_detail: self.is_detail });
        entries.len() - 1
    }

    /// Ends the run. Only the first failure is reported, because later ones usually follow from it.
    pub(crate) fn fail(self, message: String) {
        if let Some(state) = STATE.with_borrow(Option::clone) {
            _ = state.failure.set(message);
            state.has_failed.notify_one();
        }
    }

    pub(crate) async fn failed(self) {
        self.state().has_failed.notified().await;
    }
}

//! [`World`], the interface of the director to the simulation.
//!
//! The director is the future that controls a run. Its handle is empty, because the state is in a
//! thread-local. Every task of the director can have a copy.

mod connections;
mod faults;
mod machines;
mod network;
mod observers;
mod processes;

use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{WallTime, rng};

use crate::model::ids::MachineId;
use crate::posix::{self, System};
use crate::process::{instant, own_task};
use crate::state::with_run;
use crate::thread::luck::{self, LuckScope};

/// The simulation of this thread. On other threads, all methods panic.
#[derive(Clone, Copy)]
pub struct World(());

impl World {
    pub(crate) fn new() -> Self {
        World(())
    }

    /// Returns the seed of the run.
    pub fn seed(&self) -> u64 {
        with_run(|state| state.seed)
    }

    /// Starts a task of the director. It belongs to no process and ends with the run. If it panics, the run
    /// ends with that panic, as if it were the director's.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Boxed, so that each caller does not compile a task of tokio.
        own_task::spawn(Box::pin(task) as BoxFuture<'static, ()>);
    }

    /// Returns the virtual time of the last event at INFO or above.
    pub fn last_event(&self) -> Duration {
        with_run(|state| state.record.events.last().map_or(Duration::ZERO, |event| event.at))
    }

    /// Returns the random stream `name` of the director.
    pub fn rng(&self, name: &str) -> harness_env::Rng {
        let key = rng::derive(rng::derive(self.seed(), "director"), name);
        harness_env::Rng::with_luck(key, luck::of_director())
    }

    /// Returns the virtual time since the start of the run.
    pub fn now(&self) -> Duration {
        with_run(|state| state.now())
    }

    /// Returns the wall-clock time without skew.
    pub fn wall(&self) -> WallTime {
        with_run(|state| state.wall(0))
    }

    /// Sets all wall clocks to `to`. Monotonic time does not change.
    pub fn jump_wall(&self, to: WallTime) {
        with_run(|state| {
            state.jumped += to.0 - state.wall(0).0;
            state.sync_clocks();
        });
        instant::call_due();
    }

    /// Calls `call` before the first task runs at or after the wall-clock time `at`, or when the
    /// wall clock jumps there. This alone changes nothing in the run.
    ///
    /// # Panics
    /// Without [`Config::refuse_tokio_spawn`](crate::Config::refuse_tokio_spawn).
    pub fn before(&self, at: WallTime, call: impl FnOnce(World) + 'static) {
        assert!(own_task::has_queue(), "World::before needs Config::refuse_tokio_spawn");
        instant::add_call(at, Box::new(|| call(World::new())));
    }

    /// Gives the streams of `scope` other numbers from now on. Each `number` selects another future.
    ///
    /// # Panics
    /// If the scope is a machine that does not exist.
    pub fn change_luck(&self, scope: &LuckScope, number: u64) {
        let machines = with_run(|state| match scope {
            LuckScope::All | LuckScope::Preemption => {
                (0..state.machines.len()).map(MachineId).collect()
            }
            LuckScope::Machine(name) => vec![state.machine(name)],
            LuckScope::Network | LuckScope::Director => Vec::new(),
        });
        luck::change(scope, &machines, number);
    }

    /// Waits until the streams of [`World::rng`] get other luck, so that a plan can be drawn again.
    pub async fn luck_changed(&self) {
        luck::director_changed().await;
    }

    /// Completes [`Config::simulate_libc`](crate::Config::simulate_libc).
    pub fn set_system(&self, system: impl System + 'static) {
        posix::set_system(Rc::new(system));
    }
}

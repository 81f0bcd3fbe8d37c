//! The state of a process: its tasks, its sockets and its random numbers.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;

use super::sockets::slot::Slot;
use super::with_state;
use crate::model::exit::Exit;
use crate::model::ids::{MachineId, ProcessId, index_by};
use crate::thread::entropy;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunState {
    Running,
    Paused,
    Dead,
}

/// The processes of one name whose incarnations are counted together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Series {
    Main,
    Aside,
    /// Containers, which share their address.
    InPod,
}

pub(crate) struct ProcessState {
    pub machine: MachineId,
    pub name: String,
    pub ip: IpAddr,
    pub run_state: RunState,
    /// The tasks that have not ended, in the order of their start.
    pub tasks: BTreeMap<u64, AbortHandle>,
    pub next_task: u64,
    /// The open sockets, in the order of their creation.
    pub sockets: BTreeMap<u64, Weak<Slot>>,
    pub next_socket: u64,
    /// The servers to which idle connections are probed, each with the interval.
    pub keepalive: BTreeMap<SocketAddr, Duration>,
    /// The wakers of tasks that were polled while the process was paused.
    pub parked: Vec<Waker>,
    /// The random numbers of libraries, and a copy of the machine's skew: each poll of a task reads both.
    pub source: entropy::Source,
    /// The explanation of a [`refused_call`](crate::process::refused_call), which ends the process.
    pub refused_call: Option<String>,
    /// When a disk fault has last failed one of its calls. Time in which it was paused does not count as time since then.
    pub last_disk_error: Option<Duration>,
    pub paused_at: Duration,
    /// Decides which tasks yield, if the process [shuffles them](crate::state::task_order).
    pub task_order: Option<harness_env::Rng>,
    /// Decides how much a read returns, if the process [splits reads](crate::state::task_order).
    pub read_sizes: Option<harness_env::Rng>,
    /// Decides where tasks yield in the middle of a poll.
    pub budgets: Option<harness_env::Rng>,
    /// Set if the process handles [termination](crate::World::terminate).
    pub termination: Option<watch::Sender<bool>>,
    pub exit: watch::Sender<Option<Exit>>,
}

index_by!(ProcessId => ProcessState);

pub(crate) fn is_alive(process: ProcessId) -> bool {
    with_state(|state| state.processes[process].is_alive()) == Some(true)
}

pub(crate) fn is_running(process: ProcessId) -> bool {
    with_state(|state| state.processes[process].run_state) == Some(RunState::Running)
}

/// See [`ProcessState::may_run`].
pub(crate) fn may_run(process: ProcessId, waker: &Waker) -> bool {
    with_state(|state| state.processes[process].may_run(waker)) == Some(true)
}

impl ProcessState {
    pub fn is_alive(&self) -> bool {
        self.run_state != RunState::Dead
    }

    /// Returns whether a task may run now. If the process is paused, resuming it wakes the task.
    pub fn may_run(&mut self, waker: &Waker) -> bool {
        if self.run_state == RunState::Paused {
            self.parked.push(waker.clone());
        }
        self.run_state == RunState::Running
    }

    /// Registers a socket, so that the end of the process closes it.
    pub fn register_socket(&mut self, slot: &Arc<Slot>) -> u64 {
        let id = self.next_socket;
        self.next_socket += 1;
        self.sockets.insert(id, Arc::downgrade(slot));
        id
    }
}

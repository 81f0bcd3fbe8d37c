//! Runs unchanged tokio code, by simulating what it asks of the C library.
//!
//! | module | content |
//! |---|---|
//! | `ffi` | the overridden C functions, which only convert arguments; most `unsafe` code is here |
//! | `sockets` | the run's socket table and its `epoll`, on top of the simulated network |
//! | `jobs`, `handoff` | the threads of `spawn_blocking`, which take turns with the run's thread |
//! | `files` | what a kill does to real files, and which of them are not synced |
//! | `environment` | lists a host's variables for `std::env::vars` |
//! | `sharing` | detects a host that uses another host's connection |
//!
//! Each thread has a `Role`. All overrides call the C library on threads outside such a run.

pub(crate) mod environment;
pub(crate) mod ffi;
mod files;
mod handoff;
mod jobs;
pub(crate) mod sharing;
mod sockets;

use std::cell::{Cell, RefCell};
use std::ffi::CStr;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::Rc;

pub(crate) use files::release_locks;
pub(crate) use handoff::{is_serving_job, on_run_thread};
pub(crate) use jobs::note_stop;
pub(crate) use sockets::route;
use tokio::runtime::{Builder, Runtime};

use crate::process_state::ProcessId;
use crate::socket_abi::Errno;
use crate::{World, current};

type Result<T> = std::result::Result<T, Errno>;

/// What a thread does in a run that [simulates the C library](crate::Config::simulate_libc).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Outside,
    /// The run's thread, while it creates its runtime.
    Starting,
    Run,
    /// A `spawn_blocking` thread.
    Job,
    /// A thread that a process has started and has to join. It gets no sockets at all.
    Joined,
}

thread_local! {
    static ROLE: Cell<Role> = const { Cell::new(Role::Outside) };
    static SYSTEM: RefCell<Option<Rc<dyn System>>> = const { RefCell::new(None) };
}

/// The parts of the operating system that the director provides. Each method answers for the
/// [running process](World::current_process), and must not panic.
pub trait System {
    /// Returns the process that owns the director's sockets and jobs.
    fn director(&self) -> usize;
    /// Looks up a name. A name that does not exist is a mistake unless `may_be_real` is set.
    fn resolve(&self, name: &str, may_be_real: bool) -> Lookup;
    /// Returns where traffic to `to` goes, or `None` to refuse it. `former` is where the socket's
    /// previous datagram to this address went.
    fn route(
        &self,
        from: IpAddr,
        to: SocketAddr,
        is_udp: bool,
        former: Option<SocketAddr>,
    ) -> Option<SocketAddr>;
    /// Returns the host name, if it differs from the machine's.
    fn hostname(&self) -> Option<String>;
    /// Looks up an environment variable.
    fn variable(&self, name: &str) -> Variable;
    /// Returns the real path behind an absolute path, if it is in a mounted volume.
    fn mounted(&self, path: &Path) -> Option<PathBuf>;
    /// Fails the run, because the director made a call that cannot be simulated.
    fn refuse(&self, message: String);
    /// Reports a difference from a real system.
    fn warn(&self, message: String);
    /// Reports a possible cause of a failure.
    fn hint(&self, message: String);
    /// Reports that the running process waits for `SIGTERM`, which it cannot receive.
    fn on_signal_handler(&self);
    /// Reports that the process `user` has sent data through a socket of the process `owner`.
    fn on_shared_socket(&self, user: usize, owner: usize);
}

/// The result of [`System::resolve`].
pub enum Lookup {
    /// The name exists, possibly without addresses.
    Found(Vec<IpAddr>),
    /// The name does not exist.
    Unknown,
    /// The name server does not respond.
    Failed,
}

/// The result of [`System::variable`].
pub enum Variable {
    /// The test process decides.
    Inherited,
    /// The variable is not set.
    Unset,
    /// The value. It has to stay alive until the run ends, because C code can keep the pointer.
    Set(Rc<CStr>),
}

impl World {
    /// Completes [`Config::simulate_libc`](crate::Config::simulate_libc).
    #[doc(hidden)]
    pub fn set_system(&self, system: impl System + 'static) {
        SYSTEM.set(Some(Rc::new(system)));
    }
}

#[inline(always)]
pub(crate) fn role() -> Role {
    ROLE.get()
}

/// Returns whether this thread's calls are simulated.
#[inline(always)]
pub(crate) fn is_inside() -> bool {
    matches!(role(), Role::Run | Role::Job)
}

/// Returns whether the director is running. It can still reach the real machine.
fn is_director() -> bool {
    role() == Role::Run && current::process().is_none()
}

/// Calls `f` with the overrides turned off.
pub fn unsimulated<T>(f: impl FnOnce() -> T) -> T {
    let role = ROLE.replace(Role::Outside);
    let result = f();
    ROLE.set(role);
    result
}

/// Calls `f` with the run's [`System`]. Returns `None` if there is none.
pub(crate) fn with_system<T>(f: impl FnOnce(&dyn System) -> T) -> Option<T> {
    if !is_inside() {
        return None;
    }
    on_run_thread(|| SYSTEM.with_borrow(Option::clone).map(|system| unsimulated(|| f(&*system))))
}

/// Returns the process that owns new sockets and jobs.
fn caller() -> Option<ProcessId> {
    current::process().or_else(|| with_system(|system| system.director()))
}

/// Builds a runtime whose I/O driver and blocking pool are simulated, and turns the overrides on.
pub(crate) fn start(builder: &mut Builder) -> std::io::Result<Runtime> {
    ffi::deny_raw_sockets();
    jobs::install(builder);
    ROLE.set(Role::Starting);
    let runtime = builder.enable_io().build();
    ROLE.set(Role::Run);
    runtime
}

/// Must follow each poll of a task or of the director.
#[inline(always)]
pub(crate) fn after_poll() {
    if role() == Role::Run {
        jobs::start_new();
        sharing::after_poll();
    }
}

/// Turns the overrides off. Call it after dropping the tasks, and before dropping the network.
pub(crate) fn stop() {
    if ROLE.replace(Role::Outside) == Role::Run {
        sockets::close_all();
        files::clean_up();
    }
    drop(SYSTEM.take());
}

//! Runs unchanged tokio code, by simulating what it asks of the C library.
//!
//! | module | content |
//! |---|---|
//! | `ffi` | the overridden C functions, which only convert arguments; most `unsafe` code is here |
//! | `sockets` | the run's socket table and its `epoll`, on top of the simulated network |
//! | `jobs` | the threads of `spawn_blocking`, which take turns with the run's thread |
//! | `socket_abi` | socket addresses and options, which real programs use too |
//! | `files`, `file_times` | how real files are used, what a kill does to them, and their virtual times |
//! | `environment` | lists a host's variables for `std::env::vars` |
//! | `sharing` | detects a host that uses another host's connection |
//!
//! Each thread has a `Role`. On threads outside such a run, the overrides call the C library, except that
//! every run replaces clocks and random numbers, and [refuses some calls](crate::process::refused_call).
//! Lower layers call this one only through [`LibcLayer`].

pub(crate) mod environment;
mod ffi;
mod file_times;
mod files;
pub mod footprint;
pub(crate) mod jobs;
mod joined;
pub mod kept;
mod sharing;
pub mod socket_abi;
mod sockets;

use std::cell::RefCell;
use std::ffi::CStr;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use tokio::runtime::{Builder, Runtime};

use self::socket_abi::Errno;
use crate::model::ids::ProcessId;
use crate::state::current;
use crate::state::hooks::{LibcLayer, set_libc};
use crate::thread::handoff::on_run_thread;
use crate::thread::role::{Role, is_inside, role, set_role};

pub use crate::thread::role::unsimulated;
pub(crate) use ffi::deny_raw_sockets;

type Result<T> = std::result::Result<T, Errno>;

thread_local! {
    static SYSTEM: RefCell<Option<Rc<dyn System>>> = const { RefCell::new(None) };
}

/// The parts of the operating system that the director provides. Each method answers for the
/// [running process](crate::World::current_process), and must not panic.
pub trait System {
    /// Returns the process that owns the director's sockets and jobs.
    fn director(&self) -> ProcessId;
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
    fn on_shared_socket(&self, user: ProcessId, owner: ProcessId);
    /// Reports that the running process changes a real file. `follows_another` says that its async code has
    /// already made a change since its last `await`.
    fn on_file_change(&self, call: FileCall<'_>, path: &Path, follows_another: bool);
    /// Reports that the running process syncs a real file or directory.
    fn on_file_sync(&self, path: &Path);
    /// Reports that the caller opens a real file or directory for reading, or asks whether it exists.
    fn on_file_read(&self, path: &Path, read: FileRead);
    /// Returns when a real program has last written the file with this device and inode, or created it, in
    /// nanoseconds since the Unix epoch.
    fn date_of_file(&self, file: [u64; 2], is_creation: bool) -> Option<i64>;
    /// Reports that the running process goes through all variables, as `std::env::vars` does.
    fn on_variable_listing(&self);
}

/// A call that changes a real file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileCall<'a> {
    /// It creates or truncates the file, or creates a link.
    Create,
    /// It opens the file for appending, and creates it if necessary.
    Append,
    /// It writes to the file.
    Write,
    /// It gives the file at this path a new name.
    Rename(&'a Path),
    /// It removes the file.
    Remove,
    /// It has asked for a new directory.
    MakeDirectory {
        /// Whether the call has created it.
        is_new: bool,
    },
}

/// What a call learns about a real file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileRead {
    /// Its bytes, or the target of a link.
    Content,
    /// Its bytes, but not whether it has existed, because the call would create it.
    ContentIfAny,
    /// Whether it exists, its length and the like.
    Status,
    /// The names in a directory.
    Listing,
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

pub(crate) fn set_system(system: Rc<dyn System>) {
    SYSTEM.set(Some(system));
}

/// Returns whether the director is running. It can still reach the real machine.
fn is_director() -> bool {
    role() == Role::Run && current::process().is_none()
}

/// Calls `f` with the run's [`System`]. Returns `None` if there is none.
fn with_system<T>(f: impl FnOnce(&dyn System) -> T) -> Option<T> {
    if !is_inside() {
        return None;
    }
    on_run_thread(|| SYSTEM.with_borrow(Option::clone).map(|system| unsimulated(|| f(&*system))))
}

/// Returns the name of the caller's pod or machine.
fn host_name() -> Option<String> {
    let pod = with_system(|system| system.hostname()).flatten();
    pod.or_else(|| on_run_thread(current::machine_name))
}

/// Returns the process that owns new sockets and jobs.
fn caller() -> Option<ProcessId> {
    current::process().or_else(|| with_system(|system| system.director()))
}

/// Builds a runtime whose I/O driver and blocking pool are simulated, and turns the overrides on.
pub(crate) fn start(builder: &mut Builder) -> std::io::Result<Runtime> {
    set_libc(Some(&Layer));
    deny_raw_sockets();
    jobs::install(builder);
    set_role(Role::Starting);
    let runtime = builder.enable_io().build();
    set_role(Role::Run);
    runtime
}

/// Turns the overrides off. Call it after dropping the tasks, and before dropping the network.
pub(crate) fn stop() {
    if set_role(Role::Outside) == Role::Run {
        sockets::close_all();
        files::clean_up();
    }
    drop(SYSTEM.take());
    set_libc(None);
}

struct Layer;

impl LibcLayer for Layer {
    fn before_poll(&self, task: tokio::task::Id) {
        sharing::before_poll(task);
    }

    fn after_poll(&self) {
        if role() == Role::Run {
            files::end_poll();
            jobs::start_new();
            sharing::after_poll();
        }
    }

    fn on_driver_poll(&self) {
        sharing::end_chain();
    }

    fn begin_turn(&self, process: ProcessId) {
        sharing::begin_turn(process);
        environment::switch_to(Some(process));
    }

    fn end_turn(&self, outer: Option<ProcessId>) {
        environment::switch_to(outer);
    }

    fn on_exit(&self, process: ProcessId) {
        files::release_locks(process);
        jobs::note_stop(process);
    }

    fn route(
        &self,
        process: ProcessId,
        from: IpAddr,
        to: SocketAddr,
    ) -> std::io::Result<SocketAddr> {
        sockets::route(process, from, to)
    }

    fn refuse_for_director(&self, explanation: &str) -> bool {
        let is_director = caller() == with_system(|system| system.director());
        if is_director {
            with_system(|system| system.refuse(explanation.to_owned()));
        }
        is_director
    }
}

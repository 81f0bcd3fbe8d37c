//! Copies the process in the middle of a run, so that several futures share one beginning.
//!
//! A run is one thread, and its runtime has no descriptors, so the copy continues exactly as the
//! original would. Only the calling thread exists in the copy: a lock that another thread holds
//! would never be released. The copy has no thread to return to, and ends with [`exit`].
//!
//! The original waits for the copy. One process of a family therefore computes at a time. A process with several
//! jobs gives each of them a `Server`, which forks in its place.

mod quiet;
mod run_process;
mod watched;

use std::io::{self, PipeWriter, Read, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};

use harness_env::Lock;
use rustix::process::{Pid, Signal, WaitOptions};

use crate::process::task;
use crate::state::with_run;

pub use crate::thread::os::{cpu_time, is_run_process};
pub use quiet::Quiet;
pub use run_process::{RunProcess, first_readable, kill_with_parent};
pub use watched::{Copyable, Forked, Paused, pause};

/// The name of a thread that does not prevent a fork, because it works only while it holds [`AWAKE`].
pub const BYSTANDER: &str = "bystander";
/// See [`BYSTANDER`].
pub static AWAKE: Lock<()> = Lock::new(());
static IS_COPY: AtomicBool = AtomicBool::new(false);

/// The two sides of [`fork`].
#[derive(Debug)]
pub enum Fork {
    /// This process is the copy.
    Child(Parent),
    /// This process is the original, and the copy has ended with status 0 after this message.
    Finished(Vec<u8>),
    /// This process is the original, and the copy was killed or has failed.
    Lost,
}

/// The process that waits for this one.
#[derive(Debug)]
pub struct Parent(PipeWriter);

impl Parent {
    /// Ends this process, and passes `message` to its parent.
    pub fn finish(mut self, message: &[u8]) -> ! {
        exit(i32::from(self.0.write_all(message).is_err()))
    }
}

/// Copies this process. The original returns when the copy has ended, and the copy is killed if the
/// original ends first. Call it from the director or from [`World::before`](crate::World::before),
/// in a run without [`Config::allow_signals`](crate::Config::allow_signals).
///
/// # Errors
/// The process has further threads, or the operating system refuses.
pub fn fork() -> io::Result<Fork> {
    let (mut reader, writer) = io::pipe()?;
    let Some(child) = copy(Quiet::with_waiter()?)? else { return Ok(Fork::Child(Parent(writer))) };
    drop(writer);
    let mut message = Vec::new();
    let is_complete = reader.read_to_end(&mut message).is_ok();
    Ok(if has_succeeded(child) && is_complete { Fork::Finished(message) } else { Fork::Lost })
}

/// A copy of this process that answers over a connection. It is killed when this is dropped.
#[derive(Debug)]
pub struct Server {
    process: Pid,
    /// The connection to it.
    pub stream: UnixStream,
}

impl Server {
    /// Copies this process outside of a run. The copy calls `serve`, and ends at the latest with the calling thread.
    ///
    /// # Errors
    /// The process has another thread, or the operating system refuses.
    pub fn start(serve: impl FnOnce(UnixStream)) -> io::Result<Server> {
        let (stream, other) = UnixStream::pair()?;
        let Some(process) = copy(Quiet::alone()?)? else {
            drop(stream);
            exit(catch_unwind(AssertUnwindSafe(|| serve(other))).is_err().into())
        };
        Ok(Server { process, stream })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        _ = rustix::process::kill_process(self.process, Signal::KILL);
        has_succeeded(self.process);
    }
}

/// Returns whether this process is a copy. What it learns is then lost at its end.
pub fn is_copy() -> bool {
    IS_COPY.load(Ordering::Relaxed)
}

/// Leaks the tasks of some processes at the end of this run instead of dropping them. `select` gets the machine and
/// the name of each process, and must accept only those that own nothing but memory.
///
/// A copy exits after its run anyway, and freeing an object makes the kernel copy the page that holds it.
pub fn skip_teardown(select: impl Fn(&str, &str) -> bool) {
    task::leak(with_run(|state| {
        state
            .processes
            .iter()
            .map(|it| select(&state.machines[it.machine].name, &it.name))
            .collect()
    }));
}

/// Returns the number of the copy in the original, and `None` in the copy.
fn copy(_: Quiet) -> io::Result<Option<Pid>> {
    let (parent, _awake) = (std::process::id(), AWAKE.lock());
    // SAFETY: `Quiet` shows that the other threads wait for this one, for a hangup or for `AWAKE`, so they hold no lock and change no memory.
    match unsafe { libc::fork() } {
        ..0 => Err(io::Error::last_os_error()),
        0 => {
            die_with_parent(parent);
            IS_COPY.store(true, Ordering::Relaxed);
            Ok(None)
        }
        child => Ok(Pid::from_raw(child)),
    }
}

/// Makes a new copy end with the thread that has forked it.
fn die_with_parent(parent: u32) {
    _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    if std::os::unix::process::parent_id() != parent {
        exit(1);
    }
}

/// Waits for the end of a child.
fn has_succeeded(child: Pid) -> bool {
    wait_for(child).is_ok_and(|status| status.success())
}

fn wait_for(child: Pid) -> io::Result<ExitStatus> {
    let wait = || rustix::process::waitpid(Some(child), WaitOptions::empty());
    let (_, status) = rustix::io::retry_on_intr(wait)?.expect("the call blocks");
    Ok(ExitStatus::from_raw(status.as_raw()))
}

/// Ends the process at once, also in the middle of a run. It drops nothing and flushes no buffer.
pub fn exit(status: i32) -> ! {
    // SAFETY: it only ends the process.
    unsafe { libc::_exit(status) }
}

//! Copies the process in the middle of a run, so that several futures share one beginning.
//!
//! A run is one thread, and its runtime has no descriptors, so the copy continues exactly as the
//! original would. Only the calling thread exists in the copy: a lock that another thread holds
//! would never be released. The copy has no thread to return to, and ends with [`exit`].
//!
//! The original waits for the copy. One process of a family therefore computes at a time.

use std::io::{self, PipeWriter, Read, Write};

use harness_env::real::HANGUP_THREAD;

/// The thread of the run, and the one that waits for its end.
const THREADS_MAX: usize = 2;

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
    let name = |task: std::fs::DirEntry| std::fs::read_to_string(task.path().join("comm"));
    let names = std::fs::read_dir("/proc/self/task")?.map(|task| name(task?));
    let threads =
        names.filter(|it| !it.as_ref().is_ok_and(|it| it.trim() == HANGUP_THREAD)).count();
    if threads > THREADS_MAX {
        return Err(io::Error::other(format!("the process has {threads} threads")));
    }
    let (mut reader, writer) = io::pipe()?;
    let parent = std::process::id();
    // SAFETY: the other threads wait for this one or for a hangup, so they hold no lock and change no memory.
    let child = unsafe { libc::fork() };
    if child < 0 {
        return Err(io::Error::last_os_error());
    }
    if child == 0 {
        // SAFETY: the call takes no pointer.
        unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };
        if std::os::unix::process::parent_id() != parent {
            exit(1);
        }
        return Ok(Fork::Child(Parent(writer)));
    }
    drop(writer);
    let mut message = Vec::new();
    let is_complete = reader.read_to_end(&mut message).is_ok();
    Ok(if has_succeeded(child) && is_complete { Fork::Finished(message) } else { Fork::Lost })
}

/// Waits for the end of a child.
fn has_succeeded(child: libc::pid_t) -> bool {
    let mut status = 0;
    // SAFETY: `status` is valid for the call.
    while unsafe { libc::waitpid(child, &raw mut status, 0) } < 0 {
        if io::Error::last_os_error().kind() != io::ErrorKind::Interrupted {
            return false;
        }
    }
    status == 0
}

/// Ends the process at once, also in the middle of a run. It drops nothing and flushes no buffer.
pub fn exit(status: i32) -> ! {
    // SAFETY: it only ends the process.
    unsafe { libc::_exit(status) }
}

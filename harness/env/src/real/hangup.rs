//! Ends a worker process when its result has no reader.
//!
//! The kernel closes the parent's end of the pipe however the parent ends. Unlike a signal for the death of the
//! parent, that also reaches a worker that a launcher has started, even on another machine.

use std::io;
use std::sync::mpsc::sync_channel;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Signal, getpid, kill_process};

/// The name of the thread of [`end_on_hangup`]. It holds no lock and changes no memory, so the process can fork.
pub const HANGUP_THREAD: &str = "hangup";

/// Kills this process as soon as the other end of its standard output is closed.
///
/// # Errors
/// No thread can be started.
pub fn end_on_hangup() -> io::Result<()> {
    let (output, (started, has_started)) = (io::stdout(), sync_channel::<()>(0));
    std::thread::Builder::new().name(HANGUP_THREAD.into()).spawn(move || {
        drop(started);
        // Errors and hangups are reported without being asked for.
        let mut watched = [PollFd::new(&output, PollFlags::empty())];
        if rustix::io::retry_on_intr(|| poll(&mut watched, None)).is_ok() {
            let _ = kill_process(getpid(), Signal::KILL);
            // The first process of a container cannot kill itself.
            std::process::exit(1);
        }
    })?;
    let _ = has_started.recv();
    Ok(())
}

//! The descriptor on which the calls of filtered threads arrive: `seccomp_unotify(2)`.

use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

/// `SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP`: both sides wake each other on the same core.
const SYNC_WAKE_UP: u64 = 1;

/// A system call whose thread waits for a [`Reply`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Notification {
    pub id: u64,
    /// The thread, by its number in our namespace.
    pub tid: i32,
    pub number: i32,
    pub arguments: [u64; 6],
}

/// The end of a system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Return(i64),
    Fail(Errno),
    /// The kernel executes the call.
    Continue,
}

/// The listener of a filter.
pub(crate) struct Listener(OwnedFd);

impl Listener {
    pub(super) fn new(fd: OwnedFd) -> Self {
        // SAFETY: the argument is a number. Kernels before 6.6 refuse it, and are only slower.
        unsafe { libc::ioctl(fd.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, SYNC_WAKE_UP) };
        Listener(fd)
    }

    /// Returns the next call, if one arrives within `timeout` of real time.
    pub fn receive(&self, timeout: Duration) -> Option<Notification> {
        let mut fds = [PollFd::new(&self.0, PollFlags::IN)];
        poll(&mut fds, Some(&Timespec::try_from(timeout).unwrap_or_default())).ok()?;
        fds[0].revents().contains(PollFlags::IN).then_some(())?;
        // SAFETY: the structure has only integers, and the kernel demands that they are zero.
        let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: the request writes one structure of this type.
        let result = unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call)
        };
        if result != 0 {
            // A signal has ended that call, but there can be others.
            let is_withdrawn = std::io::Error::last_os_error().raw_os_error() == Some(libc::ENOENT);
            return is_withdrawn.then(|| self.receive(Duration::ZERO)).flatten();
        }
        let (id, tid) = (call.id, call.pid as i32);
        Some(Notification { id, tid, number: call.data.nr, arguments: call.data.args })
    }

    /// Ends a call. It has no effect if a signal has ended the call before.
    pub fn reply(&self, id: u64, reply: Reply) {
        let (val, error, flags) = match reply {
            Reply::Return(value) => (value, 0, 0),
            Reply::Fail(error) => (0, -error.raw_os_error(), 0),
            Reply::Continue => (0, 0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32),
        };
        let response = libc::seccomp_notif_resp { id, val, error, flags };
        // SAFETY: the request reads one structure of this type.
        unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw const response)
        };
    }

    /// Returns whether the thread of a call still waits for the reply.
    pub fn is_waiting(&self, id: u64) -> bool {
        let request = libc::SECCOMP_IOCTL_NOTIF_ID_VALID;
        // SAFETY: the request reads one `u64`.
        unsafe { libc::ioctl(self.0.as_raw_fd(), request, &raw const id) == 0 }
    }
}

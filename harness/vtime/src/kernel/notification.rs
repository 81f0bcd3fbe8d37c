//! The descriptor on which the calls of filtered threads arrive: `seccomp_unotify(2)`.

use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::spawn::last_error;
use super::stops::{Woken, wait};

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

/// What has ended the wait for a call.
pub(crate) enum Received {
    Call(Notification),
    /// A traced thread may have stopped.
    Stop,
    Nothing,
}

/// Puts this thread under a filter, and returns the descriptor for a [`Listener`]. It only makes system calls.
pub(super) fn install(filter: &[libc::sock_filter]) -> Result<OwnedFd, Errno> {
    rustix::thread::set_no_new_privs(true)?;
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
    let operation = libc::c_ulong::from(libc::SECCOMP_SET_MODE_FILTER);
    // SAFETY: the kernel copies the program, and returns a new descriptor.
    let attempt = |flags: libc::c_ulong| unsafe {
        match libc::syscall(libc::SYS_seccomp, operation, flags, &raw const program) {
            ..0 => Err(last_error()),
            fd => Ok(OwnedFd::from_raw_fd(fd as i32)),
        }
    };
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // From Linux 5.19 on, a signal does not end a call that we have received.
    attempt(flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| attempt(flags))
}

/// The listener of a filter.
pub(crate) struct Listener(OwnedFd);

impl Listener {
    pub(super) fn new(fd: OwnedFd) -> Self {
        // SAFETY: the argument is a number. Kernels before 6.6 refuse it, and are only slower.
        unsafe { libc::ioctl(fd.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, SYNC_WAKE_UP) };
        Listener(fd)
    }

    /// Waits for the next call, at most for `timeout` of real time.
    pub fn receive(&self, timeout: Duration) -> Received {
        match wait(Some(self.0.as_fd()), timeout) {
            Woken::Readable => self.take().map_or(Received::Stop, Received::Call),
            Woken::Stop => Received::Stop,
            Woken::Limit => Received::Nothing,
        }
    }

    /// Returns a call that has arrived.
    pub fn receive_now(&self) -> Option<Notification> {
        let mut fds = [PollFd::new(&self.0, PollFlags::IN)];
        rustix::io::retry_on_intr(|| poll(&mut fds, Some(&Timespec::default()))).ok()?;
        fds[0].revents().contains(PollFlags::IN).then(|| self.take())?
    }

    fn take(&self) -> Option<Notification> {
        // SAFETY: the structure has only integers, and the kernel demands that they are zero.
        let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: the request writes one structure of this type.
        let result = unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call)
        };
        if result != 0 {
            // A signal has ended that call, but there can be others.
            let is_withdrawn = last_error() == Errno::NOENT;
            return is_withdrawn.then(|| self.receive_now()).flatten();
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
        self.request(libc::SECCOMP_IOCTL_NOTIF_SEND, &response).ok();
    }

    /// Gives the process of a call a copy of a descriptor, and returns its number there: `number`, or the lowest free one.
    pub fn add_descriptor(
        &self,
        id: u64,
        fd: BorrowedFd<'_>,
        number: Option<i32>,
        is_closed_by_exec: bool,
    ) -> Result<i32, Errno> {
        let (srcfd, newfd_flags) =
            (fd.as_raw_fd() as u32, if is_closed_by_exec { libc::O_CLOEXEC as u32 } else { 0 });
        let flags = number.map_or(0, |_| libc::SECCOMP_ADDFD_FLAG_SETFD as u32);
        let newfd = number.unwrap_or(0) as u32;
        let addition = libc::seccomp_notif_addfd { id, flags, srcfd, newfd, newfd_flags };
        self.request(libc::SECCOMP_IOCTL_NOTIF_ADDFD, &addition)
    }

    /// Returns whether the thread of a call still waits for the reply.
    pub fn is_waiting(&self, id: u64) -> bool {
        self.request(libc::SECCOMP_IOCTL_NOTIF_ID_VALID, &id).is_ok()
    }

    /// Makes a request that reads one `T`.
    fn request<T>(&self, request: libc::Ioctl, value: &T) -> Result<i32, Errno> {
        // SAFETY: none of these requests writes to this process.
        let call =
            || unsafe { libc::ioctl(self.0.as_raw_fd(), request, std::ptr::from_ref(value)) };
        rustix::io::retry_on_intr(|| Some(call()).filter(|it| *it >= 0).ok_or_else(last_error))
    }
}

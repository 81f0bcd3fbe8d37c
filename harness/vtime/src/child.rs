//! A running program.

use std::fmt;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{self, Pid, Signal, WaitId, WaitIdOptions};
use tempfile::TempDir;

use crate::clock::Clock;
use crate::error::{Context, Error};
use crate::event::{Connection, Event};
use crate::kernel;
use crate::loopback::Loopback;
use crate::output::Output;
use crate::points::Trap;
use crate::scheduler::Scheduler;
use crate::site::{Interior, Site};
use crate::sockets::{Interface, Member};

/// The capacity of a pipe, so that one read empties it.
const BUFFER_SIZE: usize = 64 * 1024;

/// A program and its subprocesses, in virtual time.
///
/// They are killed when this is dropped, when the first process ends, and when the thread that started them ends.
pub struct Child {
    // The processes are killed first: without the scheduler, their calls would fail.
    pub(crate) life: Life,
    pub(crate) scheduler: Scheduler,
    loopback: Loopback,
    output: Output,
    buffer: Vec<u8>,
}

/// The state of a program whose threads all wait.
#[derive(Debug)]
#[non_exhaustive]
pub struct Rest {
    /// Its actions since the last rest.
    pub events: Vec<Event>,
    /// The next [`Clock::elapsed`] at which a wait ends by itself.
    pub deadline: Option<Duration>,
    /// The end of the first process, if it has ended.
    pub exit: Option<Exit>,
    /// Whether real time has decided nothing so far. It does when time passes for a thread that spins.
    pub is_exact: bool,
    /// The [trap](Child::set_trap) that has sprung since the last rest, with the whole name of its function and the
    /// number of the entry of that function.
    pub sprung: Option<Trap>,
}

/// The end of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// It has exited with this status.
    Status(i32),
    /// This signal has killed it.
    Signal(i32),
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Exit::Status(status) => write!(f, "exit status {status}"),
            Exit::Signal(libc::SIGSYS) => f.write_str("signal SIGSYS: is it built for x86-64?"),
            Exit::Signal(signal) => write!(f, "signal {signal}"),
        }
    }
}

impl Child {
    pub(crate) fn new(
        life: Life,
        scheduler: Scheduler,
        loopback: Loopback,
        output: Output,
    ) -> Self {
        Child { life, scheduler, loopback, output, buffer: vec![0; BUFFER_SIZE] }
    }

    /// Sets the clock, delivers what was sent, and runs the program until all its threads wait.
    ///
    /// # Errors
    /// The program cannot go on in virtual time. [`Child::last_lines`] has what it wrote before.
    pub fn advance(&mut self, clock: Clock) -> Result<Rest, Error> {
        self.scheduler.set_clock(clock);
        self.loopback.write();
        let deadline = loop {
            let deadline = self.scheduler.settle()?;
            // Each of these can wake a thread.
            let has_output = self.output.read(&mut self.buffer);
            let has_input = self.loopback.read(&mut self.buffer).to("read from the program")?;
            if !(has_output | has_input | self.loopback.write() || self.loopback.flush()) {
                break deadline;
            }
        };
        let exit = if self.scheduler.has_first() { None } else { self.life.exit() };
        if exit.is_some() {
            self.output.end_line();
        }
        let lines = self.output.take_lines().map(Event::Line);
        let events = lines.chain(self.loopback.take_events()).collect();
        self.scheduler.end_moment();
        let (is_exact, sprung) = (self.scheduler.is_exact, self.scheduler.sprung.take());
        Ok(Rest { events, deadline, exit, is_exact, sprung })
    }

    /// Sets a trap at the [points](crate::Launch::points) of the program, in place of the last one, or removes that.
    pub fn set_trap(&mut self, trap: Option<Trap>) {
        self.scheduler.set_trap(trap);
    }

    /// Returns the number of points in the processes that run: of all, or of those that a pattern selects.
    pub fn count_points(&self, pattern: Option<&str>) -> usize {
        self.scheduler.count_points(pattern)
    }

    /// Gives a program with an [own address](crate::Launch::own_address) its interface, before the first
    /// [`Child::advance`]. That must then be called inside the run of the interface's `Env`. Returns the number of this
    /// child in the network.
    pub fn join(&mut self, interface: &Interface) -> u64 {
        self.scheduler.member.insert(Member::new(interface)).number
    }

    /// Waits until the program has to advance before its deadline, because of its interface or of another child there.
    pub fn woken(&self) -> impl Future<Output = ()> + Send + use<> {
        let woken = self.scheduler.member.as_ref().map(Member::woken);
        async {
            match woken {
                Some(woken) => woken.await,
                None => std::future::pending().await,
            }
        }
    }

    /// Returns the lines that no [`Rest`] has had, after an error.
    pub fn last_lines(&mut self) -> Vec<String> {
        self.output.read(&mut self.buffer);
        self.output.end_line();
        self.output.take_lines().collect()
    }

    /// Connects to a port of the program's loopback interface.
    ///
    /// # Errors
    /// As `connect(2)`.
    pub fn connect(&mut self, port: u16) -> io::Result<Connection> {
        let socket = match self.life.guard {
            Some(_) => kernel::tcp()?,
            None => kernel::socket_beside(self.life.pidfd.as_fd())?,
        };
        self.loopback.connect(socket, port)
    }

    /// Queues bytes for the program. Those for a connection that has ended are dropped.
    pub fn send(&mut self, connection: Connection, bytes: &[u8]) {
        self.loopback.send(connection, bytes);
    }

    /// Closes a connection after the bytes that are queued.
    pub fn close(&mut self, connection: Connection) {
        self.loopback.close(connection);
    }

    /// Returns the namespaces of a program that has a [`Root`](crate::Root).
    ///
    /// # Errors
    /// It has ended.
    pub fn interior(&self) -> io::Result<Interior> {
        Interior::of(self.life.pid, self.life.site.as_ref())
    }

    /// Queues `SIGTERM` for the first process. In namespaces it has the number 1, as in a container, so the signal
    /// has no effect without a handler.
    pub fn terminate(&mut self) {
        self.signal(libc::SIGTERM);
    }

    /// Queues a signal for the first process, as [`Child::terminate`] does.
    ///
    /// # Panics
    /// If it is none of the standard signals, from 1 to 31.
    pub fn signal(&mut self, number: i32) {
        self.scheduler
            .signals
            .push_back(Signal::from_named_raw(number).expect("a standard signal"));
    }
}

/// Kills the processes of a program when it is dropped.
pub(crate) struct Life {
    pid: i32,
    pub pidfd: OwnedFd,
    /// Only without namespaces: with them, the kernel kills all processes with the first one.
    guard: Option<(std::process::Child, TempDir)>,
    /// Its mounts would end with its root.
    pub site: Option<Site>,
}

impl Life {
    /// `folder` has the files of a program that runs without namespaces.
    pub fn new(pid: i32, pidfd: OwnedFd, folder: Option<TempDir>) -> io::Result<Self> {
        let mut life = Life { pid, pidfd, guard: None, site: None };
        if let Some(folder) = folder {
            // If this process dies, the input of the shell ends.
            let mut guard = Command::new("/bin/sh");
            guard.args(["-c", r#"read -r _; kill -s KILL -- "-$0"; rm -rf -- "$1""#]);
            guard.arg(pid.to_string()).arg(folder.path()).process_group(0);
            guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
            life.guard = Some((guard.spawn()?, folder));
        }
        Ok(life)
    }

    fn exit(&self) -> Option<Exit> {
        // The number stays reserved for the group until this is dropped.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = process::waitid(WaitId::PidFd(self.pidfd.as_fd()), options).ok()??;
        status.exit_status().map(Exit::Status).or(status.terminating_signal().map(Exit::Signal))
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        if let Some(group) = Pid::from_raw(self.pid) {
            let _ = process::kill_process_group(group, Signal::KILL);
        }
        let _ = process::pidfd_send_signal(&self.pidfd, Signal::KILL);
        if let Some((guard, _)) = &mut self.guard {
            let _ = guard.kill().and_then(|()| guard.wait());
        }
        kernel::reap(self.pidfd.as_fd());
    }
}

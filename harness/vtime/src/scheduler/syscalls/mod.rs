//! System call emulation. Each module is named after the Linux call or facility that it covers.
//!
//! To add a call, list it in `crate::calls` so that the seccomp filter sends it here, and route it in
//! [`Scheduler::execute`]. A handler never blocks: it returns an [`Effect`], which the scheduler applies to the thread.

mod aio;
mod chown;
mod file_times;
mod fs;
mod futex;
mod getrandom;
mod kill;
mod poll;
mod procfs;
mod read_write;
mod readlink;
mod reads;
mod rlimit;
mod socket;
pub(super) mod syncs;
mod sysinfo;
mod terminal;
mod timer;
mod users;

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;

use super::Scheduler;
use super::spins::{ATTEMPT, EXPIRED};
use super::thread::Wait;
use crate::calls::{Call, NOT_READING, RESIZE};
use crate::clock::has_timers;
use crate::kernel::Reply;
use crate::process::Process;
pub(super) use aio::{AioRequest, AioWait};
pub(super) use getrandom::Device;
pub(super) use poll::Descriptors;
pub(super) use read_write::events;
pub(super) use socket::Direction;

/// The units of the fraction in a `timespec` and in a `timeval`.
pub(super) const NANOS: u64 = 1;
const MICROS: u64 = 1000;
/// The size of both.
const TIME_SIZE: u64 = 16;
const SIGNAL_SET_SIZE: u64 = 8;
/// A thread that yields more often at one moment waits for a thread that sleeps, so it sleeps too.
const YIELDS_MAX: u32 = 20;
const YIELD_SLEEP: Duration = Duration::from_millis(1);

/// The effect of a call on its thread.
pub(super) enum Effect {
    Reply(Reply),
    /// The same for a call that a loop can repeat, with its [strain](super::spins).
    Poll(u32, Reply),
    /// The kernel executes a call that can block, at most until the deadline.
    Follow(Option<Duration>),
    /// The thread waits, at most until the deadline.
    Park(Wait, Option<Duration>),
    /// The call returns a copy of this descriptor.
    Descriptor {
        fd: OwnedFd,
        is_closed_by_exec: bool,
    },
    /// The call would wait in real time.
    Refuse(String),
    /// A fault has stopped the program before the call. It executes again if the program resumes.
    Postponed,
}

pub(super) const CONTINUE: Effect = Effect::Reply(Reply::Continue);
pub(super) const DONE: Effect = Effect::Reply(Reply::Return(0));

impl Scheduler {
    /// Emulates a system call of the thread at `index`.
    pub(super) fn execute(
        &mut self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [first, second, third, fourth, ..] = arguments;
        if let Some(reply) = self.read_clock(index, call, arguments) {
            return Ok(match self.waits_for_stopped_thread() {
                Some(deadline) => Effect::Park(Wait::Pause(reply), Some(deadline)),
                None => Effect::Poll(ATTEMPT, reply),
            });
        }
        self.preemption.reads = 0;
        if matches!(call, Call::open | Call::openat | Call::socket | Call::accept | Call::accept4) {
            self.check_file_limit(index);
        }
        self.note_change(index, call, arguments);
        self.note_input(index, call, arguments);
        if let Some(effect) = self.interrupt_polls(index, call, arguments) {
            return Ok(effect);
        }
        let process = self.process(index);
        Ok(match call {
            Call::futex => self.futex(index, arguments)?,
            Call::nanosleep => {
                let time = process.read_time(first, NANOS)?.ok_or(Errno::FAULT)?;
                Effect::Park(Wait::Sleep(Some(second)), self.clock.after(Some(time)))
            }
            // The C library has negative numbers for these clocks.
            Call::clock_nanosleep
                if matches!(first as i32, libc::CLOCK_PROCESS_CPUTIME_ID | ..-2) =>
            {
                Effect::Refuse("clock_nanosleep with a CPU-time clock".to_owned())
            }
            Call::clock_nanosleep if has_timers(first as i32) => {
                let time = Some(process.read_time(third, NANOS)?.ok_or(Errno::FAULT)?);
                match second as i32 & libc::TIMER_ABSTIME {
                    0 => Effect::Park(Wait::Sleep(Some(fourth)), self.clock.after(time)),
                    _ => Effect::Park(Wait::Sleep(None), self.clock.at(first as i32, time)),
                }
            }
            Call::rt_sigtimedwait => match process.read_time(third, NANOS)? {
                _ if fourth != SIGNAL_SET_SIZE => CONTINUE,
                Some(Duration::ZERO) => Effect::Poll(EXPIRED, Reply::Continue),
                limit => Effect::Park(
                    Wait::Signals(process.read_words::<1>(first)?[0]),
                    self.clock.after(limit),
                ),
            },
            Call::sched_yield => self.yield_turn(index),
            Call::epoll_wait | Call::epoll_pwait | Call::epoll_pwait2 => {
                self.epoll(index, call, arguments)?
            }
            Call::poll | Call::ppoll => self.poll(index, call, arguments)?,
            Call::select | Call::pselect6 => self.select(index, call, arguments)?,
            Call::io_submit => self.io_submit(index, arguments)?,
            Call::io_getevents | Call::io_pgetevents => {
                self.io_getevents(index, call, arguments)?
            }
            Call::io_destroy => self.io_destroy(index, first),
            Call::readlink | Call::readlinkat => self.readlink(index, call, arguments)?,
            Call::getrlimit | Call::setrlimit | Call::prlimit64 => {
                self.prlimit(index, call, arguments)?
            }
            Call::getrandom => self.getrandom(index, arguments)?,
            Call::open if second as i32 & NOT_READING == 0 => {
                self.open(index, (libc::AT_FDCWD, first), second as i32)?
            }
            Call::openat if third as i32 & NOT_READING == 0 => {
                self.open(index, (first as i32, second), third as i32)?
            }
            Call::open | Call::openat => self.open_to_write(index, call, arguments)?,
            Call::chown | Call::fchown | Call::lchown => self.change_owner(index, [second, third]),
            Call::fchownat => self.change_owner(index, [third, fourth]),
            Call::ioctl if second as u32 == RESIZE as u32 => {
                self.signals.note_sent();
                CONTINUE
            }
            Call::getppid => Effect::Reply(
                self.parent_of_stand_in(index)
                    .map_or(Reply::Continue, |it| Reply::Return(it.into())),
            ),
            Call::inotify_add_watch => {
                let path = process.read_path(second)?;
                self.watched.extend(self.threads[index].task.absolute(libc::AT_FDCWD, &path));
                CONTINUE
            }
            Call::mq_open => {
                self.has_queues = true;
                CONTINUE
            }
            _ if call.is_about_users() => self.user(index, call, arguments)?,
            Call::getgroups => self.list_groups(index, first as i32, second)?,
            Call::arch_prctl => {
                let pid = self.threads[index].pid;
                self.processes.get_mut(&pid).and_then(Process::redirect_libraries);
                CONTINUE
            }
            Call::getrusage
            | Call::sysinfo
            | Call::adjtimex
            | Call::clock_adjtime
            | Call::getcpu
            | Call::sched_getaffinity
            | Call::sched_setaffinity => self.describe_machine(index, call, arguments)?,
            Call::stat | Call::lstat | Call::fstat | Call::newfstatat | Call::statx => {
                self.describe_file(index, call, arguments)?
            }
            // These can block. The census before them has found the threads that an earlier one has woken.
            Call::flock | Call::fcntl | Call::semop | Call::msgsnd | Call::msgrcv => {
                self.threads[index].hasten();
                CONTINUE
            }
            Call::pwrite64 | Call::pwritev | Call::ftruncate => {
                let file = process.descriptor(first as i32);
                file.into_iter().for_each(|file| self.note_write(&file));
                self.threads[index].strain.relieve();
                self.file(index, call, arguments)?
            }
            // Without `PR_SET_DUMPABLE`, an ordinary user could no longer read the memory and the descriptors.
            Call::prctl => DONE,
            Call::signalfd | Call::signalfd4 => {
                self.signals.has_signalfd = true;
                CONTINUE
            }
            Call::alarm
            | Call::getitimer
            | Call::setitimer
            | Call::timerfd_settime
            | Call::timerfd_gettime
            | Call::timer_create
            | Call::timer_settime
            | Call::timer_gettime
            | Call::timer_getoverrun
            | Call::timer_delete => self.timer(index, call, arguments)?,
            // `rseq` would show the real core.
            Call::rseq | Call::io_uring_setup | Call::futex_waitv | Call::futex_wait => {
                return Err(Errno::NOSYS);
            }
            _ if self.has_real_time_limit(index, call, arguments)? => {
                Effect::Refuse(format!("{call:?}"))
            }
            _ if self.concerns_interface(index, call, arguments) => {
                match self.socket(index, call, arguments)? {
                    Effect::Reply(Reply::Continue) => self.transfer(index, call, arguments)?,
                    effect => effect,
                }
            }
            _ if call.receives() || call.sends() => self.transfer(index, call, arguments)?,
            _ if call.is_about_files() => self.file(index, call, arguments)?,
            _ => CONTINUE,
        })
    }

    fn has_real_time_limit(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<bool, Errno> {
        let address = match call {
            Call::semtimedop => arguments[3],
            Call::mq_timedsend | Call::mq_timedreceive | Call::recvmmsg => arguments[4],
            _ => return Ok(false),
        };
        Ok(address != 0 && self.process(index).read_words(address)? != [0, 0])
    }

    fn yield_turn(&mut self, index: usize) -> Effect {
        let (moment, count) = &mut self.threads[index].yields;
        *count = if *moment == self.clock.elapsed { *count + 1 } else { 1 };
        *moment = self.clock.elapsed;
        match *count > YIELDS_MAX {
            true => {
                Effect::Park(Wait::Pause(Reply::Return(0)), self.clock.after(Some(YIELD_SLEEP)))
            }
            false => Effect::Park(Wait::Yield(Reply::Return(0)), None),
        }
    }
}

//! Decides which wait ends next, and what its call returns.
//!
//! The kernel does not end a call that we have received for a signal; we do, with the result that Linux gives that
//! call (signal(7), "Interruption of system calls"). The results that begin with `RESTART` never reach the program:
//! the kernel turns them into `EINTR` or repeats the call, depending on the handler.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use rustix::io::Errno;

use super::Scheduler;
use super::signals::are_all_ignored;
use super::syscalls::{Descriptors, NANOS};
use super::thread::{Parked, State, Wait};
use crate::clock::FOREVER;
use crate::error::Error;
use crate::kernel::{Notification, Reply};

/// The call is repeated, unless a handler without `SA_RESTART` runs.
pub(super) const RESTART: Errno = Errno::from_raw_os_error(512);
/// The call is repeated, unless any handler runs.
pub(super) const RESTART_WITHOUT_HANDLER: Errno = Errno::from_raw_os_error(514);
/// The same, but by the call `restart_syscall`, so that we can keep the deadline.
pub(super) const RESTART_WITH_DEADLINE: Errno = Errno::from_raw_os_error(516);

/// Why a wait ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// What it waits for has happened.
    Ready,
    Timeout,
    /// The thread [is signalled](super::thread::Thread::is_signalled).
    Signal,
    /// The same for a signal that Linux would not have kept.
    Ignored,
    /// A signal is pending that the call admits, so the kernel can execute it without waiting.
    Admitted,
}

impl Scheduler {
    pub(super) fn park(
        &mut self,
        index: usize,
        call: Notification,
        wait: Wait,
        deadline: Option<Duration>,
    ) {
        let turn = self.next_turn();
        self.threads[index].state =
            State::Parked(Parked { call: Some(call), wait, deadline, turn });
    }

    /// Returns the thread that runs next.
    pub(super) fn choose(&mut self) -> Option<(usize, Cause)> {
        // Any thread that goes on could take a signal that the kernel has meant for another.
        let signalled = self.first_in_queue(|index, parked| match &parked.wait {
            _ if !self.threads[index].is_signalled => None,
            Wait::Over(_) => Some(Cause::Ready),
            // Descriptors that are ready come before a signal.
            Wait::Descriptors(_) if self.ready_descriptors().contains(&index) => Some(Cause::Ready),
            _ => self.signal_cause(index, parked),
        });
        signalled
            .or_else(|| self.take_overdue())
            .or_else(|| self.first_in_queue(|_, parked| woken(parked)))
            .or_else(|| {
                let ready = self.ready_descriptors();
                self.first_in_queue(|index, parked| self.outside_cause(index, parked, &ready))
            })
            .or_else(|| self.first_in_queue(|_, parked| yielded(parked)))
    }

    /// Returns why a parked thread is runnable, if it is. `ready` lists the threads with a ready descriptor.
    pub(super) fn cause(&self, index: usize, parked: &Parked, ready: &[usize]) -> Option<Cause> {
        woken(parked).or_else(|| self.outside_cause(index, parked, ready)).or(yielded(parked))
    }

    fn outside_cause(&self, index: usize, parked: &Parked, ready: &[usize]) -> Option<Cause> {
        let is_due = parked.deadline.is_some_and(|it| it <= self.clock.elapsed);
        let has_events = matches!(&parked.wait, Wait::Aio(it) if it.is_over(self.process(index)));
        let ready = (has_events || ready.contains(&index)).then_some(Cause::Ready);
        ready.or_else(|| self.signal_cause(index, parked)).or(is_due.then_some(Cause::Timeout))
    }

    fn first_in_queue(
        &self,
        cause: impl Fn(usize, &Parked) -> Option<Cause>,
    ) -> Option<(usize, Cause)> {
        let ready = self.parked().filter_map(|(index, parked)| {
            cause(index, parked).map(|cause| (parked.turn, index, cause))
        });
        ready
            .min_by_key(|(turn, index, _)| self.place_in_queue(*index, *turn))
            .map(|(_, index, cause)| (index, cause))
    }

    fn place_in_queue(&self, index: usize, turn: u64) -> u64 {
        match self.settings.is_shuffled {
            true => self.process(index).random.shuffle(turn),
            false => turn,
        }
    }

    /// Ends the wait of a parked thread.
    pub(super) fn end_wait(&mut self, index: usize, cause: Cause) -> Result<(), Error> {
        let Some(&Parked { call, deadline, ref wait, .. }) = self.threads[index].parked() else {
            return Ok(());
        };
        let Some(call) = call else {
            if let Wait::Preempted(call) = *wait {
                self.begin_call(index, call);
                return Ok(());
            }
            let is_stalled = matches!(wait, Wait::Stall(_));
            self.current = self.threads[index].task.tid;
            if is_stalled {
                self.clock_number += 1;
                self.threads[index].state = State::Running;
                return self.step_over(index);
            }
            self.resume(index, 0);
            return Ok(());
        };
        let state = std::mem::replace(&mut self.threads[index].state, State::Calling(call));
        let State::Parked(Parked { wait, .. }) = state else { return Ok(()) };
        let left = deadline.map(|deadline| deadline.saturating_sub(self.clock.elapsed));
        let reply = match (wait, cause) {
            (Wait::Over(reply) | Wait::Yield(reply) | Wait::Pause(reply), _) => Ok(reply),
            (Wait::Preempted(_), _) => return self.dispatch(index),
            (_, Cause::Ignored) => {
                self.threads[index].withdrawn = Some((call, deadline));
                Err(RESTART_WITHOUT_HANDLER)
            }
            (_, Cause::Signal | Cause::Timeout) if self.threads[index].written > 0 => {
                Ok(Reply::Return(std::mem::take(&mut self.threads[index].written) as i64))
            }
            (Wait::Disk(sync), _) => self.end_sync(index, &sync),
            (Wait::Aio(wait), _) => match wait.reap(self.process(index)) {
                Ok(0) if cause == Cause::Signal => Err(Errno::INTR),
                result => result.map(Reply::Return),
            },
            (Wait::Point, _) => {
                self.clock_number += 1;
                Ok(Reply::Return(0))
            }
            (Wait::Descriptors(wait), Cause::Ready) if wait.is_repeated() => {
                // A hangup fails the read that was waiting, whereas a new one would return 0.
                if self.has_terminals && wait.is_hung_up() {
                    Err(Errno::IO)
                } else {
                    return self.dispatch(index);
                }
            }
            (Wait::Descriptors(wait), _) => self.end_descriptors(index, &wait, cause, left),
            (Wait::Sleep(None), Cause::Signal) => Err(RESTART_WITHOUT_HANDLER),
            (Wait::Sleep(Some(address)), Cause::Signal) => {
                let left = left.unwrap_or(FOREVER);
                self.process(index).write_time(address, left, NANOS).and(Err(RESTART_WITH_DEADLINE))
            }
            (Wait::Sleep(_) | Wait::Stall(_) | Wait::Child(_), _) => Ok(Reply::Return(0)),
            // The fourth argument is the time limit.
            (Wait::Futex(_), Cause::Signal) if call.arguments[3] == 0 => Err(RESTART),
            (Wait::Futex(_), Cause::Signal) => Err(RESTART_WITH_DEADLINE),
            (Wait::Futex(_), _) => Err(Errno::TIMEDOUT),
            (Wait::Signals(_), Cause::Timeout) => Err(Errno::AGAIN),
            (Wait::Signals(_), Cause::Signal) => Err(Errno::INTR),
            (Wait::Signals(_), _) => Ok(Reply::Continue),
        };
        self.threads[index].suspended =
            (reply == Err(RESTART_WITH_DEADLINE)).then_some((call, deadline));
        self.release(index, reply.unwrap_or_else(Reply::Fail));
        Ok(())
    }

    pub(super) fn has_only_ignored_signals(&self, index: usize) -> bool {
        let is_init = self.process(index).number == 1;
        self.threads[index].task.status().is_some_and(|it| are_all_ignored(it, is_init))
    }

    /// Returns how a signal ends a wait, if one does.
    fn signal_cause(&self, index: usize, parked: &Parked) -> Option<Cause> {
        let thread = &self.threads[index];
        let ordinary = thread.is_signalled.then_some(Cause::Signal);
        match parked.wait {
            Wait::Disk(_) | Wait::Point | Wait::Stall(_) | Wait::Child(_) => None,
            Wait::Signals(set) if thread.pending().is_some_and(|it| it.pending & set != 0) => {
                Some(Cause::Admitted)
            }
            _ if thread.is_signalled && self.has_only_ignored_signals(index) => {
                Some(Cause::Ignored)
            }
            Wait::Descriptors(Descriptors { blocked: Some(mask), .. }) => {
                let Some(status) = thread.pending() else { return ordinary };
                // A signal that the thread does not block itself can be meant for another thread.
                let own =
                    status.pending & if thread.is_signalled { u64::MAX } else { status.blocked };
                match own & !mask {
                    0 => ordinary.filter(|_| status.pending & !status.blocked == 0),
                    _ => Some(Cause::Admitted),
                }
            }
            _ => ordinary,
        }
    }
}

fn woken(parked: &Parked) -> Option<Cause> {
    match &parked.wait {
        Wait::Over(_) => Some(Cause::Ready),
        Wait::Stall(is_over) => is_over.load(Relaxed).then_some(Cause::Ready),
        Wait::Disk(sync) => sync.synced.get().map(|_| Cause::Ready),
        _ => None,
    }
}

fn yielded(parked: &Parked) -> Option<Cause> {
    let has_yielded = matches!(parked.wait, Wait::Yield(_) | Wait::Preempted(_));
    (has_yielded && parked.deadline.is_none()).then_some(Cause::Ready)
}

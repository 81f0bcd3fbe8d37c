//! Applies the [`Effect`] of a system call to the calling thread: it resumes, parks, or follows the call into the kernel.

use std::os::fd::AsFd;

use rustix::io::Errno;

use super::Scheduler;
use super::spins::{EXPIRED, LOCKS, READINGS};
use super::syscalls::{CONTINUE, DONE, Effect};
use super::thread::State;
use crate::calls::Call;
use crate::error::Error;
use crate::kernel::{Notification, Reply};

impl Scheduler {
    /// Executes the call of a thread.
    pub(super) fn dispatch(&mut self, index: usize) -> Result<(), Error> {
        let mut call = match self.threads[index].state {
            State::Calling(call) => call,
            State::Entering(call) => {
                self.begin_call(index, call);
                return Ok(());
            }
            _ => return Ok(()),
        };
        if self.visit_call(index, call)? {
            return Ok(());
        }
        let thread = &mut self.threads[index];
        let suspended =
            thread.suspended.take().filter(|_| call.number == Call::restart_syscall as i32);
        if let Some((before, _)) = suspended {
            call = Notification { id: call.id, ..before };
        }
        // A call that is restarted after a signal must not wait its whole time again.
        let is_same = |(before, _): &mut (Notification, _)| {
            (before.number, before.arguments) == (call.number, call.arguments)
        };
        let before =
            thread.withdrawn.take_if(is_same).or(suspended).and_then(|(_, deadline)| deadline);
        let (is_followed, name) = (thread.followed.is_some(), Call::from_number(call.number));
        thread.loops = 0;
        self.observe_changes();
        let effect = match name {
            Some(Call::point) => {
                self.reach_point(index, call);
                return Ok(());
            }
            Some(Call::tick) => {
                self.count_tick();
                Ok(Effect::Poll(READINGS, Reply::Return(0)))
            }
            // A lone thread waits for no other.
            Some(Call::locks) if self.threads.len() == 1 => Ok(DONE),
            Some(Call::locks) => Ok(Effect::Poll(LOCKS, Reply::Return(0))),
            Some(Call::ptrace) => {
                self.current = call.tid;
                return Err(self.unfollowed("traces a process with ptrace"));
            }
            Some(name) if !is_followed => self.execute(index, name, call.arguments),
            _ => Ok(CONTINUE),
        };
        self.threads[index].is_postponed = matches!(effect, Ok(Effect::Postponed));
        match effect {
            Ok(Effect::Postponed) => {}
            Err(Errno::MFILE) => {
                self.doubt("exhausted anatomy's own open file limit (`ulimit -Hn`)");
                self.release(index, Reply::Fail(Errno::MFILE));
            }
            Err(error) => self.release(index, Reply::Fail(error)),
            Ok(Effect::Reply(reply)) => self.release(index, reply),
            Ok(Effect::Poll(amount, reply)) => match self.strain(index, amount, reply) {
                Some((wait, deadline)) => self.park(index, call, wait, deadline),
                None => self.release(index, reply),
            },
            Ok(Effect::Follow(deadline)) => self.follow(index, call, deadline)?,
            Ok(Effect::Park(wait, deadline)) => {
                if matches!((&wait, deadline), (super::thread::Wait::Descriptors(_), None)) {
                    self.note_watch(index);
                }
                let mut deadline = deadline.map(|it| before.map_or(it, |before| before.min(it)));
                // A thread that repeats an expired wait for long sleeps a little longer than it has asked for.
                if deadline.is_some_and(|it| it <= self.clock.elapsed) {
                    let longer =
                        self.strain(index, EXPIRED, Reply::Continue).and_then(|(_, end)| end);
                    deadline = longer.or(deadline);
                }
                self.park(index, call, wait, deadline);
            }
            Ok(Effect::Descriptor { fd, is_closed_by_exec }) => {
                let added =
                    self.listener.add_descriptor(call.id, fd.as_fd(), None, is_closed_by_exec);
                // The program can close its copy at once, which has to be the last.
                drop(fd);
                self.release(index, added.map_or_else(Reply::Fail, |it| Reply::Return(it.into())));
            }
            Ok(Effect::Refuse(call)) => {
                return Err(Error::RealTime { program: self.process(index).name(), call });
            }
        }
        Ok(())
    }
}
